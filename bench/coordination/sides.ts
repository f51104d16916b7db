/**
 * Tables that compare several systems under the same loads.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { median } from "@quorate/foundation";
import { cpuUs as cpuUsOf } from "../etcd/cpu-time.ts";
import type { LoadResult } from "./loads.ts";
import type { Backend } from "./replica.ts";
import { ReplicaGroup, type ReplicaProcess, startReplica } from "./replica-group.ts";

const loadMs = 1_000;
/** A cold member needs twice the CPU time per lock, until the JIT compiler has seen about this many. */
const warmUpLocks = 1_000;
/** Followers apply and commit after the response, and that work belongs to the load. */
const settleMs = 200;

export function format(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: value < 100 ? 2 : 3 });
}

export function printRow(...cells: readonly string[]): void {
  console.log(`| ${cells.join(" | ")} |`);
}

export function printHeader(...cells: readonly string[]): void {
  console.log();
  printRow(...cells);
  console.log(`|${"---|".repeat(cells.length)}`);
}

/** One column: the process that calls, and all processes whose CPU time counts. */
export type Side = {
  readonly title: string;
  readonly caller: ReplicaProcess;
  readonly processes: readonly { readonly pid: number | null }[];
};

export function cpuUs({ processes }: Side): number {
  return cpuUsOf({ machines: processes });
}

/** Three `join()` replicas, of which a Raft follower calls. */
export async function startJoinSide(scratch: string, stack: AsyncDisposableStack): Promise<Side> {
  const group = stack.use(await ReplicaGroup.embedded(scratch));
  const [caller] = (await group.ordered("last")) as [ReplicaProcess];
  return { title: "`join()`", caller, processes: group.replicas.map(({ process }) => process) };
}

/** A process that calls a separate system. */
export async function newCaller(stack: AsyncDisposableStack, backend: Backend): Promise<ReplicaProcess> {
  const caller = stack.adopt(startReplica(), (one) => one.kill());
  await caller.call("open", backend);
  return caller;
}

/** Prints a row for each load. The sides alternate, so that a busy machine slows all of them. The first round of each load is a warm-up. */
export async function compareSides(
  sides: readonly Side[],
  titles: readonly string[],
  rounds: number,
): Promise<void> {
  for (const { caller } of sides)
    for (let calls = 0; calls < warmUpLocks;) calls += (await caller.call("load", "`lock`", loadMs)).calls;
  printHeader("p50 / p99 latency, CPU time", ...sides.map(({ title }) => title));
  for (const title of titles) {
    const results = sides.map((): (LoadResult & { readonly us: number })[] => []);
    for (let round = 0; round <= rounds; round++) {
      for (const [index, side] of sides.entries()) {
        const beforeUs = cpuUs(side);
        const result = await side.caller.call("load", title, loadMs);
        await sleep(settleMs);
        if (round > 0) results[index]?.push({ ...result, us: (cpuUs(side) - beforeUs) / result.calls });
      }
    }
    const cells = results.map((all) => {
      const of = (field: "p50Ms" | "p99Ms" | "us"): string => format(median(all.map((one) => one[field])));
      return `${of("p50Ms")} / ${of("p99Ms")} ms, ${of("us")} µs`;
    });
    printRow(title, ...cells);
  }
}

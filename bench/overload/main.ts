/**
 * Measures what greedy clients do to a light one: `npm run bench -- overload`.
 *
 * Each load runs on three new members, beside a client that holds a lock and writes ten times a second. Both use the leader. Alone,
 * each load saturates the cluster. The last row therefore starts each load's calls at ten times that rate divided by the number of loads.
 */

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "@quorate/client";
import { maintenanceService, StatusRequest } from "@quorate/etcd-api";
import { type ProcessTestbed, type ServerKind, startTestbed } from "@quorate/testkit/fixtures/processes";
import { findLeader } from "../../tests/support/leader.ts";
import { readNumber, UsageError } from "../command-line.ts";
import { describeMachine } from "../environment.ts";
import { buildEtcdProgram } from "../etcd/etcd-programs.ts";
import { percentilesOf } from "../percentiles.ts";
import { RemoteProcess } from "../remote-process.ts";
import type { Greedy, LoadName, Rates } from "./greedy.ts";

const { values: options } = parseArgs({
  options: {
    kind: { type: "string", default: "both" },
    only: { type: "string", default: "" },
    seconds: { type: "string", default: "10" },
    budget: { type: "string", default: "256MiB" },
  },
});
const seconds = readNumber("--seconds", options.seconds, 1);
const kinds = (["quorate", "etcd"] as const).filter((kind) => [kind, "both"].includes(options.kind));
if (kinds.length === 0) throw new UsageError(`--kind is ${options.kind}; use quorate, etcd or both`);
/** A member is killed at this much anonymous memory, as in a container. */
const killedAtMiB = 4096;
const greedyModule = new URL("./greedy.ts", import.meta.url);

/** Samples the members' anonymous memory until the returned function is called, which gives the peak. */
function watchMemory({ machines }: ProcessTestbed): () => number {
  let peakMiB = 0;
  const timer = setInterval(() => {
    for (const machine of machines) {
      let status = "";
      try {
        status = readFileSync(`/proc/${machine.pid}/status`, "utf8");
      } catch {
        continue;
      }
      const usedMiB = Number(/RssAnon:\s*(\d+)/.exec(status)?.[1] ?? 0) / 1024;
      peakMiB = Math.max(peakMiB, usedMiB);
      if (usedMiB > killedAtMiB) machine.signal("SIGKILL");
    }
  }, 50);
  return () => {
    clearInterval(timer);
    return peakMiB;
  };
}

/** Runs loads together, prints one row, and returns the rate that each achieved. */
async function measure(
  kind: ServerKind,
  title: string,
  loads: ReadonlyMap<LoadName, number | null>,
): Promise<Rates[]> {
  await using cluster = await startTestbed(
    kind,
    kind === "etcd"
      ? { command: [process.env["ETCD"] ?? buildEtcdProgram("etcd") ?? "etcd"] }
      : { args: [`--memory-budget=${options.budget}`] },
  );
  const greedy = new RemoteProcess<Greedy>(greedyModule);
  try {
    await greedy.call("fill", (await findLeader(cluster)).leader);
    const light = await connect({
      endpoints: [(await findLeader(cluster)).leader],
      requestTimeoutMs: 10_000,
    });
    const termNow = async () =>
      (await light.rpc(maintenanceService.methods.status, StatusRequest.create())).raftTerm;
    const lock = await light.lock("light", { ttlSeconds: 3 });
    const term = await termNow();
    const peakMiB = watchMemory(cluster);
    const running = Promise.all([...loads].map(([name, rate]) => greedy.call("run", name, seconds, rate)));
    const writes: Promise<number>[] = [];
    for (let at = 0; at < seconds * 10; at++, await sleep(100)) {
      const beganMs = performance.now();
      writes.push(
        light.put("light", `${at}`).then(
          () => performance.now() - beganMs,
          () => Number.POSITIVE_INFINITY,
        ),
      );
    }
    const rates = await running;
    const { p50, p99 } = percentilesOf(await Promise.all(writes));
    const peak = peakMiB();
    await greedy.kill();
    const elections = await termNow().then(
      (now) => now - term,
      () => "?",
    );
    const sum = (field: keyof Rates): string => rates.reduce((all, one) => all + one[field], 0).toFixed(0);
    const latency = [p50, p99].map((ms) => (Number.isFinite(ms) ? ms.toFixed(0) : "failed")).join(" / ");
    const memory = peak > killedAtMiB ? "killed" : peak.toFixed(0);
    const cells = [
      title,
      kind,
      `${sum("completed")} of ${sum("offered")}`,
      memory,
      elections,
      lock.signal.aborted ? "lost" : "kept",
      latency,
    ];
    console.log(`| ${cells.join(" | ")} |`);
    light.destroy();
    return rates;
  } finally {
    await greedy.kill();
  }
}

const lister = new RemoteProcess<Greedy>(greedyModule);
const names = (await lister.call("names")).filter((name) => new RegExp(options.only).test(name));
await lister.kill();
console.log(`${describeMachine()}; ${seconds} s per row; Quorate's budget is ${options.budget}.

| load | server | calls per second | peak MiB | elections | lock | light p50 / p99, ms |
${"|---".repeat(7)}|`);
for (const kind of kinds) {
  const together = new Map<LoadName, number>();
  for (const name of names) {
    const [rates] = await measure(kind, name, new Map([[name, null]]));
    together.set(name, (10 * Math.max(1, rates?.completed ?? 0)) / names.length);
  }
  if (names.length > 1) await measure(kind, "all at ten times the sustainable rate", together);
}

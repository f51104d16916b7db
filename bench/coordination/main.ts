/**
 * Measures what `join()` costs, its start, singleton failover, and locks and rate limits beside Redis:
 * `npm run bench -- coordination`. `--against` names another built checkout for the part `join`, and `--size` multiplies its locks
 * and the stored schedules.
 * It needs `npm run build` first, and `/proc`. The Redis columns need `redis-server` and an npm registry.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { isInstalled } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { readNumber, readPath, UsageError } from "../command-line.ts";
import { measureJoin } from "./join-cost.ts";
import { type LoadResult, loads } from "./loads.ts";
import { measureLocks } from "./locks.ts";
import { installRedisPackages, startRedis } from "./redis.ts";
import { ReplicaGroup, type ReplicaProcess, startReplica } from "./replica-group.ts";
import { measureSchedules } from "./schedules.ts";
import { measureStoredSchedules } from "./stored-schedules.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    against: { type: "string" },
    size: { type: "string", default: "1" },
    rounds: { type: "string", default: "5" },
    "ttl-seconds": { type: "string", default: "3" },
  },
});
const rounds = Number(values.rounds);
const ttlSeconds = Number(values["ttl-seconds"]);
const loadMs = 1_000;
/** A cold member needs twice the CPU time per lock, until the JIT compiler has seen about this many. */
const warmUpLocks = 1_000;
/** Followers apply and commit after the response, and that work belongs to the load. */
const settleMs = 200;
const entry = resolve(import.meta.dirname, "../../dist/index.js");
const against = readPath(values.against);
const entries = against === null ? [entry] : [entry, join(against, "dist/index.js")];
const size = readNumber("--size", values.size, 1);

function format(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: value < 100 ? 2 : 3 });
}

function spread(timesMs: readonly number[]): string {
  return `${format(median(timesMs))} ms (${format(Math.min(...timesMs))} to ${format(Math.max(...timesMs))})`;
}

function printRow(...cells: readonly string[]): void {
  console.log(`| ${cells.join(" | ")} |`);
}

function printHeader(...cells: readonly string[]): void {
  console.log();
  printRow(...cells);
  console.log(`|${"---|".repeat(cells.length)}`);
}

/** Each round is a new process. The first round, which fills the caches, is not counted. */
function measureStart(scratch: string): void {
  const program = `
    const [startMs, startCpu] = [performance.now(), process.cpuUsage()];
    const { join } = await import(process.argv[1]);
    const cluster = await join({ dataDir: process.argv[2] });
    const [elapsedMs, { user, system }] = [performance.now() - startMs, process.cpuUsage(startCpu)];
    await cluster.put("key", "value");
    await cluster.close();
    console.log(JSON.stringify([elapsedMs, (user + system) / 1000]));`;
  printHeader("`join()` alone", "until it is ready", "CPU time");
  const [cached, uncached] = [{}, { NODE_DISABLE_COMPILE_CACHE: "1" }];
  for (const [title, dataDir, env] of [
    ["empty directory", [], cached],
    ["restart with data", [join(scratch, "alone")], cached],
    ["empty directory, no compile cache", [], uncached],
  ] as const) {
    const results = Array.from({ length: 2 * rounds + 2 }, () => {
      const { stdout } = spawnSync(
        process.execPath,
        ["--input-type=module", "-e", program, entry, ...dataDir],
        {
          env: { ...process.env, ...env },
          stdio: ["ignore", "pipe", "inherit"],
        },
      );
      return JSON.parse(stdout.toString()) as [number, number];
    }).slice(1);
    printRow(
      title,
      spread(results.map(([elapsedMs]) => elapsedMs)),
      spread(results.map(([, cpuMs]) => cpuMs)),
    );
  }
}

let singletonCount = 0;

/** The first replica holds a new singleton and ends. Its lease is then fresh, which is the worst case for a kill. */
async function failoverMs(
  group: ReplicaGroup,
  order: readonly ReplicaProcess[],
  isKill: boolean,
): Promise<number> {
  const [holder, successor] = order as [ReplicaProcess, ReplicaProcess];
  const name = `singleton-${singletonCount++}`;
  for (const [index, replica] of order.entries()) await replica.call("campaign", name, ttlSeconds, index + 1);
  await holder.call("activeAtMs");
  let startMs = Number(process.hrtime.bigint()) / 1e6;
  if (isKill) await holder.kill();
  else startMs = await holder.call("close");
  const others = order.slice(1);
  const endMs = await successor.call("activeAtMs");
  await Promise.all(others.map((replica) => replica.call("resign")));
  await group.replace(holder);
  return endMs - startMs;
}

async function measureFailover(scratch: string): Promise<void> {
  printHeader("the holder is", "shutdown", `\`kill -9\`, TTL ${ttlSeconds} s`);
  const row = async (
    title: string,
    group: ReplicaGroup,
    order: () => Promise<ReplicaProcess[]>,
  ): Promise<void> => {
    const cells: string[] = [];
    for (const isKill of [false, true]) {
      const timesMs: number[] = [];
      while (timesMs.length < rounds) timesMs.push(await failoverMs(group, await order(), isKill));
      cells.push(spread(timesMs));
    }
    printRow(title, ...cells);
  };
  {
    await using group = await ReplicaGroup.embedded(scratch);
    await row("a `join()` replica and a Raft follower", group, () => group.ordered("last"));
    await row("a `join()` replica and the Raft leader", group, () => group.ordered("first"));
  }
  await using stack = new AsyncDisposableStack();
  const cluster = stack.adopt(await startTestbed("quorate"), (one) => one.stop());
  const backend = { endpoints: cluster.endpoints };
  const group = stack.use(await ReplicaGroup.start([backend, backend, backend]));
  await row("a client of a separate cluster", group, async () => [...group.replicas]);
}

/** One column: the process that calls, and all processes whose CPU time counts. */
type Side = {
  readonly title: string;
  readonly caller: ReplicaProcess;
  readonly processes: readonly { readonly pid: number | null }[];
};

function cpuUs({ processes }: Side): number {
  return processes.reduce((sum, child) => {
    const fields = readFileSync(`/proc/${child.pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
    return sum + (Number(fields[11]) + Number(fields[12])) * 10_000;
  }, 0);
}

async function startSides(scratch: string, stack: AsyncDisposableStack): Promise<Side[]> {
  const newCaller = (): ReplicaProcess => stack.adopt(startReplica(), (one) => one.kill());
  const group = stack.use(await ReplicaGroup.embedded(scratch));
  const [follower] = (await group.ordered("last")) as [ReplicaProcess];
  const cluster = stack.adopt(await startTestbed("quorate"), (one) => one.stop());
  const client = newCaller();
  await client.call("open", { endpoints: cluster.endpoints });
  const sides: Side[] = [
    { title: "`join()`", caller: follower, processes: group.replicas.map(({ process }) => process) },
    {
      title: "separate cluster",
      caller: client,
      processes: [client.process, ...cluster.machines],
    },
  ];
  if (!isInstalled("redis-server")) {
    console.log("\nredis-server is not on the PATH, so its columns are missing.");
    return sides;
  }
  console.log(`\n${installRedisPackages(scratch)}`);
  for (const [title, flags] of [
    ["Redis, default", []],
    ["Redis, `appendfsync always`", ["--appendonly", "yes", "--appendfsync", "always"]],
  ] as const) {
    const { port, child } = stack.use(await startRedis(scratch, flags));
    const caller = newCaller();
    await caller.call("open", { redisPort: port, packagesDir: scratch });
    sides.push({ title, caller, processes: [caller.process, child] });
  }
  return sides;
}

/** The sides alternate, so that a busy machine slows all of them. The first round of each load is a warm-up. */
async function measureCost(scratch: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const sides = await startSides(scratch, stack);
  for (const { caller } of sides)
    for (let calls = 0; calls < warmUpLocks; ) calls += (await caller.call("load", "`lock`", loadMs)).calls;
  printHeader("p50 / p99 latency, CPU time", ...sides.map(({ title }) => title));
  for (const title of Object.keys(loads)) {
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

const only = values.only === undefined ? null : new Set(values.only.split(","));
const parts = Object.entries({
  join: (folder: string) => measureJoin(entries, folder, rounds, size),
  start: measureStart,
  failover: measureFailover,
  locks: () => measureLocks(entry, rounds),
  schedules: (folder: string) => measureSchedules(folder, rounds),
  stored: (folder: string) => measureStoredSchedules(folder, size),
  cost: measureCost,
}).filter(([name]) => only?.has(name) ?? true);
if (parts.length < (only?.size ?? 0))
  throw new UsageError(
    `--only must list join, start, failover, locks, schedules, stored or cost, not "${values.only}"`,
  );
if (![rounds, ttlSeconds].every((value) => Number.isInteger(value) && value >= 1 && value <= 1_000))
  throw new UsageError("--rounds and --ttl-seconds must be integers from 1 to 1000");
for (const path of entries)
  if (!existsSync(path))
    throw new UsageError(
      `this benchmark measures the built package, and ${path} is missing; run npm run build first`,
    );
const scratch = mkdtempSync(join(tmpdir(), "quorate-coordination-"));
try {
  for (const [, measure] of parts) await measure(scratch);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}

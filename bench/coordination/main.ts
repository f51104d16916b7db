/**
 * Measures what `join()` costs, its start, singleton failover, and locks and rate limits beside Redis and etcd:
 * `npm run bench -- coordination`. `--against` names another built checkout for the part `join`, and `--size` multiplies its locks
 * and the stored schedules.
 * It needs `npm run build` first, and `/proc`. The Redis columns need `redis-server` and an npm registry.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { isInstalled } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { readNumber, readPath, UsageError } from "../command-line.ts";
import { measureJoin } from "./join-cost.ts";
import { loads } from "./loads.ts";
import { measureLocks } from "./locks.ts";
import { measurePeers } from "./peers.ts";
import { durableRedis, installRedisPackages, startRedis } from "./redis.ts";
import { ReplicaGroup, type ReplicaProcess } from "./replica-group.ts";
import { measureSchedules } from "./schedules.ts";
import { compareSides, format, newCaller, printHeader, printRow, type Side, startJoinSide } from "./sides.ts";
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
const entry = resolve(import.meta.dirname, "../../dist/index.js");
const against = readPath(values.against);
const entries = against === null ? [entry] : [entry, join(against, "dist/index.js")];
const size = readNumber("--size", values.size, 1);

function spread(timesMs: readonly number[]): string {
  return `${format(median(timesMs))} ms (${format(Math.min(...timesMs))} to ${format(Math.max(...timesMs))})`;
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

async function startSides(scratch: string, stack: AsyncDisposableStack): Promise<Side[]> {
  const embedded = await startJoinSide(scratch, stack);
  const cluster = stack.adopt(await startTestbed("quorate"), (one) => one.stop());
  const client = await newCaller(stack, { endpoints: cluster.endpoints });
  const sides: Side[] = [
    embedded,
    { title: "separate cluster", caller: client, processes: [client.process, ...cluster.machines] },
  ];
  if (!isInstalled("redis-server")) {
    console.log("\nredis-server is not on the PATH, so its columns are missing.");
    return sides;
  }
  console.log(`\n${installRedisPackages(scratch)}`);
  for (const [title, flags] of [
    ["Redis, default", []],
    ["Redis, `appendfsync always`", durableRedis],
  ] as const) {
    const { port, child } = stack.use(await startRedis(scratch, flags));
    const caller = await newCaller(stack, { redisPorts: [port], packagesDir: scratch });
    sides.push({ title, caller, processes: [caller.process, child] });
  }
  return sides;
}

async function measureCost(scratch: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  await compareSides(await startSides(scratch, stack), Object.keys(loads), rounds);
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
  peers: (folder: string) => measurePeers(folder, rounds),
}).filter(([name]) => only?.has(name) ?? true);
if (parts.length < (only?.size ?? 0))
  throw new UsageError(
    `--only must list join, start, failover, locks, schedules, stored, cost or peers, not "${values.only}"`,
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

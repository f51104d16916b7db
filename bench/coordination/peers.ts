/**
 * A lock on `join()` beside its fair peers, which also keep it on three durable servers: etcd, and Redlock over three Redis servers.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { isInstalled } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { buildEtcdProgram } from "../etcd/etcd-programs.ts";
import { peerLoads } from "./loads.ts";
import { durableRedis, installRedisPackages, startRedis } from "./redis.ts";
import { compareSides, cpuUs, format, newCaller, printRow, type Side, startJoinSide } from "./sides.ts";

/** V8 goes on compiling and collecting for a while after a load. */
const settleMs = 20_000;
const idleMs = 20_000;

/** Prints one table. A peer whose program is missing has no column. */
export async function measurePeers(scratch: string, rounds: number): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const sides: Side[] = [await startJoinSide(scratch, stack)];
  const etcd = buildEtcdProgram("etcd");
  if (etcd === null) console.log("\nGo is not on the PATH, so the column of etcd is missing.");
  else {
    const cluster = stack.adopt(await startTestbed("etcd", { command: [etcd] }), (one) => one.stop());
    const caller = await newCaller(stack, { endpoints: cluster.endpoints });
    sides.push({ title: "etcd 3.7", caller, processes: [caller.process, ...cluster.machines] });
  }
  if (!isInstalled("redis-server"))
    console.log("\nredis-server is not on the PATH, so its column is missing.");
  else {
    console.log(`\n${installRedisPackages(scratch)}`);
    const servers = [];
    while (servers.length < 3) servers.push(stack.use(await startRedis(scratch, durableRedis)));
    const caller = await newCaller(stack, {
      redisPorts: servers.map(({ port }) => port),
      packagesDir: scratch,
    });
    sides.push({
      title: "Redlock",
      caller,
      processes: [caller.process, ...servers.map(({ child }) => child)],
    });
  }
  await compareSides(sides, Object.keys(peerLoads), rounds);
  await sleep(settleMs);
  const before = sides.map(cpuUs);
  await sleep(idleMs);
  printRow(
    "idle",
    ...sides.map(
      (side, index) => `${format((cpuUs(side) - (before[index] ?? 0)) / (10 * idleMs))} % of a core`,
    ),
  );
}

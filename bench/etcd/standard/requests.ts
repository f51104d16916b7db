/**
 * The loads of etcd's `benchmark` tool, sent to the leader, and an idle cluster. Cold rows measure a new cluster's first
 * calls, and steady rows a warm one with a fixed set of keys.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";
import { findLeader } from "../../../tests/support/leader.ts";
import { bulk, type Call, puts, range } from "../calls.ts";
import { settle, startCpuTimer } from "../cpu-time.ts";
import { buildEtcdProgram, runGenerator } from "../etcd-programs.ts";
import { type LoadResult, runLoad } from "../load.ts";
import type { Row, Scenario, Trial } from "./trial.ts";

type Requests = {
  readonly connections: number;
  readonly clients: number;
  /** For etcd's generator. */
  readonly args: string;
  /** The same load for the built-in generator, which cannot react to responses. */
  readonly call: Call | null;
};

const keySpace = 10_000;
const listedKeys = 500;
const idleMs = 5000;
/** etcd's generator reports no p99 for fewer calls. */
const callsMin = 100;

let generator: string | null | undefined;

/** The path of etcd's generator; null without Go. */
function findGenerator(): string | null {
  if (generator !== undefined) return generator;
  generator = buildEtcdProgram("benchmark");
  if (generator === null) console.log("Go is not installed, so the built-in generator replaces etcd's.");
  return generator;
}

const prepare = ({ call }: Pick<Requests, "call">): string | false =>
  findGenerator() === null && call === null && "etcd's load generator needs Go";

function send(
  leader: string,
  { connections, clients, args, call }: Requests,
  calls: number,
): Promise<LoadResult> {
  const program = findGenerator();
  if (program !== null)
    return runGenerator(
      program,
      leader,
      `--conns ${connections} --clients ${clients} ${args} --total ${calls}`.split(" "),
    );
  const { path, next } = call as Call;
  let left = calls;
  return runLoad(leader, {
    path,
    next: () => (left-- > 0 ? next() : null),
    inFlight: clients,
    seconds: Infinity,
  });
}

/** Discards the history, so that neither system's cost depends on how much it has written before. */
async function compact({ cluster }: Trial): Promise<void> {
  await using client = await connect({
    endpoints: [(await findLeader(cluster)).leader],
    requestTimeoutMs: 120_000,
  });
  await client.compact((await client.put("compacted", "")).revision, { physical: true });
}

async function measureIdle(trial: Trial, row: Row, waitMs = 3000, durationMs = idleMs): Promise<void> {
  // Both systems finish their start-up, or the last load, in the background.
  await sleep(waitMs);
  await settle(trial.cluster);
  const [elapsedUs, startMs] = [startCpuTimer(trial.cluster), performance.now()];
  await sleep(durationMs);
  const memberUs = 1000 * (performance.now() - startMs) * trial.cluster.machines.length;
  trial.record(row, (100 * elapsedUs()) / memberUs);
}

const smallPuts = {
  args: `put --key-size 32 --val-size 256 --key-space-size ${keySpace}`,
  call: puts(256, keySpace),
};

const coldPut: Row = { name: "put, 1 client, cold", unit: "µs" };
const warmPut: Row = { name: "put, 1 client, steady", unit: "µs" };
const warmIdle: Row = { name: "idle, right after 18,000 puts", unit: "%" };
const warmMemory: Row = { name: "memory after 18,000 puts", unit: "MiB" };

/** A member's code is fully optimized after about 16,000 puts. */
const singleClient: Scenario = {
  rows: [coldPut, warmPut, warmMemory, warmIdle],
  prepare: () => prepare(smallPuts),
  async run(trial) {
    const { leader } = await findLeader(trial.cluster);
    const single = { connections: 1, clients: 1, ...smallPuts };
    const calls = Math.max(callsMin, trial.sized(2000));
    await trial.measure(coldPut, calls, () => send(leader, single, calls));
    if (!trial.wants(warmPut, warmMemory, warmIdle)) return;
    await send(leader, { ...single, clients: 3 }, trial.sized(14_000));
    await compact(trial);
    await trial.measure(warmPut, calls, () => send(leader, single, calls));
    trial.recordMemory(warmMemory);
    if (trial.wants(warmIdle)) await measureIdle(trial, warmIdle);
  },
};

const idleShare: Row = { name: "idle, right after the start", unit: "%" };
const steadyIdle: Row = { name: "idle, steady", unit: "%" };
const idleMemory: Row = { name: "memory when idle", unit: "MiB" };

const idle: Scenario = {
  rows: [idleShare, steadyIdle, idleMemory],
  async run(trial) {
    await measureIdle(trial, idleShare);
    trial.recordMemory(idleMemory);
    // By then V8 has collected its garbage and optimized the code of heartbeats.
    if (trial.wants(steadyIdle)) await measureIdle(trial, steadyIdle, 20_000, 15_000);
  },
};

type Concurrent = Requests & {
  readonly name: string;
  readonly calls: number;
  /** Whether the load reads one of the keys under `/list/`, or all of them. */
  readonly reads?: "key" | "list";
};

const manyPuts: Concurrent = {
  name: "put, 1,000 clients",
  connections: 20,
  clients: 1000,
  calls: 60_000,
  ...smallPuts,
};

const concurrentLoads: readonly Concurrent[] = [
  manyPuts,
  {
    ...{ name: "put of 4 KiB, 200 clients", connections: 20, clients: 200, calls: 20_000 },
    args: `put --key-size 64 --val-size 4096 --key-space-size ${keySpace}`,
    call: puts(4096, keySpace),
  },
  {
    ...{ name: "transaction of 100 puts", connections: 10, clients: 10, calls: 1000 },
    args: `txn-put --txn-ops 100 --key-size 32 --val-size 256 --key-space-size ${keySpace}`,
    call: bulk(null),
  },
  {
    ...{ name: "compare-and-swap", connections: 20, clients: 200, calls: 10_000 },
    args: `stm --keys ${keySpace} --keys-per-txn 2 --txn-wr-percent 50 --isolation s --val-size 256`,
    call: null,
  },
  {
    ...{ name: "linearizable get", connections: 20, clients: 1000, calls: 60_000, reads: "key" },
    args: "range /list/1 --consistency l",
    call: range("/list/1"),
  },
  {
    ...{ name: "list of 500 keys", connections: 10, clients: 10, calls: 600, reads: "list" },
    args: "range /list/ /list0 --consistency l",
    call: range("/list/", "/list0"),
  },
];

async function writeListedKeys({ cluster }: Trial, count: number): Promise<void> {
  await using client = await connect({ endpoints: [(await findLeader(cluster)).leader] });
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < count) await client.put(`/list/${next++}`, new Uint8Array(1000));
  };
  await Promise.all(Array.from({ length: 50 }, write));
}

/** A share of the load's calls. The size multiplies the keys of a list, and otherwise the calls. */
function callsOf(trial: Trial, load: Concurrent, share: number): number {
  return Math.max(callsMin, load.reads === "list" ? load.calls * share : trial.sized(load.calls * share));
}

async function measure(trial: Trial, row: Row, load: Concurrent, share: number): Promise<void> {
  const { leader } = await findLeader(trial.cluster);
  const calls = callsOf(trial, load, share);
  await trial.measure(row, calls, () => send(leader, load, calls));
}

const rowOf = ({ name }: Concurrent, state: string): Row => ({ name: `${name}, ${state}`, unit: "µs" });
const steadyLoads = new Map(concurrentLoads.map((load) => [rowOf(load, "steady"), load]));

/** The loads in order on one cluster. Each runs twice, and the first run writes its keys and warms its code up. */
const steadyCluster: Scenario = {
  rows: [...steadyLoads.keys()],
  prepare: () => prepare(manyPuts),
  async run(trial) {
    await writeListedKeys(trial, trial.sized(listedKeys));
    for (const [row, load] of steadyLoads) {
      if (!trial.wants(row) || prepare(load) !== false) continue;
      await send((await findLeader(trial.cluster)).leader, load, callsOf(trial, load, 1));
      await compact(trial);
      await measure(trial, row, load, 1);
    }
  },
};

/** A tenth of the load on a new cluster. Reads are then repeated in full, while the store is still small. */
function newCluster(load: Concurrent): Scenario {
  const isList = load.reads === "list";
  const cold = rowOf(load, "cold");
  const small = {
    ...rowOf(load, "small store"),
    ...(isList && { growsWith: { count: listedKeys, noun: "keys" } }),
  };
  const run = async (trial: Trial): Promise<void> => {
    if (load.reads !== undefined) await writeListedKeys(trial, isList ? trial.sized(listedKeys) : listedKeys);
    await measure(trial, cold, load, 0.1);
    if (trial.wants(small)) await measure(trial, small, load, 1);
  };
  return { rows: load.reads === undefined ? [cold] : [cold, small], prepare: () => prepare(load), run };
}

export const requests: readonly Scenario[] = [
  singleClient,
  idle,
  steadyCluster,
  ...concurrentLoads.map(newCluster),
];

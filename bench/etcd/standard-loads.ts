/**
 * The standard loads: etcd's own, on many keys, and an imitation of Kubernetes. They run in this order on one cluster.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";
import { encode, RangeRequest } from "@quorate/etcd-api";
import { findLeader } from "../../tests/support/leader.ts";
import { bulk, type Call, puts } from "./calls.ts";
import { runGenerator } from "./etcd-programs.ts";
import { createObjects, listObjects } from "./kubernetes.ts";
import { type LoadResult, runLoad } from "./load.ts";
import { amount, cpuUs, inRounds, memoryMiB, type Side } from "./measure.ts";
import { options } from "./options.ts";

type StandardLoad = {
  readonly name: string;
  readonly connections: number;
  readonly clients: number;
  readonly calls: number;
  /** For etcd's generator. */
  readonly args: string;
  /** The same load for the built-in generator, which cannot react to responses. */
  readonly call: Call | null;
};

const keySpace = 1_000_000;

function range(key: string, rangeEnd = ""): Call {
  const message = encode(
    RangeRequest,
    RangeRequest.create({ key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) }),
  );
  return { path: "/etcdserverpb.KV/Range", next: () => message };
}

const smallPuts = {
  args: `put --key-size 32 --val-size 256 --key-space-size ${keySpace}`,
  call: puts(256, keySpace),
};

const writes: readonly StandardLoad[] = [
  { name: "put, 1 client", connections: 1, clients: 1, calls: 3000, ...smallPuts },
  { name: "put, 1,000 clients", connections: 20, clients: 1000, calls: 300_000, ...smallPuts },
  {
    ...{ name: "put of 4 KiB, 200 clients", connections: 20, clients: 200, calls: 30_000 },
    args: `put --key-size 64 --val-size 4096 --key-space-size ${keySpace}`,
    call: puts(4096, keySpace),
  },
  {
    ...{ name: "transaction of 100 puts", connections: 10, clients: 10, calls: 1500 },
    args: `txn-put --txn-ops 100 --key-size 32 --val-size 256 --key-space-size ${keySpace}`,
    call: bulk(Number.POSITIVE_INFINITY),
  },
  {
    ...{ name: "compare-and-swap transaction", connections: 20, clients: 200, calls: 15_000 },
    args: "stm --keys 100000 --keys-per-txn 2 --txn-wr-percent 50 --isolation s --val-size 256",
    call: null,
  },
];

const reads: readonly StandardLoad[] = [
  {
    ...{ name: "linearizable get", connections: 20, clients: 1000, calls: 100_000 },
    ...{ args: "range /list/1 --consistency l", call: range("/list/1") },
  },
  {
    ...{ name: "linearizable list of 500 keys", connections: 10, clients: 10, calls: 600 },
    ...{ args: "range /list/ /list0 --consistency l", call: range("/list/", "/list0") },
  },
];

const sized = (calls: number): number => Math.max(100, Math.round(calls * Number(options.size)));

/** `generator`: the path of etcd's `benchmark`; null uses the built-in generator. */
export async function standardLoads(sides: readonly Side[], generator: string | null): Promise<void> {
  const send = async ({ cluster }: Side, load: StandardLoad, calls: number) => {
    const { leader } = await findLeader(cluster);
    const args = `--conns ${load.connections} --clients ${load.clients} ${load.args} --total ${calls}`;
    if (generator !== null) return { ...(await runGenerator(generator, leader, args.split(" "))), calls };
    const { path, next } = load.call ?? puts(256);
    let left = calls;
    const limited = { path, next: () => (left-- > 0 ? next() : null), inFlight: load.clients };
    return { ...(await runLoad(leader, { ...limited, seconds: Number.POSITIVE_INFINITY })), calls };
  };
  const warmUp = { name: "", connections: 20, clients: 1000, calls: 30_000, ...smallPuts };
  const withResources = "memory, idle".includes(options.only);
  for (const side of sides) await send(side, { ...warmUp, connections: 1, clients: 10 }, 1000);
  if (withResources) await amount(sides, "anonymous memory of a member after 1,000 puts, MiB", memoryMiB);
  for (const side of sides) await send(side, warmUp, warmUp.calls);
  if (withResources) await whenIdle(sides);
  for (const load of writes.filter(({ call }) => generator !== null || call !== null))
    await inRounds(sides, load.name, (side) =>
      whileCompacting(side, () => send(side, load, sized(load.calls))),
    );
  await inRounds(sides, "Kubernetes: create an object of 2 to 10 kB", (side) =>
    whileCompacting(side, () => createObjects(side, sized(10_000))),
  );
  await inRounds(sides, "Kubernetes: list them", listObjects);
  for (const { cluster } of sides) {
    await using client = await connect({ endpoints: [(await findLeader(cluster)).leader] });
    for (let number = 0; number < 500; number++) await client.put(`/list/${number}`, new Uint8Array(1000));
  }
  for (const load of reads) await inRounds(sides, load.name, (side) => send(side, load, sized(load.calls)));
}

async function whenIdle(sides: readonly Side[]): Promise<void> {
  await sleep(5000);
  await amount(sides, "idle, percent of a core per member", async ({ cluster }) => {
    const beforeUs = cpuUs(cluster);
    await sleep(10_000);
    return (cpuUs(cluster) - beforeUs) / 3 / 100_000;
  });
  await amount(sides, "anonymous memory of a member after 30,000 puts, MiB", memoryMiB);
}

/** Compacts what the previous round has written while this one runs, so every round pays for one round's compaction. */
async function whileCompacting<Result extends LoadResult>(
  { cluster }: Side,
  run: () => Promise<Result>,
): Promise<Result> {
  if (options["without-compaction"]) return run();
  await using client = await connect({
    endpoints: [(await findLeader(cluster)).leader],
    requestTimeoutMs: 600_000,
  });
  const { revision } = await client.range({ key: "any" });
  const [result] = await Promise.all([run(), client.compact(revision, { physical: true })]);
  return result;
}

/**
 * Imitates kube-apiserver: 16 clients create objects of 2 to 10 kB if they are absent, while a few prefixes are watched.
 */

import { connect } from "@quorate/client";
import {
  Compare,
  CompareTarget,
  encode,
  kvService,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from "@quorate/etcd-api";
import { findLeader } from "../../tests/support/leader.ts";
import { type LoadResult, runLoad } from "./load.ts";
import type { Side } from "./measure.ts";

type Counted = LoadResult & { readonly calls: number };

const kinds = ["pods", "configmaps", "secrets", "deployments"];
const listsPerRound = 4;
const contents = Buffer.alloc(10_000, "a Kubernetes object ");

/** Each round has its own namespace. A list reads the last one. */
const namespaces = new Map<Side, number>();

function createIfAbsent(name: string, bytes: number): Uint8Array {
  const key = Buffer.from(name);
  const request = TxnRequest.create({
    compare: [
      Compare.create({ key, target: CompareTarget.MOD, targetUnion: { case: "modRevision", value: 0 } }),
    ],
    success: [
      {
        request: {
          case: "requestPut",
          value: PutRequest.create({ key, value: contents.subarray(0, bytes) }),
        },
      },
    ],
  });
  return encode(TxnRequest, request);
}

export async function createObjects(side: Side, calls: number): Promise<Counted> {
  const namespace = (namespaces.get(side) ?? 0) + 1;
  namespaces.set(side, namespace);
  const { leader } = await findLeader(side.cluster);
  await using client = await connect({ endpoints: [leader] });
  const watches = kinds.map((kind) => client.watch({ prefix: `/registry/${kind}/`, withPrevious: true }));
  await Promise.all(watches.map(({ started }) => started));
  const received = watches.map(async (watch, kind) => {
    let left = Math.ceil((calls - kind) / kinds.length);
    for await (const { events } of watch) if ((left -= events.length) <= 0) break;
  });
  let number = 0;
  const next = (): Uint8Array | null => {
    if (number === calls) return null;
    const name = `/registry/${kinds[number % kinds.length]}/namespace-${namespace}/object-${(number * 7919) % 100_003}`;
    return createIfAbsent(name, 2000 + ((number++ * 997) % 8000));
  };
  const result = await runLoad(leader, {
    path: "/etcdserverpb.KV/Txn",
    next,
    inFlight: 16,
    seconds: Infinity,
  });
  if (result.failed === 0) await Promise.all(received);
  return { ...result, calls };
}

/** One call is a list of all objects of the last round, in pages of 500 at one revision. */
export async function listObjects(side: Side): Promise<Counted> {
  await using client = await connect({ endpoints: [(await findLeader(side.cluster)).leader] });
  const beganMs = performance.now();
  for (const kind of Array.from({ length: listsPerRound }, () => kinds).flat()) {
    const prefix = `/registry/${kind}/namespace-${namespaces.get(side)}`;
    const rangeEnd = Buffer.from(`${prefix}0`);
    for (let [key, revision, isMore] = [Buffer.from(`${prefix}/`), 0, true]; isMore; ) {
      const page = await client.rpc(
        kvService.methods.range,
        RangeRequest.create({ key, rangeEnd, revision, limit: 500 }),
      );
      key = Buffer.concat([page.kvs.at(-1)?.key ?? key, Buffer.of(0)]);
      revision ||= page.header?.revision ?? 0;
      isMore = page.more;
    }
  }
  const durationMs = (performance.now() - beganMs) / listsPerRound;
  return {
    perSecond: 1000 / durationMs,
    p50Ms: durationMs,
    p99Ms: durationMs,
    failed: 0,
    calls: listsPerRound,
  };
}

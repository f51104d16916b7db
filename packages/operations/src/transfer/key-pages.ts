/**
 * Reads a range of keys at one revision, in pages of about {@link pageBytes}, whatever the size of the values.
 */

import { successorOf } from "@quorate/bytes";
import type { WireRange } from "@quorate/client";
import { type KeyValue, kvService, RangeRequest } from "@quorate/etcd-api";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";

/** The target size of a page, in bytes of keys and values. */
const pageBytes = 2 * 1024 * 1024;
const firstLimit = 64;
const limitMax = 10_000;

/** Keys in ascending order. */
export type KeyPage = {
  readonly kvs: readonly KeyValue[];
  /** The same on every page: the revision that is read, the total number of keys, and the cluster. */
  readonly revision: number;
  readonly count: number;
  readonly clusterId: bigint;
};

/**
 * Yields at least one page, which may be empty. A `revision` of 0 means the latest when the first page is read. With
 * `serializable` the member responds from its local state and needs no leader.
 */
export async function* readKeyPages(
  client: RpcClient,
  range: WireRange,
  revision: number,
  serializable = false,
): AsyncGenerator<KeyPage, void, undefined> {
  let key = range.key;
  let limit = firstLimit;
  let pinned = revision;
  let count = 0;
  for (;;) {
    const { rangeEnd } = range;
    const request = RangeRequest.create({ key, rangeEnd, revision: pinned, limit, serializable });
    const {
      header,
      kvs,
      more,
      count: left,
    } = await client
      .rpc(kvService.methods.range, request)
      .catch((cause: unknown) => explainCompaction(cause, pinned, key === range.key));
    if (pinned === 0) pinned = header?.revision ?? 0;
    if (count === 0) count = left;
    yield { kvs, revision: pinned, count, clusterId: header?.clusterId ?? 0n };
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    key = successorOf(last.key);
    limit = nextLimit(kvs);
  }
}

function nextLimit(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 1);
  const fitting = Math.floor((kvs.length * pageBytes) / bytes);
  return Math.max(1, Math.min(limitMax, fitting, kvs.length * 8));
}

function explainCompaction(cause: unknown, revision: number, isFirstPage: boolean): never {
  if (!messageOf(cause).includes("has been compacted")) throw cause;
  if (isFirstPage)
    throw new OperationError("failed", `revision ${revision} has been compacted: use a later one`, { cause });
  throw new OperationError(
    "concurrent-compaction",
    `revision ${revision} was compacted while its keys were read`,
    { cause },
  );
}

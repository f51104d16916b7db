/**
 * Reads a range of keys at one revision, in pages of about 2 MiB, whatever the size of the values.
 */

import { rangePages, type WireRange } from "@quorate/client";
import { type KeyValue, kvService, RangeRequest } from "@quorate/etcd-api";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";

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
  range: WireRange & { readonly keysOnly?: boolean },
  revision: number,
  serializable = false,
): AsyncGenerator<KeyPage, void, undefined> {
  const call = (request: RangeRequest) =>
    client
      .rpc(kvService.methods.range, request)
      .catch((cause: unknown) => explainCompaction(cause, request.revision, request.key === range.key));
  let pinned = revision;
  let count = 0;
  for await (const page of rangePages(call, RangeRequest.create({ ...range, revision, serializable }))) {
    pinned ||= page.header?.revision ?? 0;
    count ||= page.count;
    yield { kvs: page.kvs, revision: pinned, count, clusterId: page.header?.clusterId ?? 0n };
  }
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

/**
 * Reads what the target of an import holds under the keys of a batch.
 */

import { type KeyValue, kvService, RangeRequest, RequestOp, TxnRequest } from "@quorate/etcd-api";
import { compareBytes, equalBytes } from "@quorate/foundation/bytes";
import type { RpcClient } from "../operation.ts";
import type { ExportRecord } from "./export-format.ts";

/** For each record, in order, the key in the target; null if it is absent. */
type Present = readonly (KeyValue | null)[];

/** Reads a batch as one range, which costs far less than a read of each key, until that proves unsuitable for this target. */
export class TargetReader {
  private readonly client: RpcClient;
  private readsRanges = true;

  constructor(client: RpcClient) {
    this.client = client;
  }

  /** Reads the keys at one revision. */
  async read(batch: readonly ExportRecord[]): Promise<Present> {
    if (this.readsRanges && batch.length > 1 && isAscending(batch)) {
      const present = await this.readRange(batch);
      if (present !== null) return present;
      this.readsRanges = false;
    }
    return this.readEach(batch);
  }

  /** Null if the range has other keys, or if this user or a response cannot cover all of it. */
  private async readRange(batch: readonly ExportRecord[]): Promise<Present | null> {
    const { key } = batch[0] as ExportRecord;
    const rangeEnd = Buffer.concat([(batch.at(-1) as ExportRecord).key, Uint8Array.of(0)]);
    const request = RangeRequest.create({ key, rangeEnd, limit: batch.length });
    try {
      const { kvs, more } = await this.client.rpc(kvService.methods.range, request);
      return more ? null : match(batch, kvs);
    } catch (error) {
      // Not `instanceof ClientError`: the client may belong to another copy of its package.
      const code = error instanceof Error && "code" in error ? error.code : null;
      if (code === "permission-denied" || code === "too-large") return null;
      throw error;
    }
  }

  private async readEach(batch: readonly ExportRecord[]): Promise<Present> {
    const success = batch.map(({ key }) => {
      return RequestOp.create({ request: { case: "requestRange", value: RangeRequest.create({ key }) } });
    });
    const { responses } = await this.client.rpc(kvService.methods.txn, TxnRequest.create({ success }));
    return responses.map(({ response }) =>
      response?.case === "responseRange" ? (response.value.kvs[0] ?? null) : null,
    );
  }
}

/** A file that was not written by an export may have any order. */
function isAscending(batch: readonly ExportRecord[]): boolean {
  return batch.every(({ key }, at) => at === 0 || compareBytes((batch[at - 1] as ExportRecord).key, key) < 0);
}

/** Both lists are in ascending order. Null if a row is not in the batch. */
function match(batch: readonly ExportRecord[], rows: readonly KeyValue[]): Present | null {
  let at = 0;
  const present = batch.map(({ key }) => {
    const row = rows[at];
    if (row === undefined || !equalBytes(row.key, key)) return null;
    at += 1;
    return row;
  });
  return at === rows.length ? present : null;
}

/**
 * Reports a client's own deletions of certain keys, so that `withLock` can distinguish an unlock from a loss.
 */

import {
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  kvService,
  type Method,
  type TxnRequest,
  type TxnResponse,
} from "@quorate/etcd-api";
import { ShortLivedMap } from "../short-lived.ts";

/** One character per byte, so that the strings sort as the keys do. */
const sortable = (key: Uint8Array): string => Buffer.from(key).toString("latin1");

/** Calls a listener when this client deletes the key that the listener has named. */
export class OwnDeletions {
  private readonly listeners = new ShortLivedMap<string, (revision: number) => void>();

  /** Calls the listener for each deletion that covers the key and has deleted anything. Returns the function that stops this. */
  listen(key: Uint8Array, listener: (revision: number) => void): () => void {
    const id = sortable(key);
    this.listeners.set(id, listener);
    return () => void (this.listeners.get(id) === listener && this.listeners.delete(id));
  }

  /** Takes any successful call. */
  report({ path }: Pick<Method, "path">, request: object, response: object): void {
    if (this.listeners.size === 0) return;
    const revision = (response as Partial<TxnResponse>).header?.revision ?? 0;
    if (path === kvService.methods.txn.path)
      this.reportTxn(request as TxnRequest, response as TxnResponse, revision);
    else if (path === kvService.methods.deleteRange.path)
      this.reportRange(request as DeleteRangeRequest, response as DeleteRangeResponse, revision);
  }

  private reportTxn(txn: TxnRequest, { succeeded, responses }: TxnResponse, revision: number): void {
    for (const [index, { request }] of (succeeded ? txn.success : txn.failure).entries()) {
      const response = responses[index]?.response;
      if (request?.case === "requestTxn" && response?.case === "responseTxn")
        this.reportTxn(request.value, response.value, revision);
      else if (request?.case === "requestDeleteRange" && response?.case === "responseDeleteRange")
        this.reportRange(request.value, response.value, revision);
    }
  }

  private reportRange(range: DeleteRangeRequest, { deleted }: DeleteRangeResponse, revision: number): void {
    if (deleted === 0) return;
    const [from, to] = [sortable(range.key), sortable(range.rangeEnd)];
    if (to === "") return this.listeners.get(from)?.(revision);
    for (const id of this.listeners.keys())
      if (id >= from && (id < to || to === "\0")) this.listeners.get(id)?.(revision);
  }
}

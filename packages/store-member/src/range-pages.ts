/**
 * Reads large ranges at one revision over several event-loop iterations, so that they do not delay heartbeats and other
 * requests. Rows in key order are read in pages. A read that must examine more keys than it returns (other orders,
 * revision filters, historical counts) runs as a job of the store.
 */

import { type MemberClock, nextIteration } from "@quorate/member";
import {
  type KeyValue,
  type RangeOptions,
  type RangeRequest,
  type RangeResponse,
  type ReadJob,
  type Result,
  SortOrder,
  SortTarget,
  type Store,
  successorOf,
  type TxnRequest,
  type TxnResponse,
} from "@quorate/store";
import type { StoreCallOptions } from "./auth-calls.ts";
import { finishedJob, type LongReads } from "./long-reads.ts";

/** One page of a range, for callers that stream it. */
export type RangePage = {
  /** The last key returned so far; null for the first page. */
  readonly after: Uint8Array | null;
  /** The most bytes of keys and values. At least one row is always returned. */
  readonly bytesMax: number;
};

/**
 * A read that takes several iterations. It pins nothing until it is started, and then reads the state of that moment.
 */
type LongRead<Response> = {
  readonly request: RangeRequest | TxnRequest;
  readonly start: () => ReadJob<Response>;
};

/** A response, or the read that makes it. */
export type BegunRead<Response = RangeResponse> = Result<Response | LongRead<Response>>;

/** The same for the beginning of a range. One of very many keys is deferred: not even its first page is read without a slot. */
export type FirstPage = Result<RangeResponse | LongRead<RangeResponse> | { readonly isDeferred: true }>;

/** Bytes of keys and values read per iteration; at least one row is always read. */
const pageBytesMax = 4 * 1024 * 1024;

/** Reads ranges of one store. */
export class RangePages {
  private readonly store: Store;
  private readonly clock: MemberClock;
  private readonly pageRows: number;
  private readonly longReads: LongReads;

  constructor(store: Store, clock: MemberClock, pageRows: number, longReads: LongReads) {
    this.longReads = longReads;
    this.store = store;
    this.clock = clock;
    this.pageRows = pageRows;
  }

  /** Returns the first page of a paged range. For other ranges, returns the whole response or the job that reads it. */
  first(request: RangeRequest): FirstPage {
    if (!this.isInPages(request)) return this.begin(request);
    // Counted at the current revision: any read of the past would count as long.
    if (this.store.isLongRead({ ...request, revision: 0 }))
      return { ok: true, response: { isDeferred: true } };
    return this.page(request, { after: null, bytesMax: pageBytesMax });
  }

  /** See {@link RangePage}. A historical page is a job, because it may skip any number of keys that did not exist then. */
  page(request: RangeRequest, { after, bytesMax }: RangePage): BegunRead {
    const limit = request.limit > 0 ? Math.min(request.limit, this.pageRows) : this.pageRows;
    const wanted = { ...request, key: after === null ? request.key : successorOf(after), limit };
    const isPast = request.revision > 0 && request.revision < this.store.revision;
    return isPast ? this.begin(wanted, { bytesMax }) : this.store.range(wanted, { bytesMax });
  }

  private begin(request: RangeRequest, options?: RangeOptions): BegunRead {
    const { store } = this;
    if (!store.isLongRead(request)) return store.range(request, options);
    const start = () => store.startRange(request, options) ?? finishedJob(store.range(request, options));
    return { ok: true, response: { request, start } };
  }

  /** The same for a transaction that only reads. */
  beginTxn(request: TxnRequest): BegunRead<TxnResponse> {
    const { store } = this;
    if (!store.isLongRead(request)) return store.readTxn(request);
    const start = () => store.startReadTxn(request) ?? finishedJob(store.readTxn(request));
    return { ok: true, response: { request, start } };
  }

  /** Completes a started read. A long one may wait for a slot, so its permission is checked when it starts. */
  finish<Response extends RangeResponse | TxnResponse>(
    begun: BegunRead<Response>,
    call: StoreCallOptions,
  ): Result<Response> | Promise<Result<Response>> {
    if (!begun.ok) return begun;
    const { response } = begun;
    if (!("start" in response)) return { ok: true, response };
    const { principal = null } = call;
    const start = (): ReadJob<Response> => {
      const code = this.store.auth.authorize(principal, response.request);
      return code === null ? response.start() : finishedJob({ ok: false, code });
    };
    return this.longReads.run(principal?.kind === "system" ? "system-range" : "range", start, call);
  }

  /** The response after the first page, which is nearly always complete. Otherwise see {@link readOn}. */
  rest(
    request: RangeRequest,
    first: FirstPage,
    call: StoreCallOptions = {},
  ): Result<RangeResponse> | Promise<Result<RangeResponse>> {
    if (!first.ok) return first;
    const { response } = first;
    if ("isDeferred" in response) return this.inSlot(call, () => this.readAll(request, call));
    const page = this.finish({ ok: true, response }, call);
    if (page instanceof Promise) return page.then((read) => this.rest(request, read, call));
    return page.ok && page.response.more && this.isInPages(request)
      ? this.inSlot(call, () => this.readOn(request, page.response, call))
      : page;
  }

  /** The member's own services do not wait behind clients. */
  private inSlot(
    call: StoreCallOptions,
    read: () => Promise<Result<RangeResponse>>,
  ): Promise<Result<RangeResponse>> {
    return call.principal?.kind === "system" ? read() : this.longReads.hold("paged-range", read, call);
  }

  private async readAll(request: RangeRequest, call: StoreCallOptions): Promise<Result<RangeResponse>> {
    await nextIteration(this.clock);
    const code = this.store.auth.authorize(call.principal ?? null, request);
    if (code !== null) return { ok: false, code };
    const page = await this.finish(this.page(request, { after: null, bytesMax: pageBytesMax }), call);
    return page.ok && page.response.more ? this.readOn(request, page.response, call) : page;
  }

  /**
   * Reads the remaining pages at the first page's revision, and joins them. If that revision is compacted meanwhile,
   * the read restarts on a pinned state, unless the request named that revision.
   */
  private async readOn(
    request: RangeRequest,
    first: RangeResponse,
    call: StoreCallOptions,
  ): Promise<Result<RangeResponse>> {
    const { revision } = first;
    const at = { ...request, revision: request.revision > 0 ? request.revision : revision };
    const wanted = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
    const kvs: KeyValue[] = [...first.kvs];
    let more = true;
    while (more && kvs.length < wanted) {
      await nextIteration(this.clock);
      const after = (kvs.at(-1) as KeyValue).key;
      const limit = Math.min(this.pageRows, wanted - kvs.length);
      const page = await this.finish(this.page({ ...at, limit }, { after, bytesMax: pageBytesMax }), call);
      if (!page.ok) return this.again(request, page, call);
      for (const kv of page.response.kvs) kvs.push(kv);
      more = page.response.more;
    }
    if (!more) return { ok: true, response: { kind: "range", revision, kvs, more, count: kvs.length } };
    const counted = await this.finish(this.begin({ ...at, countOnly: true, limit: 0 }), call);
    if (!counted.ok) return this.again(request, counted, call);
    return { ok: true, response: { kind: "range", revision, kvs, more, count: counted.response.count } };
  }

  private async again(
    request: RangeRequest,
    refusal: Result<RangeResponse>,
    call: StoreCallOptions,
  ): Promise<Result<RangeResponse>> {
    return request.revision <= 0 ? this.finish(this.begin(request), call) : refusal;
  }

  /** Whether rows come in the order in which they are stored, so that one page ends where the next begins. */
  private isInPages(request: RangeRequest): boolean {
    return (
      request.rangeEnd.length > 0 &&
      !request.countOnly &&
      (request.limit <= 0 || request.limit > this.pageRows) &&
      request.sortTarget === SortTarget.key &&
      request.sortOrder !== SortOrder.descend &&
      request.minModRevision === 0 &&
      request.maxModRevision === 0 &&
      request.minCreateRevision === 0 &&
      request.maxCreateRevision === 0
    );
  }
}

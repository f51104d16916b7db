/**
 * Reads large ranges at one revision over several event-loop iterations, so that they do not delay heartbeats and other
 * requests. Rows in key order are read in pages. A read that must examine more keys than it returns (other orders,
 * revision filters, historical counts) runs as a job of the store.
 *
 * A client's read is charged to its account as it grows. One that needs more memory than its client may take now is dropped, and
 * starts again as a long read, which waits for memory.
 */

import { type CallAccount, smallResponseBytes, workUnitBytes } from "@quorate/budget";
import {
  type KeyValue,
  type RangeOptions,
  type RangeRequest,
  type RangeResponse,
  type ReadJob,
  type ResponseTo,
  type Result,
  rowBytes,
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

/** The same in rows, for a client. */
const clientPageRowsMax = 1000;

/** A read that does not fit into one step starts again. So that it wastes little, its size is estimated from this many rows. */
const sampledRows = 16;

const deferred: FirstPage = { ok: true, response: { isDeferred: true } };

/** Reads ranges of one store. */
export class RangePages {
  private readonly store: Store;
  private readonly pageRows: number;
  private readonly longReads: LongReads;

  constructor(store: Store, pageRows: number, longReads: LongReads) {
    this.longReads = longReads;
    this.store = store;
    this.pageRows = pageRows;
  }

  /** Returns the first page of a paged range. For other ranges, returns the whole response or the job that reads it. */
  first(request: RangeRequest, { account }: StoreCallOptions): FirstPage {
    if (!this.isInPages(request)) return this.begin(request, account);
    // Counted at the current revision: any read of the past would count as long.
    if (this.store.isLongRead({ ...request, revision: 0 })) return deferred;
    const hasRoom = account?.hasRoom ?? true;
    const page = this.readPage(
      request,
      { after: null, bytesMax: account?.allowedBytes ?? pageBytesMax },
      account,
    );
    return charged(page, account, hasRoom) ?? deferred;
  }

  /** See {@link RangePage}. A client's call must have waited for its step. */
  page(request: RangeRequest, page: RangePage, { account }: StoreCallOptions): BegunRead {
    return charged(this.readPage(request, page, account), account, true) as BegunRead;
  }

  /** A historical page is a job, because it may skip any number of keys that did not exist then. */
  private readPage(request: RangeRequest, page: RangePage, account: CallAccount | undefined): BegunRead {
    const { after } = page;
    const bytesMax = Math.min(page.bytesMax, account?.stepBytes ?? page.bytesMax);
    const rows = account === undefined ? this.pageRows : Math.min(this.pageRows, clientPageRowsMax);
    const limit = request.limit > 0 ? Math.min(request.limit, rows) : rows;
    const wanted = { ...request, key: after === null ? request.key : successorOf(after), limit };
    const isPast = request.revision > 0 && request.revision < this.store.revision;
    if (isPast) return this.begin(wanted, account, { bytesMax });
    return this.store.range(wanted, { bytesMax, memory: account?.rowMemory });
  }

  private begin(request: RangeRequest, account: CallAccount | undefined, options?: RangeOptions): BegunRead {
    const { store } = this;
    if (account !== undefined) {
      const isOneKey = request.rangeEnd.length === 0;
      const read = isOneKey ? charged(store.range(request), account, account.hasRoom) : null;
      return read ?? this.beginMetered(request, account, !isOneKey && options === undefined, options);
    }
    if (!store.isLongRead(request)) return store.range(request, options);
    const start = () => store.startRange(request, options) ?? finishedJob(store.range(request, options));
    return { ok: true, response: { request, start } };
  }

  /** The same for a transaction that only reads. */
  beginTxn(request: TxnRequest, { account }: StoreCallOptions): BegunRead<TxnResponse> {
    const { store } = this;
    if (account !== undefined) return this.beginMetered(request, account, true);
    if (!store.isLongRead(request)) return store.readTxn(request);
    const start = () => store.startReadTxn(request) ?? finishedJob(store.readTxn(request));
    return { ok: true, response: { request, start } };
  }

  private beginMetered<Request extends RangeRequest | TxnRequest>(
    request: Request,
    account: CallAccount,
    mayBeShort: boolean,
    options?: RangeOptions,
  ): BegunRead<ResponseTo<Request>> {
    const { store } = this;
    const withMemory = { ...options, memory: account.rowMemory };
    if (mayBeShort) {
      let [bytes, rows] = [0, 0];
      const bytesMax = account.allowedBytes;
      const add = (more: number): boolean =>
        (bytes += more) <= bytesMax &&
        (++rows !== sampledRows || !this.exceeds(request, (bytesMax * rows) / bytes));
      const read = store.tryRead(request, { add }, bytesMax, withMemory);
      account.spend(bytes / workUnitBytes);
      if (read !== null && !isOverflow(read)) {
        if (!account.add(bytes)) throw account.responseError();
        return read;
      }
    }
    return {
      ok: true,
      response: { request, start: () => store.startMeteredRead(request, account, withMemory) },
    };
  }

  /** Whether a request is a range with a limit that has more rows than this. */
  private exceeds(request: RangeRequest | TxnRequest, rows: number): boolean {
    if (request.kind !== "range" || request.limit <= rows) return false;
    return this.store.costOf({ ...request, limit: 0, revision: 0 }) > rows;
  }

  /** Completes a started read. A long one may wait for a slot, so its permission is checked when it starts. */
  finish<Response extends RangeResponse | TxnResponse>(
    begun: BegunRead<Response>,
    call: StoreCallOptions,
  ): Result<Response> | Promise<Result<Response>> {
    if (!begun.ok) return begun;
    const { response } = begun;
    if (!("start" in response)) return { ok: true, response };
    const { principal = null, account } = call;
    const start = (): ReadJob<Response> => {
      const code = this.store.auth.authorize(principal, response.request);
      return code === null ? response.start() : finishedJob({ ok: false, code });
    };
    const read = this.longReads.run(principal?.kind === "system" ? "system-range" : "range", start, call);
    if (account === undefined) return read;
    return read.then((result) => {
      if (isOverflow(result)) throw account.responseError();
      return result;
    });
  }

  /** The response after the first page, which is nearly always complete. Otherwise see {@link readOn}. */
  rest(
    request: RangeRequest,
    first: FirstPage,
    call: StoreCallOptions = {},
  ): Result<RangeResponse> | Promise<Result<RangeResponse>> {
    if (!first.ok) return first;
    const { response } = first;
    if ("isDeferred" in response) return this.restart(request, call);
    const page = this.finish({ ok: true, response }, call);
    return page instanceof Promise
      ? page.then((read) => this.afterFirstPage(request, read, call))
      : this.afterFirstPage(request, page, call);
  }

  private afterFirstPage(
    request: RangeRequest,
    page: Result<RangeResponse>,
    call: StoreCallOptions,
  ): Result<RangeResponse> | Promise<Result<RangeResponse>> {
    if (!page.ok || !page.response.more || !this.isInPages(request)) return page;
    const { account } = call;
    if (account === undefined || this.longReads.isFree("paged-range", account))
      return this.inSlot(call, () => this.readOn(request, page.response, call));
    // Waiting calls must not hold memory.
    return this.restart(request, call);
  }

  /** Separate, so that the waiting closure does not keep a page alive. */
  private restart(request: RangeRequest, call: StoreCallOptions): Promise<Result<RangeResponse>> {
    return this.inSlot(call, () => this.readAll(request, call));
  }

  /** The member's own services do not wait behind clients. */
  private inSlot(
    call: StoreCallOptions,
    read: () => Promise<Result<RangeResponse>>,
  ): Promise<Result<RangeResponse>> {
    return call.principal?.kind === "system" ? read() : this.longReads.hold("paged-range", read, call);
  }

  private async readAll(request: RangeRequest, call: StoreCallOptions): Promise<Result<RangeResponse>> {
    await this.longReads.nextStep(call);
    const code = this.store.auth.authorize(call.principal ?? null, request);
    if (code !== null) return { ok: false, code };
    const page = await this.finish(this.page(request, { after: null, bytesMax: pageBytesMax }, call), call);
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
      await this.longReads.nextStep(call);
      const after = (kvs.at(-1) as KeyValue).key;
      const limit = Math.min(this.pageRows, wanted - kvs.length);
      const page = await this.finish(
        this.page({ ...at, limit }, { after, bytesMax: pageBytesMax }, call),
        call,
      );
      if (!page.ok) return this.again(request, page, call);
      for (const kv of page.response.kvs) kvs.push(kv);
      more = page.response.more;
    }
    if (!more) return { ok: true, response: { kind: "range", revision, kvs, more, count: kvs.length } };
    const counted = await this.finish(this.begin({ ...at, countOnly: true, limit: 0 }, call.account), call);
    if (!counted.ok) return this.again(request, counted, call);
    return { ok: true, response: { kind: "range", revision, kvs, more, count: counted.response.count } };
  }

  private async again(
    request: RangeRequest,
    refusal: Result<RangeResponse>,
    call: StoreCallOptions,
  ): Promise<Result<RangeResponse>> {
    call.account?.releaseBuilt();
    return request.revision <= 0 ? this.finish(this.begin(request, call.account), call) : refusal;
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

/** Charges rows that were read at once. Null if they are not small and their client had no room. @throws OverloadError */
function charged(read: BegunRead, account: CallAccount | undefined, hasRoom: boolean): BegunRead | null {
  if (account === undefined || !read.ok || "start" in read.response) return read;
  let bytes = 0;
  for (const kv of read.response.kvs) bytes += rowBytes(kv);
  account.spend(bytes / workUnitBytes);
  if (!hasRoom && bytes > smallResponseBytes) return null;
  if (!account.add(bytes)) throw account.responseError();
  return read;
}

function isOverflow(result: Result<unknown>): boolean {
  return !result.ok && result.code === "response-too-large";
}

/**
 * Divides a member's memory budget. Every bound on memory derives from this table; the package's README explains it.
 */

const mebibyte = 1024 * 1024;

/** The bounds that derive from one budget, in bytes. Together the shares do not exceed it. */
export type MemoryShares = {
  readonly totalBytes: number;
  /** What requests, responses and long-lived state may hold together when they borrow; see `MemoryPool`. */
  readonly poolBytes: number;
  /** Responses that are being built, or that their clients have not read yet. */
  readonly responseBytes: number;
  /** The part of `responseBytes` that must be free before a large response takes a step. It holds one step, as JSON. */
  readonly responseReserveBytes: number;
  /** The keys and values that one step of a read loads. */
  readonly stepBytes: number;
  /** Requests, from their first byte to their status. */
  readonly requestBytes: number;
  /** Further room for essential requests. */
  readonly essentialBytes: number;
  /** Open watches, and their undelivered events. */
  readonly watcherBytes: number;
  readonly eventBytes: number;
  /** Proposals that are not applied yet; also the entries in flight to one follower. */
  readonly proposalBytes: number;
  readonly logCacheBytes: number;
  /** Applied changes that wait for the database. */
  readonly writeBufferBytes: number;
  /** The cache of the key index, and the index entries that are not merged yet. */
  readonly indexCacheBytes: number;
  readonly indexDeltaBytes: number;
};

/** The smallest budget whose shares hold a request of this size, also as JSON. */
export function memoryBudgetBytesMin(requestBytesMax: number): number {
  return 32 * Math.max(requestBytesMax, 16 * 1024);
}

/** Divides a budget of at least {@link memoryBudgetBytesMin}. A share stops growing where more would not make the member faster. */
export function memoryShares(totalBytes: number, requestBytesMax: number): MemoryShares {
  const share = (sixtyFourths: number, bytesMax = Number.POSITIVE_INFINITY): number =>
    Math.floor(Math.min((totalBytes * sixtyFourths) / 64, bytesMax));
  // Large responses leave the most garbage, so part of their share stays unused, unless the largest request needs it.
  const responseBytes = share(28, Math.max(share(24), 16 * Math.max(requestBytesMax, mebibyte)));
  const stepBytes = share(0.25, 2 * mebibyte);
  return {
    totalBytes,
    poolBytes: share(56),
    responseBytes,
    responseReserveBytes: Math.max(Math.floor(responseBytes / 16), 5 * (requestBytesMax + stepBytes)),
    stepBytes,
    requestBytes: share(8, Math.max(512 * mebibyte, 4 * requestBytesMax)),
    essentialBytes: share(1, 64 * mebibyte),
    watcherBytes: share(4),
    eventBytes: share(2, 256 * mebibyte),
    proposalBytes: share(3, Math.max(64 * mebibyte, 1.5 * requestBytesMax)),
    logCacheBytes: share(3, 64 * mebibyte),
    writeBufferBytes: share(6, 128 * mebibyte),
    indexCacheBytes: share(4, 32 * mebibyte),
    indexDeltaBytes: share(4, 32 * mebibyte),
  };
}

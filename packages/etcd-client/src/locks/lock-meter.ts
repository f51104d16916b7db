/**
 * How a client reports its requests for locks, for metrics. The methods run for every lock, so they only count.
 */

/** What a request is for. */
export type LockKind = "mutex" | "semaphore" | "lock" | "election" | "singleton";

/** One request, from its start to the end of its wait or its hold. */
export type MeteredRequest = {
  grant(): void;
  /** Only the first call counts. */
  end(isLost: boolean): void;
};

/** Counts a client's waits and holds. */
export type LockMeter = {
  begin(kind: LockKind): MeteredRequest;
  /** A call has failed with `busy` or `lock-timeout`. */
  reject(kind: LockKind): void;
};

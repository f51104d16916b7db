/** One limiter's share of one window: the credits of every key that it may use without a write, and what it has used of them. */

/** A write for a key has an operation for each holder, and etcd allows 128 on the way into a nested transaction. */
export const holdersMax = 16;
/** A smaller share saves fewer writes than its recall costs. */
const sizeMin = 4;
/** Keeps the loss by a crash small. Few keys that need more than this stay within any share. */
const sizeMax = 32;
/** Each window needs a claim, and is remembered for late clocks. */
const windowMsMin = 1_000;

/** The most that the shares of one window may add up to. */
export function reserveOf(limit: number): number {
  return Math.floor(limit / 2);
}

/** The share that each of so many limiters claims, or 0. It is below a batch, so a crash strands no more of a key than a batch does. */
export function shareSizeOf(
  { limit, batchSize, windowMs }: Readonly<Record<"limit" | "batchSize" | "windowMs", number>>,
  limiters: number,
): number {
  const size = Math.min(sizeMax, batchSize - 1, Math.floor(reserveOf(limit) / Math.max(6, limiters)));
  return size < sizeMin || limiters > holdersMax || windowMs < windowMsMin ? 0 : size;
}

/** The heap for a key of a share. */
export function shareKeyBytes(key: string): number {
  return 100 + 2 * key.length;
}

/** What a share has given to one key. Once the key is closed, `used` only falls. */
export type ShareUse = {
  used: number;
  isClosed: boolean;
  /** Whether the store has had `used` among counts that were within the limit. */
  isCounted: boolean;
  /** The revision at which a transaction is known to have covered all shares of the key; 0 if none is. */
  coveredRevision: number;
};

export type Share = {
  readonly startMs: number;
  /** Credits per key. */
  size: number;
  /** Only an `open` share gives credits. An `ending` one writes what it has used, and then deletes its claim. */
  state: "claiming" | "open" | "ending" | "released";
  /** The revision of the claim. */
  revision: number;
  /** What `uses` takes of the memory budget. */
  bytes: number;
  readonly uses: Map<string, ShareUse>;
  /** Keys whose use must be written. */
  readonly due: Set<string>;
  /** Keys whose use is written, but not counted. */
  readonly overdrawn: Set<string>;
};

export function newShare(startMs: number): Share {
  return {
    ...{ startMs, size: 0, state: "claiming", revision: 0, bytes: 0 },
    ...{ uses: new Map(), due: new Set(), overdrawn: new Set() },
  };
}

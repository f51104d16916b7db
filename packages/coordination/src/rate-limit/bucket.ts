/** What a replica knows about one key of a rate limit in one window, and the arithmetic on it. */

import type { ClientError } from "@quorate/etcd-client/error";

/** The decision on a request. */
export type RateLimitResult = {
  /** Whether the request is within the limit. */
  readonly isAllowed: boolean;
  /** The number of credits per window. */
  readonly limit: number;
  /** At most this many credits are left in the window. Other replicas may have used some of them. */
  readonly remaining: number;
  /** The end of the window, in milliseconds since 1970. */
  readonly resetAtMs: number;
  /** The time until the window ends, or 0 if the request is allowed. */
  readonly retryAfterMs: number;
};

type Request = {
  readonly cost: number;
  /** By `WaitingRequests.runningMs`. */
  endMs: number;
  /** Whether its key has been read for it. */
  isChecked?: true;
  /** The error of a write that may have stranded its credits. A denial could then be wrong. */
  failure?: ClientError;
  readonly result: PromiseWithResolvers<RateLimitResult>;
};

/** One key in one window. */
export type Bucket = {
  readonly key: string;
  readonly startMs: number;
  /** Credits that all replicas have requested, and this one's part, as of `revision`. */
  taken: number;
  takenHere: number;
  /** When this replica last read or wrote the key; 0 if never. */
  revision: number;
  /** Credits of this replica: unused and used. */
  available: number;
  used: number;
  /** Refunds of credits that were used before the key was evicted. They wait for a read of the key. */
  owed: number;
  /** The part of `takenHere` that exceeded the limit or is being returned, and the revision of this replica's key. */
  excess: number;
  ownRevision: number;
  /** The revision at which a replica last returned credits of the key; 0 if none has. */
  returnedRevision: number;
  /** Whether a replica has returned more than its share, which every busy key sees. */
  hasReturns: boolean;
  /** What this replica's share has given to the key, which `used` leaves out. */
  shared: number;
  /** The part of `taken` that covers the shares of others, and the latest claim that this replica has covered. */
  covered: number;
  coveredRevision: number;
  /** Until when a rejection waits for the return of those shares; null before the first. */
  recallEndMs: number | null;
  waiting: Request[];
};

const noCredits = { available: 0, used: 0, owed: 0, excess: 0 } as const;

/** The heap for a waiting request. */
export const requestBytes = 1_200;

/** The heap for a key's bucket. */
export function bucketBytes(key: string): number {
  return 400 + 2 * key.length;
}

export function newBucket(key: string, startMs: number): Bucket {
  return {
    key,
    startMs,
    taken: 0,
    takenHere: 0,
    revision: 0,
    available: 0,
    used: 0,
    owed: 0,
    excess: 0,
    ownRevision: 0,
    returnedRevision: 0,
    hasReturns: false,
    shared: 0,
    covered: 0,
    coveredRevision: 0,
    recallEndMs: null,
    waiting: [],
  };
}

/** The credits that this replica can still get, from its bucket and a read of the store. Either may be the older one. */
export function remainingOf(
  bucket: Bucket | undefined,
  read: Pick<Bucket, "taken" | "takenHere" | "revision">,
  limit: number,
): number {
  if (bucket === undefined) return Math.max(0, limit - read.taken);
  const { taken, takenHere } = bucket.revision > read.revision ? bucket : read;
  // The store may already count a batch whose response is on its way. A new bucket cannot tell that from earlier use.
  const isRefilling = bucket.waiting.length > 0 && bucket.revision > 0;
  const arriving = isRefilling ? Math.max(0, takenHere - bucket.takenHere) : 0;
  const leaving = bucket.revision <= read.revision && takenHere === bucket.takenHere ? bucket.excess : 0;
  // A reset that this replica has not seen yet has deleted its batch.
  return Math.min(bucket.available, takenHere) + Math.max(0, limit - taken + arriving + leaving);
}

/** Makes the owed credits available, as far as the store counts credits of this replica that the bucket does not know. */
export function settleOwed(bucket: Bucket): void {
  const earlier = bucket.takenHere - bucket.used - bucket.available - bucket.excess;
  bucket.available += Math.max(0, Math.min(bucket.owed, earlier));
  bucket.owed = 0;
}

/** Stops using a bucket's unused credits, and returns by how much its number may fall. */
export function giveUp(bucket: Bucket): number {
  const credits = Math.max(0, Math.min(bucket.takenHere - bucket.used, bucket.available + bucket.excess));
  bucket.available = 0;
  bucket.excess = credits;
  // Requests that arrive meanwhile must wait for the store.
  bucket.taken = Math.max(0, bucket.taken - credits);
  return credits;
}

export function batchOf(
  { waiting, available, used, shared, taken }: Bucket,
  limit: number,
  batchSize: number,
): number {
  const untaken = Math.max(0, limit - taken);
  // The key is read first, because a costly request that no longer fits would hold the rest of the window until it is returned.
  const [first] = waiting;
  if (first && !first.isChecked && waiting.some(({ cost }) => cost > Math.max(batchSize, limit / 10))) {
    for (const request of waiting) request.isChecked = true;
    return 0;
  }
  let needed = 0;
  for (const { cost } of waiting) if (needed + cost <= available + untaken) needed += cost;
  if (needed <= available) return 0;
  const doubled = used > 0 || shared === 0 ? used + shared : restOfBatch(shared, batchSize);
  const inAdvance = Math.min(batchSize, doubled, Math.ceil(untaken / 8));
  return Math.min(untaken, Math.max(needed - available, inAdvance));
}

/** What doubling batches would have left after so many credits. The first batch after a share takes this, so that it strands no more. */
function restOfBatch(used: number, batchSize: number): number {
  let taken = 1;
  while (taken <= used) taken += Math.min(batchSize, taken);
  return taken - used;
}

/** A response below the revision that was seen before its request comes from a store that issues revisions again, as a restored etcd does. */
export function noteRestore(bucket: Bucket, seenRevision: number, revision: number): void {
  if (revision < seenRevision)
    Object.assign(bucket, noCredits, {
      revision: 0,
      returnedRevision: 0,
      hasReturns: false,
      coveredRevision: 0,
    });
}

/** Takes the revision of this replica's key from a read; 0 if it is missing. An older key, as after a restore, does not count the bucket's credits. */
export function noteOwnKey(bucket: Bucket, modRevision: number): void {
  if (bucket.takenHere > 0 && modRevision < bucket.ownRevision) Object.assign(bucket, noCredits);
}

/** Parses a replica's number in the store. A value that another program has damaged counts as a used-up window. */
export function readTaken(text: string, limit: number): number {
  return /^[1-9]\d{0,15}$/.test(text) ? Number(text) : limit;
}

/**
 * The beginning of a cluster that succeeds another. Revisions are fencing tokens, so a successor starts above every revision that its
 * predecessors are known or assumed to have issued:
 *
 * | successor | floor |
 * |---|---|
 * | snapshot restore, force | `skip`: the operator's number; by default 0, as in etcd |
 * | rescue | `skip`: the operator's number; by default a billion |
 * | temporary founders | `skip`: the time in microseconds |
 * | archive restore, archive continue | `ceiling`: from the archive's head |
 * | best survivor | `ceiling`: the time in microseconds; in case that clock is slow, `skip`: 100,000 per second of the grace period |
 *
 * Data cannot know of a recovery that came after them, so only the clock orders repeated recoveries. Messages therefore advise the time in
 * microseconds as the operator's number.
 */

import { definiteError } from "@quorate/member";
import type { Store } from "@quorate/store";

/** The number of revisions that predecessors may have issued after the store's, or a revision that none has reached. @internal */
export type TokenFloor = { readonly skip: number } | { readonly ceiling: number; readonly skip?: number };

/** Leaves half of the safe integers for the writes that follow. */
const revisionMax = 2 ** 52;
/** Higher numbers are times in microseconds. */
const countMax = 1e15;
/** What a store skips if it has reached the given time. */
const skipMin = 1e9;

/**
 * Makes a store the first state of a successor: raises its revision to the floor, and compacts its history. Skipping 0 keeps both. The
 * change is in memory, and becomes durable with the successor's first snapshot.
 * @throws MemberError `invalid` if the floor is not a whole number, or too large
 * @internal
 */
export function beginCluster(store: Store, floor: TokenFloor): void {
  const revisions =
    "ceiling" in floor
      ? Math.max(floor.skip ?? 1, floor.ceiling - store.revision)
      : revisionsToSkip(store, floor.skip);
  if (revisions === 0) return;
  const most = revisionMax - store.revision;
  if (!Number.isInteger(revisions) || revisions < 0 || revisions > most)
    throw definiteError(
      "invalid",
      `the revision cannot be bumped by ${revisions}: give a whole number from 0 to ${most}`,
    );
  store.leap(revisions);
}

/** The sum of two times would be decades ahead, so that the next recovery from older data would lower the tokens. */
function revisionsToSkip({ revision }: Store, skip: number): number {
  if (skip <= countMax || revision <= countMax) return skip;
  return skip > revision ? skip - revision : skipMin;
}

/**
 * The first state of a cluster that succeeds another. Revisions are fencing tokens, so a successor continues above every revision that
 * its predecessors are known or assumed to have issued:
 *
 * | successor | floor |
 * |---|---|
 * | snapshot restore, rescue, force; a new cluster of `join()` | `clock`: the first leader's time in microseconds. The history stays |
 * | the first three, with an operator's number | `skip`: that number, as in etcd |
 * | all replicas with disks have restarted, perhaps from copies | the time in microseconds; see `start-recorder.ts` |
 * | temporary founders | `skip`: the time in microseconds |
 * | archive restore, archive continue | `ceiling`: from the archive's head, or the time in microseconds. An operator's restore keeps the history |
 * | best survivor | `ceiling`: the time in microseconds; in case that clock is slow, `skip`: 100,000 per second of the grace period |
 *
 * Data cannot know of a recovery that came after them, so only the clock orders repeated recoveries. The first state also marks the
 * start record as due, which `start-recorder.ts` then writes.
 */

import { definiteError } from "@quorate/member";
import type { Store } from "@quorate/store";

/** The clock, the number of revisions that predecessors may have issued after the store's, or a revision that none has reached. @internal */
export type TokenFloor =
  | "clock"
  | { readonly skip: number }
  | { readonly ceiling: number; readonly skip?: number; readonly keepsHistory?: boolean };

/**
 * What predecessors may have acknowledged that the store lacks. With `recent-writes`, the batches of counters are not among it, because they
 * wait for the archive. With `everything`, the store is new: nothing shows that it has a predecessor, so its counters start at 1.
 * @internal
 */
export type Loss = "nothing" | "recent-writes" | "any-writes" | "everything";

/** Leaves half of the safe integers for the writes that follow. */
const revisionMax = 2 ** 52;
/** Higher numbers are times in microseconds. */
const countMax = 1e15;
/** What a store skips if it has reached the given time. etcd's guide to recovery suggests it: eleven days at 1,000 writes a second. */
const skipMin = 1e9;

/** The floor for an operator's `bumpRevision`. @internal */
export function floorOf(bumpRevision: number | undefined): TokenFloor {
  return bumpRevision === undefined ? "clock" : { skip: bumpRevision };
}

/**
 * Makes a store the first state of a successor. A number as the floor raises the revision and compacts the history, unless it is 0 or
 * `keepsHistory` is set. The change is in memory, and becomes durable with the successor's first snapshot. Returns the revision of the data.
 * @throws MemberError `invalid` if the floor is not a whole number, or too large
 * @internal
 */
export function beginCluster(store: Store, floor: TokenFloor, loss: Loss = "any-writes"): number {
  const { revision, startRecord: earlier } = store;
  if (floor !== "clock") leapTo(store, floor);
  else if (revision > 1) store.beginSkip();
  // The entry with which a renewal has cleared a checkpoint may be lost, while the holder still counts on the full TTL.
  if (loss !== "nothing") store.clearLeaseCheckpoints();
  if (loss === "any-writes") store.markLostBatches();
  if (loss !== "nothing")
    store.setStartRecord({
      atMs: earlier.atMs,
      lostRevision: loss === "recent-writes" ? earlier.lostRevision : revision,
      due: { skipsFrom: floor === "clock" ? store.revision : 0 },
    });
  return floor === "clock" ? revision : store.revision;
}

/** Where the floor `clock` is at a time. A margin is added only if the clock is behind: revisions ahead of it could be issued again. @internal */
export function clockFloor(skipsFrom: number, wallMs: number): number {
  const nowUs = Math.floor(wallMs) * 1000;
  return nowUs > skipsFrom ? nowUs : skipsFrom + skipMin;
}

function leapTo(store: Store, floor: Exclude<TokenFloor, "clock">): void {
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
  store.leap(revisions, "ceiling" in floor && floor.keepsHistory === true);
}

/** The sum of two times would be decades ahead, so that the next recovery from older data would lower the tokens. */
function revisionsToSkip({ revision }: Store, skip: number): number {
  if (skip <= countMax || revision <= countMax) return skip;
  return skip > revision ? skip - revision : skipMin;
}

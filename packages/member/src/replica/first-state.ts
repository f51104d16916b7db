/**
 * The start of a new cluster's log: a snapshot with the first configuration, which is recorded nowhere else.
 *
 * The state machines are empty at that point unless all were restored from the same backup, the cluster's *origin*.
 */

import { definiteError } from "@quorate/foundation/member-error";
import type { DurableState } from "@quorate/foundation/state-machine";
import { lockedOrigin } from "../ids.ts";
import type { MemberLog } from "../member-log.ts";
import type { Replica } from "./replica.ts";
import { copyChunks, encodeHead } from "./replica-head.ts";
import type { MemberInfo, NewMember } from "./roster.ts";

/** The initial state of a new cluster's state machines. */
export type ClusterOrigin = {
  /** The applied index on each machine's disk. Above 1, so that a member without the backup must get a snapshot. */
  readonly index: number;
  /** Any text that distinguishes the backup from all others. */
  readonly content: string;
};

/** A member of the first configuration. */
export type FirstMember = NewMember & Pick<MemberInfo, "name"> & { readonly isVoter: boolean };

/** Creates the first state. `incarnation` is the cluster incarnation; see `cluster/bootstrap.ts`. */
export async function makeFirstState<Result>(
  replica: Replica<Result>,
  log: MemberLog,
  members: readonly FirstMember[],
  incarnation: number,
  origin: ClusterOrigin | null,
  isLocked = false,
): Promise<void> {
  const sorted = members.toSorted((one, other) => one.id - other.id);
  const confState = {
    voters: sorted.filter(({ isVoter }) => isVoter).map(({ id }) => id),
    votersOutgoing: [],
    learners: sorted.filter(({ isVoter }) => !isVoter).map(({ id }) => id),
    learnersNext: [],
    autoLeave: false,
  };
  const { durable } = replica;
  const place =
    origin === null || durable === null
      ? { index: 1, term: 1 }
      : { index: durable.appliedIndex, term: durable.appliedTerm };
  const { index, term } = place;
  replica.beginAt(index, term);
  replica.roster.begin(
    confState,
    sorted,
    place,
    incarnation,
    origin?.content ?? (isLocked ? lockedOrigin : ""),
  );
  const draft = await log.beginSnapshot({ index, term, confState });
  if (origin === null || durable === null) {
    await copyChunks(replica.snapshot(), (chunk) => draft.write(chunk));
  } else {
    // The log may refer to the state on the machine's disk only when that includes members and sessions.
    await flushed(replica, durable);
    const head = { index, term, sessions: new Uint8Array(0), roster: replica.roster.encode() };
    await draft.write(encodeHead({ kind: "light", ...head }));
  }
  await log.install(await draft.commit(), null);
}

/**
 * Rejects a machine that was not loaded from the cluster's origin, or has advanced since.
 * @throws MemberError `refused`
 */
export function checkOrigin(durable: DurableState | null, { index }: ClusterOrigin): void {
  if (durable !== null && durable.appliedIndex === index && index > 1) return;
  throw definiteError(
    "refused",
    `there is no log, and the state on disk is at entry ${durable?.appliedIndex ?? 0}, not at ${index}, where it was restored: the log was lost; replace this member with a new one with an empty directory`,
  );
}

/** Resolves when the machine's disk has everything. */
export async function flushed<Result>(replica: Replica<Result>, durable: DurableState): Promise<void> {
  // At least once, because members and sessions are passed to the machine when a commit starts.
  do {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    replica.onFlushEnded = (error) => (error === null ? resolve() : reject(error));
    if (!durable.isFlushing) durable.flush();
    if (durable.isFlushing) await promise;
  } while (durable.isFlushing || durable.pendingRecords > 0 || durable.durableIndex < replica.applied);
}

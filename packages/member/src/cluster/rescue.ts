/**
 * Disaster recovery: creates a one-member cluster from a survivor's data when the quorum is permanently lost.
 *
 * Consensus cannot help here. An operator must decide, and these rules keep that decision from making things worse:
 *
 * 1. The survivor's data are not modified: the new member gets its own data directory. A rescue in place is possible on
 *    request, and a crash at any moment then leaves either the old member or the new one.
 * 2. Returning members of the old cluster are rejected with the reason: by the new cluster ID, which follows from a new
 *    token, or, in place, by their own IDs, which are never reused. In both cases the cluster incarnation differs.
 * 3. Entries after the known commit index are kept. They may include acknowledged writes, because a member learns of a
 *    commit later than the client. The report counts them. (An unacknowledged command may take effect this way, as
 *    after any indeterminate error.)
 * 4. Among several survivors, the one whose last entry has the highest term, then the highest index, has every
 *    acknowledged write that any of them has. So {@link survey} them all first.
 *
 * Pass a durable state machine that is opened on a *copy* of the survivor's state, made while the survivor is down. The
 * rescue modifies that copy, which may then become the new member's. A survey changes nothing and can use the original.
 */

import { definiteError } from "@quorate/foundation/member-error";
import type { StateMachine } from "@quorate/foundation/state-machine";
import { type ConfState, type Entry, EntryType } from "@quorate/raft";
import type { CompleteLog } from "../member-log.ts";
import { rescueRequester } from "../migrations.ts";
import { decodeEnvelope } from "../replica/envelope.ts";
import { flushed } from "../replica/first-state.ts";
import { Replica } from "../replica/replica.ts";
import { copyChunks } from "../replica/replica-head.ts";
import { contextOfChange, type MemberInfo, type NewMember } from "../replica/roster.ts";
import { latestSnapshot, loadReplica, readHead } from "../replica/state-loading.ts";

/** The term, log position and membership stored by a surviving member. */
export type Survey = {
  readonly term: number;
  readonly lastTerm: number;
  readonly lastIndex: number;
  readonly commit: number;
  /** The number of entries after the known commit index. */
  readonly uncommitted: number;
  readonly members: readonly MemberInfo[];
  /** Distinguishes clusters that have the same token and therefore the same ID; see `bootstrap.ts`. */
  readonly clusterIncarnation?: number;
};

/** The result of a rescue. */
export type RescueReport = Survey & {
  /** The index at which the new cluster starts. */
  readonly index: number;
  readonly newTerm: number;
  readonly digest: string | null;
};

/** What distinguishes the new cluster from the old one. */
export type NewBeginning = {
  /** The cluster incarnation; see `bootstrap.ts`. */
  readonly birth: number;
  /** The old cluster's ID, if the new one has another. */
  readonly former: bigint | null;
  /**
   * Changes the machine in memory, after the survivor's last entry was applied. The change is part of the new cluster's first
   * snapshot: it becomes durable together with the new cluster, and members that join receive it.
   */
  readonly amendState?: () => void;
  /** The lowest term in which the new cluster may begin. Default: the one after the survivor's. */
  readonly termMin?: number;
  /** Set if no operator has ordered this: the time in milliseconds since 1970. @internal */
  readonly continuedAtMs?: number;
};

const pageBytes = 1024 * 1024;
/** How many bytes a durable state machine may buffer before the rescue waits for its disk. */
const bufferedBytesMax = 64 * 1024 * 1024;

/** Inspects a survivor's log without changing it. */
export async function survey<Result>(log: CompleteLog, machine: StateMachine<Result>): Promise<Survey> {
  const replica = new Replica<Result>(machine, 1);
  if (replica.durable === null) {
    await loadSnapshot(replica, log);
  } else {
    // A survey needs only the member list, and must not change anything.
    await adoptHead(replica, log);
  }
  // The state may be older than the addition of a member, or its name.
  for (const entries of entriesAfter(replica.applied, log)) {
    for (const entry of entries) {
      noteMembers(replica, entry);
      const body =
        entry.type === EntryType.normal && entry.data.length > 0 ? decodeEnvelope(entry.data) : null;
      if (body?.kind === "publish-member") replica.roster.publish(body.id, body.name, body.clientUrls);
    }
  }
  return describe(log, replica);
}

/** Returns the survivor that is the better source for a rescue. */
export function better(one: Survey, other: Survey): Survey {
  if (one.lastTerm !== other.lastTerm) return one.lastTerm > other.lastTerm ? one : other;
  return one.lastIndex >= other.lastIndex ? one : other;
}

/**
 * Builds the first state of a new cluster in `target`, a new and empty log or `source` itself, from everything that `source` has.
 * @throws MemberError `invalid` if `source` has no state; StateMachineError, StorageError
 */
export async function rescue<Result>(
  source: CompleteLog,
  target: CompleteLog,
  machine: StateMachine<Result>,
  self: NewMember & Pick<MemberInfo, "name">,
  sessionsMax: number,
  beginning: NewBeginning | null = null,
): Promise<RescueReport> {
  const replica = new Replica<Result>(machine, sessionsMax);
  await loadSnapshot(replica, source);
  const found = describe(source, replica);
  const isInPlace = source === target;
  // In place, the machine's disk must not change before the log records the new cluster: the old member would continue
  // from that state.
  await applyAll(replica, source, isInPlace ? Number.POSITIVE_INFINITY : bufferedBytesMax);
  beginning?.amendState?.();
  const newTerm = Math.max(found.term + 1, beginning?.termMin ?? 0);
  // The new cluster also starts one entry later, so that an old state is recognizably behind it.
  const index = replica.applied + (isInPlace ? 1 : 0);
  const config: ConfState = {
    voters: [self.id],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
  const origin = { member: self.id, nonce: 0, serial: 0 };
  replica.beginAt(index, newTerm);
  replica.noteChange(config, { members: [self], by: rescueRequester(self.name), atMs: 0, origin });
  if (beginning !== null) replica.roster.beginAnew(beginning.birth, beginning.former);
  const { roster } = replica;
  if (beginning?.continuedAtMs !== undefined && roster.autopilot !== null)
    roster.autopilot = {
      ...roster.autopilot,
      continued: { incarnation: beginning.birth, atMs: beginning.continuedAtMs },
    };
  const draft = await target.beginSnapshot({ index, term: newTerm, confState: config });
  await copyChunks(replica.snapshot(), (chunk) => draft.write(chunk));
  await target.install(await draft.commit(), { term: newTerm, vote: 0, commit: index });
  if (replica.durable !== null) await flushed(replica, replica.durable);
  return { ...found, index, newTerm, digest: replica.digest() };
}

async function loadSnapshot<Result>(replica: Replica<Result>, log: CompleteLog): Promise<void> {
  if (latestSnapshot(log).metadata.index === 0 || !(await loadReplica(replica, log))) throw nothingThere();
}

function nothingThere(): Error {
  return definiteError("invalid", "there is no state to rescue: this member never took part in a cluster");
}

/** Takes the members from the machine's disk or from the snapshot, whichever is later. */
async function adoptHead<Result>(replica: Replica<Result>, log: CompleteLog): Promise<void> {
  const snapshot = latestSnapshot(log);
  if (snapshot.metadata.index === 0) throw nothingThere();
  if ((replica.durable?.appliedIndex ?? 0) >= snapshot.metadata.index && replica.resume()) return;
  const { index, term, roster } = await readHead(log, snapshot);
  replica.roster.decode(roster);
  replica.beginAt(index, term);
}

function describe<Result>({ storage }: CompleteLog, replica: Replica<Result>): Survey {
  const { hardState } = storage.initialState();
  const lastIndex = storage.lastIndex();
  const lastTerm = storage.term(lastIndex);
  const commit = Math.max(hardState.commit, replica.applied);
  return {
    term: hardState.term,
    lastTerm: typeof lastTerm === "number" ? lastTerm : 0,
    lastIndex,
    commit,
    uncommitted: lastIndex - commit,
    members: replica.roster.list(),
    clusterIncarnation: replica.roster.incarnation,
  };
}

/** Applies every entry after the snapshot. Of membership changes, only the member data and the autopilot's settings are used. */
async function applyAll<Result>(
  replica: Replica<Result>,
  log: CompleteLog,
  waitingBytesMax: number,
): Promise<void> {
  for (const entries of entriesAfter(replica.applied, log)) {
    for (const entry of entries) noteMembers(replica, entry);
    replica.apply(entries);
    const { durable } = replica;
    if (durable !== null && durable.bufferedBytes > waitingBytesMax) await flushed(replica, durable);
  }
}

/** The rest of a log, in pages. @throws MemberError `failed` */
export function* entriesAfter(
  index: number,
  { storage }: CompleteLog,
): Generator<readonly Entry[], void, void> {
  const end = storage.lastIndex() + 1;
  for (let next = index + 1; next < end;) {
    const entries = storage.entries(next, end, pageBytes);
    if (typeof entries === "string")
      throw definiteError("failed", `entries from ${next} on cannot be read: ${entries}`);
    yield entries;
    next += entries.length;
  }
}

function noteMembers<Result>(replica: Replica<Result>, entry: Entry): void {
  if (entry.type === EntryType.normal) return;
  const context = contextOfChange(entry);
  for (const member of context?.members ?? []) replica.roster.learn(member);
  replica.roster.autopilot = context?.autopilot ?? replica.roster.autopilot;
}

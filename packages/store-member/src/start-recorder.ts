/**
 * Writes the start record that a cluster's first state has marked as due (`begin-cluster.ts`), and holds calls back until it is applied.
 *
 * The leader writes two entries in its own term: the skip to its clock, if that is due, and then the record. The mark is replicated and
 * only the record clears it, so after a crash the next leader begins again.
 *
 * A replica's directory may also be a copy, as from a volume snapshot, and nothing in it can show that. So after each start a replica
 * holds calls back until it knows that the cluster's revisions are new. A follower asks its leader. A leader asks whether any member has
 * kept running, and otherwise skips to its clock. That skip writes no record: after an ordinary restart, nothing is lost.
 *
 * Migration: a member that ran release 0.6.0 when the record was written has not applied it, and still has the mark. So a follower with
 * the mark asks its leader, and repeats the record that the leader has.
 */

import { pause } from "@quorate/foundation";
import { type CallOptions, definiteError, type Member, type MemberClock, MemberError } from "@quorate/member";
import {
  AlarmType,
  type Command,
  clockRevisionMin,
  decodeStartRecord,
  encodeStartRecord,
  type Outcome,
  type StartRecord,
  type Store,
} from "@quorate/store";
import { clockFloor } from "./begin-cluster.ts";
import { leaderTerm } from "./leader-term.ts";
import { decodeRevision, encodeStoreRequest } from "./peer-requests.ts";

export type StartRecorderDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  readonly encode: (command: Command) => Uint8Array;
  /** True for a replica with a disk. Servers keep their revisions, and temporary replicas have `ResumedDirectory`. */
  readonly mayBeCopy: boolean;
};

const retryMs = 100;
/** How long a leader waits for a connected member to report that it has kept running. */
const pollTimeoutMs = 1000;

/** Holds a member's calls back after a start or a restore, until the cluster's revisions are known to be new. */
export class StartRecorder {
  private readonly deps: StartRecorderDeps;
  private readonly confirmLog: (timeoutMs: number) => Promise<unknown>;
  /** Aborted and replaced whenever the record or the leader may have changed. */
  private change = new AbortController();
  private isWriting = false;
  private mayBeCopy: boolean;

  constructor(deps: StartRecorderDeps) {
    this.deps = deps;
    this.mayBeCopy = deps.mayBeCopy;
    this.confirmLog = deps.member.confirmReady;
    deps.member.confirmReady = (timeoutMs) => this.confirm({ timeoutMs });
  }

  /** Whether calls must go through {@link confirm}. A member that has applied nothing may yet receive the mark in a snapshot. */
  get isPending(): boolean {
    return !this.isSettled || this.deps.member.appliedIndex <= 1;
  }

  /** Whether neither a record nor a skip may be due. */
  get isSettled(): boolean {
    return !this.isDue && !this.mayBeCopy;
  }

  get isDue(): boolean {
    return this.deps.store.startRecord.due !== null;
  }

  /** The store's revision, or the one that a skip which is due would reach now. */
  get nextRevision(): number {
    const { store, wallNow } = this.deps;
    const skipsFrom = store.startRecord.due?.skipsFrom ?? 0;
    if (skipsFrom !== 0) return Math.max(store.revision, clockFloor(skipsFrom, wallNow()));
    // No margin for a clock that is behind: every restart would add it.
    const skips = this.mayBeCopy && !this.isDue && store.revision >= clockRevisionMin;
    return skips ? Math.max(store.revision, Math.floor(wallNow()) * 1000) : store.revision;
  }

  /** The store then rejects the record, and every call for keys too. An operator must be able to log in and disarm the alarm. */
  get isCorrupt(): boolean {
    return this.deps.store.alarms.some(({ alarm }) => alarm === AlarmType.corrupt);
  }

  /** Resolves when this member is current, and is settled or can write nothing. @throws MemberError */
  async confirm({
    timeoutMs = this.deps.member.limits.requestTimeoutMs,
    signal,
  }: CallOptions): Promise<void> {
    const { clock, member } = this.deps;
    const endMs = clock.now() + timeoutMs;
    await this.confirmLog(timeoutMs);
    while (!this.isSettled && !this.isCorrupt) {
      if (signal?.aborted === true) throw definiteError("aborted", "the signal was aborted before the call");
      if (!member.isRunning) throw definiteError("stopped", "this member has stopped");
      if (clock.now() >= endMs)
        throw definiteError("timeout", "the leader has not recorded this cluster's start yet; try again");
      await pause(clock, Math.min(retryMs, endMs - clock.now()), this.change.signal);
    }
  }

  /** The response to a follower that is not settled. @throws MemberError */
  async answer(): Promise<Uint8Array> {
    await this.confirm({});
    return encodeStartRecord(this.deps.store.startRecord);
  }

  /**
   * What makes a running cluster the successor of an import's source: the skip of a restore and, with `skipsSlots`, its record. The store
   * has lost nothing, so it keeps its history and its counters. This member must be settled.
   */
  commandsOfImport(sourceRevision: number, skipsSlots: boolean): Command[] {
    const nowMs = Math.floor(this.deps.wallNow());
    const { atMs, lostRevision } = this.deps.store.startRecord;
    const skip = skipTo(clockFloor(sourceRevision, nowMs), "all");
    return skipsSlots ? [skip, { kind: "start-record", atMs: Math.max(atMs, nowMs), lostRevision }] : [skip];
  }

  /** Called outside apply, when the record or the leader may have changed. */
  wake(): void {
    this.change.abort();
    this.change = new AbortController();
    if (!this.isWriting && !this.isSettled) void this.writeUntilApplied();
  }

  private async writeUntilApplied(): Promise<void> {
    const { member, clock } = this.deps;
    this.isWriting = true;
    while (!this.isSettled && member.isRunning && member.lead !== 0) {
      const { signal } = this.change;
      try {
        await (this.isDue ? this.write() : this.ruleOutCopy());
      } catch (error) {
        if (!(error instanceof MemberError))
          member.fail("this member could not record its cluster's start", error);
      }
      if (!this.isSettled) await pause(clock, retryMs, signal);
    }
    this.isWriting = false;
    if (this.isSettled) this.wake();
  }

  private async write(): Promise<void> {
    const { member, store, wallNow, encode } = this.deps;
    const term = leaderTerm(member) || null;
    const known = term === null ? await this.askLeader() : null;
    await this.confirmLog(member.limits.requestTimeoutMs);
    // An earlier attempt may have been applied, and clients may be writing.
    const propose = async (command: Command): Promise<boolean> =>
      this.isDue && !this.isCorrupt && (await member.proposeUnfenced(encode(command), term)).ok;
    if (known !== null && known.atMs > store.startRecord.atMs) {
      await propose({ kind: "start-record", atMs: known.atMs, lostRevision: known.lostRevision });
      return;
    }
    const atMs = Math.floor(wallNow());
    const revision = this.nextRevision;
    const hasSkipped = revision === store.revision || (await propose(skipTo(revision)));
    if (
      hasSkipped &&
      (await propose({ kind: "start-record", atMs, lostRevision: store.startRecord.lostRevision }))
    )
      this.mayBeCopy = false;
  }

  /** @throws MemberError */
  private async ruleOutCopy(): Promise<void> {
    const { member, store, encode } = this.deps;
    const term = leaderTerm(member);
    if (term === 0) await this.askLeader();
    const served = await this.pollRevisions(term === 0 ? member.lead : null);
    await this.confirmLog(member.limits.requestTimeoutMs);
    if (this.isDue || this.isCorrupt) return;
    // Within one history, a member that is current has every revision that another has served.
    const isOtherHistory = served.some((one) => one > store.revision);
    if (isOtherHistory && term === 0) {
      const text =
        "this replica's data are not its cluster's, as when volumes were restored from different moments; move its data directory away, and start it empty";
      member.fail(text, new Error(`its revision ${store.revision} is behind the leader's`));
      return;
    }
    const hasKeptRunning = term === 0 || (served.length > 0 && !isOtherHistory);
    const revision = this.nextRevision;
    if (!hasKeptRunning && revision > store.revision) {
      const outcome = await member.proposeUnfenced(encode(skipTo(revision, "all")), term);
      if (!outcome.ok && outcome.code === "corrupt") return;
    }
    this.mayBeCopy = false;
  }

  /** The revisions of the settled members, or of `only`. A skip would end their holds. A peer without a handshake is not awaited. */
  private async pollRevisions(only: number | null): Promise<number[]> {
    const { member } = this.deps;
    const request = encodeStoreRequest({ kind: "settled-revision" });
    const reports = member.status().peers.map(async ({ id, protocolVersion }) => {
      if (id === member.id || id !== (only ?? id) || protocolVersion === null) return 0;
      const response = await member.request(id, request, pollTimeoutMs).catch(() => null);
      return response === null ? 0 : decodeRevision(response);
    });
    return (await Promise.all(reports)).filter((revision) => revision > 0);
  }

  /** @throws MemberError */
  private async askLeader(): Promise<StartRecord> {
    const { member } = this.deps;
    const request = encodeStoreRequest({ kind: "start-record" });
    return decodeStartRecord(await member.request(member.lead, request, member.limits.requestTimeoutMs));
  }
}

function skipTo(revision: number, keepsHistory: true | "all" = true): Command {
  return { kind: "compaction", revision, raises: true, keepsHistory };
}

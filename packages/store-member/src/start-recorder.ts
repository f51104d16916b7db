/**
 * Writes the start record that a cluster's first state has marked as due (`begin-cluster.ts`), and holds calls back until it is applied.
 *
 * The leader writes two entries in its own term: the skip to its clock, if that is due, and then the record. The mark is replicated and
 * only the record clears it, so after a crash the next leader begins again.
 *
 * Migration: a member that ran release 0.6.0 when the record was written has not applied it, and still has the mark. So a follower with
 * the mark asks its leader, and repeats the record that the leader has.
 */

import { pause } from "@quorate/foundation";
import { type CallOptions, definiteError, type Member, type MemberClock, MemberError } from "@quorate/member";
import {
  AlarmType,
  type Command,
  decodeStartRecord,
  encodeStartRecord,
  type Outcome,
  type StartRecord,
  type Store,
} from "@quorate/store";
import { clockFloor } from "./begin-cluster.ts";
import { leaderTerm } from "./leader-term.ts";
import { encodeStoreRequest } from "./peer-requests.ts";

export type StartRecorderDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  readonly encode: (command: Command) => Uint8Array;
};

const retryMs = 100;

/** See the top of this file. */
export class StartRecorder {
  private readonly deps: StartRecorderDeps;
  private readonly confirmLog: (timeoutMs: number) => Promise<unknown>;
  /** Aborted and replaced whenever the record or the leader may have changed. */
  private change = new AbortController();
  private isWriting = false;

  constructor(deps: StartRecorderDeps) {
    this.deps = deps;
    this.confirmLog = deps.member.confirmReady;
    deps.member.confirmReady = (timeoutMs) => this.confirm({ timeoutMs });
  }

  /** Whether calls must go through {@link confirm}. A member that has applied nothing may yet receive the mark in a snapshot. */
  get isPending(): boolean {
    return this.isDue || this.deps.member.appliedIndex <= 1;
  }

  get isDue(): boolean {
    return this.deps.store.startRecord.due !== null;
  }

  /** The store's revision, or the one that a skip which is due would reach now. */
  get nextRevision(): number {
    const { store, wallNow } = this.deps;
    const skipsFrom = store.startRecord.due?.skipsFrom ?? 0;
    return skipsFrom === 0 ? store.revision : Math.max(store.revision, clockFloor(skipsFrom, wallNow()));
  }

  /** The store then rejects the record, and every call for keys too. An operator must be able to log in and disarm the alarm. */
  get isCorrupt(): boolean {
    return this.deps.store.alarms.some(({ alarm }) => alarm === AlarmType.corrupt);
  }

  /** Resolves when this member is current, and no record is due or none can be written. @throws MemberError */
  async confirm({
    timeoutMs = this.deps.member.limits.requestTimeoutMs,
    signal,
  }: CallOptions): Promise<void> {
    const { clock, member } = this.deps;
    const endMs = clock.now() + timeoutMs;
    await this.confirmLog(timeoutMs);
    while (this.isDue && !this.isCorrupt) {
      if (signal?.aborted === true) throw definiteError("aborted", "the signal was aborted before the call");
      if (!member.isRunning) throw definiteError("stopped", "this member has stopped");
      if (clock.now() >= endMs)
        throw definiteError("timeout", "the leader has not recorded this cluster's start yet; try again");
      await pause(clock, Math.min(retryMs, endMs - clock.now()), this.change.signal);
    }
  }

  /** The response to a follower that has the mark. @throws MemberError */
  async answer(): Promise<Uint8Array> {
    await this.confirm({});
    return encodeStartRecord(this.deps.store.startRecord);
  }

  /** Called outside apply, when the record or the leader may have changed. */
  wake(): void {
    this.change.abort();
    this.change = new AbortController();
    if (!this.isWriting && this.isDue) void this.writeUntilApplied();
  }

  private async writeUntilApplied(): Promise<void> {
    const { member, clock } = this.deps;
    this.isWriting = true;
    while (this.isDue && member.isRunning && member.lead !== 0) {
      const { signal } = this.change;
      try {
        await this.write();
      } catch (error) {
        if (!(error instanceof MemberError))
          member.fail("this member could not record its cluster's start", error);
      }
      if (this.isDue) await pause(clock, retryMs, signal);
    }
    this.isWriting = false;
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
    if (
      revision === store.revision ||
      (await propose({ kind: "compaction", revision, raises: true, keepsHistory: true }))
    )
      await propose({ kind: "start-record", atMs, lostRevision: store.startRecord.lostRevision });
  }

  /** @throws MemberError */
  private async askLeader(): Promise<StartRecord> {
    const { member } = this.deps;
    const request = encodeStoreRequest({ kind: "start-record" });
    return decodeStartRecord(await member.request(member.lead, request, member.limits.requestTimeoutMs));
  }
}

/**
 * Automatic compaction. Only the leader compacts, but all members sample revisions so that a new leader can continue.
 *
 * - `periodic`: keeps the history of a period. The revision is sampled every tenth of the period, or of an hour if that
 *   is shorter, and the store is compacted once per period or hour.
 * - `revision`: keeps a number of revisions, without those that the store has skipped. It is checked every five minutes, and when a
 *   member first leads, because a process may not live that long.
 *
 * With `onQuota`, every member also compacts for its own quota, since quotas may differ, and clears its NOSPACE alarm. With
 * `nearQuota`, it compacts only when room is short.
 */

import type { Member, MemberClock } from "@quorate/member";
import {
  AlarmAction,
  AlarmType,
  type Command,
  type Outcome,
  type Store,
  type StoreEvent,
} from "@quorate/store";

/** The automatic compaction policy. */
export type AutoCompaction = (
  | { readonly mode: "off" }
  | { readonly mode: "periodic"; readonly retentionMs: number }
  | { readonly mode: "revision"; readonly retention: number }
) & {
  /**
   * Also compacts by bytes. A mode's retention holds until three quarters of the quota are used. From there, and always in the mode
   * `off`, the history is limited to between an eighth and a quarter of the room below the quota. On a nearly full volume it is compacted
   * to the last few megabytes, and completely before the cluster rejects writes for lack of that room. While any
   * member lacks room, the history is also compacted if deleted values take much of the store.
   * A member with a NOSPACE alarm compacts all history, and clears the alarm when a tenth of its quota is free. Default false,
   * as in etcd.
   */
  readonly onQuota?: boolean;
  /**
   * Without `onQuota`, compacts by bytes only once three quarters of the quota are used, or the volume is nearly full. It keeps at least
   * the latest mebibyte of writes, and leaves alarms to the operator, as etcd does. The default of servers. @internal
   */
  readonly nearQuota?: boolean;
  /**
   * Whatever the mode, keeps the history of only the latest 32 MiB of writes, or of a quarter of the store's size if that is more.
   * The default of `join()`. @internal
   */
  readonly followsData?: boolean;
};

const hourMs = 60 * 60 * 1000;
const samplesPerRound = 10;
const revisionEveryMs = 5 * 60 * 1000;
const samplesMax = 10_000;
const alarmEveryMs = 1000;
/** A revision with more changes than a transaction may have is a large deletion. Watchers get some time to read it. */
const tombstonesMin = 128;
const tombstonesKeptMs = 10_000;
/** What a version takes besides its key and value, roughly. */
const versionBytes = 32;
/** What a nearly full volume keeps of the history: a share of the volume, up to a limit. */
const historyShare = 1 / 32;
const historyBytesMin = 8 * 1024 * 1024;
/** A volume counts as nearly full below so many times that much room, which leaves time for a compaction to take effect. */
const roomPerHistoryByte = 24;
/** Deleted values are compacted for a single member only if they take this share of the store, which is well above the estimate's error. */
const obsoleteShareMin = 1 / 16;
const obsoleteEveryMs = 1000;

/** With `nearQuota`: what watches keep of the history, however little room the live data leave. */
const nearQuotaBytesMin = 1024 * 1024;

/** With `followsData`: a watch may lag by so many bytes of writes, or by this share of the store. */
const followedBytesMin = 32 * 1024 * 1024;
const followedShare = 1 / 4;
/** The history is compacted in steps of this share of what is kept. */
const followedStep = 1 / 4;

/** A revision, and the bytes that were written up to it. */
type Mark = { readonly revision: number; readonly bytes: number };
type Sample = { readonly atMs: number; readonly revision: number };

/** Proposes the compactions of one member. */
export class AutoCompactor {
  private readonly member: Member<Outcome>;
  private readonly store: Store;
  private readonly clock: MemberClock;
  private readonly propose: (command: Command) => Promise<unknown>;
  private samples: Sample[] = [];
  private lastRevision = 0;
  private lastAtMs: number;
  private readonly setting: AutoCompaction;
  /** The revision that is compacted next by bytes, and the bytes written up to it. Until there is one, the stored history is measured. */
  private mark: Mark | null = null;
  private hasLed = false;
  /** Whether the history stays until three quarters of the quota are used. */
  private readonly hasRetention: boolean;
  private readonly isOnQuota: boolean;
  /** Since when this revision has lacked room under an alarm. */
  private stuck: Sample = { revision: 0, atMs: 0 };
  /** The latest revision that was measured while a member lacked room, and whether its history is worth compacting. */
  private measured: { readonly revision: number; readonly isObsolete: boolean } | null = null;
  private isReclaiming = false;
  private isStopped = false;

  constructor(
    member: Member<Outcome>,
    store: Store,
    clock: MemberClock,
    setting: AutoCompaction,
    propose: (command: Command) => Promise<unknown>,
  ) {
    this.member = member;
    this.store = store;
    this.clock = clock;
    this.propose = propose;
    this.isOnQuota = setting.onQuota === true;
    this.hasRetention = setting.mode !== "off" || !this.isOnQuota;
    this.setting = setting;
    this.lastAtMs = clock.now();
    if (setting.mode === "periodic") {
      const roundMs = Math.min(setting.retentionMs, hourMs);
      this.every(roundMs / samplesPerRound, () => this.checkAge(setting.retentionMs, roundMs));
    } else if (setting.mode === "revision") {
      this.every(revisionEveryMs, () => this.checkCount());
    }
    if (this.isOnQuota) this.every(alarmEveryMs, () => this.checkAlarms());
    if (this.isOnQuota) this.every(obsoleteEveryMs, () => this.checkObsolete());
  }

  /** Called inside the store. Commits are frequent enough: the less room is left, the smaller they are. */
  note({ kind }: StoreEvent): void {
    if (kind === "restored") this.mark = null;
    if (kind !== "flushed") return;
    if (this.isOnQuota || this.setting.nearQuota === true) this.clock.defer(() => this.checkBytes());
    if (this.setting.followsData === true) this.clock.defer(() => this.followData());
  }

  /** Called outside apply, when the leader may have changed. */
  noteLeadership(): void {
    if (this.hasLed || this.isStopped || !this.member.isLeader) return;
    this.hasLed = true;
    this.checkCount();
    if (this.setting.followsData === true) this.followData();
  }

  stop(): void {
    this.isStopped = true;
  }

  private checkAge(retentionMs: number, roundMs: number): void {
    const nowMs = this.clock.now();
    this.samples.push({ atMs: nowMs, revision: this.store.revision });
    // The newest sample that is old enough; those before it are not needed any more.
    const old = this.samples.filter(({ atMs }) => nowMs - atMs >= retentionMs);
    this.samples = this.samples.slice(Math.max(0, old.length - 1)).slice(-samplesMax);
    const target = old.at(-1);
    if (target === undefined || nowMs - this.lastAtMs < roundMs) return;
    this.lastAtMs = nowMs;
    this.compactTo(target.revision);
  }

  private checkCount(): void {
    const { setting, store } = this;
    if (setting.mode !== "revision" || !this.member.isLeader) return;
    this.compact(store.measureHistory((history) => history.revisionBefore(setting.retention)));
  }

  private compactTo(revision: number): void {
    if (revision <= Math.max(1, this.lastRevision, this.store.compactRevision)) return;
    this.lastRevision = revision;
    if (this.member.isLeader) this.compact(revision);
  }

  private get writtenBytes(): number {
    const { putBytes, puts, deletes } = this.store.figures();
    return putBytes + versionBytes * (puts + deletes);
  }

  private checkBytes(): void {
    const { mark, store, writtenBytes } = this;
    if (this.isStopped) return;
    const newBytes = mark === null ? store.measureHistory(({ bytes }) => bytes) : writtenBytes - mark.bytes;
    const volumeBytes = this.outgrownVolumeBytes(newBytes);
    const keptBytes = volumeBytes ?? Math.max(this.isOnQuota ? 0 : nearQuotaBytesMin, store.roomBytes / 8);
    if (newBytes <= keptBytes) return;
    this.mark = { revision: store.revision, bytes: writtenBytes };
    if (volumeBytes !== null || !this.hasRetention || store.roomBytes < store.usedBytes() / 3)
      this.compact(
        mark?.revision ?? store.measureHistory((history) => history.revisionBeforeBytes(keptBytes)),
      );
  }

  private followData(): void {
    const { store } = this;
    if (this.isStopped || !this.member.isLeader) return;
    const keptBytes = Math.max(followedBytesMin, followedShare * store.usedBytes());
    if (store.measureHistory(({ bytes }) => bytes) >= keptBytes * (1 + followedStep))
      this.compactTo(store.measureHistory((history) => history.revisionBeforeBytes(keptBytes)));
  }

  /** What a nearly full volume keeps of the history, if `newBytes` exceed that; otherwise null. */
  private outgrownVolumeBytes(newBytes: number): number | null {
    const { spaceGate } = this.member;
    if (spaceGate.isOpen()) return null;
    const keptBytes = this.volumeKeptBytes;
    const isOutgrown = newBytes > keptBytes && !spaceGate.admit("history", keptBytes * roomPerHistoryByte);
    return isOutgrown ? keptBytes : null;
  }

  private get volumeKeptBytes(): number {
    const { volumes } = this.member.diskSpace;
    return Math.min(historyBytesMin, ...volumes.map(({ totalBytes }) => totalBytes * historyShare));
  }

  /**
   * {@link checkBytes} counts written bytes, so it frees deleted values only after further writes. Those may never come, while a member is
   * full or has no room for the snapshot that it needs. The leader acts for it, one check after the measurement so that watches can follow.
   */
  private checkObsolete(): void {
    const { member, store, measured } = this;
    const { levels } = member.diskSpace;
    this.measured = null;
    if (!member.isLeader || member.members().every(({ id }) => levels.of(id) === "enough")) return;
    if (measured?.isObsolete === true) this.compact(measured.revision);
    else if (measured?.revision === store.revision) this.measured = measured;
    else {
      // Two marks' worth of history is what `checkBytes` leaves.
      const bytesMax = Math.max(2 * this.volumeKeptBytes, obsoleteShareMin * store.usedBytes());
      const isObsolete = store.measureHistory(({ obsoleteBytes }) => obsoleteBytes) > bytesMax;
      this.measured = { revision: store.revision, isObsolete };
    }
  }

  /** With `onQuota`, compacts all history, unless the cluster can continue without this member. Never rejects. */
  async makeRoom(): Promise<void> {
    const { store } = this;
    if (!this.isOnQuota || !this.member.diskSpace.levels.stopsMajority("short")) return;
    if (store.revision <= Math.max(1, store.compactRevision)) return;
    await this.propose({ kind: "compaction", revision: store.revision }).catch(() => undefined);
  }

  /** A failure is made up for by the next compaction. */
  private compact(wanted: number): void {
    // A revision that was current between two skips looks skipped itself.
    const revision = this.store.measureHistory((history) => history.issuedUpTo(wanted));
    if (revision > Math.max(1, this.store.compactRevision))
      this.propose({ kind: "compaction", revision }).catch(() => undefined);
  }

  private checkAlarms(): void {
    if (this.isReclaiming || this.ownAlarms().length === 0) return;
    this.isReclaiming = true;
    this.reclaim()
      // Without a quorum, the next check tries again.
      .catch(() => undefined)
      .finally(() => {
        this.isReclaiming = false;
      });
  }

  private async reclaim(): Promise<void> {
    const { member, store } = this;
    // A member that is replaying its log must not judge by an earlier state.
    await member.read(() => undefined);
    const alarms = this.ownAlarms();
    if (alarms.length === 0) return;
    // With less room, the next few writes or a single large one would raise the alarm again.
    const usedBytes = store.usedBytes();
    const neededBytes = Math.max(usedBytes / 9, Math.min(usedBytes, member.limits.commandBytesMax));
    if (store.roomBytes >= neededBytes) {
      for (const alarm of alarms)
        await this.propose({ kind: "alarm", action: AlarmAction.deactivate, ...alarm });
    } else if (this.isStuckOnTombstones()) {
      await this.propose({ kind: "compaction", revision: store.revision + 1, raises: true });
    } else this.compact(store.revision);
  }

  /** A compaction keeps the deletions of its own revision for watchers, and under the alarm no put makes a later one. */
  private isStuckOnTombstones(): boolean {
    const { store, clock } = this;
    if (this.stuck.revision !== store.revision) this.stuck = { revision: store.revision, atMs: clock.now() };
    return clock.now() - this.stuck.atMs >= tombstonesKeptMs && store.latestChanges() > tombstonesMin;
  }

  /** This member's NOSPACE alarm and, on the leader, those of former members, which nobody else would clear. */
  private ownAlarms(): Store["alarms"] {
    const { member } = this;
    const isOwn = (memberId: bigint): boolean =>
      memberId === BigInt(member.id) ||
      (member.isLeader && !member.members().some(({ id }) => BigInt(id) === memberId));
    return this.store.alarms.filter(({ alarm, memberId }) => alarm === AlarmType.noSpace && isOwn(memberId));
  }

  private every(everyMs: number, look: () => void): void {
    this.member.periodicTimers.setTimer(() => {
      if (this.isStopped) return;
      look();
      this.every(everyMs, look);
    }, everyMs);
  }
}

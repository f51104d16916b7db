/**
 * The snapshotter: takes snapshots while the member keeps running, compacts the log behind them, and installs the
 * leader's.
 *
 * An in-memory machine restarts from a snapshot, so one is taken at regular intervals of entries. A durable machine
 * needs none for itself: *light* snapshots, which hold no state, allow the log to be compacted up to what is durable,
 * and a *full* one is taken only when a follower needs it. The core never sees a light snapshot.
 */

import { toError } from "@quorate/foundation";
import type { HardState, Snapshot, Storage } from "@quorate/raft";
import { nativeSnapshotsVersion } from "@quorate/transport";
import { nextIteration } from "../clock.ts";
import type { Replica } from "../replica/replica.ts";
import { concatenate, encodeHead, readerOf } from "../replica/replica-head.ts";
import { restoreReplica } from "../replica/state-loading.ts";
import type { SnapshotReader } from "../replica/state-machine.ts";
import type { LoopContext } from "./context.ts";
import { type Followers, LogRetention } from "./log-retention.ts";

const retryAfterMs = 10_000;
/** The minimum interval between light snapshots, each of which costs a few syncs. */
const lightEveryMs = 1000;
/** How far the log may exceed `laggardBytesMax`: one segment, because a smaller cut may free no file. */
const excessBytesMax = 64 * 1024 * 1024;
/** How long a full snapshot and the log after it are kept once it is no longer requested or awaited. */
const fullKeptMs = 30_000;

/** Writing or restoring a snapshot yields to the event loop after this many bytes. */
const turnBytes = 256 * 1024;

/** `last-resort` is a light one behind which the log keeps nothing. */
type Kind = "full" | "light" | "last-resort";

/** The snapshotter's dependencies besides the log. */
export type SnapshotterDeps = Followers & {
  /** Resolves when the machine's disk has nothing to do. */
  stateQuiet(): Promise<void>;
  /** The leader's snapshot at `index` took the place of log and state. */
  onRestored(index: number): void;
  /** The entry at `index`, or one soon after it, fails its checksum. */
  onDamagedEntry(index: number): void;
};

/** The snapshots of one member. */
export class Snapshotter {
  private readonly loop: LoopContext;
  private readonly around: SnapshotterDeps;
  private readonly retention: LogRetention;
  private readonly hasOwnDisk: boolean;
  private lastIndex: number;
  private lastAtMs: number;
  private measuredIndex = 0;
  private working: Promise<Error | null> | null = null;
  private isStopping = false;
  private isWanted = false;
  /** After a failure that the member survives: when to try again. */
  private notBeforeMs = 0;
  /** Machines with their own disk: the full snapshot that may be sent, and until when it is kept. */
  private full: Snapshot | null = null;
  private fullUntilMs = 0;
  private makingIndex: number | null = null;
  readonly storage: Storage;

  constructor(loop: LoopContext, around: SnapshotterDeps) {
    this.loop = loop;
    this.around = around;
    this.retention = new LogRetention(loop, around);
    this.hasOwnDisk = loop.replica.durable !== null;
    const latest = loop.log.storage.snapshot();
    this.lastIndex = typeof latest === "string" ? 0 : latest.metadata.index;
    this.lastAtMs = loop.clock.now();
    this.storage = this.makeView();
  }

  /** Index of the latest membership change. */
  private get changedAt(): number {
    return this.loop.replica.roster.history().at(-1)?.index ?? 0;
  }

  /**
   * The core's view of the log. A snapshot must include its receiver, so one that predates the latest membership change
   * is withheld and a newer one is taken.
   */
  private makeView(): Storage {
    const { storage } = this.loop.log;
    return {
      initialState: () => this.initialState(),
      entries: (lo, hi, maxBytes) => {
        const entries = storage.entries(lo, hi, maxBytes);
        if (entries === "corrupt") this.around.onDamagedEntry(lo);
        return entries;
      },
      term: (index) => storage.term(index),
      firstIndex: () => storage.firstIndex(),
      lastIndex: () => storage.lastIndex(),
      snapshot: () => {
        const latest = this.hasOwnDisk ? this.fullToSend() : storage.snapshot();
        if (latest !== null && (typeof latest === "string" || latest.metadata.index >= this.changedAt))
          return latest;
        this.isWanted = true;
        return "snapshot-unavailable";
      },
    };
  }

  /**
   * Returns the configuration of the state that the core continues from, because the machine may be ahead of the
   * snapshot.
   */
  private initialState(): ReturnType<Storage["initialState"]> {
    const stored = this.loop.log.storage.initialState();
    const { replica } = this.loop;
    return this.hasOwnDisk && replica.applied > 0 ? { ...stored, confState: replica.config } : stored;
  }

  /** A full snapshot of at least this index, for a peer's repair. Null while it is being taken. */
  offer(atLeast: number): Snapshot | null {
    const latest = this.hasOwnDisk ? this.fullToSend() : this.loop.log.storage.snapshot();
    if (latest !== null && typeof latest !== "string" && latest.metadata.index >= atLeast) return latest;
    this.isWanted = true;
    this.loop.wake();
    return null;
  }

  /** The full snapshot, if the log still continues from it. Each call extends its retention. */
  fullToSend(): Snapshot | null {
    const { full } = this;
    if (full === null || full.metadata.index + 1 < this.loop.log.storage.firstIndex()) return null;
    this.fullUntilMs = this.loop.clock.now() + fullKeptMs;
    return full;
  }

  /**
   * Takes a snapshot that the core requested. Called at the end of an iteration, when the applied state is consistent.
   */
  serve(): void {
    if (!this.isWanted) return;
    this.isWanted = false;
    if (this.hasOwnDisk && this.loop.clock.now() < this.notBeforeMs) return;
    void this.take();
  }

  /** Resolves when no snapshot is being taken or installed, and prevents new ones. */
  async idle(): Promise<void> {
    this.isStopping = true;
    await this.working;
  }

  /** Takes a snapshot if the entry count or the age of the last one has reached its threshold. */
  poll(nowMs: number): void {
    if (nowMs < this.notBeforeMs) return;
    if (this.hasOwnDisk) {
      this.checkLog(nowMs);
      return;
    }
    const { limits, replica } = this.loop;
    const news = replica.applied - this.lastIndex;
    const isDue =
      news >= limits.snapshotEntries || (news > 0 && nowMs - this.lastAtMs >= limits.snapshotAgeMs);
    if (isDue) void this.take();
  }

  /**
   * Takes a light snapshot when that frees enough of the log. Never while a full one is being taken or awaited: the
   * light one would replace it in the directory, and the log after it would be compacted.
   */
  private checkLog(nowMs: number): void {
    const { loop } = this;
    const { log } = loop;
    const { limits, replica } = loop;
    if (this.working !== null || this.isStopping || this.keptFrom(nowMs) !== null) return;
    const ageMs = nowMs - this.lastAtMs;
    const place = replica.durablePlace;
    if (place === null || place.index <= this.lastIndex) return;
    // Only writes fill the volume, so an idle member does not measure it.
    const isUrgent = place.index !== this.measuredIndex && this.retention.isUrgent();
    this.measuredIndex = place.index;
    if (ageMs < lightEveryMs && !isUrgent) return;
    const isLarge = log.bytesFrom(log.storage.firstIndex()) > limits.laggardBytesMax + excessBytesMax;
    const isDue = isUrgent || isLarge || ageMs >= limits.snapshotAgeMs;
    // The usual case on a lightly loaded member, which is cheaper to recognize than the exact gain.
    if (!isDue && place.index + 1 - log.storage.firstIndex() < limits.snapshotEntries) return;
    const gain = this.retention.cutIndex(null) + 1 - log.storage.firstIndex();
    if (gain < (isDue ? 1 : limits.snapshotEntries)) return;
    void this.takeLight(place);
  }

  /** Compacts the log now, if that removes a file. Resolves to whether a follower holds up more. Never rejects. */
  async trim(keepsNothing: boolean): Promise<boolean> {
    const { log, replica, clock } = this.loop;
    while (this.working !== null && this.makingIndex === null) await this.working;
    const place = replica.durablePlace;
    if (place === null || this.isStopping) return false;
    if (this.keptFrom(clock.now()) !== null) return true;
    const removable = (index: number): number => log.removableBytes?.(index) ?? 0;
    const upTo = this.retention.cutIndex(null, keepsNothing);
    const isHeldUp = removable(place.index) > removable(upTo);
    // What the latest snapshot covers goes first, because a new one needs room.
    if (removable(Math.min(upTo, this.lastIndex)) > 0)
      await this.cutLog(this.lastIndex, keepsNothing).catch((error: unknown) =>
        this.loop.fail("the log could not be compacted", error),
      );
    if (removable(upTo) > 0 && this.working === null && !this.isStopping)
      await this.takeLight(place, keepsNothing);
    return isHeldUp;
  }

  private takeLight(
    place: NonNullable<Replica<unknown>["durablePlace"]>,
    keepsNothing = false,
  ): Promise<unknown> {
    const { index, term, roster } = place;
    const head = encodeHead({ kind: "light", index, term, sessions: new Uint8Array(0), roster });
    const reader = concatenate(head, readerOf(new Uint8Array(0)));
    return this.begin(
      reader,
      { index, term, confState: place.config },
      keepsNothing ? "last-resort" : "light",
    );
  }

  /** The index of a full snapshot that is being taken or awaited, after which the log must be kept. */
  private keptFrom(nowMs: number): number | null {
    if (this.makingIndex !== null) return this.makingIndex;
    const index = this.full?.metadata.index;
    if (index === undefined) return null;
    if (this.retention.isAwaited(index)) this.fullUntilMs = Math.max(this.fullUntilMs, nowMs + fullKeptMs);
    return nowMs < this.fullUntilMs && this.retention.isWithinBound(index) ? index : null;
  }

  /** Takes a snapshot now, unless one is in progress or nothing has changed. Resolves with the error, if any. */
  take(): Promise<Error | null> {
    if (this.working !== null || this.isStopping) return this.working ?? Promise.resolve(null);
    const { replica } = this.loop;
    if (replica.applied <= (this.hasOwnDisk ? (this.full?.metadata.index ?? 0) : this.lastIndex))
      return Promise.resolve(null);
    // Captured synchronously between two iterations, so state, sessions and configuration are all those at `index`.
    const reader = replica.snapshot({ isForCurrentPeers: this.arePeersCurrent });
    const metadata = {
      index: replica.applied,
      term: replica.appliedTerm,
      confState: replica.config,
    };
    return this.begin(reader, metadata, "full");
  }

  /** A peer that has not been reached yet may run any release. One that is added later gets a later snapshot. */
  private get arePeersCurrent(): boolean {
    const { id, replica, transport } = this.loop;
    const { voters, votersOutgoing, learners } = replica.config;
    return [...voters, ...votersOutgoing, ...learners].every(
      (peer) => peer === id || (transport.stats(peer)?.protocolVersion ?? 0) >= nativeSnapshotsVersion,
    );
  }

  private begin(reader: SnapshotReader, metadata: Snapshot["metadata"], kind: Kind): Promise<Error | null> {
    if (kind === "full") this.makingIndex = metadata.index;
    this.working = this.save(reader, metadata, kind).finally(() => {
      this.working = null;
      this.makingIndex = null;
    });
    return this.working;
  }

  private async save(
    reader: SnapshotReader,
    metadata: Snapshot["metadata"],
    kind: Kind,
  ): Promise<Error | null> {
    const { loop } = this;
    const { index } = metadata;
    if (kind === "full") loop.emit({ kind: "snapshot-begun", index, bytes: 0 });
    try {
      const { snapshot, bytes } = await this.write(reader, metadata);
      this.lastIndex = index;
      this.lastAtMs = loop.clock.now();
      this.full = kind === "full" ? snapshot : null;
      this.fullUntilMs = this.lastAtMs + fullKeptMs;
      if (kind === "full") loop.emit({ kind: "snapshot-done", index, bytes });
      else loop.emit({ kind: "light-snapshot", index });
      await this.cutLog(index, kind === "last-resort");
      return null;
    } catch (cause) {
      const error = toError(cause);
      loop.emit({ kind: "snapshot-failed", index, message: error.message });
      // A full disk or a lost view is only this snapshot's failure; of everything else the extent is not known.
      if (cause instanceof Abandoned) return error;
      const code = "code" in error ? error.code : null;
      if (code === "full" || code === "busy") this.notBeforeMs = loop.clock.now() + retryAfterMs;
      else loop.fail("a snapshot could not be created", error);
      return error;
    } finally {
      reader.close();
    }
  }

  private async write(
    reader: SnapshotReader,
    metadata: Snapshot["metadata"],
  ): Promise<{ readonly snapshot: Snapshot; readonly bytes: number }> {
    let bytes = 0;
    const draft = await this.loop.log.beginSnapshot(metadata);
    const rest = this.makeRest();
    try {
      for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
        bytes += chunk.length;
        await draft.write(chunk);
        await rest(chunk.length);
        if (this.hasOwnDisk && this.isStopping) throw new Abandoned("this member is stopping");
      }
    } catch (error) {
      await draft.abort();
      throw error;
    }
    return { snapshot: await draft.commit(), bytes };
  }

  /**
   * Returns a function to call after each chunk of a long task. It yields to a later iteration when the current one has
   * done enough.
   */
  private makeRest(): (bytes: number) => Promise<void> {
    const { clock } = this.loop;
    let turnLeft = turnBytes;
    return async (bytes) => {
      turnLeft -= bytes;
      if (turnLeft > 0 && bytes > 0) return;
      turnLeft = turnBytes;
      await nextIteration(clock);
    };
  }

  private async cutLog(index: number, keepsNothing: boolean): Promise<void> {
    const { loop } = this;
    const { log } = loop;
    const full = this.full?.metadata.index ?? null;
    const upTo = this.hasOwnDisk
      ? Math.min(index, this.retention.cutIndex(full, keepsNothing))
      : index - loop.limits.catchUpEntries;
    if (upTo < log.storage.firstIndex()) return;
    await log.compact(upTo);
    loop.emit({ kind: "log-compacted", upTo });
  }

  /**
   * Replaces log and state with the leader's snapshot. A local snapshot in progress ends first, so that it cannot
   * overwrite this one.
   */
  async restore(snapshot: Snapshot, hardState: HardState | null): Promise<void> {
    await this.working;
    const replacing = this.replace(snapshot, hardState);
    this.working = replacing.then(
      () => null,
      (error: unknown) => toError(error),
    );
    try {
      await replacing;
    } finally {
      this.working = null;
    }
  }

  private async replace(snapshot: Snapshot, hardState: HardState | null): Promise<void> {
    const { index } = snapshot.metadata;
    this.loop.emit({ kind: "snapshot-restoring", index });
    await this.loop.log.install(snapshot, hardState);
    await this.around.stateQuiet();
    const bytes = await restoreReplica(this.loop.replica, this.loop.log, snapshot, this.makeRest());
    this.lastIndex = index;
    this.lastAtMs = this.loop.clock.now();
    this.full = this.hasOwnDisk ? snapshot : null;
    this.around.onRestored(index);
    this.loop.emit({ kind: "snapshot-restored", index, bytes });
  }
}

/** Signals that a snapshot was abandoned deliberately. */
class Abandoned extends Error {}

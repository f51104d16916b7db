/**
 * The snapshotter: takes snapshots while the member keeps running, compacts the log behind them, and installs the
 * leader's.
 *
 * An in-memory machine restarts from a snapshot, so one is taken at regular intervals of entries. A durable machine
 * needs none for itself: *light* snapshots, which hold no state, allow the log to be compacted up to what is durable,
 * and a follower gets a *full* one from a pinned view. The core never sees a light snapshot.
 */

import { isCausedBy, toError } from "@quorate/foundation";
import type { SnapshotReader } from "@quorate/foundation/state-machine";
import {
  emptyConfState,
  type HardState,
  type NodeId,
  noData,
  type Snapshot,
  type Storage,
} from "@quorate/raft";
import { type SnapshotOffer, type SnapshotWriter, type SnapshotReader as Transfer } from "@quorate/transport";
import { nextIteration } from "../clock.ts";
import type { Replica } from "../replica/replica.ts";
import { concatenate, encodeHead, readerOf } from "../replica/replica-head.ts";
import { restoreReplica } from "../replica/state-loading.ts";
import type { LoopContext } from "./context.ts";
import type { StateVolume } from "./disk-space/disk-space.ts";
import { type Followers, LogRetention } from "./log-retention.ts";
import { Abandoned, PinnedSnapshot } from "./pinned-snapshot.ts";
import { receiveSnapshot } from "./snapshot-intake.ts";
import { SnapshotRetries } from "./snapshot-retries.ts";
import { SnapshotViews, snapshotKeptMs } from "./snapshot-views.ts";

/** The pauses after a full and a light snapshot that have failed. */
const retryAfterMs = 10_000;
const lightRetryAfterMs = 500;
/** A stored snapshot of more than this is worth replacing with a light one when room is short, or after a crash. */
const largeBytes = 256 * 1024;
/** The minimum interval between light snapshots, each of which costs a few syncs. */
const lightEveryMs = 1000;
/** How far the log may exceed `laggardBytesMax`: one segment, because a smaller cut may free no file. */
const excessBytesMax = 64 * 1024 * 1024;

/** Writing or restoring a snapshot yields to the event loop after this many bytes. */
const turnBytes = 256 * 1024;

/** `last-resort` is a light one behind which the log keeps nothing. */
type Kind = "full" | "light" | "last-resort";

/** The snapshotter's dependencies besides the log. */
export type SnapshotterDeps = Followers & {
  /** The database of a durable machine, if its volume is known. */
  stateVolume(): StateVolume | null;
  /** Whether the leader's snapshot has found room. */
  noteRoom(hasRoom: boolean): void;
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
  private readonly views: SnapshotViews;
  private readonly retries: SnapshotRetries;
  /** The view of each follower's latest transfer. */
  private readonly sentViews = new Map<NodeId, PinnedSnapshot>();
  private readonly hasOwnDisk: boolean;
  private lastIndex: number;
  private lastAtMs: number;
  private measuredIndex = 0;
  private working: Promise<Error | null> | null = null;
  private isStopping = false;
  private isWanted = false;
  /** After a failure that the member survives: when to try again. */
  private notBeforeMs = 0;
  /** The same for light snapshots; null if the latest one succeeded. */
  private lightNotBeforeMs: number | null = null;
  /** Whether the latest view was revoked before its transfer had ended. */
  private hasLostView = false;
  /** Whether the stored snapshot is a full one that a light one should replace at once. */
  private isFileObsolete: boolean;
  /** Machines with their own disk: the stored full snapshot that may be sent, and until when it is kept. */
  private full: Snapshot | null = null;
  private fullUntilMs = 0;
  private makingIndex: number | null = null;
  readonly storage: Storage;

  constructor(loop: LoopContext, around: SnapshotterDeps) {
    this.loop = loop;
    this.around = around;
    this.retries = new SnapshotRetries(loop);
    const stateBytes = (): number => around.stateVolume()?.inUseBytes() ?? 0;
    this.views = new SnapshotViews(loop, (index) => this.retention.isBeingSent(index), stateBytes);
    const waitsForRoom = (peer: NodeId): boolean => this.retries.isDelayed(peer) || around.waitsForRoom(peer);
    this.retention = new LogRetention(loop, { ...around, waitsForRoom }, () => this.views.preparedIndex);
    this.hasOwnDisk = loop.replica.durable !== null;
    const latest = loop.log.storage.snapshot();
    this.lastIndex = typeof latest === "string" ? 0 : latest.metadata.index;
    this.lastAtMs = loop.clock.now();
    // A crash has interrupted a restore, or the light snapshot after it.
    this.isFileObsolete = this.hasOwnDisk && loop.replica.applied === this.lastIndex && this.isFileLarge;
    this.storage = this.makeView();
  }

  private get isFileLarge(): boolean {
    const { log } = this.loop;
    const latest = log.storage.snapshot();
    return typeof latest !== "string" && log.snapshotBytes(latest.metadata, "whole") > largeBytes;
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
        return this.choose(this.changedAt, "follower") ?? "snapshot-unavailable";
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
    const snapshot = this.choose(atLeast, "repair");
    if (snapshot === null) this.loop.wake();
    return snapshot;
  }

  /** Asks for a new snapshot if none reaches `atLeast`. */
  private choose(atLeast: number, to: "follower" | "repair"): Snapshot | null {
    const stored = this.storedFull();
    const snapshot =
      stored !== null && stored.metadata.index >= atLeast ? stored : this.views.offer(atLeast, to);
    this.isWanted ||= snapshot === null;
    return snapshot;
  }

  /** The full snapshot in the log's directory, if the log still continues from it. Each call extends its retention. */
  storedFull(): Snapshot | null {
    const { storage } = this.loop.log;
    const full = this.hasOwnDisk ? this.full : storage.snapshot();
    if (full === null || typeof full === "string" || full.metadata.index + 1 < storage.firstIndex())
      return null;
    this.fullUntilMs = this.loop.clock.now() + snapshotKeptMs;
    return full;
  }

  /** Opens the snapshot that the core sends to a follower. */
  async open(peer: NodeId, snapshot: Snapshot): Promise<Transfer> {
    const pinned = this.views.find(snapshot.metadata);
    const content = pinned?.content ?? null;
    if (pinned !== undefined) this.sentViews.set(peer, pinned);
    const transfer = pinned && content ? pinned.open(content) : await this.openStored(snapshot);
    return {
      ...transfer,
      read: (offset, bytesMax) => {
        if (pinned?.isOpen === false && this.views.find(snapshot.metadata) === pinned) {
          // The follower has accepted an offer that it used to refuse.
          this.views.forget(pinned);
          this.retries.forget(peer);
        } else this.retries.noteRead(peer, offset + bytesMax);
        return transfer.read(offset, bytesMax);
      },
    };
  }

  /** A transfer to a follower has ended. */
  noteResult(peer: NodeId, isDelivered: boolean): void {
    const pinned = this.sentViews.get(peer);
    this.sentViews.delete(peer);
    const end = this.retries.report(peer, isDelivered, this.views.passMs);
    if (pinned !== undefined) this.views.noteTransfer(pinned, end);
  }

  /** The next bytes of an offered snapshot for a peer's repair; none at its end. */
  async download(
    place: Pick<Snapshot["metadata"], "index" | "term">,
    offset: number,
    bytesMax: number,
  ): Promise<Uint8Array> {
    const pinned = this.views.find(place);
    if (pinned?.isOpen === true && pinned.content !== null) {
      this.views.noteDownload(pinned, false);
      const bytes = await pinned.download(offset, bytesMax);
      this.views.noteDownload(pinned, bytes.length === 0);
      return bytes;
    }
    const reader = await this.openStored({ metadata: { ...place, confState: emptyConfState }, data: noData });
    try {
      return offset >= reader.totalBytes ? noData : (await reader.read(offset, bytesMax)).slice();
    } finally {
      await reader.close();
    }
  }

  /** A light snapshot may have taken the name of a full one, and must never be sent in its place. */
  private openStored(snapshot: Snapshot): Promise<Transfer> {
    const { index } = snapshot.metadata;
    if (this.hasOwnDisk && this.full?.metadata.index !== index)
      throw new Abandoned(`the snapshot of index ${index} is out of date; a newer one follows`);
    this.storedFull();
    return this.loop.log.openSnapshot(snapshot);
  }

  /** Starts or resumes receiving the leader's snapshot; see {@link receiveSnapshot}. */
  receive(offer: SnapshotOffer): Promise<SnapshotWriter> {
    const { loop } = this;
    const dropLog = async (): Promise<void> => {
      await this.trim(true, offer.snapshot.metadata);
      if (loop.isRunning)
        await loop.log.shrink().catch((error: unknown) => loop.fail("the log could not be written", error));
      await this.trim(true, offer.snapshot.metadata);
    };
    const receiving = receiveSnapshot({ log: loop.log, state: this.around.stateVolume(), dropLog }, offer);
    receiving.then(
      () => this.around.noteRoom(true),
      (error: unknown) => this.around.noteRoom(!isCausedBy(error, "full")),
    );
    return receiving;
  }

  /**
   * Takes a snapshot that a peer needs. Called at the end of an iteration, when the applied state is consistent.
   */
  serve(): void {
    if (!this.isWanted) return;
    this.isWanted = false;
    if (!this.hasOwnDisk) {
      void this.take();
      return;
    }
    const { clock, replica } = this.loop;
    if (clock.now() < this.notBeforeMs || this.working !== null || this.isStopping) return;
    if (this.views.isMeasuring || this.full?.metadata.index === replica.applied) return;
    const { reader, metadata } = this.capture();
    const reread = reader.reread?.bind(reader);
    // A copy outlasts any writes, so it serves a follower that is too slow for a view.
    if (reread === undefined || (this.hasLostView && this.hasRoomForCopy))
      void this.begin(reader, metadata, "full");
    else void this.pin(metadata, reread, () => reader.close());
    this.hasLostView = false;
  }

  /**
   * Whether a commit could take the volume's last bytes. Under a view it grows the file, which never shrinks, and without room for its own
   * snapshot the log could never be compacted again.
   */
  get isViewCrowding(): boolean {
    const volume = this.views.hasOpen ? this.around.stateVolume()?.volume : undefined;
    return volume !== undefined && volume.availableBytes() < volume.reserveBytes() / 2;
  }

  private get hasRoomForCopy(): boolean {
    const { volume } = this.loop.log;
    const stateBytes = this.around.stateVolume()?.fileBytes() ?? 0;
    return volume === undefined || volume.availableBytes() - volume.reserveBytes() > 2 * stateBytes;
  }

  /** Never rejects. */
  private async pin(
    metadata: Snapshot["metadata"],
    reread: () => SnapshotReader,
    release: () => void,
  ): Promise<void> {
    const { loop } = this;
    const { clock } = loop;
    const { index } = metadata;
    const startMs = clock.now();
    const onFailure = (cause: unknown): void => {
      loop.emit({ kind: "snapshot-failed", index, message: toError(cause).message });
      if (!isCausedBy(cause, "busy")) return loop.fail("a snapshot could not be created", cause);
      this.hasLostView = true;
      const passMs = pinned.content === null ? clock.now() - startMs : this.views.passMs;
      if (!this.hasRoomForCopy) this.notBeforeMs = clock.now() + retryAfterMs + 10 * passMs;
    };
    const pinned = new PinnedSnapshot(metadata, { clock, reread, release, onFailure });
    loop.emit({ kind: "snapshot-begun", index, bytes: 0 });
    try {
      loop.emit({ kind: "snapshot-done", index, bytes: await this.views.add(pinned) });
    } catch (error) {
      if (error instanceof Abandoned) loop.emit({ kind: "snapshot-failed", index, message: error.message });
    }
  }

  /** Ends the transfers from views, before the machine is closed. */
  releaseViews(): void {
    this.views.releaseAll();
  }

  /** Resolves when no snapshot is being taken or installed, and prevents new ones. */
  async idle(): Promise<void> {
    this.isStopping = true;
    await this.working;
  }

  /** Takes a snapshot if the entry count or the age of the last one has reached its threshold. */
  poll(nowMs: number): void {
    this.retries.poll(nowMs);
    if (this.hasOwnDisk) {
      this.views.poll(nowMs, this.isViewCrowding);
      if (nowMs >= (this.lightNotBeforeMs ?? 0)) this.checkLog(nowMs);
      return;
    }
    if (nowMs < this.notBeforeMs) return;
    const { limits, replica } = this.loop;
    const news = replica.applied - this.lastIndex;
    const isDue =
      news >= limits.snapshotEntries || (news > 0 && nowMs - this.lastAtMs >= limits.snapshotAgeMs);
    if (isDue && replica.mayBeStored(this.loop.node.lastIndex)) void this.take();
  }

  /**
   * Takes a light snapshot when that frees enough of the log. Never while a stored full one is being written or awaited: the
   * light one would replace it in the directory, and the log after it would be compacted.
   */
  private checkLog(nowMs: number): void {
    const { loop } = this;
    const { log } = loop;
    const { limits, replica } = loop;
    if (this.working !== null || this.isStopping || this.keptFrom(nowMs) !== null) return;
    const ageMs = nowMs - this.lastAtMs;
    const place = replica.durablePlace;
    if (place === null || place.index < this.lastIndex) return;
    if (this.isFileObsolete) {
      void this.takeLight(place);
      return;
    }
    if (place.index === this.lastIndex) return;
    // Only writes fill the volume, so an idle member does not measure it.
    const isUrgent = place.index !== this.measuredIndex && this.retention.isUrgent();
    this.measuredIndex = place.index;
    if (ageMs < lightEveryMs && !isUrgent) return;
    const isLarge = log.bytesFrom(log.storage.firstIndex()) > limits.laggardBytesMax + excessBytesMax;
    const isDue = isUrgent || isLarge || ageMs >= limits.snapshotAgeMs;
    // The usual case on a lightly loaded member, which is cheaper to recognize than the exact gain.
    if (!isDue && place.index + 1 - log.storage.firstIndex() < limits.snapshotEntries) return;
    const gain = this.retention.cutIndex(this.views.keptFrom) + 1 - log.storage.firstIndex();
    if (gain < (isDue ? 1 : limits.snapshotEntries)) return;
    void this.takeLight(place);
  }

  /**
   * Compacts the log now, if that removes a file. With `keepsNothing`, snapshots that nobody waits for go too, except the partial transfer
   * of `spared`. Resolves to whether a follower holds up more. Never rejects.
   */
  async trim(keepsNothing: boolean, spared: Snapshot["metadata"] | null = null): Promise<boolean> {
    const { log, replica, clock } = this.loop;
    if (keepsNothing) await this.prune(spared);
    while (this.working !== null && this.makingIndex === null) await this.working;
    const place = replica.durablePlace;
    if (place === null || this.isStopping || !this.loop.isRunning) return false;
    if (keepsNothing) this.fullUntilMs = 0;
    if (this.keptFrom(clock.now()) !== null) return true;
    const removable = (index: number): number => log.removableBytes(index);
    const upTo = this.retention.cutIndex(this.views.keptFrom, keepsNothing);
    const isHeldUp = removable(place.index) > removable(upTo);
    // What the latest snapshot covers goes first, because a new one needs room.
    if (removable(Math.min(upTo, this.lastIndex)) > 0)
      await this.cutLog(this.lastIndex, keepsNothing).catch((error: unknown) =>
        this.loop.fail("the log could not be compacted", error),
      );
    if (this.working !== null || this.isStopping || place.index < this.lastIndex) return isHeldUp;
    this.isFileObsolete ||= keepsNothing && this.isFileLarge;
    if (removable(upTo) > 0 || this.isFileObsolete) await this.takeLight(place, keepsNothing);
    return isHeldUp;
  }

  /** Deletes older and partial snapshots. Resolves to whether there were any. Never rejects. */
  private async prune(spared: Snapshot["metadata"] | null): Promise<boolean> {
    try {
      return await this.loop.log.pruneSnapshots(spared);
    } catch (error) {
      if (this.loop.isRunning) this.loop.fail("a snapshot could not be deleted", error);
      return false;
    }
  }

  private takeLight(
    place: NonNullable<Replica<unknown>["durablePlace"]>,
    keepsNothing = false,
  ): Promise<unknown> {
    const { index, term, roster } = place;
    const head = encodeHead({ kind: "light", index, term, sessions: new Uint8Array(0), roster });
    const reader = concatenate(head, readerOf(new Uint8Array(0)));
    this.full = null;
    return this.begin(
      reader,
      { index, term, confState: place.config },
      keepsNothing ? "last-resort" : "light",
    );
  }

  /** The index of a stored full snapshot that is being written or awaited, after which the log must be kept. */
  private keptFrom(nowMs: number): number | null {
    if (this.makingIndex !== null) return this.makingIndex;
    const index = this.full?.metadata.index;
    if (index === undefined) return null;
    if (this.retention.isAwaited(index))
      this.fullUntilMs = Math.max(this.fullUntilMs, nowMs + snapshotKeptMs);
    return nowMs < this.fullUntilMs && this.retention.isWithinBound(index) ? index : null;
  }

  /** Stores a full snapshot now, unless one is in progress or nothing has changed. Resolves with the error, if any. */
  take(): Promise<Error | null> {
    if (this.working !== null || this.isStopping) return this.working ?? Promise.resolve(null);
    const { replica } = this.loop;
    if (replica.applied <= (this.hasOwnDisk ? (this.full?.metadata.index ?? 0) : this.lastIndex))
      return Promise.resolve(null);
    const { reader, metadata } = this.capture();
    return this.begin(reader, metadata, "full");
  }

  /** Captured synchronously between two iterations, so state, sessions and configuration are all those at one index. */
  private capture(): { readonly reader: SnapshotReader; readonly metadata: Snapshot["metadata"] } {
    const { replica } = this.loop;
    const reader = replica.snapshot({ isForCurrentPeers: true });
    const metadata = {
      index: replica.applied,
      term: replica.appliedTerm,
      confState: replica.config,
    };
    return { reader, metadata };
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
      this.fullUntilMs = this.lastAtMs + snapshotKeptMs;
      if (kind === "full") loop.emit({ kind: "snapshot-done", index, bytes });
      else loop.emit({ kind: "light-snapshot", index });
      this.lightNotBeforeMs = null;
      if (this.isFileObsolete) await this.prune(null);
      this.isFileObsolete = false;
      await this.cutLog(index, kind === "last-resort");
      return null;
    } catch (cause) {
      const error = toError(cause);
      if (kind === "full" || this.lightNotBeforeMs === null)
        loop.emit({ kind: "snapshot-failed", index, message: error.message });
      // A full disk or a lost view is only this snapshot's failure; of everything else the extent is not known.
      if (cause instanceof Abandoned) return error;
      const code = "code" in error ? error.code : null;
      if (code !== "full" && code !== "busy") loop.fail("a snapshot could not be created", error);
      const hasMadeRoom = code === "full" && (await this.prune(null));
      const pauseMs = hasMadeRoom ? 0 : kind === "full" ? retryAfterMs : lightRetryAfterMs;
      if (kind === "full") this.notBeforeMs = loop.clock.now() + pauseMs;
      else this.lightNotBeforeMs = loop.clock.now() + pauseMs;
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
        // A durable machine does not need its full snapshot, so that leaves the reserve alone.
        if (this.hasOwnDisk && bytes > largeBytes)
          this.loop.log.volume?.claim("the rest of a snapshot", chunk.length).release();
        if (chunk.length === 0 && reader.wait) await reader.wait();
        else {
          await draft.write(chunk);
          await rest(chunk.length);
        }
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
    const full = Math.min(this.full?.metadata.index ?? Infinity, this.views.keptFrom ?? Infinity);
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
    this.views.releaseAll();
    this.loop.replica.durable?.stopWaiting?.();
    while (this.working !== null) await this.working;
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
    this.full = null;
    if (this.hasOwnDisk) await this.prune(null);
    await this.around.stateQuiet();
    const { replica, log } = this.loop;
    const untilRetry = async (): Promise<boolean> =>
      (await this.around.stateVolume()?.volume.untilRetry()) === true;
    const bytes = await restoreReplica(replica, log, snapshot, this.makeRest(), untilRetry);
    this.lastIndex = index;
    this.lastAtMs = this.loop.clock.now();
    this.isFileObsolete = this.hasOwnDisk;
    this.around.onRestored(index);
    this.loop.emit({ kind: "snapshot-restored", index, bytes });
  }
}

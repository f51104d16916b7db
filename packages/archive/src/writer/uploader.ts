/**
 * Appends a member's committed entries, snapshots and registry to the archive: uploads records, and then replaces the head.
 */

import { pause } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import type { StoreMember } from "@quorate/store-member";
import { type Deployment, labelOf } from "../deployment.ts";
import {
  ceilingsAbove,
  followsClock,
  type Head,
  needsPlain,
  releasedLeaseMs,
  type Tip,
} from "../format/head.ts";
import { type Objects, reusedBytes } from "../format/objects.ts";
import { encodeHeader, type Mark, notBefore, writeEntry } from "../format/records.ts";
import {
  appendRecord,
  type StreamSource,
  StreamUpload,
  type UploadedStream,
  uploadMsMax,
} from "../format/stream-upload.ts";
import { fingerprintAt } from "../log-position.ts";
import type { Ownership } from "../ownership.ts";
import type { CompleteSettings } from "../settings.ts";
import { Maintenance } from "./maintenance.ts";
import type { Marks } from "./marks.ts";

/** The registry's AP namespaces, which are not in the log. */
export type RegistrySource = {
  /** Rises with every change. */
  readonly version: () => number;
  /** Streams them as a section of a snapshot file; nothing if they are empty. */
  readonly read: () => AsyncIterable<Uint8Array>;
};

export type UploaderDeps = {
  readonly objects: Objects;
  readonly ownership: Ownership;
  readonly settings: CompleteSettings;
  readonly storeMember: StoreMember;
  readonly marks: Marks;
  /** Marks the present state. */
  readonly mark: () => Mark;
  /** Whether the head must have no lease, because a voter would not respect it. */
  readonly hasExemptVoter: () => boolean;
  /** The retention that applies to the cluster, in milliseconds; null while it is unknown. */
  readonly retentionMs: (head: Head) => number | null;
  readonly registry: RegistrySource;
  /** The release of Quorate. Entries are replayed by later releases, so each begins with a snapshot of its own. */
  readonly release: string;
  readonly place: string;
  readonly deployment: Deployment;
  /** Called when a background upload has ended. */
  readonly wake: () => void;
  readonly onSnapshot: (revision: number, bytes: number, isAfterGap: boolean) => void;
};

/** How an append changes the lease. */
export type LeaseAction = "renew" | "keep" | "release";

const segmentBytes = 2 * 1024 * 1024;
/** A restore needs at most about this many segments, and this many bytes of them or four times the snapshot's. */
const segmentsMax = 5000;
const logBytesMin = 1024 * 1024 * 1024;
/** Added to the size of each entry for that purpose, because replaying a small one takes almost as long. */
const replayBytes = 256;
const lastCheckMsMax = 1000;
const readBackMsMax = 2000;
const dayMs = 24 * 3_600_000;
/** The pause after a failed snapshot, if segments can continue without it. */
const snapshotRetryMs = 300_000;
/** A large registry is copied less often, to stay below this rate. */
const registryBytesPerMs = 100;

export class Uploader {
  private readonly deps: UploaderDeps;
  private contents: ByteWriter | null = null;
  private snapshot: StreamUpload | null = null;
  private registry: { readonly upload: StreamUpload; readonly version: number } | null = null;
  /** The version of the registry that this process has archived. */
  private registryVersion: number | null = null;
  private registryAtMs = Number.NEGATIVE_INFINITY;
  private snapshotAtMs = Number.NEGATIVE_INFINITY;
  private snapshotFailedAtMs = Number.NEGATIVE_INFINITY;
  /** The secret with which the background uploads have begun. */
  private secretId: string | null = null;
  private readonly maintenance: Maintenance;
  /** Until then, a longer lease of an earlier writer may be in effect. */
  private longerLeaseUntilMs: number | null = null;

  constructor(deps: UploaderDeps) {
    this.deps = deps;
    this.maintenance = new Maintenance(deps.objects, deps.settings.retentionMs, (hasLoss) => {
      if (hasLoss) this.registryVersion = null;
      deps.wake();
    });
  }

  /** Whether the head must be written for something else than entries. */
  hasNews(head: Head): boolean {
    const isUploaded = (upload: StreamUpload | null = null): boolean =>
      upload !== null && upload.uploaded !== null;
    const hasSnapshot = isUploaded(this.snapshot) && this.registry?.upload.outcome !== null;
    return hasSnapshot || (isOwn(head) && (isUploaded(this.registry?.upload) || this.hasRetentionNews(head)));
  }

  /** Whether old moments were deleted, or the members' retention has changed. */
  private hasRetentionNews(head: Head): boolean {
    const retentionMs = this.deps.retentionMs(head) ?? head.retentionMs;
    return this.maintenance.fromMs > head.fromMs || retentionMs !== head.retentionMs;
  }

  /** False if this member could not restore the end of the archive, because it lacks a secret or objects are missing. */
  isRestorable(head: Head): boolean {
    return !this.lacksObjects(head) && this.deps.objects.hasSecrets(head.snapshot.secretIds);
  }

  lacksObjects({ snapshot }: Head): boolean {
    return snapshot.id === this.maintenance.brokenAfter;
  }

  /** Brings {@link isRestorable} up to date. Never rejects. */
  async checkObjects(head: Head): Promise<void> {
    if (isOwn(head)) await this.maintenance.check(head);
  }

  /** The same before a stop, whose last upload no error of a listing may prevent. With `isLastCopy`, contents are checked too. */
  async checkObjectsBriefly(head: Head, isLastCopy: boolean): Promise<void> {
    const ended = new AbortController();
    const readBack =
      isLastCopy && isOwn(head) ? this.maintenance.readBack(head, ended.signal) : Promise.resolve();
    void Promise.all([this.checkObjects(head), readBack]).then(() => ended.abort());
    await pause(this.deps.objects.host.clock, isLastCopy ? readBackMsMax : lastCheckMsMax, ended.signal);
    ended.abort();
    this.maintenance.takeError();
  }

  get isRegistryArchived(): boolean {
    return this.registryVersion === this.deps.registry.version();
  }

  /** Begins the background work that is due. `isFinal`: only what the last upload before a stop needs. */
  startUploads(head: Head, isFinal: boolean): void {
    const { objects, registry, storeMember, wake } = this.deps;
    const nowMs = objects.host.clock.now();
    // The parts that are uploaded so far may be in plain text.
    if (objects.secretId !== (this.secretId ?? objects.secretId)) this.reset();
    this.secretId = objects.secretId;
    // The response to the write that recorded it may have been lost.
    if (this.snapshot?.id === head.snapshot.id) this.snapshot = null;
    const isWanted = isFinal
      ? this.dependsOnSnapshot(head)
      : nowMs >= this.snapshotAtMs && this.needsSnapshot(head);
    let mark: Mark | null = null;
    if (this.snapshot === null && isWanted) {
      // A copy that is dated after the snapshot would keep the previous copy from expiring.
      mark = this.markNow();
      this.snapshot = new StreamUpload(objects, (signal) => this.takeSnapshot(signal));
      void this.snapshot.ended.then(wake);
      // With a new copy, the latest moment depends on nothing older.
      if (head.hasRegistry) this.registryVersion = null;
      this.registryAtMs = nowMs;
    }
    if (this.registry === null && !this.isRegistryArchived && (isFinal || nowMs >= this.registryAtMs)) {
      const source = { mark: mark ?? this.markNow(), term: storeMember.term, chunks: registry.read() };
      const upload = new StreamUpload(objects, async () => source);
      this.registry = { upload, version: registry.version() };
      void upload.ended.then(wake);
    }
    if (!isFinal && isOwn(head)) this.maintenance.startIfDue(head, this.deps.retentionMs(head));
  }

  /** Resolves when the uploads have ended without which the archive cannot become current. */
  async awaitUploads(head: Head): Promise<void> {
    await this.registry?.upload.ended;
    if (this.dependsOnSnapshot(head)) await this.snapshot?.ended;
  }

  /** Forgets background work that has failed, so that it is repeated. @throws its error */
  checkUploads(): void {
    const { snapshot, registry } = this;
    const outcome = registry?.upload.outcome;
    if (outcome instanceof Error) this.registry = null;
    if (snapshot?.outcome instanceof Error) {
      this.snapshot = null;
      this.snapshotFailedAtMs = this.deps.objects.host.clock.now();
    }
    for (const error of [snapshot?.outcome, outcome, this.maintenance.takeError()])
      if (error instanceof Error) throw error;
  }

  /** Cancels the background work, for a member that is no longer the leader. */
  reset(): void {
    this.contents = null;
    this.snapshot?.abort();
    this.registry?.upload.abort();
    this.maintenance.abort();
    this.snapshot = null;
    this.registry = null;
    this.registryVersion = null;
  }

  /**
   * Uploads what is ready, and replaces the head. Returns false if another process has replaced it first.
   * @throws ArchiveError
   */
  async append(head: Head, action: LeaseAction): Promise<boolean> {
    const { objects, ownership, settings, marks } = this.deps;
    const { clock } = objects.host;
    const { snapshot, registry } = this;
    // Hold a finished snapshot back while the registry's copy is still uploading.
    const uploaded = registry?.upload.outcome === null ? null : (snapshot?.uploaded ?? null);
    const copy = registry?.upload.uploaded ?? null;
    const { index: lastIndex } = marks.latest;
    // Append segments until `endMs`, and at least one: a long backlog must not delay the lease, or the progress that a restore can use.
    const endMs = clock.now() + Math.min(settings.lagMs, settings.leaseMs / 8 || settings.lagMs);
    if (isOwn(head) && lastIndex > head.tip.index) this.maintenance.checkIfDue(head);
    let next = head;
    while (this.canContinue(next) && next.tip.index < lastIndex && (next === head || clock.now() < endMs))
      next = await this.appendSegment(next, lastIndex);
    // Record the snapshot once the segments have reached it, or at once if they cannot continue the archived log.
    const isAfterGap = !this.canContinue(next);
    const isSnapshotNext = uploaded !== null && (isAfterGap || uploaded.mark.index <= next.tip.index);
    // Record the registry's copy too. In a predecessor's archive, it waits for this cluster's first snapshot.
    const isCopyNext = copy !== null && (isOwn(head) || isSnapshotNext);
    if (!isOwn(head) && isSnapshotNext) next = { ...next, hasRegistry: false };
    if (registry !== null && isCopyNext && (copy.bytes > 0 || next.hasRegistry))
      next = {
        ...(await this.appendStream(next, "registry", registry.upload, copy)),
        hasRegistry: true,
        snapshot: { ...next.snapshot, copies: next.snapshot.copies + 1 },
      };
    if (snapshot !== null && isSnapshotNext) next = await this.appendSnapshot(next, snapshot, uploaded);
    if (next.last.sequence === 0) return true;
    // Write the head only if its records, its retention or its lease change.
    const isNeeded =
      next.last !== head.last ||
      this.hasRetentionNews(head) ||
      action !== "keep" ||
      head.leaseMs > settings.leaseMs;
    if (isNeeded) {
      next = this.complete(next, action);
      if (!(await (action === "keep" ? ownership.write(next) : ownership.renew(next, settings.leaseMs))))
        return false;
    }
    // Forget the uploads that the head now includes, unless they were replaced meanwhile.
    if (isCopyNext && this.registry === registry && registry !== null) {
      this.registry = null;
      this.registryVersion = registry.version;
      this.registryAtMs = clock.now() + Math.max(0.7 * settings.lagMs, copy.bytes / registryBytesPerMs);
    }
    if (isSnapshotNext && this.snapshot === snapshot) {
      this.snapshot = null;
      this.deps.onSnapshot(uploaded.mark.revision, uploaded.bytes, isAfterGap && isOwn(head));
    }
    return true;
  }

  /** The present state, with the present time even if its last entry is older. */
  private markNow(): Mark {
    const mark = this.deps.mark();
    return { ...mark, atMs: notBefore(Math.ceil(this.deps.objects.host.wallNow()), mark.atMs) };
  }

  /** Whether the archive cannot become current without a new snapshot. */
  private dependsOnSnapshot(head: Head): boolean {
    return !this.canContinue(head) || !this.isRestorable(head);
  }

  /** Whether segments can continue the archived log. */
  private canContinue(head: Head): boolean {
    const { member } = this.deps.storeMember;
    const { index } = head.tip;
    return (
      isOwn(head) &&
      (member.appliedIndex <= index || member.logAccess.committedEntries(index + 1, 0).length > 0)
    );
  }

  private needsSnapshot(head: Head): boolean {
    const { settings, objects, release } = this.deps;
    const { snapshot, tip } = head;
    const retentionMs = this.deps.retentionMs(head) ?? Math.max(settings.retentionMs, head.retentionMs ?? 0);
    const sinceFailureMs = objects.host.clock.now() - this.snapshotFailedAtMs;
    if (sinceFailureMs < Math.min(snapshotRetryMs, retentionMs / 2)) return !this.canContinue(head);
    const ageMs = Math.abs(objects.host.wallNow() - snapshot.atMs);
    // Only a later snapshot lets these expire.
    const hasChanged =
      tip.revision > snapshot.revision ||
      snapshot.copies > 0 ||
      head.valueKeys.some(([, untilMs]) => untilMs !== null && untilMs >= snapshot.atMs);
    return (
      snapshot.release !== release ||
      (objects.secretId !== "" && needsPlain(snapshot)) ||
      snapshot.segments >= segmentsMax ||
      snapshot.logBytes >= Math.max(logBytesMin, 4 * snapshot.bytes) ||
      (hasChanged && ageMs >= Math.min(dayMs, retentionMs / 2)) ||
      this.dependsOnSnapshot(head)
    );
  }

  /** The member writes the snapshot to its own disk first, so that a slow bucket does not pin a view of the store. */
  private async takeSnapshot(signal: AbortSignal): Promise<StreamSource> {
    const { objects, storeMember, settings } = this.deps;
    const { clock } = objects.host;
    const startMs = clock.now();
    try {
      for (;;) {
        signal.throwIfAborted();
        const mark = this.markNow();
        const taken = await storeMember.member.logAccess.snapshot();
        // One that was already in progress has another index than the mark.
        if (taken?.index === mark.index) return { mark, term: taken.term, chunks: taken.chunks };
        await pause(clock, settings.lagMs / 10, signal);
      }
    } finally {
      // If the upload keeps failing, snapshots take a small share of the time.
      this.snapshotAtMs = clock.now() + 10 * (clock.now() - startMs);
    }
  }

  /** Not `async`: a suspended function would keep the entries and their copy until a full garbage collection. */
  private appendSegment(head: Head, lastIndex: number): Promise<Head> {
    const { storeMember, marks } = this.deps;
    const log = storeMember.member.logAccess;
    const first = head.tip.index + 1;
    const entries = log.committedEntries(first, segmentBytes).slice(0, lastIndex - head.tip.index);
    // Objects.write has copied the previous segment before it returned.
    const contents = (this.contents ??= new ByteWriter({ capacityBytes: reusedBytes })).reset();
    for (const entry of entries) writeEntry(contents, entry);
    const { index, term } = entries.at(-1) ?? head.tip;
    const dated = marks
      .between(first, index)
      .map((mark) => ({ ...mark, atMs: notBefore(mark.atMs, head.tip.atMs) }));
    const { revision, atMs } = dated.at(-1) ?? head.tip;
    const tip: Tip = {
      cluster: head.cluster,
      index,
      term,
      fingerprint: fingerprintAt(log, index),
      revision,
      atMs,
    };
    const name = { kind: "segment", first, index, revision, atMs, id: this.deps.objects.newId() } as const;
    const logBytes = head.snapshot.logBytes + contents.length + entries.length * replayBytes;
    const secretIds = [...new Set([...(head.snapshot.secretIds ?? []), this.deps.objects.secretId])];
    const snapshot = { ...head.snapshot, logBytes, segments: head.snapshot.segments + 1, secretIds };
    return appendRecord(this.deps.objects, { ...head, tip, snapshot }, name, [
      encodeHeader({ marks: dated }),
      contents.view(),
    ]);
  }

  private async appendSnapshot(head: Head, upload: StreamUpload, uploaded: UploadedStream): Promise<Head> {
    const { storeMember, release } = this.deps;
    const { index, revision } = uploaded.mark;
    const isAhead = !isOwn(head) || index > head.tip.index;
    const atMs = notBefore(uploaded.mark.atMs, isAhead ? head.tip.atMs : head.snapshot.atMs);
    const fingerprint = fingerprintAt(storeMember.member.logAccess, index);
    return {
      ...(await this.appendStream(head, "snapshot", upload, {
        ...uploaded,
        mark: { ...uploaded.mark, atMs },
      })),
      tip: isAhead
        ? { cluster: head.cluster, index, term: uploaded.term, fingerprint, revision, atMs }
        : head.tip,
      snapshot: {
        id: upload.id,
        revision,
        atMs,
        bytes: uploaded.bytes,
        release,
        logBytes: 0,
        segments: 0,
        copies: 0,
        secretIds: [this.deps.objects.secretId],
      },
      fromMs: Math.min(head.fromMs || atMs, atMs),
    };
  }

  private appendStream(
    head: Head,
    kind: "snapshot" | "registry",
    upload: StreamUpload,
    uploaded: UploadedStream,
  ): Promise<Head> {
    if (uploaded.parts > 0 && this.deps.objects.host.wallNow() - upload.startedAtMs > uploadMsMax) {
      upload.outcome = new Error(`the upload of a ${kind} has taken too long, and is repeated`);
      this.checkUploads();
    }
    return upload.record(head, kind, uploaded);
  }

  /** Adds what every write of the head brings up to date. */
  private complete(head: Head, action: LeaseAction): Head {
    const { storeMember, settings, place, deployment, objects } = this.deps;
    const { member, store } = storeMember;
    const nowMs = objects.host.clock.now();
    this.longerLeaseUntilMs ??= nowMs + head.leaseMs;
    const ownLeaseMs =
      settings.leaseMs > 0 && nowMs < this.longerLeaseUntilMs
        ? Math.max(settings.leaseMs, head.leaseMs)
        : settings.leaseMs;
    const nextLeaseMs = isOwn(head) && action !== "keep" ? ownLeaseMs : head.leaseMs;
    const leaseMs = ownLeaseMs === 0 || this.deps.hasExemptVoter() ? 0 : nextLeaseMs;
    const isReleased = action === "release" && isOwn(head) && head.tip.index >= this.deps.marks.latest.index;
    // A renewal or a release covers all earlier leases, so it may lower a ceiling that is ahead of the clock.
    const mayLower = followsClock(store.revision) && action !== "keep" && head.leaseMs > 0;
    const ceilings = ceilingsAbove(
      storeMember.start.nextRevision,
      member.term,
      mayLower && isReleased ? releasedLeaseMs : leaseMs,
    );
    const valueKeys = new Map(head.valueKeys);
    const isFirst = head.writeId === "" && head.tip.index === member.appliedIndex;
    // A snapshot that a member with a faster clock has taken may still need the key.
    const untilMs = isFirst ? 0 : Math.max(Math.ceil(objects.host.wallNow()), head.snapshot.atMs);
    for (const { id, isNeeded } of store.encryption?.keys ?? [])
      valueKeys.set(id, isNeeded ? null : (valueKeys.get(id) ?? untilMs));
    const retentionMs = this.deps.retentionMs(head);
    const others = member.members().flatMap(({ id, addresses }) => (id === member.id ? [] : addresses));
    return {
      ...head,
      ...{ place, leaseMs, members: [...member.addresses, ...others], valueKeys: [...valueKeys] },
      revisionCeiling: Math.max(mayLower ? 0 : head.revisionCeiling, ceilings.revisionCeiling),
      termCeiling: Math.max(head.termCeiling, ceilings.termCeiling),
      fromMs: Math.max(head.fromMs, this.maintenance.fromMs),
      lagMs: settings.lagMs,
      ...(retentionMs !== null && { retentionMs }),
      deployment: labelOf(deployment),
      isReleased,
    };
  }
}

/** Whether the archive holds data of the head's owner. */
export function isOwn({ cluster, tip }: Head): boolean {
  return tip.cluster === cluster;
}

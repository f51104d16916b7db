/**
 * Rebuilds the store at a moment of the archive: loads a snapshot and applies the segments after it. No member runs meanwhile, so no
 * lease expires, and the result depends only on the archive.
 */

import { OfflineReplica } from "@quorate/member";
import { nodeSha256, Volume } from "@quorate/storage";
import { Store, StoreMachine } from "@quorate/store";
import type { StoreHost } from "@quorate/store-member/node";
import { ArchiveError, hasCode } from "../archive-error.ts";
import {
  describeMoment,
  keyOf,
  type Mark,
  type Moment,
  partKeysOf,
  type RecordName,
  readEntries,
  type SegmentHeader,
  type StreamHeader,
  skewMsMax,
  splitBody,
} from "../format/records.ts";
import { type Catalog, findSpan, type Span, type Target } from "./catalog.ts";
import { findDamage, lacksRegistry } from "./completeness.ts";

/** Objects that are downloaded at once, so that thousands of small segments do not each cost a round trip. */
const prefetched = 16;
/** Entries between two rounds of compaction. */
const batchEntries = 1000;

export type ReplayOptions = {
  readonly target: Target;
  readonly signal: AbortSignal;
  /** Counts the bytes of the snapshot, and then the entries of the log. */
  readonly onProgress?: ((phase: "snapshot" | "log", done: number, total: number) => void) | undefined;
  /** Told of wrong times, and of a damaged snapshot, in place of which an earlier one is used. Without it, the latter is an error. */
  readonly onDamage?: ((message: string) => void) | undefined;
};

/** A rebuilt store. */
export type Replayed = Moment & {
  readonly store: Store;
  readonly replica: OfflineReplica;
  readonly entries: number;
  /** The number of digests that matched those of the cluster. */
  readonly digests: number;
  /** The registry's AP namespaces, as a section of a snapshot file. */
  readonly registry: () => AsyncIterable<Uint8Array>;
};

/**
 * Builds the database file at `path`, and calls `use` while it is open. The file is not synced.
 * @throws ArchiveError; DiskError, StoreError; the signal's reason
 */
export async function replay<Value>(
  host: StoreHost,
  catalog: Catalog,
  path: string,
  options: ReplayOptions,
  use: (replayed: Replayed) => Promise<Value>,
): Promise<Value> {
  const { target, onDamage } = options;
  const span = findSpan(catalog, target);
  // The first snapshot precedes every moment of its span, even if a fast clock has dated it.
  const bases = span.snapshots.filter((snapshot, at) => at === 0 || isUpTo(snapshot, target));
  for (;;) {
    const base = bases.pop() as RecordName;
    const backend = await host.openBackend({ path, isDraft: true });
    try {
      const store = new Store({ backend, sha256: nodeSha256, quotaBytes: 0 });
      const run = new Replay(catalog, store, options);
      const damage = await run.load(base, Volume.of(host.disk, path)).then(
        () => null,
        (error: unknown) => {
          if (hasCode(error, "damaged") && bases.length > 0 && onDamage !== undefined) return error;
          throw withRemedy(
            error,
            "restore a moment that does not need this snapshot; see quorate archive status",
          );
        },
      );
      if (damage === null) return await use(await run.follow(span, base));
      onDamage?.(`${damage.message}; an earlier snapshot is used`);
    } finally {
      await backend.close();
    }
    await host.disk.removeTree(path);
  }
}

class Replay {
  private readonly catalog: Catalog;
  private readonly store: Store;
  private readonly replica: OfflineReplica;
  private readonly options: ReplayOptions;
  private digests = 0;
  private hasLaterTimes = false;
  /** The last mark that was reached. */
  private reached: Moment = { revision: 0, atMs: 0 };

  constructor(catalog: Catalog, store: Store, options: ReplayOptions) {
    this.catalog = catalog;
    this.store = store;
    this.replica = new OfflineReplica(new StoreMachine(store));
    this.options = options;
  }

  async load(snapshot: RecordName, volume: Volume): Promise<void> {
    const { header, chunks } = await this.openStream(snapshot);
    volume.claim("a restore from the archive", header.bytes, "borrow").release();
    let done = 0;
    await this.replica.load(chunks, (bytes) => {
      done += bytes;
      this.options.onProgress?.("snapshot", done, header.bytes);
    });
    this.check({ ...snapshot, digest: header.digest }, snapshot);
  }

  async follow(span: Span, base: RecordName): Promise<Replayed> {
    const { store, replica } = this;
    const { target } = this.options;
    const after = span.segments.filter(({ index }) => index > base.index);
    // From the end, because earlier times may be too late if a clock was set back.
    const beyond =
      target !== null && "revision" in target
        ? after.findIndex(({ revision }) => revision >= target.revision)
        : after.findLastIndex((segment) => isUpTo(segment, target)) + 1;
    // The moment before a damaged segment must not depend on it.
    const isAtBoundary =
      target !== null && "atMs" in target && (after[beyond - 1] ?? base).atMs === target.atMs;
    // If every name is too late, the time can only be in the segment during which the clock was set back.
    const isBeforeAll = beyond === 0 && !isUpTo(base, target);
    const last = isBeforeAll ? after.findIndex(({ atMs }) => atMs === span.from.atMs) : beyond;
    const segments = beyond < 0 ? after : after.slice(0, isAtBoundary ? last : last + 1);
    const revisionMax = target !== null && "revision" in target ? target.revision : Number.POSITIVE_INFINITY;
    try {
      const lastIndex =
        target !== null && "atMs" in target
          ? await this.indexAt(target.atMs, segments, base)
          : (segments.at(-1)?.index ?? base.index);
      if (target !== null && "atMs" in target) await this.warnOfHeldTimes(target.atMs, after);
      const needed = store.revision < revisionMax ? segments.filter(({ first }) => first <= lastIndex) : [];
      let at = 0;
      for await (const body of this.readAll(needed.map(keyOf)))
        await this.apply(needed[at++] as RecordName, body, lastIndex, revisionMax, base);
    } catch (error) {
      throw withRemedy(error, `the moments up to ${describeMoment(this.reached)} can be restored with --to`);
    }
    const { revision } = store;
    const { atMs } = this.reached;
    const registry = this.findRegistry(
      span,
      target === null ? span.to.atMs : "atMs" in target ? target.atMs : atMs,
    );
    const entries = replica.applied - base.index;
    return { store, replica, revision, atMs, entries, digests: this.digests, registry };
  }

  private async apply(
    segment: RecordName,
    body: Uint8Array,
    lastIndex: number,
    revisionMax: number,
    base: RecordName,
  ): Promise<void> {
    const { store, replica } = this;
    const { header, contents } = splitBody<SegmentHeader>(body);
    const entries = readEntries(contents, segment.first);
    const marks = header.marks.filter(({ index }) => index > replica.applied);
    const end = Math.min(lastIndex, segment.index);
    while (replica.applied < end && store.revision < revisionMax) {
      this.options.signal.throwIfAborted();
      const [mark] = marks;
      // One entry may raise the revision by any amount.
      const count = Math.min(
        (mark ?? segment).revision < revisionMax ? batchEntries : 1,
        Math.min(end, mark?.index ?? end) - replica.applied,
      );
      const from = replica.applied + 1 - segment.first;
      await replica.apply(entries.slice(from, from + count));
      while (!store.compactStep()) await replica.settle();
      if (mark?.index === replica.applied) this.check(marks.shift() as Mark, segment);
      else if (store.revision >= revisionMax)
        this.reached = { revision: store.revision, atMs: (mark ?? segment).atMs };
      this.options.onProgress?.("log", replica.applied - base.index, lastIndex - base.index);
    }
  }

  /** The index of the last mark that is not later than a time. */
  private async indexAt(atMs: number, segments: readonly RecordName[], base: RecordName): Promise<number> {
    const later: Mark[] = [];
    const choose = (mark: Mark | RecordName): number => {
      const last = mark.index > base.index ? mark : base;
      // Users, roles and leases change no revision. The store still has the base's digest.
      const lastDigest = "digest" in last ? last.digest : this.store.applyDigest;
      const next = later.find(({ digest }) => digest !== lastDigest);
      if (next?.fromMs !== undefined && next.fromMs < atMs)
        this.options.onDamage?.(
          `the result may lack writes: those after ${describeMoment(last)} up to ${describeMoment(next)} have no exact times, because the member that uploaded them had restarted or fallen behind. Check it, or restore a revision between these`,
        );
      return last.index;
    };
    for (const segment of segments.toReversed()) {
      const body = await this.catalog.objects.read(keyOf(segment), this.options.signal);
      const { marks } = splitBody<SegmentHeader>(body).header;
      const at = marks.findLastIndex((one) => one.atMs <= atMs);
      later.unshift(...marks.slice(at + 1));
      if (at >= 0) return choose(marks[at] as Mark);
    }
    if (base.atMs <= atMs) return choose(base);
    throw new ArchiveError(
      "out-of-span",
      `${this.catalog.objects.bucket.name} cannot restore ${new Date(atMs).toISOString()}, because a member's clock was wrong until after that; choose a later moment, or a revision`,
    );
  }

  /** After a clock that was slightly fast, writes keep its last time until the right clock has caught up. They may precede `atMs`. */
  private async warnOfHeldTimes(atMs: number, segments: readonly RecordName[]): Promise<void> {
    const soon = segments.filter((one) => one.atMs > atMs && one.atMs - atMs <= skewMsMax);
    const held = soon.findIndex((one, at) => one.atMs === soon[at + 1]?.atMs);
    for (const segment of held < 0 ? [] : soon.slice(held, held + 2)) {
      // The moment before a damaged segment must not depend on it.
      const body = await this.catalog.objects.read(keyOf(segment), this.options.signal).catch(() => null);
      const marks = body === null ? [] : splitBody<SegmentHeader>(body).header.marks;
      if (!marks.some((mark) => mark.atMs === segment.atMs && (mark.fromMs ?? atMs) < atMs)) continue;
      const last = soon.findLast((one) => one.atMs === segment.atMs) ?? segment;
      return this.options.onDamage?.(
        `the result may lack writes: a member's clock was ahead, so those up to ${describeMoment(last)} may be dated too late. Check it, or restore a revision`,
      );
    }
  }

  private check({ index, revision, digest, atMs }: Mark, record: RecordName): void {
    const { store, replica } = this;
    if (replica.applied !== index || store.revision !== revision || store.applyDigest !== digest)
      throw this.catalog.objects.damaged(
        keyOf(record),
        `does not lead to the cluster's state at revision ${revision}`,
      );
    const { target, onDamage } = this.options;
    if (target !== null && "atMs" in target && atMs > target.atMs && !this.hasLaterTimes) {
      this.hasLaterTimes = true;
      onDamage?.(
        `a member's clock was wrong: the result includes ${describeMoment({ revision, atMs })}, after which the clock was set back. Check it, or restore a revision`,
      );
    }
    this.digests++;
    this.reached = { revision, atMs };
  }

  /** The generation's last copy that is not later than a time, or than the replayed log. The first copy stands for the time before it. */
  private findRegistry({ generation }: Span, atMs: number): Replayed["registry"] {
    const copies = this.catalog.records.filter(
      (one) => one.kind === "registry" && one.generation === generation,
    );
    const { snapshots } = this.catalog.spans.find((one) => one.generation === generation) as Span;
    const first = copies.find(({ sequence }) => sequence < (snapshots[0] as RecordName).sequence);
    const copy = copies.findLast((one) => one.atMs <= atMs || one.index < this.replica.applied) ?? first;
    const { head, records, objects } = this.catalog;
    if (generation === records.at(-1)?.generation && lacksRegistry(head, records))
      this.options.onDamage?.(
        `the registry's copy is missing from ${objects.bucket.name}, so the instances of AP namespaces must register again`,
      );
    return () => this.readRegistry(copy);
  }

  /** Instances can register again, so a damaged copy does not prevent the restore of the keys. */
  private async *readRegistry(copy: RecordName | undefined): AsyncGenerator<Uint8Array, void, void> {
    const { onDamage, signal } = this.options;
    if (copy === undefined) return;
    const damage = onDamage === undefined ? null : await findDamage(this.catalog.objects, [copy], signal);
    if (damage === null) yield* (await this.openStream(copy)).chunks;
    else onDamage?.(`${damage.message}, so the instances of AP namespaces must register again`);
  }

  private async openStream(
    record: RecordName,
  ): Promise<{ readonly header: StreamHeader; readonly chunks: AsyncIterable<Uint8Array> }> {
    const body = await this.catalog.objects.read(keyOf(record), this.options.signal);
    const { header, contents } = splitBody<StreamHeader>(body);
    const parts = this.readAll(partKeysOf(record, header));
    async function* chunks(): AsyncGenerator<Uint8Array, void, void> {
      for await (const part of parts) yield new Uint8Array(part.buffer, part.byteOffset, part.length);
      if (contents.length > 0) yield contents;
    }
    return { header, chunks: chunks() };
  }

  private async *readAll(keys: readonly string[]): AsyncGenerator<Uint8Array, void, void> {
    const reading: Promise<Uint8Array>[] = [];
    for (let next = 0; next < keys.length || reading.length > 0;) {
      while (next < keys.length && reading.length < prefetched) {
        const body = this.catalog.objects.read(keys[next++] as string, this.options.signal);
        // An error is thrown when its turn comes.
        body.catch(() => undefined);
        reading.push(body);
      }
      yield await (reading.shift() as Promise<Uint8Array>);
    }
  }
}

function isUpTo(moment: Moment, target: Target): boolean {
  return (
    target === null ||
    ("revision" in target ? moment.revision <= target.revision : moment.atMs <= target.atMs)
  );
}

function withRemedy(error: unknown, remedy: string): unknown {
  return hasCode(error, "damaged")
    ? new ArchiveError("damaged", `${error.message}; ${remedy}`, { cause: error })
    : error;
}

/**
 * Derives from a listing which records belong to an archive, and which moments they can restore.
 */

import { ArchiveError, hasCode } from "../archive-error.ts";
import { ceilingsAbove, emptyHead, type Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import {
  describeMoment,
  keyOf,
  keyPrefixOf,
  type Moment,
  notBefore,
  parseKey,
  type RecordName,
  type StreamHeader,
  splitBody,
} from "../format/records.ts";
import { partBytes } from "../format/stream-upload.ts";
import { Ownership } from "../ownership.ts";
import { defaultOutageLimitMs } from "../settings.ts";

/** An unbroken part of one generation's history. It begins with a snapshot. All lists are in ascending order. */
export type Span = {
  readonly generation: number;
  readonly snapshots: RecordName[];
  readonly segments: RecordName[];
  /** The first revision and the earliest time, which is that of a later record if a clock was set back. */
  from: Moment;
  to: Moment;
  /** The last index. */
  index: number;
};

/** A revision, a time in milliseconds since 1970, or null for the latest moment. */
export type Target = { readonly revision: number } | { readonly atMs: number } | null;

/** An archive at the time when it was listed. */
export type Catalog = {
  readonly objects: Objects;
  readonly ownership: Ownership;
  readonly head: Head;
  /** Why the head had to be derived from the records; otherwise null. */
  readonly headDamage: string | null;
  readonly records: readonly RecordName[];
  readonly spans: readonly Span[];
  /** The keys of all parts, if the latest snapshot has any. */
  readonly parts: readonly string[];
};

/** @throws ArchiveError, `out-of-span` if there is no archive */
export async function readCatalog(objects: Objects, signal: AbortSignal): Promise<Catalog> {
  const ownership = new Ownership(objects);
  const read = await objects
    .retrying(() => ownership.read(), signal)
    .catch((error: unknown) => {
      if (hasCode(error, "damaged")) return error;
      throw error;
    });
  const listed = await objects.retrying(() => listRecords(objects), signal);
  const head = read === null || read instanceof Error ? await deriveHead(objects, listed, signal) : read;
  if (head === null)
    throw read instanceof Error
      ? read
      : new ArchiveError("out-of-span", `there is no archive at ${objects.bucket.name}; check the URL`);
  const records = chainOf(listed, head);
  const headDamage = head === read ? null : ((read ?? objects.damaged("head", "is missing")) as Error);
  return {
    objects,
    ownership,
    head,
    headDamage: headDamage?.message ?? null,
    records,
    spans: spansOf(records),
    parts:
      head.snapshot.bytes < partBytes
        ? []
        : await objects.retrying(() => objects.bucket.list("parts"), signal),
  };
}

/** At least the records from a sequence number on. */
export async function listRecords(objects: Objects, fromSequence = 0): Promise<readonly RecordName[]> {
  const after = fromSequence > 0 ? keyPrefixOf(fromSequence) : undefined;
  return (await objects.bucket.list("log", after)).flatMap((key) => parseKey(key) ?? []);
}

/** The records that the head leads to. The others were uploaded by a writer that then failed to replace the head. */
export function chainOf(listed: readonly RecordName[], { last }: Head): readonly RecordName[] {
  const chain: RecordName[] = [];
  let wanted = last;
  for (const [sequence, rivals] of [...Map.groupBy(listed, (record) => record.sequence)].toReversed()) {
    if (sequence > wanted.sequence) continue;
    // Behind a deleted record there is no link. The digests still reveal a record of another history.
    const record = sequence === wanted.sequence ? rivals.find(({ id }) => id === wanted.id) : rivals.at(-1);
    if (record === undefined) continue;
    chain.push(record);
    wanted = { sequence: sequence - 1, id: record.previous };
  }
  return chain.toReversed();
}

export function spansOf(records: readonly RecordName[]): readonly Span[] {
  const spans: Span[] = [];
  // A segment's place is before its first entry, and after a snapshot with that index.
  const placeOf = ({ kind, first }: RecordName): number => (kind === "segment" ? first - 0.5 : first);
  for (const [generation, ofGeneration] of Map.groupBy(records, (record) => record.generation)) {
    const log = ofGeneration.filter(({ kind }) => kind !== "registry");
    let span: Span | null = null;
    /** The last segment that continues no span. It may contain the index of the next snapshot. */
    let unplaced: RecordName | null = null;
    for (const record of log.sort((one, other) => placeOf(one) - placeOf(other))) {
      if (record.kind === "segment") {
        if (span !== null && record.first <= span.index + 1) extend(span, record);
        else unplaced = record;
        continue;
      }
      if (span === null || record.index > span.index) {
        const from = momentOf(record);
        span = { generation, snapshots: [], segments: [], from, to: from, index: record.index };
        spans.push(span);
        if (unplaced !== null) extend(span, unplaced);
      }
      span.snapshots.push(record);
      reach(span, { revision: span.to.revision, atMs: record.atMs });
    }
    const registry = ofGeneration.findLast(({ kind }) => kind === "registry");
    if (span !== null && registry !== undefined && registry.index === span.index)
      span.to = { revision: span.to.revision, atMs: Math.max(span.to.atMs, registry.atMs) };
  }
  return spans;
}

function extend(span: Span, segment: RecordName): void {
  if (segment.index <= span.index) return;
  span.segments.push(segment);
  span.index = segment.index;
  reach(span, segment);
}

function reach(span: Span, { revision, atMs }: Moment): void {
  span.to = { revision: Math.max(span.to.revision, revision), atMs: notBefore(atMs, span.to.atMs) };
  span.from = { revision: span.from.revision, atMs: Math.min(span.from.atMs, span.to.atMs) };
}

function momentOf({ revision, atMs }: Moment): Moment {
  return { revision, atMs };
}

/** Whether the last span reaches the end of the archived log. */
export function isComplete({ spans, head: { tip } }: Pick<Catalog, "spans" | "head">): boolean {
  const last = spans.at(-1);
  return last?.index === tip.index && last.to.revision >= tip.revision;
}

/** The span that contains a target. @throws ArchiveError `out-of-span`, `damaged` */
export function findSpan(catalog: Catalog, target: Target): Span {
  const { spans, head, objects } = catalog;
  const { name } = objects.bucket;
  const last = spans.at(-1);
  if (last === undefined) throw new ArchiveError("damaged", `${name} has lost all its snapshots`);
  if (target === null) {
    if (isComplete(catalog)) return last;
    throw new ArchiveError(
      "damaged",
      `${name} should reach ${describeMoment(head.tip)}, but records are missing after ${describeMoment(last.to)}; restore with --to ${last.to.revision} to accept that loss`,
    );
  }
  const offsetOf = (moment: Moment): number =>
    "revision" in target ? target.revision - moment.revision : target.atMs - moment.atMs;
  const firstOf = ({ snapshots }: Span): Moment => snapshots[0] as RecordName;
  const reaching = spans.filter(({ to }) => offsetOf(to) <= 0);
  const found =
    reaching.findLast((span) => offsetOf(firstOf(span)) >= 0) ??
    reaching.findLast(({ from }) => offsetOf(from) >= 0) ??
    // A name has only its segment's last time, so the replay must search the marks after a clock was set back.
    reaching.find((span) => "atMs" in target && span.from.atMs < firstOf(span).atMs);
  if (found !== undefined) return found;
  const before = spans.findLast(({ from }) => offsetOf(from) >= 0);
  const after = spans.find(({ from }) => offsetOf(from) < 0);
  const wanted = "revision" in target ? `revision ${target.revision}` : new Date(target.atMs).toISOString();
  const where =
    before === undefined
      ? `begins at ${describeMoment((after ?? last).from)}; choose a later moment`
      : after === undefined
        ? `ends at ${describeMoment(before.to)}; leave --to out for the latest moment`
        : `has a gap from ${describeMoment(before.to)} to ${describeMoment(after.from)}; choose one of these`;
  throw new ArchiveError("out-of-span", `${name} cannot restore ${wanted}, because it ${where}`);
}

/** A substitute for a lost head. Its ceilings allow for ten restores that have left no record, and its owner may hold the default lease. */
async function deriveHead(
  objects: Objects,
  listed: readonly RecordName[],
  signal: AbortSignal,
): Promise<Head | null> {
  const last = listed.at(-1);
  const snapshot = listed.findLast(({ kind }) => kind === "snapshot");
  if (last === undefined || snapshot === undefined) return null;
  const { cluster, term } = splitBody<StreamHeader>(await objects.read(keyOf(snapshot), signal)).header;
  const head = { ...emptyHead(cluster), last: { sequence: last.sequence, id: last.id } };
  const chain = chainOf(listed, head);
  const span = spansOf(chain).at(-1);
  const segment = chain.findLast(({ kind }) => kind === "segment");
  // A segment beyond the last span shows that records are missing.
  const isBeyond = segment !== undefined && segment.revision > (span?.to.revision ?? 0);
  const { index = 0, to = snapshot } = isBeyond ? { index: segment.index, to: segment } : (span ?? {});
  const reserve = ceilingsAbove(0, 0, 0);
  return {
    ...head,
    leaseMs: defaultOutageLimitMs,
    generation: last.generation + 10,
    revisionCeiling: to.revision + 10 * reserve.revisionCeiling,
    termCeiling: term + 10 * reserve.termCeiling,
    tip: { cluster, index, term, fingerprint: null, ...momentOf(to) },
    fromMs: listed[0]?.atMs ?? 0,
  };
}

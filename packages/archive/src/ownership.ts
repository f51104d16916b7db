/**
 * One process's side of the ownership protocol, whose rules are in the README. Every read and write of the head goes through here.
 */

import { decodeText, encodeText } from "@quorate/foundation/bytes";
import { ArchiveError } from "./archive-error.ts";
import { ceilingsAbove, type Head, headKey, releasedLeaseMs } from "./format/head.ts";
import type { Objects } from "./format/objects.ts";
import { parseKey, type RecordName } from "./format/records.ts";

/** The number of former owners and of skipped ranges that the head remembers. */
const rememberedMax = 32;
/** This many failed reads in a row count as an outage of the bucket, if they take a third of the lease. */
const outageReads = 3;
/** A restore starts no higher, which leaves half of the safe integers for the writes that follow. */
const revisionMax = 2 ** 52;
/** The first write of the head follows a snapshot and a copy of the registry. */
const isAfterHead = ({ sequence }: RecordName): boolean => sequence > 2;

/** A cluster that is about to take an archive over. It may have uploaded its first snapshot, and release the head at once. */
export type Successor = Pick<Head, "cluster" | "members" | "place" | "leaseMs" | "deployment"> &
  Partial<Pick<Head, "isReleased" | "last" | "tip" | "snapshot" | "hasRegistry">> & {
    /** The revision up to which it has the former owner's writes. */
    readonly keptRevision: number;
  };

/**
 * For how long a claimant must see a head unchanged. The owner's lease is then over, and so is every lock that it has granted for less
 * than the lease.
 */
export function expiryMs({ isReleased, leaseMs }: Head): number {
  return isReleased ? 0 : 2 * leaseMs;
}

/** The records that continue a snapshot, without those that their owner has uploaded after its `lost` head. */
function restorable(listed: readonly RecordName[], lost: Head | null): readonly RecordName[] {
  const linked = new Map<string, RecordName>();
  for (const record of listed) {
    const isLater = record.generation === lost?.generation && record.sequence > lost.last.sequence;
    if ((record.kind === "snapshot" && !isLater) || linked.has(record.previous))
      linked.set(record.id, record);
  }
  return [...linked.values()];
}

export class Ownership {
  /** The head as last read or written; null if there is none; undefined if it must be read first. */
  head: Head | null | undefined = undefined;
  /** Until when this process's cluster may serve, on the monotonic clock. */
  servesUntilMs = Number.NEGATIVE_INFINITY;
  private readonly objects: Objects;
  /** The condition of the next write. */
  private etag: string | null = null;
  /** The first and the latest of an unbroken series of reads that have returned the same head. */
  private sameSinceMs = 0;
  private readAtMs = Number.NEGATIVE_INFINITY;
  private lastWriteId: string | undefined;
  /** When the bucket last responded, to a read or to a request between two reads. */
  private respondedAtMs = Number.NEGATIVE_INFINITY;
  /** The reads that have begun since the last successful one. */
  private attempts = 0;

  constructor(objects: Objects) {
    this.objects = objects;
  }

  /** For how long the head has been seen to stay the same. An outage of the bucket restarts the count, and a brief error suspends it. */
  get unchangedMs(): number {
    return this.head ? this.readAtMs - this.sameSinceMs : 0;
  }

  /** For how much longer this process's cluster may serve, in milliseconds. */
  get remainingMs(): number {
    return Math.max(0, this.servesUntilMs - this.objects.host.clock.now());
  }

  /** Whether a node may claim the head by itself, after giving way to others for `delayMs`. */
  isExpired(delayMs = 0): boolean {
    const head = this.head ?? null;
    return head !== null && head.leaseMs > 0 && this.unchangedMs >= expiryMs(head) + delayMs;
  }

  /**
   * Continues the count of another node, which has reported before this call that it has seen the version `writeId` for `unchangedMs`. The
   * count stops at the expiry, so that the delays for better survivors still apply.
   */
  noteUnchanged(writeId: string, unchangedMs: number): void {
    const { head } = this;
    if (head?.writeId !== writeId) return;
    const sinceMs = this.objects.host.clock.now() - Math.min(unchangedMs, expiryMs(head));
    this.sameSinceMs = Math.min(this.sameSinceMs, sinceMs);
  }

  /** Sets the count back to `unchangedMs` as of now, unless it is lower. */
  limitUnchanged(unchangedMs: number): void {
    this.respondedAtMs = this.objects.host.clock.now();
    this.sameSinceMs = Math.max(this.sameSinceMs, this.respondedAtMs - unchangedMs);
  }

  /** Call after another request, so that its duration is not taken for a pause of this process, unless it exceeds the lease. */
  noteResponse(): void {
    const nowMs = this.objects.host.clock.now();
    if (nowMs - this.respondedAtMs <= (this.head?.leaseMs ?? 0)) this.respondedAtMs = nowMs;
  }

  /** `hadHead` tells from the records whether a missing head was lost. @throws ArchiveError */
  async read(
    hadHead = (listed: readonly RecordName[]) =>
      listed.some((one) => one.kind === "segment" || isAfterHead(one)),
  ): Promise<Head | null> {
    const { objects, head: before } = this;
    const failures = this.attempts++;
    this.head = undefined;
    let stored = await objects.bucket.get(headKey);
    const listed =
      stored === null ? (await objects.bucket.list("log")).flatMap((key) => parseKey(key) ?? []) : [];
    if (hadHead(listed)) {
      // It may have been created since the first request.
      stored = await objects.bucket.get(headKey);
      this.etag = null;
      if (stored === null)
        throw objects.damaged(
          headKey,
          "is missing; put its last version back, run quorate archive restore, or choose another prefix",
        );
    }
    this.etag = stored?.etag ?? null;
    const head = stored && (JSON.parse(decodeText(objects.decode(headKey, stored.bytes)) ?? "") as Head);
    const nowMs = objects.host.clock.now();
    // After a pause of this process, the owner may have been unable to write for most of the time.
    const gapMs = nowMs - this.respondedAtMs;
    const hadError = before === undefined;
    const leaseMs = head?.leaseMs ?? 0;
    const isInterrupted = hadError ? failures >= outageReads && gapMs > leaseMs / 3 : gapMs > leaseMs;
    if (head === null || head.writeId !== this.lastWriteId || isInterrupted) this.sameSinceMs = nowMs;
    else if (hadError) this.sameSinceMs += gapMs;
    this.attempts = 0;
    this.respondedAtMs = nowMs;
    this.lastWriteId = head?.writeId;
    this.readAtMs = nowMs;
    this.head = head;
    return head;
  }

  /**
   * Reads the head, and lets `cluster` serve for `leaseMs` if no node may take the archive over by itself: the head is its own and has
   * no lease, or there is no head and `mayServeWithoutHead` is set. The owner has the data, so it takes a bucket for empty if that holds
   * only what it has uploaded after somebody emptied it. `known` is the last head that it has continued.
   */
  async readAsOwner(
    cluster: string,
    leaseMs: number,
    mayServeWithoutHead: boolean,
    known: Head | null = null,
  ): Promise<Head | null> {
    const startMs = this.objects.host.clock.now();
    const head = await this.read((listed) => restorable(listed, known).some(isAfterHead));
    if (head === null ? mayServeWithoutHead : head.cluster === cluster && head.leaseMs === 0)
      this.extend(startMs + leaseMs);
    return head;
  }

  /**
   * Replaces the head if nobody else has since it was read. After a rejection or an error, it must be read again.
   * @throws ArchiveError; the write may still take effect
   */
  async write(next: Head): Promise<boolean> {
    const { objects } = this;
    // Reading a head without a lease gives one to the owner's next process, and a release that arrived late would not end it.
    const isReleased = next.isReleased && (this.head?.leaseMs ?? 0) > 0;
    const head = { ...next, isReleased, writeId: objects.newId() };
    if (head.isReleased) this.servesUntilMs = Number.NEGATIVE_INFINITY;
    this.head = undefined;
    const body = objects.encode(headKey, [encodeText(JSON.stringify(head))]);
    const etag = await objects.bucket.put(headKey, body, this.etag);
    if (etag === null) return false;
    this.etag = etag;
    this.lastWriteId = head.writeId;
    this.head = head;
    this.readAtMs = objects.host.clock.now();
    this.sameSinceMs = this.readAtMs;
    this.respondedAtMs = this.readAtMs;
    return true;
  }

  /** Like {@link write}. If the archive holds the owner's data, the owner may then serve for `leaseMs` from the start of the call. */
  async renew(next: Head, leaseMs: number): Promise<boolean> {
    const startMs = this.objects.host.clock.now();
    const isWritten = await this.write(next);
    if (isWritten && !next.isReleased && next.tip.cluster === next.cluster) this.extend(startMs + leaseMs);
    return isWritten;
  }

  /** Takes a lease that the leader has passed on. */
  extend(untilMs: number): void {
    this.servesUntilMs = Math.max(this.servesUntilMs, untilMs);
  }

  /**
   * Begins the next generation, if `head` is still the head. The successor must start at its ceilings.
   * @throws ArchiveError; the claim may still take effect
   */
  async claim(head: Head, { keptRevision, isReleased = false, ...successor }: Successor): Promise<boolean> {
    const { revisionCeiling, termCeiling } = head;
    if (revisionCeiling > revisionMax)
      throw new ArchiveError(
        "out-of-span",
        `${this.objects.bucket.name} has used up its revisions; restore it as an export, and import that into a new cluster`,
      );
    const earlier = head.skipped.filter(([, end]) => end <= keptRevision);
    const isWritten = await this.write({
      ...head,
      ...successor,
      ...ceilingsAbove(revisionCeiling, termCeiling, isReleased ? releasedLeaseMs : successor.leaseMs),
      generation: head.generation + 1,
      former: [...head.former, head.cluster].slice(-rememberedMax),
      skipped: [...earlier, [keptRevision, revisionCeiling] as const].slice(-rememberedMax),
      isReleased,
    }).catch((error: unknown) => {
      if (error instanceof ArchiveError && error.code === "unreachable") return error;
      throw error;
    });
    if (isWritten === true) return true;
    // The response may have been lost, or a proxy may have repeated the request.
    const found = await this.objects.retrying(() => this.read(), new AbortController().signal);
    if (found?.cluster === successor.cluster || (isReleased && found?.former.includes(successor.cluster)))
      return true;
    if (isWritten instanceof ArchiveError && found?.writeId === head.writeId) throw isWritten;
    return false;
  }
}

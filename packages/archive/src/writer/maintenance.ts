/**
 * The leader's listings of the archive, which delete what has expired and notice what somebody else has deleted or damaged.
 */

import { toError } from "@quorate/foundation";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import { listRecords } from "../reader/catalog.ts";
import { findDamage, hasLatest, hasParts, hasRecords, latestRecords } from "../reader/completeness.ts";
import { deleteExpired } from "./retention.ts";

/** A listing costs as much as a write. */
const everyMs = 6 * 3_600_000;
const retryMs = 60_000;
/** While the archive grows, its latest moment is checked this often. A slow listing, as of a large directory, prolongs the pause. */
const checkEveryMs = 60_000;
const restPerCheck = 100;
/** Writes cause a daily snapshot, which ends the dependence on older objects. An idle archive is downloaded as often instead. */
const readEveryMs = 24 * 3_600_000;

export class Maintenance {
  /** The time of the oldest snapshot after the last deletion; 0 before it. */
  fromMs = 0;
  /** The ID of a latest snapshot from which the end of the archive cannot be reached. */
  brokenAfter: string | null = null;
  private readonly objects: Objects;
  private readonly retentionMs: number;
  private readonly onEnd: (hasLoss: boolean) => void;
  private running: AbortController | null = null;
  private error: Error | null = null;
  private startedAtMs = Number.NEGATIVE_INFINITY;
  /** Whether the last run began before the members had reported their retention. */
  private isDeletionPostponed = false;
  private restMs = 0;
  private readAtMs = Number.NEGATIVE_INFINITY;
  private checkedAtMs = Number.NEGATIVE_INFINITY;
  /** The wall clock minus the monotonic clock, at the previous start. */
  private offsetMs: number;

  constructor(objects: Objects, retentionMs: number, onEnd: (hasLoss: boolean) => void) {
    this.objects = objects;
    this.retentionMs = retentionMs;
    this.onEnd = onEnd;
    this.offsetMs = objects.host.wallNow() - objects.host.clock.now();
  }

  /** `agreedMs` is the retention that applies to the cluster; null if nothing may be deleted yet. */
  startIfDue(head: Head, agreedMs: number | null = this.retentionMs): void {
    const { clock, wallNow } = this.objects.host;
    const nowMs = clock.now();
    const offsetMs = wallNow() - nowMs;
    const retentionMs = agreedMs ?? Number.POSITIVE_INFINITY;
    // A clock that has jumped ahead since the previous start must not expire anything yet.
    const keptFromMs = nowMs + Math.min(offsetMs, this.offsetMs) - retentionMs;
    const mayHaveExpired = head.fromMs < Math.min(keptFromMs, head.snapshot.atMs);
    const pauseMs = mayHaveExpired ? Math.min(everyMs, retentionMs / 4) : everyMs;
    const isDue = nowMs - this.startedAtMs >= pauseMs || (mayHaveExpired && this.isDeletionPostponed);
    if (this.running !== null || !isDue) return;
    this.isDeletionPostponed = agreedMs === null;
    const running = new AbortController();
    this.running = running;
    this.startedAtMs = nowMs;
    this.checkedAtMs = nowMs;
    this.offsetMs = offsetMs;
    void this.run(head, mayHaveExpired ? keptFromMs : null, running.signal)
      .catch((error: unknown) => {
        // The uploads report an outage.
        if (running.signal.aborted || hasCode(error, "unreachable"))
          this.startedAtMs -= Math.max(0, pauseMs - retryMs);
        else this.error = toError(error);
      })
      .then(() => {
        this.running = null;
        this.onEnd(this.brokenAfter === head.snapshot.id);
      });
  }

  /** Looks for missing objects in the background, if that is due. */
  checkIfDue(head: Head): void {
    if (this.objects.host.clock.now() - this.checkedAtMs >= Math.max(checkEveryMs, this.restMs))
      void this.check(head);
  }

  /** Looks for missing objects among those of the latest moment. Never rejects. */
  async check(head: Head): Promise<void> {
    if (this.brokenAfter === head.snapshot.id) return;
    const { clock } = this.objects.host;
    this.checkedAtMs = clock.now();
    try {
      const isWhole = await hasLatest(this.objects, head);
      this.restMs = restPerCheck * (clock.now() - this.checkedAtMs);
      if (isWhole) return;
      this.error = this.noteLoss(head);
      this.onEnd(true);
    } catch (error) {
      // The uploads report an outage.
      if (!hasCode(error, "unreachable")) this.error = toError(error);
    }
  }

  /** Downloads the objects of the latest moment to find one that a restore could not use, until the signal is aborted. Never rejects. */
  async readBack(head: Head, signal: AbortSignal): Promise<void> {
    const { objects } = this;
    const listed = await objects.retrying(() => listRecords(objects), signal).catch(() => null);
    if (listed === null) return;
    const isUsable =
      hasRecords(head, listed) &&
      (await findDamage(objects, latestRecords(head, listed), signal).then(
        (damage) => damage === null,
        (error: unknown) => signal.aborted || hasCode(error, "unreachable"),
      ));
    if (isUsable) return;
    this.brokenAfter = head.snapshot.id;
    this.onEnd(true);
  }

  /** The error of the last run, once. */
  takeError(): Error | null {
    const { error } = this;
    this.error = null;
    return error;
  }

  abort(): void {
    this.running?.abort();
  }

  private async run(head: Head, keptFromMs: number | null, signal: AbortSignal): Promise<void> {
    const { objects } = this;
    const listed = await objects.retrying(() => listRecords(objects), signal);
    const parts = await objects.retrying(() => objects.bucket.list("parts"), signal);
    if (!hasParts(head, parts) || !hasRecords(head, listed)) throw this.noteLoss(head);
    if (keptFromMs !== null)
      this.fromMs = await deleteExpired(objects, head, { listed, parts }, keptFromMs, signal);
    if (!this.isReadDue(head)) return;
    // A download that fails waits for the next regular run, so that a large one is not repeated every minute.
    this.readAtMs = this.startedAtMs - readEveryMs + everyMs;
    const damage = await findDamage(objects, latestRecords(head, listed), signal);
    this.readAtMs = this.startedAtMs;
    if (damage === null) return;
    this.brokenAfter = head.snapshot.id;
    throw new ArchiveError("damaged", `${damage.message}; a new snapshot is uploaded`);
  }

  private isReadDue({ tip, snapshot }: Head): boolean {
    const { clock, wallNow } = this.objects.host;
    return (
      tip.revision === snapshot.revision &&
      this.objects.hasSecrets(snapshot.secretIds) &&
      Math.min(wallNow() - snapshot.atMs, clock.now() - this.readAtMs) >= readEveryMs
    );
  }

  private noteLoss(head: Head): ArchiveError {
    this.brokenAfter = head.snapshot.id;
    return new ArchiveError(
      "damaged",
      `objects are missing from ${this.objects.bucket.name}, so a new snapshot is uploaded; remove whatever has deleted them, such as a lifecycle rule`,
    );
  }
}

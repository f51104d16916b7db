/**
 * What is archived, as every member knows it, and the callers that wait for more.
 */

import { definiteError, type LogAccess } from "@quorate/member";
import type { Head } from "../format/head.ts";
import { keptAfter } from "../log-position.ts";
import type { Marks } from "./marks.ts";
import { isOwn } from "./uploader.ts";

/** The leader derives it from the head, and passes it to the other members. */
export type Archived = Pick<Head, "skipped"> & {
  readonly index: number;
  readonly revision: number;
  readonly atMs: number;
  /** The keys of encrypted values that no moment of the archive needs. */
  readonly freeKeys: readonly string[];
  /** The secrets that a restore of the latest moment needs. Absent: unknown. */
  readonly secretIds?: readonly string[] | undefined;
};

/** Users, roles and leases change no revision, so a caller may wait for an index of the log too. */
export type Wanted = { readonly revision: number; readonly index: number };

type Waiter = Wanted & { readonly settle: (error: Error | null) => void };

/** Of a head that the member's cluster owns. */
export function archivedBy(head: Head): Archived {
  const { index, revision, atMs } = isOwn(head) ? head.tip : { index: 0, revision: 0, atMs: head.tip.atMs };
  const freeKeys = head.valueKeys
    .filter(([, untilMs]) => untilMs !== null && untilMs < head.fromMs)
    .map(([id]) => id);
  return { index, revision, atMs, skipped: head.skipped, freeKeys, secretIds: head.snapshot.secretIds };
}

export class Progress {
  archived: Archived = { index: 0, revision: 0, atMs: 0, skipped: [], freeKeys: [] };
  private readonly waiters = new Set<Waiter>();
  private readonly marks: Marks;
  private readonly log: LogAccess;
  /** What other members wait for. */
  private requested = { revision: 0, index: 0 };

  constructor(marks: Marks, log: LogAccess) {
    this.marks = marks;
    this.log = log;
  }

  /** Whether a caller, here or at another member, waits for more than is archived. */
  get isAwaited(): boolean {
    return this.waiters.size > 0 || !this.covers(this.requested);
  }

  /** The most that the callers at this member wait for; zeros if there are none. */
  get wanted(): Wanted {
    return [...this.waiters].reduce(later, { revision: 0, index: 0 });
  }

  covers({ revision, index }: Wanted): boolean {
    return revision <= this.archived.revision && index <= this.archived.index;
  }

  request(wanted: Wanted): void {
    this.requested = later(this.requested, wanted);
  }

  /** Lets the member forget what is archived, and settles the callers that waited for it. */
  note(archived: Archived): void {
    this.marks.noteArchived(archived.index, archived.atMs);
    this.log.keepAfter(keptAfter(this.marks.archivedIndex));
    // A former leader may report an earlier state.
    if (archived.index < this.archived.index) return;
    this.archived = archived;
    for (const waiter of this.waiters) this.check(waiter);
  }

  /** Resolves when both are archived. @throws MemberError `aborted`, `stopped`; `invalid` if a restore has skipped it */
  waitFor({ revision, index }: Wanted, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const abort = (): void =>
        waiter.settle(definiteError("aborted", `revision ${revision} is not archived yet`));
      const waiter: Waiter = {
        revision,
        index,
        settle: (error) => {
          this.waiters.delete(waiter);
          signal.removeEventListener("abort", abort);
          if (error === null) resolve();
          else reject(error);
        },
      };
      this.waiters.add(waiter);
      signal.addEventListener("abort", abort);
      if (signal.aborted) abort();
      else this.check(waiter);
    });
  }

  stop(): void {
    for (const { settle } of this.waiters) settle(definiteError("stopped", "this member is stopping"));
  }

  private check({ revision, index, settle }: Waiter): void {
    const range = this.archived.skipped.find(([kept, end]) => revision > kept && revision < end);
    if (range !== undefined)
      settle(
        definiteError(
          "invalid",
          `revision ${revision} may be lost: the cluster was restored to revision ${range[0]}`,
        ),
      );
    else if (this.covers({ revision, index })) settle(null);
  }
}

function later(one: Wanted, other: Wanted): Wanted {
  return { revision: Math.max(one.revision, other.revision), index: Math.max(one.index, other.index) };
}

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
};

type Waiter = { readonly revision: number; readonly settle: (error: Error | null) => void };

/** Of a head that the member's cluster owns. */
export function archivedBy(head: Head): Archived {
  const { index, revision, atMs } = isOwn(head) ? head.tip : { index: 0, revision: 0, atMs: head.tip.atMs };
  const freeKeys = head.valueKeys
    .filter(([, untilMs]) => untilMs !== null && untilMs < head.fromMs)
    .map(([id]) => id);
  return { index, revision, atMs, skipped: head.skipped, freeKeys };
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
    const { requested, archived } = this;
    return (
      Math.max(this.wantedRevision, requested.revision) > archived.revision ||
      requested.index > archived.index
    );
  }

  /** The highest revision that a caller waits for; 0 if none does. */
  get wantedRevision(): number {
    let wanted = 0;
    for (const { revision } of this.waiters) wanted = Math.max(wanted, revision);
    return wanted;
  }

  request(revision: number, index: number): void {
    const { requested } = this;
    this.requested = {
      revision: Math.max(requested.revision, revision),
      index: Math.max(requested.index, index),
    };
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

  /** Resolves when the revision is archived. @throws MemberError `aborted`, `stopped`; `invalid` if a restore has skipped it */
  waitFor(revision: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const abort = (): void =>
        waiter.settle(definiteError("aborted", `revision ${revision} is not archived yet`));
      const waiter: Waiter = {
        revision,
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

  private check({ revision, settle }: Waiter): void {
    const range = this.archived.skipped.find(([kept, end]) => revision > kept && revision < end);
    if (range !== undefined)
      settle(
        definiteError(
          "invalid",
          `revision ${revision} may be lost: the cluster was restored to revision ${range[0]}`,
        ),
      );
    else if (revision <= this.archived.revision) settle(null);
  }
}

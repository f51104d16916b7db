/**
 * What is archived, as every member knows it, and the callers that wait for more.
 */

import { definiteError } from "@quorate/member";
import type { Head } from "../format/head.ts";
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

  /** The highest revision that a caller waits for; 0 if none does. */
  get wantedRevision(): number {
    let wanted = 0;
    for (const { revision } of this.waiters) wanted = Math.max(wanted, revision);
    return wanted;
  }

  note(archived: Archived): void {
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

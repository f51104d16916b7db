/**
 * Delays stale reads after a start until the state is at least as recent as this member is known to have had it.
 *
 * The state machine starts from its last snapshot or commit, and the log is replayed in slices. An earlier read would
 * miss writes that this member has acknowledged, and on a joining member it would find nothing at all.
 */

import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import type { LoopContext } from "./context.ts";
import type { PendingRead } from "./waiters.ts";

/** The recovery of one member. */
export class Recovery {
  private readonly loop: LoopContext;
  private readonly commitAtStart: number;
  private readonly lastIndexAtStart: number;
  private held: PendingRead[] = [];
  private hasEnded = false;

  constructor(loop: LoopContext) {
    this.loop = loop;
    const { commit, lastIndex } = loop.node.status();
    this.commitAtStart = commit;
    this.lastIndexAtStart = lastIndex;
    this.release();
  }

  /** Whether stale reads are served. Stays true once it is. */
  get isDone(): boolean {
    return this.hasEnded;
  }

  /** Holds a read. @throws MemberError `too-many-requests` at the bound */
  hold(read: PendingRead): void {
    const { readsMax } = this.loop.limits;
    if (this.held.length >= readsMax)
      throw definiteError(
        "too-many-requests",
        `${readsMax} reads are waiting for this member to catch up; try again later`,
      );
    this.held.push(read);
  }

  /** Runs the held reads if enough has been applied. */
  release(): void {
    if (this.hasEnded) return;
    const { id, node, replica } = this.loop;
    // A joining member is in its own roster once it has applied everything up to its addition.
    if (replica.applied < this.commitAtStart || replica.roster.get(id) === undefined) return;
    // The commit index has no sync of its own. A sole voter can commit the rest of its log alone.
    const { voters, votersOutgoing } = node.config;
    const isSoleVoter = [...voters, ...votersOutgoing].every((voter) => voter === id);
    if (isSoleVoter && replica.applied < this.lastIndexAtStart) return;
    this.hasEnded = true;
    for (const read of this.held.splice(0)) read.run();
  }

  /** Rejects the reads whose deadline has passed. */
  expire(nowMs: number): void {
    if (this.held.length === 0) return;
    const { held } = this;
    this.held = held.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const read of held) {
      if (read.deadlineMs > nowMs) continue;
      read.reject(
        definiteError(
          "timeout",
          "this member has not caught up since its start; try again, or use another member",
        ),
      );
    }
  }

  rejectAll(makeError: () => MemberError): void {
    for (const read of this.held.splice(0)) read.reject(makeError());
  }
}

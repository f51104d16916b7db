/**
 * The time that a member puts into its commands, checked against the clocks of the other members.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { clockSkewMsMax, majorityTimeMs } from "@quorate/machine";
import type { Member } from "../member.ts";

/** The offsets are read again after this time, and when the wall clock has jumped by as much. */
const checkEveryMs = 1000;

/** See the top of this file. */
export class CommandClock {
  private readonly member: Pick<Member<unknown>, "id" | "status">;
  private readonly wallNow: () => number;
  private checkedWallMs = Number.NEGATIVE_INFINITY;
  /** How far the majority's clocks are ahead of this member's. */
  private offsetMs = 0;

  constructor(member: Pick<Member<unknown>, "id" | "status">, wallNow: () => number) {
    this.member = member;
    this.wallNow = wallNow;
  }

  /**
   * Milliseconds since 1970. A slow clock is raised to the majority's, or the IDs of its commands would expire early.
   * @throws MemberError `refused` if this member's clock is far ahead
   */
  stampMs(): number {
    const wallMs = this.wallNow();
    if (Math.abs(wallMs - this.checkedWallMs) >= checkEveryMs) {
      const { id } = this.member;
      const offsets = this.member
        .status()
        .peers.flatMap((peer) => (peer.id === id ? [] : (peer.clockOffsetMs ?? [])));
      this.offsetMs = majorityTimeMs([0, ...offsets]);
      this.checkedWallMs = wallMs;
    }
    if (this.offsetMs < -clockSkewMsMax)
      throw definiteError(
        "refused",
        `this member's clock is ${Math.round(-this.offsetMs / 1000)} s ahead of the other members; synchronize the clocks`,
      );
    return Math.max(1, Math.floor(this.offsetMs > clockSkewMsMax ? wallMs + this.offsetMs : wallMs));
  }
}

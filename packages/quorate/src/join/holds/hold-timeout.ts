/**
 * A successor cluster may not know what a process without data holds. So when no member serves it, its holds end well within the grace period.
 * The founders of an empty store wait for no process that the name omits, so such a process ends its holds as soon as it reaches no member.
 */

import type { Clock } from "@quorate/foundation";
import type { Prospects } from "@quorate/member";
import type { ClusterStatus } from "../protocol/cluster-status.ts";

export class HoldTimeout {
  /** As last reported by a member. */
  terms: Prospects["terms"];
  private readonly clock: Clock;
  private readonly publish: (status: ClusterStatus) => void;
  private readonly mayBeOverlooked: boolean;
  private areAllTemporary = false;
  private endHolds = (): void => undefined;
  /** Set while no member serves this process. */
  private cancelTimer: (() => void) | null = null;

  /** `mayBeOverlooked`: the name does not list this process, and no archive keeps its holds. */
  constructor(clock: Clock, publish: (status: ClusterStatus) => void, mayBeOverlooked = false) {
    this.mayBeOverlooked = mayBeOverlooked;
    this.clock = clock;
    this.publish = publish;
  }

  /** Call with every status. */
  note(status: ClusterStatus): void {
    const { state, role, members, holds } = status;
    if (members.length > 0 && holds !== undefined) this.terms = holds.terms;
    this.endHolds = () => this.publish({ ...status, holds: { ...holds, hasLapsed: true } });
    if (members.length > 0) this.areAllTemporary = members.every(({ isTemporary }) => isTemporary);
    if (members.length === 0 && this.mayBeOverlooked && this.areAllTemporary) this.endHolds();
    else if (state !== "unavailable" || role !== "client" || this.terms === undefined) this.cancel();
    else this.cancelTimer ??= this.clock.setTimer(() => this.endHolds(), (3 * this.terms.graceMs) / 7);
  }

  cancel(): void {
    this.cancelTimer?.();
    this.cancelTimer = null;
  }
}

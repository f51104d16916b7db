/**
 * Enforces a member's quota when it is smaller than the others', whose writes arrive through the log unchecked. When
 * they exceed it, the member raises its NOSPACE alarm, so that all members stop writing before its disk is full.
 */

import type { MemberClock } from "@quorate/member";
import { AlarmAction, AlarmType, type Store, type StoreEvent, systemPrincipal } from "@quorate/store";
import type { StoreMember } from "./store-member.ts";

/** Watches the quota of one member. */
export class QuotaWatch {
  private readonly storeMember: StoreMember;
  private readonly store: Store;
  private readonly clock: MemberClock;
  private lookedAtRevision: number;
  private isRaising = false;

  constructor(storeMember: StoreMember, clock: MemberClock) {
    this.storeMember = storeMember;
    this.store = storeMember.store;
    this.clock = clock;
    this.lookedAtRevision = this.store.revision;
  }

  /** Called inside the store, so it only records the event. */
  note(event: StoreEvent): void {
    // Without new writes, a disarmed alarm stays disarmed.
    if (event.kind !== "flushed" || this.store.revision === this.lookedAtRevision) return;
    this.lookedAtRevision = this.store.revision;
    if (this.isRaising || !this.store.isOverQuota) return;
    if (this.store.alarms.some(({ alarm }) => alarm === AlarmType.noSpace)) return;
    this.isRaising = true;
    this.clock.defer(() => this.raise());
  }

  private raise(): void {
    const memberId = BigInt(this.storeMember.member.id);
    const alarm = {
      kind: "alarm",
      action: AlarmAction.activate,
      memberId,
      alarm: AlarmType.noSpace,
    } as const;
    this.storeMember
      .execute(alarm, { principal: systemPrincipal })
      // Without a quorum there is no alarm; the next write that is stored tries again.
      .catch(() => undefined)
      .finally(() => {
        this.isRaising = false;
      });
  }
}

/**
 * Holds writes back while a volume is short of room, and rejects them when only its reserve is left. The member first gives up what it
 * can, so a load that fits is only slowed down.
 */

import { pause } from "@quorate/foundation";
import type { Member, MemberClock } from "@quorate/member";
import type { Outcome } from "@quorate/store";

type Room = Member<Outcome>["room"];

/** How often a waiting write looks for room. */
const checkEveryMs = 10;

/** The gate of one member. */
export class RoomGate {
  private readonly room: Room;
  private readonly clock: MemberClock;
  /** The bytes of the writes that have passed, and are not applied yet. */
  private passedBytes = 0;
  /** Resolves when the latest write has passed or was rejected; null if none waits. */
  private tail: Promise<unknown> | null = null;

  constructor(room: Room, clock: MemberClock) {
    this.room = room;
    this.clock = clock;
  }

  /** Whether a write needs no {@link pass}. */
  get isOpen(): boolean {
    return this.tail === null && this.room.isAmple;
  }

  /** Calls `propose` when `bytes` fit, in the order of the calls. Resolves to `no-space` if they do not fit within the time. */
  async pass(bytes: number, timeoutMs: number, propose: () => Promise<Outcome>): Promise<Outcome> {
    const endMs = this.clock.now() + timeoutMs;
    const turn = Promise.withResolvers<void>();
    const earlier = this.tail;
    this.tail = turn.promise;
    let outcome: Promise<Outcome>;
    try {
      if (earlier !== null) await earlier;
      const mayPass = bytes === 0 || this.fits(bytes) || (await this.untilRoom(bytes, endMs));
      if (!mayPass) return { ok: false, code: "no-space" };
      outcome = propose();
      this.passedBytes += bytes;
    } finally {
      if (this.tail === turn.promise) this.tail = null;
      turn.resolve();
    }
    return outcome.finally(() => (this.passedBytes -= bytes));
  }

  private fits(bytes: number): boolean {
    return this.room.fits(bytes, this.passedBytes) && this.room.levelForWrites === "enough";
  }

  private async untilRoom(bytes: number, endMs: number): Promise<boolean> {
    const { room, clock } = this;
    const search = { isOver: false };
    const fitsAlone = (): boolean => room.fits(bytes, 0);
    for (; !this.fits(bytes); await pause(clock, checkEveryMs)) {
      if (search.isOver || room.levelForWrites === "full" || clock.now() >= endMs) return false;
      if (this.passedBytes === 0 && !fitsAlone())
        void room.shrink(fitsAlone).then((isFinal) => (search.isOver ||= isFinal));
    }
    return true;
  }
}

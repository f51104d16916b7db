/**
 * Stamps commands with the time. A machine's clock never goes back, so one stamp far ahead would expire everything for good. A member
 * therefore stamps only after a majority of the voters has confirmed its clock, and asks again when that clock has jumped.
 */

import { ByteWriter } from "@quorate/bytes";
import { ByteReader } from "@quorate/bytes/record-reader";
import { definiteError } from "@quorate/foundation/member-error";
import { clockSkewMsMax, majorityTimeMs } from "@quorate/machine";
import type { Host } from "../host.ts";
import type { Member } from "../member.ts";

/** So much may the wall clock drift from the monotonic one without a new check. */
const jumpMsMax = 1000;
const responseMs = 1000;

export class ClockCheck {
  private readonly member: Member<unknown>;
  private readonly host: Host;
  /** The wall time minus the monotonic time, as confirmed. */
  private offsetMs = Number.NEGATIVE_INFINITY;
  /** Raises a slow clock to the majority's, or the IDs of its commands would expire early. */
  private correctionMs = 0;
  private checking: Promise<void> | null = null;

  constructor(member: Member<unknown>, host: Host) {
    this.member = member;
    this.host = host;
    member.onRequest(async () => new ByteWriter().varint(Math.floor(host.wallNow())).copy());
  }

  /** The time in milliseconds since 1970. @throws MemberError `refused` if it is far ahead; `unreachable`; always definite */
  async stamp(): Promise<number> {
    for (;;) {
      const nowMs = this.host.wallNow();
      const offsetMs = nowMs - this.host.clock.now();
      if (Math.abs(offsetMs - this.offsetMs) <= jumpMsMax) return Math.floor(nowMs + this.correctionMs);
      await (this.checking ??= this.check(offsetMs).finally(() => (this.checking = null)));
    }
  }

  private async check(offsetMs: number): Promise<void> {
    const { member, host } = this;
    const voters = member.history().at(-1)?.config.voters ?? [];
    const sentAtMs = offsetMs + host.clock.now();
    /** How far each voter that has responded is ahead. */
    const leadsMs: number[] = [];
    const isMajority = (holds: (leadMs: number) => boolean): boolean =>
      2 * leadsMs.filter(holds).length > voters.length;
    const { promise: agreed, resolve } = Promise.withResolvers<void>();
    const polls = voters.map(async (id) => {
      const response = await member.request(id, new Uint8Array(0), responseMs);
      leadsMs.push(new ByteReader(response).varint() - sentAtMs);
      if (isMajority((leadMs) => Math.abs(leadMs) <= clockSkewMsMax)) resolve();
    });
    await Promise.race([agreed, Promise.allSettled(polls)]);
    if (!isMajority(() => true))
      throw definiteError("unreachable", "a majority of the voters does not respond; try again later");
    if (!isMajority((leadMs) => leadMs >= -clockSkewMsMax))
      throw definiteError(
        "refused",
        `this member's clock is ${Math.round(-Math.min(...leadsMs) / 1000)} s ahead of other voters; synchronize the clocks`,
      );
    const majorityMs = majorityTimeMs(leadsMs);
    this.correctionMs = majorityMs > clockSkewMsMax ? majorityMs : 0;
    this.offsetMs = offsetMs;
  }
}

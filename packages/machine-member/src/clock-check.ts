/**
 * Stamps commands with the time. A machine's clock never goes back, so one stamp far ahead would expire everything for good. A member
 * therefore stamps only after a majority of the voters has confirmed its clock, and asks again when that clock has jumped.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { definiteError } from "@quorate/foundation/member-error";
import { ByteReader } from "@quorate/foundation/record-reader";
import { clockSkewMsMax, majorityTimeMs } from "@quorate/machine";
import type { Member } from "@quorate/member";
import type { Host } from "@quorate/member/node";

/** So much may the wall clock drift from the monotonic one without a new check. */
const jumpMsMax = 1000;
const responseMs = 1000;

/** Among a typed machine's requests, this kind is for the clock. */
const clockRequestKind = 5;

export class ClockCheck {
  private readonly member: Member<unknown>;
  private readonly host: Pick<Host, "clock" | "wallNow">;
  /** The wall time minus the monotonic time, as confirmed. */
  private offsetMs = Number.NEGATIVE_INFINITY;
  /** Raises a slow clock to the majority's, or the IDs of its commands would expire early. */
  private correctionMs = 0;
  private checking: Promise<void> | null = null;

  /** Takes the member's handler for application requests, and passes those of another kind to `respond`. */
  constructor(
    member: Member<unknown>,
    host: Pick<Host, "clock" | "wallNow">,
    respond?: (request: Uint8Array) => Promise<Uint8Array>,
  ) {
    this.member = member;
    this.host = host;
    // The first number is unused. Peers read the time from the second.
    member.onRequest(async (_, request) =>
      respond === undefined || request[0] === clockRequestKind
        ? new ByteWriter().varint(0).varint(Math.floor(host.wallNow())).copy()
        : respond(request),
    );
  }

  /** The time in milliseconds since 1970; null unless the clock is confirmed. */
  confirmedMs(nowMs = this.host.wallNow()): number | null {
    const hasJumped = Math.abs(nowMs - this.host.clock.now() - this.offsetMs) > jumpMsMax;
    return hasJumped ? null : Math.max(1, Math.floor(nowMs + this.correctionMs));
  }

  /** The time in milliseconds since 1970. @throws MemberError `refused` if it is far ahead; `unreachable`; always definite */
  async stamp(): Promise<number> {
    for (;;) {
      const nowMs = this.host.wallNow();
      const offsetMs = nowMs - this.host.clock.now();
      const stampMs = this.confirmedMs(nowMs);
      if (stampMs !== null) return stampMs;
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
      const response = new ByteReader(
        await member.request(id, Uint8Array.of(clockRequestKind, 0), responseMs),
      );
      response.varint();
      leadsMs.push(response.varint() - sentAtMs);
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

/**
 * Holds a member's commands back while the voters confirm its clock.
 */

import { pause } from "@quorate/foundation";
import { definiteError, MemberError } from "@quorate/foundation/member-error";
import type { CallOptions, Member, MemberClock } from "@quorate/member";
import type { ClockCheck } from "../clock-check.ts";
import { CommandGate } from "./command-gate.ts";

const retryMs = 100;

/** Passes commands on in the order of their calls. */
export class CommandClock {
  private readonly member: Member<unknown>;
  private readonly clock: MemberClock;
  private readonly check: ClockCheck;
  private readonly gate: CommandGate;
  /** The outcome of the latest check; null during one. */
  private found: number | MemberError | null = 0;

  constructor(member: Member<unknown>, clock: MemberClock, check: ClockCheck) {
    this.member = member;
    this.clock = clock;
    this.check = check;
    this.gate = new CommandGate(clock, member.limits.proposalsMax, "while the members compare their clocks");
  }

  /** The time for a command, in milliseconds since 1970, or undefined if it needs none. Null if the command must {@link wait}. */
  stampMs(isNeeded: boolean): number | undefined | null {
    if (this.found === null) return null;
    return isNeeded ? this.check.confirmedMs() : undefined;
  }

  /**
   * Calls `propose` after a check, with the time or the definite error that it has led to.
   * @throws MemberError `timeout`, `aborted` or `too-many-requests`, all definite; what `propose` throws
   */
  wait<Result>(
    options: CallOptions,
    propose: (found: number | MemberError, options: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    if (this.found !== null) void this.confirm(options.timeoutMs ?? 0);
    return this.gate.pass(options, (left) =>
      propose(this.found ?? definiteError("aborted", "the signal was aborted"), left),
    );
  }

  private async confirm(timeoutMs: number): Promise<void> {
    const { member, clock } = this;
    const deadlineMs = clock.now() + Math.max(timeoutMs, member.limits.requestTimeoutMs);
    this.found = null;
    this.gate.pause(null);
    for (;;) {
      const found = await this.check.stamp().catch((error: unknown) => this.explain(error));
      if (typeof found === "number" || found.code !== "no-quorum" || clock.now() >= deadlineMs) {
        this.found = found;
        return this.gate.resume();
      }
      await pause(clock, retryMs);
    }
  }

  private explain(cause: unknown): MemberError {
    if (!this.member.isRunning) return definiteError("stopped", "the member has stopped", { cause });
    if (!(cause instanceof MemberError)) return definiteError("failed", String(cause), { cause });
    return cause.code === "unreachable" ? definiteError("no-quorum", cause.message, { cause }) : cause;
  }
}

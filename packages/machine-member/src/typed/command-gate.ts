/**
 * Holds back a member's commands for a moment, so that a migration can be tried on a state that does not change.
 */

import type { CancelTimer } from "@quorate/foundation";
import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import type { CallOptions, MemberClock } from "@quorate/member";

/** Passes commands on in the order of their calls. Safety never depends on it: a command that slips through cancels the switch. */
export class CommandGate {
  private readonly clock: MemberClock;
  private readonly heldMax: number;
  private readonly whileHeld: string;
  private readonly held = new Set<() => void>();
  private runningCount = 0;
  private drained: PromiseWithResolvers<void> | null = null;
  /** Null unless paused. */
  private cancelExpiry: CancelTimer | null = null;

  constructor(
    clock: MemberClock,
    heldMax: number,
    whileHeld = "while the cluster switches the machine's version",
  ) {
    this.whileHeld = whileHeld;
    this.heldMax = heldMax;
    this.clock = clock;
  }

  /**
   * Calls `propose` now, or after the pause with the time that is left.
   * @throws MemberError `timeout`, `aborted` or `too-many-requests`, all definite; what `propose` throws
   */
  pass<Result>(options: CallOptions, propose: (options: CallOptions) => Promise<Result>): Promise<Result> {
    const { signal, timeoutMs } = options;
    const { whileHeld } = this;
    if (this.cancelExpiry === null || signal?.aborted) return this.run(options, propose);
    if (this.held.size >= this.heldMax)
      return Promise.reject(
        definiteError("too-many-requests", `${this.heldMax} commands are waiting ${whileHeld}`),
      );
    const { clock } = this;
    const heldAtMs = clock.now();
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.held.delete(release);
        cancelTimeout?.();
        signal?.removeEventListener("abort", abort);
      };
      const fail = (error: MemberError): void => {
        leave();
        reject(error);
      };
      const release = (): void => {
        leave();
        const left =
          timeoutMs === undefined ? {} : { timeoutMs: Math.max(1, timeoutMs - (clock.now() - heldAtMs)) };
        resolve(this.run({ ...options, ...left }, propose));
      };
      const abort = (): void => fail(definiteError("aborted", `the signal was aborted ${whileHeld}`));
      const expire = (): void => fail(definiteError("timeout", `the command timed out ${whileHeld}`));
      // A pause is far shorter than the longest delay of a timer, which Infinity exceeds.
      const cancelTimeout =
        timeoutMs === undefined ? null : clock.setTimer(expire, Math.min(timeoutMs, 2 ** 31 - 1));
      signal?.addEventListener("abort", abort);
      this.held.add(release);
    });
  }

  /** Holds back new commands until {@link resume}, at most for `durationMs` from now unless that is null. */
  pause(durationMs: number | null): void {
    this.cancelExpiry?.();
    this.cancelExpiry =
      durationMs === null ? () => undefined : this.clock.setTimer(() => this.resume(), durationMs);
  }

  /** Like {@link pause}, but only during one. */
  prolong(durationMs: number): void {
    if (this.cancelExpiry !== null) this.pause(durationMs);
  }

  /** Resolves when the commands that have passed have their outcomes. */
  drain(): Promise<void> {
    if (this.runningCount === 0) return Promise.resolve();
    this.drained ??= Promise.withResolvers();
    return this.drained.promise;
  }

  resume(): void {
    this.cancelExpiry?.();
    this.cancelExpiry = null;
    for (const release of this.held) release();
    this.endDrain();
  }

  private async run<Result>(
    options: CallOptions,
    propose: (options: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    this.runningCount++;
    try {
      return await propose(options);
    } finally {
      if (--this.runningCount === 0) this.endDrain();
    }
  }

  private endDrain(): void {
    this.drained?.resolve();
    this.drained = null;
  }
}

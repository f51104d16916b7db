/**
 * Admits an application's commands, and lets a stop wait for those in flight.
 */

import type { Clock } from "@quorate/foundation";
import { rejectionInsideCommand } from "@quorate/foundation/command-scope";
import { definiteError } from "@quorate/foundation/member-error";

/** The calls that propose commands at one member. @internal */
export class CommandCalls {
  private count = 0;
  private finished: Promise<void> | null = null;
  private onIdle: (() => void) | null = null;

  /** Makes the call, which must not throw, unless the member is stopping or a command is running. */
  run<Result>(call: () => Promise<Result>): Promise<Result> {
    const rejection = rejectionInsideCommand();
    if (rejection !== null) return rejection;
    if (this.finished !== null) return Promise.reject(definiteError("stopped", "this member is stopping"));
    this.count++;
    // The caller gets a promise of its own, so that a rejection that it ignores is still reported.
    return call().then(this.pass, this.passError) as Promise<Result>;
  }

  /** Rejects later calls. Resolves when the earlier ones have ended, or after `timeoutMs`. */
  finish(clock: Pick<Clock, "setTimer">, timeoutMs: number): Promise<void> {
    this.finished ??= new Promise((resolve) => {
      if (this.count === 0) return resolve();
      const cancel = clock.setTimer(resolve, timeoutMs);
      this.onIdle = () => {
        cancel();
        resolve();
      };
    });
    return this.finished;
  }

  private readonly pass = (value: unknown): unknown => {
    if (--this.count === 0) this.onIdle?.();
    return value;
  };

  private readonly passError = (error: unknown): never => {
    throw this.pass(error);
  };
}

/**
 * Sessions: commands take effect exactly once, however often they are retried (thesis §6.3).
 */

import { pause } from "@quorate/foundation";
import { indeterminateError, MemberError } from "@quorate/foundation/member-error";
import { copyBytes } from "../given-bytes.ts";
import type { Engine } from "../loop/engine.ts";
import type { CommandCalls } from "./command-calls.ts";

const retryable: ReadonlySet<string> = new Set([
  "no-leader",
  "superseded",
  "transferring",
  "too-many-requests",
]);

/** An attempt is considered lost after this time, whatever the caller's timeout. */
const tryMsMax = 2000;

/** A session of one client at one member. Commands are sent one at a time, in the order of the calls. */
export class Session<Result> {
  /** The session's id: the log index at which it was opened. */
  readonly id: number;
  private readonly engine: Engine;
  private readonly calls: CommandCalls;
  private readonly timeoutMs: number;
  private number = 0;
  private tail: Promise<unknown> = Promise.resolve();

  /** Use `Member.openSession`. @internal */
  constructor(engine: Engine, calls: CommandCalls, id: number, timeoutMs: number) {
    this.calls = calls;
    this.engine = engine;
    this.id = id;
    this.timeoutMs = timeoutMs;
  }

  /**
   * Proposes a command and retries until its outcome is known. Only a timeout leaves the outcome unknown. A retried
   * command returns the result of its first execution.
   * @throws MemberError `timeout` (indeterminate), `session-expired`, …
   */
  propose(command: Uint8Array, options: { readonly timeoutMs?: number } = {}): Promise<Result> {
    return this.calls.run(async () => this.enqueue(copyBytes("the command", command), options));
  }

  /** Like {@link propose}, for a call that is admitted already, and bytes that do not change. @internal */
  enqueue(payload: Uint8Array, options: { readonly timeoutMs?: number }): Promise<Result> {
    const run = this.tail.then(() => this.insist(payload, options.timeoutMs ?? this.timeoutMs));
    this.tail = run.catch(() => undefined);
    return run;
  }

  /** Closes the session. Later commands are rejected. */
  async close(): Promise<void> {
    await this.tail;
    await this.engine.proposals.submit({ kind: "close-session", session: this.id }, this.timeoutMs);
  }

  private async insist(payload: Uint8Array, timeoutMs: number): Promise<Result> {
    const { clock } = this.engine;
    const number = ++this.number;
    const deadlineMs = clock.now() + timeoutMs;
    // After an attempt with an unknown outcome, no later rejection proves that the command never takes effect.
    let mayHaveHappened = false;
    for (;;) {
      // Several tries must fit into the time: one that is lost must not use it up.
      const leftMs = deadlineMs - clock.now();
      const tryMs = Math.min(leftMs, Math.max(500, Math.min(timeoutMs / 4, tryMsMax)));
      try {
        const body = { kind: "session-command", session: this.id, number, payload } as const;
        const result = await this.engine.proposals.submit(body, tryMs);
        return result as Result;
      } catch (error) {
        if (!(error instanceof MemberError)) throw error;
        mayHaveHappened ||= !error.definite;
        const mayRetry = error.code === "timeout" || retryable.has(error.code);
        if (!mayRetry || clock.now() + 10 >= deadlineMs)
          throw mayHaveHappened ? indeterminateError(error.code, error.message, { cause: error }) : error;
        await pause(clock, 10);
      }
    }
  }
}

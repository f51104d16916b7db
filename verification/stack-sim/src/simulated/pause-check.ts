/**
 * Invariant X5: the pause of an application does not use up the timeout of its call.
 */

import { ClientError, type Connection } from "@quorate/client";
import type { Clock } from "@quorate/foundation";
import type { Recorder } from "../run/round.ts";

/** Compares the timeouts of one application's calls with its pauses. */
export class PauseCheck {
  private readonly name: string;
  private readonly clock: Clock;
  private readonly recorder: Recorder;
  private pauses = 0;
  private pausedMs = 0;
  private pausedAtMs: number | null = null;

  constructor(name: string, clock: Clock, recorder: Recorder) {
    this.name = name;
    this.clock = clock;
    this.recorder = recorder;
  }

  notePause(): void {
    this.pausedAtMs ??= this.clock.now();
  }

  noteResume(): void {
    if (this.pausedAtMs === null) return;
    this.pauses++;
    this.pausedMs += this.clock.now() - this.pausedAtMs;
    this.pausedAtMs = null;
  }

  /** Makes the connection report the calls that it gives up too early, and returns it. */
  observe(connection: Connection): Connection {
    const unary = connection.unary.bind(connection);
    connection.unary = (method, message, metadata, limits) => {
      const [startMs, pauses] = [this.runningMs(), this.pauses];
      const response = unary(method, message, metadata, limits);
      response.catch((error: unknown) => {
        const isOwnTimeout =
          error instanceof ClientError && error.code === "timeout" && error.grpcCode === null;
        const runningMs = this.runningMs() - startMs;
        // Each pause may cost a part of the timeout, and a short timeout cannot tell a pause from a late timer.
        const isJudged = isOwnTimeout && this.pauses === pauses + 1 && limits.timeoutMs >= 100;
        if (!isJudged || runningMs >= 0.75 * limits.timeoutMs) return;
        const times = `${Math.round(runningMs)} of its ${Math.round(limits.timeoutMs)} ms`;
        this.recorder.violation("X5", `${method.name} of ${this.name} timed out after a pause and ${times}`);
      });
      return response;
    };
    return connection;
  }

  /** The application's clock, stopped during its pauses. */
  private runningMs(): number {
    return (this.pausedAtMs ?? this.clock.now()) - this.pausedMs;
  }
}

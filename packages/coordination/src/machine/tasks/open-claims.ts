/**
 * Tells an operator's tool which failed effects may have a running handler. A row looks the same under a claim as after a failure, so the
 * claims are read from the log. For the rows of the checkpoint, only their due times bound a claim.
 */

import {
  type Claim,
  claimMs,
  type DecodedEntry,
  decodeOutcomes,
  kindOf,
  retryAfterMs,
  type Task,
} from "@quorate/machine";
import type { ChangeLog } from "../change-log.ts";

export class OpenClaims {
  readonly log: ChangeLog;
  /** By key: the effect's row, and the end of its claim. */
  private readonly claims = new Map<string, { task: Task; readonly endMs: number }>();

  /** The log has only its checkpoint so far. */
  constructor(log: ChangeLog) {
    this.log = log;
    for (const task of log.state.tasks.failing.values()) {
      if (kindOf(task) === "timer") continue;
      // An earlier retry may have moved the due time to the end of the claim.
      const isSoon = task.dueMs <= log.nowMs + claimMs;
      const endMs = isSoon ? task.dueMs : task.dueMs - Math.max(0, retryAfterMs(task.attempts) - claimMs);
      if (endMs > log.nowMs) this.claims.set(task.key, { task, endMs });
    }
  }

  /** The `nowMs` from which no handler has this task. */
  endOf({ key }: Task): number {
    return this.claims.get(key)?.endMs ?? 0;
  }

  /** Call it after the log has applied each entry. */
  note({ commands, nowMs }: DecodedEntry): void {
    const { claims } = this;
    const { tasks } = this.log.state;
    // An operator's entry has no commands, and ends no claim.
    const isOperators = commands.length === 0;
    for (const [key, claim] of claims) {
      const task = tasks.get(key);
      if (task === null || claim.endMs <= nowMs || (task !== claim.task && !isOperators)) claims.delete(key);
      else claim.task = task;
    }
    for (const { name, outcome } of commands) {
      const [step] = name === "" ? decodeOutcomes(outcome) : [];
      const claim = step?.kind === "returned" ? (step.value as Claim | undefined) : undefined;
      const task = claim === undefined ? null : tasks.get(claim.key);
      if (task !== null) claims.set(task.key, { task, endMs: nowMs + claimMs });
    }
  }
}

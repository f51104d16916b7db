/**
 * The audit log: JSON lines, in order, to a file or a stream. Writing never blocks the member. Lines beyond the queue's limit
 * are dropped, and both the next audit line and the main log report how many.
 */

import { type AuditRecord, auditLine } from "@quorate/server";
import type { AuditTarget } from "../settings/auth-settings.ts";
import { waitAtMost } from "../wait-at-most.ts";
import { type Log, openSink } from "./log.ts";

/** An open audit log. */
export type AuditLog = {
  write(record: AuditRecord): void;
  /** Opens the file again, after something moved it away. */
  reopen(): void;
  /** Resolves when all lines are written, or after a second: for the end of the process. */
  drain(): Promise<void>;
};

/** The timeout for flushing the last lines when the process exits. */
const drainMs = 1000;

/** Opens the audit log. @throws DaemonError if the file cannot be written */
export function openAuditLog(target: AuditTarget, log: Log): AuditLog {
  const sink = openSink(target, "audit log", "--audit-log");
  return {
    write(record) {
      const dropped = sink.takeDropped();
      const now = new Date();
      if (dropped > 0) {
        log.write("audit-lines-dropped", "audit log lines were dropped: their target does not accept them", {
          lines: dropped,
        });
        sink.write(`${JSON.stringify({ ts: now.toISOString(), event: "dropped", lines: dropped })}\n`);
      }
      sink.write(`${auditLine(record, now)}\n`);
    },
    reopen: () => sink.reopen(),
    async drain() {
      await waitAtMost(sink.drain(), drainMs);
    },
  };
}

/**
 * The audit log: JSON lines, in order, to a file or a stream. Writing never blocks the member. Lines beyond the queue's limit
 * are dropped, and both the next audit line and the main log report how many.
 */

import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { type AuditRecord, auditLine } from "@quorate/server";
import { environmentError } from "../daemon-error.ts";
import type { AuditTarget } from "../settings/auth-settings.ts";
import { waitAtMost } from "../wait-at-most.ts";
import type { Log } from "./log.ts";
import { LogSink } from "./log-sink.ts";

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

/** Opens it. @throws DaemonError if the file cannot be written */
export function openAuditLog(target: AuditTarget, log: Log): AuditLog {
  const sink = openSink(target);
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

function openSink(target: AuditTarget): LogSink {
  if (target.kind !== "file") return new LogSink(target.kind === "stdout" ? 1 : 2);
  try {
    mkdirSync(dirname(target.path), { recursive: true });
    return new LogSink(target.path);
  } catch (error) {
    const text = `cannot write the audit log to ${target.path}: ${(error as Error).message}; correct --audit-log`;
    throw environmentError(text, { cause: error });
  }
}

/**
 * What the application's thread does so that its holds end with its process.
 */

import { randomInt } from "node:crypto";
import { ProcessLeases, tagsMax } from "./process-leases.ts";
import { ProcessRecord } from "./process-record.ts";

export class OwnHolds {
  readonly leases = new ProcessLeases(randomInt(tagsMax));
  readonly record = new ProcessRecord(this.leases.tag);

  /** Call when the client is closed. What it could not release is left to the directory's next owner. */
  noteClose(): void {
    if (this.leases.hasUsed("hold") || this.leases.hasUsed("lock")) this.record.markEnded();
    else this.record.remove();
  }

  /**
   * Call in the `exit` event. Returns the tag if there are holds to free, and otherwise null. Further listeners of that event, other
   * threads and child processes may still work, so `abortSignals` is called first.
   */
  noteExit(abortSignals: () => void): number | null {
    const hasHolds = this.leases.hasUsed("hold");
    if (hasHolds) withoutExit(abortSignals);
    this.noteClose();
    return hasHolds ? this.leases.tag : null;
  }
}

/** Many programs exit when a signal is aborted. During an exit, that would replace the exit code, and skip the handover. */
function withoutExit(run: () => void): void {
  const [own, exitCode] = [Object.getOwnPropertyDescriptor(process, "exit"), process.exitCode];
  process.exit = () => undefined as never;
  try {
    run();
  } finally {
    Object.defineProperty(process, "exit", { ...own });
    process.exitCode = exitCode;
  }
}

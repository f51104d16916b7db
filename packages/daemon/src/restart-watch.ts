/**
 * Detects that a member has failed only in order to be started again: for a repair, or for a recovery from the archive.
 */

import type { SourcedEvent } from "@quorate/member";
import { failureReasonOf } from "./failure-reason.ts";

/** Follows the events of one server. */
export class RestartWatch {
  isNeeded = false;

  take({ event }: SourcedEvent): void {
    if (event.kind === "repair-needed" || event.kind === "repair-started")
      this.isNeeded = event.kind === "repair-needed";
    else if (
      event.kind === "failed" &&
      "cause" in event &&
      failureReasonOf(event.cause) === "archive-recovery"
    )
      this.isNeeded = true;
  }
}

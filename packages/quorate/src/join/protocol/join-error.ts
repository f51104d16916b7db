/**
 * The error of `join`.
 */

import type { FailureReason } from "@quorate/foundation/log-events";

/** `timeout` and `aborted` end a start. `crashed`: the member's thread has died. `handover`: it has closed with its vote, or with the only copy of writes. The rest are the reasons in docs/reference/log-events.md. */
export type JoinErrorCode = FailureReason | "timeout" | "aborted" | "crashed" | "handover";

/** An embedded member could not start, has failed, or could not hand over. Nothing of it is left running. */
export class JoinError extends Error {
  readonly code: JoinErrorCode;

  constructor(code: JoinErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "JoinError";
    this.code = code;
  }
}

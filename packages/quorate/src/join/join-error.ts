/**
 * The error of `join`.
 */

import type { FailureReason } from "@quorate/foundation/log-events";

/** `timeout` and `aborted` end a start. `crashed`: the member's thread has died. The rest are the reasons in docs/logs.md. */
export type JoinErrorCode = FailureReason | "timeout" | "aborted" | "crashed";

/** An embedded member could not start, or has failed. Nothing of it is left running. */
export class JoinError extends Error {
  readonly code: JoinErrorCode;

  constructor(code: JoinErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "JoinError";
    this.code = code;
  }
}

/**
 * How a member ends by itself.
 */

import type { FailureReason } from "@quorate/foundation/log-events";

/** After `restart`, the next start repairs the data or takes another step of the life cycle. @internal */
export type MemberOutcome =
  { readonly kind: "removed" } | { readonly kind: "restart" | "failed"; readonly error: Error };

/** Ends a member, or an attempt to start one, because the next step needs the data closed. @internal */
export class RestartRequest extends Error {
  readonly code: FailureReason;

  constructor(code: FailureReason, message: string) {
    super(message);
    this.code = code;
  }
}

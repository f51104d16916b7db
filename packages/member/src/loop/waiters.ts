/**
 * The types of the pending proposals and reads in a member's loop.
 */

import type { MemberError } from "@quorate/foundation/member-error";

/** The result of an applied proposal, and its log index. */
export type Proposed = { readonly result: unknown; readonly index: number };

/** Waits for a proposal. */
export type Waiter = {
  resolve(proposed: Proposed): void;
  reject(error: MemberError): void;
};

/** A read. */
export type PendingRead = {
  deadlineMs: number;
  /** Whether the time of long commands does not count. */
  readonly isPatient: boolean;
  /** Runs the read now, on the state as it is. */
  run(): void;
  reject(error: MemberError): void;
};

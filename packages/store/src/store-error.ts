/**
 * Errors that are not outcomes: the environment failed, or an invariant was violated.
 */

import { ByteReader as Reader } from "@quorate/foundation/bytes";

/**
 * The cause of a `StoreError`.
 * - `corrupt`: stored or received bytes are invalid. Restore this member from its peers or a backup.
 * - `io`: the backend could not read or commit. The state in memory is ahead of the disk for good: restart the member.
 * - `format`: the bytes were written by a newer program. Use that one, or a snapshot of it.
 * - `busy`: not now; try again in a moment. Nothing has changed. Also thrown by a long read or a snapshot that has lost its view.
 * - `closed`: used after `close`.
 * - `encryption-key`: a value is encrypted with a key that this member was not given. Give it the key.
 * - `invariant`: a caller or the store itself broke a rule. A bug; the member must stop.
 */
export type StoreErrorCode = "corrupt" | "io" | "format" | "busy" | "closed" | "encryption-key" | "invariant";

/** Thrown when the store cannot continue. Whatever happens to every member alike is an outcome instead. */
export class StoreError extends Error {
  readonly code: StoreErrorCode;

  constructor(code: StoreErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = "StoreError";
    this.code = code;
  }

  /**
   * Whether the problem is local to this member and fully described by the message (see the member's `StateMachine`).
   */
  get isMembersTrouble(): boolean {
    return this.code === "encryption-key";
  }
}

/**
 * Asserts an invariant; always enabled. `value` is appended to the message on failure, because building the text on
 * every call would cost more than the check.
 */
export function invariant(
  condition: boolean,
  message: string,
  value: number | null = null,
): asserts condition {
  if (!condition) throw new StoreError("invariant", value === null ? message : `${message}: ${value}`);
}

/** Reads records and commands. Every method throws `corrupt` where the bytes are not what they must be. */
export type ByteReader = Reader;
export const ByteReader: new (bytes?: Uint8Array, position?: number) => Reader = Reader.bind(
  null,
  (message) => new StoreError("corrupt", message),
);

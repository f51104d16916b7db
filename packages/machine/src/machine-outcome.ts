/**
 * What has become of a command, and how ledgers and the log of changes store it.
 */

import { isError } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import type { LoggedError } from "./logged-error.ts";
import { readValue, writeValue } from "./value-codec.ts";

/** Why a command has changed nothing, although it has not thrown. */
export type Rejection =
  /** The ID belongs to another command. */
  | "id-reused"
  /** The command would grow a full state. */
  | "full"
  /** The command has read a time that its entry lacks. */
  | "needs-time"
  /** The others are only in the log of changes. */
  | "no-memory"
  | "ids-full"
  | "large-result"
  | "large-changes"
  | "many-changes";

/** The result of an entry. It must not depend on versions that are not active, which only some members have. */
export type MachineOutcome =
  /** `isRepeat`: an earlier command with the same ID has returned it. */
  | { readonly kind: "returned"; readonly value: unknown; readonly isRepeat?: true }
  | { readonly kind: "rejected"; readonly reason: Rejection }
  /** `cause` is what was thrown, and is not stored. Only the log of changes has `error`. */
  | {
      readonly kind: "threw";
      readonly message: string;
      readonly cause?: unknown;
      readonly error?: LoggedError;
    }
  /** The active version has no such command. */
  | { readonly kind: "unknown"; readonly version: number };

const messageLengthMax = 1000;

export function withoutCause(outcome: MachineOutcome): MachineOutcome {
  if (outcome.kind !== "threw") return outcome;
  const { kind, message, error } = outcome;
  return error === undefined ? { kind, message } : { kind, message, error };
}

/** The ledger's form of outcomes: for each, whether it was returned, and then the value or the whole outcome. */
export function encodeOutcomes(outcomes: readonly MachineOutcome[]): Uint8Array {
  const writer = new ByteWriter();
  for (const outcome of outcomes) {
    const isReturned = outcome.kind === "returned";
    writeValue(writer.flag(isReturned), "the result", isReturned ? outcome.value : withoutCause(outcome));
  }
  return writer.copy();
}

/** Reverses {@link encodeOutcomes}. */
export function decodeOutcomes(bytes: Uint8Array): MachineOutcome[] {
  const outcomes: MachineOutcome[] = [];
  for (const reader = new ByteReader(bytes); reader.remaining > 0;)
    outcomes.push(
      reader.flag()
        ? { kind: "returned", value: readValue(reader), isRepeat: true }
        : (readValue(reader) as MachineOutcome),
    );
  return outcomes;
}

/** The text of whatever was thrown. Never throws. */
export function messageOf(error: unknown): string {
  try {
    return String(isError(error) ? error.message : error).slice(0, messageLengthMax);
  } catch {
    return "a value that is not an Error was thrown";
  }
}

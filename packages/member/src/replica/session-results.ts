/**
 * Keeps the result of a session's latest command for its repeats, with the same types.
 *
 * ```
 *  default encoding   0 · bytes, or 1 · JSON (nothing for undefined)
 * ```
 *
 * Only the member that has opened a session repeats its commands. So a result that this encoding would change stays in that member's
 * memory. It lacks the result only if it has skipped the command by a snapshot.
 */

import { ByteWriter, encodeText, equalBytes } from "@quorate/foundation/bytes";
import { indeterminateError } from "@quorate/foundation/member-error";
import { decodeText } from "@quorate/foundation/record-reader";
import type { ResultCodec } from "@quorate/foundation/state-machine";
import { copyBytes } from "../given-bytes.ts";

/** What a session stores in place of a result that its codec rejects. */
export const unstoredResult = encodeText("\0quorate: no result");

export class SessionResults<Result> {
  private readonly codec: ResultCodec<Result>;
  /** By the stored bytes, so that a result goes with its session. */
  private readonly unstored = new WeakMap<Uint8Array, { readonly result: Result }>();

  constructor(codec: ResultCodec<Result> | undefined) {
    this.codec = codec ?? (defaultCodec as ResultCodec<Result>);
  }

  /** Never throws: the command has taken effect, and a member that stopped here would stop again in every replay. */
  store(result: Result): Uint8Array {
    try {
      return copyBytes("a result", this.codec.encode(result));
    } catch {
      const stored = unstoredResult.slice();
      this.unstored.set(stored, { result });
      return stored;
    }
  }

  /** @throws MemberError `invalid`, which is not definite */
  load(stored: Uint8Array): Result {
    const kept = this.unstored.get(stored);
    if (kept !== undefined) return kept.result;
    let cause: unknown;
    try {
      if (!equalBytes(stored, unstoredResult)) return this.codec.decode(stored);
    } catch (error) {
      cause = error;
    }
    const text = `the command has taken effect, but its session could not store the result for a retry; return a Uint8Array or JSON data, or give the state machine a codec as results`;
    throw indeterminateError("invalid", text, { cause });
  }
}

const defaultCodec: ResultCodec<unknown> = {
  encode(result) {
    if (isOf(result, Uint8Array.prototype))
      return new ByteWriter()
        .varint(0)
        .raw(result as Uint8Array)
        .copy();
    const json = result === undefined ? "" : JSON.stringify(result, rejectLoss);
    return new ByteWriter().varint(1).raw(encodeText(json)).copy();
  },
  decode(bytes) {
    const rest = bytes.subarray(1);
    if (bytes[0] === 0) return new Uint8Array(rest);
    return rest.length === 0 ? undefined : (JSON.parse(decodeText(rest)) as unknown);
  },
};

/** `value` has passed `toJSON` already, so this reads the original. */
function rejectLoss(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const isData =
    typeof value === "object"
      ? value === null || isOf(value, Object.prototype) || isOf(value, Array.prototype)
      : typeof value === "string" || typeof value === "boolean" || Number.isFinite(value);
  if (!isData || Object.is(value, -0) || value !== this[key])
    throw new TypeError("JSON would change the result");
  return value;
}

function isOf(value: unknown, prototype: object): boolean {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === prototype;
}

/**
 * Turns the command `add` into an ordinary transaction, on the leader, just before it enters the log.
 */

import { additionMagnitudeMax } from "@quorate/foundation";
import { decodeAttributed, encodeCommand, mayBeAdd } from "./commands/command-codec.ts";
import type { OperationResponse } from "./commands/outcome.ts";
import { integerBytesMax } from "./commands/quota.ts";
import { CompareTarget, compare, putRequest, type TxnRequest, txnRequest } from "./commands/request.ts";
import type { Store } from "./store.ts";
import { StoreError } from "./store-error.ts";

/**
 * What became of one addition: the value before it, or why it had no effect. `overtaken`: another write came first. `declined`: the
 * value is no integer, too large or encrypted.
 */
export type AdditionOutcome = number | "overtaken" | "declined";

/** An addition that was appended at `index`. `from` is null for a missing key. */
type Appended = { readonly index: number; readonly from: number | null; readonly to: number };

const declined = txnRequest({});

/**
 * Predicts the values of counters on the leader, and rewrites each `add` as a transaction.
 *
 * The leader knows the applied values and the additions that it has appended since, so it can predict the value that each addition will
 * meet. Each becomes a nested transaction that compares that value and puts the sum. So:
 *
 * - The log holds ordinary transactions, and permissions, watches and history are those of a put.
 * - Safety does not depend on the prediction. If another write comes first, the comparison fails, and that addition alone has no effect.
 */
export class AdditionResolver {
  private readonly store: Store;
  private readonly isSecret: (key: Uint8Array) => boolean;
  /** The additions that may not be applied yet, by key, in the order of the log. The key that was used last comes last. */
  private readonly appended = new Map<string, Appended[]>();

  /** `isSecret`: whether a key's value must not enter the log as plaintext. */
  constructor(store: Store, isSecret: (key: Uint8Array) => boolean) {
    this.store = store;
    this.isSecret = isSecret;
  }

  /** The command to append at `index` in place of an encoded one; null if that stays as it is. */
  resolve(bytes: Uint8Array, index: number): Uint8Array | null {
    try {
      if (!mayBeAdd(bytes)) return null;
      const { command, principal } = decodeAttributed(bytes);
      if (command.kind !== "add") return null;
      this.forgetApplied();
      const success = command.additions.map(({ key, amount }) => this.resolveOne(key, amount, index));
      return encodeCommand(txnRequest({ success }), principal);
    } catch (error) {
      // Apply deals with a command that cannot be read, and with a damaged store.
      if (error instanceof StoreError) return null;
      throw error;
    }
  }

  private resolveOne(key: Uint8Array, amount: number, index: number): TxnRequest {
    const stored = this.isSecret(key) ? "unreadable" : this.store.shortValue(key, integerBytesMax);
    if (stored === "unreadable") return declined;
    const id = textOf(key);
    const { appliedIndex } = this.store;
    // Those from `index` on were never appended, or a later leader has replaced them.
    const earlier = (this.appended.get(id) ?? []).filter(
      (one) => one.index > appliedIndex && one.index < index,
    );
    let from = stored === null ? null : integerOf(stored);
    for (const one of earlier) if (one.from === from) from = one.to;
    const to = (from ?? 0) + amount;
    if (!(Math.abs(from ?? 0) <= additionMagnitudeMax && Number.isSafeInteger(to))) return declined;
    earlier.push({ index, from, to });
    this.appended.delete(id);
    this.appended.set(id, earlier);
    const unchanged =
      from === null
        ? compare({ key, target: CompareTarget.create })
        : compare({ key, target: CompareTarget.value, value: bytesOf(from) });
    return txnRequest({
      compare: [unchanged],
      success: [putRequest({ key, value: bytesOf(to), prevKv: true })],
    });
  }

  private forgetApplied(): void {
    for (const [id, additions] of this.appended) {
      if ((additions.at(-1)?.index ?? 0) > this.store.appliedIndex) return;
      this.appended.delete(id);
    }
  }
}

/** Reads an addition's part of the response to a resolved command. */
export function additionOutcome(response: OperationResponse): AdditionOutcome {
  if (response.kind !== "txn") throw new StoreError("invariant", `an addition returned ${response.kind}`);
  if (!response.succeeded) return "overtaken";
  const [put] = response.responses;
  if (put?.kind !== "put") return "declined";
  return put.prevKv === null ? 0 : integerOf(put.prevKv.value);
}

/** NaN unless the bytes are a safe integer in its shortest decimal form. */
function integerOf(bytes: Uint8Array): number {
  const text = textOf(bytes);
  const value = Number(text);
  return Number.isSafeInteger(value) && String(value) === text ? value : Number.NaN;
}

function textOf(bytes: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, null, bytes) as string;
}

function bytesOf(value: number): Uint8Array {
  const text = String(value);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}

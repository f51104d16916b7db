/**
 * The checksum of what a command of a typed machine has done: its result, and each change with the path of its object.
 *
 * Logs store these checksums, so the rules must not change. A rewrite of a command that has the same effect should keep its checksum.
 * So only the last write of an entry counts, if it changes it, and the order of changes counts only where it orders a container.
 */

import { ByteWriter, crc32 } from "@quorate/foundation/bytes";
import { type Change, ChangeKind } from "./change.ts";
import { writePrimitive } from "./value-codec.ts";
import type { View } from "./view.ts";

/** The part of a transaction that knows where its objects were found. */
type Transaction = {
  viewOf(value: object): View | undefined;
  originOf(view: View): { readonly view: View; readonly parent: View | null; readonly key: unknown };
};

const scratch = new ByteWriter();
/** Keys are hashed in place, which takes a fraction of the time of their encoding. */
const shortTextMax = 64;

/** Extends a checksum by a 32-bit number. */
export function mix(sum: number, value: number): number {
  const product = Math.imul(((sum << 5) | (sum >>> 27)) ^ value, 0x9e37_79b1);
  return ((product ^ (product >>> 15)) + 1) | 0;
}

/** Collects the checksum of one command. Its transaction must track origins. */
export class EffectChecksum {
  sum = 0;

  /** Adds the encoding of the result, and then that of the new objects. */
  readonly addBytes = (bytes: Uint8Array): void => {
    this.sum = mix(this.sum, crc32(bytes));
  };

  addPrimitive(value: unknown): void {
    this.sum = withPrimitive(this.sum, value);
  }

  /** Adds an object of the state to which a new one refers. */
  addKept(transaction: Transaction, value: object): void {
    this.sum = mix(this.sum, pathSum(transaction, transaction.viewOf(value) as View));
  }

  /** Adds changes that are not performed yet. Returns those that add objects, in the order in which these must be encoded. */
  addChanges(transaction: Transaction, changes: readonly Change<View>[]): Change<View>[] {
    const adding: { readonly change: Change<View>; readonly sum: number }[] = [];
    for (const change of changes) {
      const { view, kind, key, value, stored, addsObject } = change;
      const isOverwrite = kind === ChangeKind.set && !change.isInsertion;
      let sum = withPrimitive(mix(pathSum(transaction, view), kind), key);
      if (stored !== null) sum = mix(sum, pathSum(transaction, stored));
      else if (!addsObject) sum = withPrimitive(sum, value);
      if (!isOverwrite) sum = view.orderSum = mix(view.orderSum, sum);
      this.sum = (this.sum + sum) | 0;
      if (addsObject) adding.push({ change, sum });
    }
    if (adding.length > 1) adding.sort((one, other) => one.sum - other.sum);
    return adding.map(({ change }) => change);
  }
}

function withPrimitive(sum: number, value: unknown): number {
  if (typeof value === "number" && Object.is(value | 0, value)) return mix(sum, value);
  if (typeof value === "string" && value.length <= shortTextMax) {
    let next = mix(sum, ~value.length);
    for (let at = 0; at < value.length; at++) next = Math.imul(next ^ value.charCodeAt(at), 0x0100_0193);
    return mix(next, 0);
  }
  writePrimitive(scratch.reset(), value);
  return mix(~sum, crc32(scratch.bytes, 0, 0, scratch.length));
}

/** Of the keys under which the command has first found an object. Paths may be long, so this needs no stack. */
function pathSum(transaction: Transaction, view: View): number {
  if (view.pathSum !== null) return view.pathSum;
  const own = transaction.originOf(view);
  const known = own.parent === null ? 0 : own.parent.pathSum;
  if (known !== null) return (view.pathSum = withPrimitive(known, own.key));
  const origins = [own];
  for (let parent = own.parent; parent?.pathSum === null; parent = origins.at(-1)?.parent ?? null)
    origins.push(transaction.originOf(parent));
  let sum = origins.at(-1)?.parent?.pathSum ?? 0;
  for (const origin of origins.toReversed()) sum = origin.view.pathSum = withPrimitive(sum, origin.key);
  return sum;
}

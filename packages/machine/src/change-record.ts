/**
 * A command's changes as bytes, which any replica can apply without the command's code.
 *
 * ```
 *  record  number of slots, new objects as a block, steps; it is empty if nothing has changed
 *  block   number of roots, roots and contents as in `value-codec.ts`; a kept object is a slot
 *  step    kind, slot, key, operand
 * ```
 *
 * A slot holds an object that was in the state before the command; slot 0 is the state. A step of the kind `find` fills the slot in its
 * operand with the object under a key. It stands where the command has first seen that object, so earlier steps have moved an array's
 * elements just as the command had. All other steps are those of `change.ts`. Their operand is 0 and a primitive, 1 for the next root, or
 * 2 plus a slot.
 */

import { ByteWriter, noBytes } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { ChangeKind, entryOf, performChange } from "./change.ts";
import { entryHeapBytes, primitiveHeapBytes } from "./heap-size.ts";
import { namedValueOf, type Origin, type Transaction } from "./transaction.ts";
import { Decoder, Encoder, readPrimitive, writePrimitive } from "./value-codec.ts";
import type { View } from "./view.ts";

const findKind = 8;
const Operand = { primitive: 0, root: 1, slot: 2 } as const;

export type ChangeRecord = {
  readonly bytes: Uint8Array;
  /** An upper bound of the memory that the changes add. */
  readonly heapBytes: number;
  /** Puts copies into the draft in place of the command's own objects. The next command on the draft needs that. */
  readonly settle: () => void;
};

const noChanges: ChangeRecord = { bytes: noBytes, heapBytes: 0, settle: () => undefined };

/** Encodes what a transaction has changed; it must have tracked origins. Returns null if that exceeds `bytesMax`. @throws UnsupportedValueError */
export function recordChanges(transaction: Transaction, bytesMax: number): ChangeRecord | null {
  const changes = transaction.finish();
  if (changes.length === 0) return noChanges;
  /** By slot, from 1. */
  const found: Origin[] = [];
  const slotOf = (view: View): number => {
    for (let next: View | null = view; next?.slot === -1;) {
      const origin = transaction.originOf(next);
      next.slot = origin.parent === null ? 0 : found.push(origin);
      next = origin.parent;
    }
    return view.slot;
  };
  const keptAt = (value: object): number | undefined => {
    const view = transaction.viewOf(value);
    return view && slotOf(view);
  };
  const adding = changes.filter((change) => change.addsObject);
  const objects = new ByteWriter().varint(adding.length);
  let heapBytes = 0;
  if (adding.length > 0) {
    const encoder = new Encoder(objects, adding.map(namedValueOf), { ...transaction.rules, keptAt });
    if (!encoder.writeAll(bytesMax)) return null;
    heapBytes = encoder.heapBytes;
  }
  for (const { view, stored } of changes) {
    slotOf(view);
    if (stored !== null) slotOf(stored);
  }
  const writer = new ByteWriter().varint(found.length + 1).block(objects.bytes, 0, objects.length);
  const unwritten = found.toSorted((one, other) => other.number - one.number);
  const writeFindsUpTo = (position: number): void => {
    while ((unwritten.at(-1)?.foundAfter ?? Number.POSITIVE_INFINITY) <= position) {
      const { parent, key, view } = unwritten.pop() as Origin;
      writePrimitive(writer.u8(findKind).varint((parent as View).slot), key);
      writer.varint(view.slot);
    }
  };
  for (const change of changes) {
    const { kind, view, key, value, stored } = change;
    writeFindsUpTo(change.position);
    writePrimitive(writer.u8(kind).varint(view.slot), key);
    if (stored !== null) writer.varint(Operand.slot + stored.slot);
    else if (change.addsObject) writer.varint(Operand.root);
    else writePrimitive(writer.varint(Operand.primitive), value);
    if (kind === ChangeKind.set) heapBytes += primitiveHeapBytes(value);
    if (change.isInsertion) heapBytes += entryHeapBytes(view.target, key);
    if (kind === ChangeKind.insert) heapBytes += (value as number) * entryHeapBytes(view.target, null);
    if (writer.length > bytesMax) return null;
  }
  writeFindsUpTo(Number.MAX_SAFE_INTEGER);
  const settle = (): void => {
    if (adding.length === 0) return;
    const reader = new ByteReader(objects.view());
    const slots = [transaction.state, ...found.map(({ view }) => view.target)];
    const copies = new Decoder(reader, slots).readAll(reader.varint());
    for (const [at, change] of adding.entries()) change.value = copies[at];
  };
  return { bytes: writer.view(), heapBytes, settle };
}

/** Applies a record to the state on which its command has run. @throws FormatError, and the state is then unusable */
export function applyChanges(
  state: object,
  bytes: Uint8Array,
  beforeChange: (target: object, key: unknown) => void,
): void {
  if (bytes.length === 0) return;
  const reader = new ByteReader(bytes);
  const slots: object[] = Array.from({ length: Math.min(reader.varint(), bytes.length) }, () => state);
  const objects = new ByteReader(reader.block());
  let rootsLeft = objects.varint();
  const decoder = rootsLeft === 0 ? null : new Decoder(objects, slots);
  const slot = (number: number): object => slots[number] ?? mismatch();
  while (reader.remaining > 0) {
    const kind = reader.u8();
    const target = slot(reader.varint());
    const key = readPrimitive(reader);
    const operand = reader.varint();
    if (kind === findKind) {
      const value = entryOf(target, key);
      slots[operand] = typeof value === "object" && value !== null ? value : mismatch();
      continue;
    }
    if (kind > findKind) throw new FormatError(`a change has the unknown kind ${kind}`);
    let value: unknown;
    if (operand === Operand.primitive) value = readPrimitive(reader);
    else if (operand === Operand.root) value = rootsLeft-- > 0 ? decoder?.read() : mismatch();
    else value = slot(operand - Operand.slot);
    beforeChange(target, key);
    performChange(target, kind as ChangeKind, key, value);
  }
  // The contents may refer to any slot.
  decoder?.readContents();
  objects.finish();
}

function mismatch(): never {
  throw new FormatError("a change refers to an object that the state lacks");
}

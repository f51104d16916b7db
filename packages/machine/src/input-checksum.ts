/**
 * Tells whether a repeated command or effect has the same input as the first one. On its way, a repeat may have passed a queue or a
 * database. So the order of keys does not count, nor does whether equal objects are one object, or a property whose value is undefined.
 */

import { ByteWriter, crc32c } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { classOf } from "./define-machine.ts";
import { contentsOf, isLeaf, readValue, writePrimitive } from "./value-codec.ts";

/** Returns hexadecimal digits. A text counts as UTF-8. */
export type Sha256 = (data: string | Uint8Array) => string;

/** `input` is a decoded value. The checksum is stored, so its rules must not change. */
export function inputChecksum(name: string, input: unknown): number {
  const writer = new ByteWriter();
  /** An object whose contents are still being visited has the sum 0, which ends a cycle. */
  const sums = new Map<unknown, number>();
  const write = (value: unknown): ByteWriter => {
    if (isObject(value)) writer.u8(255).u32(sums.get(value) ?? 0);
    else writePrimitive(writer, value);
    return writer;
  };
  const sumOf = (object: object): number => {
    const kind = classOf(object);
    if (isLeaf(object)) {
      writer.reset().text(kind);
      return crc32c((object instanceof Uint8Array ? writer.raw(object) : write(object.getTime())).view());
    }
    const { keys, values } = contentsOf(object);
    const parts = new Uint32Array(values.length);
    let count = 0;
    for (const [at, value] of values.entries()) {
      if (value === undefined && kind === "Object") continue;
      writer.reset();
      write(keys?.[at]);
      parts[count++] = crc32c(write(value).view());
    }
    writer.reset().text(kind);
    for (const part of kind === "Array" ? parts : parts.subarray(0, count).sort()) writer.u32(part);
    return crc32c(writer.view());
  };
  for (const object of innermostFirst(input)) sums.set(object, sumOf(object));
  writer.reset().text(name);
  return crc32c(write(input).view());
}

/** Like {@link inputChecksum}, for an encoded input, and wide enough that different inputs never agree. Its rules must not change either. */
export function inputDigest(encoded: Uint8Array, sha256: Sha256): string {
  const input = readValue(new ByteReader(encoded));
  const digests = new Map<object, string>();
  let ofCycle: string | undefined;
  const textOf = (value: unknown): string => {
    // Only the encoding tells where a cycle leads.
    if (isObject(value)) return digests.get(value) ?? (ofCycle ??= sha256(encoded));
    return `${typeof value} ${Object.is(value, -0) ? "-0" : String(value)}`;
  };
  const partsOf = (object: object, kind: string): string[] => {
    if (isLeaf(object)) return [object instanceof Uint8Array ? sha256(object) : textOf(object.getTime())];
    const { keys, values } = contentsOf(object);
    const parts = values.flatMap((value, at) =>
      value === undefined && kind === "Object" ? [] : JSON.stringify([textOf(keys?.[at]), textOf(value)]),
    );
    return kind === "Array" ? parts : parts.sort();
  };
  for (const object of innermostFirst(input)) {
    const kind = classOf(object);
    digests.set(object, sha256(`${kind} ${partsOf(object, kind).join()}`));
  }
  return sha256(JSON.stringify(textOf(input)));
}

/** Each object of a value once, after its contents, unless they lead back to it. */
function* innermostFirst(input: unknown): Generator<object, void, undefined> {
  const seen = new Set<object>();
  // Each object is on the stack twice: first for its contents, and then for itself.
  const stack = isObject(input) ? [{ object: input, isLast: false }] : [];
  for (let top = stack.pop(); top !== undefined; top = stack.pop()) {
    const { object, isLast } = top;
    if (isLast) yield object;
    if (seen.has(object)) continue;
    seen.add(object);
    stack.push({ object, isLast: true });
    if (!isLeaf(object))
      for (const value of contentsOf(object).values)
        if (isObject(value)) stack.push({ object: value, isLast: false });
  }
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/**
 * The encoding of a typed machine's states, inputs and results. It is independent of the JavaScript engine, and a decoded value behaves
 * exactly like the original: the order of keys and shared references are kept, or a member that restored a snapshot would diverge.
 *
 * A value is a tag and its fields. Objects are numbered as they appear, and a repeated one is a reference to its number. The contents
 * of containers follow the roots, breadth first, each as a count and its values. Nesting therefore needs no stack.
 */

import { ByteWriter } from "@quorate/bytes";
import { ByteReader, FormatError } from "../format.ts";

/** Stored in logs and snapshots: never renumber. */
const Tag = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  natural: 4,
  float: 5,
  nan: 6,
  text: 7,
  /** A string with a lone surrogate, which UTF-8 cannot represent. */
  codeUnits: 8,
  bigint: 9,
  reference: 10,
  date: 11,
  bytes: 12,
  array: 13,
  object: 14,
  bareObject: 15,
  map: 16,
  set: 17,
  /** Only in {@link copyValues}: an object that is not copied. */
  kept: 18,
} as const;

/** A value that has no encoding. The message says where it is. */
export class UnsupportedValueError extends TypeError {
  constructor(path: string, what: string) {
    super(
      `${path} is ${what}, which cannot be replicated; use primitives, plain objects, arrays, Map, Set, Date and Uint8Array`,
    );
    this.name = "UnsupportedValueError";
  }
}

/** A value, and its name for error messages. */
export type NamedValue = readonly [name: string, value: unknown];

/** How {@link copyValues} treats objects. */
export type CopyRules = {
  /** Returns the object to read in place of the given one. */
  readonly unwrap?: (value: object) => object;
  /** Whether the copy refers to the (unwrapped) object itself. */
  readonly keeps?: (value: object) => boolean;
};

/** Appends a value. @throws UnsupportedValueError */
export function writeValue(writer: ByteWriter, name: string, value: unknown): ByteWriter {
  new Encoder(writer, {}).writeAll([[name, value]]);
  return writer;
}

/** Reads what {@link writeValue} wrote. The result shares no memory with the input. @throws FormatError */
export function readValue(reader: ByteReader): unknown {
  return new Decoder(reader, []).readAll(1)[0];
}

/** Copies values as a snapshot and a restore would. References between them are kept. @throws UnsupportedValueError */
export function copyValues(values: readonly NamedValue[], rules: CopyRules = {}): readonly unknown[] {
  const writer = new ByteWriter();
  const encoder = new Encoder(writer, rules);
  encoder.writeAll(values);
  return new Decoder(new ByteReader(writer.view()), encoder.kept).readAll(values.length);
}

/** {@link copyValues} for one value. */
export function copyValue<Value>(name: string, value: Value, rules: CopyRules = {}): Value {
  return isPrimitive(value) ? value : (copyValues([[name, value]], rules)[0] as Value);
}

/** Whether a value is a primitive that has an encoding. */
export function isPrimitive(value: unknown): boolean {
  const type = typeof value;
  return value === null || (type !== "object" && type !== "function" && type !== "symbol");
}

/** A container whose contents are still to be written, and where it was found. */
type Found = { readonly value: object; readonly parent: Found | null; readonly key: unknown };

class Encoder {
  readonly kept: object[] = [];
  private readonly writer: ByteWriter;
  private readonly rules: CopyRules;
  private readonly numbers = new Map<object, number>();
  private readonly containers: Found[] = [];

  constructor(writer: ByteWriter, rules: CopyRules) {
    this.writer = writer;
    this.rules = rules;
  }

  writeAll(roots: readonly NamedValue[]): void {
    for (const [name, value] of roots) this.write(value, null, name);
    // The list grows while it is read.
    for (const container of this.containers) this.writeContents(container);
  }

  private write(value: unknown, parent: Found | null, key: unknown): void {
    const { writer } = this;
    if (value === undefined) writer.u8(Tag.undefined);
    else if (value === null) writer.u8(Tag.null);
    else if (typeof value === "boolean") writer.u8(value ? Tag.true : Tag.false);
    else if (typeof value === "number") this.writeNumber(value);
    else if (typeof value === "string") this.writeText(value);
    else if (typeof value === "bigint")
      writer
        .u8(Tag.bigint)
        .flag(value < 0n)
        .text((value < 0n ? -value : value).toString(16));
    else if (typeof value === "object") this.writeObject(value, parent, key);
    else throw new UnsupportedValueError(pathOf(parent, key), `a ${typeof value}`);
  }

  private writeNumber(value: number): void {
    const { writer } = this;
    if (Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0))
      writer.u8(Tag.natural).varint(value);
    // The bits of a NaN depend on the CPU.
    else if (Number.isNaN(value)) writer.u8(Tag.nan);
    else writer.u8(Tag.float).f64(value);
  }

  private writeText(text: string): void {
    const { writer } = this;
    if (text.isWellFormed()) {
      writer.u8(Tag.text).text(text);
      return;
    }
    writer.u8(Tag.codeUnits).varint(text.length);
    for (let at = 0; at < text.length; at++) writer.u16(text.charCodeAt(at));
  }

  private writeObject(given: object, parent: Found | null, key: unknown): void {
    const { writer, numbers, rules } = this;
    const value = rules.unwrap?.(given) ?? given;
    if (rules.keeps?.(value) === true) {
      writer.u8(Tag.kept).varint(this.kept.push(value) - 1);
      return;
    }
    const number = numbers.get(value);
    if (number !== undefined) {
      writer.u8(Tag.reference).varint(number);
      return;
    }
    const tag = tagOf(value);
    if (tag === null)
      throw new UnsupportedValueError(
        pathOf(parent, key),
        `an instance of ${value.constructor?.name || "a class"}`,
      );
    numbers.set(value, numbers.size);
    writer.u8(tag);
    if (tag === Tag.date) this.writeNumber((value as Date).getTime());
    else if (tag === Tag.bytes) writer.block(value as Uint8Array);
    else this.containers.push({ value, parent, key });
  }

  private writeContents(found: Found): void {
    const { value } = found;
    if (Array.isArray(value)) {
      this.writer.varint(value.length);
      for (let at = 0; at < value.length; at++) {
        if (!(at in value)) throw new UnsupportedValueError(pathOf(found, at), "a hole in an array");
        this.write(value[at], found, at);
      }
    } else if (value instanceof Set) {
      this.writer.varint(value.size);
      for (const element of value) this.writeKey(element, found);
    } else {
      if (Object.getOwnPropertySymbols(value).length > 0)
        throw new UnsupportedValueError(`a key of ${pathOf(found.parent, found.key)}`, "a symbol");
      const entries: readonly (readonly [unknown, unknown])[] =
        value instanceof Map ? [...value] : Object.entries(value);
      this.writer.varint(entries.length);
      for (const [key, element] of entries) {
        this.writeKey(key, found);
        this.write(element, found, key);
      }
    }
  }

  private writeKey(key: unknown, found: Found): void {
    if (!isPrimitive(key)) throw keyError(pathOf(found.parent, found.key));
    this.write(key, found, key);
  }
}

/** The error for an object as the key of a `Map` or the element of a `Set`, where no later command could name it. */
export function keyError(container: string): UnsupportedValueError {
  return new UnsupportedValueError(`a key of ${container}`, "not a string, number or other primitive");
}

const tagsByPrototype = new Map<unknown, number>([
  [Object.prototype, Tag.object],
  [null, Tag.bareObject],
  [Array.prototype, Tag.array],
  [Map.prototype, Tag.map],
  [Set.prototype, Tag.set],
  [Date.prototype, Tag.date],
]);

function tagOf(value: object): number | null {
  const tag = tagsByPrototype.get(Object.getPrototypeOf(value));
  if (tag !== undefined) return tag;
  // Includes Buffer, also where a test runner has replaced the global classes.
  return ArrayBuffer.isView(value) && Reflect.get(value, Symbol.toStringTag) === "Uint8Array"
    ? Tag.bytes
    : null;
}

/** Whether an object of a state holds no other values. */
export function isLeaf(value: object): value is Date | Uint8Array {
  const tag = tagOf(value);
  return tag === Tag.date || tag === Tag.bytes;
}

const pathStepsMax = 20;

function pathOf(parent: Found | null, key: unknown, stepsLeft = pathStepsMax): string {
  if (parent === null) return String(key);
  const above = stepsLeft === 0 ? "…" : pathOf(parent.parent, parent.key, stepsLeft - 1);
  return `${above}${describeKey(key)}`;
}

/** A key as a step of a path: `.name` or `[3]`. */
export function describeKey(key: unknown): string {
  const text = String(key).slice(0, 40);
  return /^[a-z_]\w*$/i.test(text) ? `.${text}` : `[${text}]`;
}

/** Sets an own property, also one named `__proto__`. */
export function setProperty(target: object, key: string, value: unknown): void {
  if (key === "__proto__")
    Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  else (target as Record<string, unknown>)[key] = value;
}

class Decoder {
  private readonly reader: ByteReader;
  private readonly kept: readonly object[];
  private readonly objects: object[] = [];

  constructor(reader: ByteReader, kept: readonly object[]) {
    this.reader = reader;
    this.kept = kept;
  }

  readAll(count: number): readonly unknown[] {
    const roots = Array.from({ length: count }, () => this.read());
    // The list grows while it is read.
    for (const value of this.objects) this.readContents(value);
    return roots;
  }

  private read(): unknown {
    const tag = this.reader.u8();
    if (tag < Tag.reference) return this.readPrimitive(tag);
    if (tag === Tag.reference || tag === Tag.kept) {
      const value = (tag === Tag.kept ? this.kept : this.objects)[this.reader.varint()];
      if (value === undefined) throw new FormatError("a value refers to an object that does not exist");
      return value;
    }
    const value = this.makeObject(tag);
    this.objects.push(value);
    return value;
  }

  private readPrimitive(tag = this.reader.u8()): unknown {
    const { reader } = this;
    switch (tag) {
      case Tag.undefined:
        return undefined;
      case Tag.null:
        return null;
      case Tag.false:
        return false;
      case Tag.true:
        return true;
      case Tag.natural:
        return reader.varint();
      case Tag.float:
        return reader.f64();
      case Tag.nan:
        return Number.NaN;
      case Tag.text:
        return reader.exactText();
      case Tag.codeUnits: {
        let text = "";
        for (let left = reader.varint(); left > 0; left--) text += String.fromCharCode(reader.u16());
        return text;
      }
      case Tag.bigint: {
        const sign = reader.flag() ? -1n : 1n;
        const digits = reader.exactText();
        if (!/^[0-9a-f]+$/.test(digits)) throw new FormatError("a bigint has invalid digits");
        return sign * BigInt(`0x${digits}`);
      }
      default:
        throw new FormatError(`expected a primitive value, but found the tag ${tag}`);
    }
  }

  private makeObject(tag: number): object {
    switch (tag) {
      case Tag.date:
        return new Date(Number(this.readPrimitive()));
      case Tag.bytes:
        return new Uint8Array(this.reader.block());
      case Tag.array:
        return [];
      case Tag.object:
        return {};
      case Tag.bareObject:
        return Object.create(null) as object;
      case Tag.map:
        return new Map();
      case Tag.set:
        return new Set();
      default:
        throw new FormatError(`a value has the unknown tag ${tag}`);
    }
  }

  private readContents(value: object): void {
    if (isLeaf(value)) return;
    for (let left = this.reader.varint(); left > 0; left--) {
      if (Array.isArray(value)) value.push(this.read());
      else if (value instanceof Set) value.add(this.readPrimitive());
      else if (value instanceof Map) value.set(this.readPrimitive(), this.read());
      else setProperty(value, String(this.readPrimitive()), this.read());
    }
  }
}

/**
 * The encoding of a typed machine's states, inputs and results. It is independent of the JavaScript engine, and a decoded value behaves
 * exactly like the original: the order of keys and shared references are kept, or a member that restored a snapshot would diverge.
 *
 * A value is a tag and its fields. Objects are numbered as they appear, and a repeated one is a reference to its number. The contents
 * of containers follow the roots, breadth first, each as a count and its values. Nesting therefore needs no stack, and both
 * directions can pause between any two elements.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { classOf } from "./define-machine.ts";
import { entryHeapBytes, isDigit, objectHeapBytes, primitiveHeapBytes } from "./heap-size.ts";
import { ObjectTable } from "./object-table.ts";
import { readText, writeShortAscii } from "./short-text.ts";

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
  /** An object that is not copied, but is known to the reader. */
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

/** How an {@link Encoder} treats objects. */
export type CopyRules = {
  /** Returns the object to read in place of the given one. */
  readonly unwrap?: (value: object) => object;
  /** For an (unwrapped) object that is not to be copied: its position in the list that the {@link Decoder} gets. */
  readonly keptAt?: (value: object) => number | undefined;
  /** The contents of an (unwrapped) object, if they are not those that it has. */
  readonly changed?: (value: object) => Contents | undefined;
  /** Gets the encoding of a copy. */
  readonly onEncoded?: ((bytes: Uint8Array) => void) | undefined;
  /** Whether objects must have this realm's own prototypes. */
  readonly isOwnRealm?: boolean;
  /** Whether the values are a state, and so valid, and no other encoder with this rule is reading it. */
  readonly isSoleSnapshot?: boolean;
};

/** Appends a value. @throws UnsupportedValueError */
export function writeValue(writer: ByteWriter, name: string, value: unknown): ByteWriter {
  new Encoder(writer, [[name, value]]).writeContents(Number.POSITIVE_INFINITY);
  return writer;
}

/** Reads what {@link writeValue} wrote. The result shares no memory with the input. @throws FormatError */
export function readValue(reader: ByteReader): unknown {
  const decoder = new Decoder(reader);
  const value = decoder.read();
  decoder.readContents();
  return value;
}

/**
 * Copies values as a snapshot and a restore would. References between them are kept, and so are the objects in `kept`.
 * @throws UnsupportedValueError
 */
export function copyValues(
  values: readonly NamedValue[],
  rules: CopyRules = {},
  kept: readonly object[] = [],
): readonly unknown[] {
  const writer = new ByteWriter();
  new Encoder(writer, values, rules).writeContents(Number.POSITIVE_INFINITY);
  const bytes = writer.view();
  rules.onEncoded?.(bytes);
  return new Decoder(new ByteReader(bytes), kept).readAll(values.length);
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

/** Appends a value for which {@link isPrimitive} holds. */
export function writePrimitive(writer: ByteWriter, value: unknown): void {
  if (typeof value === "string") writeText(writer, value);
  else if (typeof value === "number") writeNumber(writer, value);
  else if (typeof value === "boolean") writer.u8(value ? Tag.true : Tag.false);
  else if (typeof value === "bigint")
    writer
      .u8(Tag.bigint)
      .flag(value < 0n)
      .text((value < 0n ? -value : value).toString(16));
  else writer.u8(value === null ? Tag.null : Tag.undefined);
}

function writeNumber(writer: ByteWriter, value: number): void {
  if (Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0))
    writer.u8(Tag.natural).varint(value);
  // The bits of a NaN depend on the CPU.
  else if (Number.isNaN(value)) writer.u8(Tag.nan);
  else writer.u8(Tag.float).f64(value);
}

function writeText(writer: ByteWriter, text: string): void {
  if (writeShortAscii(writer, Tag.text, text)) return;
  if (text.isWellFormed()) {
    writer.u8(Tag.text).text(text);
    return;
  }
  writer.u8(Tag.codeUnits).varint(text.length);
  for (let at = 0; at < text.length; at++) writer.u16(text.charCodeAt(at));
}

/** Reverses {@link writePrimitive}. @throws FormatError */
export function readPrimitive(reader: ByteReader, tag = reader.u8()): unknown {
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
      return readText(reader);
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

/** The elements of a container, and their keys unless it is an array or a set. For a date or bytes, a copy is the only element. */
export type Contents = { readonly keys: readonly unknown[] | null; readonly values: readonly unknown[] };

const noContents: Contents = { keys: null, values: [] };
/** So many bytes are about as much work as an element. */
const bytesPerElement = 64;
/** The parent of a root. */
const noParent = -1;

/** Writes values as they were when it was created, provided that it gets {@link preserve} before each change. */
export class Encoder {
  /** The memory that a copy of what is written so far takes. */
  heapBytes = 0;
  private readonly writer: ByteWriter;
  private readonly rules: CopyRules;
  /** Each object's entry is what is read of it. */
  private readonly objects: ObjectTable<object>;
  /** For error messages, by number: the number of each object's container, and its key there. */
  private readonly parents: number[] = [];
  private readonly names: unknown[] = [];
  private preserved: Map<object, Contents> | null = null;
  /** The number of the object whose contents are being written, those contents, and how many of them are written. */
  private current = noParent;
  private container: object = noContents;
  private contents = noContents;
  private at = 0;

  /** Writes the roots, without their contents. @throws UnsupportedValueError */
  constructor(writer: ByteWriter, roots: readonly NamedValue[], rules: CopyRules = {}) {
    this.writer = writer;
    this.rules = rules;
    this.objects = new ObjectTable(rules.isSoleSnapshot === true ? "snapshot" : null);
    for (const [name, value] of roots) this.write(value, name);
  }

  /** Writes about `size` more elements, and returns whether all are written. @throws UnsupportedValueError */
  writeContents(size: number): boolean {
    const { writer } = this;
    const lengthMax = writer.length + size * bytesPerElement;
    for (let left = size; left > 0 && writer.length < lengthMax; left--) {
      if (this.at < this.contents.values.length) this.writeElement();
      else if (this.current + 1 < this.objects.size) this.beginContents();
      else return true;
    }
    return false;
  }

  /** Writes all elements. Returns false as soon as the writer has more than `bytesMax`. @throws UnsupportedValueError */
  writeAll(bytesMax: number): boolean {
    while (this.writer.length <= bytesMax)
      if (this.writeContents(1024)) return this.writer.length <= bytesMax;
    return false;
  }

  /** Takes a shallow copy of an object that is about to change, unless it has one or needs none. */
  preserve(value: object): void {
    if (this.contents.values === value) this.contents = copyContents(value);
    if ((this.objects.numberOf(value) ?? Number.POSITIVE_INFINITY) <= this.current) return;
    this.preserved ??= new Map();
    if (!this.preserved.has(value)) this.preserved.set(value, copyContents(value));
  }

  private beginContents(): void {
    const value = (this.container = this.objects.entryAt(++this.current));
    if (isLeaf(value)) return;
    if (
      this.rules.isSoleSnapshot !== true &&
      !Array.isArray(value) &&
      !(value instanceof Set) &&
      Object.getOwnPropertySymbols(value).length > 0
    )
      throw new UnsupportedValueError(`a key of ${this.pathOf(this.current)}`, "a symbol");
    this.contents = this.replacementOf(value) ?? contentsOf(value);
    this.at = 0;
    this.writer.varint(this.contents.values.length);
  }

  private writeElement(): void {
    const { keys, values } = this.contents;
    const at = this.at++;
    const value = values[at];
    const { container } = this;
    this.heapBytes += entryHeapBytes(container, keys?.[at], values.length) + primitiveHeapBytes(value);
    if (keys !== null) {
      this.writeKey(keys[at]);
      this.write(value, keys[at]);
    } else if (container instanceof Set) this.writeKey(value);
    else if (at in values) this.write(value, at);
    else throw new UnsupportedValueError(this.pathTo(this.current, at), "a hole in an array");
  }

  private write(value: unknown, key: unknown): void {
    if (typeof value === "object" && value !== null) this.writeObject(value, key);
    else if (isPrimitive(value)) writePrimitive(this.writer, value);
    else throw new UnsupportedValueError(this.pathTo(this.current, key), `a ${typeof value}`);
  }

  private writeObject(given: object, key: unknown): void {
    const { writer, objects, rules } = this;
    const value = rules.unwrap?.(given) ?? given;
    const keptAt = rules.keptAt?.(value);
    if (keptAt !== undefined) {
      writer.u8(Tag.kept).varint(keptAt);
      return;
    }
    const number = objects.numberOf(value);
    if (number !== undefined) {
      writer.u8(Tag.reference).varint(number);
      return;
    }
    let [own, tag] = [value, tagOf(value)];
    if (tag === null && rules.isOwnRealm !== true) tag = tagOf((own = adopt(value)));
    if (tag === null)
      throw new UnsupportedValueError(
        this.pathTo(this.current, key),
        `an instance of ${value.constructor?.name || "a class"}`,
      );
    writer.u8(tag);
    this.heapBytes += heapBytesByTag[tag] ?? 0;
    objects.add(value, own);
    if (rules.isSoleSnapshot !== true) {
      this.parents.push(this.current);
      this.names.push(key);
    }
    if (tag !== Tag.date && tag !== Tag.bytes) return;
    const leaf = this.replacementOf(value)?.values[0] ?? own;
    if (tag === Tag.date) writeNumber(writer, (leaf as Date).getTime());
    else {
      writer.block(leaf as Uint8Array);
      this.heapBytes += (leaf as Uint8Array).length;
    }
  }

  private replacementOf(value: object): Contents | undefined {
    return this.preserved?.get(value) ?? this.rules.changed?.(value);
  }

  private writeKey(key: unknown): void {
    if (!isPrimitive(key)) throw keyError(this.pathOf(this.current));
    this.write(key, key);
  }

  private pathOf(number: number, stepsLeft = pathStepsMax): string {
    return this.pathTo(this.parents[number] ?? noParent, this.names[number], stepsLeft);
  }

  private pathTo(parent: number, key: unknown, stepsLeft = pathStepsMax): string {
    if (parent === noParent) return String(key);
    return `${stepsLeft === 0 ? "…" : this.pathOf(parent, stepsLeft - 1)}${describeKey(key)}`;
  }
}

/** An array is not copied. V8 lists a million entries of a map in milliseconds, but only if keys and values are listed apart. */
export function contentsOf(container: object): Contents {
  if (Array.isArray(container)) return { keys: null, values: container };
  if (container instanceof Map) return { keys: [...container.keys()], values: [...container.values()] };
  if (container instanceof Set) return { keys: null, values: [...container] };
  const keys = Object.keys(container);
  return { keys, values: keys.map((key) => (container as Record<string, unknown>)[key]) };
}

function copyContents(value: object): Contents {
  if (Array.isArray(value)) return { keys: null, values: value.slice() };
  if (!isLeaf(value)) return contentsOf(value);
  return { keys: null, values: [copyLeaf(value)] };
}

export function copyLeaf(value: Leaf): Leaf {
  return value instanceof Uint8Array ? value.slice() : new RealDate(value);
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

const heapBytesByTag: Readonly<Record<number, number>> = {
  [Tag.object]: objectHeapBytes.plain,
  [Tag.bareObject]: objectHeapBytes.bare,
  [Tag.array]: objectHeapBytes.array,
  [Tag.map]: objectHeapBytes.map,
  [Tag.set]: objectHeapBytes.set,
  [Tag.date]: objectHeapBytes.date,
  [Tag.bytes]: objectHeapBytes.bytes,
};

/**
 * A shallow copy of plain data that have other prototypes: those of another realm, as in Jest, or an empty one, as Fastify's parameters
 * have. Any other object is returned as it is.
 */
function adopt(value: object): object {
  const prototype = Object.getPrototypeOf(value) as object;
  const parent = Object.getPrototypeOf(prototype) as object | null;
  if (parent === null) {
    const isPlain = Reflect.ownKeys(prototype).length === 0 || prototype.constructor?.name === "Object";
    return isPlain ? { ...value } : value;
  }
  // The prototypes of a subclass are one more.
  if (Object.getPrototypeOf(parent) !== null) return value;
  if (Array.isArray(value)) return ([] as unknown[]).concat(value);
  const kind = classOf(value);
  if (kind === "Map") return new Map(value as Map<unknown, unknown>);
  if (kind === "Set") return new Set(value as Set<unknown>);
  return kind === "Date" ? new RealDate(value as Date) : value;
}

function tagOf(value: object): number | null {
  const tag = tagsByPrototype.get(Object.getPrototypeOf(value));
  if (tag !== undefined) return tag;
  // Includes Buffer, also where a test runner has replaced the global classes.
  return ArrayBuffer.isView(value) && Reflect.get(value, Symbol.toStringTag) === "Uint8Array"
    ? Tag.bytes
    : null;
}

export type Leaf = Date | Uint8Array;

/** Fake timers replace the global class. */
const RealDate = Date;

/** Whether an object of a state holds no other values. A query calls this for each object, where {@link tagOf} would be too slow. */
export function isLeaf(value: object): value is Leaf {
  return value instanceof RealDate || ArrayBuffer.isView(value);
}

const pathStepsMax = 20;

/** A key as a step of a path: `.name` or `[3]`. */
export function describeKey(key: unknown): string {
  const text = String(key).slice(0, 40);
  return /^[a-z_]\w*$/i.test(text) ? `.${text}` : `[${text}]`;
}

const sparseKey = 2 ** 31;

/** Sets an own property, also one named `__proto__`. */
export function setProperty(target: object, key: string, value: unknown): void {
  if (typeof key === "string" && isDigit(key, 0) && Number(key) > 16 && !(Number(key) - 1 in target)) {
    // For the key 999, V8 would allocate a list of 1,500 elements. After such a large key, it uses a hash table for good.
    if (!(sparseKey in target)) Reflect.deleteProperty(Object.assign(target, { [sparseKey]: 0 }), sparseKey);
  }
  if (key === "__proto__")
    Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  else (target as Record<string, unknown>)[key] = value;
}

/** Reads values. After a FormatError for missing input, it can continue when its reader has the input from {@link position} on. */
export class Decoder {
  /** The reader's position after the last complete count or element. */
  position = 0;
  private readonly reader: ByteReader;
  private readonly kept: readonly object[];
  private readonly objects: object[] = [];
  /** The number of the object whose contents are being read, and how many elements it lacks. */
  private current = -1;
  private left = 0;

  constructor(reader: ByteReader, kept: readonly object[] = []) {
    this.reader = reader;
    this.kept = kept;
  }

  readAll(count: number): readonly unknown[] {
    const roots: unknown[] = [];
    while (roots.length < count) roots.push(this.read());
    this.readContents();
    return roots;
  }

  /** Fills the objects that were read, and those that it finds in them. @throws FormatError */
  readContents(): void {
    const { reader, objects } = this;
    for (;;) {
      this.position = reader.position;
      if (this.left > 0) {
        this.readElement(objects[this.current] as object);
        this.left--;
        continue;
      }
      const next = objects[this.current + 1];
      if (next === undefined) return;
      this.left = isLeaf(next) ? 0 : reader.varint();
      this.current++;
    }
  }

  /** Reads a value, without its contents. @throws FormatError */
  read(): unknown {
    const tag = this.reader.u8();
    if (tag < Tag.reference) return readPrimitive(this.reader, tag);
    if (tag === Tag.reference || tag === Tag.kept) {
      const value = (tag === Tag.kept ? this.kept : this.objects)[this.reader.varint()];
      if (value === undefined) throw new FormatError("a value refers to an object that does not exist");
      return value;
    }
    const value = this.makeObject(tag);
    this.objects.push(value);
    return value;
  }

  private makeObject(tag: number): object {
    switch (tag) {
      case Tag.date:
        return new Date(Number(readPrimitive(this.reader)));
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

  private readElement(container: object): void {
    if (Array.isArray(container)) container.push(this.read());
    else if (container instanceof Set) container.add(readPrimitive(this.reader));
    else if (container instanceof Map) container.set(readPrimitive(this.reader), this.read());
    else setProperty(container, String(readPrimitive(this.reader)), this.read());
  }
}

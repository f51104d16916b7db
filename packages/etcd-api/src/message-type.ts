/**
 * The generated descriptor of a message: a plain object with functions that create, measure, write and read it.
 */

import { type DecodeLimits, defaultDecodeLimits, WireReader } from "./wire-reader.ts";

/**
 * The representation of a 64-bit field.
 *
 * - `id`: a bigint with all 64 bits. For IDs: leases, members, clusters, watches.
 * - `exact`: a number; a message with a value beyond ±(2^53 − 1) is rejected. For a server's counters.
 * - `clamped`: a number, clamped to ±(2^53 − 1). For request values that are compared with a counter: no counter gets
 *   that large, so the comparison has the same result.
 */
export type LongForm = "id" | "exact" | "clamped";

/** Kinds of values. */
export type FieldKind =
  "bool" | "int32" | "uint32" | "int64" | "uint64" | "string" | "bytes" | "enum" | "message";

/** Numbers of an enum by their names. */
export type EnumValues = Readonly<Record<string, number>>;

/** One field of a message. */
export type Field = {
  /** The name in the definition and in JSON output. */
  readonly name: string;
  /** In lower camel case, which JSON that comes in may use too. */
  readonly jsonName: string;
  /** Property of the message; of a field in a oneof, the `case`. */
  readonly property: string;
  readonly number: number;
  readonly kind: FieldKind;
  readonly repeated: boolean;
  /** Property of the oneof that it belongs to. */
  readonly oneof: string | null;
  /** Only of 64 bits. */
  readonly long: LongForm | null;
  /** Only of an enum. */
  readonly values: EnumValues | null;
  /** Only of a message; a function, for a message may contain itself. */
  readonly message: (() => MessageType<object>) | null;
};

/** A message type without `readonly`, for code that builds it. */
export type Mutable<T> = {
  -readonly [K in keyof T]: T[K] extends readonly (infer E)[] ? E[] : T[K];
};

/** A kind of message. `T` always has all its properties, in the same order: objects of one shape. */
export type MessageType<T extends object> = {
  /** Full name, as in `etcdserverpb.RangeRequest`. */
  readonly name: string;
  /** By number. */
  readonly fields: readonly Field[];
  /** A message of zeros, empty lists and nulls, except what is given. */
  create(init?: Partial<T>): T;
  /** Bytes of the encoded message. Throws RangeError if a number does not fit its field. */
  size(message: T): number;
  /**
   * Writes the message before `end` and returns where it begins: exactly `size(message)` before. The message must not
   * have changed since it was measured, and `target` must have the room.
   */
  write(message: T, target: Uint8Array, end: number): number;
  /** Merges what the reader has, up to its `end`, into a message. Throws DecodeError. */
  read(reader: WireReader, message: T): void;
};

/**
 * Up to this size a Uint8Array is cheap, because it is on the JavaScript heap; above it, Node's pool is ten times as
 * fast.
 */
const heapBytesMax = 64;

/**
 * Encodes a message into a new buffer or a slice of Node's buffer pool. Throws RangeError if a number does not fit
 * its field.
 */
export function encode<T extends object>(type: MessageType<T>, message: T): Uint8Array {
  const size = type.size(message);
  const target = size <= heapBytesMax ? new Uint8Array(size) : takeFromPool(size);
  if (type.write(message, target, size) !== 0) throw new Error(`${type.name} changed while it was encoded`);
  return target;
}

/** A plain Uint8Array, for `slice()` of a Buffer would not copy. */
function takeFromPool(size: number): Uint8Array {
  const room = Buffer.allocUnsafe(size);
  return new Uint8Array(room.buffer, room.byteOffset, size);
}

/**
 * Decodes a message from bytes. Unknown fields are dropped.
 *
 * Byte strings in it are views of `bytes`, because copying costs more than all the rest: leave `bytes` as they are while
 * the message is in use, and copy (`slice()`) what is kept for longer, or it keeps all of `bytes` in memory.
 *
 * @throws {DecodeError} and nothing else, whatever the bytes.
 */
export function decode<T extends object>(
  type: MessageType<T>,
  bytes: Uint8Array,
  limits: DecodeLimits = defaultDecodeLimits,
): T {
  const message = type.create();
  type.read(new WireReader(bytes, limits), message);
  return message;
}

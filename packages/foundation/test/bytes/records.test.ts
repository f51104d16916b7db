/** The reader returns what the writer wrote, and reports any other input as corrupt. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  ByteWriter,
  type CorruptError,
  lentBytesMin,
  putBefore,
  ByteReader as Reader,
  withHeadRoom,
} from "../../src/bytes/index.ts";
import { anyText } from "./any-text.ts";

class Corrupt extends Error {}
const corrupt: CorruptError = (message) => new Corrupt(message);
const ByteReader = Reader.bind(null, corrupt);

/** A value, how it is written, and how it is read. */
type Field = {
  readonly value: unknown;
  readonly write: (writer: ByteWriter) => void;
  readonly read: (reader: Reader) => unknown;
};

const safe = fc.nat({ max: Number.MAX_SAFE_INTEGER });
const bits = (count: number): fc.Arbitrary<bigint> => fc.bigInt({ min: 0n, max: (1n << BigInt(count)) - 1n });
const field = <Value>(
  values: fc.Arbitrary<Value>,
  write: (writer: ByteWriter, value: Value) => unknown,
  read: (reader: Reader) => unknown,
): fc.Arbitrary<Field> =>
  values.map((value) => ({ value, write: (writer) => void write(writer, value), read }));

const anyField: fc.Arbitrary<Field> = fc.oneof(
  field(
    fc.nat(0xff),
    (writer, value) => writer.u8(value),
    (reader) => reader.u8(),
  ),
  field(
    fc.boolean(),
    (writer, value) => writer.flag(value),
    (reader) => reader.flag(),
  ),
  field(
    fc.nat(0xffff),
    (writer, value) => writer.u16(value),
    (reader) => reader.u16(),
  ),
  field(
    fc.nat(0xffff_ffff),
    (writer, value) => writer.u32(value),
    (reader) => reader.u32(),
  ),
  field(
    bits(64),
    (writer, value) => writer.u64(value),
    (reader) => reader.u64(),
  ),
  field(
    fc.double({ noNaN: true }),
    (writer, value) => writer.f64(value),
    (reader) => reader.f64(),
  ),
  field(
    fc.nat(0xffff_ffff),
    (writer, value) => writer.u32be(value),
    (reader) => reader.u32be(),
  ),
  field(
    bits(64),
    (writer, value) => writer.u64be(value),
    (reader) => reader.u64be(),
  ),
  field(
    fc.bigInt({ min: -(1n << 63n), max: (1n << 63n) - 1n }),
    (writer, value) => writer.u64be(value),
    (reader) => reader.i64be(),
  ),
  field(
    safe,
    (writer, value) => writer.varint(value),
    (reader) => reader.varint(),
  ),
  field(
    fc.maxSafeInteger(),
    (writer, value) => writer.signed(value),
    (reader) => reader.signed(),
  ),
  field(
    fc.uint8Array({ maxLength: 200 }),
    (writer, value) => writer.block(value),
    (reader) => reader.block(),
  ),
  field(
    fc.uint8Array({ maxLength: 200 }),
    (writer, value) => writer.block(value),
    (reader) => reader.keptBlock(),
  ),
  field(
    anyText,
    (writer, value) => writer.text(value),
    (reader) => reader.exactText(),
  ),
);
const record = fc.array(anyField, { maxLength: 12 });

function write(fields: readonly Field[], writer: ByteWriter = new ByteWriter()): ByteWriter {
  for (const each of fields) each.write(writer);
  return writer;
}

test("every record round-trips at any offset", async () => {
  await fc.assert(
    fc.property(record, fc.nat(20), fc.nat(20), (fields, before, behind) => {
      const bytes = write(fields).copy();
      const framed = new Uint8Array(before + bytes.length + behind).fill(0xee);
      framed.set(bytes, before);
      const readers = [
        new ByteReader(bytes),
        new ByteReader(Buffer.from(bytes)),
        new ByteReader().open(framed, before, before + bytes.length),
      ];
      for (const reader of readers) {
        for (const { value, read } of fields) assert.deepEqual(read(reader), value);
        assert.equal(reader.remaining, 0);
        reader.finish();
      }
    }),
    { numRuns: 1000 },
  );
});

test("a writer can be reused, and all its output methods give the same bytes", async () => {
  const writer = new ByteWriter({ capacityBytes: 1 });
  await fc.assert(
    fc.property(record, (fields) => {
      const expected = write(fields).copy();
      write(fields, writer.reset());
      assert.equal(writer.length, expected.length);
      assert.deepEqual(writer.copy(), expected);
      assert.deepEqual(writer.view(), expected);
      assert.deepEqual(writer.copyTo(new Uint8Array(expected.length)), expected);
      assert.deepEqual(writer.detach(), expected);
      assert.equal(writer.length, 0);
    }),
  );
});

test("buffers taken from a writer share memory without overwriting each other", async () => {
  const writer = new ByteWriter();
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 40_000 }), { maxLength: 8 }), (units) => {
      const taken = units.map((unit): Uint8Array => {
        writer.begin(unit.length);
        return writer.raw(unit).handOver();
      });
      assert.deepEqual(taken, units);
    }),
    { numRuns: 50 },
  );
});

test("a zero-copy writer references long byte strings, and its chunks equal the copied output", async () => {
  const lengths = fc.constantFrom(0, 10, lentBytesMin - 1, lentBytesMin, 3 * lentBytesMin);
  const lending = new ByteWriter({ mayLend: true });
  await fc.assert(
    fc.property(fc.array(fc.tuple(lengths, safe), { maxLength: 4 }), (parts) => {
      const copying = new ByteWriter();
      const own = parts.map(([length]) => new Uint8Array(length).fill(length + 1));
      parts.forEach(([, number], at) => {
        for (const writer of [copying, lending]) writer.varint(number).block(own[at] as Uint8Array);
      });
      assert.equal(lending.totalBytes, copying.length);
      const pieces = lending.takePieces();
      assert.ok(Buffer.concat(pieces).equals(copying.view()));
      for (const each of own) assert.equal(pieces.includes(each), each.length >= lentBytesMin);
      assert.equal(lending.totalBytes, 0);
    }),
    { numRuns: 50 },
  );
});

test("headers are prepended to a long byte string without copying it or overwriting bytes in use", () => {
  const bytes = withHeadRoom(lentBytesMin).fill(7);
  const head = Uint8Array.of(1, 2, 3);
  const once = putBefore(head, bytes);
  assert.equal(once.buffer, bytes.buffer);
  const twice = putBefore(Uint8Array.of(9), once);
  assert.equal(twice.buffer, bytes.buffer);
  // The room before these is taken.
  const others = [putBefore(Uint8Array.of(5, 6), bytes), putBefore(Uint8Array.of(8), once)];
  // There never was any here, or not so much.
  const long = new Uint8Array(300).fill(4);
  others.push(putBefore(long, twice), putBefore(head, new Uint8Array(lentBytesMin + 3).subarray(3)));
  others.push(putBefore(head, withHeadRoom(3)));
  for (const other of others) assert.notEqual(other.buffer, bytes.buffer);
  assert.ok(Buffer.concat([Uint8Array.of(9), head, bytes]).equals(twice));
  assert.ok(Buffer.concat([Uint8Array.of(5, 6), bytes]).equals(others[0] as Uint8Array));
  assert.ok(Buffer.concat([Uint8Array.of(8), head, bytes]).equals(others[1] as Uint8Array));
  assert.ok(Buffer.concat([long, twice]).equals(others[2] as Uint8Array));
  const again = putBefore(Uint8Array.of(10, 11), once, true);
  assert.equal(again.buffer, bytes.buffer);
  assert.ok(Buffer.concat([Uint8Array.of(10, 11), head, bytes]).equals(again));
});

test("writing a slice of a byte string equals writing a copy of that slice", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(200), fc.nat(200), (bytes, one, other) => {
      const [from = 0, to = 0] = [one, other].map((at) => Math.min(at, bytes.length)).sort((a, b) => a - b);
      const expected = new ByteWriter().block(bytes.slice(from, to)).copy();
      assert.deepEqual(new ByteWriter().block(bytes, from, to).copy(), expected);
    }),
  );
});

test("varints use the fewest bytes, and writing an invalid number throws", () => {
  const sizes = [
    0,
    127,
    128,
    2 ** 14 - 1,
    2 ** 14,
    2 ** 28 - 1,
    2 ** 28,
    2 ** 31,
    2 ** 32 + 1,
    2 ** 49,
    Number.MAX_SAFE_INTEGER,
  ];
  assert.deepEqual(
    sizes.map((value) => new ByteWriter().varint(value).length),
    [1, 1, 2, 2, 3, 4, 5, 5, 5, 8, 8],
  );
  for (const value of sizes)
    assert.equal(new ByteReader(new ByteWriter().varint(value).copy()).varint(), value);
  for (const value of [-1, 0.5, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY])
    assert.throws(() => new ByteWriter().varint(value), RangeError);
});

test("overlong varints and those above 53 bits are reported as corrupt", () => {
  const wrong = [
    [0x80, 0],
    [0x81, 0x80, 0],
    [...Array<number>(7).fill(0xff), 0x10],
    Array<number>(9).fill(0xff),
  ];
  for (const bytes of wrong)
    assert.throws(() => new ByteReader(Uint8Array.from(bytes)).varint(), Corrupt, bytes.join(" "));
});

test("truncated or arbitrary input fails only with a corruption error", async () => {
  const attempt = (fields: readonly Field[], bytes: Uint8Array): void => {
    const reader = new ByteReader(bytes);
    try {
      for (const { read } of fields) read(reader);
      reader.finish();
    } catch (error) {
      assert.ok(error instanceof Corrupt, String(error));
    }
  };
  await fc.assert(
    fc.property(record, fc.uint8Array({ maxLength: 60 }), (fields, garbage) => {
      attempt(fields, garbage);
      const bytes = write(fields).view();
      for (let length = 0; length < bytes.length; length++) {
        const reader = new ByteReader(bytes, 0, length);
        assert.throws(() => fields.forEach(({ read }) => read(reader)), Corrupt);
      }
    }),
    { numRuns: 500 },
  );
  // A length that nobody can have: refused before any room is made.
  const huge = new ByteWriter().varint(Number.MAX_SAFE_INTEGER).copy();
  assert.throws(() => new ByteReader(huge).block(), Corrupt);
});

test("display text is bounded and safe to log, and exact text round-trips or is reported as corrupt", () => {
  const bytes = new ByteWriter().text("\u{feff}a\nb\u{7}ü").copy();
  assert.equal(new ByteReader(bytes).text(20), "a?b?ü");
  assert.equal(new ByteReader(bytes).exactText(), "\u{feff}a\nb\u{7}ü");
  assert.throws(() => new ByteReader(bytes).text(8), Corrupt);
  const none = new ByteWriter().block(Uint8Array.of(0x61, 0xff)).copy();
  assert.equal(new ByteReader(none).text(20), "a\u{fffd}");
  assert.throws(() => new ByteReader(none).exactText(), Corrupt);
});

test("byte strings are read as views, but short retained ones are copied to free the buffer", () => {
  const bytes = new ByteWriter().block(new Uint8Array(64)).block(new Uint8Array(65)).copy();
  const reader = new ByteReader(bytes);
  assert.deepEqual(
    [reader.keptBlock(), reader.keptBlock()].map(({ buffer }) => buffer === bytes.buffer),
    [false, true],
  );
  reader.open(bytes);
  assert.deepEqual(
    [reader.block(), reader.block()].map(({ buffer }) => buffer === bytes.buffer),
    [true, true],
  );
});

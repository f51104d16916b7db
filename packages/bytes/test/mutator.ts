/**
 * Seeded choices and mutations for fuzz tests. A mutation sometimes changes nothing, so that an input of several parts gets past
 * the first ones. Targets mutate at the level of their format and then repair lengths and checksums, to reach the code behind them.
 */

/** Values at which lengths, counts and offsets go wrong. */
const boundaries = [
  0,
  1,
  2,
  0x7f,
  0x80,
  0xff,
  0x100,
  0x3fff,
  0x4000,
  0xffff,
  0x1_0000,
  0xff_ffff,
  2 ** 27,
  2 ** 30,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32 - 1,
  2 ** 32,
  2 ** 53 - 1,
].map(BigInt);
const longBoundaries = [...boundaries, 2n ** 53n, 2n ** 63n - 1n, 2n ** 63n, 2n ** 64n - 1n];

const oddTexts = [
  "",
  " ",
  "\0",
  "/",
  "a/b",
  "..",
  "%",
  "%zz",
  "-1",
  "0x10",
  "1e999",
  "NaN",
  "é",
  "😀",
  "\ud800",
  "\ufeff",
  "\r\n",
  "\u001b[2J",
  "__proto__",
  "constructor",
  "toString",
];
const oddJson = [
  "null",
  "true",
  "0",
  "-0",
  "-1",
  "1.5",
  "1e999",
  "1e-999",
  "9007199254740993",
  "-9223372036854775809",
  "[]",
  "{}",
  "[null]",
  '{"toString":1}',
  '{"__proto__":{"length":1}}',
];

/** The random choices of one case. */
export class Mutator {
  private state: number;

  constructor(seed: number) {
    this.state = Math.imul(seed, 0x85eb_ca6b) >>> 0;
  }

  /** An integer in `[0, bound)`; 0 if the bound is 0. The generator is SplitMix with 32 bits. */
  below(bound: number): number {
    this.state = (this.state + 0x9e37_79b9) >>> 0;
    let mixed = Math.imul(this.state ^ (this.state >>> 16), 0x21f0_aaad);
    mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a_2d97);
    return Math.floor((((mixed ^ (mixed >>> 15)) >>> 0) / 2 ** 32) * bound);
  }

  oneIn(times: number): boolean {
    return this.below(times) === 0;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)] as Item;
  }

  /** Between none and `countMax` items. */
  some<Item>(countMax: number, make: (index: number) => Item): Item[] {
    return Array.from({ length: this.below(countMax + 1) }, (_, index) => make(index));
  }

  /** An unsigned integer of so many bits: small, or at a boundary. */
  integer(bits: number): bigint {
    return BigInt.asUintN(bits, this.oneIn(2) ? BigInt(this.below(12)) : this.pick(longBoundaries));
  }

  randomBytes(length: number): Buffer {
    return Buffer.from(Array.from({ length }, () => this.below(256)));
  }

  /** A string that programs tend to mishandle. */
  oddText(): string {
    return this.pick(oddTexts).repeat(this.oneIn(10) ? this.pick([2, 300, 20_000]) : 1);
  }

  /** Cuts bytes into pieces, as a network does. */
  chunks(bytes: Uint8Array): Uint8Array[] {
    const cuts = [0, ...this.some(4, () => this.below(bytes.length)), bytes.length].toSorted(
      (one, other) => one - other,
    );
    return cuts
      .slice(1)
      .map((end, index) => bytes.subarray(cuts[index], end))
      .filter(({ length }) => length > 0);
  }

  /** Drops, repeats or moves up to two items. */
  list<Item>(valid: readonly Item[]): Item[] {
    const items = [...valid];
    for (let left = this.below(3); left > 0 && items.length > 0; left--) {
      const taken = items.splice(this.below(items.length), 1);
      for (let copies = this.below(3); copies > 0; copies--)
        items.splice(this.below(items.length + 1), 0, ...taken);
    }
    return items;
  }

  /** Up to three changes: a bit, an integer of any width or a varint, a cut, an insertion, a repetition. */
  bytes(valid: Uint8Array): Buffer {
    let bytes: Buffer = Buffer.from(valid);
    for (let left = this.below(4); left > 0; left--) {
      const at = this.below(bytes.length + 1);
      const [removed, inserted] = this.edit(bytes, at);
      bytes = Buffer.concat([bytes.subarray(0, at), inserted, bytes.subarray(at + removed)]);
    }
    return bytes;
  }

  /** As {@link bytes}, for one input in `times`. */
  sometimes(times: number, valid: Uint8Array): Buffer {
    return this.oneIn(times) ? this.bytes(valid) : Buffer.from(valid);
  }

  /** JSON text of a value in which about one node has another type, is nested deeply, or is missing or repeated. */
  json(valid: unknown): string {
    const nodes = JSON.stringify(valid).split(/[,[{]/).length + 1;
    const write = (value: unknown): string => {
      const isChosen = this.oneIn(nodes);
      if (isChosen && this.oneIn(2)) return this.otherJson(value);
      if (typeof value !== "object" || value === null)
        return isChosen ? this.otherJson(value) : JSON.stringify(value);
      const isList = Array.isArray(value);
      const members = Object.entries(value).map(
        ([name, member]) => `${isList ? "" : `${JSON.stringify(name)}:`}${write(member)}`,
      );
      const text = (isChosen ? this.list(members) : members).join(",");
      return isList ? `[${text}]` : `{${text}}`;
    };
    return write(valid);
  }

  private otherJson(value: unknown): string {
    if (this.oneIn(8)) {
      const depth = this.pick([1, 40, 200, 20_000]);
      const [open, close] = this.pick([
        ["[", "]"],
        ['{"a":', "}"],
      ] as const);
      return `${open.repeat(depth)}${JSON.stringify(value)}${close.repeat(depth)}`;
    }
    return this.pick([this.pick(oddJson), JSON.stringify(this.oddText()), String(this.integer(64))]);
  }

  /** How many bytes to remove at a position, and what to insert there. */
  private edit(bytes: Buffer, at: number): readonly [number, Uint8Array] {
    switch (this.below(8)) {
      case 0:
      case 1:
        return [1, Uint8Array.of((bytes[at] ?? 0) ^ (1 << this.below(8)))];
      case 2:
      case 3: {
        const field = Buffer.alloc(8);
        field.writeBigUInt64LE(this.integer(64));
        const width = this.pick([1, 2, 4, 8]);
        return [width, this.oneIn(2) ? field.subarray(0, width) : field.subarray(0, width).toReversed()];
      }
      case 4:
        return [1, varint(this.integer(64))];
      case 5:
        return [this.oneIn(2) ? bytes.length : 1 + this.below(8), new Uint8Array(0)];
      case 6:
        return [0, this.randomBytes(1 + this.below(8))];
      default: {
        const piece = bytes.subarray(at, at + 1 + this.below(16));
        return [
          0,
          Buffer.alloc(piece.length * this.pick([1, 1, 3, 200, 5000]), piece.length > 0 ? piece : 0),
        ];
      }
    }
  }
}

/** An unsigned integer as in protobuf. */
export function varint(value: bigint | number): Buffer {
  const bytes: number[] = [];
  let rest = BigInt(value);
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Buffer.from([...bytes, Number(rest)]);
}

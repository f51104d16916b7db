/**
 * The keys that the logged-in user may read. A member rejects a whole request that touches any other key, so the sections
 * narrow their reads to these, and say what is left out. They offer changes only for those that the user may also write.
 */

import type { ReadableView } from "../view.ts";
import type { Api } from "./api.ts";
import { endOfPrefix, fromBase64, keyText, textIn, toBase64 } from "./bytes.ts";
import { type Child, h } from "./dom.ts";
import { type KeyJson, type RangeJson, readRange } from "./key-store.ts";

/** `[low, high)`, with one character for each byte, so that strings compare as keys do. */
type Range = { readonly low: string; readonly high: string };

const firstKey = "\0";
/** Sorts after every key. */
const unbounded = "\u0100";
const rangesNamed = 8;

/** The user's permissions at one moment. */
export class ReadableKeys {
  private readonly api: Api;
  private readonly ranges: readonly Range[];
  private readonly writable: readonly Range[];

  private constructor(api: Api, { ranges, writable }: ReadableView) {
    this.api = api;
    this.ranges = decodeRanges(ranges);
    this.writable = decodeRanges(writable);
  }

  /** @throws ApiError */
  static async load(api: Api): Promise<ReadableKeys> {
    return new ReadableKeys(api, await api.get<ReadableView>("/dashboard/readable"));
  }

  /** The first key of each range. For a permission on a prefix, that is the prefix. */
  get starts(): readonly Uint8Array[] {
    return this.ranges.map(({ low }) => bytesIn(low));
  }

  /** Whether the user may read every key with this prefix. */
  covers(prefix: Uint8Array): boolean {
    return contains(this.ranges, rangeOf(prefix, endOfPrefix(prefix)));
  }

  /** Whether the user may read and write the keys of `[from, to)`, or the one key `from`. Every change compares first. */
  mayChange(from: Uint8Array, to: Uint8Array = Uint8Array.of(...from, 0)): boolean {
    return [this.ranges, this.writable].every((ranges) => contains(ranges, rangeOf(from, to)));
  }

  /** Whether there is any key that the user may change. */
  get mayChangeAny(): boolean {
    return this.writable.some((one) => this.ranges.some(({ low, high }) => low < one.high && one.low < high));
  }

  /** Whether the user may read any key with this prefix. */
  touches(prefix: Uint8Array): boolean {
    return this.within(prefix, endOfPrefix(prefix)).length > 0;
  }

  /**
   * Reads the permitted keys of `[from, to)`, where a zero byte is no upper bound. `count` leaves out the ranges after the limit.
   * @throws ApiError
   */
  async read(
    from: Uint8Array,
    to: Uint8Array,
    options: { readonly limit: number; readonly keys_only?: boolean | undefined },
  ): Promise<RangeJson> {
    const kvs: KeyJson[] = [];
    let count = 0;
    const ranges = this.within(from, to);
    for (const [at, { low, high }] of ranges.entries()) {
      const found = await readRange(this.api, {
        ...options,
        key: btoa(low),
        range_end: btoa(high === unbounded ? firstKey : high),
        limit: options.limit - kvs.length,
      });
      kvs.push(...(found.kvs ?? []));
      count += Number(found.count ?? 0);
      if (found.more === true || (kvs.length >= options.limit && at + 1 < ranges.length))
        return { kvs, more: true, count: String(count) };
    }
    return { kvs, more: false, count: String(count) };
  }

  /** Says what the user may read and what to grant, unless all keys with the prefix are readable. `things` names what they hold. */
  notice(prefix: Uint8Array, things: string): Child {
    if (this.covers(prefix)) return null;
    const named = this.ranges.slice(0, rangesNamed).map(rangeText);
    const others = this.ranges.length - named.length;
    const word = `'${(textIn(prefix) ?? "PREFIX").replaceAll("'", "'\\''")}'`;
    return h(
      "div",
      { key: "restricted", class: "restricted remedy" },
      h(
        "p",
        {},
        named.length === 0
          ? "You may not read any key."
          : `You may read only ${named.join(", ")}${others > 0 ? ` and ${others} more` : ""}.`,
        ` Other ${things} are hidden. To show them, an administrator can run:`,
      ),
      h(
        "code",
        {},
        `quorate role grant-permission ROLE read ${prefix.length === 0 ? "PREFIX" : word} --prefix`,
      ),
    );
  }

  private within(from: Uint8Array, to: Uint8Array): readonly Range[] {
    const wanted = rangeOf(from, to);
    return this.ranges
      .map(({ low, high }) => ({
        low: low > wanted.low ? low : wanted.low,
        high: high < wanted.high ? high : wanted.high,
      }))
      .filter(({ low, high }) => low < high);
  }
}

function decodeRanges(ranges: ReadableView["ranges"]): readonly Range[] {
  const decoded = ranges?.map(({ low, high }) => ({
    low: atob(low),
    high: high === null ? unbounded : atob(high),
  }));
  return decoded ?? [{ low: firstKey, high: unbounded }];
}

function contains(ranges: readonly Range[], wanted: Range): boolean {
  return ranges.some(({ low, high }) => low <= wanted.low && wanted.high <= high);
}

function rangeOf(from: Uint8Array, to: Uint8Array): Range {
  const high = atob(toBase64(to));
  return { low: atob(toBase64(from)) || firstKey, high: high === firstKey ? unbounded : high };
}

function bytesIn(key: string): Uint8Array {
  return fromBase64(btoa(key));
}

function rangeText({ low, high }: Range): string {
  const first = bytesIn(low);
  if (high === `${low}\0`) return `the key ${keyText(first)}`;
  if (high === rangeOf(first, endOfPrefix(first)).high) return `the prefix ${keyText(first)}`;
  return `the keys from ${keyText(first)}${high === unbounded ? "" : ` up to ${keyText(bytesIn(high))}`}`;
}

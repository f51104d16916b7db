/**
 * Admits a map's writes by the number of entries and by the memory budget. Both count the writes in flight.
 */

import { ClientError } from "@quorate/etcd-client/error";
import type { HeapBudget } from "@quorate/etcd-client/heap-budget";
import { toBytes } from "@quorate/etcd-client/selection";
import type { KeySummary } from "../key-summary.ts";
import type { Mirror } from "../mirror.ts";

/** What one write holds until the local copy has it. */
export type Reservation = {
  /** Reserves room for a value, in place of an earlier one. Throws ClientError `too-large`, `busy`. */
  readonly put: (text: string) => void;
  readonly end: () => void;
};

const entriesMax = 100_000;
/** The promises, closures and request of a write. */
const writeOverheadBytes = 6_000;
/** An entry's place in the cache, and the record of its lease. */
const cacheOverheadBytes = 200;

const [quote, backslash, comma, colon, brace, bracket] = toBytes('"\\,:{[');

/** Estimates the heap for a key and its parsed value. Many small parts take far more than their JSON. */
export function cachedBytes(key: Uint8Array, json: Uint8Array): number {
  let bytes = cacheOverheadBytes + 2 * key.length;
  let [isText, isWide] = [false, false];
  for (let at = 0; at < json.length; at++) {
    const byte = json[at] as number;
    if (byte === quote) isText = !isText;
    else if (isText) {
      if (byte > 127 || (byte === backslash && json[++at] === 0x75)) isWide = true;
    } else if (byte === comma || byte === colon) bytes += 28;
    else if (byte === brace || byte === bracket) bytes += 56;
  }
  return bytes + json.length * (isWide ? 2 : 1);
}

/** Reserves an entry and memory for each write of a map, or rejects the write. Its methods take keys as the store has them. */
export class MapRoom {
  private readonly budget: HeapBudget;
  private readonly mirror: Mirror<KeySummary>;
  private readonly subject: string;
  /** The number of puts in flight, by key. */
  private readonly puts = new Map<string, number>();
  /** Those keys that the mirror lacks. */
  private readonly added = new Set<string>();

  constructor(budget: HeapBudget, mirror: Mirror<KeySummary>, subject: string) {
    this.budget = budget;
    this.mirror = mirror;
    this.subject = subject;
  }

  /** Begins a set or an update. Throws ClientError `too-large`, `busy`. */
  reserve(key: string): Reservation {
    const { budget, puts, added } = this;
    let [bytes, isPut] = [0, false];
    const resize = (needed: number): void => {
      if (this.mirror.tooLarge !== null) throw this.mirror.tooLarge;
      budget.take(needed - bytes, `a write to ${this.subject}`, puts.size > 0 ? "busy" : "too-large");
      bytes = needed;
    };
    resize(writeOverheadBytes);
    return {
      put: (text) => {
        const isNew = !added.has(key) && this.mirror.get(key) === undefined;
        if (isNew) this.checkEntries();
        const entry = { key: toBytes(key), value: toBytes(text) };
        resize(writeOverheadBytes + entry.value.length + this.mirror.bytesOf(entry));
        if (isNew) added.add(key);
        if (!isPut) puts.set(key, (puts.get(key) ?? 0) + 1);
        isPut = true;
      },
      end: () => {
        budget.add(-bytes);
        if (!isPut) return;
        const left = (puts.get(key) ?? 1) - 1;
        if (left > 0) puts.set(key, left);
        else for (const keys of [puts, added]) keys.delete(key);
      },
    };
  }

  /** Follows a change of the mirror. */
  noteChange(key: string, exists: boolean): void {
    if (exists) this.added.delete(key);
    else if (this.puts.has(key)) this.added.add(key);
  }

  private checkEntries(): void {
    if (this.mirror.size + this.added.size < entriesMax) return;
    const remedy = "every replica holds a map in memory; delete entries, or use the client's put and get";
    throw new ClientError("too-large", `${this.subject} has ${entriesMax} entries`, { remedy });
  }
}

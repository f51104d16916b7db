/**
 * The store's request grammar: generates every possible command, read and watch, including unusual forms, over a few keys
 * and leases, so that all of them interact.
 *
 * Writes stay within the grammar's own keys and do not affect other clients' histories. Reads may cover any key.
 */

import {
  type Command,
  type Compare,
  compare,
  type DeleteRangeRequest,
  deleteRangeRequest,
  type Operation,
  type PutRequest,
  putRequest,
  type RangeRequest,
  rangeRequest,
  type TxnRequest,
  txnRequest,
  type WatchRequest,
} from "@quorate/store";
import { faultOf } from "@quorate/testkit/models";
import type { RandomStream } from "@quorate/testkit/random";
import { bytesOf } from "@quorate/testkit/text";
import { keyPrefix, type TextRange } from "./kv-call.ts";

/** Keys that are written begin so. They stand right behind those of the clients of keys. */
const ownPrefix = "k:";
const ownEnd = "k;";
/** Two that touch: nothing fits in between. */
const ownKeys: readonly string[] = ["k:a", "k:a\0", "k:b", "k:c", "k:d", "k:e"];
const leasesMax = 4;
/** Above this no version, revision or lease will ever be. */
const never = 1_000_000_000;

/** What those who speak the grammar tell each other: revisions that there are, and leases. */
export class SharedKnowledge {
  revision = 1;
  compactRevision = 0;
  /** Some of these are gone. */
  readonly leases: bigint[] = [];
  private granted = 0;

  /** An id that nobody had yet. */
  newLease(): bigint {
    return BigInt(900_000_000 + ++this.granted);
  }

  noteLease(id: bigint): void {
    if (this.leases.includes(id)) return;
    this.leases.push(id);
    if (this.leases.length > leasesMax) this.leases.shift();
  }
}

/** What one client draws. Each has its own habits: some things it does often, others never. */
export class Grammar {
  private readonly random: RandomStream;
  private readonly hearsay: SharedKnowledge;
  /** Who writes, for values that nobody else has. */
  private readonly author: string;
  private readonly keys: readonly string[];
  private readonly places: readonly string[];
  private values = 0;

  constructor(random: RandomStream, hearsay: SharedKnowledge, author: string, keysMax: number) {
    this.random = random;
    this.hearsay = hearsay;
    this.author = author;
    this.keys = ownKeys.slice(0, Math.max(2, keysMax));
    this.places = [...this.keys, ownPrefix, ownEnd, keyPrefix, `${keyPrefix}1`, "l/", "l0"];
  }

  /** A command that changes keys, or might. */
  write(): PutRequest | DeleteRangeRequest | TxnRequest {
    const kind = this.random.below(10);
    if (kind < 4) return this.put();
    return kind < 5 ? this.delete() : this.txn();
  }

  // --- ranges

  private key(): string {
    return this.random.pick(this.keys);
  }

  /** A key, between two places in either order, nothing at all, or everything from a place on. */
  private range(): TextRange {
    const { random, places } = this;
    const kind = random.below(20);
    if (kind < 6) return { key: this.key(), rangeEnd: "" };
    if (kind < 9) return { key: ownPrefix, rangeEnd: ownEnd };
    if (kind < 11) return { key: random.pick(places), rangeEnd: "\0" };
    if (kind < 12) return { key: "\0", rangeEnd: "\0" };
    return this.between(places);
  }

  /** Mostly in order; else it is empty, or the wrong way round. */
  private between(places: readonly string[]): TextRange {
    const { random } = this;
    const [one, other] = [random.pick(places), random.pick(places)];
    const isTurned = one > other && random.chance(700_000);
    return isTurned ? { key: other, rangeEnd: one } : { key: one, rangeEnd: other };
  }

  /** One that holds no keys but the own ones. */
  private ownRange(): TextRange {
    const kind = this.random.below(10);
    if (kind < 5) return { key: this.key(), rangeEnd: "" };
    if (kind < 6) return { key: ownPrefix, rangeEnd: ownEnd };
    return this.between(this.keys);
  }

  // --- operations

  private put(): PutRequest {
    const { random } = this;
    const ignoreValue = random.chance(100_000);
    const ignoreLease = random.chance(100_000);
    // Now and then both are said, which is refused.
    const hasValue = !ignoreValue || random.chance(100_000);
    const hasLease = random.chance(ignoreLease ? 50_000 : 250_000);
    return putRequest({
      key: bytesOf(random.chance(5000) ? "" : this.key()),
      value: bytesOf(hasValue ? this.value() : ""),
      lease: hasLease ? this.lease() : 0n,
      prevKv: random.chance(400_000),
      ignoreValue,
      ignoreLease,
    });
  }

  /** One of a few, or one that nobody wrote before. */
  private value(): string {
    const common = this.random.pick(["", "a", "b", null, null, null]);
    return common ?? `${this.author}.${++this.values}`;
  }

  /** Mostly one that was there some day. */
  lease(): bigint {
    const { random, hearsay } = this;
    return hearsay.leases.length === 0 || random.chance(50_000) ? 7n : random.pick(hearsay.leases);
  }

  private delete(range = this.ownRange()): DeleteRangeRequest {
    const { key, rangeEnd } = range;
    const prevKv = this.random.chance(400_000);
    return deleteRangeRequest({ key: bytesOf(key), rangeEnd: bytesOf(rangeEnd), prevKv });
  }

  /** A read of a range, with whatever can be said about it. */
  read(): RangeRequest {
    const { random } = this;
    const { key, rangeEnd } = this.range();
    const isSorted = random.chance(400_000);
    const isBounded = random.chance(200_000);
    const bound = (): number => (isBounded && random.chance(400_000) ? Math.max(1, this.recent()) : 0);
    return rangeRequest({
      key: bytesOf(key),
      rangeEnd: bytesOf(rangeEnd),
      limit: random.pick([0, 0, 0, 1, 1, 2, 3]),
      revision: random.chance(350_000) ? this.revision() : 0,
      sortOrder: isSorted ? random.below(random.chance(20_000) ? 4 : 3) : 0,
      sortTarget: isSorted ? random.below(5) : 0,
      keysOnly: random.chance(150_000),
      countOnly: random.chance(100_000),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    });
  }

  /** One that is there, one that was compacted or is about to be, or one that will be. */
  revision(): number {
    const { random, hearsay } = this;
    const { revision, compactRevision } = hearsay;
    const kind = random.below(10);
    if (kind < 2) return compactRevision + random.between(-1, 1);
    if (kind < 3) return revision + random.below(8);
    return kind < 6 ? random.between(Math.min(compactRevision, revision), revision) : this.recent();
  }

  private recent(): number {
    return Math.max(0, this.hearsay.revision - this.random.below(12));
  }

  private condition(): Compare {
    const { random } = this;
    const { key, rangeEnd } = random.chance(250_000) ? this.range() : { key: this.key(), rangeEnd: "" };
    const target = random.below(5);
    return compare({
      key: bytesOf(key),
      rangeEnd: bytesOf(rangeEnd),
      target,
      result: random.below(4),
      // Versions are small; revisions are near the last one, or none.
      number: target === 0 ? random.below(4) : random.chance(300_000) ? 0 : this.recent(),
      value: target === 3 ? bytesOf(random.pick(["", "a", "b"])) : bytesOf(""),
      lease: target === 4 && random.chance(600_000) ? this.lease() : 0n,
    });
  }

  // --- transactions

  /** Reads under conditions. */
  readTxn(): TxnRequest {
    const { random } = this;
    return txnRequest({
      compare: this.some(2, () => this.condition()),
      success: this.some(3, () => this.read()),
      failure: random.chance(500_000) ? [this.read()] : [],
    });
  }

  /**
   * A transaction of any operations, nested up to three deep. With so few keys, most would change a key twice and be
   * rejected, which should be tested often but not always.
   */
  private txn(): TxnRequest {
    const { random } = this;
    if (random.chance(80_000)) return this.idleTxn();
    let drawn = this.nest(2);
    for (let tries = random.below(6); tries > 0 && faultOf(drawn) !== ""; tries--) drawn = this.nest(2);
    return drawn;
  }

  private nest(depth: number): TxnRequest {
    return txnRequest({
      compare: this.some(2, () => this.condition()),
      success: this.some(3, () => this.operation(depth)),
      failure: this.some(2, () => this.operation(depth)),
    });
  }

  private operation(depth: number): Operation {
    const kind = this.random.below(20);
    if (kind < 8) return this.put();
    if (kind < 12) return this.delete();
    if (kind < 17 || depth === 0) return this.read();
    return this.nest(depth - 1);
  }

  /** Its condition never holds, so it may name any keys; whether it is refused does not depend on that. */
  private idleTxn(): TxnRequest {
    const condition = compare({ key: bytesOf(ownPrefix), target: 0, result: 1, number: never });
    const operations: readonly Operation[] = [this.put(), this.delete(this.range())];
    return txnRequest({
      compare: [condition],
      success: this.random.chance(500_000) ? operations : operations.toReversed(),
      failure: this.some(2, () => this.read()),
    });
  }

  private some<Item>(most: number, draw: () => Item): readonly Item[] {
    return Array.from({ length: this.random.below(most + 1) }, draw);
  }

  // --- watches

  /** A watch from now on, from some revision on, or from one that is gone or not there yet. */
  watch(): WatchRequest {
    const { random } = this;
    const { key, rangeEnd } = this.range();
    return {
      key: bytesOf(key),
      rangeEnd: bytesOf(rangeEnd),
      startRevision: this.watchStart(),
      prevKv: random.chance(500_000),
      noPut: random.chance(100_000),
      noDelete: random.chance(150_000),
    };
  }

  /** Now, a revision near the known ones, or one so far ahead that the watch still waits after a snapshot or a resumption. */
  private watchStart(): number {
    const { random, hearsay } = this;
    const kind = random.below(10);
    if (kind < 4) return 0;
    return kind < 6 ? hearsay.revision + random.between(8, 500) : this.revision();
  }
}

/** Whether a command writes a value that no other one does, so that it is the only one of its kind. */
export function isUnique(operation: Command | Operation, author: string): boolean {
  if (operation.kind === "txn")
    return [...operation.success, ...operation.failure].some((inner) => isUnique(inner, author));
  if (operation.kind !== "put") return false;
  const mark = bytesOf(`${author}.`);
  return mark.every((byte, at) => operation.value[at] === byte);
}

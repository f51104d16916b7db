/** The version log and the key index against plain lists, with enough keys and versions for every split, merge and skip. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { tuning } from "@quorate/testkit/fixtures/store/arbitrary";
import { b, text } from "@quorate/testkit/fixtures/store/bytes-of";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import { allRecords, indexedKeys, storedVersions } from "@quorate/testkit/fixtures/store/stored-state";
import { randomStream } from "@quorate/testkit/random";
import * as fc from "fast-check";
import {
  type Command,
  deleteRangeRequest,
  MemoryBackend,
  putRequest,
  rangeRequest,
  runJob,
  SortOrder,
  type StorageTuning,
  Store,
} from "../src/index.ts";
import { Table } from "../src/keys/key-layout.ts";
import { feed, snapshotBytes } from "./harness.ts";

const keyCount = 900;
const keyOf = (number: number): string => `key/${String(number).padStart(3, "0")}`;

/** `value` is null for a deletion. */
type Version = { readonly revision: number; readonly value: string | null };

class Run {
  readonly backend = new MemoryBackend({ settling: "manual" });
  private readonly tuning: Partial<StorageTuning>;
  private readonly below: (bound: number) => number;
  private readonly history = new Map<string, Version[]>();
  private readonly log: Command[] = [];
  private store: Store;
  private revision = 1;
  private compacted = 0;

  constructor(seed: number, sizes: Partial<StorageTuning>) {
    const random = randomStream(seed);
    this.below = (bound) => random.below(Math.max(1, bound));
    this.tuning = sizes;
    this.store = this.open();
  }

  act(): void {
    const { below, store, backend } = this;
    const roll = below(100);
    if (roll < 30) this.putSome();
    else if (roll < 38) this.deleteSome();
    else if (roll < 43) this.compact(this.revision - below(this.revision - this.compacted));
    else if (roll < 58) for (let left = below(30); left > 0; left--) store.compactStep(1 + below(50));
    else if (roll < 68) store.flush();
    else if (roll < 78) backend.settle();
    else if (roll < 83) this.crash();
    else if (roll < 85) feed(store, snapshotBytes(store, below(2) === 0), 10_000);
    else if (roll < 88) this.readPinned();
    else if (roll < 93) this.readPages();
    else if (roll < 95) this.hashEachPart();
    else this.read();
  }

  /** Bumps the revision after a deletion, as a restore does, and creates deleted keys again before compaction has run. */
  bump(): void {
    this.put(keyOf(0));
    this.delete(0, 1 + this.below(keyCount));
    this.store.leap(1000);
    this.revision += 1000;
    this.compacted = this.revision;
    const hash = this.store.hashKv(this.compacted);
    this.put(keyOf(0));
    if (this.below(2) === 0) this.putSome();
    this.settle();
    this.put(keyOf(1));
    this.settle();
    this.crash();
    const all = { key: b(keyOf(0)), rangeEnd: b(keyOf(keyCount)), revision: this.compacted };
    const result = this.store.range(rangeRequest(all));
    assert.ok(result.ok && hash.ok);
    assert.deepEqual(
      result.response.kvs.map((kv) => `${text(kv.key)}=${text(kv.value)}`),
      this.expected(0, keyCount, this.compacted),
    );
    assert.partialDeepStrictEqual(this.store.hashKv(this.compacted), {
      response: { hash: hash.response.hash, historyHash: hash.response.historyHash },
    });
  }

  /** After a full compaction, exactly the live keys and the last revision's deletions are stored. */
  finish(): void {
    this.put(keyOf(0));
    this.compact(this.revision);
    this.settle();
    const live = this.expected(0, keyCount, this.revision);
    const stored = storedVersions(this.backend);
    assert.deepEqual(stored.map((kv) => `${text(kv.key)}=${text(kv.value)}`).sort(), live);
    assert.equal(indexedKeys(this.backend).length, live.length);
    const apart = stored.filter(({ value }) => value.length > (this.tuning.inlineValueBytes ?? 0));
    assert.equal(allRecords(this.backend).filter(({ key }) => key[1] === Table.values).length, apart.length);
  }

  /** Completes physical compaction and all commits. */
  private settle(): void {
    do {
      this.store.flush();
      this.backend.settle();
    } while (!this.store.compactStep(500) || this.store.pendingEntries > 0 || this.store.flushing);
  }

  private open(): Store {
    return new Store({ backend: this.backend, tuning: this.tuning, flushEntriesMax: 1_000_000 });
  }

  private crash(): void {
    this.backend.crash();
    this.store = this.open();
    for (let index = this.store.appliedIndex + 1; index <= this.log.length; index++)
      this.store.applyEntry({ index, term: 1, command: this.log[index - 1] ?? null });
  }

  /** Between the steps of a long command, reads and commits see the state before it. */
  private apply(command: Command): void {
    const entry = { index: this.log.length + 1, term: 1, command };
    while (this.store.applyPart(entry) === null) {
      this.read();
      this.store.flush();
      this.backend.settle();
      if (this.below(5) === 0) this.crash();
    }
    this.log.push(command);
  }

  private put(key: string): void {
    const value = `${this.revision}`.padEnd(this.below(this.below(10) === 0 ? 400 : 30), "xyz");
    this.apply(putRequest({ key: b(key), value: b(value) }));
    this.history.set(key, [...(this.history.get(key) ?? []), { revision: ++this.revision, value }]);
  }

  /** In order, at random, or again and again. */
  private putSome(): void {
    const [first, pattern] = [this.below(keyCount), this.below(3)];
    for (let at = this.below(300); at >= 0; at--)
      this.put(
        keyOf([(first + keyCount - at) % keyCount, this.below(keyCount), this.below(2)][pattern] ?? 0),
      );
  }

  private deleteSome(): void {
    const low = this.below(2) * this.below(keyCount);
    const high = Math.min(keyCount, low + 1 + this.below(this.below(2) === 0 ? 20 : 2 * keyCount));
    this.delete(low, high);
  }

  private delete(low: number, high: number): void {
    const doomed = this.expected(low, high, this.revision);
    this.apply(deleteRangeRequest({ key: b(keyOf(low)), rangeEnd: b(keyOf(high)) }));
    if (doomed.length > 0) this.revision++;
    for (const row of doomed)
      this.history.get(row.slice(0, 7))?.push({ revision: this.revision, value: null });
  }

  private compact(revision: number): void {
    this.apply({ kind: "compaction", revision });
    this.compacted = Math.max(this.compacted, revision);
  }

  private expected(low: number, high: number, revision: number): string[] {
    const rows: string[] = [];
    for (let number = low; number < high; number++) {
      const value =
        this.history.get(keyOf(number))?.findLast((one) => one.revision <= revision)?.value ?? null;
      if (value !== null) rows.push(`${keyOf(number)}=${value}`);
    }
    return rows;
  }

  private read(): void {
    const { below } = this;
    const low = below(2) * below(keyCount);
    const high = Math.min(keyCount, low + 1 + below(keyCount));
    const revision = this.revision - below(2) * below(this.revision - Math.max(0, this.compacted - 1));
    const isDescending = below(2) === 0;
    const limit = below(2) * below(50);
    const sortOrder = isDescending ? SortOrder.descend : SortOrder.ascend;
    const range = { key: b(keyOf(low)), rangeEnd: b(keyOf(high)) };
    const result = this.store.range(rangeRequest({ ...range, revision, sortOrder, limit }));
    assert.ok(result.ok);
    const rows = this.expected(low, high, revision);
    assert.equal(result.response.count, rows.length);
    assert.deepEqual(
      result.response.kvs.map((kv) => `${text(kv.key)}=${text(kv.value)}`),
      (isDescending ? rows.toReversed() : rows).slice(0, limit === 0 ? undefined : limit),
    );
  }

  /** Reads a list at one revision while the store changes. Some pages are left to other members. */
  private readPages(): void {
    const { below } = this;
    const revision = this.revision - below(this.revision - Math.max(0, this.compacted - 1));
    const isDescending = below(2) === 0;
    const sortOrder = isDescending ? SortOrder.descend : SortOrder.ascend;
    for (let [low, high] = [0, keyCount]; low < high && revision >= this.compacted;) {
      const range = { key: b(keyOf(low)), rangeEnd: high === keyCount ? Uint8Array.of(0) : b(keyOf(high)) };
      const result = this.store.range(rangeRequest({ ...range, revision, sortOrder, limit: 1 }));
      assert.ok(result.ok);
      assert.equal(result.response.count, this.expected(low, high, revision).length);
      // A request's bytes are valid only during its call.
      for (const bytes of [range.key, range.rangeEnd]) bytes.fill(0);
      if (isDescending === below(8) > 0) high -= below(200);
      else low += below(200);
      if (below(4) === 0) this.act();
    }
  }

  private readPinned(): void {
    const before = this.store.hashKv(0);
    const job = this.store.startKvHash(0);
    assert.ok(job.ok && before.ok);
    job.response.step(this.below(500));
    for (let left = 5; left > 0; left--) this.act();
    assert.deepEqual(runJob(job.response), before.response);
  }

  private hashEachPart(): void {
    const revision = this.revision - this.below(this.revision - Math.max(0, this.compacted - 1));
    const job = this.store.startKvHash(revision, false);
    assert.ok(job.ok);
    assert.partialDeepStrictEqual(this.store.hashKv(revision), { response: runJob(job.response) });
    const history = this.store.startKvHash(revision, "only");
    assert.ok(history.ok);
    const { hash, historyHash } = runJob(history.response);
    assert.equal(hash, historyHash);
    assert.partialDeepStrictEqual(this.store.hashKv(revision), { response: { historyHash } });
  }
}

test("keys are read correctly at every revision, through merges, compaction, crashes and snapshots", async () => {
  await fc.assert(
    fc.property(fc.noShrink(fc.integer()), fc.noShrink(tuning), (seed, sizes) => {
      const run = new Run(seed, sizes);
      for (let left = 80; left > 0; left--) run.act();
      run.finish();
    }),
    property(8),
  );
});

test("a bumped revision is read and hashed like any other, after compaction has removed the deletions before it", async () => {
  await fc.assert(
    fc.property(fc.noShrink(fc.integer()), fc.noShrink(tuning), (seed, sizes) => {
      const run = new Run(seed, sizes);
      for (let round = 0; round < 3; round++) {
        run.bump();
        for (let left = 10; left > 0; left--) run.act();
      }
      run.finish();
    }),
    property(4),
  );
});

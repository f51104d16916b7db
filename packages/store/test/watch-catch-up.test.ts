/** Shared passes over the history, and the bound on undelivered events. Work is counted in reads of the version log. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { b, text } from "@quorate/testkit/fixtures/store/bytes-of";
import * as fc from "fast-check";
import { VersionLog } from "../src/keys/version-log.ts";
import { StoreError } from "../src/store-error.ts";
import type { Watcher, WatchLimits, WatchRequest } from "../src/watch/watcher.ts";
import { Driver, put } from "./driver.ts";
import { feed, snapshotBytes } from "./harness.ts";

const KiB = 1024;
const MiB = 1024 * KiB;
const everything = { rangeEnd: b("\0") };

type Consumer = {
  readonly watcher: Watcher;
  /** As `revision key`. */
  readonly seen: string[];
  /** Whether it polls when it is notified. */
  isPrompt: boolean;
};

/** Drives a hub as the watch pump does. */
class Loop {
  readonly driver: Driver;
  readonly consumers = new Map<Watcher, Consumer>();
  /** The bytes of the values that polls returned, and of the largest batch. */
  polledBytes = 0;
  batchBytesMax = 0;

  constructor(watchLimits: Partial<WatchLimits> = {}) {
    this.driver = new Driver({ watchLimits });
  }

  get bufferedBytes(): number {
    return this.driver.store.watches.figures().bufferedBytes;
  }

  fill(count: number, keyOf: (at: number) => string, valueBytes = 1): void {
    for (let at = 0; at < count; at++) this.driver.put(keyOf(at), "v".repeat(valueBytes));
  }

  watch(key: string, fields: Partial<WatchRequest> = {}, isPrompt = true): Consumer {
    const consumer = { watcher: this.driver.watch(key, fields), seen: [], isPrompt };
    this.consumers.set(consumer.watcher, consumer);
    return consumer;
  }

  poll({ watcher, seen }: Consumer): boolean {
    const batch = this.driver.store.watches.pollShared(watcher);
    if (batch?.kind === "canceled") seen.push("canceled");
    if (batch?.kind !== "events") return false;
    let bytes = 0;
    for (const { kv } of batch.groups.flatMap(({ events }) => events)) {
      seen.push(`${kv.modRevision} ${text(kv.key)}`);
      bytes += kv.value.length;
    }
    this.polledBytes += bytes;
    this.batchBytesMax = Math.max(this.batchBytesMax, bytes);
    return true;
  }

  turn(): void {
    const { watches } = this.driver.store;
    watches.catchUp();
    for (const watcher of watches.takeReady(256)) {
      const consumer = this.consumers.get(watcher);
      while (consumer?.isPrompt === true && this.poll(consumer));
    }
  }

  /** Calls `between` before each turn, and fails after `turnsMax` of them. */
  until(isDone: () => boolean, turnsMax: number, between: () => unknown = () => undefined): void {
    for (let turns = 0; !isDone(); turns++) {
      assert.ok(turns < turnsMax, `not done after ${turnsMax} turns`);
      between();
      this.turn();
    }
  }

  settle(between?: () => unknown): void {
    this.until(() => !this.driver.store.watches.isBusy, 20_000, between);
  }
}

/** Counts the versions that are examined, and the values that are loaded. */
function countReads(context: TestContext): { versions: number; values: number } {
  const counts = { versions: 0, values: 0 };
  const { prototype } = VersionLog;
  // oxlint-disable-next-line typescript/unbound-method -- called with their object below
  const { seek, keyValue } = prototype;
  prototype.seek = function (sequence) {
    counts.versions++;
    return seek.call(this, sequence);
  };
  prototype.keyValue = function (record, key) {
    counts.values++;
    return keyValue.call(this, record, key);
  };
  context.after(() => Object.assign(prototype, { seek, keyValue }));
  return counts;
}

const history = 10_000;
/** A pass reads a version once to find the end of a revision, and once to examine it. */
const passReads = 2 * (history + 300);

/** A busy history, followed by a change of each of 300 quiet keys. */
function busyLoop(): Loop {
  const loop = new Loop();
  loop.fill(history, (at) => `busy/${at % 100}`);
  loop.fill(300, (at) => `quiet/${at}/`);
  return loop;
}

for (const [name, startOf, perTurn] of [
  ["at one revision", () => 2, 300],
  ["at different revisions", (at: number) => 2 + ((at * 7919) % history), 300],
  ["over many iterations", () => 2, 20],
] as const) {
  test(`watches of keys and prefixes that resume ${name} share passes, in bounded steps`, (context) => {
    const loop = busyLoop();
    const reads = countReads(context);
    const consumers: Consumer[] = [];
    let before = 0;
    const create = (): void => {
      assert.ok(reads.versions - before <= 2100, `${reads.versions - before} reads in one turn`);
      before = reads.versions;
      for (let count = 0; count < perTurn && consumers.length < 300; count++) {
        const at = consumers.length;
        const rangeEnd = b(at % 2 === 0 ? "" : `quiet/${at}0`);
        consumers.push(loop.watch(`quiet/${at}/`, { rangeEnd, startRevision: startOf(at) }));
      }
    };
    loop.until(
      () => consumers.length === 300 && consumers.every(({ watcher }) => watcher.synced),
      100,
      create,
    );
    loop.settle();
    for (const [at, { seen }] of consumers.entries())
      assert.deepEqual(seen, [`${history + 2 + at} quiet/${at}/`]);
    assert.ok(reads.versions < 3.1 * passReads, `${reads.versions} reads`);
    assert.equal(reads.values, 300);
  });
}

test("watches share a pass after a snapshot was installed", (context) => {
  const loop = new Loop();
  const consumers = Array.from({ length: 300 }, (_, at) => loop.watch(`quiet/${at}/`));
  feed(loop.driver.store, snapshotBytes(busyLoop().driver.store), MiB);
  const reads = countReads(context);
  loop.settle();
  assert.ok(consumers.every(({ seen }) => seen.length === 1));
  assert.ok(reads.versions < 1.1 * passReads, `${reads.versions} reads`);
});

test("a value and its previous value are loaded once for all lagging watches", (context) => {
  const loop = new Loop();
  loop.fill(3000, (at) => (at % 2 === 0 ? "key" : "other"));
  const reads = countReads(context);
  const consumers = Array.from({ length: 50 }, (_, at) =>
    loop.watch("key", { startRevision: 2, prevKv: at > 9 }),
  );
  loop.settle();
  assert.ok(consumers.every(({ seen }) => seen.length === 1500));
  assert.equal(reads.values, 1500 + 1499);
});

for (const valueBytes of [1, 300 * KiB]) {
  test(`watches far behind, with values of ${valueBytes} bytes, delay no synced watch and starve no other`, () => {
    const loop = new Loop({ catchUpRevisionsMax: 4 });
    loop.fill(160, () => "old", valueBytes);
    loop.fill(2, () => "new");
    const synced = loop.watch("live");
    let created = 0;
    const disturb = (): void => {
      assert.equal(synced.seen.length, created);
      loop.watch("old", { startRevision: 2 + (created++ % 5) });
      loop.driver.put("live");
    };
    loop.until(() => created === 10, 10, disturb);
    const near = loop.watch("new", { startRevision: 162 });
    loop.until(() => near.seen.length === 2, 30, disturb);
  });
}

test("a watch far behind finishes while a client keeps creating watches before and behind it", () => {
  const loop = busyLoop();
  const middle = loop.watch("quiet/0/", { startRevision: history / 2 });
  loop.until(
    () => middle.seen.length === 1,
    50,
    () => [2, history + 290].map((startRevision) => loop.watch("none", { startRevision })),
  );
});

test("a step, a poll and a turn each handle about a mebibyte of large values", (context) => {
  const loop = new Loop();
  loop.fill(40, () => "key", 300 * KiB);
  const reads = countReads(context);
  const consumers = Array.from({ length: 20 }, () => loop.watch("key", { startRevision: 2 }));
  let before = 0;
  loop.settle(() => {
    assert.ok(reads.values - before <= 4 && loop.polledBytes <= 2 * MiB);
    [before, loop.polledBytes] = [reads.values, 0];
  });
  assert.ok(consumers.every(({ seen }) => seen.length === 40));
  assert.ok(loop.batchBytesMax <= MiB);
  assert.equal(reads.values, 40);
});

test("a damaged value ends only the watches that take it", (context) => {
  const loop = new Loop();
  loop.fill(2, (at) => `key ${at}`);
  const [damaged, other] = [0, 1].map((at) => loop.watch(`key ${at}`, { startRevision: 2 }, at === 1));
  assert.ok(damaged !== undefined && other !== undefined);
  context.mock.method(VersionLog.prototype, "keyValue").mock.mockImplementationOnce(() => {
    throw new StoreError("corrupt", "damaged");
  });
  loop.poll(damaged);
  loop.settle();
  assert.throws(() => loop.poll(damaged), { code: "corrupt" });
  assert.deepEqual(other.seen, ["3 key 1"]);
});

test("at the bound, consumers that do not poll lose their buffers and catch up later; the others stay synced", () => {
  const loop = new Loop({ totalBytesMax: 32 * KiB });
  const stalled = Array.from({ length: 20 }, (_, at) => loop.watch(`key ${at}`, {}, false));
  const prompt = loop.watch("\0", everything);
  for (let at = 0; at < 400; at++) {
    loop.driver.put(`key ${at % 20}`, "v".repeat(KiB));
    assert.ok(loop.bufferedBytes <= 32 * KiB && prompt.watcher.synced);
    loop.turn();
  }
  assert.equal(prompt.seen.length, 400);
  for (const consumer of stalled) {
    consumer.isPrompt = true;
    while (loop.poll(consumer));
  }
  loop.settle(() => assert.ok(loop.bufferedBytes <= 34 * KiB));
  for (const [at, { seen }] of stalled.entries())
    assert.deepEqual(
      seen,
      prompt.seen.filter((line) => line.endsWith(` key ${at}`)),
    );
  assert.equal(loop.bufferedBytes, 0);
});

test("shared events count once, and cancelling returns their bytes", () => {
  const loop = new Loop();
  const { watches } = loop.driver.store;
  const consumers = Array.from({ length: 100 }, () => loop.watch("k".repeat(10 * KiB), {}, false));
  loop.driver.put("k".repeat(10 * KiB), "v".repeat(100 * KiB));
  for (const { watcher } of consumers) {
    assert.ok(loop.bufferedBytes > 110 * KiB && loop.bufferedBytes < 130 * KiB);
    watches.cancel(watcher);
  }
  assert.equal(loop.bufferedBytes, 0);
});

for (const [keys, valueBytes] of [
  [100, KiB],
  [2500, 1],
] as const) {
  test(`revisions of ${keys} keys, larger than the bound, reach prompt and slow consumers beside stalled and busy ones`, () => {
    const loop = new Loop({ totalBytesMax: 32 * KiB });
    loop.fill(3 * keys, (at) => `large/${at % 3}/${at}`, valueBytes);
    const large = { rangeEnd: b("large0"), prevKv: true };
    const [prompt, slow] = [loop.watch("large/", large), loop.watch("large/", large, false)];
    for (let count = 0; count < 10; count++) loop.watch("\0", everything, false);
    const busy = loop.watch("busy");
    for (let count = 0; count < 3; count++) loop.driver.delete(`large/${count}/`, `large/${count}0`);
    let turns = 0;
    loop.until(
      () => prompt.seen.length === 3 * keys && slow.seen.length === 3 * keys,
      1000,
      () => {
        assert.equal(busy.seen.length, turns);
        assert.ok(loop.bufferedBytes < 32 * KiB + keys * (valueBytes + 250));
        loop.driver.put("busy", "v".repeat(8 * KiB));
        if (++turns % 20 === 0) loop.poll(slow);
      },
    );
  });
}

test("a consumer that polls rarely makes progress although its buffer is always evicted first", () => {
  const loop = new Loop({ totalBytesMax: 32 * KiB });
  loop.fill(20, () => "key", 8 * KiB);
  const slow = loop.watch("key", { startRevision: 2 }, false);
  loop.watch("busy");
  let turns = 0;
  loop.until(
    () => slow.seen.length === 20,
    1000,
    () => {
      loop.driver.put("busy", "v".repeat(30 * KiB));
      if (++turns % 20 === 0) loop.poll(slow);
    },
  );
});

test("under any limits and any order of writes, polls and turns, each watch gets its events once, in order", async () => {
  const limits = fc.record({
    totalBytesMax: fc.constantFrom(1, 700, 3000, MiB),
    bufferEventsMax: fc.constantFrom(1, 5, 1000),
    catchUpRevisionsMax: fc.constantFrom(1, 4, 1000),
    catchUpBytesMax: fc.constantFrom(1, 500, MiB),
  });
  const action = fc.tuple(
    fc.constantFrom("write", "write", "watch", "poll", "poll", "turn", "turn"),
    fc.nat(999),
  );
  await fc.assert(
    fc.property(limits, fc.array(action, { minLength: 60, maxLength: 200 }), (watchLimits, actions) => {
      const loop = new Loop(watchLimits);
      const { store } = loop.driver;
      const written: { revision: number; key: string }[] = [];
      const consumers: Consumer[] = [];
      for (const [kind, pick] of actions) {
        const polled = consumers[pick % consumers.length];
        if (kind === "turn") loop.turn();
        else if (kind === "poll" && polled !== undefined) loop.poll(polled);
        else if (kind === "watch") {
          const fields = {
            ...(pick % 2 === 0 ? everything : {}),
            startRevision: (pick >> 2) % (store.revision + 3),
          };
          consumers.push(loop.watch("abcd".charAt(pick % 4), fields, pick % 3 === 0));
        } else {
          const keys = ["a", "b", "c", "d"].filter((_, at) => ((1 + (pick % 15)) >> at) % 2 === 1);
          loop.driver.txn({ success: keys.map((key) => put(key)) });
          written.push(...keys.map((key) => ({ revision: store.revision, key })));
        }
      }
      for (const consumer of consumers) {
        consumer.isPrompt = true;
        while (loop.poll(consumer));
      }
      loop.settle();
      for (const { watcher, seen } of consumers) {
        const { key: low, rangeEnd } = watcher.request;
        const expected = written
          .filter(({ key }) => (rangeEnd.length === 0 ? key === text(low) : key >= text(low)))
          .filter(({ revision }) => revision >= watcher.startRevision);
        assert.deepEqual(
          seen,
          expected.map(({ revision, key }) => `${revision} ${key}`),
        );
        assert.ok(watcher.synced);
      }
      assert.equal(loop.bufferedBytes, 0);
    }),
    { numRuns: 200, seed: 1 },
  );
});

test("a catch-up step ends with the revision that exceeds its limit of bytes", () => {
  const loop = new Loop({ catchUpBytesMax: 25 * KiB });
  loop.fill(12, () => "k", 10 * KiB);
  const { seen } = loop.watch("k", { startRevision: 2 });
  loop.settle();
  assert.equal(seen.length, 12);
  assert.equal(loop.batchBytesMax, 30 * KiB);
});

test("a stalled consumer that holds a revision larger than the bound gives way to the next such revision", () => {
  const loop = new Loop({ totalBytesMax: 32 * KiB });
  const [stalled, prompt] = [loop.watch("a", {}, false), loop.watch("b")];
  loop.driver.put("a", "v".repeat(40 * KiB));
  // This poll joins a pass, whose events the consumer does not take.
  loop.poll(stalled);
  loop.settle();
  assert.ok(loop.bufferedBytes > 40 * KiB);
  loop.driver.put("b", "v".repeat(40 * KiB));
  loop.settle();
  assert.deepEqual(prompt.seen, ["3 b"]);
  assert.equal(loop.bufferedBytes, 0);
  stalled.isPrompt = true;
  loop.poll(stalled);
  loop.settle();
  assert.deepEqual(stalled.seen, ["2 a"]);
});

test("a stored revision ends only the watches whose size limit or free memory it exceeds", () => {
  const loop = new Loop();
  loop.fill(1, () => "key", MiB);
  const limited = loop.watch("key", { startRevision: 2, revisionBytesMax: MiB }, false);
  const short = loop.watch("key", { startRevision: 2, hasMemory: () => false }, false);
  const other = loop.watch("key", { startRevision: 2, revisionBytesMax: 2 * MiB, hasMemory: () => true });
  for (const consumer of [limited, short]) loop.poll(consumer);
  loop.settle();
  assert.throws(() => loop.poll(limited), /revision 2 exceed the .* that --memory-budget allows/);
  assert.throws(() => loop.poll(short), /revision 2 exceed the member's free memory/);
  assert.deepEqual(other.seen, ["2 key"]);
});

test("only watches that are behind count as lagging", () => {
  const loop = new Loop();
  const { watches } = loop.driver.store;
  loop.fill(3, () => "key");
  for (const startRevision of [0, 2, 4, 5, 100]) loop.watch("key", { startRevision });
  assert.equal(watches.figures().lagging, 2);
  loop.settle();
  assert.equal(watches.figures().lagging, 0);
});

test("the size limit of a watch applies to the sum of the events of each revision", () => {
  const loop = new Loop();
  loop.fill(3, (at) => `key/${at}`, 10 * KiB);
  loop.driver.delete("key/", "key0");
  const fields = { startRevision: 2, revisionBytesMax: 25 * KiB, ...everything };
  const [small, large] = [loop.watch("key/", fields), loop.watch("key/", { ...fields, prevKv: true }, false)];
  loop.settle();
  assert.equal(small.seen.length, 6);
  assert.throws(
    () =>
      loop.until(
        () => false,
        10,
        () => loop.poll(large),
      ),
    /revision 5 exceed/,
  );
});

test("a watch that catches up without any event becomes ready, so that its progress can be reported", () => {
  const driver = new Driver();
  const { watches } = driver.store;
  driver.put("other");
  const watcher = driver.watch("quiet", { startRevision: 2 });
  watches.takeReady();
  assert.equal(watches.pollShared(watcher), null);
  assert.equal(watches.progress(watcher), null);
  watches.catchUp();
  assert.ok(watches.takeReady().includes(watcher));
  assert.equal(watches.progress(watcher), 2);
});

test("each watch's references to shared events count as buffered memory", () => {
  const bufferedFor = (watches: number): number => {
    const loop = new Loop();
    for (let left = watches; left > 0; left--) loop.watch("k", everything);
    loop.driver.txn({ success: Array.from({ length: 100 }, (_, at) => put(`k${at}`)) });
    return loop.bufferedBytes;
  };
  const addedBytes = bufferedFor(2) - bufferedFor(1);
  assert.ok(addedBytes >= 100 * 8, `${addedBytes} bytes`);
});

/** Runs a store and the naive model side by side, and compares everything that can be seen. */

import assert from "node:assert/strict";
import { command, key, range, rangeEnd } from "@quorate/testkit/fixtures/store/arbitrary";
import { differenceOf, StoreModel } from "@quorate/testkit/models";
import * as fc from "fast-check";
import type { Backend } from "../src/backend/backend.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { decodeCommand, encodeCommand } from "../src/commands/command-codec.ts";
import type { Outcome } from "../src/commands/outcome.ts";
import type { Command, RangeRequest } from "../src/commands/request.ts";
import type { StorageTuning } from "../src/keys/storage-tuning.ts";
import { Store, type StoreEntry, type StoreOptions } from "../src/store.ts";
import { plain } from "./plain.ts";
import { WatchChecker } from "./watch-checker.ts";

export type Step =
  | { kind: "apply"; commands: Command[] }
  | { kind: "range"; request: RangeRequest }
  | { kind: "flush" }
  | { kind: "settle" }
  | { kind: "crash" }
  | { kind: "compact-step"; most: number }
  | { kind: "digests"; revision: number }
  | { kind: "replicate"; chunkBytes: number; adopt: boolean; isNative: boolean }
  | {
      kind: "watch";
      key: Uint8Array;
      rangeEnd: Uint8Array;
      startRevision: number;
      prevKv: boolean;
      noPut: boolean;
      noDelete: boolean;
      isShared: boolean;
    }
  | { kind: "poll"; pick: number; until: "once" | "dry" }
  | { kind: "cancel"; pick: number };

const kindOf = <K extends string>(kind: K): fc.Arbitrary<K> => fc.constant(kind);

export const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 30,
    arbitrary: fc.record({
      kind: kindOf("apply"),
      commands: fc.array(command, { minLength: 1, maxLength: 3 }),
    }),
  },
  { weight: 10, arbitrary: fc.record({ kind: kindOf("range"), request: range }) },
  { weight: 4, arbitrary: fc.record({ kind: kindOf("flush") }) },
  { weight: 4, arbitrary: fc.record({ kind: kindOf("settle") }) },
  { weight: 1, arbitrary: fc.record({ kind: kindOf("crash") }) },
  { weight: 4, arbitrary: fc.record({ kind: kindOf("compact-step"), most: fc.constantFrom(1, 2, 100) }) },
  { weight: 2, arbitrary: fc.record({ kind: kindOf("digests"), revision: fc.nat(20) }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: kindOf("replicate"),
      chunkBytes: fc.constantFrom(1, 7, 100_000),
      adopt: fc.boolean(),
      isNative: fc.boolean(),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: kindOf("watch"),
      key,
      rangeEnd,
      startRevision: fc.constantFrom(0, 0, -1, 1, 2, 3, 6, 10, 20),
      prevKv: fc.boolean(),
      noPut: fc.nat(5).map((roll) => roll === 0),
      noDelete: fc.nat(5).map((roll) => roll === 0),
      isShared: fc.nat(3).map((roll) => roll > 0),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({ kind: kindOf("poll"), pick: fc.nat(9), until: fc.constantFrom("once", "dry") }),
  },
  { weight: 1, arbitrary: fc.record({ kind: kindOf("cancel"), pick: fc.nat(9) }) },
);

const options: Omit<StoreOptions, "backend"> = {
  flushEntriesMax: 25,
  watchLimits: { bufferEventsMax: 3, catchUpRevisionsMax: 3, totalBytesMax: 1500 },
};

export class Harness {
  readonly model = new StoreModel();
  private readonly log: { entry: StoreEntry; outcome: unknown; digest: number }[] = [];
  private readonly watches: WatchChecker;
  private store: Store;

  private readonly tuning: Partial<StorageTuning>;

  constructor(backend: Backend, tuning: Partial<StorageTuning>) {
    this.tuning = tuning;
    this.store = new Store({ backend, ...options, tuning: this.tuning });
    this.watches = new WatchChecker(this.model);
  }

  run(action: Step): void {
    switch (action.kind) {
      case "apply":
        return this.apply(action.commands);
      case "range":
        assert.equal(differenceOf(this.model.range(action.request), this.store.range(action.request)), null);
        return;
      case "flush":
        return this.store.flush();
      case "compact-step":
        this.store.compactStep(action.most);
        return;
      case "digests":
        return this.compareWithReplay(action.revision);
      case "replicate":
        return this.replicate(action.chunkBytes, action.adopt, action.isNative);
      case "watch":
        return this.watches.watch(this.store, action, action.isShared);
      case "poll":
        return this.watches.poll(this.store, action.pick, action.until === "dry");
      case "cancel":
        return this.watches.cancel(this.store, action.pick);
      case "settle":
      case "crash":
    }
  }

  /** After a crash: a new store on what is left, and the log behind its durable index. */
  reopen(backend: Backend): void {
    this.store = new Store({ backend, ...options, tuning: this.tuning });
    this.watches.forgetAll();
    for (const { entry, outcome, digest } of this.log) {
      if (entry.index <= this.store.appliedIndex) continue;
      assert.deepEqual(plain(this.store.apply([entry])[0]), outcome);
      assert.equal(this.store.applyDigest, digest);
    }
    assert.equal(this.store.revision, this.model.revision);
  }

  /** Waits until no commit is on its way. */
  async settled(): Promise<void> {
    while (this.store.flushing) await new Promise((resolve) => setImmediate(resolve));
  }

  /** Everything that can be seen at the end. */
  finish(): void {
    assert.equal(this.store.revision, this.model.revision);
    assert.equal(this.store.compactRevision, this.model.compacted);
    assert.deepEqual(
      this.store.leases.leases().map((lease) => [lease.id, lease.ttlSeconds, lease.remainingTtlSeconds]),
      [...this.model.leases]
        .sort(([left], [right]) => (left < right ? -1 : 1))
        .map(([id, { ttlSeconds, remainingSeconds }]) => [id, ttlSeconds, remainingSeconds]),
    );
    this.watches.drainAll(this.store);
    this.compareWithReplay(0);
    while (!this.store.compactStep(3)) {
      if (this.store.flushing) break;
    }
    this.compareWithReplay(0);
  }

  private apply(commands: readonly Command[]): void {
    const before = this.log.at(-1)?.entry.index ?? 0;
    const entries = commands.map(
      (each, at): StoreEntry => ({
        index: before + 1 + at * 2,
        term: 1,
        command: decodeCommand(encodeCommand(each)),
      }),
    );
    const outcomes: Outcome[] = this.store.apply(entries);
    entries.forEach((entry, at) => {
      const expected = this.model.apply(commands[at] as Command) ?? assert.fail("not a store command");
      assert.equal(differenceOf(expected, outcomes[at] as Outcome), null);
      this.log.push({ entry, outcome: plain(outcomes[at]), digest: this.store.applyDigest });
    });
    assert.equal(this.store.revision, this.model.revision);
    for (const [at] of entries.entries())
      if (at < entries.length - 1) this.fixDigest(this.log.length - 2 - at);
  }

  /** Only the digest after a whole batch is known; the ones inside of it come from a replay. */
  private fixDigest(position: number): void {
    const logged = this.log[position];
    if (logged === undefined) return;
    const replay = this.replay(position + 1);
    logged.digest = replay.applyDigest;
  }

  private replay(count: number): Store {
    const store = new Store({ backend: new MemoryBackend(), ...options });
    for (const { entry } of this.log.slice(0, count)) store.apply([entry]);
    return store;
  }

  /** Another member with the same log: other batches, no flush, other compaction progress, same digests. */
  private compareWithReplay(revision: number): void {
    const other = this.replay(this.log.length);
    assert.equal(other.applyDigest, this.store.applyDigest);
    assert.deepEqual(this.store.hashKv(revision), other.hashKv(revision));
    assert.deepEqual(plain(this.store.sha256At(revision)), plain(other.sha256At(revision)));
    while (!other.compactStep());
    assert.deepEqual(this.store.hashKv(revision), other.hashKv(revision));
    assert.deepEqual(plain(this.store.sha256At(revision)), plain(other.sha256At(revision)));
  }

  /** Sends a snapshot to a new member, which must then be indistinguishable; or goes on with its state. */
  private replicate(chunkBytes: number, adopt: boolean, isNative: boolean): void {
    const bytes = snapshotBytes(this.store, isNative);
    const other = new Store({ backend: new MemoryBackend(), ...options });
    feed(other, bytes, chunkBytes);
    assert.equal(other.appliedIndex, this.store.appliedIndex);
    assert.equal(other.applyDigest, this.store.applyDigest);
    assert.deepEqual(other.hashKv(0), this.store.hashKv(0));
    assert.deepEqual(other.leases.leases(), this.store.leases.leases());
    assert.deepEqual(other.alarms, this.store.alarms);
    for (const { id } of other.leases.leases()) {
      assert.deepEqual(plain(other.leases.leaseKeys(id)), plain(this.store.leases.leaseKeys(id)));
    }
    if (adopt) feed(this.store, bytes, chunkBytes);
  }
}

export function snapshotBytes(store: Store, isNative = false): Uint8Array {
  const reader = store.snapshot({ isNative });
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) chunks.push(chunk);
  reader.close();
  return Uint8Array.from(Buffer.concat(chunks));
}

export function feed(store: Store, bytes: Uint8Array, chunkBytes: number): void {
  const writer = store.restore();
  for (let at = 0; at < bytes.length; at += chunkBytes) writer.write(bytes.subarray(at, at + chunkBytes));
  writer.finish();
}

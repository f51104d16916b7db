/** Random histories, lagging members and random damage: a rebuilt state is exactly the member's own, or there is none. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { allRecords } from "@quorate/testkit/fixtures/store/stored-state";
import { changesOf } from "../src/backend/backend.ts";
import { MemoryBackend, type StorageTuning, Store } from "../src/index.ts";
import {
  applyHistory,
  type Below,
  fingerprint,
  openCopy,
  pick,
  randomHistory,
  rebuild,
  seeded,
} from "./damaged-cluster.ts";

const seeds = process.env["QUORATE_LONG_TESTS"] === undefined ? 6 : 200;
const firstSeed = Number(process.env["STORE_SEED"] ?? "1");
/** Damages per history, which is the expensive part. */
const rounds = 5;

function randomTuning(below: Below): Partial<StorageTuning> {
  return {
    blockBytes: pick(below, [100, 300, 1000]),
    pageRows: pick(below, [2, 5, 128]),
    inlineValueBytes: pick(below, [20, 100, 1280]),
    blockDeltaEntries: pick(below, [1, 4, 64]),
    deltaEntries: pick(below, [10, 300, 100_000]),
    compactionBatch: pick(below, [1, 10, 1000]),
  };
}

/** A copy in which records are changed, renamed or missing. */
function damaged(below: Below, backend: MemoryBackend, count: number): MemoryBackend {
  const flipped = (bytes: Uint8Array): Uint8Array => {
    const at = below(bytes.length);
    return bytes.map((byte, other) => (other === at ? byte ^ (1 << below(8)) : byte));
  };
  const records = allRecords(backend);
  const copy = new MemoryBackend();
  copy.commitNow(changesOf(records));
  for (let left = count; left > 0; left--) {
    // Each table is as likely as any other half of the time, so that the small ones are hit too.
    const table = below(2) === 0 ? pick(below, [...new Set(records.map(({ key }) => key[1] ?? 0))]) : null;
    const { key, value } = pick(
      below,
      records.filter((record) => table === null || (record.key[1] ?? 0) === table),
    );
    const kind = below(4);
    copy.commitNow(changesOf([{ key, value: kind < 2 ? flipped(value) : null }]));
    const other = flipped(key);
    if (kind === 2 && copy.get(other) === undefined) copy.commitNow(changesOf([{ key: other, value }]));
  }
  return copy;
}

/** Returns in how many rounds at least one member was rebuilt. */
function run(seed: number, damageCount: (below: Below) => number, isLossy: boolean): number {
  const below = seeded(seed);
  const history = randomHistory(below, 100 + below(400), pick(below, [10, 60, 300]), 300);
  const lagMax = pick(below, [1, 5, 30, 100]);
  const members = [0, 1, 2].map(() => {
    const backend = new MemoryBackend();
    const store = new Store({ backend, tuning: randomTuning(below) });
    applyHistory(store, history.slice(0, history.length - below(lagMax)), below);
    store.flush();
    return { backend, before: fingerprint(store) };
  });
  const reference = new Store({ backend: new MemoryBackend() });
  applyHistory(reference, history);
  const atEnd = fingerprint(reference);
  let reconstructed = 0;
  for (let round = 0; round < rounds; round++) {
    const copies = members.map(({ backend }) => openCopy(damaged(below, backend, damageCount(below))));
    const results = members.map(({ before }, own) => {
      const [backend, tuning] = [new MemoryBackend(), randomTuning(below)];
      const result = rebuild(copies, own, backend, tuning, () => !isLossy || below(30) > 0);
      if (!result.ok) return false;
      const where = `seed ${seed}, round ${round}, member ${own}`;
      const store = new Store({ backend, tuning });
      assert.equal(fingerprint(store), before, where);
      applyHistory(store, history);
      while (!store.compactStep());
      assert.equal(fingerprint(store), atEnd, `${where}, after the rest of the log`);
      return true;
    });
    if (results.includes(true)) reconstructed++;
  }
  return reconstructed;
}

function campaign(damageCount: (below: Below) => number, isLossy: boolean): number {
  let reconstructed = 0;
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++)
    reconstructed += run(seed, damageCount, isLossy);
  return reconstructed;
}

test("with one damaged record on each of three members, some state is nearly always rebuilt", (context) => {
  const reconstructed = campaign(() => 1, false);
  context.diagnostic(`${reconstructed} of ${seeds * rounds} clusters`);
  assert.ok(reconstructed >= 0.95 * seeds * rounds, `only ${reconstructed} of ${seeds * rounds} clusters`);
});

test("heavy damage and lost replies never produce a wrongly rebuilt state", (context) => {
  const reconstructed = campaign((below) => 1 + below(8), true);
  context.diagnostic(`${reconstructed} of ${seeds * rounds} clusters`);
  assert.ok(reconstructed > 0);
});

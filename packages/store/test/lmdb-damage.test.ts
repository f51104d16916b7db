/** Damage in real LMDB files: the page check keeps it from killing the process, and states are rebuilt around it. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { pageDamage } from "@quorate/testkit/fixtures/store/lmdb-check";
import { allRecords } from "@quorate/testkit/fixtures/store/stored-state";
import { changesOf } from "../src/backend/backend.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
import { type Command, MemoryBackend, Store, StoreError } from "../src/index.ts";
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

const scale = process.env["QUORATE_LONG_TESTS"] === undefined ? 1 : 20;
const folder = scratch();

function open(name: string, contents?: Uint8Array): LmdbBackend {
  const path = join(folder, name);
  if (contents !== undefined) writeFileSync(path, contents);
  return new LmdbBackend({ path, mapBytes: 256 * 1024 * 1024, isDraft: true });
}

function commit(backend: LmdbBackend, changes: Parameters<typeof changesOf>[0]): Promise<void> {
  return new Promise((resolve, reject) => {
    backend.commit(changesOf(changes), (error) => (error === null ? resolve() : reject(error)));
  });
}

/** The file of a member that has applied a history in several commits. */
async function storedFile(history: readonly Command[]): Promise<{ file: Buffer; before: string }> {
  const backend = open("whole", new Uint8Array(0));
  const store = new Store({ backend });
  for (const part of [0.3, 0.6, 0.9, 1]) {
    applyHistory(store, history.slice(0, Math.ceil(part * history.length)));
    while (!store.compactStep());
    await new Promise((resolve) => {
      store.entrust({ beforeFlush: () => undefined, flushEnded: resolve });
      store.flush();
    });
  }
  const before = fingerprint(store);
  await backend.close();
  return { file: readFileSync(join(folder, "whole")), before };
}

function flipped(file: Buffer, at: number, below: Below): Buffer {
  const copy = Buffer.from(file);
  copy.writeUInt8(copy.readUInt8(at) ^ (1 << below(8)), at);
  return copy;
}

test("the page check passes intact files, through churn, pinned views, long keys and compacted copies", async () => {
  const below = seeded(1);
  const backend = open("churn");
  const intact = (name: string): void =>
    assert.equal(pageDamage(readFileSync(join(folder, name)), "write"), null);
  let pinned = backend.pin();
  intact("churn");
  for (let round = 0; round < 40 * scale; round++) {
    const [first, deleted] = [below(3000), pick(below, [0, 3, 10])];
    const changes = Array.from({ length: pick(below, [1, 30, 600]) }, (_, at) => ({
      key: b(
        String(first + at)
          .padStart(4, "0")
          .padEnd((first + at) % 97 === 0 ? 4500 : 10, "k"),
      ),
      value: below(10) < deleted ? null : new Uint8Array(below(pick(below, [50, 50, 3000, 20_000]))),
    }));
    if (below(2) === 0) backend.commitNow(changesOf(changes));
    else await commit(backend, changes);
    intact("churn");
    if (below(4) > 0) continue;
    pinned.close();
    pinned = backend.pin();
  }
  pinned.close();
  await backend.copyCompacted(join(folder, "dense"));
  intact("dense");
  await backend.close();
});

test("the page check rejects a truncated file, and a page of zeros unless it is unused or only holds a value", async () => {
  const { file, before } = await storedFile(randomHistory(seeded(2), 600, 200, 6000));
  assert.match(pageDamage(file.subarray(0, file.length / 2), "read") ?? "", /is missing/);
  let rejected = 0;
  for (let at = 0; at < file.length; at += 4096) {
    const zeroed = Buffer.from(file).fill(0, at, at + 4096);
    if (pageDamage(zeroed, "write") !== null) rejected++;
    else if (at >= 8192) await assertSafe(zeroed, before);
  }
  assert.ok(rejected > 10);
});

/** The file is read correctly or reports damage, and takes a commit that rewrites every record. */
async function assertSafe(file: Buffer, before: string | null): Promise<void> {
  const backend = open("damaged", file);
  try {
    const found = fingerprint(new Store({ backend }));
    if (before !== null) assert.equal(found, before);
  } catch (error) {
    if (!(error instanceof StoreError) || !["corrupt", "format"].includes(error.code)) throw error;
  }
  await commit(backend, allRecords(backend));
  await backend.close();
  assert.equal(pageDamage(readFileSync(join(folder, "damaged")), "write"), null);
}

test("a flipped bit in the structure of a page is rejected by the check, or is harmless to LMDB", async (context) => {
  const below = seeded(3);
  const { file } = await storedFile(randomHistory(below, 1000, 300, 6000));
  const structure: number[] = [];
  for (let page = 0; page < file.length; page += 4096) {
    const flags = file.readUInt16LE(page + 18);
    const add = (from: number, to: number): void => {
      for (let at = from; at < to; at++) structure.push(page + at);
    };
    add(0, flags === 8 ? 168 : flags === 4 ? 24 : 0);
    if (flags !== 1 && flags !== 2) continue;
    add(0, 24 + file.readUInt16LE(page + 20));
    for (let at = 0; at < file.readUInt16LE(page + 20); at += 2) {
      const node = 24 + file.readUInt16LE(page + 24 + at);
      add(node, Math.min(4096, node + 42));
    }
  }
  let [tried, passed] = [0, 0];
  for (; passed < 40 * scale; tried++) {
    const damaged = flipped(file, pick(below, structure), below);
    if (pageDamage(damaged, "write") !== null) continue;
    passed++;
    await assertSafe(damaged, null);
  }
  context.diagnostic(`${tried - passed} of ${tried} flips were rejected`);
});

test("members whose files have flipped bits and lost sectors rebuild a state", async (context) => {
  const below = seeded(4);
  const history = randomHistory(below, 1500, 400, 6000);
  const members = [];
  for (const lag of [0, 3, 20]) members.push(await storedFile(history.slice(0, history.length - lag)));
  const rounds = 6 * scale;
  let reconstructed = 0;
  for (let round = 0; round < rounds; round++) {
    const backends = members.map(({ file }, at) => {
      const sector = 8192 + below(file.length / 512 - 16) * 512;
      let damaged: Buffer = Buffer.from(file).fill(0, sector, sector + 512);
      for (let left = 3; left > 0; left--)
        damaged = flipped(damaged, 8192 + below(file.length - 8192), below);
      return pageDamage(damaged, "read") === null ? open(`copy-${at}`, damaged) : null;
    });
    const copies = backends.map((backend) => backend && openCopy(backend));
    const results = members.map(({ before }, own) => {
      const backend = new MemoryBackend();
      const { ok } = rebuild(copies, own, backend);
      if (ok) assert.equal(fingerprint(new Store({ backend })), before, `round ${round}, member ${own}`);
      return ok;
    });
    if (results.includes(true)) reconstructed++;
    for (const backend of backends) await backend?.close();
  }
  context.diagnostic(`${reconstructed} of ${rounds} clusters`);
  assert.ok(reconstructed >= 0.8 * rounds);
});

test("the page check rejects a leaf whose first key is below the range that its branch gives it", async () => {
  const backend = open("bounds");
  const keys = Array.from({ length: 30 }, (_, at) => `key-${100 + at}`);
  await commit(
    backend,
    keys.map((key) => ({ key: b(key), value: new Uint8Array(500) })),
  );
  await backend.close();
  const file = readFileSync(join(folder, "bounds"));
  assert.equal(pageDamage(file, "write"), null);
  let leaves = 0;
  for (let page = 0; page < file.length; page += 4096) {
    if (file.readUInt16LE(page + 18) !== 2) continue;
    const firstKey = page + 24 + file.readUInt16LE(page + 24) + 8;
    // The first leaf has no lower bound.
    if (keys.indexOf(file.toString("latin1", firstKey, firstKey + 7)) < 1) continue;
    const damaged = Buffer.from(file).fill("a", firstKey, firstKey + 1);
    assert.match(pageDamage(damaged, "write") ?? "", /has keys out of order/);
    leaves++;
  }
  assert.ok(leaves > 1, `${leaves} leaves`);
});

test("the page check rejects a meta page with a wrong type, magic number, version or page size", async () => {
  const backend = open("meta");
  await commit(backend, [{ key: b("key"), value: b("value") }]);
  await backend.close();
  const file = readFileSync(join(folder, "meta"));
  assert.equal(pageDamage(file, "write"), null);
  const fields = [
    { at: 18, bytes: 2, value: 2 },
    { at: 24, bytes: 4, value: 0 },
    { at: 28, bytes: 2, value: 99 },
    ...[256, 4097, 131_072].map((value) => ({ at: 48, bytes: 4, value })),
  ];
  for (const page of [0, 1]) {
    for (const { at, bytes, value } of fields) {
      const damaged = Buffer.from(file);
      damaged.writeUIntLE(value, page * 4096 + at, bytes);
      const expected = new RegExp(`page ${page} .*is not a valid meta page`);
      assert.match(pageDamage(damaged, "write") ?? "", expected, `${value} at byte ${at} of page ${page}`);
    }
  }
});

test("the page check rejects a zeroed leaf whose offsets reach beyond the page", async () => {
  const backend = open("offsets");
  await commit(backend, [{ key: b("only-key"), value: b("value") }]);
  await backend.close();
  const file = readFileSync(join(folder, "offsets"));
  const page = Math.floor(file.indexOf("only-key") / 4096) * 4096;
  file.fill(0, page + 24, page + 4096).writeUInt16LE(5000, page + 20);
  for (const nodesStart of [4000, 6000]) {
    file.writeUInt16LE(nodesStart, page + 22);
    assert.match(pageDamage(file, "write") ?? "", /has invalid offsets/);
  }
});

/**
 * Fuzz tests of snapshot files: etcd's bbolt files, and Quorate's own. A file is rejected as damaged, or gives a store that works.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32c } from "@quorate/foundation/bytes";
import { MemoryDisk, nodeSha256, StorageError } from "@quorate/storage";
import {
  HistoryExport,
  HistoryImport,
  MemoryBackend,
  putRequest,
  rangeRequest,
  Store,
  StoreError,
} from "@quorate/store";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import { type Mutator, varint } from "@quorate/testkit/fixtures/fuzz/mutator";
import { bytesOf } from "@quorate/testkit/text";
import { elementBytes, fnv, headerBytes } from "../src/snapshots/bolt-file.ts";
import { BoltWriter } from "../src/snapshots/bolt-writer.ts";
import { exportEtcd } from "../src/snapshots/etcd-export.ts";
import { importEtcd } from "../src/snapshots/etcd-import.ts";
import { SnapshotFile, snapshotBlobs } from "../src/snapshots/snapshot-file.ts";

type Entry = { readonly key: Uint8Array; readonly value: Uint8Array };

const pageBytes = 4096;

/** A state with a little of everything, and enough versions for a branch page. */
async function sampleState(): Promise<MemoryBackend> {
  const backend = new MemoryBackend();
  const history = new HistoryImport(backend, 3);
  history.lease({ id: 7n, ttlSeconds: 60, remainingTtlSeconds: 30 });
  history.user({ name: "root", noPassword: false, passwordHash: bytesOf("hash"), roles: ["root"] });
  history.role({ name: "root", permissions: [{ type: 2, key: bytesOf("a"), rangeEnd: bytesOf("b") }] });
  for (let revision = 2; revision < 11; revision++) {
    const counters = { createRevision: 2 + (revision % 2), modRevision: revision, version: revision >> 1 };
    const value = new Uint8Array(revision === 5 ? pageBytes : 3);
    history.put(
      { key: bytesOf(`key${revision % 2}`), value, lease: revision % 3 === 0 ? 7n : 0n, ...counters },
      0,
    );
  }
  history.delete(bytesOf("key0"), 11, 0);
  const place = {
    revision: 11,
    appliedIndex: 20,
    appliedTerm: 2,
    alarms: [{ memberId: 1n, alarm: 1 }],
    auth: { enabled: false, revision: 3 },
  };
  await new Promise((resolve) => history.finish(place, resolve));
  return backend;
}

async function boltBytes(write: (writer: BoltWriter) => Promise<void>): Promise<Buffer> {
  const disk = new MemoryDisk();
  await disk.createDirectory("d");
  const file = await disk.open("d/file", "create");
  const writer = new BoltWriter(file);
  await write(writer);
  const bytes = Buffer.alloc(await writer.finish());
  await file.read(bytes, 0);
  return bytes;
}

async function openSnapshot(bytes: Uint8Array): Promise<SnapshotFile> {
  const disk = new MemoryDisk();
  await disk.createDirectory("d");
  await (await disk.open("d/file", "create")).write(bytes, 0);
  return SnapshotFile.open("d/file", disk);
}

/** The reader reports damage as a RangeError of its own. One of Node's, which has a code, is a bounds check that it lacks. */
function rethrowUnchecked(error: unknown): never {
  const cause = error instanceof StorageError ? error.cause : null;
  throw cause instanceof RangeError &&
    ("code" in cause || /^(?:Invalid|Maximum|Array|offset)/.test(cause.message))
    ? cause
    : error;
}

/** Does what a member does with its state. */
function use(store: Store): void {
  const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
  for (const revision of [0, store.revision - 1, store.compactRevision])
    store.range(rangeRequest({ ...all, revision }));
  store.hashKv(0);
  const commands = [
    putRequest({ key: bytesOf("key1") }),
    { kind: "lease-revoke", id: 7n },
    { kind: "compaction", revision: store.revision },
  ] as const;
  for (const command of commands) {
    store.applyEntry({
      index: store.appliedIndex + 1,
      term: store.appliedTerm,
      command,
    });
  }
  while (!store.compactStep());
}

function mutateEntries(mutator: Mutator, entries: readonly Entry[]): Entry[] {
  const odds = Math.max(2, entries.length);
  const mutated = mutator.list(entries).map(({ key, value }) => ({
    key: mutator.sometimes(2 * odds, key),
    value: mutator.sometimes(odds, value),
  }));
  return mutated
    .toSorted((one, other) => Buffer.compare(one.key, other.key))
    .filter(({ key }, index, all) => key.length > 0 && all[index - 1]?.key.equals(key) !== true);
}

/** Overwrites a field of a page's header or of one of its elements; small values make cycles among the pages. */
function mutatePage(mutator: Mutator, file: Buffer): void {
  const pages = file.length / pageBytes;
  const start = mutator.below(pages) * pageBytes;
  const element = headerBytes + elementBytes * mutator.below(Math.min(20, file.readUInt16LE(start + 10)));
  const at =
    start +
    (start < 2 * pageBytes
      ? headerBytes + 4 * mutator.below(14)
      : mutator.pick([8, 10, 12, element, element + 4, element + 8, element + 12]));
  const value = mutator.oneIn(2) ? mutator.below(pages) : Number(mutator.integer(32));
  if (at - start < 12) file.writeUInt16LE(value & 0xffff, at);
  else file.writeUInt32LE(value, at);
  repairChecksums(file);
}

function repairChecksums(file: Buffer): void {
  for (const meta of [headerBytes, pageBytes + headerBytes])
    file.writeBigUInt64LE(fnv(file.subarray(meta, meta + 56)), meta + 56);
}

fuzz("bbolt", { cases: 250, rejections: [StorageError] }, async () => {
  const source = new HistoryExport(await sampleState());
  const valid = (
    await openSnapshot(await boltBytes((writer) => exportEtcd(source, writer, () => undefined)))
  ).bolt();
  const buckets = [...valid.elements()].map((bucket) => ({
    name: bucket.key.toString(),
    entries: [...valid.elements(bucket)],
  }));
  return async (mutator) => {
    const changed = mutator.pick([null, null, "key", "meta", mutator.pick(buckets).name]);
    const bytes = await boltBytes(async (writer) => {
      for (const { name, entries } of buckets)
        await writer.bucket(name, name === changed ? mutateEntries(mutator, entries) : entries);
    });
    if (changed === null) for (let left = 1 + mutator.below(3); left > 0; left--) mutatePage(mutator, bytes);
    const backend = new MemoryBackend();
    try {
      const snapshot = await openSnapshot(mutator.sometimes(10, bytes));
      await snapshot.summarize();
      await snapshot.explain(() => importEtcd(snapshot.bolt(), backend, 2, () => undefined));
    } catch (error) {
      rethrowUnchecked(error);
    }
    use(new Store({ backend, sha256: nodeSha256 }));
  };
});

/** The records of a state, in the form that `snapshot-parser.ts` of the store describes. */
function recordsOf(state: Buffer): Entry[] {
  let at = 5;
  const block = (): Buffer => {
    let length = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7)
      length |= ((byte = state[at++] ?? 0) & 0x7f) << shift;
    at += length;
    return state.subarray(at - length, at);
  };
  const records: Entry[] = [];
  for (let key = block(); key.length > 0; key = block()) records.push({ key, value: block() });
  return records;
}

fuzz("snapshot", { cases: 250, rejections: [StorageError, StoreError] }, async () => {
  const reader = new Store({ backend: await sampleState(), sha256: nodeSha256 }).snapshot();
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) chunks.push(chunk.slice());
  const valid = Buffer.concat(chunks);
  return async (mutator) => {
    const records = mutateEntries(mutator, recordsOf(valid));
    const blocks = records.flatMap(({ key, value }) => [
      varint(key.length),
      key,
      varint(value.length),
      value,
    ]);
    const body = mutator.sometimes(
      4,
      Buffer.concat([valid.subarray(0, 5), ...blocks, varint(0), varint(records.length)]),
    );
    const crc = Buffer.alloc(4);
    crc.writeUInt32BE(crc32c(body) >>> 0);
    const hash = nodeSha256();
    hash.update(body);
    const blobs: Uint8Array[] = [];
    for await (const blob of snapshotBlobs(ReadableStream.from([body, crc, hash.digest()]))) blobs.push(blob);
    try {
      const snapshot = await openSnapshot(mutator.sometimes(10, Buffer.concat(blobs)));
      await snapshot.summarize();
      const store = new Store({ backend: new MemoryBackend(), sha256: nodeSha256 });
      const writer = store.restore();
      for await (const chunk of snapshot.state())
        for (const piece of mutator.chunks(chunk)) writer.write(piece);
      await new Promise((resolve) => writer.settle(true, resolve));
      writer.finish();
      use(store);
    } catch (error) {
      assert.ok(!(error instanceof StoreError && error.code === "invariant"), error as Error);
      rethrowUnchecked(error);
    }
  };
});

// Pages 2 and 3 are the leaves of the bucket "key", page 4 is their branch.
const damages: readonly (readonly [RegExp, (file: Buffer) => unknown])[] = [
  [/no room for its 300 elements/, (file) => file.writeUInt16LE(300, 2 * pageBytes + 10)],
  [/unknown kind 0/, (file) => file.writeUInt32LE(0, 2 * pageBytes + 8)],
  [/branch page is empty/, (file) => file.writeUInt16LE(0, 4 * pageBytes + 10)],
  [/out of order/, (file) => file.writeUInt32LE(2, 4 * pageBytes + headerBytes + elementBytes + 8)],
  [
    /page size of 0 bytes/,
    (file) => file.writeUInt32LE(0, headerBytes + 8) + file.writeUInt32LE(0, pageBytes + headerBytes + 8),
  ],
];

for (const [message, damage] of damages) {
  test(`a damaged bbolt file is rejected, not read in part: ${message.source}`, async () => {
    const bytes = await boltBytes(async (writer) => {
      await writer.bucket(
        "key",
        ["a", "b"].map((key) => ({ key: bytesOf(key), value: new Uint8Array(3000) })),
      );
      await writer.bucket("meta", []);
    });
    assert.equal((await (await openSnapshot(bytes)).summarize()).totalKeys, 2);
    damage(bytes);
    repairChecksums(bytes);
    await assert.rejects(async () => (await openSnapshot(bytes)).summarize(), { code: "corrupt", message });
  });
}

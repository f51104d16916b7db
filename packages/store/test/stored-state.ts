/** Reads and changes what a backend physically holds, and makes states of the earlier formats. */

import type { Backend } from "../src/backend/backend.ts";
import { changesOf } from "../src/backend/backend.ts";
import { writeChecksum } from "../src/backend/checked-records.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import { IndexCursor } from "../src/keys/index-cursor.ts";
import type { KeyValue } from "../src/keys/key-value.ts";
import { storageTuning } from "../src/keys/storage-tuning.ts";
import { Versions } from "../src/keys/versions.ts";
import { writeEarlierFormat } from "../src/state/earlier-format.ts";
import { currentGeneration } from "../src/state/generations.ts";
import type { Store } from "../src/store.ts";

function open(backend: Backend): Versions {
  return Versions.open(new WriteBuffer(backend), currentGeneration(backend), storageTuning());
}

/** Everything in the version log, visible or not. */
export function storedVersions(backend: Backend): KeyValue[] {
  const { log } = open(backend);
  const versions: KeyValue[] = [];
  for (let record = log.seek(1); record !== null; record = log.seek(record.sequence + 1))
    versions.push(log.keyValue(record, record.key()));
  return versions;
}

/** The keys of the index, with those of tombstones. */
export function indexedKeys(backend: Backend): Uint8Array[] {
  const cursor = new IndexCursor(open(backend).index, { low: new Uint8Array(0), high: null }, false, true);
  const keys: Uint8Array[] = [];
  while (cursor.next()) keys.push(cursor.key);
  return keys;
}

export function allRecords(backend: Backend): { key: Uint8Array; value: Uint8Array }[] {
  const cursor = backend.cursor(new Uint8Array(0), null, false);
  const records = [];
  while (cursor.next()) records.push({ key: cursor.key, value: cursor.value });
  return records;
}

/** Fills a backend with a store's state as an earlier release stores it. */
export function earlierFormat(store: Store): MemoryBackend;
export function earlierFormat<Target extends Backend>(store: Store, backend: Target): Target;
export function earlierFormat(store: Store, backend: Backend = new MemoryBackend()): Backend {
  writeEarlierFormat(store.snapshot(), backend);
  return backend;
}

/** Replaces a text with another of the same length in all records, and returns whether it occurred. With right checksums, that imitates a bug. */
export function replaceText(
  backend: Backend,
  text: string,
  replacement: string,
  { fixesChecksums = true } = {},
): boolean {
  const changes = [];
  for (const cursor = backend.cursor(Uint8Array.of(1), null, false); cursor.next(); ) {
    const stored = Buffer.from(cursor.value).toString("latin1");
    if (!stored.includes(text)) continue;
    const { key } = cursor;
    const value = Buffer.from(stored.replaceAll(text, replacement), "latin1");
    changes.push({ key, value: fixesChecksums ? writeChecksum(key, value) : value });
  }
  backend.commitNow(changesOf(changes));
  return changes.length > 0;
}

/** The same in the database file of a stopped member. */
export async function replaceStoredText(path: string, text: string, replacement: string): Promise<void> {
  const backend = new LmdbBackend({ path });
  replaceText(backend, text, replacement);
  await backend.close();
}

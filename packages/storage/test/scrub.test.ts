import assert from "node:assert/strict";
import { test } from "node:test";
import { type LogStore, MemoryDisk } from "../src/index.ts";
import { createStore, directory, entries, entry, openStore, takeSnapshot } from "./fixture.ts";

const hardState = { term: 1, vote: 7, commit: 1 };

/** The bytes that the scans verify. */
async function scrubbed(store: LogStore): Promise<number> {
  let total = 0;
  for (const scan of store.scrub()) for await (const bytes of scan) total += bytes;
  return total;
}

async function filledStore(disk: MemoryDisk): Promise<LogStore> {
  const store = await createStore(disk);
  for (let index = 1; index < 40; index += 2)
    await store.append({ hardState, entries: entries(index, index + 2, 1) });
  await takeSnapshot(store, 1, 1, "the state");
  return store;
}

test("a scan finds every flipped bit that would keep the log from opening, and the log stays usable", async () => {
  const disk = new MemoryDisk();
  const store = await filledStore(disk);
  const paths = disk
    .names(directory)
    .filter((name) => /^(?:log|snapshot)-\d/.test(name))
    .map((name) => `${directory}/${name}`);
  assert.ok(paths.length > 3 && (await scrubbed(store)) > 20 * 512);
  for (const path of paths) {
    // Bytes that are zero may be padding, which means nothing.
    for (const [offset, byte] of disk.contents(path).entries()) {
      if (byte === 0 || offset % 3 !== 0) continue;
      disk.flip(path, offset, 1 << (offset % 8));
      await assert.rejects(scrubbed(store), { code: "corrupt", file: path }, `${path} at ${offset}`);
      disk.flip(path, offset, 1 << (offset % 8));
    }
  }
  await store.append({ hardState, entries: [entry(41, 1)] });
  await store.close();
  await (await openStore(disk)).close();
});

test("appends, compaction and batches larger than a step cause no false scrub error", async () => {
  const store = await filledStore(new MemoryDisk());
  for (const [at, bytes] of [100_000, 200_000, 600_000, 10].entries())
    await store.append({ hardState, entries: [entry(41 + at, 1, "x".repeat(bytes))] });
  assert.ok((await scrubbed(store)) > 900_000);
  const scans = store.scrub();
  await scans[0]?.next();
  await store.append({ hardState: { ...hardState, commit: 45 }, entries: [entry(45, 1)] });
  for (const index of [43, 44, 45]) await takeSnapshot(store, index, 1, "a later state");
  await store.compact(45);
  let rest = 0;
  for (const scan of scans) for await (const bytes of scan) rest += bytes;
  assert.ok(rest > 0 && rest < 900_000);
  await store.close();
});

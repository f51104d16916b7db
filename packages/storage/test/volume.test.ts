/**
 * The account of a volume, and a log that follows it.
 */

import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { EntryType } from "@quorate/raft";
import { iterations, scratch, until } from "@quorate/testkit";
import { LogStore, MemoryDisk, NodeDisk, Volume } from "../src/index.ts";

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;
const identity = { clusterId: 1n, memberId: 1 };
const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

async function openLog(quotaBytes: number) {
  const medium = new MemoryDisk({ quotaBytes });
  const disk = medium.attach();
  const volume = Volume.of(disk, "log");
  const place = LogStore.place(disk, "log", { identity, volume });
  const log = await place.create();
  const append = (bytes: number): Promise<void> => {
    const index = log.storage.lastIndex() + 1;
    const entry = { index, term: 1, type: EntryType.normal, data: new Uint8Array(bytes).fill(1) };
    return log.append({ hardState: { term: 1, vote: 1, commit: index }, entries: [entry] });
  };
  /** Another program takes all but `leftBytes`. */
  const fill = async (leftBytes = 0): Promise<void> => {
    await until(() => log.reserve());
    const file = await disk.open("log/other", "create");
    await file.preallocate(medium.freeBytes - leftBytes);
    await file.close();
  };
  const compact = async (): Promise<void> => {
    const index = log.storage.lastIndex();
    await (await log.beginSnapshot({ index, term: 1, confState })).commit();
    await log.compact(index);
  };
  return { medium, disk, volume, place, log, append, fill, compact };
}

test("directories on one volume share an account, also before they exist", (context) => {
  const [disk, folder] = [new NodeDisk(), scratch(context)];
  const volume = Volume.of(disk, folder);
  assert.equal(Volume.of(disk, join(folder, "not", "yet")), volume);
  const { blocks, frsize } = statfsSync(folder) as ReturnType<typeof statfsSync> & { frsize: number };
  assert.equal(volume.measure().totalBytes, Number(blocks) * frsize);
});

test("a claim takes room until it is used or released, and never the reserve", () => {
  const volume = Volume.of(new MemoryDisk({ quotaBytes: 64 * mebibyte }).attach(), "data");
  assert.equal(volume.reserveBytes(), 4 * mebibyte);
  assert.throws(() => volume.claim("a backup", 61 * mebibyte), {
    code: "full",
    message: /data: a backup needs 61 MiB, and the volume has 60 MiB beyond its reserve; free/,
  });
  const claim = volume.claim("a backup", 40 * mebibyte);
  assert.throws(() => volume.claim("a repair", 21 * mebibyte), { code: "full" });
  claim.use(10 * mebibyte);
  assert.equal(volume.availableBytes(), 34 * mebibyte);
  claim.release();
  claim.release();
  assert.equal(volume.availableBytes(), 64 * mebibyte);
});

test("a log on a small volume takes many times its size, in small segments", async () => {
  const { log, append, compact, volume, place } = await openLog(2 * mebibyte);
  for (let round = 0; round < 20; round++) {
    for (let count = 0; count < 10; count++) await append(40 * kibibyte);
    const bytes = log.bytesFrom(log.storage.lastIndex() - 9);
    assert.ok(bytes >= 400 * kibibyte && bytes < 700 * kibibyte, `${bytes}`);
    await compact();
    assert.ok((volume.usage().get("log") ?? 0) <= 256 * kibibyte);
  }
  await log.close();
  assert.equal(volume.usage().size, 0);
  assert.equal((await place.open())?.storage.lastIndex(), 200);
});

test("on a full volume, appends use the reserve, and then wait until there is room", async () => {
  const { log, append, fill, volume, disk } = await openLog(2 * mebibyte);
  volume.allowWaiting();
  await fill();
  const state = { appended: 0 };
  const appending = (async () => {
    for (; state.appended < 1000; state.appended++) await append(100);
  })();
  await until(() => volume.isAwaited);
  assert.ok(state.appended > 200 && log.measure().roomBytes < 0 && log.error === null);
  const { appended } = state;
  volume.retry();
  await iterations();
  assert.equal(state.appended, appended);
  await disk.remove("log/other");
  volume.retry();
  await appending;
  assert.equal(log.storage.lastIndex(), 1000);
});

test("an append that waits for room fails when its member stops, and the log keeps the rest", async () => {
  const { log, append, fill, volume, place } = await openLog(2 * mebibyte);
  const endWaiting = volume.allowWaiting();
  await append(100);
  await fill();
  const appending = append(mebibyte);
  await until(() => volume.isAwaited);
  endWaiting();
  await assert.rejects(appending, { code: "full" });
  await log.close();
  assert.equal((await place.open())?.storage.lastIndex(), 1);
});

test("a log gives up its large segments when another program has filled the volume", async () => {
  const { log, append, fill, compact, medium, place } = await openLog(128 * mebibyte);
  await append(100);
  await fill(0);
  await log.shrink();
  await compact();
  // Of two segments of nearly 8 MiB, one of the smallest size remains, and its spare.
  assert.equal(Math.round(medium.freeBytes / mebibyte), 11);
  await append(100);
  await log.close();
  assert.equal((await place.open())?.storage.lastIndex(), 2);
});

test("a log without any room gives back half of its smallest spare, once, and regrows it with room", async () => {
  const { log, append, fill, medium, disk } = await openLog(128 * mebibyte);
  await append(100);
  await fill(0);
  await log.shrink();
  const other = await disk.open("log/other", "write");
  for (const expectedBytes of [mebibyte, 0]) {
    await other.preallocate((await other.size()) + medium.freeBytes);
    await log.shrink();
    assert.equal(medium.freeBytes, expectedBytes);
  }
  await other.truncate((await other.size()) - 8 * mebibyte);
  const takenBytes = (await other.size()) + medium.freeBytes;
  await Promise.all([log.keepSpare(), other.preallocate(takenBytes)]);
  assert.ok((await disk.list("log")).includes("log-spare"), "a spare that cannot grow must stay");
  await other.truncate((await other.size()) - 8 * mebibyte);
  await log.keepSpare();
  assert.equal(medium.freeBytes, 7 * mebibyte);
});

test("a log that moves to its spare on a full volume leaves room for the snapshot that frees its first segment", async () => {
  const { log, append, fill, compact } = await openLog(2 * mebibyte);
  await fill();
  while (log.removableBytes(log.storage.lastIndex()) === 0) await append(100);
  await compact();
  assert.equal(log.removableBytes(log.storage.lastIndex()), 0);
  assert.ok(log.measure().roomBytes > 0);
});

test("a log that is opened on a full volume keeps its spare, whatever that holds", async () => {
  const { log, fill, disk, place } = await openLog(2 * mebibyte);
  await fill();
  await log.close();
  const spare = await disk.open("log/log-spare", "write");
  await spare.write(new Uint8Array(await spare.size()).fill(7), 0);
  await spare.close();
  const opened = (await place.open()) ?? assert.fail();
  assert.deepEqual([disk.freeBytes("log"), opened.measure().owedBytes], [0, 0]);
  for (let index = 1; index <= 3; index++) {
    const entry = { index, term: 1, type: EntryType.normal, data: new Uint8Array(50 * kibibyte).fill(1) };
    await opened.append({ hardState: { term: 1, vote: 1, commit: index }, entries: [entry] });
  }
  await opened.close();
  const again = (await place.open()) ?? assert.fail();
  assert.deepEqual([again.storage.lastIndex(), again.warnings], [3, []]);
});

test("a log that is empty or fully compacted counts no bytes from an index before its start", async () => {
  const { log, append, compact } = await openLog(64 * mebibyte);
  assert.equal(log.bytesFrom(0), 0);
  await append(kibibyte);
  await append(kibibyte);
  assert.ok(log.bytesFrom(1) > 2 * kibibyte);
  await compact();
  assert.equal(log.bytesFrom(1), 0);
  await log.close();
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { LogStore, MemoryDisk, StorageError } from "../src/index.ts";
import {
  createStore,
  directory,
  entries,
  identity,
  isError,
  openStore,
  smallSegments,
  withStore,
} from "./fixture.ts";

test("opening a missing or empty data directory fails, so a member cannot silently lose its state", async () => {
  const disk = new MemoryDisk();
  await assert.rejects(openStore(disk), isError("wiped"));
  await disk.createDirectory(directory);
  await assert.rejects(openStore(disk), isError("wiped"));
  const store = await createStore(disk);
  await store.close();
  for (const name of await disk.list(directory)) await disk.remove(`${directory}/${name}`);
  await assert.rejects(openStore(disk), isError("wiped"));
});

test("LogStore.place: open returns null if there is no log, and propagates other errors", async () => {
  const disk = new MemoryDisk();
  const place = LogStore.place(disk, directory, { identity, segmentBytes: smallSegments });
  assert.equal(await place.open(), null);
  await (await place.create()).close();
  await (await place.open())?.close();
  await assert.rejects(place.create(), isError("exists"));
  const other = { ...identity, memberId: 8 };
  await assert.rejects(LogStore.place(disk, directory, { identity: other }).open(), isError("wrong-member"));
});

test("another member's directory is rejected", async () => {
  const disk = new MemoryDisk();
  await (await createStore(disk)).close();
  const other = { ...identity, memberId: 8 };
  await assert.rejects(openStore(disk, { identity: other }), isError("wrong-member"));
  await assert.rejects(
    openStore(disk, { identity: { ...identity, clusterId: 1n } }),
    isError("wrong-member"),
  );
  await withStore(disk, () => undefined);
});

test("initialisation rejects a directory that contains data", async () => {
  const disk = new MemoryDisk();
  await (await createStore(disk)).close();
  await assert.rejects(LogStore.initialize(disk, directory, { identity }), isError("exists"));
  await disk.remove(`${directory}/identity`);
  await assert.rejects(LogStore.initialize(disk, directory, { identity }), isError("exists"));
});

test("an identity file that is missing or damaged at any byte is reported as corrupt", async () => {
  const disk = new MemoryDisk();
  await (await createStore(disk)).close();
  const path = `${directory}/identity`;
  const bytes = disk.contents(path).length;
  for (let offset = 0; offset < bytes; offset++) {
    for (let bit = 0; bit < 8; bit++) {
      disk.flip(path, offset, 1 << bit);
      await assert.rejects(openStore(disk), isError("corrupt", { file: "identity" }));
      disk.heal(path);
    }
  }
  for (let size = 0; size < bytes; size++) {
    const copy = disk.fork();
    copy.tamper(path, { size });
    await assert.rejects(openStore(copy), isError("corrupt", { file: "identity" }));
  }
  await disk.remove(path);
  await assert.rejects(openStore(disk), isError("corrupt", { file: "identity" }));
});

test("a newer format version is rejected and named, in every kind of file", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: null, entries: entries(1, 3, 1) });
  const draft = await store.beginSnapshot({
    index: 2,
    term: 1,
    confState: store.storage.initialState().confState,
  });
  await draft.commit();
  await store.close();
  for (const name of await disk.list(directory)) {
    const copy = disk.fork();
    copy.tamper(`${directory}/${name}`, { write: Uint8Array.of(2, 0, 0xfd, 0xff), position: 4 });
    await assert.rejects(openStore(copy), (error) => {
      assert.ok(error instanceof StorageError && error.code === "version", String(error));
      assert.equal(error.file, `${directory}/${name}`);
      assert.match(error.message, /format version 2/);
      return true;
    });
  }
});

test("invalid storage settings are rejected", async () => {
  const disk = new MemoryDisk();
  for (const segmentBytes of [0, 1000, 512, Number.NaN]) {
    await assert.rejects(LogStore.initialize(disk, directory, { identity, segmentBytes }), isError("misuse"));
  }
  const bad = [
    { ...identity, memberId: 0 },
    { ...identity, memberId: 1.5 },
    { ...identity, clusterId: -1n },
  ];
  for (const one of bad) {
    const made = LogStore.initialize(disk, directory, { identity: one, segmentBytes: smallSegments });
    await assert.rejects(made, isError("misuse"));
  }
});

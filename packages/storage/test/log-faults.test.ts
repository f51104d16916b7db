/** What the log does when the disk fails, loses writes or is full. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { LogStore, MemoryDisk, type StorageEvent } from "../src/index.ts";
import { checkFileHeader, Magic, putFileHeader, segmentName, snapshotName } from "../src/layout.ts";
import {
  createStore,
  directory,
  entries,
  entry,
  identity,
  isError,
  logOf,
  metadata,
  openStore,
  settle,
  smallSegments,
  stopAt,
  takeSnapshot,
  withStore,
} from "./fixture.ts";

test("after a failed sync the log retries nothing and rejects every operation", async () => {
  const events: StorageEvent[] = [];
  const disk = new MemoryDisk();
  const store = await createStore(disk, { events: (event) => void events.push(event) });
  await store.append({ hardState: null, entries: entries(1, 3, 1) });
  let syncs = 0;
  disk.onOperation = ({ kind }) =>
    kind === "datasync" && ++syncs === 1 ? { kind: "error", code: "io" } : null;
  const first = store.append({ hardState: null, entries: entries(3, 5, 1) });
  await Promise.resolve();
  await Promise.resolve();
  const second = store.append({ hardState: null, entries: entries(5, 7, 1) });
  await assert.rejects(first, isError("io"));
  await assert.rejects(second, isError("io"));
  await assert.rejects(store.append({ hardState: null, entries: entries(5, 7, 1) }), isError("io"));
  await assert.rejects(store.compact(0), isError("io"));
  await assert.rejects(
    store.beginSnapshot({ index: 1, term: 1, confState: store.storage.initialState().confState }),
    isError("io"),
  );
  assert.equal(syncs, 1);
  assert.equal(store.error?.code, "io");
  assert.equal(store.storage.lastIndex(), 2, "what failed is not shown");
  assert.equal(events.filter(({ kind }) => kind === "failed").length, 1);
  await store.close();
  disk.crash();
  await withStore(disk, (again) => assert.equal(logOf(again).length, 2));
});

test("acknowledged entries survive a failure of any disk operation", async () => {
  for (const fault of [{ kind: "error", code: "io" } as const, { kind: "short", bytes: 600 } as const]) {
    for (let number = 1; ; number++) {
      const disk = new MemoryDisk();
      const store = await createStore(disk);
      let count = 0;
      disk.onOperation = () => (++count === number ? fault : null);
      let acknowledged = 0;
      let failure: unknown = null;
      for (let index = 1; index <= 60 && failure === null; index += 4) {
        const write = {
          hardState: { term: index, vote: 1, commit: index - 1 },
          entries: entries(index, index + 4, index),
        };
        await store.append(write).then(
          () => {
            acknowledged = index + 3;
          },
          (error: unknown) => {
            failure = error;
          },
        );
      }
      await store.close().catch(() => undefined);
      disk.onOperation = undefined;
      disk.crash();
      await withStore(disk, (again) => {
        assert.ok(again.storage.lastIndex() >= acknowledged);
        assert.ok(again.storage.initialState().hardState.term >= acknowledged - 3);
      });
      if (count < number) {
        assert.equal(failure, null);
        break;
      }
    }
  }
});

test("a full disk is a typed error, and the log is intact afterwards", async () => {
  let full = 0;
  for (let extra = 0; extra < 3 * smallSegments; extra += 512) {
    const disk = new MemoryDisk();
    const store = await createStore(disk);
    disk.quotaBytes = disk.usedBytes + extra;
    let acknowledged = 0;
    for (let index = 1; index <= 120; index += 4) {
      try {
        await store.append({ hardState: null, entries: entries(index, index + 4, 1) });
        acknowledged = index + 3;
      } catch (error) {
        isError("full")(error);
        full++;
        break;
      }
    }
    await store.close().catch(() => undefined);
    await withStore(disk.fork(), (again) => assert.equal(again.storage.lastIndex(), acknowledged));
    disk.quotaBytes = Number.POSITIVE_INFINITY;
    const again = await openStore(disk);
    await again.append({ hardState: null, entries: [entry(acknowledged + 1, 2)] });
    await again.close();
  }
  assert.ok(full > 20);
});

test("an error while opening is an io error, and the lock is released", async () => {
  for (let number = 1; ; number++) {
    const disk = new MemoryDisk();
    const store = await createStore(disk);
    await store.append({ hardState: null, entries: entries(1, 20, 1) });
    await store.close();
    let count = 0;
    disk.onOperation = () => (++count === number ? { kind: "error", code: "io" } : null);
    const outcome = await openStore(disk)
      .then((opened) => opened.close())
      .catch((error: unknown) => error);
    disk.onOperation = undefined;
    if (outcome !== undefined) isError("io")(outcome);
    await withStore(disk, (again) => assert.equal(again.storage.lastIndex(), 19));
    if (count < number) return;
  }
});

test("a stalled sync can be seen by a watchdog", async () => {
  let now = 1000;
  const disk = new MemoryDisk();
  const store = await createStore(disk, { now: () => now });
  assert.equal(store.busySince, null);
  disk.onOperation = ({ kind }) => (kind === "datasync" ? { kind: "stall" } : null);
  const append = store.append({ hardState: null, entries: entries(1, 3, 1) });
  await settle();
  now = 5000;
  assert.equal(store.busySince, 1000);
  disk.onOperation = undefined;
  disk.resume();
  await append;
  assert.equal(store.busySince, null);
  await store.close();
});

test("an interrupted initialisation leaves the directory either uninitialised or complete", async () => {
  const outcomes = new Set<string>();
  for (const keepNames of [0, 1, 2, 3, 100]) {
    for (let number = 1; ; number++) {
      const disk = new MemoryDisk();
      await disk.createDirectory(directory);
      let count = 0;
      disk.onOperation = () => (++count >= number ? { kind: "stall" } : null);
      void LogStore.initialize(disk.attach(), directory, { identity, segmentBytes: smallSegments });
      await settle();
      disk.onOperation = undefined;
      disk.crash({ keepUnsynced: () => "none", keepNames: (_, unsynced) => Math.min(keepNames, unsynced) });
      const opened = await openStore(disk).then(
        async (store) => {
          await store.close();
          return "whole";
        },
        (error: unknown) => {
          isError("wiped")(error);
          return "nobody's";
        },
      );
      outcomes.add(opened);
      if (opened !== "whole") {
        await LogStore.initialize(disk, directory, { identity, segmentBytes: smallSegments });
        await withStore(disk, (store) => assert.equal(store.storage.lastIndex(), 0));
      }
      if (count < number) break;
    }
  }
  assert.equal(outcomes.size, 2);
});

test("a commit index never runs ahead of the entries that it came with", async () => {
  for (let number = 1; ; number++) {
    const disk = new MemoryDisk();
    const store = await createStore(disk, { batchBytesMax: 100 });
    const wasStopped = await stopAt(disk, number, () =>
      Promise.all([
        store.append({ hardState: { term: 1, vote: 1, commit: 0 }, entries: entries(1, 4, 1) }),
        store.append({ hardState: null, entries: entries(4, 8, 1) }),
        store.append({ hardState: null, entries: entries(8, 12, 1) }),
        store.append({ hardState: { term: 1, vote: 1, commit: 11 }, entries: [] }),
      ]),
    );
    disk.crash();
    await withStore(disk, (again) => {
      const { commit } = again.storage.initialState().hardState;
      assert.ok(commit <= again.storage.lastIndex());
    });
    if (!wasStopped) return;
  }
});

test("after a power failure during segment rotation, the new segment refers to no lost data", async () => {
  for (let number = 1; ; number++) {
    const disk = new MemoryDisk();
    const store = await createStore(disk, { batchBytesMax: 100 });
    let acknowledged = 0;
    const wasStopped = await stopAt(disk, number, () =>
      Promise.all(
        Array.from({ length: 10 }, async (_, at) => {
          const hardState = { term: at + 1, vote: 1, commit: 2 * at };
          await store.append({ hardState, entries: entries(2 * at + 1, 2 * at + 3, at + 1) });
          acknowledged = 2 * at + 2;
        }),
      ),
    );
    disk.crash();
    await withStore(disk, (again) => assert.ok(again.storage.lastIndex() >= acknowledged));
    if (!wasStopped) return;
  }
});

test("a state file that is newer than the log keeps its term and vote, and its commit index does not count", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: { term: 1, vote: 1, commit: 0 }, entries: entries(1, 4, 1) });
  disk.onOperation = ({ kind, path }) =>
    kind === "datasync" && path.includes("/log-") ? { kind: "stall" } : null;
  void store.append({ hardState: { term: 2, vote: 9, commit: 6 }, entries: entries(4, 8, 2) });
  await settle();
  disk.onOperation = undefined;
  disk.crash();
  await withStore(disk, (again) => {
    assert.equal(again.storage.lastIndex(), 3);
    assert.deepEqual(again.storage.initialState().hardState, { term: 2, vote: 9, commit: 0 });
  });
});

test("a state file's commit index does not commit entries that a lost batch would have replaced", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: { term: 1, vote: 1, commit: 2 }, entries: entries(1, 7, 1) });
  disk.onOperation = ({ kind, path }) =>
    kind === "datasync" && path.includes("/log-") ? { kind: "stall" } : null;
  void store.append({ hardState: { term: 2, vote: 0, commit: 5 }, entries: entries(3, 6, 2) });
  await settle();
  disk.onOperation = undefined;
  disk.crash();
  for (const start of ["first", "second"]) {
    await withStore(disk, ({ storage }) => {
      assert.equal(storage.term(5), 1);
      assert.deepEqual(storage.initialState().hardState, { term: 2, vote: 0, commit: 2 }, `${start} start`);
    });
  }
});

test("closing waits for an end marker that is being written", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: null, entries: entries(1, 3, 1) });
  disk.onOperation = ({ kind }) => (kind === "datasync" ? { kind: "stall" } : null);
  const marked = store.confirm();
  const closed = store.close().then(() => "closed");
  assert.equal(await Promise.race([closed, settle()]), undefined);
  disk.onOperation = undefined;
  disk.resume();
  await marked;
  assert.equal(await closed, "closed");
});

test("a directory that has lost its identity is not initialised over its log", async () => {
  const disk = new MemoryDisk();
  await (await createStore(disk)).close();
  await disk.remove(`${directory}/identity`);
  const names = disk.names(directory);
  await assert.rejects(createStore(disk), isError("exists"));
  assert.deepEqual(disk.names(directory), names);
});

test("a garbage sector in place of the last batch is corruption, even without an end marker", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: null, entries: entries(1, 3, 1) });
  disk.kill();
  const file = await disk.open(`${directory}/${segmentName(1)}`, "write");
  await file.write(new Uint8Array(512).fill(0xa5), 512);
  await file.close();
  await assert.rejects(openStore(disk), isError("corrupt", { file: segmentName(1) }));
});

test("a file of format 0 is corrupt", () => {
  const view = new DataView(new ArrayBuffer(8));
  putFileHeader(view, Magic.batch, 0);
  assert.throws(() => checkFileHeader("file", view, Magic.batch, "a batch"), isError("corrupt"));
});

test("the corruption error names a damaged snapshot that had replaced the log", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await takeSnapshot(store, 9, 2);
  await store.install({ metadata: metadata(9, 2), data: new Uint8Array(0) }, { term: 2, vote: 0, commit: 9 });
  await store.close();
  disk.flip(`${directory}/${snapshotName(9, 2)}`, 12, 1);
  await assert.rejects(openStore(disk), isError("corrupt", { file: snapshotName(9, 2) }));
});

/**
 * Power fails with several writes in flight, to segments, state files, snapshots and directories. Every subset of
 * surviving writes is tried, at every point of a short run that crosses segment boundaries.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { HardState } from "@quorate/raft";
import { type DiskOperation, type Kept, LogStore, MemoryDisk } from "../src/index.ts";
import {
  createStore,
  directory,
  entries,
  entry,
  identity,
  isError,
  logOf,
  openStore,
  settle,
  smallSegments,
  takeSnapshot,
  withStore,
} from "./fixture.ts";

/** Of more choices than this at one moment every so many-th is tried. */
const choicesMax = 12;

/** Answers so many questions by the bits of a number. */
class Choice {
  asked = 0;
  private readonly bits: number;

  constructor(bits: number) {
    this.bits = bits;
  }

  next(): boolean {
    return ((this.bits >>> (this.asked++ % 30)) & 1) === 1;
  }
}

/** Has the power fail; returns between how many there was a choice. */
function crash(disk: MemoryDisk, bits: number): number {
  const choice = new Choice(bits);
  const keepUnsynced = (): Kept => (choice.next() ? "all" : "none");
  disk.crash({ keepUnsynced, keepNames: () => () => choice.next() });
  return choice.asked;
}

/** What every choice of the writes that are out leaves of a disk, or a spread of them. */
async function forEachRuin(disk: MemoryDisk, look: (ruin: MemoryDisk) => Promise<void>): Promise<void> {
  const choices = 2 ** Math.min(20, crash(disk.fork(), 0));
  const step = Math.max(1, Math.floor(choices / choicesMax));
  for (let bits = 0; bits < choices; bits += step) {
    const ruin = disk.fork();
    crash(ruin, bits);
    await look(ruin);
  }
}

const isSync = ({ kind }: DiskOperation): boolean => kind === "datasync" || kind === "sync-directory";

/** Runs a life in which the syncs from a certain one on never end; false if it came to its end before. */
async function liveUntilSync(disk: MemoryDisk, number: number, live: () => Promise<void>): Promise<boolean> {
  let syncs = 0;
  disk.onOperation = (operation) => (isSync(operation) && ++syncs >= number ? { kind: "stall" } : null);
  const living = live();
  await settle();
  disk.onOperation = undefined;
  if (syncs < number) await living;
  return syncs >= number;
}

test("acknowledged entries survive at segment boundaries, whichever unsynced writes are lost", async () => {
  for (let number = 1; ; number++) {
    const disk = new MemoryDisk();
    const store = await createStore(disk);
    let last = 0;
    let promised: HardState = { term: 0, vote: 0, commit: 0 };
    const live = async (): Promise<void> => {
      for (let term = 1; term <= 8; term++) {
        const hardState = { term, vote: 1 + (term % 3), commit: last };
        await store.append({ hardState, entries: entries(last + 1, last + 13, term) });
        last += 12;
        promised = hardState;
        if (term !== 5) continue;
        // Names come and go together: of snapshots, of segments that are removed, and of the next one.
        await takeSnapshot(store, 24, 2);
        void store.compact(24);
      }
    };
    const wasStopped = await liveUntilSync(disk, number, live);
    await forEachRuin(disk, async (ruin) => {
      const found = await openStore(ruin);
      const { hardState } = found.storage.initialState();
      assert.ok(found.storage.lastIndex() >= last, `sync ${number}: ${found.storage.lastIndex()} of ${last}`);
      assert.ok(hardState.term >= promised.term, `sync ${number}: term ${hardState.term}`);
      if (hardState.term === promised.term) assert.equal(hardState.vote, promised.vote);
      await found.append({ hardState: null, entries: [entry(found.storage.lastIndex() + 1, 9)] });
      const log = logOf(found);
      await found.close();
      await withStore(ruin, (again) => assert.deepEqual(logOf(again), log));
    });
    if (!wasStopped) return;
  }
});

test("a retried initialisation tolerates the loss of any unsynced directory entry", async () => {
  const make = (disk: MemoryDisk): Promise<void> =>
    LogStore.initialize(disk.attach(), directory, { identity, segmentBytes: smallSegments });
  for (let first = 2; first < 6; first++) {
    const begun = new MemoryDisk();
    await begun.createDirectory(directory);
    assert.ok(await liveUntilSync(begun, first, () => make(begun)));
    begun.kill();
    for (let second = 1; ; second++) {
      const disk = begun.fork();
      const wasStopped = await liveUntilSync(disk, second, () => make(disk));
      await forEachRuin(disk, async (ruin) => {
        await openStore(ruin).then((store) => store.close(), isError("wiped"));
      });
      if (!wasStopped) break;
    }
  }
});

test("recovery does not rely on directory entries that the crashed process never synced", async () => {
  for (let first = 1; ; first++) {
    const begun = new MemoryDisk();
    const store = await createStore(begun);
    const wasKilled = await liveUntilSync(begun, first, async () => {
      await store.append({ hardState: { term: 1, vote: 1, commit: 0 }, entries: entries(1, 100, 1) });
      await store.append({ hardState: null, entries: entries(100, 110, 1) });
      // As one that was received: beyond the log.
      await takeSnapshot(store, 200, 2);
    });
    begun.kill();
    for (let second = 1; ; second++) {
      const disk = begun.fork();
      const wasStopped = await liveUntilSync(disk, second, () => withStore(disk, () => undefined));
      await forEachRuin(disk, (ruin) =>
        withStore(ruin, ({ storage }) =>
          assert.ok(storage.initialState().hardState.commit <= storage.lastIndex()),
        ),
      );
      if (!wasStopped) break;
    }
    if (!wasKilled) return;
  }
});

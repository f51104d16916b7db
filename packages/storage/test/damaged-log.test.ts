/** What is salvaged from a damaged log, and how a repaired one takes its place. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Entry } from "@quorate/raft";
import { DamagedLog, type Disk, DiskError, LogStore, MemoryDisk } from "../src/index.ts";
import {
  createStore,
  describeEntry,
  directory,
  entries,
  entry,
  identity,
  isError,
  logOf,
  openStore,
  stopAt,
  takeSnapshot,
  withStore,
} from "./fixture.ts";

const stride = process.env["QUORATE_LONG_TESTS"] === undefined ? 23 : 1;
const appends = [
  entries(1, 5, 1),
  entries(4, 9, 2),
  entries(9, 20, 2),
  entries(20, 29, 2),
  entries(27, 44, 3),
];
const written = new Set(appends.flat().map(describeEntry));
const whole = [...entries(1, 4, 1), ...entries(4, 27, 2), ...entries(27, 44, 3)];
const last = { index: 43, term: 3 };

/** Several segments, with overwritten entries. Unmarked, no state file knows the last batch. */
async function sample(isMarked: boolean): Promise<{ disk: MemoryDisk; segments: readonly string[] }> {
  const disk = new MemoryDisk();
  const store = await createStore(disk, { segmentBytes: 2048 });
  await store.append({ hardState: { term: 3, vote: 7, commit: 0 }, entries: [] });
  for (const batch of appends) await store.append({ hardState: null, entries: batch });
  await takeSnapshot(store, 2, 1);
  if (isMarked) await store.confirm();
  const names = (await disk.list(directory)).filter((name) => /^log-\d/.test(name));
  return { disk: disk.fork(), segments: names.map((name) => `${directory}/${name}`) };
}

type Salvaged = { readonly last: DamagedLog["last"]; readonly kept: readonly Entry[] };

async function salvaged(disk: Disk): Promise<Salvaged> {
  const log = await DamagedLog.open(disk, directory, identity);
  assert.deepEqual([log.hardState.term, log.hardState.vote], [3, 7]);
  const kept: Entry[] = [];
  for (const { before, runs } of log.fragments) {
    const found = (await Promise.all(runs.map((run) => log.read(run)))).flat();
    for (const [at, one] of found.entries())
      assert.ok(written.has(describeEntry(one)) && one.index === before.index + 1 + at);
    kept.push(...found);
  }
  await log.close();
  return { last: log.last, kept };
}

function missingFrom(log: Salvaged): number {
  const kept = new Set(log.kept.map(describeEntry));
  return whole.filter((one) => !kept.has(describeEntry(one))).length;
}

for (const isMarked of [true, false]) {
  test(`salvage never reports a shorter log after a bit flip (${isMarked ? "marked" : "unmarked"})`, async () => {
    const { disk, segments } = await sample(isMarked);
    const counts = { oneEntry: 0, unknownEnd: 0 };
    for (const path of segments) {
      for (let offset = 0; offset < disk.contents(path).length; offset += stride) {
        const damaged = disk.fork();
        damaged.flip(path, offset, 1 << (offset % 8));
        const log = await salvaged(damaged.attach());
        if (log.last === null) counts.unknownEnd++;
        else assert.deepEqual(log.last, last, `${path} at ${offset}`);
        if (missingFrom(log) === 1) counts.oneEntry++;
        assert.ok(missingFrom(log) <= 17, "at most one batch is lost");
      }
    }
    assert.ok(counts.oneEntry > 1000 / stride);
    assert.equal(counts.unknownEnd > 0, !isMarked);
  });
}

test("salvage loses only the entries in bad sectors, and finds the log's end unless the last is bad", async () => {
  let unknownEnds = 0;
  const { disk, segments } = await sample(true);
  for (const path of segments) {
    for (let offset = 0; offset < disk.contents(path).length; offset += 512) {
      const zeroed = disk.fork().attach();
      await (await zeroed.open(path, "write")).write(new Uint8Array(512), offset);
      const log = await salvaged(zeroed);
      if (log.last === null) unknownEnds++;
      else assert.deepEqual(log.last, last, `${path} at ${offset}`);
      const unreadable = await salvaged(withBadSector(disk.fork().attach(), path, offset));
      assert.equal(missingFrom(unreadable), missingFrom(log));
      assert.ok(unreadable.last === null || unreadable.last.index === last.index);
    }
  }
  assert.equal(unknownEnds, 1);
});

test("a stale end marker is not taken for the end of a truncated or zeroed segment", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: { term: 3, vote: 7, commit: 0 }, entries: entries(1, 3, 1) });
  await store.confirm();
  await store.append({ hardState: null, entries: entries(3, 5, 1) });
  const path = `${directory}/log-0000000000000001`;
  for (const kept of [0, 100, 512, 600]) {
    for (const isZeroed of [false, true]) {
      const damaged = disk.fork().attach();
      const file = await damaged.open(path, "write");
      await (isZeroed ? file.write(new Uint8Array(2048), kept - (kept % 512)) : file.truncate(kept));
      assert.equal((await salvaged(damaged)).last, null, `${kept} bytes, zeroed: ${isZeroed}`);
    }
  }
});

/** Reads that touch the sector fail as they do in Node. */
function withBadSector(disk: Disk, path: string, sector: number): Disk {
  const open: Disk["open"] = async (name, mode) => {
    const file = await disk.open(name, mode);
    const read = file.read.bind(file);
    const cause = Object.assign(new Error("i/o error"), { code: "EIO", syscall: "read" });
    if (name === path)
      file.read = (bytes, at) =>
        at < sector + 512 && at + bytes.length > sector
          ? Promise.reject(new DiskError("io", path, "EIO", cause))
          : read(bytes, at);
    return file;
  };
  return Object.assign(Object.create(disk) as Disk, { open });
}

test("salvage reports the log's end as unknown if the last segment or the votes are lost", async () => {
  const { disk, segments } = await sample(true);
  await disk.remove(segments.at(-1) ?? "");
  assert.equal((await salvaged(disk.attach())).last, null);
  disk.flip(`${directory}/state-a`, 30, 1);
  assert.equal((await salvaged(disk.attach())).last, null);
  const { disk: other } = await sample(true);
  for (const name of ["state-a", "state-b"]) other.flip(`${directory}/${name}`, 30, 1);
  assert.equal((await salvaged(other.attach())).last, null);
});

test("the end of a truncated log is known if unused space remains, or if the log was closed", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: { term: 3, vote: 7, commit: 0 }, entries: entries(1, 3, 1) });
  const lastAfterCut = async (size: number): Promise<number | undefined> => {
    const damaged = disk.fork();
    damaged.tamper(`${directory}/log-0000000000000001`, { size });
    return (await salvaged(damaged.attach())).last?.index;
  };
  const ends = () => Promise.all([1536, 1024, 600, 0].map(lastAfterCut));
  assert.deepEqual(await ends(), [2, undefined, undefined, undefined]);
  await store.close();
  assert.deepEqual(await ends(), [2, 2, 2, 2]);
  await openStore(disk);
  assert.deepEqual(await ends(), [2, undefined, undefined, undefined]);
});

test("a crash at any step of replacing a damaged log loses no entry and no vote", async () => {
  const { disk: original, segments } = await sample(true);
  original.flip(segments[1] ?? "", 700, 1);
  const repair = async (disk: MemoryDisk): Promise<void> => {
    const log = await DamagedLog.open(disk.attach(), directory, identity);
    const runs = await log.keep(whole.slice(1));
    await log.replace({ before: { index: 1, term: 1 }, runs }, { index: 2, term: 1 }, 1);
    await log.close();
  };
  const missing = missingFrom(await salvaged(original.fork().attach()));
  for (let step = 1, isStopped = true; isStopped; step++) {
    const disk = original.fork();
    isStopped = await stopAt(disk, step, () => repair(disk));
    disk.crash({ keepNames: () => () => step % 2 === 0 });
    const log = await salvaged(disk.attach());
    assert.ok(log.last?.index === last.index && missingFrom(log) <= missing + 1, `step ${step}`);
    if (isStopped) await repair(disk);
    assert.deepEqual(await withStore(disk, logOf), whole.slice(1).map(describeEntry));
  }
});

test("oversized state files are valid again after a vote is recorded", async () => {
  const { disk } = await sample(true);
  for (const name of ["state-a", "state-b"]) disk.tamper(`${directory}/${name}`, { size: 600 });
  const log = await DamagedLog.open(disk.attach(), directory, identity);
  await log.promise(3, 7);
  await log.close();
  assert.deepEqual((await salvaged(disk.attach())).last, last);
});

test("salvage, replacement and recovery read and write a large log in small parts, and keep no entries", async () => {
  const mebibyte = 1024 * 1024;
  const disk = new MemoryDisk();
  const store = await createStore(disk, { segmentBytes: 16 * mebibyte });
  await store.append({ hardState: { term: 3, vote: 7, commit: 0 }, entries: [] });
  const large = Array.from({ length: 3000 }, (_, at) => entry(at + 1, 1, `${at}`.padEnd(4096, "v")));
  for (let at = 0; at < large.length; at += 50)
    await store.append({ hardState: null, entries: large.slice(at, at + 50) });
  await takeSnapshot(store, 2, 1);
  await store.close();
  const [, name] = (await disk.list(directory)).filter((one) => /^log-\d/.test(one));
  disk.flip(`${directory}/${name}`, 2000, 1);
  let partBytesMax = 0;
  const measured = disk.attach();
  const open: Disk["open"] = async (path, mode) => {
    const file = await measured.open(path, mode);
    const [read, write] = [file.read.bind(file), file.write.bind(file)];
    const noted = (bytes: Uint8Array): Uint8Array => {
      partBytesMax = Math.max(partBytesMax, bytes.length);
      return bytes;
    };
    file.read = (bytes, at) => read(noted(bytes), at);
    file.write = (bytes, at) => write(noted(bytes), at);
    return file;
  };
  const measuring = Object.assign(Object.create(measured) as Disk, { open });
  const options = { identity, segmentBytes: mebibyte };
  await assert.rejects(LogStore.open(measuring, directory, options), isError("corrupt"));
  const log = await DamagedLog.open(measuring, directory, identity);
  assert.ok(JSON.stringify(log.fragments).length < 4000);
  const [head, tail] = log.fragments;
  assert.ok(head !== undefined && tail !== undefined);
  const lost = await log.keep(large.slice(tail.before.index - 1, tail.before.index));
  await log.replace(
    { before: head.before, runs: [...head.runs, ...lost, ...tail.runs] },
    { index: 2, term: 1 },
    1,
  );
  await log.close();
  assert.ok(!(await disk.list(directory)).some((one) => one.startsWith("draft-")));
  const repaired = await LogStore.open(measuring, directory, options);
  assert.deepEqual(logOf(repaired), large.map(describeEntry));
  await repaired.close();
  assert.ok(partBytesMax < 1.5 * mebibyte, `${partBytesMax} bytes at once`);
});

test("entries that are damaged after the salvage are never copied into the repaired log", async () => {
  const { disk, segments } = await sample(true);
  const log = await DamagedLog.open(disk.attach(), directory, identity);
  disk.flip(segments[1] ?? "", 700, 1);
  const runs = log.fragments[0]?.runs.slice(0, -1) ?? [];
  await assert.rejects(
    log.replace({ before: { index: 0, term: 0 }, runs }, { index: 2, term: 1 }, 1),
    isError("corrupt"),
  );
  await log.close();
  assert.deepEqual((await salvaged(disk.attach())).last, last);
});

test("salvage takes the commit index of a damaged last batch from the state files", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk);
  await store.append({ hardState: { term: 1, vote: 7, commit: 0 }, entries: entries(1, 5, 1) });
  const path = `${directory}/${(await disk.list(directory)).find((name) => /^log-\d/.test(name))}`;
  const before = disk.contents(path).slice();
  const hardState = { term: 2, vote: 7, commit: 4 };
  await store.append({ hardState, entries: entries(5, 6, 2) });
  await store.confirm();
  const lastBatchAt = disk.contents(path).findIndex((byte, at) => byte !== (before[at] ?? 0));
  const damaged = disk.fork();
  damaged.flip(path, lastBatchAt, 1);
  const log = await DamagedLog.open(damaged.attach(), directory, identity);
  assert.deepEqual(log.hardState, hardState);
  await log.close();
  await store.close();
});

test("an empty directory still counts as wiped after an abandoned repair", async () => {
  const disk = new MemoryDisk();
  const log = await DamagedLog.open(disk, directory, identity);
  await log.promise(3, 7);
  await log.close();
  await assert.rejects(openStore(disk), isError("wiped"));
});

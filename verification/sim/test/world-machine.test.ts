/** Simulated machines: clock drift, paused processes, and disk losses that the cluster can tolerate. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MachineClock } from "@quorate/testkit/machine";
import { ProcessGate } from "@quorate/testkit/process-gate";
import { RandomStreams } from "@quorate/testkit/random";
import { VirtualTime } from "@quorate/testkit/virtual-time";
import { MachineDisk } from "../src/world/machine-disk.ts";

const never = (): boolean => false;
const streams = new RandomStreams(1);

test("a fast clock's timers are early in true time, and never early by that clock", async () => {
  const time = new VirtualTime();
  const machine = new MachineClock(time, streams.stream("clock"), 5000);
  const clock = machine.attach(new ProcessGate());
  machine.setDrift(100_000);
  const fired: { us: number; ms: number }[] = [];
  const note = (): void => void fired.push({ us: time.nowUs, ms: clock.now() });
  clock.setTimer(note, 110);
  clock.setTimer(note, 220);
  await time.run(150_000, never);
  // From here on it is slow: the second timer must wait for the clock, not for the time that was planned.
  machine.setDrift(-500_000);
  await time.run(1_000_000, never);
  assert.equal(fired[0]?.us, 100_000);
  for (const [position, { ms }] of fired.entries()) assert.ok(ms >= 5110 + 110 * position - 1e-6, String(ms));
  assert.equal(fired[1]?.us, 150_000 + 110_000);
});

test("a resumed process runs timers, messages, then immediates; a killed one runs nothing", async () => {
  const gate = new ProcessGate();
  const taken: string[] = [];
  gate.pause();
  gate.enter("turns", () => taken.push("turn"));
  gate.enter("arrivals", () => taken.push("arrival"));
  gate.enter("timers", () => taken.push("timer"));
  assert.equal(taken.length, 0);
  for (const callback of gate.resume()) callback();
  assert.deepEqual(taken, ["timer", "arrival", "turn"]);
  const call = gate.orDeath(new Promise<void>(() => undefined), () => new Error("it died"));
  gate.die();
  gate.enter("arrivals", () => taken.push("after death"));
  assert.equal(taken.length, 3);
  await assert.rejects(call, /it died/);
});

const latency = { minUs: 100, meanUs: 100 };
const path = "log/log-0000000000000001";

/** A disk with one file of zeros, on which everything is synced. */
async function makeDisk(): Promise<{ disk: MachineDisk; time: VirtualTime }> {
  const time = new VirtualTime();
  const disk = new MachineDisk(time, streams.stream("disk"), latency);
  const gate = new ProcessGate();
  const process = disk.attach(gate);
  const work = async (): Promise<void> => {
    await process.createDirectory("log");
    const file = await process.open(path, "create");
    await file.preallocate(8192);
    await file.datasync();
    await process.syncDirectory("log");
  };
  await settled(time, work());
  return { disk, time };
}

async function settled<Value>(time: VirtualTime, promise: Promise<Value>): Promise<Value> {
  let isDone = false;
  const mark = (): void => {
    isDone = true;
  };
  promise.then(mark, mark);
  await time.run(time.nowUs + 1_000_000, () => isDone);
  return promise;
}

/** Writes a sector of a number, as the log would. */
async function write(disk: MachineDisk, sector: number, number: number): Promise<void> {
  const file = await disk.attach(new ProcessGate()).open(path, "write");
  disk.writingIndex = number;
  await file.write(new Uint8Array(512).fill(number), sector * 512);
  await file.datasync();
  disk.writingIndex = 0;
}

function sectors(disk: MachineDisk): readonly number[] {
  const contents = disk.memory.contents(path);
  return Array.from({ length: contents.length / 512 }, (_, sector) => contents[sector * 512] ?? -1);
}

test("a lost write stays lost only if the cluster can tolerate it", async () => {
  for (const isBorne of [true, false]) {
    const { disk, time } = await makeDisk();
    await settled(time, write(disk, 0, 1));
    const trouble = { what: { kind: "lost" }, perMillion: 1_000_000 } as const;
    disk.begin(trouble);
    await settled(time, write(disk, 1, 2));
    disk.end(trouble);
    await settled(time, write(disk, 2, 3));
    assert.deepEqual(sectors(disk).slice(0, 4), [1, 0, 3, 0]);
    disk.losePower(0, ({ lastIndex }) => {
      assert.equal(lastIndex, 2);
      return isBorne;
    });
    assert.deepEqual(sectors(disk).slice(0, 4), isBorne ? [1, 0, 3, 0] : [1, 2, 3, 0]);
  }
});

test("a running process reads back its writes, even those that the disk lost", async () => {
  for (const kind of ["lost", "misdirected"] as const) {
    const { disk, time } = await makeDisk();
    await settled(time, write(disk, 0, 1));
    disk.begin({ what: { kind }, perMillion: 1_000_000 });
    await settled(time, write(disk, 1, 2));
    disk.heal();
    const file = await settled(time, disk.attach(new ProcessGate()).open(path, "read"));
    const read = new Uint8Array(1024);
    assert.equal(file.readSync(read, 256), 1024);
    assert.deepEqual([read[0], read[256], read[767], read[768]], [1, 2, 2, 0]);
    assert.equal(await settled(time, file.read(read, 512)), 1024);
    assert.deepEqual([read[0], read[511], read[512]], [2, 2, 0]);
  }
});

test("a misdirected write is rolled back with all later writes", async () => {
  for (const isBorne of [true, false]) {
    const { disk, time } = await makeDisk();
    disk.begin({ what: { kind: "misdirected" }, perMillion: 1_000_000 });
    await settled(time, write(disk, 0, 1));
    disk.heal();
    for (let sector = 1; sector < 4; sector++) await settled(time, write(disk, sector, sector + 1));
    disk.kill(() => isBorne);
    const expected = [1, 2, 3, 4, ...Array.from({ length: 12 }, () => 0)];
    if (isBorne) assert.notDeepEqual(sectors(disk), expected);
    else assert.deepEqual(sectors(disk), expected);
  }
});

test("a falsely successful sync loses its data on power failure, if the cluster can tolerate it", async () => {
  for (const isBorne of [true, false]) {
    const { disk, time } = await makeDisk();
    disk.begin({ what: { kind: "lie" }, perMillion: 1_000_000 });
    await settled(time, write(disk, 0, 1));
    disk.losePower(0, () => isBorne);
    assert.equal(sectors(disk)[0], isBorne ? 0 : 1);
  }
});

test("a deleted file that reappears after a power failure has only tolerable losses", async () => {
  for (const kind of ["lie", "lost"] as const) {
    const { disk, time } = await makeDisk();
    disk.writingIndex = 1;
    disk.begin({ what: { kind }, perMillion: 1_000_000 });
    await settled(time, write(disk, 0, 1));
    await settled(time, disk.attach(new ProcessGate()).remove(path));
    disk.losePower(0, () => false);
    assert.equal(sectors(disk)[0], 1, kind);
  }
});

test("a log counts as intact when fully synced, but not after a failed sync", async () => {
  const { disk, time } = await makeDisk();
  disk.logOpened();
  const file = await settled(time, disk.attach(new ProcessGate()).open(path, "write"));
  const put = (sector: number): Promise<void> => file.write(new Uint8Array(512).fill(7), sector * 512);
  const later = (): Promise<boolean> => time.run(time.nowUs + 1000, never);
  await settled(time, put(0));
  assert.ok(disk.isLogWhole, "what is written at this moment may be the next batch");
  await later();
  assert.ok(!disk.isLogWhole);
  await settled(time, file.datasync());
  assert.ok(disk.isLogWhole);
  await settled(time, put(1));
  disk.begin({ what: { kind: "error", code: "io", methods: ["datasync"] }, perMillion: 1_000_000 });
  await assert.rejects(settled(time, file.datasync()), /io/);
  disk.heal();
  await settled(time, file.datasync());
  await later();
  assert.ok(!disk.isLogWhole, "a later sync does not help");
  await settled(time, put(1));
  await settled(time, file.datasync());
  await later();
  assert.ok(disk.isLogWhole, "writing it again does");
});

test("bytes that a failed write never stored do not count as lost from the log", async () => {
  const { disk, time } = await makeDisk();
  disk.logOpened();
  const file = await settled(time, disk.attach(new ProcessGate()).open(path, "write"));
  disk.begin({ what: { kind: "error", code: "io", methods: [] }, perMillion: 1_000_000 });
  await assert.rejects(settled(time, file.write(new Uint8Array(1024).fill(7), 0)), /io/);
  await assert.rejects(settled(time, file.datasync()), /io/);
  disk.heal();
  await time.run(time.nowUs + 1000, never);
  assert.ok(disk.isLogWhole);
});

test("a power failure can drop any unsynced write or directory entry, in any file", async () => {
  const names = ["log/log-0000000000000002", "log/state-a"];
  const left = new Set<string>();
  const { disk, time } = await makeDisk();
  for (let round = 0; round < 60; round++) {
    const process = disk.attach(new ProcessGate());
    const files = await settled(time, Promise.all(names.map((name) => process.open(name, "create"))));
    const [segment, state] = files;
    if (segment === undefined || state === undefined) assert.fail("no files");
    await settled(time, process.syncDirectory("log"));
    await settled(time, process.open("log/log-spare", "create"));
    await settled(time, Promise.all([segment.write(Uint8Array.of(1), 0), state.write(Uint8Array.of(1), 0)]));
    disk.losePower(50, () => true);
    const found = names.map((name) => disk.memory.contents(name).length);
    left.add([...found, disk.memory.names("log").includes("log-spare") ? 1 : 0].join(""));
    const next = disk.attach(new ProcessGate());
    for (const name of disk.memory.names("log"))
      if (`log/${name}` !== path) await settled(time, next.remove(`log/${name}`));
    await settled(time, next.syncDirectory("log"));
  }
  assert.deepEqual([...left].sort(), ["000", "001", "010", "011", "100", "101", "110", "111"]);
});

test("a disk reports each sync's start, the number in flight, and segment boundaries", async () => {
  const { disk, time } = await makeDisk();
  const process = disk.attach(new ProcessGate());
  const told: string[] = [];
  const unwatch = disk.watchSyncs(
    ({ together, isBorder }) => void told.push(`${together}${isBorder ? " border" : ""}`),
  );
  const segment = await settled(time, process.open("log/log-0000000000000002", "create"));
  const state = await settled(time, process.open("log/state-a", "create"));
  await settled(time, segment.datasync());
  await settled(time, Promise.all([segment.datasync(), state.datasync()]));
  await settled(time, process.syncDirectory("log"));
  assert.deepEqual(told, ["1 border", "1", "2", "1 border"]);
  unwatch();
  await settled(time, segment.datasync());
  assert.equal(told.length, 4);
});

test("corruptible files are listed synchronously, even on a slow disk", async () => {
  const { disk } = await makeDisk();
  disk.begin({ what: { kind: "slow", byUs: 5000 }, perMillion: 1_000_000 });
  assert.deepEqual(disk.rotting("log"), [path]);
  assert.deepEqual(disk.rotting("elsewhere"), []);
});

test("a file is durable once its content and its directory entry are synced", async () => {
  const { disk, time } = await makeDisk();
  disk.logOpened();
  const process = disk.attach(new ProcessGate());
  const metadata = { index: 7, term: 2 };
  const isWhole = async (): Promise<boolean> => {
    await time.run(time.nowUs + 1000, never);
    return disk.isSnapshotWhole(metadata);
  };
  const file = await settled(time, process.open("log/draft-7-2", "create"));
  await settled(time, file.write(new Uint8Array(512).fill(7), 0));
  await settled(time, process.rename("log/draft-7-2", "log/snapshot-0000000000000007-0000000000000002"));
  await settled(time, process.syncDirectory("log"));
  assert.equal(await isWhole(), false, "only its name is");
  await settled(time, process.rename("log/snapshot-0000000000000007-0000000000000002", "log/draft-7-2"));
  const again = await settled(time, process.open("log/draft-7-2", "write"));
  await settled(time, again.datasync());
  await settled(time, process.rename("log/draft-7-2", "log/snapshot-0000000000000007-0000000000000002"));
  assert.equal(await isWhole(), false, "only its content is");
  await settled(time, process.syncDirectory("log"));
  assert.equal(await isWhole(), true);
});

test("injected errors, short writes and stalls affect the specified operations", async () => {
  const { disk, time } = await makeDisk();
  const failing = {
    what: { kind: "error", code: "full", methods: ["write"] },
    perMillion: 1_000_000,
  } as const;
  disk.begin(failing);
  await assert.rejects(settled(time, write(disk, 0, 1)), /full/);
  disk.end(failing);
  assert.equal(disk.errors, 1);
  const stalling = { what: { kind: "stall" }, perMillion: 1_000_000 } as const;
  disk.begin(stalling);
  const late = write(disk, 0, 1);
  await time.run(time.nowUs + 10_000_000, never);
  assert.equal(sectors(disk)[0], 0);
  disk.end(stalling);
  await settled(time, late);
  assert.equal(sectors(disk)[0], 1);
});

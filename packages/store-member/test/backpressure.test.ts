/** Sustained writes against a quota: compaction keeps up, a slow disk slows the writers, and space is reclaimed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Volume } from "@quorate/storage";
import {
  AlarmAction,
  AlarmType,
  type Command,
  deleteRangeRequest,
  MemoryBackend,
  putRequest,
  txnRequest,
} from "@quorate/store";
import {
  responseOf,
  StoreCluster,
  type StoreClusterOptions,
} from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";

const mebibyte = 1024 * 1024;
const onQuota = { mode: "off", onQuota: true } as const;
const nearQuota = { mode: "off", nearQuota: true } as const;

/** Members on instant links and logs, so that writes outrun anything that waits for a timer. Commits take `commitMs`. */
async function start(options: StoreClusterOptions, commitMs = 0): Promise<StoreCluster> {
  const all = new StoreCluster({ names: ["a"], keepsEvents: false, ...options });
  all.cluster.delayMs = () => 0;
  for (const name of commitMs > 0 ? all.cluster.hosts.keys() : []) {
    const backend = new MemoryBackend({ isPersistent: true });
    const commit = backend.commit.bind(backend);
    backend.commit = (changes, done) =>
      void all.cluster.clock.setTimer(() => commit(changes, done), commitMs);
    all.backends.set(name, backend);
  }
  all.cluster.startAll();
  await all.cluster.ready();
  return all;
}

function put(key: number, bytes: number) {
  return putRequest({ key: bytesOf(`key/${key}`), value: new Uint8Array(bytes) });
}

function hundredPuts(number: number): Command {
  return txnRequest({
    success: Array.from({ length: 100 }, (_, at) => put((number * 7 + at * 19) % 2000, 256)),
  });
}

const deleteAll = deleteRangeRequest({ key: bytesOf("key/"), rangeEnd: bytesOf("key0") });

/** Executes `count` commands, `width` at a time, and fails if one is rejected. */
async function write(
  all: StoreCluster,
  writer: StoreMember,
  { count, width = 4, compactEvery = 0 }: { count: number; width?: number; compactEvery?: number },
  commandOf: (number: number) => Command,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) {
      const number = next++;
      const { revision } = responseOf(await writer.execute(commandOf(number)));
      if (number % compactEvery === 0) await writer.compact(revision, false);
    }
  };
  await all.run(Promise.all(Array.from({ length: width }, work)), 600_000);
}

function alarmEvents(all: StoreCluster): string[] {
  return all.storeEvents.flatMap(({ host, event: { kind } }) =>
    host === "a" && kind.startsWith("alarm") ? [kind] : [],
  );
}

const loads = {
  "small values": { count: 1000, compactEvery: 30, commandOf: hundredPuts },
  "large values": { count: 600, compactEvery: 20, commandOf: (number: number) => put(number % 30, 100_000) },
  deletions: {
    count: 1000,
    compactEvery: 30,
    commandOf: (number: number) => (number % 10 === 9 ? deleteAll : hundredPuts(number)),
  },
};

for (const [name, load] of Object.entries(loads)) {
  for (const commitMs of [0, 300]) {
    test(`compaction keeps up with ${name}, if a commit takes ${commitMs} ms`, async () => {
      const all = await start({ store: { quotaBytes: 8 * mebibyte } }, commitMs);
      await write(all, await all.leader(), load, load.commandOf);
      assert.deepEqual(alarmEvents(all), []);
    });
  }
}

test("compaction keeps up on members that take no writes themselves", async () => {
  const all = await start({ names: ["a", "b", "c"], store: { quotaBytes: 8 * mebibyte } });
  await write(all, all.follower(), { count: 500, compactEvery: 30 }, hundredPuts);
  await all.cluster.advance(2000);
  assert.deepEqual(alarmEvents(all), []);
});

test("a physical compaction responds while commits follow each other without a gap", async () => {
  const all = await start({ store: { limits: { flushBytes: 1 } } }, 20);
  const leader = await all.leader();
  let written = 0;
  const compacted = leader.compact(await all.put(leader, "key", ""), true).then(() => written);
  await write(all, leader, { count: 300, width: 16 }, (number) => put(written++ % 5, 100_000 + number));
  assert.ok((await all.run(compacted)) < 300);
});

/** 4 MB of data under a quota of 8 MiB, and a download whose consumer takes `chunkMs` for each chunk. */
async function downloadDuringWrites(chunkMs: number, count: number): Promise<string | null> {
  const all = await start({ store: { quotaBytes: 8 * mebibyte } });
  const leader = await all.leader();
  const overwrite = (number: number): Command => put(number % 40, 100_000);
  await write(all, leader, { count: 40 }, overwrite);
  const download = async (): Promise<null> => {
    for await (const _ of leader.snapshot())
      await new Promise<void>((resolve) => all.cluster.clock.setTimer(resolve, chunkMs));
    return null;
  };
  const ended = download().catch(String);
  await write(all, leader, { count, compactEvery: 5 }, overwrite);
  assert.equal(leader.store.figures().openReads, 0);
  assert.deepEqual(alarmEvents(all), []);
  return all.run(ended, 600_000);
}

test("a download at a normal speed completes, because the writes slow down for it", async () => {
  assert.equal(await downloadDuringWrites(30, 400), null);
});

test("a slow download loses its view with an error that names the quota, and no write is rejected", async () => {
  const error = await downloadDuringWrites(30_000, 400);
  assert.match(error ?? "", /16 MiB.*--quota-backend-bytes/);
});

test("a member whose snapshot for a follower lost its view keeps running, and takes another", async () => {
  const all = await start({ store: { quotaBytes: 8 * mebibyte } });
  const leader = await all.leader();
  const overwrite = (number: number): Command => put(number % 40, 100_000);
  await write(all, leader, { count: 40 }, overwrite);
  const host = all.cluster.host("a");
  host.failDisk(({ kind, path }) => (kind === "write" && path.includes("draft-") ? { kind: "stall" } : null));
  const failed = leader.member.snapshot().catch(String);
  await write(all, leader, { count: 400, compactEvery: 5 }, overwrite);
  host.unstallDisk();
  assert.match(String(await all.run(failed)), /--quota-backend-bytes/);
  await all.put(leader, "key", "value");
  await all.run(leader.member.snapshot());
});

for (const liveValues of [3, 60]) {
  test(`onQuota: overwriting ${liveValues} large values never reaches the quota`, async () => {
    const all = await start({ store: { quotaBytes: 8 * mebibyte, autoCompaction: onQuota } }, 20);
    const leader = await all.leader();
    await write(all, leader, { count: 500, width: 2 }, (number) => put(number % liveValues, 100_000));
    assert.deepEqual(alarmEvents(all), []);
    assert.ok(leader.store.compactRevision < leader.store.revision, "some history is kept");
  });
}

test("onQuota: a retention holds while its history fits, and gives way before the quota", async () => {
  const autoCompaction = { mode: "revision", retention: 10_000, onQuota: true } as const;
  const all = await start({ store: { quotaBytes: 8 * mebibyte, autoCompaction } }, 20);
  const leader = await all.leader();
  await write(all, leader, { count: 55, width: 2 }, (number) => put(number % 3, 100_000));
  assert.equal(leader.store.compactRevision, -1);
  await write(all, leader, { count: 400, width: 2 }, (number) => put(number % 3, 100_000));
  assert.deepEqual(alarmEvents(all), []);
});

test("nearQuota: all history stays while it fits, and gives way before the quota", async () => {
  const all = await start({ store: { quotaBytes: 16 * mebibyte, autoCompaction: nearQuota } }, 20);
  const leader = await all.leader();
  await write(all, leader, { count: 115, width: 2 }, (number) => put(number % 3, 100_000));
  assert.equal(leader.store.compactRevision, -1);
  await write(all, leader, { count: 400, width: 2 }, (number) => put(number % 3, 100_000));
  assert.deepEqual(alarmEvents(all), []);
});

/** Restarts the only member after every `bytes` of writes to three keys. */
async function writeBetweenRestarts(all: StoreCluster, restarts: number, bytes: number): Promise<void> {
  const host = all.cluster.host("a");
  for (let count = 0; count < restarts; count++) {
    await write(all, await all.leader(), { count: 5, width: 1 }, (number) => put(number % 3, bytes / 5));
    await all.cluster.advance(1500);
    host.crash();
    host.start();
    await all.cluster.ready();
  }
}

test("nearQuota: a member that restarts after every few writes compacts before the quota", async () => {
  const all = await start({ store: { quotaBytes: 8 * mebibyte, autoCompaction: nearQuota } });
  await writeBetweenRestarts(all, 25, mebibyte / 2);
  assert.deepEqual(alarmEvents(all), []);
});

test("followsData: a member that restarts after every few writes keeps between 32 and 40 MiB of them", async () => {
  const all = await start({ store: { autoCompaction: { mode: "off", followsData: true } } });
  await writeBetweenRestarts(all, 11, 5 * mebibyte);
  const { revision, compactRevision } = (await all.leader()).store;
  assert.ok(
    revision - compactRevision >= 32 && revision - compactRevision <= 40,
    `${revision - compactRevision} MiB`,
  );
});

test("onQuota: a follower compacts for its own smaller quota", async () => {
  const all = await start({ names: ["a", "b", "c"], store: { autoCompaction: onQuota } });
  const [host = assert.fail()] = all.cluster.followers();
  Object.assign(all.on(host).store, { quotaBytes: 8 * mebibyte });
  await write(all, await all.leader(), { count: 300, width: 1 }, (number) => put(number % 3, 100_000));
  assert.deepEqual(alarmEvents(all), []);
});

test("onQuota: history is kept while there is plenty of room", async () => {
  const all = await start({ store: { autoCompaction: onQuota } });
  const leader = await all.leader();
  await write(all, leader, { count: 100 }, (number) => put(number % 3, 100_000));
  await all.cluster.advance(5000);
  assert.equal(leader.store.compactRevision, -1);
});

/** A member that live data have filled up. */
async function filled(store: StoreClusterOptions["store"]): Promise<StoreCluster> {
  const all = await start({ store: { quotaBytes: 8 * mebibyte, ...store } });
  const leader = await all.leader();
  for (let key = 0; (await all.run(leader.execute(put(key, 100_000)))).ok; key++);
  await all.cluster.advance(10_000);
  assert.deepEqual(alarmEvents(all), ["alarm-raised"]);
  return all;
}

for (const isRestarted of [false, true]) {
  test(`onQuota: the alarm is cleared after deletions${isRestarted ? " and a restart" : ""}`, async () => {
    const all = await filled({ autoCompaction: onQuota });
    const host = all.cluster.host("a");
    // One value less is room for one put, after which the alarm would be back.
    await all.run(all.on(host).execute(deleteRangeRequest({ key: bytesOf("key/0") })));
    await all.cluster.advance(10_000);
    assert.deepEqual(alarmEvents(all), ["alarm-raised"]);
    await all.run(all.on(host).execute(deleteAll));
    if (isRestarted) {
      host.crash();
      host.start();
      await all.cluster.ready();
    }
    await all.cluster.advance(10_000);
    assert.deepEqual(alarmEvents(all), ["alarm-raised", "alarm-cleared"]);
    await all.put(all.on(host), "key", "value");
  });
}

test("onQuota: the alarm is cleared although the last deletion's tombstones take as much room as its keys", async () => {
  const all = await start({ store: { quotaBytes: mebibyte, autoCompaction: onQuota } });
  const leader = await all.leader();
  const putOf = (number: number) => putRequest({ key: bytesOf(`key/${`${number},`.repeat(200)}`) });
  for (let number = 0; (await all.run(leader.execute(putOf(number)))).ok; number++)
    await all.cluster.advance(20);
  const { revision } = responseOf(await all.run(leader.execute(deleteAll)));
  await all.cluster.advance(30_000);
  assert.deepEqual([leader.store.alarms, leader.store.revision], [[], revision + 1]);
  await all.put(leader, "key", "value");
});

test("without onQuota, the alarm stays until it is disarmed", async () => {
  const all = await filled({ autoCompaction: nearQuota });
  const leader = await all.leader();
  await all.run(leader.compact(responseOf(await all.run(leader.execute(deleteAll))).revision, true));
  await all.cluster.advance(10_000);
  assert.deepEqual(alarmEvents(all), ["alarm-raised"]);
});

test("onQuota: the alarm of a former member is cleared, but not that of a member that is down, nor CORRUPT", async () => {
  const all = await start({ names: ["a", "b", "c"], store: { autoCompaction: onQuota } });
  const leader = await all.leader();
  const [down = assert.fail()] = all.cluster.followers();
  down.crash();
  const kept = [
    { memberId: BigInt(down.id), alarm: AlarmType.noSpace },
    { memberId: BigInt(leader.member.id), alarm: AlarmType.corrupt },
  ];
  for (const alarm of [...kept, { memberId: 12_345n, alarm: AlarmType.noSpace }])
    await all.run(leader.execute({ kind: "alarm", action: AlarmAction.activate, ...alarm }));
  await all.cluster.advance(10_000);
  assert.deepEqual(new Set(leader.store.alarms), new Set(kept));
});

for (const [name, freeMib, isOn, isCompacted] of [
  ["is compacted on a nearly full volume, far below the quota", 100, true, true],
  ["is kept on a volume with room", 300, true, false],
  ["is kept on a nearly full volume without onQuota", 100, false, false],
] as const) {
  test(`the history ${name}`, async () => {
    const autoCompaction = { mode: "revision", retention: 10_000, onQuota: isOn } as const;
    const measure = () => ({ device: "", totalBytes: Infinity, freeBytes: freeMib * mebibyte });
    const all = await start({ store: { autoCompaction }, volume: Volume.of({ measure }, "") });
    const member = await all.leader();
    for (let round = 0; round < 2; round++) {
      await write(all, member, { count: 9 }, () => put(0, mebibyte));
      await all.cluster.advance(1500);
    }
    assert.equal(member.store.compactRevision > 0, isCompacted);
    assert.ok(member.store.compactRevision <= member.store.revision - 8);
  });
}

/** What a store member does besides requests: compaction, digests, snapshots, checks, and shutdown. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { pause } from "@quorate/foundation";
import { AlarmType, type KvHash, MemoryBackend, putRequest, Store, txnRequest } from "@quorate/store";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { replaceText } from "@quorate/testkit/fixtures/store/stored-state";
import { bytesOf } from "@quorate/testkit/text";
import { blame, blameByVote, CorruptionCheck } from "../src/corruption-check.ts";
import type { StoreMember } from "../src/index.ts";

const minuteMs = 60_000;
const high = 2 ** 51;

async function fill(all: StoreCluster, storeMember: StoreMember, revisions: number): Promise<void> {
  const puts = Array.from({ length: revisions }, (_, at) =>
    all.put(storeMember, `key ${at % 10}`, `value ${at}`),
  );
  await Promise.all(puts);
}

test("a physical compaction resolves when the old versions are gone from the backend", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  await fill(all, leader, 500);
  await all.cluster.advance(1500);
  const before = leader.status().dbInUseBytes;
  await all.run(leader.compact(490, true));
  assert.ok(leader.status().dbInUseBytes < before / 4, `${leader.status().dbInUseBytes} of ${before}`);
  assert.equal(leader.status().compactRevision, 490);
  const again = await all.run(leader.compact(490, true));
  assert.deepEqual(again, { ok: false, code: "compacted" });
});

test("a physical compaction commits in small batches", async () => {
  const all = await StoreCluster.started({ names: ["a"] });
  const leader = await all.leader();
  for (let round = 0; round < 120; round++) {
    const success = Array.from({ length: 100 }, (_, at) =>
      putRequest({ key: bytesOf(`key ${at}`), value: bytesOf(`${round}`) }),
    );
    await all.run(leader.execute(txnRequest({ success })));
  }
  let isDone = false;
  const compacted = leader.compact(leader.status().revision, true).finally(() => {
    isDone = true;
  });
  let most = 0;
  while (!isDone) {
    await all.cluster.advance(1);
    most = Math.max(most, leader.store.pendingEntries);
  }
  await compacted;
  assert.ok(most > 1000 && most < 10_000, `${most}`);
});

test("the hashes of all members agree, now and in the past", async () => {
  const all = await StoreCluster.started();
  await fill(all, await all.leader(), 50);
  await all.cluster.advance(500);
  for (const revision of [0, 20]) {
    const hashes = new Set<number>();
    for (const host of all.cluster.hosts.values()) {
      const hash = await all.run(all.on(host).hashKv(revision));
      assert.ok(hash.ok);
      hashes.add(hash.response.hash);
    }
    assert.equal(hashes.size, 1);
  }
  const future = await all.run((await all.leader()).hashKv(1000));
  assert.deepEqual(future, { ok: false, code: "future-revision" });
});

test("replicated writes that exceed one member's quota raise its alarm and block all writes", async () => {
  const all = new StoreCluster({ quotaBytesOf: { b: 4096 } });
  all.cluster.startAll();
  await all.cluster.ready();
  const small = [...all.cluster.hosts.values()].find(({ name }) => name === "b");
  const other = [...all.cluster.hosts.values()].find(({ name }) => name !== "b");
  assert.ok(small !== undefined && other !== undefined);
  await all.put(all.on(other), "large", "x".repeat(8192));
  await all.cluster.advance(2000);
  const alarm = { memberId: BigInt(all.on(small).member.id), alarm: AlarmType.noSpace };
  assert.deepEqual(all.on(other).status().alarms, [alarm]);
  const put = putRequest({ key: bytesOf("key"), value: bytesOf("value") });
  assert.deepEqual(await all.run(all.on(other).execute(put)), { ok: false, code: "no-space" });
});

test("a snapshot is the whole state, as it was when it was begun", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  await fill(all, leader, 50);
  const target = new Store({ backend: new MemoryBackend() });
  const copy = async (): Promise<void> => {
    const restore = target.restore();
    for await (const chunk of leader.snapshot()) restore.write(chunk);
    restore.finish();
  };
  const copied = copy();
  const put = all.put(leader, "later", "value");
  await all.run(copied);
  await put;
  assert.equal(target.revision, 51);
  assert.equal(target.applyDigest === leader.store.applyDigest, false);
});

test("a snapshot ends early when its reader gives up", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  for (let at = 0; at < 30; at++) await all.put(leader, `key ${at}`, "v".repeat(100_000));
  const controller = new AbortController();
  let chunks = 0;
  const read = async (): Promise<void> => {
    for await (const { length } of leader.snapshot(controller.signal)) {
      assert.ok(length > 0);
      if (++chunks === 2) controller.abort();
    }
  };
  await all.run(read());
  assert.equal(chunks, 2);
});

test("periodic compaction retains the configured period, and is proposed by the leader only", async () => {
  const all = await StoreCluster.started({
    store: { autoCompaction: { mode: "periodic", retentionMs: minuteMs } },
  });
  const writer = all.follower();
  for (let second = 0; second < 210; second += 6) {
    await all.put(writer, "key", `second ${second}`);
    await all.cluster.advance(6000);
  }
  const compactions = all.storeEvents.filter(({ event }) => event.kind === "compacted");
  // Three members each see the same few.
  assert.ok(compactions.length >= 6 && compactions.length <= 12, `${compactions.length}`);
  const { compactRevision, revision } = writer.status();
  assert.ok(
    revision - compactRevision >= 10 && revision - compactRevision <= 22,
    `${compactRevision} of ${revision}`,
  );
});

test("revision-based compaction retains the configured number of revisions", async () => {
  const all = await StoreCluster.started({
    names: ["a"],
    store: { autoCompaction: { mode: "revision", retention: 100 } },
  });
  await fill(all, await all.leader(), 300);
  await all.cluster.advance(6 * minuteMs);
  assert.equal((await all.leader()).status().compactRevision, 201);
});

/** Writes 60 revisions after each of three skips, which are a million apart. */
async function fillBetweenSkips(all: StoreCluster): Promise<void> {
  const leader = await all.leader();
  for (let skip = 0; skip < 3; skip++) {
    await all.run(
      leader.execute({ kind: "compaction", revision: high + skip * 1e6, raises: true, keepsHistory: "all" }),
    );
    await fill(all, leader, 60);
  }
}

test("compaction by revisions does not count those that were skipped", async () => {
  const all = await StoreCluster.started({ store: { autoCompaction: { mode: "revision", retention: 100 } } });
  await fillBetweenSkips(all);
  await all.cluster.advance(6 * minuteMs);
  assert.equal((await all.leader()).status().compactRevision, high + 1e6 + 20);
});

test("a compaction of a skipped revision discards the history before it, once", async () => {
  const all = await StoreCluster.started();
  await fillBetweenSkips(all);
  const follower = all.follower();
  assert.equal((await all.run(follower.compact(high + 1.5e6, true))).ok, true);
  assert.equal(follower.status().compactRevision, high + 1e6 + 60);
  assert.deepEqual(await all.run(follower.compact(high + 1.5e6, true)), { ok: false, code: "compacted" });
});

/** Values get records of their own, which are not cached, so a change in the backend shows at once. */
const storageTuning = { inlineValueBytes: 1 };

/** Changes a value in one member's backend, as a bug would: its checksum is right. */
function corrupt(backend: MemoryBackend, value: string): void {
  assert.ok(replaceText(backend, value, value.toUpperCase()), "no such value");
}

test("the periodic hash check raises an alarm only for a member that differs", async () => {
  const all = await StoreCluster.started({ store: { corruptCheckMs: minuteMs }, storageTuning });
  await fill(all, await all.leader(), 20);
  await all.put(await all.leader(), "victim", "the value");
  await all.cluster.advance(3 * minuteMs);
  const [victim] = all.cluster.followers();
  assert.ok(victim);
  for (const host of all.cluster.hosts.values()) assert.deepEqual(all.on(host).status().alarms, []);
  corrupt(all.backends.get(victim.name) as MemoryBackend, "the value");
  await all.cluster.advance(2 * minuteMs);
  for (const host of all.cluster.hosts.values())
    assert.deepEqual(all.on(host).status().alarms, [
      { memberId: BigInt(victim.id), alarm: AlarmType.corrupt },
    ]);
});

test("the periodic check makes a member with a damaged record report it, and stops nobody", async () => {
  const all = await StoreCluster.started({ store: { corruptCheckMs: minuteMs }, storageTuning });
  await all.put(await all.leader(), "victim", "the value");
  await all.cluster.advance(1500);
  const hosts = [all.cluster.followers()[0] ?? assert.fail(), await all.cluster.leader()];
  for (const { name } of hosts) {
    replaceText(all.backends.get(name) ?? assert.fail(), "the value", "THE VALUE", { fixesChecksums: false });
    await all.cluster.advance(2 * minuteMs);
  }
  assert.deepEqual(
    all.storeEvents.flatMap(({ host, event }) => (event.kind === "damaged" ? [host] : [])),
    hosts.map(({ name }) => name),
  );
  await all.put(await all.leader(), "other", "still writable");
});

test("the hash check after a compaction detects a difference at the compacted revision", async () => {
  const all = await StoreCluster.started({ store: { compactHashCheck: true }, storageTuning });
  await all.put(await all.leader(), "victim", "the value");
  await fill(all, await all.leader(), 20);
  await all.cluster.advance(1500);
  const [victim] = all.cluster.followers();
  assert.ok(victim);
  corrupt(all.backends.get(victim.name) as MemoryBackend, "the value");
  await all.cluster.advance(2 * minuteMs);
  assert.deepEqual(all.on(victim).status().alarms, []);
  await all.run((await all.leader()).compact(15, false));
  await all.cluster.advance(2 * minuteMs);
  assert.deepEqual(all.on(victim).status().alarms, [
    { memberId: BigInt(victim.id), alarm: AlarmType.corrupt },
  ]);
});

test("with a compaction every minute, a hash that takes 2 s runs every fourth minute", async () => {
  const all = await StoreCluster.started({ keepsEvents: false });
  const leader = await all.leader();
  const { clock } = all.cluster;
  const startMs = all.nowMs;
  const minutes: number[] = [];
  const check = new CorruptionCheck({
    ...{ member: leader.member, store: leader.store, clock, periodMs: 0, afterCompaction: true },
    raise: () => assert.fail(),
    async hashKv(revision) {
      minutes.push(Math.round((all.nowMs - startMs) / minuteMs));
      await pause(clock, 2000);
      return leader.hashKv(revision);
    },
  });
  for (let minute = 0; minute < 5; minute++) {
    await all.run(leader.compact(await all.put(leader, "key", ""), false));
    await all.cluster.advance(minuteMs + 3000);
  }
  check.stop();
  assert.deepEqual(minutes, [1, 5]);
});

test("a member that is silent during the check after a compaction is compared when it is back", async () => {
  const all = await StoreCluster.started({
    store: { compactHashCheck: true },
    keepsEvents: false,
    storageTuning,
  });
  const leader = await all.leader();
  await all.put(leader, "victim", "the value");
  await all.run(leader.compact(await all.put(leader, "other", "x"), false));
  await all.cluster.advance(1500);
  const [victim] = all.cluster.followers();
  assert.ok(victim);
  corrupt(all.backends.get(victim.name) as MemoryBackend, "the value");
  all.cluster.cutOff(victim);
  await all.cluster.advance(2.5 * minuteMs);
  assert.deepEqual(leader.status().alarms, []);
  all.cluster.heal();
  await all.cluster.advance(1.5 * minuteMs);
  assert.deepEqual(leader.status().alarms, [{ memberId: BigInt(victim.id), alarm: AlarmType.corrupt }]);
});

test("a member that differs is compared again if the request to repair itself is lost", async () => {
  const all = await StoreCluster.started({
    store: { compactHashCheck: true },
    keepsEvents: false,
    storageTuning,
  });
  const leader = await all.leader();
  await all.put(leader, "victim", "the value");
  await all.run(leader.compact(await all.put(leader, "other", "x"), false));
  await all.cluster.advance(1500);
  const [victim = assert.fail()] = all.cluster.followers();
  corrupt(all.backends.get(victim.name) as MemoryBackend, "the value");
  // The first request is for its hash.
  let requests = 0;
  all.cluster.loses = ({ kind, to }) => kind === "request" && to === victim.id && ++requests === 2;
  await all.cluster.advance(1.5 * minuteMs);
  assert.deepEqual(leader.status().alarms, []);
  await all.cluster.advance(minuteMs);
  assert.deepEqual(leader.status().alarms, [{ memberId: BigInt(victim.id), alarm: AlarmType.corrupt }]);
});

test("a member that fails the hash check at startup does not serve", async () => {
  const all = await StoreCluster.started({ storageTuning });
  await all.put(await all.leader(), "victim", "the value");
  await all.cluster.advance(1500);
  const [victim] = all.cluster.followers();
  assert.ok(victim);
  await all.run(all.on(victim).checkAtStart());
  corrupt(all.backends.get(victim.name) as MemoryBackend, "the value");
  const error = await all.cluster.rejection(all.on(victim).checkAtStart());
  assert.match(error.message, /corrupt/);
});

test("a hash mismatch is attributed to the minority, or to no member if there is no majority", () => {
  const hash = (value: number, compactRevision = 1): KvHash => ({
    hash: value,
    compactRevision,
    hashRevision: 9,
  });
  const own = hash(1);
  const judge = (...hashes: KvHash[]): readonly number[] =>
    blame(new Map(hashes.map((one, at) => [at + 1, one])), 1, 3);
  assert.deepEqual(judge(own, hash(1), hash(1)), []);
  assert.deepEqual(judge(own, hash(1), hash(2)), [3]);
  assert.deepEqual(judge(own, hash(2), hash(2)), [1]);
  assert.deepEqual(judge(own, hash(2), hash(3)), [0]);
  assert.deepEqual(judge(own, hash(2)), [0]);
  assert.deepEqual(judge(own), []);
  // Made under another compacted revision: it says nothing.
  assert.deepEqual(judge(own, hash(1), hash(2, 5)), []);
});

test("learners break a tie between voters, and never outvote their majority", () => {
  /** One digit for each member's hash, or "-" if it is silent. */
  const judge = (voters: string, learners: string): readonly number[] => {
    const hashes = Array.from(
      voters + learners,
      (hash, at) => [at + 1, { hash: Number(hash), compactRevision: 1, hashRevision: 9 }] as const,
    );
    return blameByVote(
      new Map(hashes.filter(([, { hash }]) => hash > 0)),
      1,
      new Set(Array.from(voters, (_, at) => at + 1)),
    );
  };
  assert.deepEqual(judge("112", "--"), [3]);
  assert.deepEqual(judge("111", "2---"), [4]);
  assert.deepEqual(judge("211", "22-"), [1, 4, 5]);
  assert.deepEqual(judge("12-", "11--"), [2]);
  assert.deepEqual(judge("12-", "--"), [0]);
  assert.deepEqual(judge("112--", ""), [0]);
  assert.deepEqual(judge("1", "2"), [0]);
});

test("stopped learners do not keep two voters from identifying the third as corrupt", async () => {
  const all = await StoreCluster.started({
    store: { corruptCheckMs: 5000 },
    keepsEvents: false,
    storageTuning,
  });
  const leader = await all.leader();
  for (const id of [101, 102])
    await all.run(leader.member.addMember({ id, addresses: [`stopped-${id}:2380`] }, { as: "learner" }));
  await all.put(leader, "victim", "the value");
  await all.cluster.advance(1500);
  const [victim = assert.fail()] = all.cluster.followers();
  corrupt(all.backends.get(victim.name) as MemoryBackend, "the value");
  await all.cluster.advance(2.5 * minuteMs);
  assert.deepEqual(leader.status().alarms, [{ memberId: BigInt(victim.id), alarm: AlarmType.corrupt }]);
});

test("stop hands leadership over, and leaves everything applied in the backend", async () => {
  const all = await StoreCluster.started();
  const host = await all.cluster.leader();
  const storeMember = all.on(host);
  await fill(all, storeMember, 20);
  const beganAtMs = all.nowMs;
  await all.run(storeMember.stop());
  const next = await all.cluster.leader(host);
  assert.ok(all.nowMs - beganAtMs < 150, "an election timeout passed");
  assert.ok(all.on(next).status().hasLeader);
  const copy = new Store({ backend: all.backends.get(host.name) as MemoryBackend });
  assert.equal(copy.revision, 21);
  assert.equal(storeMember.stop(), storeMember.stop());
});

test("defragment succeeds when there is no space to reclaim", async () => {
  const all = await StoreCluster.started();
  await fill(all, await all.leader(), 20);
  await all.run((await all.leader()).defragment());
  assert.equal(await all.get(await all.leader(), "key 0"), "value 10");
});

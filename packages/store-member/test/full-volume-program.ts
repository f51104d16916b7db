/**
 * Cases of full-volume.test.ts that need a real small volume. Arguments: the case, and a folder at which to mount one. It must run in a
 * mount namespace of its own, and prints nothing if the case passes.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import fs from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { isCausedBy } from "@quorate/foundation";
import { DataDirectory, trackSetAside, Volume } from "@quorate/storage";
import { deleteRangeRequest, type Outcome, putRequest, Store } from "@quorate/store";
import { freePort } from "@quorate/testkit";
import { makeNodeStoreHost, type OpenBackend } from "../src/host.ts";
import { startStoreMember } from "../src/node.ts";
import type { StoreMember } from "../src/store-member.ts";

const [name = "", folder = ""] = process.argv.slice(2);
execFileSync("mount", ["-t", "tmpfs", "-o", "size=32m", "tmpfs", folder]);
const host = makeNodeStoreHost();
const [path, ballast] = [`${folder}/data.mdb`, `${folder}/ballast`];
const keyOf = (number: number): Uint8Array => Buffer.from(`key/${String(number).padStart(6, "0")}`);

function leaveFree(bytes: number): void {
  fs.rmSync(ballast, { force: true });
  fs.writeFileSync(ballast, Buffer.alloc(host.disk.freeBytes(folder) - bytes));
}

/** Whether a deleted file still takes room. That room would become free after the volume has been filled. */
function holdsDeletedFile(): boolean {
  const { blocks, bfree, bsize } = fs.statfsSync(folder);
  const sizes = fs
    .readdirSync(folder, { recursive: true, encoding: "utf8" })
    .map((file) => 512 * (fs.lstatSync(`${folder}/${file}`, { throwIfNoEntry: false })?.blocks ?? 0));
  return (blocks - bfree) * bsize > sizes.reduce((sum, size) => sum + size, 0);
}

function commit(
  backend: OpenBackend,
  numbers: readonly number[],
  value: Uint8Array | null,
): Promise<Error | null> {
  return new Promise((resolve) =>
    backend.commit(
      { forEach: (change) => numbers.forEach((number) => change(keyOf(number), value)) },
      resolve,
    ),
  );
}

const range = (lo: number, hi: number): number[] => Array.from({ length: hi - lo }, (_, at) => lo + at);

const longKeyOf = (number: number): Uint8Array =>
  Buffer.concat([
    Buffer.from("long/"),
    createHash("shake256", { outputLength: 1000 }).update(`${number}`).digest(),
  ]);

/** Writes a few short keys, and then long ones until the volume is full. */
async function fillWithLongKeys(member: StoreMember, lease: bigint): Promise<void> {
  for (const number of range(0, 20)) await member.execute(putRequest({ key: keyOf(number), lease }));
  const put = (number: number): Promise<Outcome> =>
    member.execute(putRequest({ key: longKeyOf(number), lease }));
  for (let lo = 0; (await Promise.all(range(lo, lo + 100).map(put))).every(({ ok }) => ok);) lo += 100;
}

function enlargeVolume(): void {
  execFileSync("mount", ["-o", "remount,size=256m", folder]);
}

/** Another program takes the last bytes, `rounds` times. Then a client deletes all keys, and writes until that succeeds. */
async function resumeAfterDeletion(keys: number, valueBytes: number, rounds: number): Promise<void> {
  const peers = { a: `127.0.0.1:${await freePort()}` };
  const autoCompaction = { mode: "off", onQuota: true } as const;
  await using member = await startStoreMember({ name: "a", dataDir: `${folder}/a`, peers, autoCompaction });
  const put = (number: number): Promise<Outcome> =>
    member.execute(putRequest({ key: keyOf(number), value: Buffer.alloc(valueBytes, 1) }));
  for (const number of range(0, keys)) assert.ok((await put(number)).ok);
  for (let round = 0; round < rounds; round++) {
    while (member.store.durableIndex() < member.store.appliedIndex) await sleep(20);
    // A volume that is low on room gets its spare within a poll, and then takes a moment to fill it.
    while (!fs.existsSync(`${folder}/a/log/log-spare`)) await sleep(20);
    for (let freeBytes = -1; freeBytes !== host.disk.freeBytes(folder); await sleep(200))
      freeBytes = host.disk.freeBytes(folder);
    assert.throws(() => fs.appendFileSync(ballast, Buffer.alloc(32 * 1024 * 1024)), { code: "ENOSPC" });
    // The member gives back what it can, for the next round to take.
    if (round < rounds - 1)
      await member.member.spaceGate.shrink(() => host.disk.freeBytes(folder) > 256 * 1024);
  }
  assert.ok((await member.execute(deleteRangeRequest({ key: keyOf(0), rangeEnd: Uint8Array.of(0) }))).ok);
  const endMs = performance.now() + 12_000;
  while (!(await put(0)).ok) {
    assert.ok(performance.now() < endMs, "writes have not resumed");
    await sleep(20);
  }
  while (member.store.durableIndex() < member.store.appliedIndex) await sleep(20);
}

const cases: Record<string, () => Promise<void>> = {
  async repeat() {
    const backend = await host.openBackend({ path });
    // Each takes two pages, which is more than its length suggests.
    const value = Buffer.alloc(4200, 1);
    for (const freeBytes of [0, 4096, 1026 * 1024, 1100 * 1024, 1100 * 1024, 1500 * 1024]) {
      leaveFree(freeBytes);
      const [sizeBefore, freeBefore] = [fs.statSync(path).size, host.disk.freeBytes(folder)];
      assert.ok(isCausedBy(await commit(backend, range(0, 200), value), "full"));
      assert.deepEqual([fs.statSync(path).size, host.disk.freeBytes(folder)], [sizeBefore, freeBefore]);
      assert.equal(backend.get(keyOf(0)), undefined);
    }
    fs.rmSync(ballast);
    assert.equal(await commit(backend, range(0, 200), value), null);
    await backend.close();
    leaveFree(0);
    const reopened = await host.openBackend({ path, isDamaged: true });
    assert.equal(reopened.count(keyOf(0), null), 200);
    await reopened.close();
  },

  async reuse() {
    const backend = await host.openBackend({ path });
    const value = Buffer.alloc(3000, 1);
    assert.equal(await commit(backend, range(0, 1000), value), null);
    for (const lo of [0, 500, 501]) assert.equal(await commit(backend, range(lo, lo + 400), null), null);
    leaveFree(0);
    assert.equal(await commit(backend, range(0, 100), value), null);
    await backend.close();
  },

  async member() {
    const peers = { a: `127.0.0.1:${await freePort()}` };
    const start = (): Promise<StoreMember> => startStoreMember({ name: "a", dataDir: `${folder}/a`, peers });
    const put = (member: StoreMember, number: number): Promise<Outcome> =>
      member.execute(putRequest({ key: keyOf(number), value: Buffer.alloc(100_000) }));
    let member = await start();
    // Before its first commit, a restart would wait for room to unpack the first snapshot.
    while (member.store.durableIndex() === 0) await sleep(20);
    for (let number = 0; number < 4; number++) assert.ok((await put(member, number)).ok);
    for (let round = 0; round < 2; round++) {
      leaveFree(0);
      const deleted = await member.execute(deleteRangeRequest({ key: keyOf(round) }));
      assert.ok(deleted.ok);
      await assert.rejects(member.defragment(), /the disk is full.*free some space/);
      assert.deepEqual(await put(member, 9), { ok: false, code: "no-space" });
      await member.stop();
      leaveFree(0);
      member = await start();
    }
    fs.rmSync(ballast);
    while (!(await put(member, 9)).ok) await sleep(20);
    await member.defragment();
    assert.equal(member.store.revision, 8);
    await member.stop();
  },

  async parts() {
    const peers = { a: `127.0.0.1:${await freePort()}` };
    const settings = { name: "a", dataDir: `${folder}/a`, peers, limits: { flushIntervalMs: 100 } };
    const all = { key: keyOf(0), rangeEnd: Uint8Array.of(0) };
    let member = await startStoreMember(settings);
    for (let lo = 0; lo < 40_000; lo += 1000) {
      const puts = range(lo, lo + 1000).map((number) => putRequest({ key: keyOf(number), value: keyOf(0) }));
      await Promise.all(puts.map((put) => member.execute(put)));
    }
    await member.defragment();
    while (holdsDeletedFile()) await sleep(20);
    leaveFree(0);
    assert.ok((await member.execute(deleteRangeRequest(all))).ok);
    const { revision } = member.store;
    for (let round = 0; round < 4; round++) {
      await member.stop();
      leaveFree(round * 300 * 1024);
      member = await startStoreMember(settings);
      while (member.store.revision < revision) await sleep(20);
      assert.equal(member.store.figures().keys, 0);
    }
    fs.rmSync(ballast);
    while (member.store.durableIndex() < member.store.appliedIndex) await sleep(20);
    await member.stop();
  },

  async smallKeys() {
    const peers = { a: `127.0.0.1:${await freePort()}` };
    await using member = await startStoreMember({ name: "a", dataDir: `${folder}/a`, peers });
    // Unordered keys are spread over all blocks, which is the worst case for a compaction.
    const put = (number: number): Promise<Outcome> => {
      const key = createHash("sha512").update(`${number}`).digest();
      return member.execute(putRequest({ key, value: key.subarray(0, 20) }));
    };
    for (let lo = 0; (await Promise.all(range(lo, lo + 500).map(put))).every(({ ok }) => ok);) lo += 500;
    const remove = (from: number, to: number): Promise<Outcome> =>
      member.execute(deleteRangeRequest({ key: Uint8Array.of(from), rangeEnd: Uint8Array.of(to % 256) }));
    assert.deepEqual(await remove(0, 256), { ok: false, code: "no-space" });
    for (let from = 0; from < 256; from += 64) {
      assert.ok((await remove(from, from + 64)).ok);
      assert.ok((await member.compact(member.store.revision, true)).ok);
    }
    while (!(await put(0)).ok) await sleep(20);
  },

  takenFromFew: () => resumeAfterDeletion(20, 1000, 1),
  takenFromMany: () => resumeAfterDeletion(70, 100_000, 1),
  takenTwice: () => resumeAfterDeletion(12, 100_000, 2),

  async unpack() {
    const settings = { name: "a", dataDir: `${folder}/a`, peers: { a: `127.0.0.1:${await freePort()}` } };
    const first = await startStoreMember(settings);
    assert.ok((await first.execute(putRequest({ key: keyOf(0) }))).ok);
    await first.stop();
    // A crash has left a snapshot, the log behind it, and an empty database.
    const file = `${folder}/a/state/data.mdb`;
    fs.rmSync(file);
    const backend = await host.openBackend({ path: file });
    assert.equal(new Store({ backend }).appliedIndex, 0);
    await backend.close();
    const start = (whenWaiting: () => void, signal = new AbortController().signal): Promise<StoreMember> => {
      leaveFree(0);
      return startStoreMember({
        ...{ ...settings, signal },
        onEvent: ({ event }) => void (event.kind === "room-exhausted" && whenWaiting()),
      });
    };
    const stopping = new AbortController();
    await assert.rejects(start(() => stopping.abort(), stopping.signal));
    assert.ok(stopping.signal.aborted, "the start failed without waiting");
    await using member = await start(() => fs.rmSync(ballast));
    await member.confirm();
    assert.equal(member.store.figures().keys, 1);
  },

  async lease() {
    const peers = { a: `127.0.0.1:${await freePort()}` };
    await using member = await startStoreMember({ name: "a", dataDir: `${folder}/a`, peers });
    const [large, empty] = [7n, 8n];
    const grant = (id: bigint, ttlSeconds: number): Promise<Outcome> =>
      member.execute({ kind: "lease-grant", id, ttlSeconds });
    await Promise.all([grant(large, 3), grant(empty, 4)]);
    const renew = (): void =>
      void Promise.all([large, empty].map((id) => member.keepLeaseAlive(id))).catch(() => undefined);
    const renewing = setInterval(renew, 100);
    await fillWithLongKeys(member, large);
    clearInterval(renewing);
    assert.deepEqual(await member.execute({ kind: "lease-revoke", id: large }), {
      ok: false,
      code: "no-space",
    });
    // The empty lease expires after the large one is due.
    while (member.store.leases.lease(empty) !== null) await sleep(20);
    assert.notEqual(member.store.leases.lease(large), null);
    enlargeVolume();
    while (member.store.leases.lease(large) !== null) await sleep(20);
    assert.equal(member.store.figures().keys, 0);
  },

  async shortFirstKeys() {
    const peers = { a: `127.0.0.1:${await freePort()}` };
    await using member = await startStoreMember({ name: "a", dataDir: `${folder}/a`, peers });
    await fillWithLongKeys(member, 0n);
    const all = deleteRangeRequest({ key: keyOf(0), rangeEnd: Uint8Array.of(0) });
    assert.deepEqual(await member.execute(all), { ok: false, code: "no-space" });
    const part = deleteRangeRequest({ key: keyOf(0), rangeEnd: Buffer.from("long/\x10") });
    assert.ok((await member.execute(part)).ok);
    assert.ok((await member.compact(member.store.revision, true)).ok);
    enlargeVolume();
    assert.ok((await member.execute(all)).ok);
  },

  /** Runs with a library that hides the volume's size, and reports EDQUOT. */
  async quota() {
    assert.ok(host.disk.freeBytes(folder) > 2 ** 30);
    fs.writeFileSync(ballast, Buffer.alloc(12 * 1024 * 1024));
    const peers = { a: `127.0.0.1:${await freePort()}` };
    const settings = { name: "a", dataDir: `${folder}/a`, peers, segmentBytes: 1024 * 1024 };
    await using member = await startStoreMember({ ...settings, limits: { flushBytes: 2 * 1024 * 1024 } });
    const put = (number: number): Promise<Outcome | null> =>
      member
        .execute(putRequest({ key: keyOf(number), value: Buffer.alloc(100_000) }), { timeoutMs: 1000 })
        .catch(() => null);
    let acknowledged = 0;
    for (let outcome = await put(0); outcome?.ok !== false; outcome = await put(acknowledged))
      if (outcome !== null) acknowledged++;
    assert.ok(acknowledged > 0);
    fs.rmSync(ballast);
    while ((await put(acknowledged))?.ok !== true) await sleep(20);
    assert.equal(member.store.figures().keys, acknowledged + 1);
  },

  async setAside() {
    fs.mkdirSync(`${folder}/removed-1f.state`);
    for (const file of ["removed-1f.state/data.mdb", "damaged-2.log", "other"])
      fs.writeFileSync(`${folder}/${file}`, Buffer.alloc(1000));
    const untrack = await trackSetAside(host.disk, folder, () => 0);
    assert.equal(Volume.of(host.disk, folder).usage().get("set-aside data"), 2000);
    untrack();
  },

  async mark() {
    leaveFree(0);
    const directory = new DataDirectory(host.disk, { dataDir: folder, walDir: folder });
    await directory.setVerdict("copy", "text");
    assert.equal((await directory.read()).verdict, "copy");
  },

  async lock() {
    leaveFree(0);
    await assert.rejects(host.openBackend({ path }), (error) => isCausedBy(error, "full"));
  },
};

const run = cases[name] ?? assert.fail(`unknown case ${name}`);
await run();

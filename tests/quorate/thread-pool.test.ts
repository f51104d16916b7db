/** `join()` in an application that occupies libuv's thread pool, as a burst of password hashes does. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, openSync, read, writeSync } from "node:fs";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { join } from "@quorate/quorate";
import { EntryType } from "@quorate/raft";
import { LogStore, NodeDisk, startWriteThread } from "@quorate/storage";
import { freePorts, scratch } from "@quorate/testkit";

const skip = process.platform !== "linux" && "needs Linux";
const log = { write: () => undefined };

/** `advance` lets the operations through that are waiting in the pool. */
async function withBlockedPool(
  context: TestContext,
  work: (advance: () => void) => Promise<void>,
): Promise<void> {
  const path = joinPath(scratch(context), "pipe");
  execFileSync("mkfifo", [path]);
  const pipe = openSync(path, "r+");
  const block = (): Promise<unknown>[] =>
    Array.from({ length: 128 }, () => promisify(read)(pipe, Buffer.alloc(1), 0, 1, null));
  const reads = block();
  try {
    await work(() => {
      reads.push(...block());
      writeSync(pipe, Buffer.alloc(128));
    });
  } finally {
    writeSync(pipe, Buffer.alloc(128));
    await Promise.all(reads);
    closeSync(pipe);
  }
}

test("a member writes durably while the application blocks the thread pool", { skip }, async (context) => {
  const options = { dataDir: scratch(context), log };
  {
    await using cluster = await join(options);
    await cluster.put("key", "before");
    await withBlockedPool(context, async () => {
      for (let count = 1; count <= 100; count++) await cluster.put("key", String(count));
    });
  }
  await using restarted = await join(options);
  assert.equal((await restarted.get("key"))?.text(), "100");
});

test("members elect leaders while the application blocks the thread pool", { skip }, async (context) => {
  const ports = await freePorts(3);
  const common = {
    peers: ports.map((port) => `127.0.0.1:${port}`),
    expect: 3,
    temporary: true,
    secret: "a secret of some length",
    host: "127.0.0.1",
    log,
  };
  const replicas = await Promise.all(ports.map((port) => join({ ...common, port })));
  context.after(() => Promise.all(replicas.map((replica) => replica.close())));
  const statuses = () => Promise.all(replicas.map(({ maintenance }) => maintenance.status()));
  await withBlockedPool(context, async () => {
    for (const [at, replica] of replicas.entries()) {
      const all = await statuses();
      const leader = replicas[all.findIndex((one) => one.header?.memberId === one.leader)];
      await leader?.maintenance.moveLeader(all[at]?.header?.memberId ?? 0n);
      await replica.put("key", "v");
      assert.equal((await replica.maintenance.status()).leader, all[at]?.header?.memberId);
    }
  });
});

test("a log begins its next segment while the thread pool is blocked", { skip }, async (context) => {
  startWriteThread();
  const [disk, directory] = [new NodeDisk(), scratch(context)];
  const options = { identity: { clusterId: 1n, memberId: 1 }, segmentBytes: 4096 };
  await LogStore.initialize(disk, directory, options);
  const store = await LogStore.open(disk, directory, options);
  const entries = [1, 2].map((index) => ({
    ...{ type: EntryType.normal, term: 1, index },
    data: new Uint8Array(2500).fill(index),
  }));
  await store.append({ hardState: { term: 1, vote: 1, commit: 0 }, entries: entries.slice(0, 1) });
  assert.ok(await store.reserve());
  await withBlockedPool(context, async () => {
    const appending = store.append({ hardState: null, entries: entries.slice(1) });
    assert.notEqual(await Promise.race([appending, delay(10_000, "stuck", { ref: false })]), "stuck");
  });
  await store.close();
  assert.equal((await disk.list(directory)).filter((name) => /^log-\d+$/.test(name)).length, 2);
  const reopened = await LogStore.open(disk, directory, options);
  const stored = reopened.storage.entries(1, 3, Infinity);
  await reopened.close();
  assert.deepEqual(stored, entries);
});

test("a log prepares its next segment with few waits for a busy thread pool", { skip }, async (context) => {
  startWriteThread();
  const [disk, directory] = [new NodeDisk(), scratch(context)];
  const options = { identity: { clusterId: 1n, memberId: 1 }, segmentBytes: 8 * 1024 * 1024 };
  await LogStore.initialize(disk, directory, options);
  const store = await LogStore.open(disk, directory, options);
  let waits = 0;
  await withBlockedPool(context, async (advance) => {
    const reserving = store.reserve();
    for (; (await Promise.race([reserving, delay(100, null)])) === null; waits++) advance();
    assert.ok(await reserving);
  });
  await store.close();
  assert.ok(waits < 40, `${waits} waits for 64 writes`);
});

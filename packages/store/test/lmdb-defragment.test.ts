/** Defragmenting an LMDB file in use: nothing is lost at any step, and it becomes smaller. */

import assert from "node:assert/strict";
import { cpSync, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { noBytes } from "@quorate/foundation/bytes";
import { scratch } from "@quorate/testkit";
import { commit } from "@quorate/testkit/fixtures/store/backend-contract";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { diskOf } from "@quorate/testkit/fixtures/store/file-disk";
import { LmdbBackend, type LmdbDisk } from "../src/backend/lmdb-backend.ts";
import { rangeRequest } from "../src/commands/request.ts";
import { Store } from "../src/store.ts";
import { Driver } from "./driver.ts";

function folderOf(t: TestContext): string {
  const folder = scratch(t);
  return folder;
}

async function settled(store: Store): Promise<void> {
  do {
    store.flush();
    while (store.flushing) await new Promise((resolve) => setImmediate(resolve));
  } while (store.durableIndex() < store.appliedIndex);
}

/** A store with much free space in its file. */
async function wasteful(path: string, disk: LmdbDisk): Promise<{ backend: LmdbBackend; driver: Driver }> {
  const backend = new LmdbBackend({ path, disk, mapBytes: 256 * 1024 * 1024 });
  const driver = new Driver({ backend });
  for (let at = 0; at < 2000; at++) driver.put(`k${at}`, "x".repeat(1000));
  await settled(driver.store);
  driver.delete("k1", "k9");
  driver.compact(driver.store.revision);
  while (!driver.store.compactStep());
  await settled(driver.store);
  return { backend, driver };
}

test("defragment shrinks the file during reads, writes and a pinned view, also after a restart", async (t) => {
  const folder = folderOf(t);
  const path = join(folder, "state");
  const { backend, driver } = await wasteful(
    path,
    diskOf(() => undefined),
  );
  for (let round = 0; round < 3; round++) {
    const before = statSync(path).size;
    const hash = driver.store.hashKv(0);
    const job = driver.store.startKvHash(0);
    assert.ok(job.ok);
    const running = driver.store.defragment();
    assert.throws(() => driver.store.defragment(), { code: "busy" });
    assert.throws(() => driver.store.restore(), { code: "busy" });
    let writes = 0;
    let isOver = false;
    void running.finally(() => {
      isOver = true;
    });
    while (!isOver) {
      driver.put(`during ${round} ${writes++}`);
      driver.store.flush();
      assert.ok(driver.store.range(rangeRequest({ key: b("k"), rangeEnd: b("l") })).ok);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await running;
    assert.ok(writes > 0);
    if (round === 0) assert.ok(statSync(path).size < before / 2, `${statSync(path).size} of ${before}`);
    while (!job.response.step(50));
    assert.deepEqual(
      job.response.result(),
      hash.ok ? hash.response : null,
      "the pinned view is that of before",
    );
    job.response.close();
    await settled(driver.store);
  }
  const expected = [driver.store.appliedIndex, driver.store.applyDigest, driver.store.hashKv(0)];
  await backend.close();
  const again = new LmdbBackend({ path, mapBytes: 256 * 1024 * 1024 });
  const store = new Store({ backend: again });
  assert.deepEqual([store.appliedIndex, store.applyDigest, store.hashKv(0)], expected);
  await again.close();
  assert.deepEqual(
    readdirSync(folder).filter((name) => !name.endsWith("-lock")),
    ["state"],
  );
});

test("pages of large values are freed and reused after defragmenting, and in any compacted copy", async (t) => {
  const folder = folderOf(t);
  const path = join(folder, "state");
  const large = (fill: number): Uint8Array => new Uint8Array(100_000).fill(fill);
  const keys = Array.from({ length: 40 }, (_, at) => Uint8Array.of(1, at));
  const rewrite = async (backend: LmdbBackend): Promise<void> => {
    await commit(
      backend,
      keys.map((key) => [key, null]),
    );
    for (const key of keys) await commit(backend, [[key, large(2)]]);
    assert.ok(keys.every((key) => Buffer.from(large(2)).equals(backend.get(key) ?? noBytes)));
  };
  const backend = new LmdbBackend({ path, disk: diskOf(() => undefined), mapBytes: 256 * 1024 * 1024 });
  await commit(
    backend,
    keys.map((key) => [key, large(1)]),
  );
  await backend.copyCompacted(join(folder, "copy"));
  for (let round = 0; round < 3; round++) {
    await backend.defragment();
    await rewrite(backend);
  }
  await backend.close();
  // This is also what a member finds that a defragmented file has ended: nothing was ever committed to it.
  const copy = new LmdbBackend({ path: join(folder, "copy"), mapBytes: 256 * 1024 * 1024 });
  assert.ok(keys.every((key) => Buffer.from(large(1)).equals(copy.get(key) ?? noBytes)));
  await rewrite(copy);
  await copy.close();
});

test("a crash after any step of defragment keeps all durable data", async (t) => {
  const seen: string[] = [];
  const folder = folderOf(t);
  const path = join(folder, "state");
  const images: string[] = [];
  const { backend, driver } = await wasteful(
    path,
    diskOf((name) => {
      seen.push(name);
      // What a process that was killed now would leave.
      const image = join(folder, `image-${images.length}`);
      for (const file of ["state", "state-dense-1"]) {
        if (existsSync(join(folder, file))) cpSync(join(folder, file), join(image, file));
      }
      images.push(image);
    }),
  );
  const expected = [driver.store.appliedIndex, driver.store.applyDigest, driver.store.hashKv(0)];
  const running = driver.store.defragment();
  driver.put("not durable");
  driver.store.flush();
  assert.equal(driver.store.durableIndex(), expected[0], "no commit is reported before the end");
  await running;
  assert.deepEqual(seen.slice(0, 5), ["open", "datasync", "open", "rename", "sync-directory"]);
  for (const image of images.slice(0, 5)) {
    const copy = new LmdbBackend({
      path: join(image, "state"),
      mapBytes: 256 * 1024 * 1024,
      disk: diskOf(() => undefined),
    });
    const store = new Store({ backend: copy });
    assert.deepEqual([store.appliedIndex, store.applyDigest, store.hashKv(0)], expected);
    // What the crash left is no obstacle to another attempt.
    await store.defragment();
    assert.deepEqual([store.appliedIndex, store.applyDigest, store.hashKv(0)], expected);
    await copy.close();
  }
  await settled(driver.store);
  await backend.close();
});

test("defragment: a failed copy changes nothing, and a failed directory sync stops the backend", async (t) => {
  const folder = folderOf(t);
  let failing = "open";
  const disk = diskOf((name) => {
    if (name === failing) throw new Error(`no ${name}`);
  });
  const { backend, driver } = await wasteful(join(folder, "state"), disk);
  await assert.rejects(driver.store.defragment(), { code: "io", message: /no open/ });
  driver.put("still writable");
  await settled(driver.store);
  failing = "sync-directory";
  await assert.rejects(driver.store.defragment(), { code: "io", message: /no sync-directory/ });
  driver.put("in vain");
  driver.store.flush();
  while (driver.store.flushing) await new Promise((resolve) => setImmediate(resolve));
  assert.throws(() => driver.put("more"), { code: "io" });
  await backend.close();
});

test("defragment without enough disk space reports it and changes nothing", async (t) => {
  const full = Object.assign(new Error("ENOSPC: no space left on device"), { code: "ENOSPC" });
  const disk = { ...diskOf(), open: () => Promise.reject(full) };
  const { backend, driver } = await wasteful(join(folderOf(t), "state"), disk);
  await assert.rejects(driver.store.defragment(), {
    code: "io",
    message: /disk is full.*state; the file is unchanged/,
  });
  driver.put("still writable");
  await settled(driver.store);
  await backend.close();
});

test("defragment is rejected harmlessly if the backend was opened without a Disk", async (t) => {
  const backend = new LmdbBackend({ path: join(folderOf(t), "state"), mapBytes: 64 * 1024 * 1024 });
  const driver = new Driver({ backend });
  await assert.rejects(driver.store.defragment(), { code: "io", message: /needs the `disk` option/ });
  driver.put("k");
  await settled(driver.store);
  await backend.close();
});

test("defragment syncs the directory in which it has replaced the file", async (t) => {
  const folder = folderOf(t);
  const synced: string[] = [];
  const disk: LmdbDisk = { ...diskOf(), syncDirectory: async (directory) => void synced.push(directory) };
  const backend = new LmdbBackend({ path: join(folder, "state"), disk, mapBytes: 16 * 1024 * 1024 });
  const driver = new Driver({ backend });
  driver.put("k");
  await settled(driver.store);
  await driver.store.defragment();
  await backend.close();
  assert.deepEqual(synced, [folder]);
});

/** LMDB at its limits: a full map, a limited address space, and the table of readers. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { diskOf } from "@quorate/testkit/fixtures/store/file-disk";
import { changesOf } from "../src/backend/backend.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
import { chooseMap, fallbackMap } from "../src/backend/lmdb-map.ts";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import {
  type Command,
  CompareTarget,
  compare,
  putRequest,
  rangeRequest,
  SortOrder,
  SortTarget,
} from "../src/commands/request.ts";
import { Store } from "../src/store.ts";

const options = { timeout: 60_000 };
const mebibyte = 1024 * 1024;
const value = new Uint8Array(256 * 1024);

function tempFolder(context: TestContext): string {
  const folder = scratch(context);
  return folder;
}

function commit(backend: LmdbBackend, key: string, bytes: Uint8Array = value): Promise<Error | null> {
  return new Promise((resolve) =>
    backend.commit(changesOf([{ key: b(`\xfe${key}`), value: bytes }]), resolve),
  );
}

test(
  "without a limit on the address space a full map grows, under pinned views too",
  options,
  async (context) => {
    const backend = new LmdbBackend({
      path: join(tempFolder(context), "data"),
      mapBytes: mebibyte,
      isDraft: true,
    });
    await commit(backend, "first");
    const view = backend.pin();
    for (let at = 0; at < 20; at++) assert.equal(await commit(backend, `${at}`), null);
    assert.ok(backend.sizes().totalBytes > 4 * mebibyte);
    assert.deepEqual([view.count(b(""), null), backend.count(b(""), null)], [1, 21]);
    view.close();
    await backend.close();
  },
);

test(
  "with a limited address space, writes are rejected at half the map, and an overflowing commit fails",
  options,
  async (context) => {
    const space = { freeBytes: 2048 * mebibyte, fileBytes: 0 };
    const backend = new LmdbBackend({
      ...{ path: join(tempFolder(context), "data"), disk: diskOf(), isDraft: true },
      ...{ mapBytes: 16 * mebibyte, addressSpace: () => space },
    });
    const store = new Store({ backend, quotaBytes: 0 });
    const put = putRequest({ key: b("k"), value });
    let count = 0;
    for (; store.quotaRefusal(put) === null; count++) assert.equal(await commit(backend, `${count}`), null);
    assert.ok(count > 24 && count <= 32, `${count} values of 256 KiB`);
    assert.equal(store.quotaRefusal({ kind: "compaction", revision: 1 }), null);

    space.freeBytes = 260 * mebibyte;
    await assert.rejects(backend.defragment(), /map of 16 MiB .*raise ulimit -v .* by at least 12 MiB/);
    const error = await commit(backend, "large", new Uint8Array(8 * mebibyte));
    assert.match(String(error), /outgrown the address space of this process: raise its limit \(ulimit -v\)/);
    assert.equal(backend.count(b("\xfe"), null), count);
    await backend.close();
  },
);

test("with a limited address space, a commit in parts stores every record", options, async (context) => {
  const backend = new LmdbBackend({
    ...{ path: join(tempFolder(context), "data"), isDraft: true },
    addressSpace: () => ({ freeBytes: 2048 * mebibyte, fileBytes: 0 }),
  });
  context.after(() => backend.close());
  const buffer = new WriteBuffer(backend);
  for (let at = 0; at < 12_000; at++) buffer.put(b(`\xfe${at}`), b("v"));
  const guard = { key: b("\xfe0"), closed: b("closed") };
  assert.equal(await new Promise((resolve) => buffer.commit(resolve, guard, 1)), null);
  assert.equal(backend.count(b(""), null), 12_000);
});

test("the map takes a third of the free address space, and must be at least twice the file size", () => {
  const gibibyte = 1024 * mebibyte;
  const choose = (freeBytes: number, fileBytes = 0): number =>
    chooseMap("data.mdb", 64 * gibibyte, { freeBytes, fileBytes }).bytes / gibibyte;
  assert.deepEqual(chooseMap("data.mdb", 64 * gibibyte, null), { bytes: 64 * gibibyte, isFixed: false });
  assert.deepEqual(
    [choose(6 * gibibyte), choose(6 * gibibyte, 2 * gibibyte), choose(900 * gibibyte)],
    [2, 4, 64],
  );
  assert.throws(
    () => choose(3 * gibibyte, 2 * gibibyte),
    /map of 4096 MiB for data\.mdb \(64 GiB without a limit\).*2048 MiB/,
  );
});

test(
  "a map that the system denies is replaced by a smaller, fixed one, at every start",
  options,
  async (context) => {
    // An exbibyte exceeds the address space of every machine.
    const settings = { path: join(tempFolder(context), "data"), disk: diskOf(), mapBytes: 2 ** 60 };
    for (const starts of [1, 2]) {
      const backend = new LmdbBackend(settings);
      const { capacityBytes } = backend;
      assert.ok(capacityBytes !== undefined && capacityBytes < settings.mapBytes);
      assert.equal(await commit(backend, `before ${starts}`), null);
      await backend.defragment();
      assert.equal(await commit(backend, `after ${starts}`), null);
      assert.equal(backend.count(b("\xfe"), null), 2 * starts);
      await backend.close();
    }
  },
);

test("the fallback map is half the largest granted size, and must be at least twice the file size", () => {
  const choose = (grantedMib: number, fileMib: number): number =>
    fallbackMap(65_536 * mebibyte, (bytes) => (bytes > grantedMib * mebibyte ? null : fileMib * mebibyte))
      .bytes / mebibyte;
  assert.deepEqual(
    [choose(3000, 0), choose(3000, 700), choose(3000, 1400), choose(64, 0)],
    [1024, 1400, 2800, 64],
  );
  assert.throws(() => choose(3000, 1600), /refuses the memory map .* 3200 MiB.*ulimit -v/);
  assert.throws(() => choose(63, 0), /refuses the memory map .* 64 MiB/);
});

test("a read that fails to decrypt a value releases its LMDB reader", options, async (context) => {
  const backend = new LmdbBackend({ path: join(tempFolder(context), "data"), isDraft: true });
  const name = { id: "k", check: b("k") };
  const valueKeys = { names: [name], former: [], seal: () => b(""), open: () => null };
  const store = new Store({ backend, valueKeys });
  const commands: readonly Command[] = [
    {
      kind: "encryption-set",
      version: 0,
      prefixes: [b("s")],
      keys: [{ ...name, isNeeded: true }],
      isSwept: true,
    },
    ...["s1", "s2"].map((key) => ({
      ...putRequest({ key: b(key), value: b("\x01k") }),
      sealed: true as const,
    })),
  ];
  store.apply(commands.map((command, at) => ({ index: at + 1, term: 1, command })));
  await new Promise((flushEnded) => {
    store.entrust({ beforeFlush: () => undefined, flushEnded });
    store.flush();
  });
  const range = { key: b("s"), rangeEnd: b("t") };
  const sorted = rangeRequest({ ...range, sortTarget: SortTarget.value, sortOrder: SortOrder.ascend });
  // After each commit reads get a new transaction, of which LMDB has 126.
  for (let round = 0; round < 140; round++) {
    assert.throws(() => store.range(sorted), { code: "corrupt" });
    assert.throws(() => store.judge(compare({ ...range, target: CompareTarget.value })), { code: "corrupt" });
    await commit(backend, "other", b(`${round}`));
  }
  await backend.close();
});

/** The store on machines, and in files, whose pages have 16 KiB. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { pageDamage } from "@quorate/testkit/fixtures/store/lmdb-check";
import { churn, churnAndKill } from "@quorate/testkit/fixtures/store/lmdb-churn";
import { changesOf } from "../src/backend/backend.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
import { MemoryBackend, Store } from "../src/index.ts";
import { applyHistory, fingerprint, randomHistory, seeded } from "./damaged-cluster.ts";
import { createLmdbFile, largePageBytes } from "./temp-folder.ts";

const folder = scratch();

const pageBytesOf = (path: string): number => readFileSync(path).readUInt32LE(48);

function largePageFile(name: string): string {
  const path = join(folder, name);
  createLmdbFile(path, largePageBytes);
  return path;
}

/** A preloaded library that reports large pages to LMDB, and the true size to Node. */
const largePageLibrary = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>
long sysconf(int name) {
  Dl_info caller;
  if (name == _SC_PAGESIZE && dladdr(__builtin_return_address(0), &caller) && strstr(caller.dli_fname, "@lmdb"))
    return ${largePageBytes};
  return ((long (*)(int))dlsym(RTLD_NEXT, "sysconf"))(name);
}`;
const canPreload = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;
const skip = canPreload ? false : "needs Linux and a C compiler";

test("on a machine with pages of 16 KiB, a new file has pages of 4 KiB", { skip }, () => {
  const [library, plain, own] = [join(folder, "pages.so"), join(folder, "plain"), join(folder, "own")];
  execFileSync("cc", ["-shared", "-fPIC", "-x", "c", "-o", library, "-"], { input: largePageLibrary });
  const program = `
    import { open } from "lmdb";
    import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
    await open({ path: process.argv[1], noSubdir: true }).close();
    await new LmdbBackend({ path: process.argv[2] }).close();`;
  execFileSync(process.execPath, ["--input-type=module", "--eval", program, plain, own], {
    cwd: import.meta.dirname,
    env: { LD_PRELOAD: library },
  });
  assert.deepEqual([pageBytesOf(plain), pageBytesOf(own)], [largePageBytes, 4096]);
});

test("a file with pages of 16 KiB holds the same state as memory, and passes the page check", async () => {
  const path = largePageFile("history");
  const history = randomHistory(seeded(1), 1000, 300, 20_000);
  const backend = new LmdbBackend({ path });
  const [store, expected] = [new Store({ backend }), new Store({ backend: new MemoryBackend() })];
  for (const each of [store, expected]) {
    applyHistory(each, history);
    while (!each.compactStep());
  }
  await new Promise((flushEnded) => {
    store.entrust({ beforeFlush: () => undefined, flushEnded });
    store.flush();
  });
  await backend.close();
  const file = readFileSync(path);
  assert.equal(pageDamage(file, "write"), null);
  assert.match(pageDamage(file.subarray(0, file.length / 2), "open") ?? "", /is missing/);
  const reopened = new LmdbBackend({ path });
  assert.equal(fingerprint(new Store({ backend: reopened })), fingerprint(expected));
  await reopened.close();
});

test("a file with pages of 16 KiB loses nothing through defragmentation, restarts and kill -9", async () => {
  const path = largePageFile("churn");
  const rounds = await churn(path, 80, () => undefined);
  assert.ok((await churnAndKill(path, rounds, 10)) >= rounds + 10);
  assert.equal(pageBytesOf(path), largePageBytes);
});

test("with pages of 16 KiB, a commit whose copied pages would overflow a fixed map fails", async () => {
  const backend = new LmdbBackend({
    ...{ path: largePageFile("fixed"), isDraft: true, mapBytes: 32 * 2 ** 20 },
    addressSpace: () => ({ freeBytes: 2 ** 32, fileBytes: 0 }),
  });
  const write = (count: number, keyAt: (at: number) => number, bytes: number): void => {
    const keys = Array.from({ length: count }, (_, at) => b(`${100_000 + keyAt(at)}`));
    backend.commitNow(changesOf(keys.map((key) => ({ key, value: new Uint8Array(bytes) }))));
  };
  for (let first = 0; first < 5000; first += 100) write(100, (at) => first + at, 4000);
  // One small change in each page of a file of 20 MiB.
  assert.throws(() => write(1250, (at) => 4 * at, 1), /outgrown the address space/);
  await backend.close();
});

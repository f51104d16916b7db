/**
 * Cases of full-volume.test.ts that need a real small volume. Arguments: the case, and a folder at which to mount one. It must run in a
 * mount namespace of its own, and prints nothing if the case passes.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { isCausedBy } from "@quorate/foundation";
import { makeNodeStoreHost, type OpenBackend } from "../src/host.ts";

const [name = "", folder = ""] = process.argv.slice(2);
execFileSync("mount", ["-t", "tmpfs", "-o", "size=32m", "tmpfs", folder]);
const host = makeNodeStoreHost();
const [path, ballast] = [`${folder}/data.mdb`, `${folder}/ballast`];
const keyOf = (number: number): Uint8Array => Buffer.from(`key/${String(number).padStart(6, "0")}`);

function leaveFree(bytes: number): void {
  fs.rmSync(ballast, { force: true });
  fs.writeFileSync(ballast, Buffer.alloc(host.disk.freeBytes(folder) - bytes));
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
    await sleep(1);
    assert.equal(await commit(backend, range(0, 100), value), null);
    await backend.close();
  },

  async lock() {
    leaveFree(0);
    await assert.rejects(host.openBackend({ path }), (error) => isCausedBy(error, "full"));
  },
};

await (cases[name] ?? assert.fail)();

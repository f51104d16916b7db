/**
 * The real disk adapter asks Node to sync, and waits for the result. These tests need no strace: they make Node's sync of one file
 * or directory fail, and expect that failure. `tests/storage` traces a whole server.
 */

import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { NodeDisk, replaceFile } from "../src/index.ts";

const disk = new NodeDisk();
const failure = Object.assign(new Error("EIO: injected"), { code: "EIO" });

/** Creates a directory that holds the file `old`. Until the test ends, syncs of `name` in it fail. */
function failSyncOf(context: TestContext, name: string): string {
  const dir = scratch(context);
  fs.writeFileSync(join(dir, "old"), "old");
  for (const method of ["fsync", "fdatasync"] as const) {
    context.mock.method(fs, method, (handle: number, done: fs.NoParamCallback) => {
      const isTarget =
        fs.fstatSync(handle).ino === fs.statSync(join(dir, name), { throwIfNoEntry: false })?.ino;
      setImmediate(() => done(isTarget ? failure : null));
    });
  }
  syncBuiltinESMExports();
  context.after(() => {
    context.mock.restoreAll();
    syncBuiltinESMExports();
  });
  return dir;
}

test("datasync syncs the file", async (context) => {
  const file = await disk.open(join(failSyncOf(context, "old"), "old"), "write");
  context.after(() => file.close());
  await assert.rejects(file.datasync(), { code: "io" });
});

test("writeDurably writes through a descriptor with O_DSYNC", {
  skip: process.platform !== "linux" && "only Linux has writeDurably",
}, async (context) => {
  const file = await disk.open(join(failSyncOf(context, "none"), "old"), "write");
  context.after(() => file.close());
  const write = context.mock.method(fs, "write");
  syncBuiltinESMExports();
  await file.writeDurably?.(Uint8Array.of(1), 0);
  const info = fs.readFileSync(`/proc/self/fdinfo/${write.mock.calls[0]?.arguments[0]}`, "utf8");
  assert.ok(Number.parseInt(/flags:\s*(\d+)/.exec(info)?.[1] ?? "0", 8) & fs.constants.O_DSYNC, info);
});

test("syncDirectory syncs the directory", (context) =>
  assert.rejects(disk.syncDirectory(failSyncOf(context, ".")), { code: "io" }));

for (const parent of [".", "a"])
  test(`createDirectory of "a/b" syncs "${parent}"`, (context) =>
    assert.rejects(disk.createDirectory(join(failSyncOf(context, parent), "a/b")), { code: "io" }));

test("copyFile syncs the copy", async (context) => {
  const dir = failSyncOf(context, "copy");
  await assert.rejects(disk.copyFile(join(dir, "old"), join(dir, "copy")), { code: "io" });
});

test("replaceFile syncs the new file before the rename", async (context) => {
  const path = join(failSyncOf(context, "none"), "old");
  const replaced = replaceFile(path, (file) => {
    context.mock.method(file, "sync", () => Promise.reject(failure));
    return file.writeFile("new");
  });
  await assert.rejects(replaced, failure);
  assert.equal(fs.readFileSync(path, "utf8"), "old");
});

test("replaceFile syncs the directory after the rename", async (context) => {
  const path = join(failSyncOf(context, "."), "old");
  await assert.rejects(
    replaceFile(path, (file) => file.writeFile("new")),
    failure,
  );
  assert.equal(fs.readFileSync(path, "utf8"), "new");
});

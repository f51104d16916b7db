import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { WriteThread } from "../src/disk/write-thread.ts";

test("the write thread keeps the order of writes, and reports a failure to its own caller", async (context) => {
  const root = mkdtempSync(join(tmpdir(), "write-thread-"));
  const path = join(root, "file");
  const [writable, readOnly] = [openSync(path, "w"), openSync(path, "r")];
  context.after(() => {
    for (const handle of [writable, readOnly]) closeSync(handle);
    rmSync(root, { recursive: true });
  });
  const thread = new WriteThread();
  const results = await Promise.all([
    thread.write(writable, Buffer.from("first"), 0),
    thread
      .write(readOnly, Buffer.from("lost"), 0)
      .catch((error: unknown) => (error as NodeJS.ErrnoException).code),
    thread.write(writable, Buffer.from("XY"), 1),
    thread.write(writable, Buffer.alloc(6 * 1024 * 1024), 0),
  ]);
  assert.deepEqual(results, [true, "EBADF", true, false]);
  assert.equal(readFileSync(path, "utf8"), "fXYst");
});

test("a limited address space is left to the database", {
  skip: process.platform !== "linux" && "only Linux has the thread",
}, () => {
  const program = `
    const { startWriteThread } = await import(${JSON.stringify(import.meta.resolve("../src/disk/node-disk.ts"))});
    process.on("worker", () => console.log("started"));
    startWriteThread();`;
  const run = (limit: string): string =>
    execFileSync("sh", ["-c", `ulimit -v ${limit} && exec "$0" -e "$1"`, process.execPath, program], {
      encoding: "utf8",
      timeout: 60_000,
    });
  assert.deepEqual([run("unlimited"), run("64000000")], ["started\n", ""]);
});

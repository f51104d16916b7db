/** `join()` in an application that occupies libuv's thread pool, as a burst of password hashes does. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, read, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join as joinPath } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { join } from "@quorate/quorate";

const skip = process.platform !== "linux" && "needs Linux";

test("a member writes durably while the application blocks the thread pool", { skip }, async (context) => {
  const root = mkdtempSync(joinPath(tmpdir(), "thread-pool-"));
  context.after(() => rmSync(root, { recursive: true }));
  const options = { dataDir: joinPath(root, "data"), log: { write: () => undefined } };
  execFileSync("mkfifo", [joinPath(root, "pipe")]);
  const pipe = openSync(joinPath(root, "pipe"), "r+");
  const cluster = await join(options);
  await cluster.put("key", "before");
  const reads = Array.from({ length: 128 }, () => promisify(read)(pipe, Buffer.alloc(1), 0, 1, null));
  try {
    for (let count = 1; count <= 100; count++) await cluster.put("key", String(count));
  } finally {
    writeSync(pipe, Buffer.alloc(reads.length));
    await Promise.all(reads);
    closeSync(pipe);
    await cluster.close();
  }
  await using restarted = await join(options);
  assert.equal((await restarted.get("key"))?.text(), "100");
});

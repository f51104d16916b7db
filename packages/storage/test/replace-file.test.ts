import assert from "node:assert/strict";
import { lstat, readdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { replaceFile } from "../src/index.ts";

async function directoryWithFile(t: TestContext): Promise<{ directory: string; path: string }> {
  const directory = scratch(t);
  const path = join(directory, "file");
  await writeFile(path, "old", { mode: 0o644 });
  return { directory, path };
}

describe("replaceFile", { timeout: 30_000 }, () => {
  test("keeps the old content until the new is complete, and makes the new file private", async (t) => {
    const { directory, path } = await directoryWithFile(t);
    const seenMeanwhile = await replaceFile(path, async (file) => {
      await file.writeFile("new");
      return readFile(path, "utf8");
    });
    assert.equal(seenMeanwhile, "old");
    assert.equal(await readFile(path, "utf8"), "new");
    assert.equal((await stat(path)).mode & 0o777, 0o600);
    assert.deepEqual(await readdir(directory), ["file"]);
  });

  test("leaves the old file and nothing else when the writer fails", async (t) => {
    const { directory, path } = await directoryWithFile(t);
    const failing = replaceFile(path, async (file) => {
      await file.writeFile("half");
      throw new Error("interrupted");
    });
    await assert.rejects(failing, /interrupted/);
    assert.equal(await readFile(path, "utf8"), "old");
    assert.deepEqual(await readdir(directory), ["file"]);
  });

  test("does not mix two overlapping calls", async (t) => {
    const { path } = await directoryWithFile(t);
    await replaceFile(path, async (outer) => {
      await outer.write("outer ");
      await replaceFile(path, (inner) => inner.writeFile("the inner call's content"));
      assert.equal(await readFile(path, "utf8"), "the inner call's content");
      await outer.write("call");
    });
    assert.equal(await readFile(path, "utf8"), "outer call");
  });

  test("removes the temporary file that a crashed sole writer left", async (t) => {
    const { directory, path } = await directoryWithFile(t);
    await writeFile(`${path}.new`, "left by a crash");
    await replaceFile(path, (file) => file.writeFile("new"), { isOnlyWriter: true });
    assert.equal(await readFile(path, "utf8"), "new");
    assert.deepEqual(await readdir(directory), ["file"]);
  });

  test("follows a symbolic link, and rejects a directory or a socket before it writes", async (t) => {
    const { directory, path } = await directoryWithFile(t);
    const link = join(directory, "link");
    await symlink(path, link);
    await replaceFile(link, (file) => file.writeFile("new"));
    assert.ok((await lstat(link)).isSymbolicLink());
    assert.equal(await readFile(path, "utf8"), "new");

    const socket = join(directory, "socket");
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(socket, resolve));
    t.after(() => void server.close());
    const never = (): never => assert.fail("nothing may be written");
    await assert.rejects(replaceFile(directory, never), { code: "EISDIR" });
    await assert.rejects(replaceFile(socket, never), { code: "EINVAL" });
  });
});

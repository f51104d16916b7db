/** What other users and other processes can do with a member's files. */

import assert from "node:assert/strict";
import fs from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { NodeDisk } from "@quorate/storage";
import { freePort, scratch } from "@quorate/testkit";
import { startStoreMember } from "../src/node.ts";

const posix = { skip: process.platform === "win32" && "needs file modes" };

async function openDirectory(context: TestContext) {
  const umask = process.umask(0o022);
  context.after(() => process.umask(umask));
  const dataDir = scratch(context);
  fs.chmodSync(dataDir, 0o755);
  const peers = { a: `127.0.0.1:${await freePort()}` };
  const names = (): string[] => fs.readdirSync(dataDir, { recursive: true, encoding: "utf8" });
  return {
    dataDir,
    start: () => startStoreMember({ name: "a", dataDir, peers, exitOnFailure: false }),
    withBits: (bits: number) =>
      names().filter((name) => (fs.statSync(join(dataDir, name)).mode & bits) !== 0),
    setModes: (folders: number, files: number) => {
      for (const path of names().map((name) => join(dataDir, name)))
        fs.chmodSync(path, fs.statSync(path).isDirectory() ? folders : files);
    },
  };
}

test(
  "new, defragmented and existing data are private in a directory that all users can read",
  posix,
  async (context) => {
    const { dataDir, start, withBits, setModes } = await openDirectory(context);
    const member = await start();
    await member.defragment();
    await member.stop();
    assert.deepEqual(withBits(0o077), []);

    for (const file of [
      "removed-1f.state/data.mdb",
      "state/damaged-1.data.mdb",
      "registry/journal",
      "index.html",
    ]) {
      fs.mkdirSync(dirname(join(dataDir, file)), { recursive: true });
      fs.writeFileSync(join(dataDir, file), "");
    }
    for (const name of withBits(0o700).filter((one) => /^(?:state|log$)/.test(one)))
      fs.chmodSync(join(dataDir, name), 0o755);
    await (await start()).stop();
    assert.deepEqual(withBits(0o077), ["index.html"]);
    assert.equal(fs.statSync(dataDir).mode & 0o777, 0o755);

    // As after Kubernetes has applied an fsGroup.
    setModes(0o2775, 0o664);
    await (await start()).stop();
    const modes = ["state", "state/data.mdb"].map((name) => fs.statSync(join(dataDir, name)).mode & 0o7777);
    assert.deepEqual(modes, [0o2770, 0o660]);
  },
);

test("a member starts on a file system that rejects chmod", posix, async (context) => {
  const { start } = await openDirectory(context);
  const { mock } = context.mock.method(fs.promises, "chmod", () => Promise.reject(new Error("EPERM")));
  await (await start()).stop();
  assert.ok(mock.callCount() > 0);
});

test("a member does not open the database in a locked directory", async (context) => {
  const { dataDir, start } = await openDirectory(context);
  await (await start()).stop();
  fs.rmSync(join(dataDir, "state/data.mdb-lock"));
  const lock = await new NodeDisk().lock(join(dataDir, "log"));
  await assert.rejects(start(), { name: "StorageError", code: "locked" });
  await lock.release();
  assert.deepEqual(fs.readdirSync(join(dataDir, "state")), ["data.mdb"]);
});

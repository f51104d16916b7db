/** A replica with a disk returns to 0.7.0 after this checkout has skipped to the clock, as when all replicas have restarted. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import * as current from "@quorate/quorate";
import { scratch } from "@quorate/testkit";
import { releasedLibrary } from "../support/previous-release.ts";

const log = { write() {} };

/** An update compares revisions, so it fails in a replay that has missed the skip. Returns the count. */
async function countTwice(version: typeof current, dataDir: string): Promise<number | undefined> {
  await using replica = await version.join({ dataDir, log });
  const map = await replica.map<number>("counts");
  for (const _ of [1, 2]) await map.update("count", (count = 0) => count + 1);
  return map.get("count");
}

async function upgrade(context: TestContext) {
  const [old, dir] = [await releasedLibrary(), scratch(context)];
  const dataDir = join(dir, "data");
  assert.equal(await countTwice(old, dataDir), 2);
  return { old, dir, dataDir };
}

test("a replica that was closed after a skip rolls back to 0.7.0 with every write", async (context) => {
  const { old, dataDir } = await upgrade(context);
  assert.equal(await countTwice(current, dataDir), 4);
  assert.equal(await countTwice(old, dataDir), 6);
});

test("a release that crashes as soon as it has joined rolls back to 0.7.0", async (context) => {
  const { old, dataDir } = await upgrade(context);
  const program = `const { join } = await import(process.argv[1]);
    await join({ dataDir: process.argv[2] });
    process.kill(process.pid, "SIGKILL");`;
  const args = ["--input-type=module", "--eval", program, import.meta.resolve("@quorate/quorate"), dataDir];
  const { signal, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  assert.equal(signal, "SIGKILL", stderr);
  assert.equal(await countTwice(old, dataDir), 4);
});

test("0.7.0 stops at a skip that it must replay, and loses no write", async (context) => {
  const { old, dir, dataDir } = await upgrade(context);
  const [state, earlier] = [join(dataDir, "state"), join(dir, "earlier")];
  cpSync(state, earlier, { recursive: true });
  assert.equal(await countTwice(current, dataDir), 4);
  // A crash before the database's next commit leaves the skip only in the log.
  rmSync(state, { recursive: true });
  renameSync(earlier, state);
  await assert.rejects(countTwice(old, dataDir), /a command has kind 69, which is unknown/);
  assert.equal(await countTwice(current, dataDir), 6);
  assert.equal(await countTwice(old, dataDir), 8);
});

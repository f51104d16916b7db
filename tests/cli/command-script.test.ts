/** The client commands as the package runs them: from one script, with cached code. Most other tests run their sources. */

import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { onlyMember, quorate, run } from "@quorate/testkit/fixtures/processes";

test("client commands: each saves its code when it first succeeds, and runs from it afterwards", async (context) => {
  const dir = scratch(context);
  const { flags, client } = await onlyMember(dir);
  await quorate(context, ["serve", ...flags]).line(/ready to serve client requests/);
  const cache = join(dir, "cache");
  const runCached = (...args: string[]) =>
    run(context, [...args, "--endpoints", client], { NODE_COMPILE_CACHE: cache });
  const saveTimes = (): number[] =>
    readdirSync(cache, { recursive: true, encoding: "utf8" })
      .filter((name) => name.includes("quorate-"))
      .map((name) => statSync(join(cache, name)).mtimeMs);

  assert.notEqual((await runCached("put")).code, 0);
  assert.deepEqual(saveTimes(), []);
  assert.equal((await runCached("put", "key", "old")).code, 0);
  const saved = saveTimes();
  assert.equal(saved.length, 1);
  assert.equal((await runCached("put", "key", "new")).code, 0);
  assert.deepEqual(saveTimes(), saved);

  // A subcommand loads modules that the one which saved the code did not.
  const snapshot = join(dir, "snapshot.db");
  assert.equal((await runCached("snapshot", "save", snapshot)).code, 0);
  const restored = await runCached("snapshot", "restore", snapshot, "--data-dir", join(dir, "restored"));
  assert.equal(restored.code, 0, restored.stderr.join("\n"));
  assert.equal(saveTimes().length, 2);
});

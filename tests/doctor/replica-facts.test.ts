/**
 * The doctor's table shows each replica's release, and its process under the name that `holders` uses.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { join } from "@quorate/quorate";
import { scratch } from "@quorate/testkit";
import { runCommand } from "../support/run-client-command.ts";

const { version } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")) as {
  version: string;
};
/** `.ci/run` gives `join()` the built thread, which knows its release. */
const release = process.env["TESTED_QUORATE_THREAD"] === undefined ? "checkout" : version;

test("a replica's row has its release, and its name as a holder", async (context) => {
  const dataDir = scratch(context);
  const cluster = await join({ dataDir, log: { write() {} } });
  context.after(() => cluster.close());
  const { stdout } = await runCommand(["doctor", `--endpoints=replica://${dataDir}`]);
  const row = stdout.split("\n").find((line) => line.startsWith("  local "));
  assert.deepEqual(row?.split(/ +/).slice(-2), [release, cluster.coordination.replica]);
});

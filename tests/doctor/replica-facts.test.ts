/**
 * The doctor's table shows each replica's release, and its process under the name that `holders` uses.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { join } from "@quorate/quorate";
import { scratch } from "@quorate/testkit";
import { runCommand } from "../support/run-client-command.ts";

test("a replica's row has its release, and its name as a holder", async (context) => {
  const dataDir = scratch(context);
  const cluster = await join({ dataDir, log: { write() {} } });
  context.after(() => cluster.close());
  const { stdout } = await runCommand(["doctor", `--endpoints=replica://${dataDir}`]);
  const row = stdout.split("\n").find((line) => line.startsWith("  local "));
  assert.deepEqual(row?.split(/ +/).slice(-2), ["checkout", cluster.coordination.replica]);
});

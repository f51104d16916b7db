/** On Linux, the log is written with O_DSYNC, so a failing fdatasync alone does not reach it. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { onlyMember, quorate } from "@quorate/testkit/fixtures/processes";
import { breakSyncVariable } from "../member/broken-sync.ts";
import { runCommand } from "../support/run-client-command.ts";

test("a server whose append fails does not acknowledge the put, and exits with code 70", async (context) => {
  const dir = scratch(context);
  const { flags, client } = await onlyMember(dir);
  const trigger = join(dir, "broken");
  const member = quorate(context, ["serve", ...flags, "--log-outputs", "stdout"], {
    NODE_OPTIONS: `--import ${import.meta.resolve("../member/broken-sync.ts")}`,
    [breakSyncVariable]: trigger,
  });
  await member.line(/ready to serve client requests/);
  writeFileSync(trigger, "");
  const { stdout } = await runCommand(["put", "--endpoints", client, "a", "b"]);
  assert.equal(stdout, "");
  assert.deepEqual(await member.ended, { code: 70, signal: null });
  assert.equal(member.stderr.length, 1);
  assert.match(member.stderr[0] ?? "", /\(event=member-failed reason=io-error\)$/);
});

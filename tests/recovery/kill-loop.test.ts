/**
 * A short kill loop; `npm run acceptance` has the long one.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { KillLoop } from "./kill-loop.ts";

test("leaders are killed under load, and nothing acknowledged or watched is lost", {
  timeout: 600_000,
}, async (t) => {
  await using cluster = await startTestbed("quorate");
  const report = await new KillLoop(cluster).run(Number(process.env["QUORATE_ROUNDS"] ?? 2));
  t.diagnostic(
    `${report.acked} acknowledged, ${report.refused} refused, ${report.unknown} unknown, ${report.tookEffect} of them took effect`,
  );
  assert.deepEqual(report.problems, []);
  assert.ok(report.acked > 0);
});

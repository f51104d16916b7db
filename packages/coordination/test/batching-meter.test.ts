/** When a client reports its locks to its member. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { BatchingMeter } from "../src/batching-meter.ts";
import { type MeterReport, rateLimitsMax, repeatReportMs } from "../src/meter-report.ts";

function start() {
  const clock = new TestClock();
  const reports: MeterReport[] = [];
  return {
    clock,
    reports,
    meter: new BatchingMeter({ clock, source: "a", send: (report) => reports.push(report) }),
  };
}

test("meter: sends one report for many requests, with bounded names, and none while idle", async () => {
  const { clock, reports, meter } = start();
  for (let count = 0; count < 1_000; count++) {
    const request = meter.begin("mutex");
    request.grant();
    request.end(false);
    meter.limit(`tenant-${count}`);
  }
  await clock.advance(10 * repeatReportMs);
  assert.equal(reports.length, 1);
  assert.equal(reports[0]?.kinds.mutex?.waits[0], 1_000);
  assert.deepEqual(reports[0].limited.slice(rateLimitsMax), [["", 1_000 - rateLimitsMax]]);
});

test("meter: repeats a hold with its age since the grant, and counts its wait once", async () => {
  const { clock, reports, meter } = start();
  const request = meter.begin("lock");
  await clock.advance(1_000);
  request.grant();
  await clock.advance(4_000 + repeatReportMs);
  assert.deepEqual(
    reports.map(({ kinds: { lock } }) => [lock?.held, lock?.heldMs, lock?.waitedMs]),
    [
      [1, 4_000, 1_000],
      [1, 4_000 + repeatReportMs, 0],
    ],
  );
});

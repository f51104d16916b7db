/** Schedules on a replica whose clock is ahead of that of a member in another process. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, type JobContext } from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import { freePorts, scratch, until } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";
import { createRunCoordinator } from "../../packages/client/src/adapters/node-cron.ts";

const yearMs = 365 * 86_400_000;
const everySecond = { everyMs: 1_000 };

test("schedules: a clock that is far ahead of the member's uses up no future slot", {
  timeout: 120_000,
}, async (context) => {
  const [url = "", peer = ""] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const server = quorate(context, [
    ...["serve", "--data-dir", scratch(context)],
    ...["--listen-client-urls", url, "--advertise-client-urls", url],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
  ]);
  try {
    await server.line(/"event":"ready"/);
    let aheadMs = yearMs;
    // A fake `Date` would count as a test's time.
    context.mock.method(systemClock, "wallNow", () => Date.now() + aheadMs);
    const reports: string[] = [];
    await using client = await connect({
      endpoints: [url],
      requestTimeoutMs: 30_000,
      onEvent: (event) => event.type === "callback-failed" && reports.push(String(event.error)),
    });
    const latestMs = { declared: 0, changed: 0, stored: 0 };
    const job = (name: keyof typeof latestMs) => (run: JobContext) => (latestMs[name] = run.slot.getTime());
    const changed = client.schedule("changed", "@manual", job("changed"));
    client.schedule("declared", everySecond, job("declared"));
    client.schedules.handle("handler", job("stored"));
    await Promise.all([
      changed.reschedule(everySecond),
      client.schedules.set("stored", everySecond, { handler: "handler" }),
    ]);
    const nodeCron = createRunCoordinator(client);
    for (aheadMs of [yearMs, 0, yearMs, 0]) {
      const startMs = Date.now();
      await until(() => Object.values(latestMs).every((slotMs) => slotMs > startMs));
      assert.ok(Math.max(...Object.values(latestMs)) <= Date.now() + 1_000, `${aheadMs} ms ahead`);
      const claim = nodeCron.shouldRun(`task:${new Date(systemClock.wallNow()).toISOString()}`);
      if (aheadMs === 0) assert.equal(await claim, true);
      else await assert.rejects(claim, { code: "failed-precondition", message: /s ahead of the cluster's/ });
    }
    assert.equal(
      reports.filter((text) => /clock is \d+ s ahead of the cluster's members/.test(text)).length,
      2,
    );
  } finally {
    await server.stop();
  }
});

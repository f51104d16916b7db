/** The clock of a shared machine's replica, against that of a member in another process. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, defineMachine } from "@quorate/client";
import { freePorts, scratch } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";

const yearMs = 365 * 86_400_000;
const clock = defineMachine({ initial: {}, commands: { time: (_, __: undefined, { nowMs }) => nowMs } });

test("shared machine: a replica whose clock is far from the member's uses the member's time", {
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
    const realNow = Date.now;
    let aheadMs = yearMs;
    context.mock.method(Date, "now", () => realNow() + aheadMs);
    await using client = await connect({ endpoints: [url], requestTimeoutMs: 30_000 });
    const warn = context.mock.method(process, "emitWarning", () => undefined);
    const machine = await client.machine("clock", clock);
    // A time that was far ahead would stay, because nowMs never goes back.
    for (aheadMs of [yearMs, 0, yearMs, -yearMs, 0]) {
      const startMs = realNow();
      const nowMs = await machine.propose("time");
      assert.ok(nowMs >= startMs - 10_000 && nowMs <= realNow() + 5, `${nowMs - startMs} ms with ${aheadMs}`);
    }
    assert.match(String(warn.mock.calls[0]?.arguments[0]), /clock is \d+ s ahead of the cluster's members/);
  } finally {
    await server.stop();
  }
});

/** The clock of a shared machine's replica, against that of a member in another process. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, defineMachine } from "@quorate/client";
import { freePorts, scratch } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";

const yearMs = 365 * 86_400_000;
const clock = defineMachine({ initial: {}, commands: { time: (_, __: undefined, { nowMs }) => nowMs } });

test("shared machine: replicas whose clocks are far ahead of the member's cannot propose", {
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
    const refusal = {
      code: "failed-precondition",
      outcome: "refused",
      message: /ahead of the cluster's members/,
    };
    const lone = await client.machine("clock", clock);
    await assert.rejects(lone.propose("time"), refusal);
    const second = await client.machine("clock", clock);
    await assert.rejects(second.propose("time"), refusal);
    await second.close();
    aheadMs = 0;
    assert.ok((await lone.propose("time")) <= realNow());
    aheadMs = yearMs;
    await assert.rejects(lone.propose("time"), refusal, "just after a jump");
    aheadMs = 0;
    assert.ok((await lone.propose("time")) <= realNow());
  } finally {
    await server.stop();
  }
});

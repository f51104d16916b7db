/** `cluster.machine`: commands, reads and exactly-once outcomes, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";

const tally = defineMachine({
  initial: { count: 0 },
  commands: { add: (state, amount: number) => (state.count += amount) },
});

test("shared machine: smoke", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const [a, b] = [await client.machine("t", tally), await start("b").client.machine("t", tally)];
    for (let at = 1; at <= 1200; at++) assert.equal(await a.propose("add", 1), at);
    assert.equal(await b.read(({ count }) => count), 1200);
    await sleep(1000);
    assert.ok((await client.count({ prefix: "/quorate/machine/t/log/" })) < 600);
    const next = tally.upgrade({
      migrate: ({ count }) => ({ total: count }),
      commands: { neg: (state) => -state.total },
    });
    const c = await start("c").client.machine("t", next);
    await Promise.all([a.close(), b.close()]);
    await c.waitForVersion();
    assert.equal(await c.propose("neg"), -1200);
  }));

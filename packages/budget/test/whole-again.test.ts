/** Every part of the budget is whole again, in whatever state its calls end. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { type CallAccount, type MemoryBudget, sliceUnits } from "../src/index.ts";

/** Each takes a piece of one part, and returns whether that was free. */
const parts: Readonly<Record<string, (account: CallAccount) => boolean>> = {
  "the memory of requests": (account) => account.take(100_000),
  "the window of large requests": (account) => account.expect(100_000, () => undefined),
  "the memory of watches": (account) => account.chargeWatch(100_000),
  "the memory of responses": (account) => account.hasRoom && account.add(100_000),
  "the time slice": (account) => account.admit(sliceUnits / 8),
};

/** The number of pieces that one client gets. */
function capacity(budget: MemoryBudget, take: (account: CallAccount) => boolean): number {
  const accounts: CallAccount[] = [];
  do accounts.push(budget.open("client:0"));
  while (take(accounts.at(-1) as CallAccount));
  for (const account of accounts) account.close();
  return accounts.length - 1;
}

for (const [name, take] of Object.entries(parts))
  test(`${name} is whole again after calls that were refused, stalled or closed while they waited`, async () => {
    const clock = new TestClock();
    const budget = testBudget({}, clock);
    const whole = capacity(budget, take);
    assert.ok(whole > 1);
    // Long enough for the window to give up on stalled requests, and for unread responses to be dropped.
    for (const stalledMs of [0, 1, 2500, 40_000]) {
      const accounts = Array.from({ length: 400 }, (_, at) => budget.open(`client:${at % 3}`));
      const waits = accounts.flatMap((account, at) => {
        for (const use of Object.values(parts)) use(account);
        if (at % 7 === 0) account.holdUnsent(200_000, { bufferedBytes: 1, abort: () => account.close() });
        return [account.nextStep(), account.runLater(sliceUnits, () => undefined)];
      });
      const ended = Promise.allSettled(waits);
      if (stalledMs > 0) await clock.advance(stalledMs);
      for (const account of accounts.toReversed()) account.close();
      // Handlers outlive their calls.
      for (const account of accounts) for (const use of Object.values(parts)) use(account);
      await clock.run(ended);
      await clock.advance(100);
      const { requestBytes, responseBytes, watchBytes, waiting } = budget.statistics();
      assert.deepEqual(
        [requestBytes, responseBytes, watchBytes, waiting.normal, waiting.bulk],
        [0, 0, 0, 0, 0],
      );
      assert.equal(capacity(budget, take), whole);
    }
  });

/** The limit on a client's periodic checks. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { PeriodicChecks } from "../src/calls/periodic-checks.ts";

test("checks run in order and 64 at a time, also after failures", async () => {
  const checks = new PeriodicChecks();
  const ids = Array.from({ length: 200 }, (_, id) => id);
  for (const fails of [true, false]) {
    const started: number[] = [];
    let [running, most] = [0, 0];
    const check = async (id: number): Promise<void> => {
      started.push(id);
      most = Math.max(most, ++running);
      await setImmediate();
      running--;
      if (fails) throw new Error("no response");
    };
    const results = await Promise.allSettled(ids.map((id) => checks.run(() => check(id))));
    assert.deepEqual([started, most], [ids, 64]);
    assert.ok(results.every(({ status }) => (status === "rejected") === fails));
  }
});

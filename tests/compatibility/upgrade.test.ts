/** The check of the guarantee of upgrades. The other files of this folder go through whole upgrades and rollbacks under load. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { join } from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { makeDeployment } from "./deployment.ts";

test("an upgrade of one replica at a time keeps the data, and hands a singleton over without its TTL", async (context) => {
  const { replicas, released, events, open, untilRedundant } = await makeDeployment(context);
  const tokens: number[] = [];
  let holder = -1;
  const start = async (version: typeof join, at: number): Promise<void> => {
    const cluster = await open(version, at, at > 0);
    const task = ({ fencingToken }: { fencingToken: number }): void => {
      tokens.push(fencingToken);
      holder = at;
    };
    cluster.singleton("one", task, { ttlSeconds: 600 });
  };
  await Promise.all([0, 1, 2].map((at) => start(released.join, at)));
  await until(() => holder >= 0);
  // Replica 0 is temporary. The second time, it hands its vote to a leader of 0.8.0.
  for (const [step, at] of [0, 0, 1, 2].entries()) {
    assert.equal(await replicas[at]?.counter("steps").add(), step + 1);
    await replicas[at]?.close();
    await until(() => holder !== at);
    await start(join, at);
    assert.equal(await replicas[at]?.counter("steps").get(), step + 1);
    await untilRedundant();
  }
  assert.deepEqual(
    tokens,
    tokens.toSorted((one, other) => one - other),
  );
  assert.deepEqual(
    events.filter((event) => /repair|set-aside/.test(String(event))),
    [],
  );
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualScenario, withoutFeatures } from "@quorate/testkit/fixtures/virtual-scenario";
import type { Application } from "@quorate/testkit/testbed";
import { ClusterRun } from "../src/run/cluster-run.ts";
import type { Round } from "../src/run/round.ts";
import type { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";

const ignore = (): void => undefined;

/** Runs a round in which a process waits for a lock and is then harmed. Returns the violations. */
async function roundWithWaiter(
  harm: (waiter: Application, testbed: SimulatedTestbed) => void,
): Promise<string[]> {
  const virtual = new VirtualScenario(1, { plan: withoutFeatures });
  const { testbed } = virtual;
  // These violations do not end the script, so the round must end by itself.
  const violations: string[] = [];
  const violation = (invariant: string, text: string): void => void violations.push(`${invariant}: ${text}`);
  const context = { ...virtual.context, recorder: { ...testbed.recorder, violation } };
  const contend = async (round: Round): Promise<void> => {
    const holder = round.client(round.startApplication("holder"));
    await holder.lock("job");
    const waiter = round.startApplication("waiter");
    const client = round.client(waiter);
    void round.attempt(client.lock("job", { lease: await client.lease({ ttlSeconds: 60 }) }));
    while ((await holder.getAll("job")).length < 2) await round.sleep(10);
    harm(waiter, testbed);
  };
  const run = new ClusterRun(context, [{ name: "waiter", percent: 100, invariants: {}, run: contend }]);
  const done = run
    .start(testbed.machines.slice(0, 1))
    .then(() => run.round(100, { begin: ignore, end: ignore }));
  await virtual.run(done.catch(ignore), 200_000);
  if (violations.length === 0) await done;
  return violations;
}

test("a simulation round finishes although a process was killed while waiting for a lock", async () => {
  assert.deepEqual(await roundWithWaiter((waiter) => waiter.kill()), []);
});

test("a client that waits for a lock closes although the cluster is unreachable", async () => {
  assert.deepEqual(await roundWithWaiter((waiter, testbed) => testbed.disconnect(waiter)), []);
});

test("a client of a live process that never closes is reported as a violation", async () => {
  assert.deepEqual(await roundWithWaiter((waiter) => waiter.pause()), [
    "X2: after 120 s, a client does not close",
  ]);
});

/** Gives a test a running cluster of any kind behind the `Testbed` contract. */

import assert from "node:assert/strict";
import { stackPlan } from "@quorate/stack-sim";
import { type ServerKind, startTestbed } from "@quorate/testkit/fixtures/processes";
import type { Testbed } from "@quorate/testkit/testbed";
import { SimulatedTestbed } from "../../packages/stack-sim/src/simulated/simulated-testbed.ts";

const virtualUsMax = 600_000_000;
const ignore = (): void => undefined;

/**
 * Starts servers on the first `members` machines, runs `body`, and stops everything. An unexpected exit of a server fails the test.
 * Simulated time does not wait for real timers or I/O, so `body` must use the testbed's clock and its applications' seams.
 */
export async function withTestbed(
  kind: ServerKind | "simulated",
  members: number,
  body: (testbed: Testbed) => Promise<void>,
): Promise<void> {
  const violations: string[] = [];
  const violation = (_invariant: string, text: string): void => void violations.push(text);
  const recorder = { violation, note: ignore, mark: ignore, call: ignore };
  if (kind === "simulated") {
    const plan = { ...stackPlan(1, { members, workloads: [], hasFaults: false }), settings: {} };
    const testbed = new SimulatedTestbed(plan, recorder, null, null);
    const { time } = testbed.world;
    for (const machine of testbed.machines.slice(0, members)) machine.start();
    let isOver = false;
    const done = body(testbed).finally(() => (isOver = true));
    done.catch(ignore);
    await time.run(virtualUsMax, () => isOver);
    time.end();
    testbed.tcp.end();
    assert.ok(isOver, `the test did not finish in simulated time. ${violations.join("; ")}`);
    await done;
  } else {
    await using testbed = await startTestbed(kind, {
      members,
      recorder,
      hasConsul: kind === "quorate",
      applicationPorts: 8,
    });
    await body(testbed);
  }
  assert.deepEqual(violations, []);
}

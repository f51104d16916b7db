/** Gives a test a running cluster of any kind behind the `Testbed` contract. */

import assert from "node:assert/strict";
import { type ServerKind, startTestbed } from "@quorate/testkit/fixtures/processes";
import { VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import type { Testbed } from "@quorate/testkit/testbed";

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
  if (kind === "simulated") {
    const virtual = new VirtualScenario(1, { members });
    for (const machine of virtual.testbed.machines.slice(0, members)) machine.start();
    return virtual.run(body(virtual.testbed));
  }
  const violations: string[] = [];
  const violation = (_invariant: string, text: string): void => void violations.push(text);
  const recorder = { violation, note: ignore, mark: ignore, call: ignore };
  {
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

/** The workload `machines`, and what it has found. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { RandomStreams } from "@quorate/sim";
import { stackPlan } from "../src/plan.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";
import { drawRelease } from "../src/workloads/coordination/machine-code.ts";
import { withClients } from "./scripted-clients.ts";

test("shared machine: opens although its lease expires before the first write of its record", () =>
  withClients(async ({ start }) => {
    const [replica, { client: other }] = [start("a"), start("b")];
    let revoked = 0;
    replica.onNext("Put", async (send) => {
      for (const id of await other.leaseIds()) await other.revokeLease(id).then(() => revoked++);
      return send();
    });
    const release = drawRelease(new RandomStreams(1).stream("release"), 1, 1);
    const machine = await replica.client.machine("list", release.machine);
    assert.equal(revoked, 1);
    assert.equal((await machine.propose("append", { token: "a" })).position, 0);
  }));

test("default campaigns run checkpoints, reloads, deploys, restores and tasks of a machine", {
  timeout: 300_000,
}, async () => {
  const missing = new Set([
    "checkpoints and trims under faults",
    "id repeated",
    "reload",
    "canary",
    "command of another release",
    "migration under faults",
    "opened past the migration",
    "entry with parts",
    "served after a restore",
    ...["timer fired", "timer replaced", "timer cleared", "timer threw", "command with tasks threw"],
    ...[
      "handler throws",
      "handler hangs",
      "effect delivered again",
      "effect left a broken replica",
      "task dropped",
      "task waited for its code",
    ],
    "id with idRetentionMs",
  ]);
  for (let seed = 2; seed <= 2000 && missing.size > 0; seed += 2) {
    const plan = stackPlan(seed);
    if (plan.workload.parameters["machines"] !== true) continue;
    const { verdict, coverage } = await new StackSimulation(plan).run();
    assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
    for (const mark of missing) if (coverage.has(`machines: ${mark}`)) missing.delete(mark);
  }
  assert.deepEqual([...missing], []);
});

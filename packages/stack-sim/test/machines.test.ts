/** The workload `machines`, and what it has found. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { stackPlan } from "../src/plan.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";
import { version1 } from "../src/workloads/coordination/machine-code.ts";
import { withClients } from "./scripted-clients.ts";

test("shared machine: opens although its lease expires before the first write of its record", () =>
  withClients(async ({ start }) => {
    const [replica, { client: other }] = [start("a"), start("b")];
    let revoked = 0;
    replica.onNext("Put", async (send) => {
      for (const id of await other.leaseIds()) await other.revokeLease(id).then(() => revoked++);
      return send();
    });
    const machine = await replica.client.machine("list", version1);
    assert.equal(revoked, 1);
    assert.equal((await machine.propose("append", { token: "a", weightBytes: 0 })).position, 0);
  }));

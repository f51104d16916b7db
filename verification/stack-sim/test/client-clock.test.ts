/** A simulated client stores times, so one that read the real wall clock would make a seed's runs differ. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "@quorate/client";
import { VirtualScenario, withoutFeatures } from "@quorate/testkit/fixtures/virtual-scenario";

test("a simulated client stores the simulated time of its request for a permit", () => {
  const virtual = new VirtualScenario(1, { members: 1, plan: withoutFeatures });
  const { testbed } = virtual;
  const run = async (): Promise<void> => {
    const [machine = assert.fail()] = testbed.machines;
    machine.start();
    await virtual.until(() => testbed.memberOf(machine) !== null);
    const application = testbed.startApplication("user");
    const client = createClient({ endpoints: [machine.clientUrl], ...application.clientSeams({}) });
    await client.semaphore("pool", { limit: 1 }).acquire();
    const [permit = assert.fail()] = await client.getAll("/quorate/semaphore/pool/");
    const { requestedAt } = JSON.parse(permit.text()) as { readonly requestedAt: number };
    assert.ok(Math.abs(requestedAt - application.host.wallNow()) < 1000);
    await client.close();
  };
  return virtual.run(run());
});

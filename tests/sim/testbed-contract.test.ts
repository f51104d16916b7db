/** What every implementation of `Testbed` must do. */

import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { createClient } from "@quorate/client";
import { pause } from "@quorate/foundation";
import { noEtcd } from "@quorate/testkit/fixtures/processes";
import { withTestbed } from "../support/any-testbed.ts";

for (const kind of ["simulated", "quorate", "etcd"] as const) {
  suite(`testbed: ${kind}`, { skip: kind === "etcd" && noEtcd, concurrency: kind !== "simulated" }, () => {
    test("a stopped machine serves nothing, and starts again with its data and its edited flags", () =>
      withTestbed(kind, 1, async (testbed) => {
        const [machine = assert.fail()] = testbed.machines;
        const seams = testbed.startApplication("client").clientSeams({});
        await using client = createClient({
          ...seams,
          endpoints: [machine.clientUrl],
          requestTimeoutMs: 60_000,
        });
        await client.get("ready");
        await client.put("large", "x".repeat(200_000));
        machine.flags.set("max-request-bytes", "131072");
        await assert.rejects(
          machine.runTool(async () => null),
          /stop the server/,
        );
        for (const how of ["gracefully", "kill", "power-loss"] as const) {
          await client.put("last", how);
          await machine.stop(how);
          assert.deepEqual([machine.isEnabled, machine.lastExit], [false, null]);
          await assert.rejects(client.get("last", { timeoutMs: 100 }));
          assert.deepEqual(await machine.runTool(async () => how), { result: how });
          machine.start();
          assert.equal((await client.get("last"))?.text(), how);
        }
        await assert.rejects(client.put("large", "x".repeat(200_000)), /too large/);
      }));

    test("three machines form one cluster, and an application's timers wait during a pause and end with a kill", ({
      signal,
    }) =>
      withTestbed(kind, 3, async (testbed) => {
        const application = testbed.startApplication("client");
        for (const { clientUrl } of testbed.machines.slice(0, 3)) {
          await using client = createClient({
            ...application.clientSeams({}),
            endpoints: [clientUrl],
            requestTimeoutMs: 60_000,
          });
          assert.equal((await client.cluster.members()).length, 3);
        }
        const resume = application.pause();
        let fired = 0;
        const timer = pause(application.clock, 1, signal).then(() => fired++);
        await pause(testbed.clock, 20, signal);
        assert.equal(fired, 0);
        resume();
        await timer;
        application.clock.setTimer(() => fired++, 1);
        application.kill();
        await pause(testbed.clock, 20, signal);
        assert.deepEqual([fired, application.isAlive()], [1, false]);
      }));
  });
}

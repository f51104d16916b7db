/** The check that an abandoned session of Consul's API expires (XC4). */

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualScenario, withoutFeatures } from "@quorate/testkit/fixtures/virtual-scenario";
import { ClusterRun } from "../src/run/cluster-run.ts";
import type { Round } from "../src/run/round.ts";
import { ConsulClient } from "../src/workloads/consul/consul-client.ts";
import { checkExpiry } from "../src/workloads/consul/consul-kv.ts";

const ignore = (): void => undefined;

/** Runs the check beside other work, in a round whose faults end after a second. Rejects at the first violation. */
async function checkBeside(work: (round: Round) => Promise<void>): Promise<void> {
  const virtual = new VirtualScenario(1, { members: 2, plan: withoutFeatures });
  const run = new ClusterRun(virtual.context, [
    { name: "expiry", percent: 100, invariants: {}, run: checkExpiry },
    { name: "other", percent: 100, invariants: {}, run: work },
  ]);
  const started = run.start(virtual.testbed.machines.slice(0, 2));
  await virtual.run(started.then(() => run.round(1000, { begin: ignore, end: ignore })));
}

test(
  "a session may outlast an operator who keeps moving the leader after the faults",
  { timeout: 120_000 },
  () =>
    checkBeside((round) =>
      round.operate(async () => {
        const { cluster, maintenance } = round.client(round.startApplication("operator"));
        for (let moves = 0; moves < 4; moves++) {
          await round.sleep(15_000);
          const { leader } = await maintenance.status();
          const follower = (await cluster.members()).find(({ id }) => id !== leader);
          await maintenance.moveLeader(follower?.id ?? assert.fail());
        }
      }),
    ),
);

test("a session that does not expire in a healed cluster is a violation", { timeout: 120_000 }, async () => {
  const renewAll = async (round: Round): Promise<void> => {
    const client = new ConsulClient(round, round.startApplication("renewer"));
    for (;;) {
      await round.sleep(5000);
      for (const { ID } of JSON.parse((await client.served("GET /v1/session/list")).text))
        await client.served(`PUT /v1/session/renew/${ID}`);
    }
  };
  await assert.rejects(checkBeside(renewAll), ({ cause }: Error) => {
    assert.match(String(cause), /XC4: the session \S+ does not expire/);
    return true;
  });
});

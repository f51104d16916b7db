/**
 * Automatic recovery: one disaster strikes among the faults of the plan, or alone, where its loss is known.
 */

import type { Round, Workload } from "../../run/round.ts";
import { removedExit } from "../provisioning.ts";
import { joinName, publish } from "../self-forming/addresses.ts";
import { settle } from "../self-forming/settling.ts";
import { ArchiveCopy, archiveInvariants } from "./archive-copy.ts";
import { setArchiveFlags, weekMs } from "./archive-flags.ts";
import { type DisasterName, disasters, RecoveringCluster } from "./recovering-cluster.ts";

const names = Object.keys(disasters) as DisasterName[];

export const archiveRecoveryOperator: Workload = {
  name: "archive-recovery",
  percent: 0,
  needsInfrastructure: true,
  invariants: archiveInvariants,
  async prepare(context) {
    await setArchiveFlags(context, [1000, 3000, weekMs]);
    const limit = context.streams.stream("outage limit").pick(["1500ms", "2000ms"]);
    for (const { flags, expectedExits } of context.testbed.machines) {
      flags.set("archive-auto-recover", "true").set("archive-outage-limit", limit);
      expectedExits.add(removedExit);
    }
  },
  async bootstrap(round, founders) {
    for (const { flags } of round.testbed.machines) {
      flags.delete("initial-cluster");
      flags.delete("initial-advertise-peer-urls");
      flags.set("join", joinName).set("bootstrap-expect", String(founders.length));
      flags.set("autopilot-stable-time", "200ms");
    }
    publish(round, founders);
    for (const machine of founders) machine.start();
  },
  async run(round) {
    if (round.number > 1) return;
    const { random } = round;
    // The faults alone may lead to a recovery.
    round.declareRollback();
    const cluster = new RecoveringCluster(round);
    await round.operate(async () => {
      const name = round.nextOf("disaster", names);
      const isAlone = random.chance(400_000);
      await round.think(isAlone ? round.activeMs + 1 : random.below(round.activeMs / 2));
      await cluster.survive(name, { crashesInRecovery: !isAlone && random.chance(500_000) });
      if (random.chance(150_000)) await cluster.survive(random.pick(names));
      await untilStable(round, cluster);
    });
    await round.healed;
    await cluster.record.stop();
    const { client, application } = cluster.session;
    await cluster.record.findLosses(client);
    const revision = await round.insist(() => client.maintenance.waitForArchive());
    if ((await new ArchiveCopy(round, application).verify()) < revision)
      round.fail("XV3", `the archive lacks revision ${revision}`);
  },
};

/** No recovery may be pending when the next round begins, which checks every invariant. */
async function untilStable(round: Round, { session }: RecoveringCluster): Promise<void> {
  while (round.isActive) await round.think(round.activeMs);
  await round.sleep(2000);
  await settle(session);
}

/**
 * Automatic recovery: one disaster strikes among the faults of the plan, or alone, where its loss is known.
 */

import type { Round, Workload } from "../../run/round.ts";
import { provideAllKeys } from "../encryption/key-files.ts";
import { orderFounding, setExpect } from "../founding.ts";
import { OperatorSession, operatorKey } from "../operator-session.ts";
import { removedExit } from "../provisioning.ts";
import { joinName, publish } from "../self-forming/addresses.ts";
import { settle } from "../self-forming/settling.ts";
import { ArchiveCopy, archiveInvariants } from "./archive-copy.ts";
import { bucketIsNeeded, setArchiveFlags, weekMs } from "./archive-flags.ts";
import { leaveCopyAlone, leaveIsolatedAlone } from "./excluded-members.ts";
import { type DisasterName, disasters, RecoveringCluster } from "./recovering-cluster.ts";
import { changeSecretWrongly } from "./wrong-settings.ts";

const names = Object.keys(disasters) as DisasterName[];

const shortLimits = ["1500ms", "2000ms"];
/** Outlasts the outages that other operators cause, whose checks allow no recovery. */
const longLimit = "15000ms";

export const archiveRecoveryOperator: Workload = {
  name: "archive-recovery",
  percent: 0,
  needsInfrastructure: true,
  invariants: archiveInvariants,
  async prepare(context) {
    context.memory.set(bucketIsNeeded, true);
    if (context.testbed.machines[0]?.flags.has("archive") !== true)
      await setArchiveFlags(context, [1000, 3000, weekMs]);
    const limit =
      context.isCombined === true ? longLimit : context.streams.stream("outage limit").pick(shortLimits);
    for (const { flags, expectedExits } of context.testbed.machines) {
      flags.set("archive-auto-recover", "true").set("archive-outage-limit", limit);
      expectedExits.add(removedExit);
    }
  },
  async bootstrap(round, founders) {
    for (const { flags } of round.testbed.machines) {
      flags.delete("initial-cluster");
      flags.delete("initial-advertise-peer-urls");
      flags.set("join", joinName);
      flags.set("autopilot-stable-time", "200ms");
    }
    setExpect(round, founders.length);
    publish(round, founders);
    for (const machine of founders) machine.start();
    await orderFounding(round, founders);
  },
  async run(round) {
    if (round.number > 1) return;
    if (round.isCombined) return round.operate(() => recoverAmongOthers(round));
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
      await leaveExcludedAlone(cluster);
      if (random.chance(300_000) && (await hasThreeVoters(cluster))) await changeSecretWrongly(cluster);
    });
    await round.healed;
    await checkRecord(cluster);
  },
};

/** No recovery may be pending when the next round begins, which checks every invariant. */
async function untilStable(round: Round, { session }: RecoveringCluster): Promise<void> {
  while (round.isActive) await round.think(round.activeMs);
  await round.sleep(2000);
  await settle(session);
}

/** Shortens the outage limit for the time of one disaster. */
async function recoverAmongOthers(round: Round): Promise<void> {
  const { random } = round;
  await round.think(random.below(round.activeMs));
  await round.exclusively("membership", async () => {
    round.declareRollback();
    await provideAllKeys(round);
    // A shorter limit would otherwise take effect only after the longer one has passed.
    await setOutageLimit(round, null);
    await setOutageLimit(round, random.pick(shortLimits));
    const cluster = new RecoveringCluster(round);
    await cluster.record.untilServing(round.enabledMachines);
    await cluster.survive(round.nextOf("disaster", names), { crashesInRecovery: random.chance(300_000) });
    await untilStable(round, cluster);
    await leaveExcludedAlone(cluster);
    await checkRecord(cluster);
    await setOutageLimit(round, longLimit);
  });
}

/** Restarts all members. Null turns automatic recovery off. */
function setOutageLimit(round: Round, limit: string | null): Promise<void> {
  return OperatorSession.run(round, round.startApplication("operator"), async (session) => {
    await settle(session);
    const machines = round.enabledMachines;
    for (const { flags } of round.testbed.machines)
      flags
        .set("archive-auto-recover", String(limit !== null))
        .set("archive-outage-limit", limit ?? longLimit);
    await Promise.all(machines.map((machine) => machine.stop("kill")));
    for (const machine of machines) machine.start();
    await settle(session);
    const { client } = session;
    await round.insist(async () =>
      client.maintenance.waitForArchive((await client.put(operatorKey, "value")).revision),
    );
  });
}

async function hasThreeVoters({ session }: RecoveringCluster): Promise<boolean> {
  return (await session.members()).filter(({ isLearner }) => !isLearner).length >= 3;
}

async function leaveExcludedAlone(cluster: RecoveringCluster): Promise<void> {
  if (!(await hasThreeVoters(cluster))) return;
  await cluster.round.random.pick([leaveIsolatedAlone, leaveIsolatedAlone, leaveCopyAlone, null, null])?.(
    cluster,
  );
}

async function checkRecord(cluster: RecoveringCluster): Promise<void> {
  const { round } = cluster;
  await cluster.record.stop();
  const { client, application } = cluster.session;
  await cluster.record.findLosses(client);
  const revision = await round.insist(() => client.maintenance.waitForArchive());
  if ((await new ArchiveCopy(round, application).verify()) < revision)
    round.fail("XV3", `the archive lacks revision ${revision}`);
  round.noteEffect("archive");
  if (cluster.record.incarnations > 1) round.noteEffect("automatic recovery");
}

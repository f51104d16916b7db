/**
 * Loses the cluster at a random moment, recovers it, and grows it to its old size, while the other workloads keep running.
 */

import type { Client } from "@quorate/client";
import { clusterIdOf } from "@quorate/member";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { provideAllKeys } from "../encryption/key-files.ts";
import { expectOf } from "../founding.ts";
import { OperatorSession } from "../operator-session.ts";
import { addMember, memberOn, readMembership, retire, spareMachines } from "../provisioning.ts";
import { assignAddresses, publish } from "../self-forming/addresses.ts";
import { settle } from "../self-forming/settling.ts";
import { importsOf } from "./key-transfer.ts";
import type { Recovery, Scene } from "./new-cluster.ts";
import { clusterNames } from "./new-cluster.ts";
import { forceNewCluster, rescue } from "./rescue.ts";
import { restore, takeBackup } from "./restore.ts";
import { openSurvivingMap } from "./surviving-map.ts";
import { readKeys, WriteLedger, writeKeys } from "./write-ledger.ts";

export const disasterOperator: Workload = {
  name: "disaster",
  percent: 20,
  invariants: {
    XB6: "a rescue or restore reports the truth",
    XB7: "revisions only rise after a recovery, unless its bump is 0, and counters give no number twice",
    XB8: "old members stay out of a new cluster",
  },
  async run(round) {
    // The round that follows a simulated disaster checks the recovered cluster with all invariants in force.
    if (round.testbed.isSimulated && round.number > 1) return;
    // Another operator's rollback would invalidate the ledger, so in a combined run it begins under the lock.
    const early = round.isCombined ? null : startWriter(round, "keys");
    await round.operate(async () => {
      await round.think(round.activeMs * 0.2 + round.random.below(round.activeMs * 0.5));
      const labels =
        round.isCombined && round.random.chance(250_000) ? ["first", "second"] : [String(round.number)];
      for (const label of labels)
        await round.exclusively("membership", () =>
          loseAndRecover(round, label, early ?? startWriter(round, label)),
        );
    });
    await round.healed;
    const client = round.client(round.startApplication("clean-up"));
    await round.insist(() => client.delete({ prefix: round.prefix }));
  },
};

/** How an old member exits when the new cluster rejects it. */
const rejectedExit = /removed|another cluster|earlier cluster/;

type Writer = { readonly ledger: WriteLedger; readonly stopWriting: () => Promise<void> };

function startWriter(round: Round, name: string): Writer {
  const ledger = new WriteLedger(`${round.prefix}${name}/`);
  const writer = new AbortController();
  const writing = writeKeys(round, ledger, writer.signal);
  const stopWriting = (): Promise<void> => {
    writer.abort();
    return writing;
  };
  return { ledger, stopWriting };
}

async function loseAndRecover(round: Round, label: string, { ledger, stopWriting }: Writer): Promise<void> {
  const { random } = round;
  const way = round.nextOf("way", ["rescue", "restore", "rescue-several", "force", "restore"] as const);
  const bump = random.pick([0, 100_000, null, null, null, null]);
  const application = round.startApplication("operator");
  const oldMachines = round.enabledMachines;
  const [survivor, ...others] = random.sample(oldMachines, oldMachines.length) as [
    ServerMachine,
    ...ServerMachine[],
  ];
  const names = clusterNames(round);
  const oldToken = names.token;
  const keepsToken = way === "force" || (way === "restore" && random.below(3) === 0);
  names.token = keepsToken ? oldToken : `cluster-${label}`;
  const members = round.hasFlag("join") ? await settle(new OperatorSession(round, application)) : [];
  const standbys = members.filter(({ isLearner }) => isLearner).length;
  const beginMs = round.nowMs;

  // The survivor must at least have the users and the membership.
  await readMembership(round, round.client(application, "root", { endpoints: [survivor.clientUrl] }));
  round.declareRollback({ reissuesRevisions: bump === 0, isByOperator: true });
  await reserveId(round, round.client(application, "root"));
  await provideAllKeys(round);
  const map = await openSurvivingMap(round, application, label);
  const backup = way === "restore" ? await takeBackup(round, application) : null;
  await round.pace(1000);
  round.note(`losing the cluster; then ${way} with a bump of ${bump} and the token ${names.token}`);
  round.mark(way);
  const lostId = await reserveId(round, round.client(application, "root"));
  await map.change();
  await lose(round, survivor, others);
  const mapChecked = map.check();
  mapChecked.catch(() => undefined);
  await stopWriting();
  const oldArchive = survivor.flags.get("archive");
  // The new cluster needs another archive.
  for (const { flags } of round.testbed.machines)
    if (flags.has("archive")) flags.set("archive", `s3://memory/after-${label}`);

  // A fixed bump is too small for data from before an import, so the operator then takes the default.
  const isTooSmall = bump !== 0 && importsOf(round).untilMs >= beginMs;
  const scene: Scene = {
    round,
    label,
    standbys,
    oldMachines,
    oldToken,
    token: names.token,
    bump: isTooSmall ? null : bump,
  };
  if (scene.bump !== bump) round.note("taking the default bump, because an import has run");
  let recovery: Recovery;
  if (backup !== null) recovery = await restore(scene, backup);
  else if (way === "force") recovery = await forceNewCluster(scene, survivor);
  else
    recovery = await rescue(
      scene,
      survivor,
      way === "rescue" ? [] : others.slice(random.below(others.length || 1)),
    );
  const endpoints = recovery.founders.map(({ clientUrl }) => clientUrl);
  const client = round.client(application, "root", { endpoints });
  await checkRecovered(scene, client, recovery, ledger);
  await checkIds(round, client, lostId);
  await mapChecked;
  round.noteEffect(way === "force" ? way : way === "restore" ? "snapshot restore" : "rescue");
  // One old member has no quorum. A majority of them would be a second cluster, which nothing can prevent.
  const old = oldMachines.find(({ isEnabled }) => !isEnabled);
  if (
    old !== undefined &&
    oldMachines.length - members.filter(({ isLearner }) => isLearner).length > 2 &&
    random.below(2) === 0
  )
    await bringBack(round, application, old, oldArchive);
  await recovery.startRest?.();
  await grow(round, client, oldMachines.length);
  survivor.flags.delete("force-new-cluster");
  survivor.flags.delete("force-new-cluster-bump-revision");
}

/** Stops all servers. A survivor that stops first lags; one that stops last may have uncommitted entries. */
async function lose(round: Round, survivor: ServerMachine, others: readonly ServerMachine[]): Promise<void> {
  const { random } = round;
  const stop = (machine: ServerMachine): Promise<void> =>
    machine.stop(random.pick(["kill", "power-loss", machine === survivor ? "gracefully" : "kill"] as const));
  for (const group of random.sample([[survivor], others], 2)) {
    await Promise.all(group.map(stop));
    await round.sleep(random.below(random.pick([1, 1000])));
  }
}

async function checkRecovered(
  { round, bump }: Scene,
  client: Client,
  { revision, certainUpTo, isComplete }: Recovery,
  ledger: WriteLedger,
): Promise<void> {
  // The data may be from a moment at which an alarm was raised.
  const found = await round.insist(async () => {
    for (const alarm of await client.maintenance.alarms()) await client.maintenance.disarm(alarm);
    return readKeys(client, ledger.prefix);
  });
  round.note(`the new cluster serves revision ${found.revision}`);
  if (found.revision < revision + (bump ?? 0) || (bump !== 0 && found.revision <= ledger.acknowledged))
    round.fail(
      "XB7",
      `the new cluster has revision ${found.revision} after a bump of ${bump}; its data had ${revision}, and clients saw ${ledger.acknowledged}`,
    );
  if (isComplete && revision < ledger.acknowledged)
    round.fail(
      "XB6",
      `the data of half the voters have revision ${revision}, but ${ledger.acknowledged} was acknowledged`,
    );
  const difference = ledger.differenceTo(found.keys, revision, certainUpTo);
  if (difference !== null)
    round.fail("XB6", `in the cluster that was recovered at revision ${revision}, ${difference}`);
  if (revision < ledger.acknowledged) round.mark("acknowledged writes lost");
  if (bump === 0) return;
  const skipped = await round.attempt(readKeys(client, ledger.prefix, revision + 1));
  if (skipped.kind === "ok") round.fail("XB7", `the skipped revision ${revision + 1} can be read`);
}

/** Takes a number from a counter. An earlier recovery may have blocked it. */
async function reserveId(round: Round, client: Client): Promise<number> {
  const counter = client.counter(`${round.prefix}ids`);
  await round.insist(() => counter.raise(0));
  return round.insist(() => counter.next({ batchSize: 1 }));
}

/** A counter must give no number before it is raised, even after an addition, and even if the recovered data lack it. */
async function checkIds(round: Round, client: Client, lostId: number): Promise<void> {
  const counter = client.counter(`${round.prefix}${round.random.pick(["ids", "missing-ids"])}`);
  if (round.random.chance(500_000)) await round.insist(() => counter.add(1));
  const outcome = await round.attempt(counter.next({ batchSize: 1 }));
  if (outcome.kind === "ok")
    round.fail(
      "XB7",
      `a recovered counter gave ${outcome.value} unraised; the old cluster's last was ${lostId}`,
    );
}

/** Starts a member of the old cluster with its old data. It must not serve. */
async function bringBack(
  round: Round,
  application: Application,
  machine: ServerMachine,
  oldArchive: string | undefined,
): Promise<void> {
  round.note(`the old member ${machine.name} comes back`);
  machine.expectedExits.add(rejectedExit);
  // With automatic recovery, the new archive would tell it to join.
  const newArchive = machine.flags.get("archive");
  if (oldArchive !== undefined && round.hasFlag("archive-auto-recover"))
    machine.flags.set("archive", oldArchive);
  machine.start();
  const client = round.client(application, "root", {
    endpoints: [machine.clientUrl],
    requestTimeoutMs: 1500,
  });
  const key = `${round.prefix}old-member`;
  const outcomes = await Promise.all([round.attempt(client.put(key, "")), round.attempt(client.get(key))]);
  if (outcomes.some(({ kind }) => kind === "ok"))
    round.fail("XB8", `the old member ${machine.name} serves requests`);
  round.mark("old member came back");
  await machine.stop("kill");
  machine.expectedExits.delete(rejectedExit);
  if (newArchive !== undefined) machine.flags.set("archive", newArchive);
}

/** Adds voters, one at a time, and wipes the machines that stay unused. */
export async function grow(round: Round, client: Client, size: number): Promise<void> {
  if (round.hasFlag("join")) return growByJoining(round, client, size);
  for (;;) {
    const { members } = await readMembership(round, client);
    const machines = round.enabledMachines;
    if (members.length !== machines.length || machines.some((one) => memberOn(one, members) === undefined))
      return round.fail(
        "XB8",
        `the new cluster runs on ${machines.map(({ name }) => name).join()}, but lists ${members.flatMap(({ peerURLs }) => peerURLs).join()}`,
      );
    const spare = spareMachines(round, members);
    if (members.length >= size) {
      for (const machine of spare) await retire(round, machine);
      // The next operator expects that all members vote.
      if (!round.isCombined) return;
      const session = new OperatorSession(round, round.startApplication("operator"));
      for (const machine of machines) await session.untilVoting(machine);
      return;
    }
    await addMember(round, client, round.random.pick(spare), "voter");
  }
}

/** Starts empty nodes, which join a self-forming cluster by themselves. */
async function growByJoining(round: Round, client: Client, size: number): Promise<void> {
  const { machines } = round.testbed;
  const { clusterId } = await readMembership(round, client);
  const { token } = clusterNames(round);
  for (const { flags } of machines) {
    flags.set("initial-cluster-token", token).delete("initial-cluster-id");
    if (clusterId !== clusterIdOf(token).toString(16)) flags.set("initial-cluster-id", clusterId);
  }
  const spare = machines.filter(({ isEnabled }) => !isEnabled);
  for (const machine of spare) await retire(round, machine);
  const session = new OperatorSession(round, round.startApplication("platform"));
  // Fewer start at once than could found a cluster of their own.
  const atOnce = Math.max(1, expectOf(machines[0] as ServerMachine) - 1);
  do {
    const added = spare.splice(0, Math.min(atOnce, size - round.enabledMachines.length));
    assignAddresses(round, added);
    for (const machine of added) machine.start();
    publish(round, round.enabledMachines);
    await settle(session);
  } while (round.enabledMachines.length < size);
}

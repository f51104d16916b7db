/**
 * A self-forming cluster with automatic recovery, and the disasters that it must survive without an operator.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { OperatorSession } from "../operator-session.ts";
import { memberOn, wipe } from "../provisioning.ts";
import { dataDirOf } from "../recovery/new-cluster.ts";
import { assignAddresses, peerUrlOf, publish } from "../self-forming/addresses.ts";
import { settle } from "../self-forming/settling.ts";
import { archiveMs } from "./archive-flags.ts";
import { ServiceRecord, type Write } from "./service-record.ts";

/** The machines of a settled cluster: a majority of its voters, and the other members. */
type Sides = { readonly majority: readonly ServerMachine[]; readonly rest: readonly ServerMachine[] };

/** Returns which writes it may lose if there is no other fault. */
type Disaster = (cluster: RecoveringCluster, sides: Sides) => Promise<(write: Write) => boolean>;

const none = (): boolean => false;

export const disasters = {
  async "all disks are lost"(cluster) {
    const machines = cluster.round.enabledMachines;
    const mayLose = cluster.unsaved([]);
    await cluster.destroy(machines);
    cluster.start(machines);
    return mayLose;
  },
  async "the bucket is down, and then all disks are lost"(cluster) {
    const { round, limitMs } = cluster;
    const machines = round.enabledMachines;
    const mayLose = cluster.unsaved([]);
    const unblock = infrastructureOf(round.testbed).blockBuckets();
    await round.sleep(limitMs);
    await cluster.destroy(machines);
    unblock();
    cluster.start(machines);
    return mayLose;
  },
  async "the cluster is paused"(cluster) {
    const { testbed, enabledMachines } = cluster.round;
    const mayLose = cluster.unsaved([]);
    const resumes = enabledMachines.map((machine) => infrastructureOf(testbed).pause(machine));
    await cluster.awaitSuccessor([]);
    for (const resume of resumes) resume();
    return mayLose;
  },
  async "the majority's disks are lost, and the rest restart"(cluster, { majority, rest }) {
    const { round, limitMs } = cluster;
    // That check waits for the lost members for longer than a whole recovery takes with these short limits, so an empty node goes first.
    const mayLose = cluster.unsaved(rest.filter(({ flags }) => !flags.has("initial-corrupt-check")));
    await cluster.destroy(majority);
    cluster.start(majority);
    await round.sleep(round.random.between(limitMs, 1.5 * limitMs));
    await cluster.crash(rest);
    for (const machine of rest) machine.start();
    return mayLose;
  },
  async "the majority is down, and returns"(cluster, { majority, rest }) {
    const mayLose = cluster.unsaved(rest);
    await cluster.crash(majority);
    await cluster.awaitSuccessor(rest);
    cluster.start(majority);
    return mayLose;
  },
  async "the majority is partitioned from the bucket and the rest"(cluster, { majority, rest }) {
    const infrastructure = infrastructureOf(cluster.round.testbed);
    const mayLose = cluster.unsaved(rest);
    const heals = [infrastructure.partition(majority), infrastructure.blockBuckets(majority)];
    await cluster.awaitSuccessor(rest);
    for (const heal of cluster.round.random.shuffle(heals)) {
      heal();
      await cluster.round.sleep(cluster.round.random.below(cluster.limitMs));
    }
    return mayLose;
  },
  async "the majority's disks are lost"(cluster, { majority, rest }) {
    const mayLose = cluster.unsaved(rest);
    await cluster.destroy(majority);
    if (rest.length > 0 && cluster.round.random.chance(300_000)) await cluster.record.untilServing(rest);
    cluster.start(majority);
    return mayLose;
  },
  async "all stop in order, and lose their disks"(cluster) {
    const { round, record } = cluster;
    const machines = round.enabledMachines;
    record.mayBeReleased = true;
    await Promise.all(machines.map((machine) => machine.stop("gracefully")));
    await cluster.destroy(machines);
    cluster.start(machines);
    return none;
  },
  async "the bucket is down"({ round, limitMs }) {
    const unblock = infrastructureOf(round.testbed).blockBuckets();
    await round.sleep(limitMs + round.random.below(2 * limitMs));
    unblock();
    return none;
  },
} satisfies Record<string, Disaster>;

export type DisasterName = keyof typeof disasters;

export class RecoveringCluster {
  readonly round: Round;
  readonly record: ServiceRecord;
  readonly limitMs: number;
  readonly session: OperatorSession;
  private readonly spares: ServerMachine[];

  constructor(round: Round) {
    this.round = round;
    this.record = new ServiceRecord(round);
    this.limitMs = archiveMs(round, "outage-limit");
    this.session = new OperatorSession(round, round.startApplication("platform"));
    this.spares = round.testbed.machines.filter(({ isEnabled }) => !isEnabled);
  }

  /** Causes a disaster, waits until every node is a member again, and returns the lost writes. */
  async survive(name: DisasterName, { crashesInRecovery = false } = {}): Promise<readonly Write[]> {
    const { round, record, session } = this;
    const isOnlyFault = !round.isActive && !crashesInRecovery;
    // Requests that met a fault end within this time.
    if (isOnlyFault) await round.sleep(2000);
    const members = await settle(session);
    if (isOnlyFault) await record.findLosses(session.client);
    const voters = round.enabledMachines.filter((one) => memberOn(one, members)?.isLearner === false);
    const majority = round.random.sample(voters, (voters.length >> 1) + 1);
    const rest = round.enabledMachines.filter((one) => !majority.includes(one));
    round.note(`${name}; the majority is ${majority.map((one) => one.name).join(", ")}`);
    const over = new AbortController();
    const crashing = crashesInRecovery ? this.crashInRecovery(over.signal) : null;
    const mayLose: (write: Write) => boolean = await disasters[name](this, { majority, rest });
    await record.untilServing(round.enabledMachines);
    over.abort();
    await crashing;
    await settle(session);
    const newVoters = (await session.members()).filter(({ isLearner }) => !isLearner).length;
    if (newVoters < voters.length) round.fail("XV8", `${newVoters} members vote, after ${voters.length} did`);
    const lost = await record.findLosses(session.client);
    const kept = isOnlyFault ? lost.find((write) => !mayLose(write)) : undefined;
    if (kept !== undefined)
      round.fail(
        "XV7",
        `${name}: ${kept.key}, which ${kept.machine.name} acknowledged at ${Math.round(kept.acknowledgedAtMs)} ms, is lost`,
      );
    round.mark(name);
    if (lost.length > 0) round.mark("acknowledged writes lost");
    return lost;
  }

  /** The writes that, as of now, neither the archive nor a survivor must have. */
  unsaved(survivors: readonly ServerMachine[]): (write: Write) => boolean {
    const fromMs = this.round.nowMs - archiveMs(this.round, "lag");
    return ({ acknowledgedAtMs, machine }) => acknowledgedAtMs > fromMs && !survivors.includes(machine);
  }

  async crash(machines: readonly ServerMachine[]): Promise<void> {
    const { random } = this.round;
    await Promise.all(machines.map((one) => one.stop(random.pick(["kill", "power-loss"] as const))));
  }

  async destroy(machines: readonly ServerMachine[]): Promise<void> {
    await this.crash(machines);
    for (const machine of machines) await wipe(this.round, machine);
  }

  /** Starts stopped machines, at times at new addresses. */
  start(machines: readonly ServerMachine[]): void {
    const { round } = this;
    const taken = new Set(round.enabledMachines.map(peerUrlOf));
    if (round.random.chance(300_000) || machines.some((one) => taken.has(peerUrlOf(one))))
      assignAddresses(round, machines);
    for (const one of machines)
      infrastructureOf(round.testbed).assignIp(one, new URL(peerUrlOf(one)).hostname);
    for (const machine of machines) machine.start();
    publish(round, round.enabledMachines);
  }

  /** Waits until one of these nodes serves or, at times among other faults, until about the time when it takes over. Without any, a new node starts. */
  async awaitSuccessor(given: readonly ServerMachine[]): Promise<void> {
    const { round, limitMs } = this;
    const nodes = given.length > 0 ? given : this.spares.splice(0, 1);
    if (given.length === 0) this.start(nodes);
    if (round.isActive && round.random.chance(500_000))
      await round.sleep(2 * limitMs + round.random.below(limitMs));
    else await this.record.untilServing(nodes);
  }

  /** Crashes the first node that begins to replace or rewrite its data, and restarts it. */
  private async crashInRecovery(signal: AbortSignal): Promise<void> {
    const { round } = this;
    const { random } = round;
    for (await round.sleep(this.limitMs); !signal.aborted; await round.sleep(10)) {
      for (const machine of round.enabledMachines) {
        if (!(await machine.readFiles(dataDirOf(machine))).has("archive-recovery")) continue;
        await round.sleep(random.below(random.pick([10, 100, 300])));
        if (!machine.isEnabled) return;
        round.note(`${machine.name} crashes during the recovery`);
        round.mark("crash during a recovery");
        await this.crash([machine]);
        return machine.start();
      }
    }
  }
}

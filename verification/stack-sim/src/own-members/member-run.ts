/**
 * One run of members of `startMember`: calls amid faults and a change of membership, a planted flaw, and the checks of a healed cluster.
 */

import { pause } from "@quorate/foundation";
import { type MemberEvent, type MemberLimits, memberIdOf } from "@quorate/member";
import type { Plan, RandomStream } from "@quorate/sim";
import { type RoundFaults, RunAborted } from "../run/cluster-run.ts";
import type { Recorder } from "../run/round.ts";
import type { SimulatedMachine, SimulatedTestbed } from "../simulated/simulated-testbed.ts";
import type { Driver } from "../simulated/stack-simulation.ts";
import { addressOf, type CallEnd, MemberProcesses, type TokenMember } from "./member-processes.ts";
import type { Case } from "./plan.ts";
import { TokenCallers } from "./token-callers.ts";
import { type Append, type Flaw, plantedError } from "./token-machines.ts";

const report = /outcomes of entries/;
const recoveryMsMax = 60_000;
/** On a healed cluster, a checksum is in the log after this time. */
const settleMs = 3000;

/** Drives a plan's run with this case. */
export function memberDriver(plan: Plan, planted: Case): Driver {
  return { drive: (testbed, faults) => new MemberRun(testbed, plan, planted).run(faults) };
}

class MemberRun {
  private readonly testbed: SimulatedTestbed;
  private readonly recorder: Recorder;
  private readonly plan: Plan;
  private readonly case: Case;
  private readonly random: RandomStream;
  private readonly processes: MemberProcesses;
  private readonly callers: TokenCallers;
  private members: readonly SimulatedMachine[];
  /** The machines whose code is flawed. */
  private readonly flawed = new Set<SimulatedMachine>();
  /** The machines on which a flaw has taken effect. */
  private readonly affected = new Set<SimulatedMachine>();
  private readonly reported = new Set<SimulatedMachine>();
  /** The reported machines that have not restored a snapshot since. */
  private readonly barred = new Set<SimulatedMachine>();
  /** Whether a snapshot may have passed a difference on, so that a member with correct code may be in the minority. */
  private mayHaveSpread = false;
  private hasSentDifference = false;
  private isActive = true;

  constructor(testbed: SimulatedTestbed, plan: Plan, planted: Case) {
    const random = testbed.world.streams.stream("member run");
    this.testbed = testbed;
    this.recorder = testbed.recorder;
    this.plan = plan;
    this.case = planted;
    this.random = random;
    this.members = testbed.machines.slice(0, plan.members);
    this.processes = new MemberProcesses(testbed, {
      machine: planted.machine,
      hasDigest: ("effect" in planted && planted.effect === "state") || random.chance(500_000),
      limits: planted.plant === "replay" ? { flushIntervalMs: 600_000 } : drawLimits(random),
      flawOf: (machine) => this.flawOf(machine),
      onEvent: (machine, event) => this.noteEvent(machine, event),
    });
    this.callers = new TokenCallers(this.processes, this.recorder);
    for (const machine of testbed.machines) machine.expectedExits.add(report).add(new RegExp(plantedError));
    testbed.world.witness.subscribe(
      (seen) => {
        const machine = testbed.machines.find((one) => one.machine.id === seen.node);
        if (seen.kind === "life" && seen.what === "ended" && machine) this.noteExit(machine, seen.detail);
      },
      ["life"],
    );
  }

  /** @throws RunAborted */
  async run(faults: RoundFaults): Promise<void> {
    const { random, plan } = this;
    const { plant } = this.case;
    for (const machine of this.members) this.processes.start(machine, this.members, false);
    // The comparison starts when a member that has met all others proposes a command.
    await this.checkServing(this.members);
    await this.checkServing(this.members);
    if (plant === "one") this.flawed.add(random.pick(this.members));
    if (plant === "all") for (const machine of this.testbed.machines) this.flawed.add(machine);
    // Otherwise a single command of the healed cluster differs.
    const markedFromMs = this.nowMs + random.below(plan.safetyMs * 1.5);
    faults.begin();
    const work = Promise.all([
      ...Array.from({ length: plan.workload.clients }, () => this.callOften(markedFromMs)),
      ...(random.chance(400_000) ? [this.replaceMember()] : []),
    ]);
    await Promise.race([work.then(() => new Promise(() => undefined)), this.sleep(plan.safetyMs)]);
    await faults.end();
    this.isActive = false;
    await work;
    this.recorder.note("own-members", "the faults have ended");
    await this.checkHealed();
  }

  private get nowMs(): number {
    return this.testbed.clock.now();
  }

  private sleep(delayMs: number): Promise<void> {
    return pause(this.testbed.clock, delayMs);
  }

  // --- flaws and reports

  private flawOf(machine: SimulatedMachine): Flaw | null {
    if (!this.flawed.has(machine) || !("effect" in this.case)) return null;
    this.affected.add(machine);
    return { effect: this.case.effect, salt: machine.name };
  }

  private get differs(): boolean {
    return "effect" in this.case && this.case.effect !== "throw";
  }

  private noteEvent(machine: SimulatedMachine, { kind }: MemberEvent): void {
    if (kind === "snapshot-begun") this.hasSentDifference ||= this.differs && this.affected.has(machine);
    if (kind !== "snapshot-restored") return;
    this.recorder.mark(`own members: ${this.case.machine} snapshot restored`);
    this.barred.delete(machine);
    this.mayHaveSpread ||= this.hasSentDifference && !this.flawed.has(machine);
  }

  private noteExit(machine: SimulatedMachine, message: string): void {
    // As a full disk is cleared.
    if (message.includes(plantedError) && this.case.plant === "one") {
      this.recorder.mark("own members: throw on one");
      if (this.random.chance(500_000)) this.flawed.delete(machine);
    }
    if (!report.test(message)) return;
    this.reported.add(machine);
    this.barred.add(machine);
    const isCorrect = this.case.plant === "all" ? this.affected.size === 0 : !this.affected.has(machine);
    if (!this.differs || (isCorrect && !this.mayHaveSpread))
      this.recorder.violation("XY3", `${machine.name} is correct, but exited: ${message}`);
  }

  // --- amid the faults

  private async callOften(markedFromMs: number): Promise<void> {
    const { random, callers } = this;
    while (this.isActive) {
      const machines = Array.from({ length: random.pick([1, 1, 2]) }, () => random.pick(this.members));
      const isPoison = this.case.plant === "poison" && random.chance(150_000);
      const kind = isPoison ? "poison" : this.nowMs >= markedFromMs ? "marked" : "plain";
      if (random.chance(250_000)) await callers.read(random.pick(machines));
      else await callers.append(this.case.plant === "replay" ? "plain" : kind, machines);
      await this.sleep(random.between(1, 2 * this.plan.workload.thinkMs));
    }
  }

  /** Adds a voter, and then removes a correct one. It stops halfway if a planted difference has stopped a member. */
  private async replaceMember(): Promise<void> {
    const { random, processes, members } = this;
    const newcomer = this.testbed.machines[members.length] as SimulatedMachine;
    const old = random.pick(members.filter((one) => !this.flawed.has(one) || this.case.plant === "all"));
    const others = members.filter((one) => one !== old);
    const [id, oldId] = [memberIdOf("quorate", newcomer.name), memberIdOf("quorate", old.name)];
    const change = (
      isDone: (member: TokenMember["member"]) => boolean,
      request: (member: TokenMember["member"]) => Promise<unknown>,
    ): Promise<void> =>
      this.insist("X2", "the membership does not change", async () => {
        if (this.differs && this.affected.size > 0) return { kind: "ok", value: null };
        return processes.call(random.pick(others), async ({ member }) => {
          await member.read(() => undefined, { timeoutMs: 2000 });
          if (!isDone(member)) await request(member);
        });
      });
    const has = (member: TokenMember["member"], wanted: number): boolean =>
      member.members().some((one) => one.id === wanted);
    const isAbandoned = (): boolean => this.differs && this.affected.size > 0;
    await this.sleep(random.below(this.plan.safetyMs));
    const added = { id, name: newcomer.name, addresses: [addressOf(newcomer)] };
    await change(
      (member) => has(member, id),
      (member) => member.addMember(added, { as: "learner", timeoutMs: 2000 }),
    );
    if (isAbandoned()) return;
    processes.start(newcomer, [...members, newcomer], true);
    this.members = [...members, newcomer];
    await change(
      (member) => member.history().at(-1)?.config.voters.includes(id) === true,
      (member) => member.promoteMember(id, { timeoutMs: 2000 }),
    );
    if (isAbandoned()) return;
    old.expectedExits.add(/removed/);
    this.members = [...others, newcomer];
    await change(
      (member) => !has(member, oldId),
      (member) => member.removeMember(oldId, { timeoutMs: 2000 }),
    );
    if (isAbandoned()) return;
    await old.stop("kill");
    this.recorder.mark("own members: member replaced");
  }

  // --- on the healed cluster

  private async checkHealed(): Promise<void> {
    const { plant } = this.case;
    if (plant === "replay") await this.replayWithFlaw();
    else if (plant === "poison") await this.checkPoison();
    else if (plant !== "nothing") await this.runFlaw();
    await this.checkBarred();
    if (this.differs && (plant !== "one" || this.mayHaveSpread)) return;
    const correct = this.members.filter((machine) => !this.reported.has(machine));
    await this.checkServing(correct);
    // A false report would come now.
    await this.sleep(settleMs);
    await this.checkServing(correct);
  }

  private async checkServing(machines: readonly SimulatedMachine[]): Promise<void> {
    for (const machine of machines) {
      const problem = `${machine.name} does not serve`;
      await this.insist("X1", problem, () => this.callers.append("plain", [machine]));
      await this.insist("X1", problem, () => this.callers.read(machine));
    }
  }

  /** Their supervisors keep restarting them. */
  private async checkBarred(): Promise<void> {
    const { barred, callers, recorder } = this;
    for (let reads = 0; reads < 10 && barred.size > 0; reads++) {
      const machine = this.random.pick([...barred]);
      if ((await callers.read(machine)).kind === "ok" && barred.has(machine))
        recorder.violation("XY2", `${machine.name} serves again after it was reported`);
      await this.sleep(100);
    }
  }

  private async checkPoison(): Promise<void> {
    await this.insist("XY4", "a command that throws everywhere does not fail", async () => {
      const end = await this.callers.append("poison", [this.random.pick(this.members)]);
      return end.kind === "refused" && end.code === "command-failed" ? { kind: "ok", value: null } : end;
    });
  }

  private async runFlaw(): Promise<void> {
    const { members, flawed, reported } = this;
    // A member that catches up may still get to a marked command.
    for (const machine of members)
      await this.insist("X1", `${machine.name} does not serve`, async () =>
        this.affected.size > 0 ? { kind: "ok", value: null } : this.callers.read(machine),
      );
    const isSingle = this.affected.size === 0;
    if (isSingle) await this.appendOnce("marked");
    if (!this.differs) {
      await this.sleep(settleMs);
      flawed.clear();
      return;
    }
    // A member that has missed the commands that differ, or has since restored a snapshot, is correct until the next one.
    const isDone = (): boolean =>
      this.mayHaveSpread && this.case.plant === "one"
        ? reported.size > 0
        : members.every((machine) => !flawed.has(machine) || reported.has(machine));
    await this.awaitReports(isDone, isSingle ? null : "marked");
    this.recorder.mark(`own members: ${this.case.machine} difference reported on ${this.case.plant}`);
  }

  private async replayWithFlaw(): Promise<void> {
    const { members, affected, reported } = this;
    await this.checkServing(members);
    await this.appendOnce("marked");
    // An orderly stop logs the checksum at once. It also commits a disk machine, which then has nothing to replay.
    if (this.case.machine === "typed") {
      for (const machine of members) await this.callers.read(machine);
      for (const machine of members) {
        await this.processes.call(machine, (member) => member.stop());
        await machine.stop("kill");
      }
    } else if (this.differs) await this.sleep(settleMs);
    else await this.callers.read(this.random.pick(members));
    await Promise.all(members.map((machine) => machine.stop("kill")));
    for (const machine of members) {
      this.flawed.add(machine);
      machine.start();
    }
    await this.sleep(this.differs ? 1000 : settleMs);
    if (this.differs) await this.awaitReports(() => affected.isSubsetOf(reported), null);
    else this.flawed.clear();
    if (affected.size > 0)
      this.recorder.mark(`own members: ${this.case.machine} replay ${this.differs ? "reported" : "threw"}`);
  }

  private appendOnce(kind: Append["kind"]): Promise<void> {
    return this.insist("X1", "the cluster does not serve", async () => {
      const end = await this.callers.append(kind, [this.random.pick(this.members)]);
      return this.affected.size > 0 ? { kind: "ok", value: null } : end;
    });
  }

  /** Meanwhile it appends tokens of the given kind. */
  private awaitReports(isDone: () => boolean, kind: Append["kind"] | null): Promise<void> {
    return this.insist("XY2", "a difference is not reported", async () => {
      // Once a majority has stopped, the others may never learn that the reports are committed.
      if (isDone() || 2 * this.reported.size > this.plan.members) return { kind: "ok", value: null };
      const end = kind && (await this.callers.append(kind, [this.random.pick(this.members)]));
      // The voters that are left disagree, and one that has stopped cannot decide between them.
      const isDisputed = end?.kind === "refused" && report.test(end.message);
      if (isDisputed && this.case.plant === "all" && this.reported.size > 0)
        return { kind: "ok", value: null };
      const names = (machines: Iterable<SimulatedMachine>): string =>
        [...machines].map(({ name }) => name).join(", ") || "none";
      const message = `differed: ${names(this.affected)}; reported: ${names(this.reported)}`;
      return { kind: "unknown", code: "", message };
    });
  }

  /** Repeats a call until it succeeds. @throws RunAborted */
  private async insist(
    invariant: string,
    problem: string,
    call: () => Promise<CallEnd<unknown>>,
  ): Promise<void> {
    for (const deadlineMs = this.nowMs + recoveryMsMax; ; await this.sleep(200)) {
      const end = await call();
      if (end.kind === "ok") return;
      if (this.nowMs < deadlineMs) continue;
      this.recorder.violation(invariant, `after ${recoveryMsMax / 1000} s, ${problem} (${end.message})`);
      throw new RunAborted();
    }
  }
}

/** Most runs commit often and keep little of the log, so that a member that lags needs a snapshot. */
function drawLimits(random: RandomStream): Partial<MemberLimits> {
  return {
    flushIntervalMs: random.pick([50, 300, 1000, 5000]),
    ...(random.chance(750_000) && {
      snapshotEntries: random.pick([5, 20]),
      catchUpEntries: random.pick([1, 10]),
      catchUpBytes: 1,
      laggardBytesMax: random.pick([1, 2 ** 20]),
    }),
  };
}

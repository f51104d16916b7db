/**
 * The replicas of a user's application. They call its machine, crash and restart, and get each version by a rolling deploy.
 */

import { isDeepStrictEqual } from "node:util";
import { type MachineVersion, versionsOf } from "@quorate/machine/define";
import type { HostedMachine, Plan } from "@quorate/sim";
import type { Round } from "../run/round.ts";
import { untilHealed } from "../run/until-healed.ts";
import { MachineCallers } from "./machine-callers.ts";
import { MachineProcess, type OpenMachine } from "./machine-process.ts";
import { TaskLedger } from "./task-ledger.ts";
import type { TracedState } from "./traced-machine.ts";
import type { TracedTasks } from "./traced-tasks.ts";

/** A replica keeps its number and its installed version when its process is replaced. */
type Replica = { readonly number: number; code: MachineVersion; process: MachineProcess };

const clientsPerReplica = 2;
/** On average, the deploys take this part of the phase with faults, so that the newest version is tested too. */
const deployShare = 0.5;
/** The newest version is called for at least this long, even if faults have delayed its activation. */
const newestMsMin = 1000;
/** The workload chooses so many more calls for the final state, of which the reads are made. */
const finalCalls = 30;

export class MachineApplication {
  private readonly round: Round;
  private readonly plan: Plan;
  private readonly definition: MachineVersion;
  private readonly callers: MachineCallers;
  private readonly tasks: TaskLedger;
  private readonly replicas: Replica[] = [];
  private processes = 0;
  private isDeploying = true;

  constructor(round: Round, plan: Plan, machine: HostedMachine) {
    this.round = round;
    this.plan = plan;
    this.definition = machine.definition;
    this.callers = new MachineCallers(round, plan.seed, machine);
    this.tasks = new TaskLedger(round);
  }

  async run(): Promise<void> {
    const { replicas, round } = this;
    const { clients, parameters } = this.plan.workload;
    const [code] = versionsOf(this.definition);
    if (clients === 0) return;
    for (let number = 1; number <= clients; number++)
      replicas.push({ number, code, process: this.start(code) });
    await Promise.all([
      this.deploy(),
      ...replicas.map((replica) => this.serve(replica)),
      ...(parameters["crashes"] === true ? replicas.map((replica) => this.crashAtTimes(replica)) : []),
    ]);
    await round.healed;
    await this.finishTasks();
    await this.checkFinalState();
  }

  private get isBusy(): boolean {
    return this.round.isActive || this.isDeploying;
  }

  private start(code: MachineVersion): MachineProcess {
    return new MachineProcess(this.round, `r${++this.processes}`, code, this.tasks);
  }

  /** Does work on a replica's open machine, and begins again in the next process whenever one ends first. */
  private async onReplica(
    replica: Replica,
    work: (process: MachineProcess, open: OpenMachine) => Promise<unknown>,
  ): Promise<void> {
    for (; ; await this.round.sleep(50)) {
      const { process } = replica;
      if (process.isEnding) continue;
      await process.untilEnd(process.opened.then((open) => work(process, open)));
      if (!process.isEnding) return;
    }
  }

  private serve(replica: Replica): Promise<void> {
    const thinkMs = Math.max(1, this.plan.workload.thinkMs);
    const callOften = async (client: number, process: MachineProcess, open: OpenMachine): Promise<void> => {
      for (;;) {
        await process.sleep(this.round.random.between(1, 2 * thinkMs));
        if (!this.isBusy || process.isEnding) return;
        await this.callers.call(client, process, open);
      }
    };
    const first = (replica.number - 1) * clientsPerReplica + 1;
    return this.onReplica(replica, (process, open) =>
      Promise.all(Array.from({ length: clientsPerReplica }, (_, at) => callOften(first + at, process, open))),
    );
  }

  private async crashAtTimes(replica: Replica): Promise<void> {
    const { round } = this;
    for (;;) {
      await round.think(round.random.between(200, 6000));
      if (!round.isActive) return;
      const { process } = replica;
      process.crash();
      await round.think(round.random.below(500));
      if (replica.process === process) replica.process = this.start(replica.code);
    }
  }

  private async deploy(): Promise<void> {
    const { round, replicas } = this;
    const later = versionsOf(this.definition).slice(1);
    const stepMsMax = Math.ceil((2 * deployShare * round.activeMs) / (later.length * (replicas.length + 1)));
    const waitForStep = (): Promise<void> => round.think(round.random.between(1, stepMsMax));
    for (const code of later) {
      // An empty store would start at the new version, without a migration.
      await this.onReplica(round.random.pick(replicas), waitForStep);
      for (const replica of replicas) {
        const { process } = replica;
        replica.code = code;
        await process.shutDown();
        if (replica.process === process) replica.process = this.start(code);
        await waitForStep();
      }
      await this.onReplica(round.random.pick(replicas), (process, open) => this.activate(process, open));
    }
    if (later.length > 0) await round.sleep(newestMsMin);
    this.isDeploying = false;
  }

  private async activate(process: MachineProcess, open: OpenMachine): Promise<void> {
    for (await process.sleep(0); ; await process.sleep(200)) {
      const outcome = await process.attempt("the activation", open.activate());
      if (outcome.kind === "ok") break;
      // Without a cause, the record of an older process is in the way until it expires.
      const { code, cause, message } = outcome.error;
      if (code === "version-inactive" && cause !== undefined) this.round.fail("D9", message);
    }
    process.note(`has activated version ${process.code.version}`);
    this.round.mark("activation");
  }

  /** Moves the clocks to the time of the last timer, and waits for the tasks that are left. It does not wait for those that they leave in turn. */
  private async finishTasks(): Promise<void> {
    const { round, tasks } = this;
    const { process } = round.random.pick(this.replicas);
    const open = await process.opened;
    const read = (): Promise<TracedTasks> => round.insist(() => open.read((state) => state.tasks));
    const left = await read();
    const nowMs = process.wallNowMs();
    const skippedMs = Math.ceil(tasks.dueMsOf(left, nowMs) - nowMs);
    if (skippedMs > 0) round.note(`all clocks advance by ${skippedMs} ms`);
    tasks.skippedMs = Math.max(0, skippedMs);
    await untilHealed(round, "D11", async () => tasks.findWaitingTimer(left, await read()));
    tasks.isFrozen = true;
    const last = await read();
    await untilHealed(round, "D12", async () => tasks.findWaitingEffect(last));
  }

  /** A new process, which has only the store to go by, must have the same state as those that have followed the log. */
  private async checkFinalState(): Promise<void> {
    const { round, callers } = this;
    const newcomer = this.start(this.definition);
    const processes = [newcomer, ...this.replicas.map(({ process }) => process)];
    const readState = async ({ name, opened }: MachineProcess): Promise<TracedState> => {
      const open = await opened;
      const state = await round.insist(() => open.read((whole) => whole));
      callers.ledger.check(name, state.tokens, callers.ledger.count);
      return state;
    };
    let states: readonly TracedState[];
    // A command whose call has failed may still take effect between two of these reads.
    do states = await Promise.all(processes.map(readState));
    while (new Set(states.map(({ tokens }) => tokens.length)).size > 1);
    this.tasks.check((states[0] as TracedState).tasks);
    const other = processes.find((_, at) => !isDeepStrictEqual(states[at], states[0]));
    if (other !== undefined)
      round.fail("D8", `${other.name} and ${newcomer.name} have different states after the same commands`);
    for (let calls = 0; calls < finalCalls; calls++)
      await callers.callIfRead(1, newcomer, await newcomer.opened);
  }
}

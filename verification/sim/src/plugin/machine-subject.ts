/**
 * A custom state machine as the subject of a run.
 */

import { type MachineOutcome, MachineRunner } from "@quorate/machine";
import { OutcomeReporter, VersionSwitch } from "@quorate/machine-member";
import { assembleMember, type Member, type SourcedEvent, type StateMachine } from "@quorate/member";
import { ChurnClient } from "../clients/maintenance-clients.ts";
import {
  type ResultProblem,
  type RunSubject,
  type RunWorkload,
  type SearchResult,
  searchCalls,
  type User,
} from "../clients/workload.ts";
import type { Plan, WorkloadPlan } from "../plan/plan.ts";
import { ScenarioError } from "../scenario/field-schemas.ts";
import type { Scenario } from "../scenario/scenario.ts";
import type { World } from "../world/world.ts";
import { rejectClusterHost } from "./cluster-host.ts";
import { historyOf, ModelOrder } from "./model-check.ts";
import { operationBurst, operationClient } from "./operation-clients.ts";
import { type OperationCall, OperationLedger } from "./operation-ledger.ts";
import type { SimulatedMachine, SimulatedWorkload } from "./simulated-machine.ts";
import { TestedMachine } from "./tested-machine.ts";
import { createRunner, RollingDeploy } from "./typed-machine.ts";

/** The workload kind of plans for a custom state machine. */
const machineWorkloadKind = "machine";

/** Makes what one run is about, for plans with a workload of this kind. */
export function makeMachineSubject(
  definition: SimulatedMachine,
  workload: SimulatedWorkload,
  kind = machineWorkloadKind,
): RunSubject {
  const tested = new WeakMap<object, TestedMachine>();
  const testedOf = (member: object): TestedMachine => {
    const machine = tested.get(member);
    if (machine === undefined) throw new TypeError("this member runs a different state machine");
    return machine;
  };
  const deploy = definition.typed === undefined ? null : new RollingDeploy(definition.typed);
  return {
    async start(settings, { see, monotonicNowMs, ...seams }) {
      const { wallNow, random } = seams;
      const next32 = (): number => random.below(0x1_0000_0000);
      const code = deploy?.codeOf(settings.name);
      const deployed = code === undefined ? definition : { ...definition, create: () => createRunner(code) };
      const machine = new TestedMachine(deployed, see, { wallNowMs: wallNow, monotonicNowMs, next32 });
      const onEvent = (sourced: SourcedEvent): void => {
        settings.onEvent?.(sourced);
        const { source, event } = sourced;
        if (source === "member" && event.kind === "snapshot-restored") machine.restoredAt(event.index);
      };
      const { stateMachine } = machine;
      const member = await assembleMember({ ...settings, stateMachine, onEvent }, seams);
      tested.set(member, machine);
      if (machine.machine instanceof MachineRunner) {
        new VersionSwitch(member as Member<MachineOutcome>, machine.machine, seams.clock).start();
        void new OutcomeReporter(member, machine.machine, seams.clock).begin();
      }
      return { member, storeMember: null };
    },
    makeWorkload(world, plan) {
      if (plan.kind !== kind)
        throw new RangeError(`a custom state machine has no workload of kind ${plan.kind}`);
      const operations = new OperationWorkload(world, plan, {
        definition,
        workload,
        codec: definition.create(),
        testedOf,
      });
      if (deploy !== null) operations.users.push(deploy.user(world));
      return operations;
    },
    // Goes through the log and needs no command of the workload.
    probe: async ({ member }, _name, _nowUs, timeoutMs) => {
      await member.openSession({ timeoutMs });
      await member.read(() => undefined, { timeoutMs });
      return true;
    },
  };
}

/** What a plan may say about it. */
type OperationParameters = {
  readonly timeoutMs?: number;
  readonly sessionsPercent?: number;
  readonly bursts?: number;
  readonly churns?: boolean;
};

/** What it is made of. */
type OperationWorkloadDeps = {
  readonly definition: SimulatedMachine;
  readonly workload: SimulatedWorkload;
  /** Knows how results are encoded. */
  readonly codec: StateMachine;
  /** The machine of a member. */
  readonly testedOf: (member: object) => TestedMachine;
};

const searchStepsMax = 1_000_000;

/** The clients of a custom state machine in a run, and the check of their results against its model. */
class OperationWorkload implements RunWorkload {
  search: SearchResult = "not searched";
  private readonly world: World;
  private readonly definition: SimulatedMachine;
  private readonly ledger: OperationLedger;
  private readonly order = new ModelOrder();
  readonly users: User[] = [];

  constructor(world: World, plan: WorkloadPlan, parts: OperationWorkloadDeps) {
    const { definition, codec, testedOf } = parts;
    this.world = world;
    this.definition = definition;
    this.ledger = new OperationLedger(world.settings.leaseReads ?? false, codec, testedOf);
    const {
      timeoutMs = 2000,
      sessionsPercent = 30,
      bursts = 0,
      churns = false,
    } = plan.parameters as OperationParameters;
    const workload = this.named(parts.workload);
    const load = { workload, thinkUs: plan.thinkMs * 1000, timeoutMs, sessionsPercent };
    for (let number = 1; number <= plan.clients; number++)
      this.users.push(operationClient(world, number, load, this.ledger));
    for (let number = 1; number <= bursts; number++)
      this.users.push(operationBurst(world, number, workload, this.ledger));
    if (churns) this.users.push(new ChurnClient(world));
    world.witness.subscribe(this.ledger.take, ["machine-result"]);
    if (definition.model !== undefined) world.witness.subscribe(this.order.take, ["machine-result"]);
  }

  /** The workload, told on to the order which bytes are which input. */
  private named(workload: SimulatedWorkload): SimulatedWorkload {
    if (this.definition.model === undefined) return workload;
    return {
      next: (turn) => {
        const call = workload.next(turn);
        if ("command" in call) this.order.name(call.command, call.input);
        return call;
      },
    };
  }

  get calls(): readonly OperationCall[] {
    return this.ledger.calls;
  }

  check(searches: boolean): ResultProblem | null {
    const { model } = this.definition;
    if (model === undefined) return null;
    const found = this.order.check(model, this.calls);
    if (found !== null || !searches) return found;
    const { search, contradiction } = searchCalls(model, historyOf(this.calls), searchStepsMax);
    this.search = search;
    if (contradiction === null) return null;
    const text = `${contradiction} by the model ${model.name}`;
    return { invariant: "linearizability", atUs: this.world.time.nowUs, text };
  }
}

// --- plans and scenarios: as they are for the store, with another workload

/** Parameters of the store's workload that are about the cluster, so that they make sense here too. */
const kept: ReadonlySet<string> = new Set([
  "bursts",
  "churns",
  "custom",
  "lullMs",
  "timeoutMs",
  "sessionsPercent",
]);

/** Converts a store plan for a custom state machine, with the same faults at the same times. */
export function planOfMachine(plan: Plan): Plan {
  return { ...plan, workload: workloadOfMachine(plan.workload) };
}

function workloadOfMachine(workload: WorkloadPlan): WorkloadPlan {
  const parameters = Object.fromEntries(
    Object.entries(workload.parameters).filter(([name]) => kept.has(name)),
  );
  return { ...workload, kind: machineWorkloadKind, keys: 1, parameters };
}

/** A scenario, without what it expects of the store. */
export function scenarioOfMachine(scenario: Scenario): Scenario {
  const { plan, expect } = scenario;
  rejectClusterHost(plan);
  const happened = expect.happened.filter((mark) => !mark.startsWith("store "));
  return { ...scenario, plan: planOfMachine(plan), expect: { ...expect, happened } };
}

/** A scenario for the store. @throws ScenarioError if it is one of a machine that is not there */
export function scenarioOfStore(scenario: Scenario): Scenario {
  const { kind } = scenario.plan.workload;
  rejectClusterHost(scenario.plan);
  if (kind === "stack" || kind === "typed")
    throw new ScenarioError(
      "workload.kind",
      kind,
      `a ${kind === "stack" ? "whole-stack" : "typed-machine"} scenario runs only with quorate sim --scenario, without plugins`,
    );
  if (kind !== machineWorkloadKind) return scenario;
  throw new ScenarioError(
    "workload.kind",
    kind,
    "this scenario uses a custom state machine; name its module with --state-machine FILE",
  );
}

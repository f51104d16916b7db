/**
 * One whole-stack run in virtual time, from a plan to a verdict.
 */

import { errorStack } from "@quorate/foundation";
import type { ListenToProcess, Plan, RunReport, RunVerdict } from "@quorate/sim";
import { FaultDriver, pickInRotation, type World } from "@quorate/sim";
import { encryptionOperator } from "../operators/encryption/encryption.ts";
import { featuresOf, workloadsOf } from "../plan.ts";
import { ClusterRun, type RoundFaults, RunAborted } from "../run/cluster-run.ts";
import { withOverlaps } from "../run/overlaps.ts";
import { type Recorder, undecidedMark, type Workload } from "../run/round.ts";
import { operatorPercents, runKinds } from "../run-kinds.ts";
import { applicationFaults } from "./application-faults.ts";
import { SimulatedTestbed } from "./simulated-testbed.ts";

/** Receives the trace of a run: the workloads' notes and the servers' log lines. It must not affect the run. */
export type Trace = (atMs: number, source: string, text: string) => void;

/** Takes the place of the servers and their workloads. */
export type Driver = {
  drive(testbed: SimulatedTestbed, faults: RoundFaults): Promise<void>;
};

/** The rounds' own limits end every run long before this. */
const runUsMax = 3_600_000_000;

export class StackSimulation {
  readonly world: World;
  private readonly plan: Plan;
  private readonly testbed: SimulatedTestbed;
  private readonly recorder: Recorder;
  private readonly faults: FaultDriver;
  private readonly marks = new Map<string, number>();
  private readonly calls = { ok: 0, refused: 0, unknown: 0 };
  private readonly workloads: readonly Workload[] | null;
  private readonly driver: Driver | null;
  private verdict: RunVerdict | null = null;

  /** `workloads` replace those that the plan names. @throws RangeError for a plan that names an unknown workload or fault */
  constructor(
    plan: Plan,
    trace: Trace | null = null,
    listen: ListenToProcess | null = null,
    workloads: readonly Workload[] | null = null,
    driver: Driver | null = null,
  ) {
    this.driver = driver;
    this.plan = plan;
    this.workloads = workloads;
    const log =
      trace === null
        ? null
        : (source: string, text: string) => trace(this.world.time.nowUs / 1000, source, text);
    this.recorder = {
      violation: (invariant, text) => {
        this.verdict ??= { kind: "violation", invariant, node: "", atUs: this.world.time.nowUs, text };
      },
      note: (source, text) => {
        const { witness, time } = this.world;
        witness.hash.number(time.nowUs);
        witness.hash.text(text);
        if (source !== "") log?.(source, text);
      },
      mark: (name) => void this.marks.set(name, (this.marks.get(name) ?? 0) + 1),
      call: (outcome) => {
        this.calls[outcome]++;
        this.world.witness.hash.number(this.world.time.nowUs);
      },
    };
    this.testbed = new SimulatedTestbed(plan, this.recorder, log, listen);
    this.world = this.testbed.world;
    this.faults = new FaultDriver(this.world, applicationFaults(this.testbed));
  }

  async run(): Promise<RunReport> {
    const { time } = this.world;
    this.testbed.clock.setTimer(() => {
      this.drive().then(
        () => (this.verdict ??= { kind: "pass" }),
        (error: unknown) => {
          if (error instanceof RunAborted) return;
          const text = errorStack(error);
          this.verdict ??= { kind: "crash", node: "", atUs: time.nowUs, text };
        },
      );
    }, 0);
    try {
      await time.run(runUsMax, () => this.verdict !== null);
    } finally {
      time.end();
      this.testbed.tcp.end();
    }
    return this.report(this.verdict ?? { kind: "unknown", text: "the run did not end" });
  }

  report(verdict: RunVerdict): RunReport {
    const { world, calls } = this;
    return {
      verdict,
      hash: world.witness.hash.value,
      virtualUs: world.time.nowUs,
      injected: this.faults.injected,
      coverage: withOverlaps(this.marks),
      figures: {
        entries: world.time.steps,
        observations: world.witness.count,
        calls: calls.ok + calls.refused + calls.unknown,
        answered: calls.ok,
        unknown: calls.unknown,
        search: this.marks.has(undecidedMark) ? "not finished" : "not searched",
        unansweredMs: null,
        faults: this.faults.injected.length,
        committed: Math.max(0, ...[...world.machines.values()].map(({ member }) => member?.commitIndex ?? 0)),
        envelopes: this.testbed.tcp.writes,
        liveness: verdict.kind === "pass" ? "asked" : "not reached",
      },
    };
  }

  private async drive(): Promise<void> {
    const { plan, testbed, recorder, faults, world } = this;
    const roundFaults = { begin: () => faults.start(testbed.clock.now()), end: () => faults.end() };
    if (this.driver !== null) return this.driver.drive(testbed, roundFaults);
    const context = {
      testbed,
      recorder,
      features: featuresOf(plan),
      streams: world.streams,
      memory: new Map(),
      isCombined: plan.workload.parameters["combined"] === true,
      injectsNoSpace: plan.faults.some((fault) => fault.kind === "io-fault" && fault.errno === "ENOSPC"),
      phase: pickInRotation(plan.seed, runKinds).phase,
    };
    const workloads = this.workloads ?? workloadsOf(plan);
    if (!workloads.includes(encryptionOperator)) await encryptionOperator.prepare?.(context);
    const run = new ClusterRun(context, workloads);
    await run.start(testbed.machines.slice(0, plan.members));
    const isRolledBack = await run.round(plan.safetyMs, roundFaults);
    if (!isRolledBack) return;
    // The rollback has suspended the checks of these operators.
    const rechecked = new Set(["auth", "encryption", "backups", "archive"]);
    const again = workloads.filter(
      ({ name }) => !context.isCombined || !(name in operatorPercents) || rechecked.has(name),
    );
    await run.round(plan.safetyMs / 4, { begin: () => undefined, end: () => undefined }, again);
  }
}

/**
 * One run: the safety phase with its faults, the liveness phase, and the verdict.
 */

import { resolveTiming } from "@quorate/member";
import { storeSubject } from "../clients/store-subject.ts";
import type { CallFate, RunSubject, RunWorkload, SearchResult, User } from "../clients/workload.ts";
import { type CustomFaults, FaultDriver } from "../faults/fault-driver.ts";
import type { MakeChecker } from "../invariants/checker.ts";
import type { Verdict } from "../invariants/verdict.ts";
import { Coverage, type CoverageCounts } from "../observe/coverage.ts";
import type { Observation } from "../observe/observation.ts";
import { driftPpmOf, type Owed, owedBy } from "../plan/contract.ts";
import type { Plan } from "../plan/plan.ts";
import { type CustomUser, type MakeCustomUser, makeCustomUsers } from "../plugin/plugin.ts";
import { makeRegistrySubject } from "../registry/registry-subject.ts";
import type { ListenToProcess } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { LivenessPhase } from "./liveness.ts";
import { Referee } from "./referee.ts";

/** Options of a run, such as its checkers and custom faults. */
export type RunOptions = {
  readonly checkers: readonly MakeChecker[];
  /**
   * Whether histories get a full linearizability search, in addition to the comparison with the committed order. Default:
   * one seed in 15.
   */
  readonly searches?: boolean;
  /** Faults that plans may name. */
  readonly customFaults?: CustomFaults;
  /** Custom clients that plans may name in addition to the workload's. */
  readonly customUsers?: Readonly<Record<string, MakeCustomUser>>;
  /** The subject of the run. Default: the store, or the registry if the plan has a registry workload. */
  readonly makeSubject?: () => RunSubject;
  /** Receives the members' events, as their loggers do. Default: none. It does not affect the run. */
  readonly listen?: (plan: Plan) => ListenToProcess;
};

/** The result of a run. */
export type RunReport = {
  readonly verdict: Verdict;
  /** The hash of all observations, in order. */
  readonly hash: number;
  readonly virtualUs: number;
  readonly figures: RunStatistics;
  /** The IDs of the plan's faults that hit a target. */
  readonly injected: readonly string[];
  /** How often each kind of event occurred. */
  readonly coverage: CoverageCounts;
};

/** Statistics of a run. */
export type RunStatistics = {
  readonly entries: number;
  readonly observations: number;
  readonly calls: number;
  readonly answered: number;
  readonly unknown: number;
  readonly search: SearchResult;
  /** The longest time in the safety phase without a response to any command, counted from the first response. */
  readonly unansweredMs: number | null;
  readonly faults: number;
  readonly committed: number;
  readonly envelopes: number;
  /** Whether the liveness phase ran. `impossible`: too much was permanently lost for any majority to recover. */
  readonly liveness: "not reached" | "impossible" | "asked";
};

/** One seed in this many is searched. It is odd, because every second seed of a campaign is a whole-stack run. */
const searchedSeeds = 15;

export class Simulation {
  readonly world: World;
  readonly referee: Referee;
  private readonly plan: Plan;
  private readonly options: RunOptions;
  private readonly owed: Owed;
  private readonly coverage: Coverage;
  private readonly gap: ResponseGap;
  private readonly workload: RunWorkload;
  private readonly customUsers: readonly CustomUser[];
  /** The number of virtual time entries at which the healed members were last checked for stability. */
  private restSteps = -1;
  readonly faults: FaultDriver;
  private phase: "new" | "safety" | "liveness" = "new";
  private liveness: RunStatistics["liveness"] = "not reached";
  /** Null until everything was healed. */
  private healed: { readonly phase: LivenessPhase; readonly untilUs: number } | null = null;

  constructor(plan: Plan, options: RunOptions) {
    this.plan = plan;
    this.options = options;
    const subject = options.makeSubject?.() ?? subjectOf(plan);
    this.world = new World(plan, subject, options.listen?.(plan) ?? null);
    this.gap = new ResponseGap(plan.safetyMs * 1000);
    this.faults = new FaultDriver(this.world, { ...subject.faults, ...options.customFaults });
    this.owed = owedBy(plan);
    this.referee = new Referee(options.checkers, this.world.ghost, {
      nameOf: (node) => this.world.nameOf(node),
      owed: this.owed,
    });
    this.world.witness.subscribe(this.referee.take);
    this.coverage = new Coverage(this.world.witness);
    this.world.witness.subscribe(this.gap.take, ["command-answered"]);
    this.workload = subject.makeWorkload(this.world, plan.workload);
    this.customUsers = makeCustomUsers(this.world, plan.workload, options.customUsers);
  }

  /** Runs it. */
  async run(): Promise<RunReport> {
    const verdict = await this.advance(Number.POSITIVE_INFINITY).finally(() => this.world.time.end());
    return this.report(verdict as Verdict);
  }

  /**
   * Runs until `untilUs` of virtual time; null: the run is not finished. The step sizes do not affect the run. Anything
   * done between steps through {@link faults} is part of it.
   */
  async advance(untilUs: number): Promise<Verdict | null> {
    if (this.phase === "new") this.begin();
    if (this.phase === "safety") {
      const { world, referee } = this;
      const endUs = this.plan.safetyMs * 1000;
      await world.time.run(Math.min(untilUs, endUs), () => referee.verdict !== null);
      if (referee.verdict !== null) return referee.verdict;
      if (untilUs < endUs) return null;
      this.heal();
    }
    return this.healed === null ? this.checkResults() : await this.rest(this.healed, untilUs);
  }

  private get users(): readonly User[] {
    return [...this.workload.users, ...this.customUsers];
  }

  /** What happened so far, under a verdict. */
  report(verdict: Verdict): RunReport {
    const { world, workload } = this;
    const countOf = (fate: CallFate): number => workload.calls.filter((call) => call.fate === fate).length;
    return {
      verdict,
      hash: world.witness.hash.value,
      virtualUs: world.time.nowUs,
      figures: {
        entries: world.time.steps,
        observations: world.witness.count,
        calls: workload.calls.length,
        answered: countOf("answered"),
        unknown: countOf("unknown"),
        search: workload.search,
        unansweredMs: this.gap.longestMs(world.time.nowUs),
        faults: this.faults.injected.length,
        committed: world.ghost.lastCommitted,
        envelopes: world.network.sent,
        liveness: this.liveness,
      },
      injected: this.faults.injected,
      coverage: new Map([...this.coverage.counts, ...world.situations.counts]),
    };
  }

  private begin(): void {
    const { world, plan } = this;
    this.phase = "safety";
    const leaseReads = world.settings.leaseReads ?? false;
    const { sessionsMax } = world;
    const timing = resolveTiming(world.settings.profile ?? "default", world.settings.timing);
    world.witness.see(0, { kind: "setup", leaseReads, driftPpm: driftPpmOf(plan), sessionsMax, timing });
    world.start();
    this.faults.start();
    for (const user of this.users) user.start();
  }

  private heal(): void {
    const { world, plan } = this;
    this.phase = "liveness";
    this.faults.end();
    for (const user of this.users) user.stop();
    const phase = new LivenessPhase(world);
    this.liveness = phase.begin() ? "asked" : "impossible";
    if (this.liveness === "asked")
      this.healed = { phase, untilUs: world.time.nowUs + plan.livenessMs * 1000 };
  }

  private async rest(
    { phase, untilUs: endUs }: NonNullable<Simulation["healed"]>,
    untilUs: number,
  ): Promise<Verdict | null> {
    const { world, referee } = this;
    // Asked after entries only: where a step ends is no moment of the run.
    let steps = this.restSteps;
    const isOver = (): boolean => {
      if (world.time.steps === steps) return false;
      steps = world.time.steps;
      return referee.verdict !== null || phase.isDone;
    };
    const isDone = await world.time.run(Math.min(untilUs, endUs), isOver);
    this.restSteps = steps;
    if (!isDone && untilUs < endUs) return null;
    if (!isDone && phase.isOutvoted) {
      this.liveness = "impossible";
      world.witness.see(0, { kind: "liveness-impossible" });
      return this.checkResults();
    }
    world.witness.see(0, { kind: "liveness-ended", awaitingVote: phase.awaitingVote });
    if (referee.verdict !== null) return referee.verdict;
    return !isDone && this.owed.rest ? phase.findings() : this.checkResults();
  }

  private checkResults(): Verdict {
    if (!this.owed.answers) return { kind: "pass" };
    const searches = this.options.searches ?? this.plan.seed % searchedSeeds === 0;
    const problem = this.workload.check(searches);
    if (problem !== null) return { kind: "violation", node: "", ...problem };
    for (const user of this.customUsers) {
      const found = user.check?.() ?? null;
      if (found !== null) return { kind: "violation", node: "", ...found, atUs: this.world.time.nowUs };
    }
    return { kind: "pass" };
  }
}

function subjectOf({ workload }: Plan): RunSubject {
  return workload.kind === "registry" ? makeRegistrySubject() : storeSubject;
}

/**
 * Measures the longest gap between responses to commands, from the first response on: the outage that clients see during an
 * election, a partition or a stall.
 */
class ResponseGap {
  private readonly untilUs: number;
  private lastUs: number | null = null;
  private longestUs = 0;

  constructor(untilUs: number) {
    this.untilUs = untilUs;
  }

  /** Takes an observation. */
  readonly take = (observation: Observation): void => {
    if (observation.kind !== "command-answered" || observation.fate !== "answered") return;
    this.note(observation.atUs);
  };

  /** The longest time without an answer by `nowUs`, in milliseconds; null: there never was one. */
  longestMs(nowUs: number): number | null {
    if (this.lastUs === null) return null;
    const sinceUs = Math.min(nowUs, this.untilUs) - this.lastUs;
    return Math.max(this.longestUs, sinceUs) / 1000;
  }

  private note(atUs: number): void {
    if (atUs > this.untilUs) return;
    if (this.lastUs !== null) this.longestUs = Math.max(this.longestUs, atUs - this.lastUs);
    this.lastUs = atUs;
  }
}

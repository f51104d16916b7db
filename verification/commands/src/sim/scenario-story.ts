/**
 * The account of a scenario's run for people. It goes to standard error, because programs parse standard output.
 */

import { shellWord } from "@quorate/foundation";
import {
  describeVerdict,
  type Experiment,
  type Plan,
  type RunReport,
  type Scenario,
  type World,
} from "@quorate/sim";
import { RunTimeline } from "./run-timeline.ts";
import { isReadOnce, otherView, programName } from "./run-views.ts";
import { moduleFlags, type SimOptions } from "./sim-options.ts";

/** The invariants that the account names, in plainer words than their titles. */
const mainInvariants: Readonly<Record<string, string>> = {
  S1: "each term has at most one leader",
  S5: "all members apply the same entries",
  S12: "no committed entry is lost",
  R1: "a linearizable read is never stale",
  K1: "a write takes effect at most once",
  D1: "the state machine is deterministic",
  D2: "snapshots hold the whole state",
  G1: "all members agree on the registry after the faults",
  G2: "a removed instance stays removed",
  G3: "a live instance can be discovered",
  V3: "the cluster serves again after the faults",
};

/** Follows one run of a scenario. */
export class ScenarioStory {
  private readonly scenario: Scenario;
  private readonly experiment: Experiment;
  private timeline: RunTimeline | null = null;
  private isChecked: (invariant: string) => boolean = () => false;

  constructor(scenario: Scenario, experiment: Experiment) {
    this.scenario = scenario;
    this.experiment = experiment;
  }

  /** The option `observe` of the run. */
  readonly observe = (world: World, isChecked: (invariant: string) => boolean): void => {
    this.timeline = new RunTimeline(world, this.scenario.plan);
    this.isChecked = isChecked;
  };

  /** The account of the finished run. */
  lines(report: RunReport): readonly string[] {
    const { description, plan } = this.scenario;
    const { committed, calls, answered } = report.figures;
    return [
      ...(description === "" ? [] : [description, ""]),
      `Timeline of ${plan.members} ${plan.members === 1 ? "member" : "members"}, in virtual time:`,
      ...(this.timeline?.lines ?? []),
      ...(report.verdict.kind === "pass" ? [] : [`The run stopped: ${describeVerdict(report.verdict)}`]),
      "",
      ...(committed === 0 ? [] : [`Committed: ${committed} log entries.`]),
      ...(calls === 0 ? [] : [`Client calls: ${answered} of ${calls} got a result.`]),
      ...this.checks(report),
    ];
  }

  private checks({ figures }: RunReport): readonly string[] {
    const { kind } = this.scenario.plan.workload;
    if (kind === "stack") return ["Checked: the invariants of the run's workloads."];
    const all = this.experiment.run.checkers.map((make) => make().id);
    const isRelevant = (id: string): boolean => !(kind === "registry" ? /^[RK]/ : /^G/).test(id);
    const waived = all.filter((id) => isRelevant(id) && !this.isChecked(id));
    const named = Object.entries(mainInvariants).filter(
      ([id]) =>
        all.includes(id) &&
        isRelevant(id) &&
        this.isChecked(id) &&
        // With lease reads, R3 decides whether a read is stale.
        (id !== "R1" || this.isChecked("R3")) &&
        (id !== "V3" || figures.liveness === "asked"),
    );
    const title = (id: string): string => `${id} (${this.experiment.titles.get(id)})`;
    return [
      "Checked, among others:",
      ...named.map(([id, text]) => `  ${id.padEnd(5)}${text}`),
      ...(waived.length === 0
        ? []
        : [
            waived.length <= 3
              ? `Not checked in this scenario: ${waived.map(title).join(", ")}`
              : `Not checked in this scenario: ${waived.length} invariants that its faults may break`,
          ]),
    ];
  }
}

/** How to see more of the first run of `source`. */
export function nextStep(source: string, plan: Plan, options: SimOptions, count: number): readonly string[] {
  if (isReadOnce(source)) return ["To see more of this run, save the scenario as a file, and run that file."];
  const sim = `${programName()} sim`;
  const again = `${sim} --scenario ${shellWord(source)}${moduleFlags(options)}`;
  const view = otherView(plan, options);
  if (view?.flags === "--trace")
    return options.trace === true ? [] : ["To see what its users and servers did:", `  ${again} --trace`];
  if (view !== null)
    return options.report === undefined ? ["To see it as a chart:", `  ${again} ${view.flags}`] : [];
  // --open takes a number for a seed.
  const word = shellWord(/^\d+$/.test(source) ? `./${source}` : source);
  return [
    `To step through ${count === 1 ? "this" : "the first"} run in the playground:`,
    `  ${sim} --open ${word}`,
  ];
}

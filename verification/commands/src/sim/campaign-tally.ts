/**
 * The running totals of a campaign, and their summary lines.
 */

import {
  type CampaignRun,
  type FinalVerdict,
  isPairMark,
  type Pair,
  pairMark,
  type RunRecord,
} from "@quorate/sim";

const minuteUs = 60_000_000;

export class CampaignTally {
  runs = 0;
  failed = 0;
  private virtualUs = 0;
  /** Runs in which a checker used up its work budget. */
  private undecided = 0;
  /** The failed runs by verdict. */
  readonly verdicts = new Map<FinalVerdict["kind"], number>();
  private readonly contracts = new Map<string, number>();
  private readonly flavours = new Map<string, number>();
  /** How often each event occurred. */
  readonly marks = new Map<string, number>();
  private readonly expected: readonly string[];
  private readonly pairs: readonly Pair[];

  /** `expected`: the events that should occur; `pairs`: member states, and the events that can occur in each. */
  constructor(expected: readonly string[], pairs: readonly Pair[]) {
    this.expected = expected;
    this.pairs = pairs;
  }

  /** Adds a run. */
  add({ plan, report }: CampaignRun, { flavour, verdict }: RunRecord): void {
    this.runs++;
    if (report.figures.search === "not finished") this.undecided++;
    this.virtualUs += report.virtualUs;
    for (const [name, count] of report.coverage) raise(this.marks, name, count);
    raise(this.contracts, plan.contract, 1);
    raise(this.flavours, flavour === "" ? "none" : flavour, 1);
    if (verdict.kind === "pass") return;
    this.failed++;
    raise(this.verdicts, verdict.kind, 1);
  }

  /** The campaign's speed, as a phrase. */
  speed(realMs: number): string {
    const times = this.virtualUs / 1000 / realMs;
    const perHour = (this.runs / realMs) * 3_600_000;
    return `${times.toFixed(0)} times real time, ${perHour.toFixed(0)} seeds per hour`;
  }

  /** One line. */
  summary(realMs: number): string {
    const kinds = [...this.verdicts]
      .map(([kind, count]) => `${count} ${kind === "unmet" ? "not as expected" : kind}`)
      .join(", ");
    const verdict =
      this.failed === 0
        ? this.undecided === 0
          ? "all passed"
          : "none failed"
        : `${this.failed} failed (${kinds})`;
    const unknown =
      this.undecided === 0 ? "" : `, ${this.undecided} unknown (a checker used up its work budget)`;
    const minutes = this.virtualUs / minuteUs;
    const virtual =
      minutes < 120 ? `${minutes.toFixed(1)} virtual minutes` : `${(minutes / 60).toFixed(1)} virtual hours`;
    return `${this.runs} ${this.runs === 1 ? "run" : "runs"}, ${verdict}${unknown}; ${virtual} in ${(realMs / 1000).toFixed(1)} s: ${this.speed(realMs)}`;
  }

  /** The kinds of runs and the events in them; with `isFull`, also their counts. */
  details(isFull: boolean): readonly string[] {
    const { expected } = this;
    const missing = expected.filter((name) => !this.marks.has(name));
    const tried = expected.length - missing.length;
    const lines = [`contracts: ${counts(this.contracts)}`, `flavours: ${counts(this.flavours)}`];
    const kinds = [...this.marks.keys()].filter((mark) => !isPairMark(mark)).length;
    const met = this.pairs.filter((pair) => this.marks.has(pairMark(pair))).length;
    if (expected.length > 0)
      lines.push(
        `coverage: ${tried} of ${expected.length} situations, ${kinds} kinds of observations`,
        `pairs: ${met} of ${this.pairs.length} (a member's state, and an event in that state)`,
      );
    if (missing.length > 0) lines.push(`never happened: ${missing.join(", ")}`);
    return isFull ? [...lines, ...this.unmetLines(), ...this.markLines()] : lines;
  }

  /** The pairs that never occurred, one line per state. */
  private unmetLines(): readonly string[] {
    const unmet = Map.groupBy(
      this.pairs.filter((pair) => !this.marks.has(pairMark(pair))),
      ([state]) => state,
    );
    return [...unmet].map(
      ([state, pairs]) => `never while ${state}: ${pairs.map(([, event]) => event).join(", ")}`,
    );
  }

  /** The count of each event, one per line. */
  markLines(): readonly string[] {
    return [...this.marks]
      .filter(([name]) => !isPairMark(name))
      .sort(([one], [other]) => (one < other ? -1 : 1))
      .map(([name, count]) => `${String(count).padStart(12)}  ${name}`);
  }
}

function raise(counts: Map<string, number>, name: string, by: number): void {
  counts.set(name, (counts.get(name) ?? 0) + by);
}

/** `safe 190, failstop 10`: most first. */
function counts(map: ReadonlyMap<string, number>): string {
  return [...map]
    .sort(([one, many], [other, more]) => more - many || (one < other ? -1 : 1))
    .map(([name, count]) => `${name} ${count}`)
    .join(", ");
}

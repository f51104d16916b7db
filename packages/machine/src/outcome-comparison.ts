/**
 * Finds out whether members that run every command have got the same outcomes. Only the log changes it, so a replay decides as the
 * first run did.
 *
 * Each member keeps a running checksum of its outcomes. A *mark* in the log opens a *round*: every voter logs a *report* of what its
 * checksum was at that entry. A round is confirmed when a majority has reported one checksum, and so is all before it. The digests
 * of a disk machine have rounds of their own.
 *
 * The first mark turns the comparison on. It is proposed once all members can read it, and only then is the comparison stored.
 */

import { mix } from "./effect-checksum.ts";

/** What a round compares. */
export type Topic = "outcomes" | "digests";

/** Stored in logs, as a value. A report names the voters, so that it decides its round without the cluster's configuration. */
export type ComparisonEntry =
  | { readonly kind: "mark"; readonly topic: Topic }
  | {
      readonly kind: "report";
      readonly topic: Topic;
      readonly index: number;
      readonly member: number;
      readonly sum: number;
      readonly voters: readonly number[];
    };

type Report = Extract<ComparisonEntry, { kind: "report" }>;

/** `sum` is that of this state. `reports` has the first one of each member. */
type Round = { readonly index: number; readonly sum: number; readonly reports: Map<number, number> };

/** The open rounds are oldest first. */
type Rounds = { confirmedIndex: number; open: Round[] };

/** Stored in snapshots and commit records, as a value. */
export type ComparisonState = { sum: number; commandIndex: number } & Record<Topic, Rounds>;

/** Older rounds are dropped. The next one that is confirmed covers them. */
const openRoundsMax = 256;

/** This member's state differs from what the log has recorded. */
export class DifferenceError extends Error {
  readonly isMembersTrouble = true;
  override readonly name = "DifferenceError";
}

/** One member's part in the comparison. */
export class OutcomeComparison {
  /** Null until the first mark. A restore replaces it. */
  state: ComparisonState | null = null;
  /** Null in a rescue, where an operator has chosen this state, so that no difference counts. */
  self: number | null = null;
  /** Called after each command, and with true after a mark or a report. */
  onChange: (isEntry: boolean) => void = () => undefined;

  /** Adds the checksum of what the command at `index` has done. */
  add(index: number, sum: number): void {
    const { state } = this;
    if (state !== null) {
      state.sum = mix(state.sum, sum);
      state.commandIndex = index;
    }
    this.onChange(false);
  }

  /** Applies the entry at `index`. Without a `digest`, this member abstains from a round of digests. @throws DifferenceError */
  take(entry: ComparisonEntry, index: number, digest?: number): void {
    const state = (this.state ??= {
      sum: 0,
      commandIndex: 0,
      outcomes: { confirmedIndex: index, open: [] },
      digests: { confirmedIndex: 0, open: [] },
    });
    const rounds = state[entry.topic];
    const sum = entry.topic === "outcomes" ? state.sum : digest;
    if (entry.kind === "report") this.count(rounds, entry);
    else if (sum !== undefined && this.needsMark(entry.topic))
      rounds.open = [...rounds.open.slice(1 - openRoundsMax), { index, sum, reports: new Map() }];
    this.onChange(true);
  }

  /** Whether a command has run since the last mark. */
  needsMark(topic: Topic): boolean {
    if (this.state === null) return false;
    const { confirmedIndex, open } = this.state[topic];
    return this.state.commandIndex > (open.at(-1)?.index ?? confirmedIndex);
  }

  /** What a voter has to report: its latest round, unless the log has that report and another one would not decide it. */
  dueReport(topic: Topic, member: number, voters: readonly number[]): Report | null {
    const round = this.state?.[topic].open.at(-1);
    if (round === undefined || !voters.includes(member)) return null;
    if (round.reports.has(member) && decide(round, voters) === "open") return null;
    return { kind: "report", topic, index: round.index, member, sum: round.sum, voters };
  }

  /** Describes the entries on which a voter disagrees with this member, while there is no majority; null if there are none. */
  describeDispute(topic: Topic, voters: readonly number[]): string | null {
    const rounds = this.state?.[topic];
    const round = rounds?.open.find(({ sum, reports }) =>
      voters.some((id) => (reports.get(id) ?? sum) !== sum),
    );
    return rounds === undefined || round === undefined ? null : subjectOf(topic, rounds, round);
  }

  private count(rounds: Rounds, { topic, index, member, sum, voters }: Report): void {
    const round = rounds.open.find((one) => one.index === index);
    if (round === undefined) return;
    if (!round.reports.has(member)) round.reports.set(member, sum);
    const decision = decide(round, voters);
    // An earlier process of this member may have reported another checksum. The majority decides which one was right.
    if (decision === "open") return;
    if (decision !== round.sum && this.self !== null) {
      const isReplay = (round.reports.get(this.self) ?? round.sum) !== round.sum;
      const problem = isReplay ? "replay" : decision === "split" ? "split" : "minority";
      throw new DifferenceError(`${subjectOf(topic, rounds, round)} ${problems[problem]}`);
    }
    rounds.confirmedIndex = index;
    rounds.open = rounds.open.filter((one) => one.index > index);
  }
}

const rescueRemedy =
  "make the commands deterministic, and build a new cluster from one member with rescueMember()";

const problems = {
  replay: `differ from those that this member has logged for them. Its data are kept. If a deploy has changed a command, go back to the former code. Otherwise replace this member with an empty one or, if all members stop, ${rescueRemedy}`,
  minority:
    "differ from those of the majority. This member's data are kept. Give it the code with which the majority has run them; if it stops again, make the commands deterministic, and replace this member with an empty one",
  split: `differ between the voters, and no majority agrees. This member's data are kept. Give all members the same code; if they stop again, ${rescueRemedy}`,
};

function subjectOf(topic: Topic, { confirmedIndex }: Rounds, { index }: Round): string {
  const entries = `the outcomes of entries ${confirmedIndex + 1}–${index}`;
  return topic === "outcomes" ? entries : `${entries}, as the machine's digest shows them,`;
}

/** The checksum of a majority; `split` if there can be none. */
function decide({ reports }: Round, voters: readonly number[]): number | "split" | "open" {
  const sums = voters.flatMap((id) => reports.get(id) ?? []);
  const counts = sums.map((sum) => sums.filter((other) => other === sum).length);
  const most = Math.max(0, ...counts);
  if (2 * most > voters.length) return sums[counts.indexOf(most)] as number;
  return 2 * (most + voters.length - sums.length) > voters.length ? "open" : "split";
}

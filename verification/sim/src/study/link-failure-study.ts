/**
 * The link failure study blocks single directions between members for a few seconds. It records whether the cluster stays
 * available, how many elections it holds, and whether it recovers when the links are restored.
 *
 * The second half of the failure is what counts: every member has detected the failure by then, so the behaviour is the
 * steady state.
 */

import { Role } from "@quorate/raft";
import { Simulation } from "../campaign/simulation.ts";
import type { MakeChecker } from "../invariants/checker.ts";
import type { Verdict } from "../invariants/verdict.ts";
import type { Observation } from "../observe/observation.ts";
import type { Plan } from "../plan/plan.ts";
import { everyLinkSet, type Left, leftBy, sampleLinkSets } from "../scenario/link-subsets.ts";

/** Options of one run. */
type LinkFailureOptions = {
  readonly members: number;
  /** The blocked directions: `a>b`. */
  readonly cut: readonly string[];
  readonly seed: number;
  /** The checkers to run; default none. */
  readonly checkers?: readonly MakeChecker[];
};

/** The result of one link failure. */
type LinkFailure = {
  readonly members: number;
  readonly cut: readonly string[];
  readonly seed: number;
  readonly left: Left;
  /** The leader at the start and at the end of the failure (that of the highest term); empty if there is none. */
  readonly leaders: readonly [before: string, after: string];
  /** Leaders elected in the first and second half of the failure. */
  readonly elections: readonly [number, number];
  /** Term increases in the first and second half of the failure. */
  readonly terms: readonly [number, number];
  /** Entries committed in the second half of the failure. */
  readonly committed: number;
  /** The longest time without a response to a command, in milliseconds. */
  readonly unansweredMs: number;
  /** The verdict of all invariants and of the liveness phase after the links were restored. */
  readonly verdict: Verdict;
};

const cutAtMs = 1500;
const halfMs = 1500;
const cutMs = 2 * halfMs;
const healedMs = 500;

/** The plan of one link failure. */
function linkFailurePlan({ members, cut, seed }: LinkFailureOptions): Plan {
  return {
    format: 1,
    name: `links cut: ${cut.join(", ")}`,
    seed,
    members,
    topology: "mesh",
    latency: { minUs: 200, meanUs: 500 },
    diskUs: { minUs: 500, meanUs: 1500 },
    settings: {},
    workload: {
      kind: "kv",
      clients: 2 * members,
      thinkMs: 100,
      keys: 4,
      parameters: {
        timeoutMs: 400,
        sessionsPercent: 0,
        shares: { get: 10, put: 80, cas: 5, delete: 5, scan: 0 },
      },
    },
    safetyMs: cutAtMs + cutMs + healedMs,
    livenessMs: 60_000,
    contract: "safe",
    faults: [
      {
        id: "cut",
        atMs: cutAtMs,
        durationMs: cutMs,
        selector: { mode: "all" },
        kind: "x-link-cut",
        links: cut,
      },
    ],
  };
}

/** Runs one link failure. The same options give the same result. */
export async function studyLinkFailure(options: LinkFailureOptions): Promise<LinkFailure> {
  const { members, cut, seed } = options;
  const plan = linkFailurePlan(options);
  const simulation = new Simulation(plan, { checkers: options.checkers ?? [], searches: false });
  const watch = new CutWatch();
  simulation.world.witness.subscribe(watch.take);
  const { verdict, figures } = await simulation.run();
  const [first, second] = watch.halves;
  const nameOf = (node: number): string => simulation.world.nameOf(node);
  return {
    members,
    cut,
    seed,
    left: leftBy(members, cut),
    leaders: [nameOf(watch.leaderBefore), nameOf(watch.leaderAfter)],
    elections: [first.elections, second.elections],
    terms: [first.terms, second.terms],
    committed: second.committed,
    unansweredMs: figures.unansweredMs ?? plan.safetyMs,
    verdict,
  };
}

type Half = { elections: number; terms: number; committed: number };

/** Tracks leaders, terms and commits while the links are blocked. */
class CutWatch {
  readonly halves: readonly [Half, Half] = [
    { elections: 0, terms: 0, committed: 0 },
    { elections: 0, terms: 0, committed: 0 },
  ];
  leaderBefore = 0;
  leaderAfter = 0;
  private highestTerm = 0;
  private leaderTerm = 0;
  private committed = 0;

  readonly take = (observation: Observation): void => {
    if (observation.kind !== "raft" || observation.atUs >= (cutAtMs + cutMs) * 1000) return;
    const { atUs, node, event } = observation;
    const isCut = atUs >= cutAtMs * 1000;
    const half = this.halves[atUs < (cutAtMs + halfMs) * 1000 ? 0 : 1];
    if (event.term > this.highestTerm) {
      if (isCut) half.terms += event.term - this.highestTerm;
      this.highestTerm = event.term;
    }
    if (event.kind === "role-changed" && event.role === Role.leader) {
      if (isCut) half.elections++;
      if (event.term > this.leaderTerm) this.noteLeader(node, event.term, isCut);
    } else if (event.kind === "commit-advanced" && event.commit > this.committed) {
      if (isCut) half.committed += event.commit - this.committed;
      this.committed = event.commit;
    }
  };

  private noteLeader(node: number, term: number, isCut: boolean): void {
    this.leaderTerm = term;
    this.leaderAfter = node;
    if (!isCut) this.leaderBefore = node;
  }
}

// --- the report

/** The runs that the report covers. */
type LinkFailureReportOptions = {
  /** The seeds for each link set of three members. They vary the leader and the timing of messages. */
  readonly seeds: readonly number[];
  /** The number of random link sets of five members, and of additional sets that leave only a hub. */
  readonly drawn: number;
  readonly hubs: number;
};

/** The report, in Markdown. The same options give the same report. */
export async function linkFailureReport({ seeds, drawn, hubs }: LinkFailureReportOptions): Promise<string> {
  const ofThree: LinkFailure[] = [];
  for (const seed of seeds)
    for (const cut of everyLinkSet(3)) ofThree.push(await studyLinkFailure({ members: 3, cut, seed }));
  const ofFive: LinkFailure[] = [];
  for (const cut of [...distinct(5, drawn, null), ...distinct(5, hubs, "hub")])
    ofFive.push(await studyLinkFailure({ members: 5, cut, seed: 1 }));
  const isStuck = ({ left, committed }: LinkFailure): boolean => left === "hub" && committed === 0;
  return [
    ...intro,
    "## Three members: all 64 sets",
    "",
    `Run with ${seeds.length} seeds, ${ofThree.length} runs in total.`,
    "",
    ...summary(ofThree),
    "",
    "Three rules explain every result, and a test checks each set against them (`verification/sim/test/link-subsets.test.ts`):",
    "",
    "1. A leader that is connected in both directions to any other member remains the leader, and the term does not change.",
    "2. Otherwise, if the other two members are connected in both directions, one of them is elected once and remains the leader.",
    "3. Otherwise the cluster is unavailable. No pre-vote succeeds, so no leader is elected and the term does not change.",
    "",
    `Seed ${seeds[0] ?? 0}, set by set:`,
    "",
    ...table(ofThree.filter(({ seed }) => seed === seeds[0])),
    "",
    `## Five members: ${ofFive.length} of the 1,048,576 sets`,
    "",
    `${drawn} sets drawn with all sizes equally likely, and ${hubs} more that leave only a hub.`,
    "",
    ...summary(ofFive),
    "",
    ...hubText,
    "",
    "The drawn sets in which the hub did not become the leader:",
    "",
    ...table(ofFive.filter(isStuck)),
    "",
  ].join("\n");
}

const intro = [
  "# Link failures",
  "",
  "A partition need not have two clean sides. A link may fail in one direction only, and a member may reach some peers but not",
  "others. Without pre-vote and check-quorum, Raft can then hold elections forever, and even with both a cluster may stall.",
  "This study blocks sets of single directions between members for three seconds of virtual time and records",
  "the result. `a>b` is the direction from a to b.",
  "",
  "Times are virtual, and the same on every machine. To run the sets as scenarios, with a threshold and all invariants,",
  "use `quorate sim --scenario links-cut-majority-left`, `links-cut-nothing-left` and `links-cut-of-five`.",
  "",
  "A failure leaves one of the following:",
  "",
  "- **majority**: a fully connected majority;",
  "- **hub**: no such majority, but one member that is connected in both directions to a majority (needs more than three members);",
  "- **nothing**: no member is connected in both directions to a majority. Consensus is impossible until the links are restored.",
  "",
  "*Available* means that commands are committed in the second half of the failure, when every member has detected",
  "it. *Stable* means that no leader is elected and the term does not grow in that half. *Outage* is the longest time in",
  "which no client got a response to a command, including the election. *Recovered* means that all invariants held, and that after",
  "the links were restored the members elected a leader, responded and converged.",
  "",
];

const hubText = [
  "A hub is not always enough. This is a limit of Raft that no tuning removes: a member votes only for a candidate whose log is at least",
  "as up to date as its own (§5.4.1). If the hub was partitioned from the last leader while the voters that it needs were not, they have entries that it",
  "lacks. They refuse it their votes, they cannot be elected themselves because they reach no majority, and only a leader can send the entries",
  "to the hub. Ng et al. (Omni-Paxos, EuroSys 2023) call this the constrained election. No data are lost, the term",
  "is stable, and the outage ends when a restored link connects a member that has the entries to a majority.",
];

const lefts: readonly Left[] = ["majority", "hub", "nothing"];

function summary(cuts: readonly LinkFailure[]): readonly string[] {
  const rows = lefts.flatMap((left) => {
    const those = cuts.filter((cut) => cut.left === left);
    if (those.length === 0) return [];
    const count = (holds: (cut: LinkFailure) => boolean): number => those.filter(holds).length;
    const served = those.filter(({ committed }) => committed > 0);
    const longestMs =
      served.length === 0 ? "–" : Math.max(...served.map(({ unansweredMs }) => unansweredMs)).toFixed(0);
    const figures = [
      those.length,
      served.length,
      count(({ elections, terms }) => elections[1] === 0 && terms[1] === 0),
      longestMs,
      count(({ verdict }) => verdict.kind === "pass"),
    ];
    return [`| ${left} | ${figures.join(" | ")} |`];
  });
  return [
    "| left | runs | available | stable | longest outage of the available runs, ms | recovered |",
    "|---|---|---|---|---|---|",
    ...rows,
  ];
}

function table(cuts: readonly LinkFailure[]): readonly string[] {
  return [
    "| blocked | left | leader before → after | elections, 1st + 2nd half | terms | commits in 2nd half | outage, ms |",
    "|---|---|---|---|---|---|---|",
    ...cuts.map(({ cut, left, leaders: [before, after], elections, terms, committed, unansweredMs }) => {
      const links = cut.length === 0 ? "none" : cut.map((link) => `\`${link}\``).join(" ");
      const serving = committed > 0 ? `${before} → ${after}` : `${before} → unavailable`;
      const cells = [
        links,
        left,
        serving,
        elections.join(" + "),
        terms.join(" + "),
        committed,
        unansweredMs.toFixed(0),
      ];
      return `| ${cells.join(" | ")} |`;
    }),
  ];
}

/** Distinct sets, in the order in which they are drawn. */
function distinct(members: number, count: number, left: Left | null): readonly (readonly string[])[] {
  const found = new Map<string, readonly string[]>();
  // A different seed, so that these hubs differ from those already drawn.
  for (const cut of sampleLinkSets(members, left === null ? 1 : 2)) {
    if (found.size === count) break;
    if (left === null || leftBy(members, cut) === left) found.set(cut.join(" "), cut);
  }
  return [...found.values()];
}

/**
 * Rules about votes, terms and leaders.
 */

import type { LogEvent } from "../event.ts";
import {
  andAgain,
  formatDurationMs,
  type LogFinding,
  listOf,
  makeFinding,
  mergeRepeats,
} from "../finding.ts";
import type { History } from "../history/history.ts";
import type { LeaderChange } from "../history/leadership.ts";
import { around, eventsIn, firstIn, firstWhere, groupsWithin } from "../history/spans.ts";
import { clientOf, replaceMember } from "../problems/remedies.ts";
import { Explained, strangersIn } from "./rule.ts";

/** Two leaders in one term, which Raft excludes as long as no member forgets a vote (§5.2). */
export function twoLeadersInOneTerm(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const strangers = strangersIn(earlier);
  const leaders = history.of("leader").filter(({ member, term }) => term > 0 && !strangers.has(member));
  const votesByTerm = Map.groupBy(history.of("votes"), ({ term }) => term);
  const findings = Array.from(
    Map.groupBy(leaders, ({ term }) => term),
    ([term, winners]) => {
      const members = [...new Set(winners.map(({ member }) => member))];
      if (members.length < 2) return null;
      const ballots = [...Map.groupBy(votesByTerm.get(term) ?? [], ({ member }) => member).values()];
      const twice = ballots.filter((own) => new Set(own.map(({ peer }) => peer)).size > 1).flat();
      const voters = [...new Set(twice.map(({ member }) => member))];
      const client = clientOf(history.product);
      const isProven = voters.length > 0;
      return makeFinding("two-leaders", {
        severity: "critical",
        confidence: isProven ? "high" : "medium",
        title: `${listOf(members)} both became leader in term ${term}: the data may have diverged${isProven ? "" : ", unless these are logs of different clusters"}`,
        members: isProven ? voters : members,
        cause: isProven
          ? "a member voted twice: its disk lost the first vote, its data directory was copied, or its machine was restored from an image"
          : "they belong to different clusters, or a member whose log is missing voted twice",
        remedy: [
          `${client} endpoint status --cluster -w json   # compare the cluster IDs`,
          `${client} endpoint hashkv --cluster`,
          ...(isProven ? replaceMember(history.product, voters[0] ?? "", "high") : []),
        ],
        evidence: [...winners, ...twice],
      });
    },
  );
  return mergeRepeats(findings);
}

/** A vote is logged before it is durable, by this much at most. */
const durableAfterMs = 1000;

/** One member voted for two candidates in one term. A candidate votes for itself. */
export function doubleVote(history: History, earlier: readonly LogFinding[]): readonly (LogFinding | null)[] {
  const strangers = strangersIn(earlier);
  const winners = Map.groupBy(history.of("leader"), ({ term }) => term);
  const counted = ({ member, atMs, term }: LogEvent): boolean => {
    const run = history.incarnationAt(member, atMs);
    const isDurable =
      run === undefined || run.end === "open" || history.exitMsOf(run) - atMs >= durableAfterMs;
    return term > 0 && !strangers.has(member) && (isDurable || (winners.get(term)?.length ?? 0) > 1);
  };
  const ballots = Map.groupBy(
    history.of("votes", "candidate").filter(counted),
    ({ member, term }) => `${member} ${term}`,
  );
  const findings = Array.from(ballots.values(), (own) => {
    const choices = new Map(
      own.map((ballot) => [ballot.kind === "candidate" ? ballot.member : ballot.peer, ballot]),
    );
    const [first] = own;
    if (choices.size < 2 || first === undefined) return null;
    const { member, term, atMs } = first;
    const restart = history.incarnationAt(member, own.at(-1)?.atMs ?? atMs)?.start ?? null;
    // A running process does not forget its vote: without a restart, the lines are those of different members.
    if (restart === null || restart.atMs < atMs) return null;
    return makeFinding("double-vote", {
      severity: "critical",
      confidence: "high",
      title: `${member} voted for ${listOf([...choices.keys()])} in the same term ${term}`,
      members: [member],
      cause:
        "its first vote was lost in a restart: its disk does not perform syncs, or its data was emptied or restored from an image",
      remedy: replaceMember(history.product, member, history.members.length > 1 ? "high" : "medium"),
      evidence: [...choices.values(), restart],
    });
  });
  return mergeRepeats(findings);
}

/** A shorter overlap may be an error of the clocks. */
const overlapMsMin = 50;

/** An old leader that has not yet learned of its successor. This is normal, and not a split brain. */
export function oldLeader(history: History): readonly (LogFinding | null)[] {
  const byTerm = history.leaderships.toSorted((one, other) => one.term - other.term);
  const findings = byTerm.map((old) => {
    const next = byTerm[firstWhere(byTerm, ({ term }) => term > old.term)];
    if (next === undefined || next.member === old.member || old.end === null) return null;
    // Some formats give whole seconds only.
    const isCoarse = old.toMs % 1000 === 0 || next.fromMs % 1000 === 0;
    const overlapMs = old.toMs - next.fromMs;
    if (overlapMs < overlapMsMin || (isCoarse && history.product === "etcd" && overlapMs <= 1000))
      return null;
    if (firstIn(history.of("hands-over"), around(next.fromMs, 1000)) !== undefined) return null;
    return makeFinding("old-leader", {
      severity: "info",
      confidence: "high",
      title: `${old.member} considered itself the leader for ${formatDurationMs(overlapMs)} after ${next.member} was elected`,
      members: [old.member],
      cause: `this is normal after a partition or a pause: the terms differ (${old.term} and ${next.term}), and without a majority the old leader could not commit anything`,
      remedy: ["nothing: it stepped down by itself"],
      evidence: [next.begin, old.end, old.begin],
    });
  });
  return mergeRepeats(findings);
}

const stormWithinMs = 60_000;
const stormTermsMin = 2;
const stormCandidaciesMin = 5;

/** Rules whose findings explain why elections fail. */
const blockingRules = [
  "no-quorum",
  "certificate",
  "wrong-cluster",
  "removed-member",
  "dns",
  "down",
  "cut-off",
];

/** Several members stand for election, term after term, and none wins. */
export function electionStorm(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier, blockingRules);
  const won = new Set(history.leaderChanges.map(({ event }) => event.term));
  const lost = history
    .of("candidate")
    .filter(({ term, atMs }) => !won.has(term) && !explained.during(around(atMs)));
  const findings = groupsWithin(lost, stormWithinMs).map((attempts) => {
    const terms = new Set(attempts.map(({ term }) => term));
    const byMember = Map.groupBy(attempts, ({ member }) => member);
    const members = [...byMember.keys()];
    // A lone candidate that waits for the others to start is no storm.
    const losers = [...byMember.values()].filter(({ length }) => length > 1);
    if (terms.size < stormTermsMin || attempts.length < stormCandidaciesMin || losers.length < 2) return null;
    const span = { fromMs: attempts[0]?.atMs ?? 0, toMs: attempts.at(-1)?.atMs ?? 0 };
    return makeFinding("election-storm", {
      severity: "warning",
      confidence: "medium",
      title: `${listOf(members.sort())} stood in ${terms.size} elections that no member won`,
      members,
      cause:
        "the election timeout is too close to the time that a vote takes, which is one round trip and one sync",
      remedy: [
        "ping HOST   # the round trip between the members",
        `${history.product === "etcd" ? "etcd" : "quorate serve"} --election-timeout MS   # on all members: at least 10 round trips and a slow sync`,
      ],
      evidence: [...attempts, ...eventsIn(history.of("refuses-vote"), span)],
    });
  });
  return mergeRepeats(findings);
}

/** An operation causes an election within this time. */
const operationMs = 10_000;

/** Why a leader was elected. `start`: the cluster had just started. `exit`: the previous leader had exited or stalled. */
export function reasonOf(
  history: History,
  { event, previous, previousMs }: LeaderChange,
): "start" | "exit" | "transfer" | "timeout" {
  const before = { fromMs: Math.max(event.atMs - operationMs, previousMs + 1), toMs: event.atMs + 1000 };
  const removals = ["member-removed", "config"] as const;
  if (history.isAway(previous, before)) return "exit";
  if (history.roster.former.has(previous) && removals.some((kind) => firstIn(history.of(kind), before)))
    return "exit";
  if (firstIn(history.of("hands-over"), before) !== undefined) return "transfer";
  if (previous !== "") return "timeout";
  // The first leader that the logs show: was another one lost before it?
  const lost = history.vacancies.some(({ isAtStart, fromMs }) => !isAtStart && fromMs <= event.atMs);
  return lost && event.term > 2 ? "timeout" : "start";
}

const changesWithinMs = 10 * 60_000;
const timeoutsMin = 4;
const transfersMin = 8;

/** The leader changes again and again, and no other finding says why. */
export function leaderFlapping(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier);
  const changes = history.leaderChanges.filter(({ event }) => !explained.during(around(event.atMs)));
  const byReason = Map.groupBy(changes, (change) => reasonOf(history, change));
  return (["timeout", "transfer"] as const).map((reason) => {
    const own = byReason.get(reason) ?? [];
    const isTransfer = reason === "transfer";
    const series = groupsWithin(
      own.map(({ event }) => event),
      changesWithinMs,
    ).filter(({ length }) => length >= (isTransfer ? transfersMin : timeoutsMin));
    const events = new Set(series.flat());
    const leaders = own
      .filter(({ event }) => events.has(event))
      .flatMap(({ leader, previous }) => [leader, previous]);
    const members = [...new Set(leaders)].filter((name) => name !== "").sort();
    return makeFinding("leader-flips", {
      severity: "warning",
      confidence: "medium",
      title: `the leader changed ${series[0]?.length} times in close succession, between ${listOf(members)}${andAgain(series.length - 1)}`,
      members,
      cause: isTransfer
        ? "leadership is transferred again and again, for example by two programs that prefer different leaders"
        : "heartbeats do not arrive within the election timeout: an unreliable link, a slow disk or too little CPU",
      remedy: [
        `${clientOf(history.product)} endpoint status --cluster`,
        isTransfer
          ? "find the clients that request the transfers"
          : "iostat -x 1; vmstat 1; ping HOST   # on each of these machines",
      ],
      evidence: [...events],
    });
  });
}

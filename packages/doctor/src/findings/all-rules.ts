/**
 * Runs the rules on a history.
 */

import type { LogFinding } from "../finding.ts";
import type { History } from "../history/history.ts";
import { around } from "../history/spans.ts";
import { tlsFailures } from "./certificates.ts";
import { wrongClock } from "./clocks.ts";
import { differentData, failedBackup, noSpace } from "./data.ts";
import { doubleVote, electionStorm, leaderFlapping, oldLeader, twoLeadersInOneTerm } from "./elections.ts";
import { failedMember } from "./failures.ts";
import { brokenLinks, disruptiveMember } from "./links.ts";
import { isolatedMember, snapshotLoop } from "./membership.ts";
import { failedJoin, wrongCluster } from "./other-cluster.ts";
import {
  crashLoop,
  killedMember,
  lostEntries,
  repeatedlyStopped,
  restartedTogether,
  stalledMember,
  stoppedMember,
} from "./processes.ts";
import { lostQuorum } from "./quorum.ts";
import { removedMember } from "./removed-member.ts";
import type { Rule } from "./rule.ts";
import { expensiveRequests, slowDisks, slowLeader, slowRequests } from "./slowness.ts";
import { namelessPeers, unreachablePeers, unresolvedNames } from "./unreachable.ts";

/** Causes come before their consequences: a rule sees the earlier findings, and findings of one severity keep this order. */
const rules: readonly Rule[] = [
  differentData,
  noSpace,
  tlsFailures,
  failedJoin,
  wrongCluster,
  removedMember,
  failedMember,
  crashLoop,
  twoLeadersInOneTerm,
  doubleVote,
  lostEntries,
  unresolvedNames,
  lostQuorum,
  restartedTogether,
  killedMember,
  stoppedMember,
  repeatedlyStopped,
  stalledMember,
  slowDisks,
  brokenLinks,
  unreachablePeers,
  slowLeader,
  electionStorm,
  disruptiveMember,
  leaderFlapping,
  snapshotLoop,
  wrongClock,
  failedBackup,
  expensiveRequests,
  oldLeader,
  isolatedMember,
  slowRequests,
  namelessPeers,
];

/** Returns the findings of all rules. */
export function findProblems(history: History): readonly LogFinding[] {
  const found: LogFinding[] = [];
  for (const rule of rules) found.push(...rule(history, found).filter((finding) => finding !== null));
  return withLaterStallsBehindLinks(history, found);
}

/** A broken link is dated from the last contact, which may be this much earlier than the stall that has broken it. */
const lastContactMs = 1000;

/**
 * The first finding is read as the cause. So a stall that has not cost a member the leadership comes after the broken links that have, and
 * after those that broke before it.
 */
function withLaterStallsBehindLinks(history: History, found: readonly LogFinding[]): readonly LogFinding[] {
  const hasDeposed = ({ rule, members, fromMs, toMs }: LogFinding): boolean =>
    history.leaderChanges.some(({ previous, event: { atMs } }) => {
      if (previous === null || !members.includes(previous) || atMs < fromMs || atMs > toMs + lastContactMs)
        return false;
      return history.isPaused(previous, around(atMs, 1000, 0)) === (rule === "held-up");
    });
  const placeOf = (finding: LogFinding, at: number): number => {
    if (finding.rule !== "held-up" || hasDeposed(finding)) return at;
    const link = found.findLastIndex(
      (one) =>
        (one.rule === "cut-off" || one.rule === "one-way-link") &&
        (one.fromMs + lastContactMs < finding.fromMs || hasDeposed(one)),
    );
    return Math.max(at, link + 0.5);
  };
  return found
    .map((finding, at) => ({ finding, place: placeOf(finding, at) }))
    .sort((one, other) => one.place - other.place)
    .map(({ finding }) => finding);
}

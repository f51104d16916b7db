/**
 * The verdicts after the loss of a majority of temporary voters: which member continues, and which give up their data. The plug-in in
 * `lost-majority/` gathers the evidence. The README of that folder gives the reasons.
 */

import type { Judgement } from "./identity-verdicts.ts";

export type SuccessionEvidence = {
  /** Whether all members allow a recovery, and one of them is temporary. */
  readonly mayRecover: boolean;
  readonly isTemporary: boolean;
  /** Whether any member of this member's cluster may still serve. */
  readonly isServing: boolean;
  /** This deployment's later clusters. One that `hasGivenUp` this member has continued from a survivor. */
  readonly later: readonly { readonly hasGivenUp: boolean; readonly serves: boolean }[];
};

/** A member that no longer serves follows a later cluster. A member with a disk follows only a successor of its own cluster. */
export function judgeSuccession({
  mayRecover,
  isTemporary,
  isServing,
  later,
}: SuccessionEvidence): Judgement | null {
  if (!mayRecover || isServing) return null;
  if (later.some(({ hasGivenUp }) => hasGivenUp))
    return outdated("a survivor has continued without this member");
  return isTemporary && later.some(({ serves }) => serves) ? outdated("a later cluster serves") : null;
}

/**
 * The order of the survivors: the latest cluster, then the latest log, which loses the fewest writes, then the highest ID. Members of all
 * releases exchange ranks and compare them by position, so two survivors could both continue if the positions changed.
 */
export function rankOf(
  own: Record<"incarnation" | "lastTerm" | "lastIndex" | "id", number>,
): readonly number[] {
  return [own.incarnation, own.lastTerm, own.lastIndex, own.id];
}

/** What a member without a leader knows. */
export type SurvivalEvidence = {
  readonly isTemporary: boolean;
  readonly leaderlessMs: number;
  readonly graceMs: number;
  /** The rank of this member's data, empty if it has no data to continue from, and the ranks of the other survivors. */
  readonly rank: readonly number[];
  readonly otherRanks: readonly (readonly number[])[];
  /** Whether the missing members have been gone for the grace period, and none of them may only be partitioned. */
  readonly areOthersGone: boolean;
  /** Whether any survivor finds too few voters for a quorum. */
  readonly lacksQuorum: boolean;
};

/** The survivor with the highest rank continues. A member without data makes way, because it keeps the others from founding a cluster. */
export function judgeSurvival(evidence: SurvivalEvidence): Judgement | null {
  const { rank, otherRanks, isTemporary, leaderlessMs, graceMs } = evidence;
  if (rank.length === 0)
    return isTemporary && leaderlessMs > graceMs / 2
      ? outdated("it has received no data from its cluster")
      : null;
  const isBest = otherRanks.every((other) => compareRanks(rank, other) >= 0);
  return evidence.areOthersGone && evidence.lacksQuorum && isBest
    ? { verdict: "survivor", reason: "no other survivor has later data" }
    : null;
}

/** The evidence of a member that has had no leader since it resumed a temporary directory, and that DNS cannot show to be gone. */
export type ResumptionEvidence = {
  /** Whether a later cluster of this deployment leads, and no member of this member's cluster is known to have kept running. */
  readonly isSucceeded: boolean;
  /** For how long nothing but resumed directories has blocked a new cluster; null if that is not the case. */
  readonly blockingMs: number | null;
  readonly doAllAddressesRespond: boolean;
  readonly startTimeoutMs: number;
};

/** How long the missing members may take to restart. */
const restartMs = 30_000;

/** A resumed directory is abandoned if it would keep new replicas waiting for ever. If every address responds, nobody else is expected. */
export function judgeResumption(evidence: ResumptionEvidence): Judgement | null {
  if (evidence.isSucceeded) return outdated("a later cluster has begun while this member was down");
  const waitMs = Math.min(restartMs / (evidence.doAllAddressesRespond ? 6 : 1), evidence.startTimeoutMs / 4);
  return (evidence.blockingMs ?? -1) >= waitMs
    ? outdated("its resumed directory keeps a new cluster from forming")
    : null;
}

function outdated(reason: string): Judgement {
  return { verdict: "outdated", reason };
}

function compareRanks(one: readonly number[], other: readonly number[]): number {
  return one.map((part, at) => part - (other[at] ?? -1)).find((difference) => difference !== 0) ?? 0;
}

/**
 * The verdicts on a member's identity: whether this process may use its ID, whether the member was removed, and whether the only voter
 * may lead. `identity/` gathers the evidence. See "Identity" in the README.
 */

import type { Verdict } from "@quorate/storage";

/** A verdict to record, with its reason in words. @internal */
export type Judgement = { readonly verdict: Verdict; readonly reason: string };

/** Whether a process uses its ID, is still checking that no other does, or has found one that does. */
export type Claim = "held" | "pending" | "copy";

/**
 * - `leader`: this member has a leader.
 * - `restored-twice`: this member was restored alone, and another restore of its snapshot leads.
 * - `outranked`: this process and another have taken the ID at the same time, and this one yields.
 * - `original`, `twin`: another process has this ID. An `original` holds the ID, and a `twin` is still checking too.
 * - `no-member`, `too-early`, `free`: no other process has this ID. No member has responded, the wait after a move is running, or it is over.
 */
export type ClaimFinding =
  "leader" | "restored-twice" | "outranked" | "original" | "twin" | "no-member" | "too-early" | "free";

/** Any other finding leaves the claim as it is. */
const claimTransitions: Record<Claim, Partial<Record<ClaimFinding, Claim>>> = {
  pending: { leader: "held", free: "held", original: "copy", outranked: "copy", "restored-twice": "copy" },
  held: { outranked: "copy", "restored-twice": "copy" },
  copy: {},
};

export function nextClaim(claim: Claim, finding: ClaimFinding): Claim {
  return claimTransitions[claim][finding] ?? claim;
}

export type ClaimEvidence = {
  readonly isRestoredTwice: boolean;
  /** The claims of the other processes that have this ID. */
  readonly twins: readonly Claim[];
  /** Whether this process has had no leader, while a twin holds the ID and has a leader, or this process has moved. */
  readonly isOutranked?: boolean;
  /** The number of members that have responded. */
  readonly members: number;
  /** How much of {@link moveDelayMs} has yet to pass. */
  readonly remainingMs: number;
};

export function judgeClaim(evidence: ClaimEvidence): ClaimFinding {
  const { isRestoredTwice, isOutranked = false, twins, members, remainingMs } = evidence;
  if (isRestoredTwice) return "restored-twice";
  if (isOutranked) return "outranked";
  if (twins.length > 0) return twins.includes("held") ? "original" : "twin";
  if (members === 0) return "no-member";
  return remainingMs > 0 ? "too-early" : "free";
}

/** How long a member may be down and still count as restarting, with weak and with strong signs that this process is a copy. */
const shortRestartMs = 10_000;
const longRestartMs = 30_000;

/** The evidence of a member that has started at other addresses than those on record. */
export type Move = {
  /** Each recorded address at which no node has given its status, with the cause if a process has accepted the connection. */
  readonly former: readonly { readonly address: string; readonly cause: string | null }[];
  /** The addresses that the names to join stand for, and whether this process is at one of them. */
  readonly named: readonly string[];
  readonly isNamed: boolean;
  /** Whether this process's log lacks entries that the member has acknowledged. */
  readonly isOutdated: boolean;
  /** Whether this process's data are proven to be from the member's last run, which announced its stop. */
  readonly hasDeparted: boolean;
};

/** How long after its start the process must leave the ID to a member that may be restarting at a former address. */
export function moveDelayMs({ former, named, isNamed, isOutdated, hasDeparted }: Move): number {
  const delays = former.map(({ address, cause }) => {
    if (cause === "notNow" || cause === "isolated") return Number.POSITIVE_INFINITY;
    if (cause === "stalled" || isOutdated) return longRestartMs;
    if (hasDeparted || cause === "wrongCluster" || !named.includes(address)) return 0;
    return isNamed ? shortRestartMs : longRestartMs;
  });
  return Math.max(0, ...delays);
}

/**
 * Whether a member of the same cluster incarnation reports the removal, and none that has a leader contradicts it.
 * `incarnation` is null for a member that has no record of its cluster incarnation.
 */
export function isRemovalProven(
  incarnation: number | null,
  members: readonly { incarnation?: number; hasLeader?: boolean; isRemoved: boolean }[],
): boolean {
  const own = members.filter((member) => incarnation === null || member.incarnation === incarnation);
  return own.some(({ isRemoved }) => isRemoved) && !own.some((one) => one.hasLeader && !one.isRemoved);
}

export type RemovalEvidence = {
  readonly isProven: boolean;
  /** Who reports the removal: a member of this cluster incarnation, or one of another. */
  readonly accuser: "none" | "own-cluster" | "other-cluster";
  /** Whether this member's cluster has a leader, here or at another member. */
  readonly isWorking: boolean;
  /** Whether this member has had a leader while another cluster reported its removal. */
  readonly hasOutlivedAccuser: boolean;
  readonly isStatic: boolean;
};

/** An `accused` member stays away from its peers. A `removed` one stops, and gives up its data only on proof. */
export type Membership = "member" | "accused" | "removed";

/** `replacement`: what becomes of the verdict `replaced`, which keeps the former members of a rescued cluster from resuming. */
export function judgeRemoval({
  isProven,
  accuser,
  isWorking,
  hasOutlivedAccuser,
  isStatic,
}: RemovalEvidence): {
  readonly membership: Membership;
  readonly replacement: "record" | "revoke" | "keep";
} {
  const isReplaced = !isProven && accuser === "other-cluster" && !hasOutlivedAccuser;
  const replacement = isWorking ? "revoke" : isReplaced ? "record" : "keep";
  // A static member keeps its data when it stops, so it needs no proof.
  if (isProven || (isStatic && !isWorking)) return { membership: "removed", replacement };
  return { membership: accuser === "none" || isWorking ? "member" : "accused", replacement };
}

/** How long a sole voter waits for its first search, which a name server may delay. */
const firstSearchMsMax = 10_000;
/** How long after its start a restored member searches for other restores of its snapshot. */
const restoreSearchMs = 1000;

/** The evidence of a member whose own data name it as the only voter. Times count from the member's start. */
export type SoleVoterEvidence = {
  /** For a member that was restored alone and expects others: whether another restore of its snapshot leads, or will. */
  readonly restore: "none" | "first" | "second";
  /** Whether the member's data are certainly the latest, because they are new or nobody else can have any. */
  readonly isCurrent: boolean;
  readonly isCopyOrReplaced: boolean;
  readonly isAccused: boolean;
  /** Whether another member has committed entries that this member's log lacks. */
  readonly isBehind: boolean;
  readonly waitedMs: number;
  /** When the last search for other members ended; -Infinity if none has. */
  readonly searchedMs: number;
  /** How long a sole voter waits for other members, or for the member it was copied from, before electing itself. */
  readonly othersAwaitedMs: number;
};

/** Whether a sole voter elects itself, or why not. The cluster may have grown since the voter's data were written. */
export function judgeSoleVoter(
  evidence: SoleVoterEvidence,
): "lead" | "searching" | "excluded" | "older-copy" {
  const { restore, waitedMs, searchedMs } = evidence;
  const isImpatient = waitedMs > firstSearchMsMax;
  if (restore === "second") return "excluded";
  if (restore === "first" && searchedMs <= restoreSearchMs && !isImpatient) return "searching";
  if (evidence.isCurrent) return "lead";
  if (evidence.isCopyOrReplaced) return "excluded";
  if (!Number.isFinite(searchedMs)) return isImpatient ? "lead" : "searching";
  if (waitedMs < evidence.othersAwaitedMs) return "searching";
  if (evidence.isBehind) return "older-copy";
  return evidence.isAccused ? "excluded" : "lead";
}

/** How long a member that has received nothing waits for its cluster to elect a leader, if the archive may replace that cluster. */
const strandedMs = 5000;

/**
 * A member whose cluster has lost its leader between admitting it and sending it any data starts again as a newcomer. Only
 * newcomers and members with data watch the archive for a successor cluster. `leaderlessMs` is 0 while any member has a leader.
 */
export function judgeEmptyMember(evidence: {
  readonly lastIndex: number;
  readonly leaderlessMs: number;
}): Judgement | null {
  return evidence.lastIndex === 0 && evidence.leaderlessMs > strandedMs
    ? { verdict: "outdated", reason: "its cluster has lost its leader before it sent any data" }
    : null;
}

/** A copy keeps its verdict. A replaced member never continues, because its cluster already has a successor. */
export function admissible(
  judgement: Judgement | null,
  claim: Claim,
  recorded: Verdict | null,
): Judgement | null {
  return claim === "copy" || (judgement?.verdict === "survivor" && recorded === "replaced")
    ? null
    : judgement;
}

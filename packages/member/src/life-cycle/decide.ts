/**
 * The rules of a member's life cycle: from the evidence to the next step. They apply before a start, while a node without data looks for
 * its cluster, and while a member runs. ARCHITECTURE.md shows them as a table, and `test/life-cycle.test.ts` checks every input.
 */

import type { LifeCycleReason } from "@quorate/foundation/log-events";
import type { Verdict } from "@quorate/storage";

/** What the other nodes' responses show. @internal */
export type PeerFinding =
  /** The other nodes were not polled, or the last poll has expired. */
  | "peers-unknown"
  /** No member of this node's cluster responds. */
  | "no-cluster"
  /** Members of this node's cluster respond. With `no-quorum`, they report that a majority is missing. */
  | "cluster-found"
  | "no-quorum"
  // For a node without data: why a cluster may exist, although no member of this node's cluster responds.
  | "ambiguous-cluster"
  | "unidentified-peer"
  | "cluster-seen"
  | "silent-peers"
  /** No cluster responds, but another node founds one only on an order, or the list of addresses may be incomplete. */
  | "awaits-init"
  // For a member.
  | "second-cluster"
  | "older-cluster";

/** What the archive's head shows. @internal */
export type ArchiveFinding =
  /** There is no archive, or it has no head. */
  | "archive-empty"
  /** The head was not read, the last read has expired, or a failed read is being retried. */
  | "archive-unknown"
  | "archive-unusable"
  | "archive-needs-restore"
  | "archive-of-other-deployment"
  | "archive-leased"
  | "archive-released"
  /** The owner's lease has expired, and no better candidate for a takeover is ahead of this node. */
  | "archive-expired"
  /** As `archive-expired`, and the archive has entries that this member lacks. */
  | "archive-ahead"
  | "archive-has-successor";

export type Evidence = {
  /** Whether the member's log is open. Steps that change the data then begin with a restart. */
  readonly isRunning: boolean;
  readonly directory: {
    readonly data: "none" | "member" | "unfinished-restore" | "unfinished-download" | "unfinished-set-aside";
    readonly verdict: Verdict | null;
    readonly isIsolated: boolean;
    readonly isDamaged: boolean;
    /** Whether an earlier process has left a step that depends on the archive's head. */
    readonly isRecovering: boolean;
  };
  readonly settings: {
    /** Whether the member has a list of members, instead of names to join. */
    readonly isStatic: boolean;
    readonly isTemporary: boolean;
    /** Whether the operator has ordered a new cluster, and this start has not carried that out yet. */
    readonly isForced: boolean;
    readonly autoRecover: boolean;
  };
  readonly peers: PeerFinding;
  /** A member of the same cluster incarnation proves the removal. After the verdict, a start with a disk still needs a cluster to join. */
  readonly isRemovalProven: boolean;
  /** Why the member's right to its ID is being checked. */
  readonly doubt: "moved" | "accused" | null;
  readonly archive: ArchiveFinding;
  /** Whether a leader of the cluster that owns the archive was heard within one lease. */
  readonly isOwnerAlive: boolean;
  /** Whether the archive's owner has claimed it but uploaded nothing, and so has never served. */
  readonly isClaimUnfinished: boolean;
  /** Whether this node founds a cluster only on an operator's order, and has none now. */
  readonly lacksOrder: boolean;
};

/**
 * - `run`: take part in the cluster with these data.
 * - `wait`: take no part yet, and gather evidence. A member with data still responds to polls and to operators.
 * - `ask`: gather evidence before the data are opened.
 * - `join`, `found`: become a member of a running cluster, or of a new one.
 * - `force`, `continue`, `restore`: begin a successor cluster: on an operator's order, from this member's data, or from the archive.
 * - `repair`, `set-aside`, `discard`: restore damaged data, rename them, or delete what no member has used.
 * - `stop`: end with this reason.
 * @internal
 */
export type Step = {
  readonly kind:
    | "run"
    | "wait"
    | "ask"
    | "join"
    | "found"
    | "force"
    | "continue"
    | "restore"
    | "repair"
    | "set-aside"
    | "discard"
    | "stop";
  readonly reason: LifeCycleReason;
};

export function decide(evidence: Evidence): Step {
  const { data, isDamaged, isIsolated } = evidence.directory;
  if (data === "unfinished-restore") return step("stop", data);
  if (data === "unfinished-download") return step("discard", data);
  if (data === "unfinished-set-aside") return step("set-aside", data);
  if (evidence.settings.isForced && !evidence.isRunning) return step("force", "forced");
  const ending = data === "member" ? endMembership(evidence) : null;
  if (ending !== null) return ending;
  if (isIsolated) return step("wait", "isolated");
  if (isDamaged) return step("repair", "damaged");
  return data === "member" ? withData(evidence) : withoutData(evidence);
}

/** Why a member must stay away from its peers; null if it need not. */
export function exclusion({
  directory: { verdict },
  doubt,
}: Pick<Evidence, "directory" | "doubt">): LifeCycleReason | null {
  return verdict === null || verdict === "removed" ? doubt : verdict;
}

/** The steps by which a member gives up its place. */
function endMembership({
  isRunning,
  directory,
  settings,
  peers,
  isRemovalProven,
  archive,
}: Evidence): Step | null {
  if (isRemovalProven) return step(isRunning || settings.isStatic ? "stop" : "set-aside", "removed");
  if (!isRunning && !settings.isStatic && peers === "peers-unknown") return step("ask", peers);
  // The isolation would be set aside with the data.
  if (directory.isIsolated) return null;
  if (directory.verdict === "outdated") return step("set-aside", "outdated");
  if (settings.autoRecover) return archive === "archive-has-successor" ? step("set-aside", archive) : null;
  // No operator empties a temporary directory, so a restart has that effect.
  if (
    !isRunning &&
    settings.isTemporary &&
    (directory.verdict === "copy" || directory.verdict === "replaced")
  )
    return step("set-aside", directory.verdict);
  return peers === "older-cluster" && settings.isTemporary ? step("set-aside", peers) : null;
}

function withData(evidence: Evidence): Step {
  const { isRunning, directory, peers, archive } = evidence;
  if (!isRunning && directory.isRecovering && archive === "archive-unknown") return step("ask", archive);
  if (directory.verdict === "survivor") return step("continue", "survivor");
  if (mayClaim(evidence)) {
    if (archive === "archive-expired") return step("continue", archive);
    if (archive === "archive-ahead") return step("set-aside", archive);
  }
  const excluded = exclusion(evidence);
  if (excluded !== null) return step("wait", excluded);
  return step("run", peers === "second-cluster" || peers === "older-cluster" ? "second-cluster" : "member");
}

function withoutData(evidence: Evidence): Step {
  const { settings, peers, archive } = evidence;
  if (archive === "archive-unusable") return step("stop", archive);
  if (peers === "peers-unknown") return step("wait", peers);
  const hasMembers = peers === "cluster-found" || peers === "no-quorum" || peers === "ambiguous-cluster";
  if (
    mayClaim(evidence) &&
    (archive === "archive-expired" || (archive === "archive-released" && !hasMembers))
  )
    return step("restore", archive);
  if (peers === "cluster-found") return step("join", peers);
  // A peer that rejects this node explains more than the archive does.
  if (hasMembers || peers === "unidentified-peer") return step("wait", peers);
  if (archive === "archive-needs-restore" && settings.isStatic && !settings.autoRecover)
    return step("stop", archive);
  if (archive !== "archive-empty") return step("wait", archive);
  // A first start looks the same as missing volumes, or a wrong URL of the archive.
  if (evidence.lacksOrder && peers !== "cluster-seen") return step("wait", "awaits-init");
  return step(peers === "no-cluster" ? "found" : "wait", peers);
}

/** A successor cluster that an operator has made uses another archive, so an expired head does not show that it has stopped. */
function mayClaim({ settings, directory: { verdict }, isOwnerAlive, isClaimUnfinished }: Evidence): boolean {
  const couldServe = verdict === null || (verdict === "replaced" && isClaimUnfinished);
  return settings.autoRecover && !isOwnerAlive && couldServe;
}

function step(kind: Step["kind"], reason: LifeCycleReason): Step {
  return { kind, reason };
}

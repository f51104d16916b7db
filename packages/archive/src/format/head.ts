/**
 * The head, the only object that changes. It names the cluster that owns the archive and the last record. Its body is JSON.
 */

import type { Moment } from "./records.ts";

export const headKey = "head";

export type Head = {
  /** New with every write, so that an earlier tag never becomes valid again. */
  readonly writeId: string;
  /** Rises with every restore. A generation is the history of one cluster, and begins with a snapshot. */
  readonly generation: number;
  /** The owner: see {@link clusterName}. */
  readonly cluster: string;
  /** The latest former owners. */
  readonly former: readonly string[];
  /** The peer addresses of the owner's members. */
  readonly members: readonly string[];
  /** The machine and directory of an owner that runs alone, whose address says nothing; otherwise empty. */
  readonly place: string;
  /** The label of the owner's deployment: see `deployment.ts`. If it is absent or empty, any node may take over. */
  readonly deployment?: string;
  /** How long after the start of this write the owner may serve. 0: without limit, and no node takes over by itself. */
  readonly leaseMs: number;
  /** The longest time between a write of the owner and its upload. Absent: the default. */
  readonly lagMs?: number;
  /** The longest retention of the owner's members, when a leader last knew it. Absent: unknown. Migration: releases up to 0.5.0 stored none. */
  readonly retentionMs?: number;
  /** The owner has stopped in order, and will not serve again before it has written the head. */
  readonly isReleased: boolean;
  /** No owner so far reaches this revision or this term. The next one begins there. */
  readonly revisionCeiling: number;
  readonly termCeiling: number;
  /** Revisions that restores have skipped, each range without its two ends. */
  readonly skipped: readonly (readonly [number, number])[];
  readonly last: { readonly sequence: number; readonly id: string };
  /** The end of the archived log. It belongs to a former owner until the present one has uploaded a snapshot. */
  readonly tip: Tip;
  /** The latest snapshot, and the segments and copies of the registry since. */
  readonly snapshot: Moment & {
    readonly id: string;
    readonly bytes: number;
    readonly release: string;
    readonly logBytes: number;
    readonly segments: number;
    readonly copies: number;
    /** The secrets that encrypt it and those segments: see `Objects.secretId`. Absent: unknown. */
    readonly secretIds?: readonly string[];
  };
  /** Whether the generation of the tip has a copy of the registry. */
  readonly hasRegistry: boolean;
  /** The time of the oldest snapshot. */
  readonly fromMs: number;
  /** The keys of encrypted values, each with the time since which no value needs it, or null. */
  readonly valueKeys: readonly (readonly [string, number | null])[];
};

export type Tip = Moment & {
  readonly cluster: string;
  readonly index: number;
  readonly term: number;
  /** Tells this log from that of a copied cluster; null if it is unknown. */
  readonly fingerprint: number | null;
};

/** Whether a restore of the latest moment is known to need an unencrypted object. */
export function needsPlain({ secretIds }: { readonly secretIds?: readonly string[] | undefined }): boolean {
  return secretIds?.includes("") === true;
}

/** The cluster ID in hexadecimal and the cluster incarnation. */
export function clusterName(clusterId: bigint, incarnation: number): string {
  return `${clusterId.toString(16)}-${incarnation}`;
}

export function clusterIdIn(cluster: string): bigint {
  return BigInt(`0x${cluster.split("-")[0]}`);
}

/** The revisions that a cluster without a lease may issue after a write of the head: 115 days at 100,000 writes a second. */
export const unleasedRevisions = 1e12;
/** After a release, only commands that were already proposed can be applied. They get the revisions of a lease of this length. */
export const releasedLeaseMs = 100;

/**
 * Whether a revision descends from a start at the time in microseconds. It must stay behind the clock, because the next such start
 * knows nothing else. Other clusters do not get that far.
 */
export function followsClock(revision: number): boolean {
  return revision >= 1e15;
}

/**
 * Ceilings that a cluster cannot reach before its next write of the head. One that follows the clock gets a revision for each
 * microsecond of its lease, so the clock has passed the ceiling when the lease is over.
 */
export function ceilingsAbove(
  revision: number,
  term: number,
  leaseMs: number,
): Pick<Head, "revisionCeiling" | "termCeiling"> {
  const leased = followsClock(revision) ? leaseMs * 1000 : 1e9;
  return { revisionCeiling: revision + (leaseMs > 0 ? leased : unleasedRevisions), termCeiling: term + 1e9 };
}

/** The head with the ceilings at which a successor begins at this time. One that lacks no write does not begin to follow the clock. */
export function forSuccessor(head: Head, wallMs: number, isComplete = false): Head {
  const { revisionCeiling, leaseMs, tip } = head;
  if (isComplete && !followsClock(tip.revision)) return head;
  const nowUs = Math.floor(wallMs) * 1000;
  // Without a lease the ceiling is days ahead. A clock that is a second past the last recorded revision replaces it.
  const recorded = Math.max(tip.revision, revisionCeiling - unleasedRevisions);
  return nowUs > (leaseMs > 0 ? revisionCeiling : recorded + 1e6)
    ? { ...head, revisionCeiling: nowUs }
    : head;
}

/** The head of an archive without records, which is never stored. */
export function emptyHead(cluster: string): Head {
  return {
    ...{
      writeId: "",
      generation: 1,
      cluster,
      former: [],
      members: [],
      place: "",
      leaseMs: 0,
      isReleased: false,
    },
    ...{ revisionCeiling: 0, termCeiling: 0, skipped: [], last: { sequence: 0, id: "0" } },
    tip: { cluster: "", index: 0, term: 0, fingerprint: null, revision: 0, atMs: 0 },
    snapshot: { id: "", revision: 0, atMs: 0, bytes: 0, release: "", logBytes: 0, segments: 0, copies: 0 },
    ...{ hasRegistry: false, fromMs: 0, valueKeys: [] },
  };
}

/** The head as nobody may claim it automatically, with room for the revisions of a cluster that needs no lease. */
export function withoutLease(head: Head): Head {
  return {
    ...head,
    leaseMs: 0,
    isReleased: false,
    revisionCeiling: head.revisionCeiling + unleasedRevisions,
  };
}

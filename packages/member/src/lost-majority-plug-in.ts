/**
 * All that a member knows of the recovery of temporary replicas. `lost-majority/` implements it, and nothing in this package may import
 * that folder. Without the plug-in, a member that has lost its majority waits for an operator.
 */

import type { Judgement } from "./life-cycle/identity-verdicts.ts";
import type { HoldRecovery, LifeCycle } from "./life-cycle/life-cycle.ts";
import type { Engine } from "./loop/engine.ts";
import type { FoundMember } from "./peer-discovery/affiliation.ts";
import type { Discovery, Poll } from "./peer-discovery/discovery.ts";
import type {
  Heard,
  MemberStatusResponse,
  Status,
  StatusQuestion,
  Terms,
} from "./peer-discovery/messages.ts";
import type { Forming } from "./peer-discovery/settings.ts";
import type { Candidate } from "./replica/roster.ts";

/** Each function returns null for a node that takes no part in a recovery, such as a server. @internal */
export type LostMajorityPlugIn = {
  forNewcomer(self: Candidate): ClusterExpiry | null;
  forMember(deps: RecoveryDeps): MemberRecovery | null;
};

/** A cluster that a node without data has seen: the members that responded and their terms, or members that have no data yet. */
export type Sighting =
  | { readonly addresses: readonly string[]; readonly terms: Terms | undefined; readonly wasServed: boolean }
  | { readonly members: readonly (Pick<Candidate, "addresses" | "placement"> & { readonly id?: number })[] };

/** Finds out when a node without data may forget a cluster. */
export type ClusterExpiry = {
  /** Notes a sign of life of a member. `report` lists them for the other nodes. */
  hear(id: number, hasLeader: boolean, nowMs: number): void;
  report(nowMs: number): Heard;
  /** Takes a poll to which no member has responded. */
  isGone(cluster: Sighting, poll: Poll, nowMs: number): boolean;
  /** What happens without an operator, as a sentence or empty. */
  describeOutlook(cluster: Sighting): string;
};

export type RecoveryDeps = {
  readonly engine: Engine;
  readonly life: LifeCycle;
  readonly forming: Forming & { readonly self: Candidate; readonly discovery: Discovery };
  /** Whether the node had no data at its start. */
  readonly isNew: boolean;
  /** The members whose processes it has seen end. */
  readonly ended: ReadonlySet<number>;
  readonly wallNow: () => number;
};

/** When a member polls next: at the usual time, as soon as the minimum pause allows, or at once. */
export type Haste = "routine" | "soon" | "now";

/** Follows a running member's polls and links. It also fences the member's engine while its serving lease is over. */
export type MemberRecovery = HoldRecovery & {
  /** For how long the member may still serve; undefined if it needs no serving lease. */
  readonly leaseMs: number | undefined;
  /** Why the member must not campaign; null if it may. */
  readonly campaignObstacle: string | null;
  /** Call ten times per second. Returns how to poll: `everyMs` at most, and continuously while `isWatching`. */
  check(hasLeader: boolean): {
    readonly haste: Haste;
    readonly everyMs: number;
    readonly isWatching: boolean;
  };
  /** Takes each response as it arrives, so that silent addresses do not delay a start. */
  noteStatus(status: Status, polledAtMs: number): void;
  /** Takes a whole poll. `hadLeader`: whether its question said so. `isRival`: whether a member's names are this deployment's. */
  observe(poll: Poll, hadLeader: boolean, isRival: (other: FoundMember) => boolean): Judgement | null;
  /** Stores what a restart must not set back. @throws DiskError */
  save(): Promise<void>;
  /** Completes the response to another node's poll. @throws MemberError */
  answer(question: StatusQuestion, status: MemberStatusResponse): MemberStatusResponse;
  /** Whether a recovery explains why that member reports this one as removed. */
  settles(other: FoundMember): boolean;
  /** What becomes of a cluster without a quorum; undefined if it needs an operator. */
  describeOutlook(): string | undefined;
};

/**
 * The autopilot's rules, as a pure function from the leader's view to one action. See "Autopilot" in the README.
 */

import { majoritySize, type NodeId } from "@quorate/raft";
import type { AutopilotTiming } from "../forming/settings.ts";
import type { Placement } from "../replica/roster.ts";

/** One member as the leader sees it. */
export type Observed = {
  readonly id: NodeId;
  readonly label: string;
  readonly isVoter: boolean;
  /** Null for a member that an operator manages. It counts, but is never changed. */
  readonly placement: Placement | null;
  /** For how long it has been healthy without a restart; null if it is not, or has not caught up. */
  readonly healthyMs: number | null;
  /** For how long it has not responded at all; null if it responds, if only while it receives a snapshot. */
  readonly silentMs: number | null;
  /** For how long it has been stalled or failing repeatedly; null if it is neither. */
  readonly failingMs: number | null;
};

export type ClusterView = {
  readonly leader: NodeId;
  readonly wantedVoters: number;
  readonly members: readonly Observed[];
  readonly timing: AutopilotTiming;
};

/** All parts of a decision take effect in one configuration change. */
export type Decision = {
  readonly promote?: NodeId;
  readonly demote?: NodeId;
  readonly remove?: NodeId;
  readonly transferTo?: NodeId;
  readonly reason: string;
};

/** The most urgent action; null if there is nothing to do. No action makes the voters fewer than wanted, or demotes the leader. */
export function decide(view: ClusterView): Decision | null {
  const rules = new Rules(view);
  return (
    rules.replaceFormerSelf() ??
    rules.fillUp() ??
    rules.shed() ??
    rules.replaceDeadVoter() ??
    rules.removeDeadStandby() ??
    rules.rebalance()
  );
}

/**
 * The next step that takes the vote from a member that is about to stop; null if there is none. The only voter first needs a second
 * one, to which it can pass the leadership.
 */
export function decideHandover(view: ClusterView, leaving: NodeId): Decision | null {
  const rules = new Rules(view);
  const voters = view.members.filter(({ isVoter }) => isVoter);
  const voter = voters.find(({ id }) => id === leaving);
  if (voter === undefined) return null;
  const cause = `${voter.label} is stopping`;
  const swap = rules.swap(voter, rules.stable, cause);
  if (leaving === view.leader)
    return voters.length === 1 && swap !== null ? { promote: swap.promote, reason: swap.reason } : null;
  const isSurplus =
    voters.length > view.wantedVoters && voters.every((one) => one === voter || one.healthyMs !== null);
  return isSurplus ? { demote: leaving, reason: `${cause}, so it becomes a standby` } : swap;
}

class Rules {
  /** The standbys that may get a vote. */
  readonly stable: readonly Observed[];
  private readonly view: ClusterView;
  private readonly voters: readonly Observed[];
  /** The voters that may lose theirs. */
  private readonly movable: readonly Observed[];
  private readonly standbys: readonly Observed[];

  constructor(view: ClusterView) {
    const { members, leader } = view;
    this.view = view;
    this.voters = members.filter(({ isVoter }) => isVoter);
    this.movable = this.voters.filter(({ id, placement }) => placement !== null && id !== leader);
    this.standbys = members.filter(({ isVoter, placement }) => !isVoter && placement !== null);
    this.stable = this.standbys.filter((member) => this.isStable(member) && !isReplaced(member));
  }

  /** Its data is known to be lost, so there is nothing to wait for. */
  replaceFormerSelf(): Decision | null {
    const ready = this.standbys.filter((member) => member.healthyMs !== null && !isReplaced(member));
    for (const former of [...this.movable, ...this.standbys]) {
      if (!isReplaced(former) || former.silentMs === null) continue;
      const reason = `${former.placement?.formerName} came back without its data`;
      if (!former.isVoter) return { remove: former.id, reason: `${reason}, so ${former.label} is removed` };
      const swap = this.swap(former, this.stable, reason) ?? this.swap(former, ready, reason);
      if (swap !== null) return { promote: swap.promote, remove: former.id, reason: swap.reason };
    }
    return null;
  }

  fillUp(): Decision | null {
    const { voters, view } = this;
    const best = this.bestOf(this.stable, voters);
    if (voters.length >= view.wantedVoters || best === undefined) return null;
    const reason = `the cluster has ${voters.length} of ${view.wantedVoters} voters, so ${best.label} becomes one`;
    return { promote: best.id, reason };
  }

  /** Only an operator causes a surplus. */
  shed(): Decision | null {
    const { voters, view } = this;
    if (voters.length <= view.wantedVoters) return null;
    const worst =
      this.movable.find(({ healthyMs }) => healthyMs === null) ??
      this.movable.find(({ failingMs }) => failingMs !== null) ??
      this.weakest()[0];
    const healthy = voters.filter((voter) => voter !== worst && voter.healthyMs !== null);
    if (worst === undefined || healthy.length < majoritySize(voters.length - 1)) return null;
    const reason = `the cluster has ${voters.length} voters and ${view.wantedVoters} are wanted, so ${worst.label} becomes a standby`;
    return { demote: worst.id, reason };
  }

  replaceDeadVoter(): Decision | null {
    const { deadVoterMs } = this.view.timing;
    const dead = this.movable.find(({ silentMs }) => (silentMs ?? -1) >= deadVoterMs);
    if (dead !== undefined) return this.swap(dead, this.stable, describeSilence(dead));
    const failing = this.movable.find(({ failingMs }) => (failingMs ?? -1) >= deadVoterMs);
    if (failing === undefined) return null;
    const seconds = Math.round((failing.failingMs ?? 0) / 1000);
    return this.swap(
      failing,
      this.stable,
      `${failing.label} has been stalled or restarting for ${seconds} s`,
    );
  }

  removeDeadStandby(): Decision | null {
    const dead = this.standbys.find(({ silentMs }) => (silentMs ?? -1) >= this.view.timing.deadStandbyMs);
    return dead === undefined
      ? null
      : { remove: dead.id, reason: `${describeSilence(dead)}, so it is removed` };
  }

  /** Improvements wait until all voters are stable. Each one spreads the voters or raises their priorities, so they end. */
  rebalance(): Decision | null {
    const { voters, view } = this;
    if (!voters.every((voter) => this.isStable(voter))) return null;
    const top = voters.reduce((one, other) => (priorityOf(other) > priorityOf(one) ? other : one));
    const leader = voters.find(({ id }) => id === view.leader);
    if (leader !== undefined && priorityOf(top) > priorityOf(leader))
      return {
        transferTo: top.id,
        reason: `${top.label} has the higher leader priority, so it becomes the leader`,
      };
    for (const voter of this.weakest()) {
      const rest = voters.filter((other) => other !== voter);
      const crowd = countInZone(voter, rest);
      const spreading = this.stable.filter((one) => zoneOf(one) !== "" && countInZone(one, rest) < crowd);
      const preferred = this.stable.filter(
        (one) => priorityOf(one) > priorityOf(top) && countInZone(one, rest) <= crowd,
      );
      const swap =
        this.swap(
          voter,
          zoneOf(voter) === "" ? [] : spreading,
          `zone ${zoneOf(voter)} has ${crowd + 1} voters`,
        ) ?? this.swap(voter, preferred, "a standby has the highest leader priority");
      if (swap !== null) return swap;
    }
    return null;
  }

  /** Promotion and demotion are one joint change, so the quorum never grows in between. */
  swap(
    voter: Observed,
    candidates: readonly Observed[],
    cause: string,
  ): (Decision & { readonly promote: NodeId }) | null {
    const best = this.bestOf(
      candidates,
      this.voters.filter((other) => other !== voter),
    );
    if (best === undefined) return null;
    return {
      promote: best.id,
      demote: voter.id,
      reason: `${cause}, so ${best.label} takes the vote of ${voter.label}`,
    };
  }

  /** The candidate from the zone with the fewest of `voters`, then with the highest priority, then the longest healthy. */
  private bestOf(candidates: readonly Observed[], voters: readonly Observed[]): Observed | undefined {
    return candidates.toSorted(
      (one, other) =>
        countInZone(one, voters) - countInZone(other, voters) ||
        priorityOf(other) - priorityOf(one) ||
        (other.healthyMs ?? 0) - (one.healthyMs ?? 0),
    )[0];
  }

  /** The movable voters, from the most crowded zone and the lowest priority on. */
  private weakest(): readonly Observed[] {
    const { voters } = this;
    return this.movable.toSorted(
      (one, other) =>
        countInZone(other, voters) - countInZone(one, voters) || priorityOf(one) - priorityOf(other),
    );
  }

  private isStable({ healthyMs, failingMs }: Observed): boolean {
    return failingMs === null && healthyMs !== null && healthyMs >= this.view.timing.stableMs;
  }
}

function countInZone(member: Observed, members: readonly Observed[]): number {
  return members.filter((other) => zoneOf(other) === zoneOf(member)).length;
}

function zoneOf({ placement }: Observed): string {
  return placement?.zone ?? "";
}

function priorityOf({ placement }: Observed): number {
  return placement?.leaderPriority ?? 0;
}

function isReplaced({ placement }: Observed): boolean {
  return placement?.formerName !== undefined;
}

function describeSilence({ label, silentMs }: Observed): string {
  return `${label} has not responded for ${Math.round((silentMs ?? 0) / 1000)} s`;
}

/**
 * The autopilot's rules, as a pure function from the leader's view to one action. See "Autopilot" in the README.
 */

import { majoritySize, type NodeId } from "@quorate/raft";
import type { AutopilotTiming } from "../peer-discovery/settings.ts";
import type { MemberInfo, Placement, Roster } from "../replica/roster.ts";

/** One member as the leader sees it. */
export type Observed = {
  readonly id: NodeId;
  readonly label: string;
  readonly isVoter: boolean;
  /** Whether a configuration on record has given it a vote. */
  readonly hasVoted?: boolean;
  /** Whether it can renew the lease on the archive, which no leader has done for a whole lease. */
  readonly isNeededAsLeader?: boolean;
  /** Null for a member that an operator manages. It counts, but is never changed. */
  readonly placement: Placement | null;
  /** For how long it has been healthy without a restart; null if it is not, or has not caught up. */
  readonly healthyMs: number | null;
  /** For how long it has not responded at all; null if it responds, if only while it receives a snapshot. */
  readonly silentMs: number | null;
  /** `up` if it responds or is connected, and `new` if the leader has never heard from it. Default: `up`. */
  readonly link?: "up" | "new" | "down";
  /** If the link is `new`: how long ago it was added. It may have been silent since, although the leader has only just started. */
  readonly addedMs?: number;
  /** Whether its volume is full. */
  readonly isFull?: boolean;
  /** For how long it has been stalled, full or failing repeatedly; null if it is none of these. */
  readonly failingMs: number | null;
  /** For how long its departure has been on record; null if there is none. A member that departs does not count as healthy. */
  readonly departedMs: number | null;
};

export type ClusterView = {
  readonly leader: NodeId;
  readonly wantedVoters: number;
  /** Whether there may be replicas that act as clients, and can become members. */
  readonly hasClients: boolean;
  /**
   * What the names to join stand for: the running `replicas`, or enough `hosts` for all voters, which may still be only seeds. Absent if
   * they are too few for the voters.
   */
  readonly listing?: "replicas" | "hosts" | undefined;
  readonly members: readonly Observed[];
  readonly timing: AutopilotTiming;
};

/** All parts of a decision take effect in one configuration change. */
export type Decision = {
  readonly promote?: NodeId;
  readonly demote?: readonly NodeId[];
  readonly remove?: NodeId;
  readonly transferTo?: NodeId;
  readonly reason: string;
};

/**
 * The leader's response to a member that stops. `wait`: another member can take its vote, or needs it to be passed on. `go`: nobody needs
 * its vote. `keep-vote`: the vote will not move.
 */
export type HandoverVerdict = "wait" | "go" | "keep-vote";

/** A temporary member may not return after a crash, so these take the place of longer configured times. */
const temporaryTiming = { deadVoterMs: 3000, deadStandbyMs: 60_000 };
/** How long the voters wait for a member that is catching up, or for a client, before they shrink. */
const successorWaitMs = 2000;
/** How long a silent temporary member keeps its place from a client. A new member is silent until it has started. */
const placeKeptMs = 10_000;
/** How long a new replica may take to appear in DNS. CoreDNS caches a response for 30 s. */
const listingLagMs = 45_000;

/**
 * The most urgent action; null if there is nothing to do. No action demotes the leader, and only a permanent departure or a visitor makes
 * the voters fewer than wanted.
 */
export function decide(view: ClusterView): Decision | null {
  const rules = new Rules(view);
  return (
    rules.replaceFormerSelf() ??
    rules.withoutVisitors(rules.completeDeparture()) ??
    rules.regainArchive() ??
    rules.fillUp() ??
    rules.reclaimFromVisitors() ??
    rules.shed() ??
    rules.replaceDeadVoter() ??
    rules.removeDeadStandby() ??
    rules.rebalance()
  );
}

/** The only action of a paused autopilot: a temporary voter that leaves deletes its data, so its vote would be lost for good. */
export function decideWhilePaused(view: ClusterView): Decision | null {
  const members = view.members.map((one) =>
    isTemporary(one) && one.placement?.departure === "permanent" ? one : { ...one, departedMs: null },
  );
  const rules = new Rules({ ...view, members });
  return rules.withoutVisitors(rules.completeDeparture(true));
}

/** What a member whose departure is on record must do. See "Departures" in the README. */
export function decideHandover(
  view: ClusterView,
  id: NodeId,
  { isExiting, isPaused }: { readonly isExiting: boolean; readonly isPaused: boolean },
): HandoverVerdict {
  const { members, listing, wantedVoters } = view;
  const leaver = members.find((one) => one.id === id);
  if (leaver?.isVoter !== true) return "go";
  const others = members.filter((one) => one !== leaver);
  const isPermanent = leaver.placement?.departure === "permanent";
  // A standby is given up if it had been silent for long when the departure began. An isolated one is silent on purpose.
  const isGone = ({ link = "up", silentMs, addedMs = 0 }: Observed): boolean =>
    link !== "up" &&
    (silentMs === null || Math.max(silentMs, addedMs) - (leaver.departedMs ?? 0) >= placeKeptMs);
  // A visitor also waits for the replicas that have exited, because they may resume.
  const needsCluster = (one: Observed): boolean =>
    one.placement?.departure === "restart"
      ? one.isVoter || (listing === "replicas" && isUnlisted(leaver, listing))
      : one.departedMs === null && (one.isVoter || !isGone(one));
  if (isPermanent && !isExiting && !others.some(needsCluster)) return "go";
  if (isPaused && !(isPermanent && isTemporary(leaver))) return "keep-vote";
  if (isPermanent && !isExiting) return "wait";
  const voters = members.filter(({ isVoter }) => isVoter).length;
  const mayKeepData = (one: Observed): boolean =>
    one.link !== "down" && !isGone(one) && !(isUnlisted(one, listing) && isCertainVisitor(one, listing));
  const mayTakeVote = (one: Observed): boolean =>
    (one.link ?? "up") === "up" &&
    one.placement !== null &&
    (!one.isVoter || voters > wantedVoters) &&
    !withholdsVote(leaver, one, voters, listing);
  const staying = others.filter(({ departedMs }) => departedMs === null);
  return staying.some(isPermanent || isTemporary(leaver) ? mayKeepData : mayTakeVote) ? "wait" : "keep-vote";
}

/**
 * Whether another temporary replica should hold data: there are as many standbys as voters, and at least two. Visitors do not keep out a
 * listed replica that is needed as a voter.
 */
export function wantsTemporaryMember(view: ClusterView, isListed = view.listing === "replicas"): boolean {
  const { members, wantedVoters } = view;
  const staying = members.filter(
    (one) => one.departedMs === null && !isReplaced(one) && (one.silentMs ?? 0) < placeKeptMs,
  );
  if (staying.filter(isTemporary).length < wantedVoters + Math.max(2, wantedVoters)) return true;
  const visitors = visitorsOf(view);
  return isListed && staying.filter((one) => !visitors.includes(one)).length < wantedVoters;
}

/**
 * The replicas that their names have never listed, such as scripts and consoles. There are none unless a listed replica stays, because
 * somebody must keep the data. Among seeds, a zone or a priority shows that a replica is meant to vote.
 */
function visitorsOf({ members, listing }: ClusterView): readonly Observed[] {
  const stays = ({ placement, silentMs, departedMs }: Observed): boolean =>
    placement?.isListed === true && silentMs === null && departedMs === null;
  if (listing === undefined || !members.some(stays)) return [];
  return members.filter((one) => isUnlisted(one, listing));
}

function isUnlisted(member: Observed, listing: ClusterView["listing"]): boolean {
  return (
    listing !== undefined &&
    member.placement?.names !== undefined &&
    member.placement.isListed !== true &&
    (listing === "replicas" || (zoneOf(member) === "" && priorityOf(member) === 0))
  );
}

/** Whether an unlisted replica has run for so long that DNS would list it by now. */
function isCertainVisitor({ healthyMs }: Observed, listing: ClusterView["listing"]): boolean {
  return listing === "replicas" && (healthyMs ?? 0) >= listingLagMs;
}

/**
 * Whether a voter keeps its vote from a standby. One or two voters need every vote, so a listed replica that will return with its disk gives
 * none to a temporary script, which may end first.
 */
function withholdsVote(
  voter: Observed,
  standby: Observed,
  voters: number,
  listing: ClusterView["listing"],
): boolean {
  const returns = voter.placement?.departure === "restart" && voter.placement.isListed === true;
  return (
    voters <= 2 && returns && !isTemporary(voter) && isTemporary(standby) && isUnlisted(standby, listing)
  );
}

/** What the names to join stand for; see {@link ClusterView.listing}. `names` is their number. */
export function listingOf(roster: Roster, names: number): ClusterView["listing"] {
  const { voters = 0, listedBy } = roster.autopilot ?? {};
  if (membersListedBy(roster, listedBy).length > 0) return "replicas";
  return names >= voters ? "hosts" : undefined;
}

/** The members that the names to join with this hash have listed. */
export function membersListedBy(roster: Roster, names: string | undefined): readonly MemberInfo[] {
  return roster.list().filter(({ placement }) => placement?.isListed === true && placement.names === names);
}

/** The standby that makes way for a new member when the member list is full: the one that has been gone the longest. */
export function evictee({ members }: ClusterView): Observed | undefined {
  return members
    .filter(
      ({ isVoter, placement, silentMs, departedMs }) =>
        !isVoter && placement !== null && (silentMs ?? -1) >= (departedMs === null ? placeKeptMs : 0),
    )
    .toSorted((one, other) => (other.silentMs ?? 0) - (one.silentMs ?? 0))[0];
}

/** The number of voters that the running members are configured for; null if they differ, or have not all recorded one. */
export function expectedVoters({ members }: ClusterView): number | null {
  const running = members.filter(
    (one) => one.placement !== null && one.silentMs === null && one.departedMs === null,
  );
  const numbers = new Set(running.map(({ placement }) => placement?.expect).filter((expect) => expect !== 0));
  return numbers.size === 1 ? ([...numbers][0] ?? null) : null;
}

class Rules {
  /** The standbys that have caught up, and those of them that may get a vote when there is no hurry. */
  private readonly ready: readonly Observed[];
  private readonly stable: readonly Observed[];
  private readonly view: ClusterView;
  private readonly voters: readonly Observed[];
  /** The voters that may lose theirs. */
  private readonly movable: readonly Observed[];
  private readonly standbys: readonly Observed[];
  private readonly visitors: readonly Observed[];

  constructor(view: ClusterView) {
    const { members, leader } = view;
    this.view = view;
    this.visitors = visitorsOf(view);
    this.voters = members.filter(({ isVoter }) => isVoter);
    this.movable = this.voters.filter(({ id, placement }) => placement !== null && id !== leader);
    this.standbys = members.filter(({ isVoter, placement }) => !isVoter && placement !== null);
    this.ready = this.standbys.filter((member) => member.healthyMs !== null && !isReplaced(member));
    this.stable = this.ready.filter((member) => this.isStable(member));
  }

  /** Its data is known to be lost, so there is nothing to wait for. */
  replaceFormerSelf(): Decision | null {
    for (const former of [...this.movable, ...this.standbys]) {
      if (!isReplaced(former) || former.silentMs === null) continue;
      const reason = `${former.placement?.formerName} came back without its data`;
      if (!former.isVoter) return { remove: former.id, reason: `${reason}, so ${former.label} is removed` };
      const swap = this.swapAtOnce(former, reason);
      if (swap !== null) return { promote: swap.promote, remove: former.id, reason: swap.reason };
    }
    return null;
  }

  /** The cluster does not serve until its leader can use the archive, so a member that can gets a vote, and then the leadership. */
  regainArchive(): Decision | null {
    const isNeeded = (one: Observed): boolean => one.isNeededAsLeader === true && one.healthyMs !== null;
    const cause = "no leader has renewed the lease on the archive";
    const voter = this.voters.find(isNeeded);
    if (voter !== undefined)
      return { transferTo: voter.id, reason: `${cause}, so ${voter.label} becomes the leader` };
    const standby = this.bestOf(this.ready.filter(isNeeded), this.voters);
    if (standby === undefined) return null;
    const replaced = this.movable.find(({ healthyMs }) => healthyMs === null) ?? this.weakest()[0];
    return replaced === undefined
      ? { promote: standby.id, reason: `${cause}, so ${standby.label} becomes a voter` }
      : this.swap(replaced, [standby], cause);
  }

  /** Takes the leadership and the votes from members that are stopping. A leader that nobody can succeed yet moves the others' first. */
  completeDeparture(isPaused = false): Decision | null {
    const { voters, view } = this;
    const leader = voters.find(({ id, departedMs }) => id === view.leader && departedMs !== null);
    // A deploy replaces the oldest members first.
    const [successor] = voters
      .filter(({ healthyMs }) => healthyMs !== null)
      .toSorted(
        (one, other) =>
          Number(one.failingMs !== null) - Number(other.failingMs !== null) ||
          this.visitorsLast(one, other) ||
          priorityOf(other) - priorityOf(one) ||
          (one.healthyMs ?? 0) - (other.healthyMs ?? 0),
      );
    if (leader !== undefined && successor !== undefined)
      return {
        transferTo: successor.id,
        reason: `${leader.label} is stopping, so ${successor.label} becomes the leader`,
      };
    const leaving = this.movable.filter(({ departedMs }) => departedMs !== null);
    const permanent = leaving.filter(({ placement }) => placement?.departure === "permanent");
    const [first] = [...permanent, ...leaving];
    if (first !== undefined)
      return (
        this.shed(isPaused ? first : undefined) ??
        this.swapAtOnce(first, `${first.label} is stopping`) ??
        this.shrink(permanent)
      );
    // The only voter needs a second one, to which it can pass the leadership.
    const swap =
      leader !== undefined && voters.length === 1
        ? this.swapAtOnce(leader, `${leader.label} is stopping`)
        : null;
    return swap && { promote: swap.promote, reason: swap.reason };
  }

  /** Demotes voters that leave for good without a successor, and with them as many failed ones as a working majority requires. */
  private shrink(leaving: readonly Observed[]): Decision | null {
    const { members, leader, hasClients } = this.view;
    const isCatchingUp = members.some((one) => (one.healthyMs ?? one.silentMs ?? one.departedMs) === null);
    const hasWaited = leaving.some(({ departedMs }) => (departedMs ?? 0) >= successorWaitMs);
    if (leaving.length === 0 || ((hasClients || isCatchingUp) && !hasWaited)) return null;
    const rest = this.voters.filter((voter) => !leaving.includes(voter));
    const failed = rest.filter(({ id, healthyMs }) => id !== leader && healthyMs === null);
    const excess = Math.max(0, 2 * failed.length - rest.length + 1);
    const dropped = failed.filter((voter) => this.movable.includes(voter)).slice(0, excess);
    if (dropped.length < excess) return null;
    const besides = excess === 0 ? "" : `, without ${names(dropped)}, which would block the rest`;
    return {
      demote: [...leaving, ...dropped].map(({ id }) => id),
      reason: `no standby can take the vote of ${names(leaving)}, which is leaving, so the voters shrink to ${rest.length - excess}${besides}`,
    };
  }

  /**
   * One more voter does not raise the quorum of an even number, so a temporary standby need not prove itself first. Nor do two
   * that have given their votes up at an exit, and have resumed.
   */
  fillUp(): Decision | null {
    const { voters, view } = this;
    const temporary = this.ready.filter(isTemporary);
    const returned = temporary.filter((one) => one.hasVoted === true && !this.isVisitor(one));
    const hasPair = returned.length > 1 && voters.length + 2 <= view.wantedVoters;
    const harmless = voters.length % 2 === 0 ? temporary : hasPair ? returned : [];
    const mayVote = (one: Observed): boolean =>
      !this.isVisitor(one) ||
      !this.dependOnVisitors([...voters, one]) ||
      (view.listing === "hosts" &&
        (this.stable.length > 1 || this.riskyVisitors([...voters, one]).length === 0));
    const best =
      this.bestOf(this.stable.filter(mayVote), voters) ?? this.bestOf(harmless.filter(mayVote), voters);
    if (voters.length >= view.wantedVoters || best === undefined) return null;
    const reason = `the cluster has ${voters.length} of ${view.wantedVoters} voters, so ${best.label} becomes one`;
    return { promote: best.id, reason };
  }

  /** A visitor takes a vote if nobody else can, because it may be a replica that is not listed yet. This takes the vote back. */
  reclaimFromVisitors(): Decision | null {
    const { voters, view } = this;
    const holders = voters.filter((one) => this.isVisitor(one));
    const [first] = holders;
    if (first === undefined) return null;
    const mayTakeOver = (one: Observed): boolean =>
      !this.isVisitor(one) && one.healthyMs !== null && one.failingMs === null;
    const takers = (this.dependOnVisitors(voters) ? this.ready : this.stable).filter(mayTakeOver);
    const movable = holders.filter(({ id }) => id !== view.leader);
    const holder = movable.find(({ healthyMs }) => healthyMs === null) ?? movable[0] ?? first;
    // A failed voter needs the standby more.
    const areOthersHealthy = voters.every((one) => one === holder || one.healthyMs !== null);
    const swap = areOthersHealthy ? this.swap(holder, takers, describeVisitors([holder])) : null;
    if (swap !== null && holder.id !== view.leader) return swap;
    if (swap !== null && voters.length === 1) return { promote: swap.promote, reason: swap.reason };
    const dead = movable.find((one) => isTemporary(one) && this.isSilentFor(one, "deadVoterMs"));
    if (dead !== undefined && this.ready.length === 0)
      return this.withoutVisitors({
        demote: [dead.id],
        reason: `${describeSilence(dead)}, so it becomes a standby`,
      });
    const leader = holders.find(({ id }) => id === view.leader);
    if (leader === undefined) return this.demoteVisitors(voters);
    const successor = voters.find(mayTakeOver);
    const mustYield =
      swap !== null ||
      voters.length > view.wantedVoters ||
      isCertainVisitor(leader, view.listing) ||
      this.riskyVisitors(voters).length > 0;
    if (!mustYield || successor === undefined || voters.some(({ healthyMs }) => healthyMs === null))
      return null;
    return {
      transferTo: successor.id,
      reason: `${describeVisitors([leader])}, so ${successor.label} becomes the leader`,
    };
  }

  /** Amends a demotion so that the quorum does not depend on visitors even for a moment. */
  withoutVisitors(decision: Decision | null): Decision | null {
    if (decision?.demote === undefined) return decision;
    const { promote, demote } = decision;
    const next = this.view.members.filter(
      ({ id, isVoter }) => id === promote || (isVoter && !demote.includes(id)),
    );
    const amendment = this.demoteVisitors(next);
    if (amendment === null || (promote !== undefined && !amendment.demote.includes(promote))) return decision;
    const leaving = this.voters.filter(({ id }) => demote.includes(id));
    return {
      demote: [...demote, ...amendment.demote.filter((id) => id !== promote)],
      reason: `${names(leaving)} cannot vote any more, and ${amendment.reason}`,
    };
  }

  /** Null unless the other voters work without the visitors that endanger them. */
  private demoteVisitors(voters: readonly Observed[]): Required<Pick<Decision, "demote" | "reason">> | null {
    const risky = this.riskyVisitors(voters);
    const rest = voters.filter((one) => !risky.includes(one));
    const healthy = rest.filter(({ healthyMs }) => healthyMs !== null);
    if (
      risky.length === 0 ||
      !healthy.some(({ id }) => id === this.view.leader) ||
      healthy.length < majoritySize(rest.length)
    )
      return null;
    return {
      demote: risky.map(({ id }) => id),
      reason: `${describeVisitors(risky)}, so the voters shrink to ${rest.length}`,
    };
  }

  /** The temporary visitors among these voters that must lose their votes. One of two voters adds no tolerance, whatever it is. */
  private riskyVisitors(voters: readonly Observed[]): readonly Observed[] {
    const { listing, wantedVoters } = this.view;
    const visitors = voters.filter((one) => this.isVisitor(one) && isTemporary(one));
    const isPair = voters.length === 2 && (listing === "replicas" || wantedVoters > 2);
    const areRisky = isPair || visitors.every((one) => isCertainVisitor(one, listing));
    return areRisky && this.dependOnVisitors(voters) ? visitors : [];
  }

  private dependOnVisitors(voters: readonly Observed[]): boolean {
    return voters.filter((one) => !this.isVisitor(one)).length < majoritySize(voters.length);
  }

  private isVisitor(member: Observed): boolean {
    return this.visitors.includes(member);
  }

  private visitorsLast(one: Observed, other: Observed): number {
    return Number(this.isVisitor(one)) - Number(this.isVisitor(other));
  }

  /** A lower wanted number causes a surplus, and so does the handover of the only voter. */
  shed(chosen?: Observed): Decision | null {
    const { voters, view } = this;
    if (voters.length <= view.wantedVoters) return null;
    const worst =
      chosen ??
      this.movable.find(({ healthyMs }) => healthyMs === null) ??
      this.movable.find(({ failingMs }) => failingMs !== null) ??
      this.weakest()[0];
    const healthy = voters.filter((voter) => voter !== worst && voter.healthyMs !== null);
    if (worst === undefined || healthy.length < majoritySize(voters.length - 1)) return null;
    const reason = `the cluster has ${voters.length} voters and ${view.wantedVoters} are wanted, so ${worst.label} becomes a standby`;
    return { demote: [worst.id], reason };
  }

  replaceDeadVoter(): Decision | null {
    const { deadVoterMs } = this.view.timing;
    const dead = this.movable.find((voter) => this.isSilentFor(voter, "deadVoterMs"));
    if (dead !== undefined)
      return isTemporary(dead)
        ? this.swapAtOnce(dead, describeSilence(dead))
        : this.swap(dead, this.stable, describeSilence(dead));
    const failing = this.movable.find(({ failingMs }) => (failingMs ?? -1) >= deadVoterMs);
    if (failing === undefined) return null;
    const seconds = Math.round((failing.failingMs ?? 0) / 1000);
    const rest = this.voters.filter((voter) => voter !== failing);
    return this.swap(
      failing,
      this.stable.filter((one) => !this.riskyVisitors([...rest, one]).includes(one)),
      `${failing.label} has been ${failing.isFull === true ? "out of disk space" : "stalled or restarting"} for ${seconds} s`,
    );
  }

  removeDeadStandby(): Decision | null {
    const left = this.standbys.find(
      ({ placement, silentMs }) => placement?.departure === "permanent" && silentMs !== null,
    );
    if (left !== undefined) return { remove: left.id, reason: `${left.label} has left, so it is removed` };
    const dead = this.standbys.find((standby) => this.isSilentFor(standby, "deadStandbyMs"));
    return dead === undefined
      ? null
      : { remove: dead.id, reason: `${describeSilence(dead)}, so it is removed` };
  }

  /** Improvements wait until all voters are stable. Each one spreads the voters or raises their priorities, so they end. */
  rebalance(): Decision | null {
    const { voters, view } = this;
    if (!voters.every((voter) => this.isStable(voter))) return null;
    const stable = this.stable.filter((one) => !this.isVisitor(one));
    const [top] = voters.toSorted(
      (one, other) => this.visitorsLast(one, other) || priorityOf(other) - priorityOf(one),
    );
    if (top === undefined) return null;
    const leader = voters.find(({ id }) => id === view.leader);
    const preferredTo = (voter: Observed): readonly Observed[] => {
      const rest = voters.filter((other) => other !== voter);
      return stable.filter(
        (one) =>
          voter.placement !== null &&
          priorityOf(one) > priorityOf(top) &&
          countInZone(one, rest) <= countInZone(voter, rest),
      );
    };
    if (leader !== undefined && priorityOf(top) > priorityOf(leader) && preferredTo(top).length === 0)
      return {
        transferTo: top.id,
        reason: `${top.label} has the higher leader priority, so it becomes the leader`,
      };
    for (const voter of this.weakest()) {
      const rest = voters.filter((other) => other !== voter);
      const crowd = countInZone(voter, rest);
      const spreading = stable.filter((one) => zoneOf(one) !== "" && countInZone(one, rest) < crowd);
      const swap =
        this.swap(
          voter,
          zoneOf(voter) === "" ? [] : spreading,
          `zone ${zoneOf(voter)} has ${crowd + 1} voters`,
        ) ?? this.swap(voter, preferredTo(voter), "a standby has the highest leader priority");
      if (swap !== null) return swap;
    }
    // The leader cannot lose its vote, so it makes way first.
    const [heir] = leader === undefined ? [] : preferredTo(leader);
    const interim = this.weakest().at(-1);
    if (heir === undefined || interim === undefined || this.isVisitor(interim)) return null;
    return {
      transferTo: interim.id,
      reason: `${heir.label} has the highest leader priority and needs the leader's vote, so ${interim.label} leads meanwhile`,
    };
  }

  private swapAtOnce(voter: Observed, cause: string): ReturnType<Rules["swap"]> {
    const { voters, view } = this;
    const ready = this.ready.filter((one) => !withholdsVote(voter, one, voters.length, view.listing));
    const stable = ready.filter((one) => this.isStable(one) && !this.isVisitor(one));
    return this.swap(voter, stable, cause) ?? this.swap(voter, ready, cause);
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
      demote: [voter.id],
      reason: `${cause}, so ${best.label} takes the vote of ${voter.label}`,
    };
  }

  /** The candidate from the zone with the fewest of `voters`, then with the highest priority, then the longest healthy. Visitors come last. */
  private bestOf(candidates: readonly Observed[], voters: readonly Observed[]): Observed | undefined {
    return candidates.toSorted(
      (one, other) =>
        this.visitorsLast(one, other) ||
        countInZone(one, voters) - countInZone(other, voters) ||
        priorityOf(other) - priorityOf(one) ||
        (other.healthyMs ?? 0) - (one.healthyMs ?? 0),
    )[0];
  }

  /** The movable voters, from visitors, the most crowded zone and the lowest priority on. */
  private weakest(): readonly Observed[] {
    const { voters } = this;
    return this.movable.toSorted(
      (one, other) =>
        this.visitorsLast(other, one) ||
        countInZone(other, voters) - countInZone(one, voters) ||
        priorityOf(one) - priorityOf(other),
    );
  }

  private isSilentFor(member: Observed, time: keyof typeof temporaryTiming): boolean {
    const configuredMs = this.view.timing[time];
    return (
      (member.silentMs ?? -1) >=
      (isTemporary(member) ? Math.min(configuredMs, temporaryTiming[time]) : configuredMs)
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

function isTemporary({ placement }: Observed): boolean {
  return placement?.isTemporary === true;
}

function isReplaced({ placement }: Observed): boolean {
  return placement?.formerName !== undefined;
}

function names(members: readonly Observed[]): string {
  return members.map(({ label }) => label).join(", ");
}

function describeSilence({ label, silentMs }: Observed): string {
  return `${label} has not responded for ${Math.round((silentMs ?? 0) / 1000)} s`;
}

function describeVisitors(visitors: readonly Observed[]): string {
  return `the names to join do not list ${names(visitors)}`;
}

/**
 * A replica's part when most temporary voters are lost: it serves only within its tenure, counts the survivors, and tells the life cycle
 * whether to continue or to follow a successor. See "A lost majority" in the README.
 */

import type { NodeId } from "@quorate/raft";
import type { Verdict, Waits } from "@quorate/storage";
import { foundingTimeOf } from "../cluster/bootstrap.ts";
import type { LifeCycle, Prospects } from "../life-cycle/life-cycle.ts";
import type { Engine } from "../loop/engine.ts";
import { definiteError } from "../member-error.ts";
import type { Candidate, ConfigVersion, MemberInfo } from "../replica/roster.ts";
import { type FoundMember, leaversOf } from "./affiliation.ts";
import { Census, type Counted, lossOf, termsOf } from "./census.ts";
import { type Discovery, type Failure, membersAmong, type Poll } from "./discovery.ts";
import type { MemberStatusResponse, Status, StatusQuestion, Terms } from "./messages.ts";
import { findShortage } from "./shortage.ts";
import { type Contact, Tenure, type TenureView } from "./tenure.ts";

type MajorityWatchDeps = {
  readonly engine: Engine;
  readonly life: LifeCycle;
  readonly discovery: Discovery;
  readonly self: Candidate;
  readonly graceMs: number;
  /** See `IdentityGuard`. */
  readonly guard: {
    readonly ended: ReadonlySet<NodeId>;
    readonly isNew: boolean;
    readonly leftover: { readonly isStarting: boolean } | null;
  };
  readonly wallNow: () => number;
};

/** What follows from the member list. */
type Roll = {
  readonly version: ConfigVersion | undefined;
  readonly members: readonly (MemberInfo & Counted)[];
  readonly terms: Terms | undefined;
  readonly left: ReadonlySet<string>;
  readonly givenUp: Set<string>;
  /** The addresses of the members on record, past and present. */
  readonly known: ReadonlySet<string>;
  /** The former addresses of members that have moved. */
  readonly vacated: ReadonlySet<string>;
};

export class MajorityWatch {
  /** Whether the member should poll the other nodes continuously. */
  wantsPoll = false;
  private readonly deps: MajorityWatchDeps;
  private readonly tenure: Tenure;
  private readonly census: Census;
  private readonly stepMs: number;
  private readonly startedAtMs: number;
  private cachedRoll: Roll | null = null;
  private hasLeader = false;
  private leaderAtMs: number;
  private leaderlessAtMs: number;
  private isBound = false;
  private hasServed = false;
  /** By the polls alone, because one that is in progress may have an older listing than the discovery. */
  private wasListed = false;
  /** See {@link TenureView}. Others may have seen an earlier process of this member end, until it has been in contact with all. */
  private isExempt = false;
  private wasExempt = false;
  /** A missing voter that may only be cut off. */
  private unproven: string | undefined;
  /** Whether a listed voter neither responds nor refuses connections. It may be serving behind a partition. */
  private hasSilentVoter = false;
  private lost: readonly string[] = [];
  private checkedAtMs: number;
  /** After a pause of this process, links seem to work while it reads what has piled up. */
  private trustsLinksAtMs = 0;

  constructor(deps: MajorityWatchDeps) {
    const nowMs = deps.engine.clock.now();
    this.deps = deps;
    this.stepMs = deps.graceMs / 7;
    this.tenure = new Tenure(deps.graceMs, deps.life.waits?.tenure);
    const ageMs = deps.wallNow() - (deps.life.waits?.renewedAtMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs >= 0) this.tenure.inheritedAtMs = nowMs - ageMs;
    this.census = new Census(deps.life.waits?.census);
    this.tenure.adopt(deps.life.firstTenureUntilMs);
    [this.startedAtMs, this.checkedAtMs, this.leaderAtMs, this.leaderlessAtMs] = [nowMs, nowMs, nowMs, nowMs];
    this.renew();
    deps.life.prospects = () => this.prospects();
    deps.engine.fence = () => this.describeFence();
  }

  /** For how long this member may still serve. */
  get tenureMs(): number {
    return Math.max(0, Math.floor(this.tenure.untilMs - this.deps.engine.clock.now()));
  }

  /** What a restart must not set back; null if there is nothing. */
  get waits(): Waits | null {
    const [census, tenure] = [[...this.census.waited], [...this.tenure.waited]];
    const ageMs = this.deps.engine.clock.now() - this.tenure.lastRenewalAtMs;
    if (this.isBound && ageMs < this.deps.graceMs)
      return { census, tenure, renewedAtMs: 1000 * Math.floor((this.deps.wallNow() - ageMs) / 1000) };
    return hasWaited({ census, tenure }) ? { census, tenure } : null;
  }

  /** The longest pause between two polls, each of which records a recent renewal. */
  get pollEveryMs(): number {
    if (!this.isNamed) return Number.POSITIVE_INFINITY;
    const isUnrecorded =
      this.deps.life.waits?.renewedAtMs === undefined && this.waits?.renewedAtMs !== undefined;
    return isUnrecorded ? 0 : 2 * this.stepMs;
  }

  /** Whether the name can show that members are gone. */
  get isNamed(): boolean {
    return this.roll.terms !== undefined && this.isBound;
  }

  /** Whether a recovery is under way, or waits for a silent voter, beside which no new cluster may begin either. */
  get isRecovering(): boolean {
    return this.roll.terms !== undefined && (this.census.obstacle === null || this.hasSilentVoter);
  }

  /** Call ten times per second. Returns whether the member should poll at once. */
  check(hasLeader: boolean): boolean {
    const { engine, discovery } = this.deps;
    const { stepMs, tenure } = this;
    const nowMs = engine.clock.now();
    const hasChanged = hasLeader !== this.hasLeader || this.cachedRoll !== this.roll;
    const isFenced = this.isBound && nowMs >= tenure.untilMs;
    this.hasLeader = hasLeader;
    if (!hasChanged && !isFenced && nowMs - this.checkedAtMs < stepMs / 5) return false;
    this.renew();
    const { listing } = discovery;
    const isApart = this.isBound && this.lost.length > 0;
    discovery.dependsOnName = isApart;
    const mayBeLost = this.isBound || this.roll.terms !== undefined;
    if (mayBeLost && nowMs - listing.atMs >= (isApart ? stepMs / 5 : 2 * stepMs)) discovery.refreshedScope();
    const isOmitted = listing.isComplete && !this.isListed;
    const leftMs = tenure.untilMs - nowMs;
    const isEnding = leftMs < (listing.addresses.length === 0 ? 3 : 1.2) * stepMs;
    this.wantsPoll = hasLeader
      ? this.isBound && (isEnding || this.isHidden || (isApart && isOmitted) || this.isSideOmitted)
      : mayBeLost;
    if (this.wantsPoll) discovery.mention([...this.lost, ...addressesOf(this.roll.members)]);
    return hasChanged && hasLeader && this.isBound && leftMs <= 0;
  }

  /** Takes each response as it arrives, so that silent addresses do not delay a start. */
  noteStatus(status: Status, polledAtMs: number): void {
    if (status.stage === "member" && status.incarnation === this.incarnation && status.tenureMs)
      this.tenure.adopt(polledAtMs + status.tenureMs);
  }

  /** Takes another node's poll, and returns this member's part of the response. @throws MemberError */
  answer({ id, incarnation, hasLeader = false, at }: StatusQuestion): Partial<MemberStatusResponse> {
    const { engine, discovery } = this.deps;
    const nowMs = engine.clock.now();
    if (
      incarnation === this.incarnation ||
      (incarnation !== undefined && at.some((one) => discovery.wasListed(one)))
    )
      this.census.hear(id, hasLeader, nowMs);
    // A response would let the requester resume, although this member has just given it up.
    if (this.deps.life.contents.verdict === "survivor")
      throw definiteError("stopped", "this member is restarting");
    const { terms } = this.roll;
    return {
      ...{ heard: this.census.report(nowMs), rank: this.rank, ...(terms && { terms }) },
      ...{ tenureMs: this.tenureMs, ended: [...this.deps.guard.ended] },
      ...(this.continuedAtMs !== null && { isSuccessor: true }),
    };
  }

  /**
   * Takes a poll. `hadLeader`: whether its question said so. `isRival`: whether a member's names are this deployment's.
   * Returns the verdict, if the member must restart.
   */
  observe(poll: Poll, hadLeader: boolean, isRival: (other: FoundMember) => boolean): Verdict | null {
    const { engine, self, life, graceMs } = this.deps;
    const { incarnation, roll, tenure } = this;
    const nowMs = engine.clock.now();
    const found = membersAmong(poll.responses);
    const rivals = found.filter((one) => one.incarnation !== incarnation && (one.isRemoved || isRival(one)));
    const isLater = (one: FoundMember): boolean => (one.incarnation ?? 0) > incarnation;
    const serves = (one: FoundMember): boolean => one.hasLeader === true && one.tenureMs !== 0;
    const isTemporary = self.placement.isTemporary === true;
    const hasSuccessor = rivals.some(
      (one) => isLater(one) && ((one.isSuccessor === true && one.isRemoved) || (isTemporary && serves(one))),
    );
    const isServing =
      nowMs < tenure.untilMs || found.some((one) => one.incarnation === incarnation && serves(one));
    if (hasSuccessor && !isServing && roll.terms !== undefined) return "outdated";
    const contacts = new Map<string, Contact>();
    for (const [address, response] of poll.responses) {
      if ("stage" in response) {
        const isOwn = response.stage === "newcomer" || response.incarnation === incarnation;
        contacts.set(address, isOwn ? "ours" : "other");
        if (isOwn) roll.givenUp.delete(address);
      } else if (response.sign === "absent") contacts.set(address, "absent");
    }
    // A member may have moved.
    for (const { node, incarnation: theirs } of found)
      for (const address of theirs === incarnation
        ? (engine.replica.roster.get(node.id)?.addresses ?? [])
        : [])
        contacts.set(address, "ours");
    for (const one of rivals)
      if (serves(one) || (isLater(one) && one.hasLeader === true)) contacts.set(one.address, "rival");
    // Without a name server, only the names show that a later cluster is this deployment's.
    for (const one of poll.listing.addresses.length === 0 ? found : [])
      if (isLater(one) && one.scope?.names === self.placement.names) contacts.set(one.address, "rival");
    const { wasOmitted } = tenure;
    const hadLapsed = tenure.hasLapsed(nowMs);
    if (hadLeader) this.renew({ atMs: poll.atMs, listing: poll.listing, contacts });
    // A successor may have served meanwhile, and have ended or stopped since.
    const wasLong = wasOmitted || [...tenure.waited.values()].some((ms) => ms >= graceMs - this.stepMs);
    const isMissing = (one: string): boolean => !self.addresses.includes(one) && contacts.get(one) !== "ours";
    const hasResumed = hadLapsed && nowMs < tenure.untilMs && roll.terms !== undefined;
    if (hasResumed && wasLong && addressesOf(roll.members).some(isMissing))
      void life.tokens?.raise(Math.floor(this.deps.wallNow()) * 1000);
    if (this.hasLeader) return null;
    // It has received nothing to continue from, and would keep the others from founding a cluster.
    if (this.rank.length === 0)
      return isTemporary && nowMs - this.leaderAtMs > graceMs / 2 ? "outdated" : null;
    return this.isBestSurvivor(poll, nowMs) ? "survivor" : null;
  }

  /** Whether this member's cluster or that one's is an automatic successor. A removal between the two is then no operator's verdict. */
  settles({ incarnation = 0, isSuccessor }: FoundMember): boolean {
    if (incarnation > this.incarnation) return isSuccessor === true && this.roll.terms !== undefined;
    return (
      incarnation < this.incarnation && this.continuedAtMs !== null && foundingTimeOf(incarnation) !== null
    );
  }

  /** What becomes of a cluster without a quorum; undefined if it needs an operator. */
  describeOutlook(): string | undefined {
    const { terms } = this.roll;
    const obstacle =
      this.census.obstacle ??
      (this.unproven === undefined
        ? null
        : `${this.unproven} may only be cut off. If it is gone, restart all replicas; with the option recoverAfterMs that is not needed`);
    return (
      terms &&
      `When they have been gone for ${terms.graceMs / 1000} s, the best survivor continues by itself${obstacle === null ? "" : `, but ${obstacle}`}`
    );
  }

  private isBestSurvivor({ atMs, listing, responses: all }: Poll, nowMs: number): boolean {
    const { engine, self } = this.deps;
    const { members, terms } = this.roll;
    if (terms === undefined) return false;
    // Another deployment may have the address of a former member.
    const responses = new Map(all);
    for (const { address, incarnation, isRemoved } of membersAmong(all))
      if (incarnation !== this.incarnation && !isRemoved && !listing.addresses.includes(address))
        responses.delete(address);
    const others = members.filter(({ id }) => id !== self.id);
    const areFounders = this.areFounders(responses);
    const responding = listing.addresses.filter(
      (one) => self.addresses.includes(one) || "stage" in (responses.get(one) ?? {}),
    );
    const { voters, votersOutgoing } = engine.node.config;
    const otherVoters = others.filter(({ id }) => [...voters, ...votersOutgoing].includes(id));
    const survivors = membersAmong(responses);
    const isSilent = (address: string): boolean =>
      listing.addresses.includes(address) &&
      !responding.includes(address) &&
      (responses.get(address) as Failure | undefined)?.sign !== "absent";
    this.hasSilentVoter = otherVoters.some(
      ({ id, addresses }) => addresses.some(isSilent) && survivors.every(({ node }) => node.id !== id),
    );
    // Without a name, no member is ever shown to be gone. A successor is then as safe as the cluster that these processes could found.
    // Or it gives up only members that do not run: after a restart, those must reach most addresses before they campaign.
    const evidence =
      (areFounders || this.areOthersDown(responses)) &&
      !this.isBound &&
      !this.hasSilentVoter &&
      2 * responding.length > listing.addresses.length
        ? {
            listing: { ...listing, addresses: responding },
            members: others.map((one) => (one.loss === "address" ? { ...one, loss: "name" as const } : one)),
          }
        : { listing, members: others };
    const isDue = this.census.observe({ atMs, nowMs, responses, self, ...evidence, ...terms });
    const { rank } = this;
    this.unproven = areFounders ? undefined : this.findUnproven(otherVoters, responses)?.name;
    return (
      isDue &&
      this.unproven === undefined &&
      (findShortage(engine) !== null || survivors.some(({ shortage }) => shortage)) &&
      survivors.every((one) => compareRanks(rank, one.rank ?? []) >= 0)
    );
  }

  /** Whether most members have restarted together, and the addresses of all others refuse connections. */
  private areOthersDown(responses: Poll["responses"]): boolean {
    const { guard, self } = this.deps;
    const { members, terms } = this.roll;
    const found = membersAmong(responses);
    const missing = members.filter(({ id }) => id !== self.id && found.every(({ node }) => node.id !== id));
    const isDown = (address: string): boolean =>
      (responses.get(address) as Failure | undefined)?.sign === "absent";
    return (
      terms?.trustsName === true &&
      guard.leftover?.isStarting === true &&
      2 * missing.length < members.length &&
      addressesOf(missing).every(isDown)
    );
  }

  /** Whether the responding processes would found a cluster if they had no directories. */
  private areFounders(responses: Poll["responses"]): boolean {
    const { guard, self } = this.deps;
    const nodes = [...responses.values()].filter((one) => "stage" in one);
    return (
      guard.leftover?.isStarting === true &&
      nodes.every((one) => (one.stage === "member" ? one.isStarting === true : one.isClient !== true)) &&
      new Set([self.id, ...nodes.map(({ node }) => node.id)]).size >= (self.placement.expect ?? 0)
    );
  }

  /** Each side of a partition may resolve the name to itself, so by default some survivor must have seen each voter's process end. */
  private findUnproven(voters: Roll["members"], responses: Poll["responses"]): MemberInfo | undefined {
    const { guard, self } = this.deps;
    const nodes = [...responses.values()].filter((one) => "stage" in one);
    const present = new Set([self.id, ...nodes.map(({ node }) => node.id)]);
    const ended = new Set([...guard.ended, ...membersAmong(responses).flatMap((one) => one.ended ?? [])]);
    return voters.find(
      (one) =>
        one.placement?.trustsName !== true &&
        !(present.has(one.id) || ended.has(one.id) || this.census.isDisplaced(one)) &&
        !one.addresses.some((address) => self.addresses.includes(address)),
    );
  }

  private renew(poll?: Pick<TenureView, "atMs" | "listing" | "contacts">): void {
    const { engine, discovery, self } = this.deps;
    const { clock, transport, conditions, node } = engine;
    const { members, left, givenUp, known, vacated } = this.roll;
    const { hasLeader } = this;
    const nowMs = clock.now();
    if (nowMs - this.checkedAtMs > this.stepMs) this.trustsLinksAtMs = nowMs + this.stepMs;
    this.checkedAtMs = nowMs;
    this[hasLeader ? "leaderAtMs" : "leaderlessAtMs"] = nowMs;
    const others = members.filter(({ id }) => id !== self.id);
    const linked = others.filter(
      ({ id }) =>
        nowMs >= this.trustsLinksAtMs &&
        transport.stats(id)?.connected === true &&
        conditions.health(id) === "alive",
    );
    for (const { id } of [self, ...linked]) this.census.hear(id, hasLeader, nowMs);
    const voters = members.filter(({ id }) => node.config.voters.includes(id));
    this.isBound =
      voters.some(({ loss }) => loss === "name") &&
      voters.every((one) => one.loss === "name" || (one.id !== self.id && !linked.includes(one)));
    // The voters may have crashed, and a successor needs no evidence about a standby.
    if ((!hasLeader || nowMs < this.trustsLinksAtMs) && !node.config.voters.includes(self.id))
      this.isExempt = false;
    const { atMs = nowMs, contacts = null, listing: found = discovery.listing } = poll ?? {};
    // A name that lists only ready replicas is empty until these serve, and an empty name permits no successor.
    const isGated = found.isEmpty === true && !this.hasServed;
    const listing = isGated ? { ...found, addresses: self.addresses } : found;
    // Without clients, a listed pod that never was a member is no replica. After a lapse, it may be a successor's.
    const areAllMembers =
      engine.replica.roster.autopilot?.hasClients !== true && !this.tenure.hasLapsed(atMs);
    const isExcused = (address: string): boolean =>
      left.has(address) ||
      (vacated.has(address) && !discovery.wasListed(address)) ||
      (areAllMembers && !known.has(address));
    this.wasListed ||= poll !== undefined && self.addresses.some((one) => found.addresses.includes(one));
    this.hasServed ||= nowMs < this.tenure.untilMs;
    this.lost = this.tenure
      .observe({
        ...{ atMs, listing, contacts, isExcused, givenUp, isBound: this.isBound, isExempt: this.isExempt },
        ...{ self: self.addresses, members: addressesOf(others), linked: addressesOf(linked) },
        isListingOutdated:
          this.deps.guard.isNew && !this.wasListed && listing.addresses.some((one) => left.has(one)),
        exited: addressesOf(others.filter((one) => !voters.includes(one) && one.placement?.departure)),
        standbys: this.hasServed ? [] : addressesOf(others.filter((one) => !voters.includes(one))),
        hasLeader: hasLeader && voters.length > 0,
      })
      .filter((address) => !addressesOf(linked).includes(address));
    this.isExempt ||=
      self.placement.trustsName !== true &&
      members.some(({ id, placement }) => id === self.id && placement?.trustsName !== true) &&
      nowMs < this.tenure.untilMs &&
      hasLeader &&
      ((this.deps.guard.isNew && !this.wasExempt) || this.lost.length === 0);
    this.wasExempt ||= this.isExempt;
  }

  /** Whether only visitors vote. New replicas then learn of the cluster only from its polls. */
  private get isHidden(): boolean {
    const { voters } = this.deps.engine.node.config;
    return (
      this.isBound &&
      !this.roll.members.some(({ id, placement }) => voters.includes(id) && placement?.isListed === true)
    );
  }

  private get isSideOmitted(): boolean {
    const { isComplete, addresses } = this.deps.discovery.listing;
    return isComplete && !addressesOf(this.roll.members).some((one) => addresses.includes(one));
  }

  private get needsTenure(): boolean {
    return this.isBound && (!this.isExempt || this.tenure.isOmitted);
  }

  private describeFence(): string | null {
    const { engine, graceMs } = this.deps;
    if (!this.needsTenure || engine.clock.now() < this.tenure.untilMs || engine.conditions.hasLostQuorum)
      return null;
    return `this replica grants nothing until it is sure that no other cluster has taken the place of its own${this.lost.length === 0 ? "" : `. It resumes when it reaches ${this.lost.slice(0, 8).join(", ")}, or at the latest when the names of the replicas have listed only its side for ${graceMs / 1000} s`}`;
  }

  private get isListed(): boolean {
    const { discovery, self, engine } = this.deps;
    const { addresses, atMs } = discovery.listing;
    return (
      engine.clock.now() - atMs < 3 * this.stepMs && self.addresses.some((one) => addresses.includes(one))
    );
  }

  /** Whether this is a visitor that has lost its leader and all listed members. New replicas found a cluster without waiting for it. */
  private get mayBeOverlooked(): boolean {
    const { engine, self } = this.deps;
    const { members, terms } = this.roll;
    const listed = members.filter(({ placement }) => placement?.isListed === true);
    const isLost = ({ id }: MemberInfo): boolean =>
      id !== self.id && engine.conditions.health(id) !== "alive";
    return !this.hasLeader && terms?.loss === "name" && listed.length > 0 && listed.every(isLost);
  }

  /** No successor begins without a listed survivor, and it then has all of that one's grants. */
  private prospects(): Prospects {
    const { tenure, continuedAtMs } = this;
    const { terms } = this.roll;
    const nowMs = this.deps.engine.clock.now();
    const foundedAtUs = foundingTimeOf(this.incarnation);
    const mayBeGivenUp = !this.isListed || this.leaderlessAtMs < tenure.untilMs;
    return {
      terms,
      hasLapsed:
        this.mayBeOverlooked ||
        (this.needsTenure &&
          mayBeGivenUp &&
          tenure.hasLapsed(nowMs) &&
          nowMs - this.startedAtMs > this.stepMs),
      origin:
        continuedAtMs !== null
          ? { kind: "survivor", atMs: continuedAtMs }
          : foundedAtUs === null || this.rank.length === 0
            ? undefined
            : { kind: "empty", atMs: Math.floor(foundedAtUs / 1000) },
    };
  }

  private get incarnation(): number {
    return this.deps.engine.incarnationGuard.incarnation ?? 0;
  }

  private get continuedAtMs(): number | null {
    const continued = this.deps.engine.replica.roster.autopilot?.continued;
    return continued?.incarnation === this.incarnation ? continued.atMs : null;
  }

  /** Empty if this member cannot continue. */
  private get rank(): readonly number[] {
    const { id, node, replica } = this.deps.engine;
    const canContinue = replica.roster.get(id) !== undefined && this.deps.life.contents.verdict !== "copy";
    return canContinue ? [this.incarnation, node.termAt(node.lastIndex), node.lastIndex, id] : [];
  }

  private get roll(): Roll {
    const { roster } = this.deps.engine.replica;
    const history = roster.history();
    const version = history.at(-1);
    if (this.cachedRoll !== null && this.cachedRoll.version === version) return this.cachedRoll;
    const { names } = this.deps.self.placement;
    const isNamed = roster.list().some(({ placement }) => lossOf(placement, names) === "name");
    const members = roster.list().map((one) => {
      const loss = lossOf(one.placement, names);
      // A member that the name has not listed yet is bound by what the cluster knows of the name, and a standby by the voters' tenure.
      const isCovered =
        names !== undefined &&
        one.placement?.names === names &&
        (roster.autopilot?.listedBy === names ||
          (isNamed && version?.config.learners.includes(one.id) === true));
      return { ...one, loss: loss === "address" && isCovered ? "name" : loss } as const;
    });
    this.cachedRoll = {
      ...{ version, members, left: leaversOf(roster) },
      terms: roster.autopilot?.isPaused === true ? undefined : termsOf(members),
      known: new Set(history.flatMap((one) => addressesOf(one.members))),
      vacated: new Set(
        history
          .flatMap((one) => addressesOf(one.members.filter(({ id }) => roster.get(id) !== undefined)))
          .filter((address) => !addressesOf(members).includes(address)),
      ),
      givenUp: givenUpIn(this.continuedAtMs === null ? [] : history),
    };
    return this.cachedRoll;
  }
}

/** Whether a member has begun to wait for others. */
export function hasWaited(waits: Waits | null): boolean {
  return waits !== null && [...waits.census, ...waits.tenure].some(([, ms]) => ms > 0);
}

/** The addresses that a recovery has taken from the member list, and that no later member has had. */
function givenUpIn(history: readonly ConfigVersion[]): Set<string> {
  const addresses = new Set<string>();
  for (const [at, { by, members }] of history.entries()) {
    if (by.startsWith("rescue by"))
      for (const one of addressesOf(history[at - 1]?.members ?? [])) addresses.add(one);
    for (const one of addressesOf(members)) addresses.delete(one);
  }
  return addresses;
}

function addressesOf(members: readonly MemberInfo[]): readonly string[] {
  return members.flatMap(({ addresses }) => addresses.slice(0, 1));
}

function compareRanks(one: readonly number[], other: readonly number[]): number {
  return one.map((part, at) => part - (other[at] ?? -1)).find((difference) => difference !== 0) ?? 0;
}

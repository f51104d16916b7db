/**
 * Gathers a replica's evidence on its cluster's majority. It renews the serving lease, runs the survivor poll, and passes both to the
 * rules in `life-cycle/majority-verdicts.ts`.
 */

import { definiteError } from "@quorate/foundation/member-error";
import type { Waits } from "@quorate/storage";
import { foundingTimeOf } from "../cluster/bootstrap.ts";
import type { Judgement } from "../life-cycle/identity-verdicts.ts";
import type { Prospects } from "../life-cycle/life-cycle.ts";
import { judgeSuccession, judgeSurvival, rankOf } from "../life-cycle/majority-verdicts.ts";
import type { RecoveryDeps } from "../lost-majority-plug-in.ts";
import type { FoundMember } from "../peer-discovery/affiliation.ts";
import { type Discovery, membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import type { MemberStatusResponse, StatusQuestion } from "../peer-discovery/messages.ts";
import { findShortage } from "../peer-discovery/shortage.ts";
import type { Candidate, MemberInfo } from "../replica/roster.ts";
import { addressesOf, type Roll, rollOf } from "./member-roll.ts";
import { type Contact, type LeaseView, ServingLease } from "./serving-lease.ts";
import { gatherEvidence } from "./survivor-evidence.ts";
import { SurvivorPoll } from "./survivor-poll.ts";

type MajorityWatchDeps = Omit<RecoveryDeps, "forming"> & {
  readonly discovery: Discovery;
  readonly self: Candidate;
  readonly graceMs: number;
  /** Null for a replica with a disk. */
  readonly directory: { readonly isStarting: boolean } | null;
};

export class MajorityWatch {
  /** Whether the member should poll the other nodes continuously. */
  wantsPoll = false;
  private readonly deps: MajorityWatchDeps;
  private readonly lease: ServingLease;
  private readonly survivors: SurvivorPoll;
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
  /** See {@link LeaseView.isExempt}. Others may have seen an earlier process of this member end, until it has been in contact with all. */
  private exemption: "none" | "held" | "lost" = "none";
  /** A missing voter that may only be partitioned. */
  private unproven: string | undefined;
  private hasSilentVoter = false;
  private lost: readonly string[] = [];
  private checkedAtMs: number;
  /** After a pause of this process, links seem to work while it reads what has piled up. */
  private trustsLinksAtMs = 0;

  constructor(deps: MajorityWatchDeps) {
    const nowMs = deps.engine.clock.now();
    this.deps = deps;
    this.stepMs = deps.graceMs / 7;
    // `tenure` and `census` are the stored names of the lease and the survivor poll.
    const { tenure, census, renewedAtMs = Number.NEGATIVE_INFINITY } = deps.life.waits ?? {};
    const ageMs = deps.wallNow() - renewedAtMs;
    this.lease = new ServingLease(deps.graceMs, tenure, ageMs >= 0 ? nowMs - ageMs : undefined);
    this.survivors = new SurvivorPoll(census);
    this.lease.adopt(deps.life.firstTenureUntilMs);
    [this.startedAtMs, this.checkedAtMs, this.leaderAtMs, this.leaderlessAtMs] = [nowMs, nowMs, nowMs, nowMs];
    this.renew();
    deps.engine.fence = () => this.describeFence();
  }

  /** For how long this member may still serve. */
  get leaseMs(): number {
    return Math.max(0, Math.floor(this.lease.untilMs - this.deps.engine.clock.now()));
  }

  /** What a restart must not set back; null if there is nothing. */
  get waits(): Waits | null {
    const [census, tenure] = [[...this.survivors.waited], [...this.lease.waited]];
    const ageMs = this.deps.engine.clock.now() - this.lease.lastRenewalAtMs;
    if (this.isBound && ageMs < this.deps.graceMs)
      return { census, tenure, renewedAtMs: 1000 * Math.floor((this.deps.wallNow() - ageMs) / 1000) };
    return hasWaited({ census, tenure }) ? { census, tenure } : null;
  }

  /** The longest pause between two polls, each of which records a recent renewal. */
  get pollEveryMs(): number {
    if (!this.dependsOnDns) return Number.POSITIVE_INFINITY;
    const isUnrecorded =
      this.deps.life.waits?.renewedAtMs === undefined && this.waits?.renewedAtMs !== undefined;
    return isUnrecorded ? 0 : 2 * this.stepMs;
  }

  /** Whether DNS can show that members are gone. */
  get dependsOnDns(): boolean {
    return this.roll.terms !== undefined && this.isBound;
  }

  /** Whether a recovery is under way, or waits for a silent voter, beside which no new cluster may begin either. */
  get isRecovering(): boolean {
    return this.roll.terms !== undefined && (this.survivors.obstacle === null || this.hasSilentVoter);
  }

  /** Call ten times per second. Returns whether the member should poll at once. */
  check(hasLeader: boolean): boolean {
    const { engine, discovery } = this.deps;
    const { stepMs, lease } = this;
    const nowMs = engine.clock.now();
    const hasChanged = hasLeader !== this.hasLeader;
    const isFenced = this.isBound && nowMs >= lease.untilMs;
    this.hasLeader = hasLeader;
    if (!hasChanged && !isFenced && nowMs - this.checkedAtMs < stepMs / 5) return false;
    this.renew();
    const { listing } = discovery;
    const isApart = this.isBound && this.lost.length > 0;
    discovery.dependsOnName = isApart;
    const mayBeLost = this.isBound || this.roll.terms !== undefined;
    if (mayBeLost && nowMs - listing.atMs >= (isApart ? stepMs / 5 : 2 * stepMs)) discovery.refreshedScope();
    const isOmitted = listing.isComplete && !this.isListed;
    const leftMs = lease.untilMs - nowMs;
    const isEnding = leftMs < (listing.addresses.length === 0 ? 3 : 1.2) * stepMs;
    this.wantsPoll = hasLeader
      ? this.isBound && (isEnding || this.isHidden || (isApart && isOmitted) || this.isSideOmitted)
      : mayBeLost;
    if (this.wantsPoll) discovery.mention([...this.lost, ...addressesOf(this.roll.members)]);
    return hasChanged && hasLeader && this.isBound && leftMs <= 0;
  }

  /** Takes the status of a member of this cluster. */
  noteStatus({ tenureMs }: MemberStatusResponse, polledAtMs: number): void {
    if (tenureMs) this.lease.adopt(polledAtMs + tenureMs);
  }

  /** Takes another node's poll, and returns this member's part of the response. @throws MemberError */
  answer({ id, incarnation, hasLeader = false, at }: StatusQuestion): Partial<MemberStatusResponse> {
    const { engine, discovery } = this.deps;
    const nowMs = engine.clock.now();
    if (
      incarnation === this.incarnation ||
      (incarnation !== undefined && at.some((one) => discovery.wasListed(one)))
    )
      this.survivors.hear(id, hasLeader, nowMs);
    // A response would let the requester resume, although this member has just given it up.
    if (this.deps.life.contents.verdict === "survivor")
      throw definiteError("stopped", "this member is restarting");
    const { terms } = this.roll;
    return {
      ...{ heard: this.survivors.report(nowMs), rank: this.rank, ...(terms && { terms }) },
      ...{ tenureMs: this.leaseMs, ended: [...this.deps.ended] },
      ...(this.continuedAtMs !== null && { isSuccessor: true }),
    };
  }

  /** See `MemberRecovery.observe`. */
  observe(poll: Poll, hadLeader: boolean, isRival: (other: FoundMember) => boolean): Judgement | null {
    const { engine, self, life, graceMs } = this.deps;
    const { incarnation, roll, lease } = this;
    const nowMs = engine.clock.now();
    const found = membersAmong(poll.responses);
    const rivals = found.filter((one) => one.incarnation !== incarnation && (one.isRemoved || isRival(one)));
    const succession = judgeSuccession({
      mayRecover: roll.terms !== undefined,
      isTemporary: self.placement.isTemporary === true,
      isServing: nowMs < lease.untilMs || found.some((one) => one.incarnation === incarnation && serves(one)),
      later: rivals
        .filter((one) => this.isLater(one))
        .map((one) => ({ hasGivenUp: one.isSuccessor === true && one.isRemoved, serves: serves(one) })),
    });
    if (succession !== null) return succession;
    const contacts = this.findContacts(poll, rivals);
    const { wasDropped } = lease;
    const hadLapsed = lease.hasLapsed(nowMs);
    if (hadLeader) this.renew({ atMs: poll.atMs, listing: poll.listing, contacts });
    // A successor may have served meanwhile, and have ended or stopped since.
    const wasLong = wasDropped || [...lease.waited.values()].some((ms) => ms >= graceMs - this.stepMs);
    const isMissing = (one: string): boolean => !self.addresses.includes(one) && contacts.get(one) !== "ours";
    const hasResumed = hadLapsed && nowMs < lease.untilMs && roll.terms !== undefined;
    if (hasResumed && wasLong && addressesOf(roll.members).some(isMissing))
      void life.tokens?.raise(Math.floor(this.deps.wallNow()) * 1000);
    return this.hasLeader ? null : this.pollSurvivors(poll, nowMs);
  }

  private isLater({ incarnation = 0 }: FoundMember): boolean {
    return incarnation > this.incarnation;
  }

  private findContacts({ responses, listing }: Poll, rivals: readonly FoundMember[]): Map<string, Contact> {
    const { engine, self } = this.deps;
    const { incarnation, roll } = this;
    const contacts = new Map<string, Contact>();
    for (const [address, response] of responses) {
      if ("stage" in response) {
        const isOwn = response.stage === "newcomer" || response.incarnation === incarnation;
        contacts.set(address, isOwn ? "ours" : "other");
        if (isOwn) roll.givenUp.delete(address);
      } else if (response.sign === "absent") contacts.set(address, "absent");
    }
    const found = membersAmong(responses);
    // A member may have moved.
    for (const { node } of found.filter((one) => one.incarnation === incarnation))
      for (const address of engine.replica.roster.get(node.id)?.addresses ?? [])
        contacts.set(address, "ours");
    for (const one of rivals)
      if (serves(one) || (this.isLater(one) && one.hasLeader === true)) contacts.set(one.address, "rival");
    // Without a name server, only the names show that a later cluster is this deployment's.
    for (const one of listing.addresses.length === 0 ? found : [])
      if (this.isLater(one) && one.scope?.names === self.placement.names) contacts.set(one.address, "rival");
    return contacts;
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
      this.survivors.obstacle ??
      (this.unproven === undefined
        ? null
        : `${this.unproven} may only be cut off. If it is gone, restart all replicas; with the option recoverAfterMs that is not needed`);
    return (
      terms &&
      `When they have been gone for ${terms.graceMs / 1000} s, the best survivor continues by itself${obstacle === null ? "" : `, but ${obstacle}`}`
    );
  }

  private pollSurvivors(poll: Poll, nowMs: number): Judgement | null {
    const { engine, self, ended, directory, graceMs } = this.deps;
    const { roll, rank, incarnation, isBound, survivors } = this;
    const { voters, votersOutgoing } = engine.node.config;
    const { hasSilentVoter, unproven, ...view } = gatherEvidence(
      {
        self,
        roll,
        incarnation,
        isBound,
        ended,
        voters: [...voters, ...votersOutgoing],
        isStarting: directory?.isStarting === true,
      },
      poll,
    );
    let isOver = false;
    if (rank.length > 0 && roll.terms !== undefined) {
      isOver = survivors.observe({ atMs: poll.atMs, nowMs, self, ...view, ...roll.terms });
      this.hasSilentVoter = hasSilentVoter;
      this.unproven = unproven.find((one) => !survivors.isDisplaced(one))?.name;
    }
    const others = membersAmong(view.responses);
    return judgeSurvival({
      ...{
        rank,
        graceMs,
        isTemporary: self.placement.isTemporary === true,
        leaderlessMs: nowMs - this.leaderAtMs,
      },
      otherRanks: others.map((one) => one.rank ?? []),
      areOthersGone: isOver && this.unproven === undefined,
      lacksQuorum: findShortage(engine) !== null || others.some(({ shortage }) => shortage),
    });
  }

  private renew(poll?: Pick<LeaseView, "atMs" | "listing" | "contacts">): void {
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
    for (const { id } of [self, ...linked]) this.survivors.hear(id, hasLeader, nowMs);
    const voters = members.filter(({ id }) => node.config.voters.includes(id));
    this.isBound =
      voters.some(({ loss }) => loss === "name") &&
      voters.every((one) => one.loss === "name" || (one.id !== self.id && !linked.includes(one)));
    // The voters may have crashed, and a successor needs no evidence about a standby.
    if (
      (!hasLeader || nowMs < this.trustsLinksAtMs) &&
      !node.config.voters.includes(self.id) &&
      this.exemption === "held"
    )
      this.exemption = "lost";
    const { atMs = nowMs, contacts = null, listing: found = discovery.listing } = poll ?? {};
    // A name that lists only ready replicas is empty until these serve, and an empty name permits no successor.
    const isGated = found.isEmpty === true && !this.hasServed;
    const listing = isGated ? { ...found, addresses: self.addresses } : found;
    // Without clients, a listed pod that never was a member is no replica. After a lapse, it may be a successor's.
    const areAllMembers = engine.replica.roster.autopilot?.hasClients !== true && !this.lease.hasLapsed(atMs);
    const isExcused = (address: string): boolean =>
      left.has(address) ||
      (vacated.has(address) && !discovery.wasListed(address)) ||
      (areAllMembers && !known.has(address));
    this.wasListed ||= poll !== undefined && self.addresses.some((one) => found.addresses.includes(one));
    this.hasServed ||= nowMs < this.lease.untilMs;
    this.lost = this.lease
      .observe({
        ...{
          atMs,
          listing,
          contacts,
          isExcused,
          givenUp,
          isBound: this.isBound,
          isExempt: this.exemption === "held",
        },
        ...{ self: self.addresses, members: addressesOf(others), linked: addressesOf(linked) },
        isListingOutdated:
          this.deps.isNew && !this.wasListed && listing.addresses.some((one) => left.has(one)),
        exited: addressesOf(others.filter((one) => !voters.includes(one) && one.placement?.departure)),
        standbys: this.hasServed ? [] : addressesOf(others.filter((one) => !voters.includes(one))),
        hasLeader: hasLeader && voters.length > 0,
      })
      .filter((address) => !addressesOf(linked).includes(address));
    const mayBeExempt =
      self.placement.trustsName !== true &&
      members.some(({ id, placement }) => id === self.id && placement?.trustsName !== true);
    const isKnownToAll = (this.deps.isNew && this.exemption === "none") || this.lost.length === 0;
    if (mayBeExempt && hasLeader && nowMs < this.lease.untilMs && isKnownToAll) this.exemption = "held";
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

  private get needsLease(): boolean {
    return this.isBound && (this.exemption !== "held" || this.lease.isOmitted);
  }

  private describeFence(): string | null {
    const { engine, graceMs } = this.deps;
    if (!this.needsLease || engine.clock.now() < this.lease.untilMs || engine.conditions.hasLostQuorum)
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
  prospects(): Prospects {
    const { lease, continuedAtMs } = this;
    const { terms } = this.roll;
    const nowMs = this.deps.engine.clock.now();
    const foundedAtUs = foundingTimeOf(this.incarnation);
    const mayBeGivenUp = !this.isListed || this.leaderlessAtMs < lease.untilMs;
    return {
      terms,
      hasLapsed:
        this.mayBeOverlooked ||
        (this.needsLease && mayBeGivenUp && lease.hasLapsed(nowMs) && nowMs - this.startedAtMs > this.stepMs),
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
    const { lastIndex } = node;
    return canContinue
      ? rankOf({ incarnation: this.incarnation, lastTerm: node.termAt(lastIndex), lastIndex, id })
      : [];
  }

  private get roll(): Roll {
    const { roster } = this.deps.engine.replica;
    if (this.cachedRoll === null || this.cachedRoll.version !== roster.history().at(-1))
      this.cachedRoll = rollOf(roster, this.deps.self.placement.names, this.continuedAtMs !== null);
    return this.cachedRoll;
  }
}

/** Whether a member has begun to wait for others. */
export function hasWaited(waits: Waits | null): boolean {
  return waits !== null && [...waits.census, ...waits.tenure].some(([, ms]) => ms > 0);
}

function serves({ hasLeader, tenureMs }: FoundMember): boolean {
  return hasLeader === true && tenureMs !== 0;
}

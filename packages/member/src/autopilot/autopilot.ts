/**
 * The autopilot: observes the members and, on the leader, admits new ones and carries out the decisions of `decide.ts`. Every action
 * is a configuration change, so the history shows it with its reason.
 */

import { definiteError, MemberError } from "@quorate/foundation/member-error";
import { type ConfChangeSingle, ConfChangeType, type NodeId, Role } from "@quorate/raft";
import { TransportError } from "@quorate/transport";
import type { MembershipChanger, Said } from "../cluster/membership-change.ts";
import type { MembershipChecks } from "../cluster/membership-checks.ts";
import type { AutopilotRequest } from "../cluster/peer-server.ts";
import { stepDown } from "../cluster/step-down.ts";
import { addressKey } from "../loop/address-book.ts";
import type { Engine } from "../loop/engine.ts";
import { hasChosenVoters } from "../migrations.ts";
import { type Admitted, membersMax, votersMax } from "../peer-discovery/messages.ts";
import type { AutopilotTiming } from "../peer-discovery/settings.ts";
import { requestKind } from "../peer-requests.ts";
import {
  type AutopilotState,
  autopilotRequester,
  type Candidate,
  type ClientWhen,
  type Departure,
  type MemberInfo,
  type NewMember,
  type Placement,
} from "../replica/roster.ts";
import {
  type ClusterView,
  type Decision,
  decide,
  decideHandover,
  decideWhilePaused,
  evictee,
  expectedVoters,
  listingOf,
  membersListedBy,
  type Observed,
  wantsTemporaryMember,
} from "./decide.ts";
import { FailureHistory } from "./failure-history.ts";
import { PastVoters } from "./past-voters.ts";

export type AutopilotDeps = {
  readonly engine: Engine;
  readonly changer: MembershipChanger;
  readonly checks: MembershipChecks;
  readonly wallNow: () => number;
  readonly timing: AutopilotTiming;
  /** The number of voters for a cluster that has none recorded yet; 0 for as many as it has. */
  readonly voters: number;
  /** This member's names to join. */
  readonly names: readonly string[];
  /** Whether this member is stopping. */
  readonly isStopping: () => boolean;
};

const observeEveryMs = 500;
/** When no client has taken a free place for this long, there are none. */
const clientsGoneMs = 10_000;
/** For this long after it finds itself in the member list, a member may still be applying old records. */
const catchUpMs = 1000;
const probeTimeoutMs = 2000;
/** A member that seemed to be stopping is probed again after this long: a late request may have come from its previous process. */
const stoppingMs = 5000;

export class Autopilot {
  private readonly deps: AutopilotDeps;
  /** Kept on followers too, so that the times survive a change of leader. */
  private readonly aliveSinceMs = new Map<NodeId, number>();
  private readonly silentSinceMs = new Map<NodeId, number>();
  private readonly departedSinceMs = new Map<NodeId, number>();
  /** When each member was last seen with a full volume. */
  private readonly fullAtMs = new Map<NodeId, number>();
  private readonly failures = new Map<NodeId, FailureHistory>();
  private readonly pastVoters = new PastVoters();
  /** The clock of `failures`. It runs only while there is a leader, because nobody can make progress without one. */
  private ledMs = 0;
  /** The members that were seen stopping, each with the incarnation that was connected then. */
  private readonly stopping = new Map<NodeId, { incarnation: number | null; atMs: number }>();
  private observeAtMs = 0;
  private isActing = false;
  private lastFullAtMs = 0;

  constructor(deps: AutopilotDeps) {
    this.deps = deps;
  }

  /** Called ten times per second. */
  poll(): void {
    const { clock, progress, node, rest } = this.deps.engine;
    // At rest there is one poll in each interval, which must not be skipped for being a little early.
    if (clock.now() >= this.observeAtMs - (rest.isResting ? observeEveryMs / 2 : 0)) {
      this.observeAtMs = clock.now() + observeEveryMs;
      if (progress.hasLeader) this.recordFailures();
      this.act();
    } else if (
      node.role === Role.leader &&
      node.config.voters.some((id) => this.departureOf(id) !== undefined)
    )
      this.act();
  }

  /** Whether a replica that acts as a client would be admitted now. */
  hasRoom(): boolean {
    const view = this.observe();
    return wantsTemporaryMember(view) && (view.members.length < membersMax || evictee(view) !== undefined);
  }

  /** Serves a request on the leader. @throws MemberError */
  async serve(request: AutopilotRequest): Promise<unknown> {
    const { engine, changer } = this.deps;
    await changer.untilIdle();
    const state = engine.replica.roster.autopilot;
    if (state === null) throw definiteError("refused", "the autopilot has not started yet; try again");
    if (request.kind === "register") return this.register(request.candidate, state, request.asClient);
    if (request.kind === "set-autopilot") return this.set(request.change, state, request.by);
    await this.recordDeparture(request.id, request.departure);
    this.act();
    return decideHandover(this.observe(), request.id, {
      isExiting: request.stop === "exit",
      isPaused: state.isPaused,
    });
  }

  /** Observes, and on the leader starts the next action unless one is in progress. */
  private act(): void {
    const { engine, changer } = this.deps;
    const { node } = engine;
    const view = this.observe();
    if (!wantsTemporaryMember(view) || node.role !== Role.leader) this.lastFullAtMs = engine.clock.now();
    if (
      !engine.isRunning ||
      node.role !== Role.leader ||
      this.isActing ||
      changer.isBusy ||
      node.isChangePending
    )
      return;
    const action = this.start(view);
    if (action === null) return;
    this.isActing = true;
    action.then(
      () => {
        this.isActing = false;
        if (this.departedSinceMs.size > 0) this.act();
      },
      (error: unknown) => {
        // The next observation decides again.
        this.isActing = false;
        if (!(error instanceof MemberError)) engine.fail("the autopilot failed", error);
      },
    );
  }

  private start(view: ClusterView): Promise<void> | null {
    const { replica, clock } = this.deps.engine;
    const state = replica.roster.autopilot;
    if (state === null) return this.enable();
    const returned = replica.roster.list().find(({ id }) => this.mayBeBack(id));
    if (returned !== undefined) return this.endDeparture(returned);
    const listedBy = this.findNamesOfReplicas(state);
    if (listedBy !== undefined)
      return this.update(
        { ...state, listedBy },
        "the names to join list the replicas, so other processes are visitors",
      );
    const decision = state.isPaused ? decideWhilePaused(view) : decide(view);
    if (decision !== null) return this.carryOut(decision);
    if (state.isPaused) return null;
    const voters = expectedVoters(view) ?? state.voters;
    if (voters !== state.voters && !this.isPinned(state))
      return this.update(
        { ...state, voters, isPinned: false },
        `set to ${voters} voters, as all running members expect`,
      );
    // The history is limited, so what only it records must move to the state.
    if (state.isPinned === undefined && this.isPinned(state))
      return this.update(
        { ...state, isPinned: true },
        `keeps ${state.voters} voters, whatever the members expect`,
      );
    return state.hasClients === true && clock.now() - this.lastFullAtMs >= clientsGoneMs
      ? this.update({ ...state, hasClients: false }, "no replica acts as a client any more")
      : null;
  }

  /** The hash of this member's names, if they turn out to stand for enough replicas, and not just for one host each. */
  private findNamesOfReplicas({ voters, listedBy }: AutopilotState): string | undefined {
    const { id, replica } = this.deps.engine;
    const names = replica.roster.get(id)?.placement?.names;
    if (names === listedBy) return undefined;
    // A seed that has moved may be in the member list twice.
    const { length } = membersListedBy(replica.roster, names).filter(
      (one) => !this.silentSinceMs.has(one.id),
    );
    return length >= voters && length > this.deps.names.length ? names : undefined;
  }

  /** Migration: release 0.3.0 stored an operator's choice only in the history. */
  private isPinned({ isPinned }: AutopilotState): boolean {
    const { roster } = this.deps.engine.replica;
    return isPinned ?? roster.history().some(({ by }) => hasChosenVoters(by));
  }

  private departureOf(id: NodeId): Departure | undefined {
    return this.deps.engine.replica.roster.get(id)?.placement?.departure;
  }

  /** A leader that has joined since a departure must not begin the wait for successors again, because an exiting voter cannot stay that long. */
  private departureAgeMs(id: NodeId): number {
    const { id: self, clock, replica } = this.deps.engine;
    const history = replica.roster.history();
    const before = history.findLastIndex(({ members }) =>
      members.every((one) => one.id !== id || one.placement?.departure === undefined),
    );
    const recorded = history[before + 1];
    const isNew = clock.now() - (this.aliveSinceMs.get(self) ?? clock.now()) < catchUpMs;
    // Wall clocks may differ, so only a standby that has just started relies on the record's time.
    if (recorded === undefined || !isNew || recorded.config.voters.includes(self)) return 0;
    const wallMs = this.deps.wallNow();
    return Math.max(0, wallMs - (recorded.proposedAtMs || wallMs));
  }

  private async recordDeparture(id: NodeId, departure: Departure): Promise<void> {
    const member = this.deps.engine.replica.roster.get(id);
    if (member?.placement === undefined) return;
    this.noteStopping(id);
    if (member.placement.departure === departure) return;
    const entry = { id, addresses: member.addresses, placement: { ...member.placement, departure } };
    await this.change(
      [],
      { members: [entry] },
      `${labelOf(member)} is ${departure === "restart" ? "stopping" : "leaving"}`,
    );
  }

  /** Whether a departed member is running, and not known to be the process that stops. */
  private mayBeBack(id: NodeId): boolean {
    const { engine, isStopping } = this.deps;
    if (this.departureOf(id) === undefined) return false;
    if (id === engine.id) return !isStopping();
    return (
      engine.transport.stats(id)?.connected === true &&
      engine.conditions.health(id) === "alive" &&
      !this.seemsToStop(id)
    );
  }

  /** Clears the departure of a member that has returned. */
  private async endDeparture(member: MemberInfo): Promise<void> {
    const { id, addresses } = member;
    const { departure: _, ...placement } = member.placement as Placement;
    if (id !== this.deps.engine.id) await this.confirm(id);
    await this.change([], { members: [{ id, addresses, placement }] }, `${labelOf(member)} is back`);
  }

  private recordFailures(): void {
    const { engine, timing } = this.deps;
    const stalled = engine.progress.stalled();
    this.ledMs += observeEveryMs;
    for (const { id } of engine.replica.roster.list()) {
      const history = this.failures.get(id) ?? new FailureHistory(timing);
      this.failures.set(id, history);
      const isFull = engine.diskSpace.levels.of(id) === "full";
      history.observe(this.ledMs, stalled.includes(id) || isFull, this.incarnationOf(id));
    }
  }

  private observe(): ClusterView {
    const { engine, checks, timing } = this.deps;
    const { id: self, node, clock, conditions, replica, limits } = engine;
    const { roster } = replica;
    const nowMs = clock.now();
    const isLeader = node.role === Role.leader;
    const durationOf = (sinceMs: Map<NodeId, number>, id: NodeId, holds: boolean): number | null => {
      if (!holds) sinceMs.delete(id);
      else if (!sinceMs.has(id)) sinceMs.set(id, nowMs);
      return holds ? nowMs - (sinceMs.get(id) as number) : null;
    };
    for (const byId of [
      this.aliveSinceMs,
      this.silentSinceMs,
      this.departedSinceMs,
      this.fullAtMs,
      this.failures,
      this.stopping,
    ])
      for (const id of byId.keys()) if (roster.get(id) === undefined) byId.delete(id);
    // Under load, every member lags by the writes in flight. A handover cannot wait for a lull, so any healthy member will do.
    const isHandingOver = node.config.voters.some((id) => this.departureOf(id) !== undefined);
    const lagMax = isHandingOver ? Number.MAX_SAFE_INTEGER : limits.promotionLagMax;
    const members = roster.list().map((member): Observed => {
      const { id, placement = null } = member;
      const isAlive = id === self || conditions.health(id) === "alive";
      const { isFailing = false, failingMs = null } = this.failures.get(id) ?? {};
      if (isFailing) this.aliveSinceMs.delete(id);
      const aliveMs = durationOf(this.aliveSinceMs, id, isAlive);
      const isDeparted = placement?.departure !== undefined;
      if (isDeparted && !this.departedSinceMs.has(id))
        this.departedSinceMs.set(id, nowMs - this.departureAgeMs(id));
      const isStopping = isDeparted || this.seemsToStop(id);
      const isCaughtUp = isLeader && !isStopping && (id === self || checks.lag(id) <= lagMax);
      const isVoter = node.config.voters.includes(id);
      const isFull = engine.diskSpace.levels.of(id) === "full";
      if (isFull) this.fullAtMs.set(id, nowMs);
      // A full member has room for a moment whenever it compacts its log.
      const wasFull = isFull || nowMs - (this.fullAtMs.get(id) ?? Number.NEGATIVE_INFINITY) < timing.stableMs;
      // If the voters are full too, a full standby is no worse than they are, and better than losing a vote.
      const isUnfit = wasFull && !isVoter && !engine.diskSpace.levels.stopsMajority("full");
      // An isolated standby is silent on purpose. Without a leader, this member may be the one that is partitioned.
      const isSilent = !isAlive && (isVoter || !conditions.isPeerIsolated(id)) && !conditions.hasLostQuorum;
      const stats = engine.transport.stats(id);
      const isHeard = (stats?.lastHeardAtMs ?? null) !== null;
      const archiveRole = engine.archiveRoleOf(id);
      return {
        ...{ id, label: labelOf(member), isVoter, placement, isFull },
        // A member that cannot use the archive keeps its vote, but is nobody's first choice.
        failingMs: failingMs ?? (archiveRole === "unable" ? 0 : null),
        isNeededAsLeader: archiveRole === "needed",
        hasVoted: isVoter || this.pastVoters.includes(roster.history(), member),
        link: isAlive || stats?.connected === true ? "up" : isHeard ? "down" : "new",
        addedMs: isHeard || id === self ? 0 : this.addedMs(id),
        healthyMs: isCaughtUp && !isUnfit ? aliveMs : null,
        silentMs: durationOf(this.silentSinceMs, id, isSilent),
        departedMs: durationOf(this.departedSinceMs, id, isDeparted),
      };
    });
    const { voters: wantedVoters = 0, hasClients = false } = roster.autopilot ?? {};
    const listing = listingOf(roster, this.deps.names.length);
    return { leader: self, wantedVoters, hasClients, listing, members, timing };
  }

  /** By the wall clock, because the history has no other times. */
  private addedMs(id: NodeId): number {
    const { engine, wallNow } = this.deps;
    const added = engine.replica.roster.history().find(({ members }) => members.some((one) => one.id === id));
    return wallNow() - (added?.proposedAtMs ?? 0);
  }

  private noteStopping(id: NodeId): void {
    this.stopping.set(id, { incarnation: this.incarnationOf(id), atMs: this.deps.engine.clock.now() });
  }

  private seemsToStop(id: NodeId): boolean {
    const seen = this.stopping.get(id);
    return (
      seen?.incarnation === this.incarnationOf(id) && this.deps.engine.clock.now() - seen.atMs < stoppingMs
    );
  }

  private incarnationOf(id: NodeId): number | null {
    return this.deps.engine.transport.stats(id)?.incarnation ?? null;
  }

  private async carryOut({ promote, demote = [], remove, transferTo, reason }: Decision): Promise<void> {
    if (transferTo !== undefined) {
      // Other voters that are stopping too are no objection then.
      const force = this.deps.isStopping();
      if (force) await this.confirm(transferTo);
      await stepDown(this.deps.engine, { to: transferTo, force });
      this.deps.engine.emit({ kind: "autopilot", reason });
      return;
    }
    if (promote !== undefined) await this.confirm(promote);
    const changes = [
      { type: ConfChangeType.addNode, nodeId: promote },
      ...demote.map((nodeId) => ({ type: ConfChangeType.addLearnerNode, nodeId })),
      { type: ConfChangeType.removeNode, nodeId: remove },
    ].flatMap(({ type, nodeId }) => (nodeId === undefined ? [] : [{ type, nodeId }]));
    await this.change(changes, { members: [] }, reason);
  }

  /** Probes a member before the cluster relies on it: it may have just died, or be stopping. @throws MemberError */
  private async confirm(id: NodeId): Promise<void> {
    const { transport, replica, node } = this.deps.engine;
    const [version, term] = [replica.roster.history().at(-1), node.term];
    try {
      await transport.request(id, requestKind.probe, new Uint8Array(0), { timeoutMs: probeTimeoutMs });
    } catch (error) {
      if (!(error instanceof TransportError)) throw error;
      if (error.code === "refused") this.noteStopping(id);
      throw definiteError("unhealthy", `member ${id} cannot take a vote: ${error.message}`);
    }
    if (replica.roster.history().at(-1) !== version || node.term !== term)
      throw definiteError("change-pending", "the configuration has changed since the decision");
  }

  /** Starts the autopilot in a cluster that was static. */
  private async enable(): Promise<void> {
    const { node } = this.deps.engine;
    const voters = Math.max(this.deps.voters, node.config.voters.length);
    await this.update(
      { voters, isPaused: false, isPinned: voters > this.deps.voters },
      `started, with ${voters} voters`,
    );
  }

  private async set(change: Partial<AutopilotState>, before: AutopilotState, by: string): Promise<void> {
    const { voters, isPaused } = { ...before, ...change };
    if (voters !== before.voters && !(Number.isInteger(voters) && voters >= 1 && voters <= votersMax))
      throw definiteError("invalid", `the number of voters must be a whole number from 1 to ${votersMax}`);
    const changes = [
      ...(voters === before.voters ? [] : [`set to ${voters} voters`]),
      ...(isPaused === before.isPaused ? [] : [isPaused ? "paused" : "resumed"]),
    ];
    if (changes.length === 0) return;
    const pin = voters === before.voters ? {} : { isPinned: voters !== expectedVoters(this.observe()) };
    await this.update({ ...before, voters, isPaused, ...pin }, `${changes.join(" and ")} by ${by}`);
  }

  private update(autopilot: AutopilotState, reason: string): Promise<void> {
    return this.change([], { members: [], autopilot }, reason);
  }

  private async register(
    candidate: Candidate,
    state: AutopilotState,
    asClient?: ClientWhen,
  ): Promise<Admitted> {
    const { roster } = this.deps.engine.replica;
    const { id, name, addresses } = candidate;
    if (roster.isRemoved(id)) throw definiteError("refused", "its ID was removed from the cluster");
    const known = roster.get(id);
    if (!roster.isCurrent(candidate)) {
      const displaced = roster
        .list()
        .flatMap((other) => (other.id === id ? [] : this.displace(other, candidate)));
      const view = this.observe();
      const isNew = known === undefined && roster.byName(name) === undefined;
      const isFull = isNew && view.members.length >= membersMax;
      const evicted = isFull && !state.isPaused ? evictee(view) : undefined;
      if (
        (isNew &&
          asClient === "enough" &&
          !wantsTemporaryMember(view, candidate.placement.isListed === true)) ||
        (isFull && evicted === undefined)
      )
        return this.turnAway(state, asClient);
      const { zone, leaderPriority, expect } = candidate.placement;
      const hasMoved = known !== undefined && known.addresses.join() !== addresses.join();
      const reason =
        known === undefined
          ? `${name} joins as a standby, at ${addresses.join(", ")}`
          : hasMoved
            ? `${name} has moved to ${addresses.join(", ")}`
            : candidate.placement.isListed === true && known.placement?.isListed !== true
              ? `the names to join list ${name}`
              : `${name} has zone ${JSON.stringify(zone)} and leader priority ${leaderPriority}${expect ? `, and expects ${expect} voters` : ""}`;
      const changes = [
        ...(known === undefined ? [{ type: ConfChangeType.addLearnerNode, nodeId: id }] : []),
        ...(evicted === undefined ? [] : [{ type: ConfChangeType.removeNode, nodeId: evicted.id }]),
      ];
      const inPlace = evicted === undefined ? "" : `, in place of ${evicted.label}, which is gone`;
      await this.change(changes, { members: [...displaced, candidate] }, reason + inPlace);
    }
    return this.describeMembers();
  }

  /** That there are clients is on record before any of them is ready, so that the last member waits for them. @throws MemberError */
  private async turnAway(state: AutopilotState, asClient: ClientWhen | undefined): Promise<Admitted> {
    if (asClient === undefined)
      throw definiteError(
        "refused",
        `the cluster has ${membersMax} members already; remove those that are gone`,
      );
    this.lastFullAtMs = this.deps.engine.clock.now();
    if (state.hasClients !== true)
      await this.update({ ...state, hasClients: true }, "further replicas act as clients");
    return { ...this.describeMembers(), isClient: true };
  }

  private describeMembers(): Admitted {
    const { roster } = this.deps.engine.replica;
    return {
      incarnation: roster.incarnation,
      members: roster.list().map((member) => ({ id: member.id, addresses: member.addresses })),
    };
  }

  /**
   * Takes the candidate's name and addresses from another member. One that had the name is the candidate's former self, and
   * so is a temporary one that had an address.
   * @throws MemberError if that member is running and still uses them
   */
  private displace(other: MemberInfo, { name, addresses }: Candidate): readonly NewMember[] {
    const { id: self, conditions, transport, advertised } = this.deps.engine;
    const keys = new Set(addresses.map(addressKey));
    const isTaken = (address: string): boolean => keys.has(addressKey(address));
    const isRunning = other.id === self || conditions.health(other.id) === "alive";
    const actual = other.id === self ? (advertised ?? other.addresses) : transport.addressesOf(other.id);
    if (isRunning && other.name === name)
      throw definiteError(
        "name-exists",
        `the member at ${actual.join(", ")} is running under the name ${name}; give each its own`,
      );
    if (isRunning && actual.some(isTaken))
      throw definiteError(
        "address-exists",
        `${labelOf(other)} is running at ${actual.join(", ")}; give each member its own address`,
      );
    const rest = { id: other.id, addresses: other.addresses.filter((address) => !isTaken(address)) };
    if (other.name !== name && !other.addresses.some(isTaken)) return [];
    if (other.name !== name && other.placement?.isTemporary !== true) return [rest];
    const placement = { zone: "", leaderPriority: 0, ...other.placement, formerName: name };
    return [{ ...rest, name: "", clientUrls: [], placement }];
  }

  private async change(changes: readonly ConfChangeSingle[], said: Said, reason: string): Promise<void> {
    const { engine, changer, wallNow } = this.deps;
    const terms = { by: autopilotRequester + reason, timeoutMs: engine.limits.requestTimeoutMs, wallNow };
    const update = { type: ConfChangeType.updateNode, nodeId: engine.id };
    await changer.proposeNow(changes.length === 0 ? [update] : changes, said, terms);
    engine.emit({ kind: "autopilot", reason });
  }
}

function labelOf({ id, name, placement }: MemberInfo): string {
  return name || `${placement?.formerName === undefined ? "member" : "the former ID"} ${id.toString(16)}`;
}

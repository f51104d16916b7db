/**
 * The autopilot: observes the members and, on the leader, admits new ones and carries out the decisions of `decide.ts`. Every action
 * is a configuration change, so the history shows it with its reason.
 */

import { type ConfChangeSingle, ConfChangeType, type NodeId, Role } from "@quorate/raft";
import { autopilotVersion, TransportError } from "@quorate/transport";
import type { MembershipChanger, Said } from "../cluster/membership-change.ts";
import type { MembershipChecks } from "../cluster/membership-checks.ts";
import type { AutopilotRequest } from "../cluster/peer-server.ts";
import { stepDown } from "../cluster/step-down.ts";
import { waitFor } from "../cluster/waiting.ts";
import { type Admitted, membersMax, votersMax } from "../forming/messages.ts";
import type { AutopilotTiming } from "../forming/settings.ts";
import { addressKey } from "../loop/address-book.ts";
import type { Engine } from "../loop/engine.ts";
import { definiteError, MemberError } from "../member-error.ts";
import { requestKind } from "../peer-requests.ts";
import type { AutopilotState, Candidate, MemberInfo, NewMember } from "../replica/roster.ts";
import { type ClusterView, type Decision, decide, decideHandover } from "./decide.ts";
import { FailureHistory } from "./failure-history.ts";

export type AutopilotDeps = {
  readonly engine: Engine;
  readonly changer: MembershipChanger;
  readonly checks: MembershipChecks;
  readonly wallNow: () => number;
  readonly timing: AutopilotTiming;
  /** The number of voters for a cluster that has none recorded yet; 0 for as many as it has. */
  readonly voters: number;
};

/** In the configuration history, the requester of each decision is this, followed by the reason. @internal */
export const autopilotRequester = "autopilot: ";

const observeEveryMs = 500;
/** A leader that has just taken over needs a round trip to learn which standbys have caught up. */
const acquaintanceMs = 200;
const probeTimeoutMs = 2000;

export class Autopilot {
  private readonly deps: AutopilotDeps;
  /** Kept on followers too, so that the times survive a change of leader. */
  private readonly aliveSinceMs = new Map<NodeId, number>();
  private readonly silentSinceMs = new Map<NodeId, number>();
  private readonly failures = new Map<NodeId, FailureHistory>();
  /** The clock of `failures`. It runs only while there is a leader, because nobody can make progress without one. */
  private ledMs = 0;
  /** The members that are known to be stopping, each with the incarnation of that process. */
  private readonly stopping = new Map<NodeId, number | null>();
  private observeAtMs = 0;
  private isActing = false;

  constructor(deps: AutopilotDeps) {
    this.deps = deps;
  }

  /** Called ten times per second. */
  poll(): void {
    const { engine, changer } = this.deps;
    const { node, clock, replica } = engine;
    if (clock.now() < this.observeAtMs) return;
    this.observeAtMs = clock.now() + observeEveryMs;
    if (engine.progress.hasLeader) this.recordFailures();
    const view = this.observe();
    if (node.role !== Role.leader || this.isActing || changer.isBusy || node.isChangePending) return;
    const state = replica.roster.autopilot;
    const decision = state === null || state.isPaused ? null : decide(view);
    if (state !== null && decision === null) return;
    this.isActing = true;
    (decision === null ? this.enable() : this.carryOut(decision))
      .catch((error: unknown) => {
        // The next observation decides again.
        if (!(error instanceof MemberError)) engine.fail("the autopilot failed", error);
      })
      .finally(() => (this.isActing = false));
  }

  /** Serves a request on the leader. @throws MemberError */
  async serve(request: AutopilotRequest): Promise<unknown> {
    const { engine, changer } = this.deps;
    await changer.untilIdle();
    const state = engine.replica.roster.autopilot;
    if (state === null)
      throw definiteError("refused", "the autopilot starts when all members run this release and respond");
    if (request.kind === "register") return this.register(request.candidate);
    if (request.kind === "set-autopilot") return this.set({ ...state, ...request.change }, state, request.by);
    if (state.isPaused || !engine.node.config.voters.includes(request.id)) return null;
    const decision = await waitFor(engine, () => decideHandover(this.observe(), request.id), acquaintanceMs);
    return decision === null ? null : this.carryOut(decision);
  }

  private recordFailures(): void {
    const { engine, timing } = this.deps;
    const stalled = engine.progress.stalled();
    this.ledMs += observeEveryMs;
    for (const { id } of engine.replica.roster.list()) {
      const history = this.failures.get(id) ?? new FailureHistory(timing);
      this.failures.set(id, history);
      history.observe(this.ledMs, stalled.includes(id), this.incarnationOf(id));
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
    for (const byId of [this.aliveSinceMs, this.silentSinceMs, this.failures, this.stopping])
      for (const id of byId.keys()) if (roster.get(id) === undefined) byId.delete(id);
    const members = roster.list().map((member) => {
      const { id, placement = null } = member;
      const isAlive = id === self || conditions.health(id) === "alive";
      const { isFailing = false, failingMs = null } = this.failures.get(id) ?? {};
      if (isFailing) this.aliveSinceMs.delete(id);
      const aliveMs = durationOf(this.aliveSinceMs, id, isAlive);
      const isStopping = this.stopping.get(id) === this.incarnationOf(id);
      const isCaughtUp = isLeader && !isStopping && (id === self || checks.lag(id) <= limits.promotionLagMax);
      const isVoter = node.config.voters.includes(id);
      // An isolated standby is silent on purpose. Without a leader, this member may be the one that is partitioned.
      const isSilent = !isAlive && (isVoter || !conditions.isPeerIsolated(id)) && !conditions.hasLostQuorum;
      return {
        ...{ id, label: labelOf(member), isVoter, placement, failingMs },
        healthyMs: isCaughtUp ? aliveMs : null,
        silentMs: durationOf(this.silentSinceMs, id, isSilent),
      };
    });
    return { leader: self, wantedVoters: roster.autopilot?.voters ?? 0, members, timing };
  }

  private incarnationOf(id: NodeId): number | null {
    return this.deps.engine.transport.stats(id)?.incarnation ?? null;
  }

  private async carryOut({ promote, demote, remove, transferTo, reason }: Decision): Promise<void> {
    if (transferTo !== undefined) {
      await stepDown(this.deps.engine, { to: transferTo });
      this.deps.engine.emit({ kind: "autopilot", reason });
      return;
    }
    if (promote !== undefined) await this.confirm(promote);
    const changes = [
      { type: ConfChangeType.addNode, nodeId: promote },
      { type: ConfChangeType.addLearnerNode, nodeId: demote },
      { type: ConfChangeType.removeNode, nodeId: remove },
    ].flatMap(({ type, nodeId }) => (nodeId === undefined ? [] : [{ type, nodeId }]));
    await this.change(changes, { members: [] }, reason);
  }

  /** Probes a standby before it gets a vote: it may have just died, or be stopping. @throws MemberError */
  private async confirm(id: NodeId): Promise<void> {
    const { transport, replica, node } = this.deps.engine;
    const [config, term] = [replica.config, node.term];
    try {
      await transport.request(id, requestKind.probe, new Uint8Array(0), { timeoutMs: probeTimeoutMs });
    } catch (error) {
      if (!(error instanceof TransportError)) throw error;
      if (error.code === "refused") this.stopping.set(id, this.incarnationOf(id));
      throw definiteError("unhealthy", `member ${id} cannot take a vote: ${error.message}`);
    }
    if (replica.config !== config || node.term !== term)
      throw definiteError("change-pending", "the configuration has changed since the decision");
  }

  /** Starts the autopilot in a cluster that was static. Earlier releases would lose its state. */
  private async enable(): Promise<void> {
    const { id, node, replica, transport } = this.deps.engine;
    const isSupported = (member: MemberInfo): boolean =>
      member.id === id || (transport.stats(member.id)?.protocolVersion ?? 0) >= autopilotVersion;
    if (!replica.roster.list().every(isSupported)) return;
    const voters = Math.max(this.deps.voters, node.config.voters.length);
    await this.change(
      [],
      { members: [], autopilot: { voters, isPaused: false } },
      `started, with ${voters} voters`,
    );
  }

  private async set({ voters, isPaused }: AutopilotState, before: AutopilotState, by: string): Promise<void> {
    if (voters !== before.voters && !(Number.isInteger(voters) && voters >= 1 && voters <= votersMax))
      throw definiteError("invalid", `the number of voters must be a whole number from 1 to ${votersMax}`);
    const changes = [
      ...(voters === before.voters ? [] : [`set to ${voters} voters`]),
      ...(isPaused === before.isPaused ? [] : [isPaused ? "paused" : "resumed"]),
    ];
    if (changes.length === 0) return;
    await this.change(
      [],
      { members: [], autopilot: { voters, isPaused } },
      `${changes.join(" and ")} by ${by}`,
    );
  }

  private async register(candidate: Candidate): Promise<Admitted> {
    const { roster } = this.deps.engine.replica;
    const { id, name, addresses } = candidate;
    if (roster.isRemoved(id)) throw definiteError("refused", "its ID was removed from the cluster");
    const known = roster.get(id);
    if (!roster.isCurrent(candidate)) {
      const displaced = roster
        .list()
        .flatMap((other) => (other.id === id ? [] : this.displace(other, candidate)));
      if (known === undefined && roster.list().length >= membersMax && roster.byName(name) === undefined)
        throw definiteError(
          "refused",
          `the cluster has ${membersMax} members already; remove those that are gone`,
        );
      const hasMoved = known !== undefined && known.addresses.join() !== addresses.join();
      const reason =
        known === undefined
          ? `${name} joins as a standby, at ${addresses.join(", ")}`
          : hasMoved
            ? `${name} has moved to ${addresses.join(", ")}`
            : `${name} has zone ${JSON.stringify(candidate.placement.zone)} and leader priority ${candidate.placement.leaderPriority}`;
      const changes = known === undefined ? [{ type: ConfChangeType.addLearnerNode, nodeId: id }] : [];
      await this.change(changes, { members: [...displaced, candidate] }, reason);
    }
    return {
      incarnation: roster.incarnation,
      members: roster.list().map((member) => ({ id: member.id, addresses: member.addresses })),
    };
  }

  /**
   * Takes the candidate's name and addresses from another member. One that had the name is the candidate's former self.
   * @throws MemberError if that member is running and still uses them
   */
  private displace(other: MemberInfo, { name, addresses }: Candidate): readonly NewMember[] {
    const { id: self, conditions, transport, advertised } = this.deps.engine;
    const keys = new Set(addresses.map(addressKey));
    const isTaken = (address: string): boolean => keys.has(addressKey(address));
    const isRunning = other.id === self || conditions.health(other.id) === "alive";
    const actual = (other.id === self ? advertised : transport.addressesOf?.(other.id)) ?? other.addresses;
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
    if (other.name !== name) return other.addresses.some(isTaken) ? [rest] : [];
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

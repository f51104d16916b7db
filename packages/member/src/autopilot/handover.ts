/**
 * A member's side of its departure: it has the leader record that it stops, and then waits until the cluster no longer needs it. See
 * "Departures" in the README.
 */

import { errorMessage, pause } from "@quorate/foundation";
import { majoritySize, type NodeId, none, Role } from "@quorate/raft";
import type { ManagementDeps } from "../cluster/peer-server.ts";
import { waitFor } from "../cluster/waiting.ts";
import type { ReplicaRole } from "../discovery/settings.ts";
import { definiteError, MemberError } from "../member-error.ts";
import { clientsDrainingText, drainingText, requestKind } from "../peer-requests.ts";
import type { Candidate, Departure, MemberInfo } from "../replica/roster.ts";
import { listingLagMs, listingOf, withholdsVote } from "./decide.ts";

/** How long a handover may take from its beginning. */
const timeoutsMs: Readonly<Record<Departure, number>> = { restart: 5000, permanent: 10_000 };
/** The limit while the configuration keeps changing. Voters that stop together need three changes each, one after the other. */
const busyTimeoutMs = 12_000;
/** How long it may take at least once the member is otherwise ready to stop; also the time for one request, and for the removal. */
const stepMs = 2500;
/** How long the last member waits for a node that has polled it, or may be a client, to ask for admission. */
const newcomerMs = 3500;
/** The last member does not wait for a standby that has been silent for this long. */
const goneMs = 10_000;
/** How long a voter stays for the last work of others. Jobs get 5 s by default, and only an application can give them more. */
const drainMsMax = { server: 6000, replica: 600_000 };
/** How long it takes until the departures of replicas that close together are on record. */
const announceMs = 1000;
/** At an exit: the limit of the handover, the wait for a new member, and the time within which replicas count as exiting together. */
const exitTiming = { limitMs: 4000, newcomerMs: 1500, togetherMs: 200 };

export class Handover {
  private readonly deps: ManagementDeps;
  private readonly self: Candidate;
  /** This member's names to join. */
  private readonly names: readonly string[];
  private readonly drainMs: number;
  private readonly role: ReplicaRole | undefined;
  private departure: Departure | null = null;
  private beganAtMs = 0;
  /** Null unless the process is exiting. */
  private exitAtMs: number | null = null;
  /** Whether this is a temporary member that a restart in the same place may resume. */
  private mayResume = false;
  private isAsking = false;
  /** The leader, if it has responded without recording the departure, as earlier releases do. */
  private oldLeader: NodeId = none;
  /** When there was last a reason to expect a new member. */
  private newcomerAtMs = Number.NEGATIVE_INFINITY;
  private outcome: Promise<string | null> | null = null;
  /** Whether the cluster ends with this member. */
  private isLast = false;

  constructor(deps: ManagementDeps, self: Candidate, names: readonly string[], role?: ReplicaRole) {
    this.drainMs = role === undefined ? drainMsMax.server : drainMsMax.replica;
    this.role = role;
    this.deps = deps;
    this.self = self;
    this.names = names;
  }

  get hasBegun(): boolean {
    return this.departure !== null;
  }

  /** Whether the application has begun to close, and is still ending its work. */
  get isDraining(): boolean {
    return this.hasBegun && this.outcome === null && this.exitAtMs === null;
  }

  /** Whether this member stops, and serves a closing replica that is still ending its work. */
  get hasDrainingClients(): boolean {
    return this.hasBegun && this.role?.hasClosingClients?.() === true;
  }

  /** Announces that this member stops, which cannot be undone. It keeps serving. A temporary member always leaves for good. */
  begin(isPermanent = false): void {
    if (this.departure !== null || this.exitAtMs !== null) return;
    this.departure = isPermanent || this.self.placement.isTemporary === true ? "permanent" : "restart";
    this.beganAtMs = this.deps.engine.clock.now();
    this.announce();
  }

  /** Like {@link begin}, for a process that exits and may be restarted. It also shortens a handover that has begun. */
  exit(): void {
    this.exitAtMs ??= this.deps.engine.clock.now();
    if (this.departure !== null) return;
    this.mayResume = this.self.placement.isTemporary === true;
    // A member with a disk keeps its vote if a temporary replica or a script could take it, because those may not return.
    const hasStandbys = this.deps.engine.node.config.learners.length > 0;
    const willAllReturn = this.others.every(
      ({ placement }) => placement?.isTemporary !== true && placement?.isListed === true,
    );
    if (!this.mayResume && !(hasStandbys && willAllReturn)) return;
    this.departure = "restart";
    this.beganAtMs = this.exitAtMs;
    this.announce();
  }

  /** Resolves to null when the cluster can do without this member, or else to why it cannot yet. Never rejects. */
  complete(): Promise<string | null> {
    this.begin();
    this.outcome ??= this.hasBegun ? this.wait() : Promise.resolve(null);
    return this.outcome;
  }

  /**
   * Removes a standby that leaves for good, and resolves to whether the leader has confirmed that. Otherwise a leader does it once the
   * member is silent. Never rejects.
   */
  async leave(): Promise<boolean> {
    const { engine, admin } = this.deps;
    const { id, node, clock, conditions, replica } = engine;
    const request = { kind: "remove", id } as const;
    const mayLeave = (): boolean =>
      engine.isRunning &&
      !this.mayResume &&
      !conditions.isRemoved &&
      node.config.learners.includes(id) &&
      replica.roster.autopilot !== null &&
      !this.isPaused &&
      this.hasMajority();
    for (
      const endMs = clock.now() + stepMs;
      this.departure === "permanent" && mayLeave() && clock.now() < endMs;
    ) {
      conditions.expectsRemoval = true;
      try {
        await admin(
          { kind: "membership", request, by: `${this.self.name}, which leaves`, timeoutMs: stepMs },
          stepMs,
        );
        return true;
      } catch (error) {
        if (!(error instanceof MemberError) || error.code === "member-not-found") break;
        await pause(engine.clock, 50);
      }
    }
    return false;
  }

  /** Asks the leader to record the departure, unless it has. Called ten times per second. */
  announce(): void {
    const { engine, admin } = this.deps;
    const { departure } = this;
    const { id, node, conditions } = engine;
    if (
      departure === null ||
      this.isAsking ||
      this.isRecorded ||
      node.lead === none ||
      conditions.expectsRemoval
    )
      return;
    const { lead } = node;
    this.isAsking = true;
    admin({ kind: "hand-over", id, departure }, stepMs)
      .then((isRecorded) => (this.oldLeader = isRecorded === true ? none : lead))
      .catch((error: unknown) => {
        if (!(error instanceof MemberError))
          engine.fail("this member could not announce its departure", error);
      })
      .finally(() => (this.isAsking = false));
  }

  /** Call for each poll and each request to join. A node that has seen a cluster never founds one, so the last member hides. @throws MemberError */
  noteInquiry(from: NodeId): void {
    const { replica, clock } = this.deps.engine;
    if (this.isLast) throw definiteError("stopped", "the last member of its cluster is stopping");
    if (replica.roster.get(from) === undefined && !replica.roster.isRemoved(from))
      this.newcomerAtMs = clock.now();
  }

  private get isRecorded(): boolean {
    return this.deps.engine.replica.roster.get(this.self.id)?.placement?.departure === this.departure;
  }

  /** A pause does not apply to a temporary member that leaves. */
  private get isPaused(): boolean {
    const isLeaving = this.self.placement.isTemporary === true && this.departure === "permanent";
    return this.deps.engine.replica.roster.autopilot?.isPaused === true && !isLeaving;
  }

  private get isVoter(): boolean {
    const { voters, votersOutgoing } = this.deps.engine.node.config;
    return [...voters, ...votersOutgoing].includes(this.self.id);
  }

  private get others(): readonly MemberInfo[] {
    return this.deps.engine.replica.roster.list().filter(({ id }) => id !== this.self.id);
  }

  private async wait(): Promise<string | null> {
    const { engine } = this.deps;
    const { clock, conditions, replica } = engine;
    if (replica.roster.autopilot?.hasClients === true) this.newcomerAtMs = clock.now();
    let endMs = Math.max(this.beganAtMs + timeoutsMs[this.departure ?? "restart"], clock.now() + stepMs);
    const readyAtMs = clock.now();
    let version = replica.roster.history().at(-1);
    const isOver = (): true | null => {
      if (this.mayResume) this.reviseDeparture();
      const latest = replica.roster.history().at(-1);
      if (latest !== version) endMs = Math.max(endMs, clock.now() + timeoutsMs.restart);
      version = latest;
      return (
        clock.now() >= endMs || conditions.isRemoved || conditions.isIsolated || !this.mayProgress() || null
      );
    };
    await waitFor(engine, isOver, Math.max(this.beganAtMs + busyTimeoutMs - clock.now(), stepMs));
    if ((await this.untilOthersHaveDrained(readyAtMs)) && this.departure === "permanent")
      await waitFor(engine, () => !this.mayProgress() || null, stepMs);
    if (!engine.isRunning || conditions.isRemoved || !this.isVoter || this.exitAtMs !== null) return null;
    this.isLast = this.departure === "permanent" && !this.others.some((other) => this.needsCluster(other));
    if (this.departure === "permanent" ? this.isLast : !(this.hasMajority() && this.mayPassVote()))
      return null;
    const message = `${this.self.name} stops with its vote, because ${this.describeObstacle()}`;
    engine.emit({ kind: "membership", step: "handover-failed", message });
    return message;
  }

  /**
   * When all replicas close together, the idle ones keep the quorum for those whose jobs are still ending. Standbys stay only for the jobs
   * of clients. Resolves to whether it has waited.
   */
  private async untilOthersHaveDrained(readyAtMs: number): Promise<boolean> {
    let aloneSinceMs = readyAtMs;
    let hasWaited = false;
    const { engine } = this.deps;
    const { clock, node, transport } = engine;
    const isDraining = ({ id }: MemberInfo): Promise<boolean> =>
      transport.request(id, requestKind.probe, new Uint8Array(0), { timeoutMs: 1000 }).then(
        () => false,
        (error: unknown) =>
          errorMessage(error) === clientsDrainingText ||
          (this.isVoter && errorMessage(error) === drainingText),
      );
    while (
      engine.isRunning &&
      (this.isVoter || this.role !== undefined) &&
      this.exitAtMs === null &&
      clock.now() < this.beganAtMs + this.drainMs &&
      this.hasMajority()
    ) {
      const { voters } = node.config;
      const running = this.others.filter(({ id }) => this.isRunning(id));
      const staying = running.filter(
        ({ id, placement }) => voters.includes(id) && placement?.departure === undefined,
      );
      // While a client moves to another member, nobody knows of its work.
      const mayAllStop = this.hasDrainingClients && clock.now() - this.beganAtMs < announceMs;
      if (staying.length >= majoritySize(voters.length) && !mayAllStop) break;
      // The application terminates a member that is slow to stop, unless others are stopping too.
      if (running.some(({ placement }) => placement?.departure !== undefined)) aloneSinceMs = clock.now();
      const isServing = this.hasDrainingClients && clock.now() - aloneSinceMs < drainMsMax.server;
      if (!isServing && !(await Promise.all(running.map(isDraining))).includes(true)) break;
      hasWaited = true;
      await pause(clock, 100);
    }
    return hasWaited;
  }

  /**
   * The directory may be lost, so the voters shrink in favor of a member that stays. If all exit, they keep their votes, and any majority
   * of them can resume. A member without a vote announces a restart, which keeps it listed.
   */
  private reviseDeparture(): void {
    const hasWaited = this.deps.engine.clock.now() - this.beganAtMs >= exitTiming.togetherMs;
    const mustPassVote = this.isVoter && hasWaited && this.others.some((other) => this.stays(other));
    this.departure = mustPassVote ? "permanent" : "restart";
    this.announce();
  }

  /** Whether a member runs, or is new and starting, and has not announced a stop. */
  private stays({ id, placement }: MemberInfo): boolean {
    const isNew = (this.deps.engine.transport.stats(id)?.lastHeardAtMs ?? null) === null && !this.wasGone(id);
    const isVisitor =
      this.isUnlisted(placement) && this.deps.engine.clock.now() - this.addedAtMs(id) > listingLagMs;
    return placement?.departure === undefined && !isVisitor && (this.isRunning(id) || isNew);
  }

  /** Whether the names list the replicas, and have never listed this one. */
  private isUnlisted(placement: MemberInfo["placement"]): boolean {
    const listedBy = this.deps.engine.replica.roster.autopilot?.listedBy;
    return listedBy !== undefined && placement?.names === listedBy && placement.isListed !== true;
  }

  /** On the monotonic clock. */
  private addedAtMs(id: NodeId): number {
    const { engine, wallNow } = this.deps;
    const added = engine.replica.roster.history().find(({ members }) => members.some((one) => one.id === id));
    return engine.clock.now() - (wallNow() - (added?.proposedAtMs ?? 0));
  }

  /** Whether waiting longer can advance the handover. If not, the member stops waiting, and keeps any vote that it has. */
  private mayProgress(): boolean {
    const { node, replica, conditions, clock } = this.deps.engine;
    const { autopilot } = replica.roster;
    const own = replica.roster.get(this.self.id);
    const { exitAtMs } = this;
    // Give up if an exiting process has used its time or lost the majority.
    if (exitAtMs !== null && (clock.now() - exitAtMs >= exitTiming.limitMs || !this.hasMajority()))
      return false;
    const mustPassVote = (this.departure === "permanent" || this.mayResume) && this.isVoter;
    const isUnmanaged = own !== undefined && own.placement === undefined;
    // Give up if no autopilot manages this member, or if it may keep its vote and has no majority to move it.
    if (autopilot === null || isUnmanaged || (!mustPassVote && !this.hasMajority())) return false;
    // Wait until the leader has recorded the departure, unless it runs a release that does not.
    if (!this.isRecorded && (this.oldLeader === none || this.oldLeader !== node.lead)) return true;
    if (!this.isVoter || this.isPaused) return false;
    // Wait for a change of the voters that is in progress.
    if (node.config.votersOutgoing.length > 0) return true;
    // A member that will return waits only if another can take its vote or its leadership.
    if (!mustPassVote)
      return this.mayPassVote() || (node.role === Role.leader && conditions.bestSuccessor() !== none);
    // An exiting process waits only for a member that stays, or for a newcomer.
    if (exitAtMs !== null)
      return (
        this.others.some((other) => this.stays(other)) ||
        clock.now() - this.newcomerAtMs < exitTiming.newcomerMs
      );
    // The last member also serves the others until they have stopped.
    const isAwaited = (other: MemberInfo): boolean => this.needsCluster(other) || this.isRunning(other.id);
    return this.others.some(isAwaited) || clock.now() - this.newcomerAtMs < newcomerMs;
  }

  /** Whether a member stays, or will return as a voter. A visitor also waits for those that have exited and may resume. */
  private needsCluster({ id, placement }: MemberInfo): boolean {
    const departure = placement?.departure;
    const own = this.deps.engine.replica.roster.get(this.self.id)?.placement;
    if (departure === "restart" && this.isUnlisted(own)) return true;
    return this.deps.engine.node.config.voters.includes(id)
      ? departure !== "permanent"
      : departure === undefined && !this.wasGone(id);
  }

  /** Whether a member is silent, and had been for long when the handover began. A new one is silent until it has started. */
  private wasGone(id: NodeId): boolean {
    const heardAtMs = this.deps.engine.transport.stats(id)?.lastHeardAtMs ?? this.addedAtMs(id);
    return !this.isRunning(id) && this.beganAtMs - heardAtMs >= goneMs;
  }

  /** Whether a member that will return can expect to lose its vote: to a standby, or because there are too many voters. */
  private mayPassVote(): boolean {
    const { node, replica } = this.deps.engine;
    const { voters, learners } = node.config;
    const { voters: wanted = 0, isPaused = true } = replica.roster.autopilot ?? {};
    const own = replica.roster.get(this.self.id) ?? {};
    const listing = listingOf(replica.roster, this.names.length);
    const takers = this.others.filter(
      (other) =>
        other.placement !== undefined &&
        other.placement.departure === undefined &&
        this.isRunning(other.id) &&
        !withholdsVote(own, other, voters.length, listing),
    );
    return !isPaused && takers.some(({ id }) => voters.length > wanted || learners.includes(id));
  }

  private hasMajority(): boolean {
    const { node, conditions } = this.deps.engine;
    const { voters } = node.config;
    const running = voters.filter((id) => id === this.self.id || this.isRunning(id));
    return !conditions.hasLostQuorum && running.length >= majoritySize(voters.length);
  }

  /** A member that has announced its stop is gone as soon as its link is. */
  private isRunning(id: NodeId): boolean {
    const { transport, conditions, replica } = this.deps.engine;
    if (replica.roster.get(id)?.placement?.departure !== undefined)
      return transport.stats(id)?.connected === true;
    return conditions.health(id) === "alive" || transport.stats(id)?.connected === true;
  }

  private describeObstacle(): string {
    const { replica, conditions } = this.deps.engine;
    if (conditions.isIsolated) return "an operator has isolated it";
    if (replica.roster.autopilot?.isPaused === true) return "the autopilot is paused";
    if (!this.hasMajority()) return "it cannot reach a majority of the voters";
    if (!this.isRecorded)
      return this.oldLeader === none ? "the leader has not responded" : "the leader runs an earlier release";
    return "no other member has caught up in time";
  }
}

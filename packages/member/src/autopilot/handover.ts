/**
 * A member's side of its departure: it has the leader record that it stops, and then waits for as long as the leader's verdict requires. See
 * "Departures" in the README.
 */

import { pause } from "@quorate/foundation";
import { definiteError, MemberError } from "@quorate/foundation/member-error";
import { decodeText } from "@quorate/foundation/record-reader";
import { majoritySize, type NodeId, none, Role } from "@quorate/raft";
import { TransportError } from "@quorate/transport";
import type { ManagementDeps } from "../cluster/peer-server.ts";
import { waitFor } from "../cluster/waiting.ts";
import type { ReplicaRole } from "../peer-discovery/settings.ts";
import { type Drain, requestKind } from "../peer-requests.ts";
import type { Candidate, ConfigVersion, Departure, MemberInfo } from "../replica/roster.ts";
import type { HandoverVerdict } from "./decide.ts";
import { awaitedVoters, sharesAddress } from "./needed-voter.ts";

/** How long a handover may take from its beginning. */
const timeoutsMs: Readonly<Record<Departure, number>> = { restart: 5000, permanent: 10_000 };
/** The limit while the configuration keeps changing. Voters that stop together need three changes each, one after the other. */
const busyTimeoutMs = 12_000;
/** How long it may take at least once the member is otherwise ready to stop; also the time for one request, and for the removal. */
const stepMs = 2500;
/** How long the last member waits for a node that has polled it, or may be a client, to ask for admission. */
const newcomerMs = 3500;
/** How long a server stays for the last work of others. A replica stays for as long as that work runs, because its holds would lapse. */
const serverDrainMsMax = 6000;
/** How long after the beginning of its handover a replica stays for a voter that is being replaced. The manifests' grace periods are longer. */
const replacementMsMax = 90_000;
/** How long it stays before it logs that. The signals of replicas that stop together arrive a little apart. */
const replacementNoticeMs = 1000;
/** How long it takes until the departures of replicas that close together are on record. */
const announceMs = 1000;
/** At an exit: the limit of the handover, the wait for a new member, and the time within which replicas count as exiting together. */
const exitTiming = { limitMs: 4000, newcomerMs: 1500, togetherMs: 200 };

export class Handover {
  private readonly deps: ManagementDeps;
  private readonly self: Candidate;
  private readonly role: ReplicaRole | undefined;
  private readonly joinsLoopback: boolean;
  private departure: Departure | null = null;
  private beganAtMs = 0;
  /** Null unless the process is exiting. */
  private exitAtMs: number | null = null;
  /** Whether this is a temporary member that a restart in the same place may resume. */
  private mayResume = false;
  private isAsking = false;
  /** Whether the leader may record a permanent departure, or has done so, and has not confirmed a restart since. */
  private hasAskedToLeave = false;
  /** The leader's latest verdict, `none` before the first, and the configuration that this member had when it arrived. */
  private response: { verdict: HandoverVerdict | "none"; version?: ConfigVersion | undefined } = {
    verdict: "none",
  };
  /** When there was last a reason to expect a new member. */
  private newcomerAtMs = Number.NEGATIVE_INFINITY;
  private outcome: Promise<string | null> | null = null;
  /** Whether the cluster ends with this member. */
  private isLast = false;
  private hasLoggedWait = false;
  /** The latest response of each other member to the request `drain`. */
  private readonly drains = new Map<NodeId, Drain>();

  constructor(deps: ManagementDeps, self: Candidate, joinsLoopback: boolean, role?: ReplicaRole) {
    this.joinsLoopback = joinsLoopback;
    this.role = role;
    this.deps = deps;
    this.self = self;
  }

  get hasBegun(): boolean {
    return this.departure !== null;
  }

  /** Whose last work this member still serves. Its application has ended its own when it calls {@link complete}. */
  get drain(): Drain {
    if (!this.hasBegun) return "none";
    if (this.role?.hasClosingClients?.() === true) return "clients";
    return this.outcome === null && this.exitAtMs === null ? "own" : "none";
  }

  /**
   * Announces that this member stops, which cannot be undone. It keeps serving. A temporary member always leaves for good. Until
   * {@link complete}, a further call can make the departure permanent.
   */
  begin(isPermanent = false): void {
    const isChange = isPermanent && this.departure === "restart" && this.outcome === null;
    if ((this.departure !== null && !isChange) || this.exitAtMs !== null) return;
    this.response = { verdict: "none" };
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

  /** Asks the leader to record the departure, and for its verdict while this member votes. Called at least ten times per second. */
  announce(): void {
    const { engine, admin } = this.deps;
    const { departure } = this;
    const { id, node, conditions, replica } = engine;
    const { lead } = node;
    const isSettled = (this.isRecorded && !this.isVoter) || conditions.expectsRemoval;
    if (departure === null || this.isAsking || isSettled || lead === none) return;
    this.isAsking = true;
    this.hasAskedToLeave ||= departure === "permanent";
    admin({ kind: "hand-over", id, departure, stop: this.exitAtMs === null ? "close" : "exit" }, stepMs)
      .then((value) => {
        this.hasAskedToLeave = departure === "permanent";
        this.response = { verdict: value as HandoverVerdict, version: replica.roster.history().at(-1) };
      })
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
    // The entry may still show the first announcement of an exit. A request that follows it would have this member removed.
    if (this.departure === "restart" && this.hasAskedToLeave) return false;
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
    let version = replica.roster.history().at(-1);
    const isOver = (): true | null => {
      const latest = replica.roster.history().at(-1);
      // A verdict from before the latest change may have missed a departure.
      if (this.mayResume && (this.response.version === latest || !this.isVoter)) this.reviseDeparture();
      this.announce();
      if (latest !== version) endMs = Math.max(endMs, clock.now() + timeoutsMs.restart);
      version = latest;
      return (
        clock.now() >= endMs || conditions.isRemoved || conditions.isIsolated || !this.mustWait() || null
      );
    };
    await waitFor(engine, isOver, Math.max(this.beganAtMs + busyTimeoutMs - clock.now(), stepMs));
    // A standby may have returned meanwhile.
    if (await this.untilOthersHaveDrained()) await waitFor(engine, () => !this.mustWait() || null, stepMs);
    if (!engine.isRunning || conditions.isRemoved || !this.isVoter || this.exitAtMs !== null) return null;
    const { verdict } = this.response;
    this.isLast = this.departure === "permanent" && verdict === "go";
    const isNeeded = (this.hasMajority() && verdict === "wait") || this.awaitedNames() !== "";
    if (this.departure === "permanent" ? this.isLast : !isNeeded) return null;
    const message = `${this.self.name} stops with its vote, because ${this.describeObstacle()}`;
    engine.emit({ kind: "membership", step: "handover-failed", message });
    return message;
  }

  /**
   * When all replicas close together, the idle ones keep the quorum for those whose jobs are still ending. Standbys stay only for the jobs
   * of clients. A voter also stays for one that is being replaced. Resolves to whether it has waited.
   */
  private async untilOthersHaveDrained(): Promise<boolean> {
    let hasWaited = false;
    const { engine } = this.deps;
    const { clock, node } = engine;
    const endMs = this.role === undefined ? this.beganAtMs + serverDrainMsMax : Number.POSITIVE_INFINITY;
    while (
      engine.isRunning &&
      (this.isVoter || this.role !== undefined) &&
      this.exitAtMs === null &&
      clock.now() < endMs &&
      this.hasMajority()
    ) {
      const { voters } = node.config;
      const running = this.others.filter(({ id }) => this.isRunning(id));
      const staying = running.filter(
        ({ id, placement }) => voters.includes(id) && placement?.departure === undefined,
      );
      // While a client moves to another member, nobody knows of its work.
      const mayAllStop = this.drain === "clients" && clock.now() - this.beganAtMs < announceMs;
      if (staying.length >= majoritySize(voters.length) && !mayAllStop) break;
      const isServing = this.drain === "clients";
      const hasWork = async (): Promise<boolean> =>
        (await Promise.all(running.map(({ id }) => this.hasLastWork(id)))).includes(true);
      // Another voter may stop during those requests.
      if (!isServing && !this.staysForReplacement() && !(await hasWork()) && !this.staysForReplacement())
        break;
      hasWaited = true;
      await pause(clock, 100);
    }
    return hasWaited;
  }

  /** Whether this voter stays until another one is back. Logs the wait once. */
  private staysForReplacement(): boolean {
    const { engine } = this.deps;
    const [names, elapsedMs] = [this.awaitedNames(), engine.clock.now() - this.beganAtMs];
    if (names === "" || elapsedMs >= replacementMsMax) return false;
    if (elapsedMs >= replacementNoticeMs && !this.hasLoggedWait) {
      this.hasLoggedWait = true;
      const seconds = Math.round((replacementMsMax - elapsedMs) / 1000);
      const message = `close() waits up to ${seconds} s for the return of ${names}, because the majority needs this replica until then. To stop the whole cluster, stop the other replicas too`;
      engine.emit({ kind: "membership", step: "close-waiting", message });
    }
    return true;
  }

  /** The voters that are being replaced, if the majority needs this one meanwhile; otherwise empty. */
  private awaitedNames(): string {
    const { id, node, replica, conditions } = this.deps.engine;
    const keepsVote = this.departure === "restart" && this.isVoter && !conditions.isIsolated;
    if (this.role?.isClosing?.() !== true || !keepsVote || !this.hasMajority()) return "";
    if (this.joinsLoopback && sharesAddress(replica.roster)) return "";
    return awaitedVoters(replica.roster, node.config.voters, id, (other) => this.isRunning(other))
      .map(({ id: other, name }) => name || `member ${other.toString(16)}`)
      .join(", ");
  }

  /** Whether another member serves work for which this one stays. One that is down or starting has none, and one that is slow to respond still has what it had. */
  private async hasLastWork(id: NodeId): Promise<boolean> {
    const { transport } = this.deps.engine;
    const drains: readonly Drain[] = this.isVoter ? ["clients", "own"] : ["clients"];
    try {
      const response = await transport.request(id, requestKind.drain, new Uint8Array(0), { timeoutMs: 1000 });
      this.drains.set(id, decodeText(response) as Drain);
    } catch (error) {
      if (!(error instanceof TransportError && error.code === "timeout")) this.drains.delete(id);
    }
    return drains.includes(this.drains.get(id) ?? "none");
  }

  /**
   * An exiting temporary voter leaves for good unless it may keep its vote, because its directory may be lost. If all exit, they keep their
   * votes, and any majority of them can resume. A member without a vote announces a restart, which keeps it listed.
   */
  private reviseDeparture(): void {
    const hasWaited = this.deps.engine.clock.now() - this.beganAtMs >= exitTiming.togetherMs;
    const mustPassVote = this.isVoter && hasWaited && this.response.verdict !== "keep-vote";
    this.departure = mustPassVote ? "permanent" : "restart";
  }

  /** Whether waiting longer can advance the handover. If not, the member stops, and keeps any vote that it has. */
  private mustWait(): boolean {
    const { node, replica, conditions, clock } = this.deps.engine;
    const own = replica.roster.get(this.self.id);
    const { exitAtMs } = this;
    // Give up if an exiting process has used its time or lost the majority.
    if (exitAtMs !== null && (clock.now() - exitAtMs >= exitTiming.limitMs || !this.hasMajority()))
      return false;
    const mustPassVote = (this.departure === "permanent" || this.mayResume) && this.isVoter;
    const isUnmanaged =
      replica.roster.autopilot === null || (own !== undefined && own.placement === undefined);
    // Give up if no autopilot manages this member, or if it may keep its vote and has no majority to move it.
    if (isUnmanaged || (!mustPassVote && !this.hasMajority())) return false;
    // Wait until the leader has recorded the departure.
    if (!this.isRecorded) return true;
    if (!this.isVoter || this.isPaused) return false;
    const { verdict } = this.response;
    if (verdict === "wait" || verdict === "none" || node.config.votersOutgoing.length > 0) return true;
    // The last member serves the others until they have stopped. A demoted one has yet to learn of its demotion.
    if (verdict === "go" && this.others.some(({ id }) => this.isRunning(id))) return true;
    if (!mustPassVote) return node.role === Role.leader && conditions.bestSuccessor() !== none;
    return clock.now() - this.newcomerAtMs < (exitAtMs === null ? newcomerMs : exitTiming.newcomerMs);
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
    const names = this.awaitedNames();
    if (names !== "") return `it has waited in vain for the return of ${names}`;
    if (replica.roster.autopilot?.isPaused === true) return "the autopilot is paused";
    if (!this.hasMajority()) return "it cannot reach a majority of the voters";
    if (!this.isRecorded) return "the leader has not responded";
    return "no other member has caught up in time";
  }
}

/**
 * Monitors the conditions around the core ten times a second: whether there is a leader, whether the disk keeps up,
 * which peers are alive, and whether this member is isolated.
 */

import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { type NodeId, none, Role } from "@quorate/raft";
import type { PeerStats } from "@quorate/transport";
import { requestKind } from "../peer-requests.ts";
import { describeMember } from "../replica/roster.ts";
import { adaptedWindow, type LinkTiming, splitVoteFactor, tickMs } from "../timing.ts";
import { AddressBook } from "./address-book.ts";
import type { LoopContext } from "./context.ts";
import { FailureDetector, type PeerHealth } from "./failure-detector.ts";
import type { WriteReport } from "./log-writer.ts";

/**
 * Larger wall-clock offsets are reported. They do not affect leases, but do affect certificates and the comparison of
 * logs.
 */
const clockOffsetMsMax = 50;
/** The offset at which the warning clears. The hysteresis avoids repeated reports near the threshold. */
const clockOffsetMsGood = 40;
/**
 * A member that is elected soon after a stall of its disk tolerates a stall of twice that length, up to a multiple of the limit. If all
 * disks are slow, the leadership would otherwise move with every write.
 */
const stallRememberedMs = 30_000;
const stallFactorMax = 4;

/** The requests of this member's callers, and its own. */
export type RequestSource = {
  /** Rejects the calls that wait for a leader, because there is no quorum. */
  refuse(error: MemberError): void;
  /** Has the cluster remember that a member has taken part. */
  noteActive(member: NodeId): Promise<unknown>;
};

const throttledAfterMs = 15_000;
/** The election window of a slow link or disk varies by this much all the time. */
const jitterTicks = 2;

/** One member's view of its own state and its environment. */
export class Conditions {
  /** Whether this member may start an election now. */
  mayCampaign: (isSoleVoter: boolean) => boolean = (): boolean => true;
  /** Why this member stays away from its peers, if it does. It then knows nothing about their quorum. */
  describeExclusion: () => string | null = (): null => null;
  /** Parts of the member that are polled too. A busy one prevents a rest, in which polls are rare. */
  readonly polled: { poll(nowMs: number): void; readonly isBusy?: boolean }[] = [];
  readonly addressBook: AddressBook;
  /** Set when this member has asked for its own removal, which is then no warning. */
  expectsRemoval = false;
  /** Resolved when this member knows that it was removed for good. */
  readonly removal = Promise.withResolvers<void>();
  private readonly loop: LoopContext;
  private readonly requests: RequestSource;
  private readonly detector: FailureDetector;
  private isolated = false;
  private removed = false;
  private noLeadSinceMs: number | null;
  /** The first pause since the leader was lost. */
  private firstPauseMs: number | null = null;
  private isRemovalTold = false;
  /** `unknown`: this member has stayed away from its peers. Calls fail as if the quorum were lost, but no loss is reported. */
  private quorum: "present" | "unknown" | "lost" = "present";
  private excludedAtMs = Number.NEGATIVE_INFINITY;
  private stalledSinceMs: number | null = null;
  /** What delays the log write in flight. A wait for room holds the member back like a stall, but is no fault of the disk. */
  private writeDelay: "none" | "disk" | "room" = "none";
  private hasHandedOver = false;
  /** The last stall that ended while this member was not the leader. */
  private lastStall = { endMs: Number.NEGATIVE_INFINITY, durationMs: 0 };
  private peersDueAtMs = 0;
  /** Smoothed duration of log writes and its deviation, as for round trips. */
  private diskMs = 0;
  private diskVarMs = 0;
  private windowLowTicks: number;
  private windowSpreadTicks: number;
  private spreadFactor = 1;
  /** Whether the window has just jumped, or is on its way back. At rest, that would take many times as long. */
  private isAdapting = false;
  /** The last term in which a leader was known, or that of the start. */
  private ledTerm: number | null = null;
  /** Peers whose wall clocks are off. */
  private readonly clocksOff = new Set<NodeId>();
  /** Members whose activity this incarnation has already proposed. */
  private readonly announced = new Set<NodeId>();

  constructor(loop: LoopContext, requests: RequestSource) {
    this.loop = loop;
    this.requests = requests;
    this.addressBook = new AddressBook(loop);
    const { timing } = loop;
    this.noLeadSinceMs = loop.clock.now();
    this.windowLowTicks = timing.electionTicks;
    this.windowSpreadTicks = timing.electionSpreadTicks;
    this.detector = new FailureDetector(timing.heartbeatTicks * tickMs, timing.electionTicks * tickMs);
    loop.linkErrors.watchRemoval((reason) => this.noteRemoval(`the other members reject it: ${reason}`));
  }

  /** Whether an administrator has isolated this member. */
  get isIsolated(): boolean {
    return this.isolated;
  }

  /** Whether this member was removed from the cluster. */
  get isRemoved(): boolean {
    return this.removed;
  }

  /** Records whether this member is in the configuration that took effect. */
  noteMembership(isMember: boolean): void {
    this.removed = !isMember || this.isRemovalTold;
    // Old entries may predate this member's addition, so only a removed ID is conclusive.
    const { id, replica } = this.loop;
    if (replica.roster.isRemoved(id)) this.noteRemoval("by a membership change");
  }

  /** Records that this member was permanently removed. */
  noteRemoval(how: string): void {
    this.removed = true;
    if (this.isRemovalTold) return;
    this.isRemovalTold = true;
    this.removal.resolve();
    if (this.expectsRemoval) return;
    const { id, replica } = this.loop;
    const name = describeMember(replica.roster.get(id) ?? { id, name: "" });
    const remedy = this.loop.followsMoves
      ? "start it again"
      : "move the data directory away and add it as a new member";
    const message = `this member, ${name}, was removed from the cluster (${how}); to rejoin from this machine, ${remedy}`;
    this.loop.emit({ kind: "membership", step: "removed", message });
  }

  /** Whether this member should not campaign now. */
  get isHeldBack(): boolean {
    return this.removed || this.isolated || this.stalledSinceMs !== null;
  }

  /** Whether a peer is not alive, the election window is moving, or a polled part has work. */
  get isBusy(): boolean {
    const { id, transport } = this.loop;
    const isMissing = (peer: NodeId): boolean => peer !== id && this.health(peer) !== "alive";
    return (
      this.isAdapting ||
      transport.peers().some(isMissing) ||
      this.polled.some(({ isBusy }) => isBusy === true)
    );
  }

  /** The window from which election timeouts are drawn now, in milliseconds. */
  get electionMs(): { readonly low: number; readonly high: number } {
    const { windowLowTicks: low, windowSpreadTicks: spread } = this;
    return { low: low * tickMs, high: (low + spread) * tickMs };
  }

  get isSoleVoter(): boolean {
    const { voters, votersOutgoing } = this.loop.node.config;
    return voters.length === 1 && voters[0] === this.loop.id && votersOutgoing.length === 0;
  }

  get isDiskStalled(): boolean {
    return this.writeDelay === "disk";
  }

  /** Whether the log write in flight has had to wait for room. */
  get waitsForRoom(): boolean {
    return this.writeDelay === "room";
  }

  get hasLostQuorum(): boolean {
    return this.quorum !== "present";
  }

  /** Health of a peer. */
  health(peer: NodeId): PeerHealth {
    return this.detector.health(peer);
  }

  /** Null if requests that need a quorum may be tried, otherwise why not. */
  refusal(): MemberError | null {
    if (!this.hasLostQuorum) return null;
    const reason =
      this.quorum === "unknown"
        ? "this member has no leader yet"
        : `no leader could be elected for a while: a majority of the members cannot be reached${this.addressBook.describe()}`;
    return definiteError("no-quorum", `${this.describeExclusion() ?? reason}; stale reads still work here`);
  }

  /** Whether a peer was isolated by an operator, as far as it is known here. */
  isPeerIsolated(peer: NodeId): boolean {
    return this.loop.linkErrors.isIsolated(peer);
  }

  /** Isolates or reconnects this member. `by` names the requester. */
  isolate(on: boolean, by?: string): void {
    if (on === this.isolated) return;
    this.isolated = on;
    this.loop.catchUp();
    if (on) this.loop.node.resign();
    this.loop.transport.isolate(on);
    this.loop.emit({ kind: "isolated", on, ...(by === undefined ? {} : { by }) });
    this.loop.wake();
  }

  /** Whether a peer's wall clock and this member's differ by more than is good. */
  isClockOff(peer: NodeId): boolean {
    return this.clocksOff.has(peer);
  }

  keepPeers(present: ReadonlySet<NodeId>): void {
    this.detector.keep(present);
    this.loop.linkErrors.keep(present);
    for (const id of this.announced) if (id !== this.loop.id && !present.has(id)) this.announced.delete(id);
    this.peersDueAtMs = 0;
    for (const peer of this.clocksOff) if (!present.has(peer)) this.clocksOff.delete(peer);
  }

  // --- what the loop reports

  noteWrite({ durationMs }: WriteReport, nowMs: number): void {
    const { waitsForRoom } = this;
    this.writeDelay = "none";
    if (waitsForRoom) {
      this.stalledSinceMs = null;
      this.hasHandedOver = false;
      return;
    }
    if (this.diskMs === 0) {
      this.diskMs = durationMs;
      this.diskVarMs = durationMs / 2;
    } else {
      this.diskVarMs += (Math.abs(durationMs - this.diskMs) - this.diskVarMs) / 4;
      this.diskMs += (durationMs - this.diskMs) / 8;
    }
    if (this.stalledSinceMs === null) return;
    const afterMs = nowMs - this.stalledSinceMs;
    this.loop.emit({ kind: "disk-recovered", afterMs });
    if (this.loop.node.role !== Role.leader) this.lastStall = { endMs: nowMs, durationMs: afterMs };
    this.stalledSinceMs = null;
    this.hasHandedOver = false;
  }

  noteLead(lead: NodeId, nowMs: number): void {
    if (lead === none) {
      this.noLeadSinceMs ??= nowMs;
      return;
    }
    if (this.quorum === "lost") {
      this.loop.emit({ kind: "quorum-regained", lostMs: nowMs - (this.noLeadSinceMs ?? nowMs) });
    }
    this.quorum = "present";
    this.noLeadSinceMs = null;
    this.firstPauseMs = null;
  }

  /**
   * After a process pause, the time without a leader restarts, because no message could be received. A throttled process pauses all
   * the time, so after a while its pauses only do not count.
   */
  notePause(nowMs: number, pausedMs: number): void {
    if (this.noLeadSinceMs === null || this.hasLostQuorum) return;
    this.firstPauseMs ??= nowMs;
    const isThrottled = nowMs - this.firstPauseMs > throttledAfterMs;
    this.noLeadSinceMs = isThrottled ? Math.min(nowMs, this.noLeadSinceMs + pausedMs) : nowMs;
  }

  // --- polling

  poll(nowMs: number, writingSinceMs: number | null): void {
    this.checkQuorum(nowMs);
    this.lookAtDisk(nowMs, writingSinceMs);
    if (nowMs >= this.peersDueAtMs) this.adaptWindow(this.checkPeers(nowMs));
    this.announceActive();
    this.addressBook.poll(this.hasLostQuorum);
    for (const part of this.polled) part.poll(nowMs);
  }

  private checkQuorum(nowMs: number): void {
    if (this.noLeadSinceMs === null || this.quorum === "lost") return;
    const { quorumLossMs } = this.loop.limits;
    if (this.describeExclusion() !== null) this.excludedAtMs = nowMs;
    const sinceMs = nowMs - this.noLeadSinceMs;
    if (sinceMs < quorumLossMs) return;
    const quorum = nowMs - this.excludedAtMs < quorumLossMs ? "unknown" : "lost";
    if (quorum === this.quorum) return;
    this.quorum = quorum;
    if (quorum === "lost") {
      this.loop.emit({ kind: "quorum-lost", sinceMs });
      // Some peers may still be in contact, because they can connect to this member.
      for (const peer of this.loop.transport.peers()) this.addressBook.tell(peer);
    }
    this.requests.refuse(this.refusal() as MemberError);
  }

  private lookAtDisk(nowMs: number, writingSinceMs: number | null): void {
    const { limits, log } = this.loop;
    if (writingSinceMs !== null && this.writeDelay === "none" && log.volume?.isAwaited === true)
      this.writeDelay = "room";
    if (writingSinceMs === null || nowMs - writingSinceMs < limits.diskStallMs) return;
    this.stalledSinceMs ??= writingSinceMs;
    if (this.writeDelay === "none") {
      this.writeDelay = "disk";
      this.loop.emit({ kind: "disk-stalled", forMs: nowMs - writingSinceMs });
    }
    const { node } = this.loop;
    if (node.role !== Role.leader) return;
    // Its writes are rejected already, and as the leader it can still serve reads.
    if (this.isSoleVoter && this.waitsForRoom) return;
    // No other member could take over, so stepping down only serves to report a stall that callers cannot wait out.
    if (this.isSoleVoter && nowMs - writingSinceMs < limits.requestTimeoutMs) return;
    const { endMs, durationMs } = this.lastStall;
    const toleratedMs = Math.min(2 * durationMs, stallFactorMax * limits.diskStallMs);
    if (writingSinceMs - endMs < stallRememberedMs && nowMs - writingSinceMs < toleratedMs) return;
    // Try a leadership transfer first. If no member has taken over two polls later, step down without a successor.
    const successor = this.hasHandedOver
      ? none
      : this.bestSuccessor((peer) => this.isResponding(peer, nowMs));
    this.hasHandedOver = true;
    if (successor !== none && node.transferLeadership(successor).ok) return;
    if (node.status().transferee === none) node.resign();
  }

  /** Stricter than `alive`, which tolerates the silence of an election timeout: the peer has missed no three heartbeats. */
  private isResponding(peer: NodeId, nowMs: number): boolean {
    const stats = this.loop.transport.stats(peer);
    return stats?.connected === true && this.detector.isCurrent(stats, nowMs);
  }

  /** The live voter with the longest log, of those that are not leaving. */
  bestSuccessor(isAlive = (id: NodeId): boolean => this.health(id) === "alive"): NodeId {
    const { config, progress } = this.loop.node.status();
    let best = none;
    let bestMatch = -1;
    for (const id of config.voters) {
      const match = progress.get(id)?.match ?? 0;
      const isLeaving = this.loop.replica.roster.get(id)?.placement?.departure !== undefined;
      if (id === this.loop.id || isLeaving || !isAlive(id) || match <= bestMatch) continue;
      best = id;
      bestMatch = match;
    }
    return best;
  }

  /** Returns the timing of the links that were measured. */
  private checkPeers(nowMs: number): readonly LinkTiming[] {
    const { transport, id, timing, rest } = this.loop;
    // Silence counts only after an election timeout. A peer that is not alive is checked at every poll.
    this.peersDueAtMs = nowMs + (timing.electionTicks * tickMs) / 4;
    const links: LinkTiming[] = [];
    for (const peer of transport.peers()) {
      if (peer === id) continue;
      const stats = transport.stats(peer);
      if (stats === null) continue;
      const { srttMs, rttvarMs } = stats;
      const lastHeardAtMs =
        stats.lastHeardAtMs === null ? null : rest.silentSinceMs(stats.lastHeardAtMs, nowMs, peer);
      this.checkClock(peer, stats);
      if (srttMs !== null && rttvarMs !== null && !rest.isQuiet(peer)) links.push({ srttMs, rttvarMs });
      const { change, probe } = this.detector.observe(peer, { lastHeardAtMs, srttMs, rttvarMs }, nowMs);
      if (this.health(peer) !== "alive") this.peersDueAtMs = nowMs;
      if (change !== null) {
        const kind =
          change.health === "alive"
            ? "peer-alive"
            : change.health === "suspect"
              ? "peer-suspected"
              : "peer-failed";
        this.loop.emit({ kind, peer, silentMs: change.silentMs });
        if (kind === "peer-failed") this.addressBook.tell(peer);
      }
      // The response's content is irrelevant: its arrival shows in the link statistics.
      if (probe) transport.request(peer, requestKind.probe, new Uint8Array(0)).catch(() => undefined);
    }
    rest.quieten(this.findFellowLearners(), nowMs);
    return links;
  }

  /**
   * The living learners, if this member is one and has a leader. No election depends on the links between them, and their number
   * grows with the square of the cluster's size.
   */
  private findFellowLearners(): ReadonlySet<NodeId> {
    const { id, node } = this.loop;
    const { learners } = node.config;
    if (node.lead === none || !learners.includes(id)) return new Set();
    return new Set(learners.filter((peer) => peer !== id && this.health(peer) === "alive"));
  }

  private checkClock(peer: NodeId, { clockOffsetMs, clockUncertaintyMs }: PeerStats): void {
    if (clockOffsetMs === null || clockUncertaintyMs === null) return;
    const isOff = this.clocksOff.has(peer);
    const distanceMs = Math.abs(clockOffsetMs);
    if (!isOff && distanceMs - clockUncertaintyMs > clockOffsetMsMax) {
      this.clocksOff.add(peer);
      this.loop.emit({ kind: "clock-offset", peer, offsetMs: clockOffsetMs });
    } else if (isOff && distanceMs < clockOffsetMsGood) {
      this.clocksOff.delete(peer);
      this.loop.emit({ kind: "clock-agrees", peer, offsetMs: clockOffsetMs });
    }
  }

  private adaptWindow(links: readonly LinkTiming[]): void {
    const { timing } = this.loop;
    const diskMs = this.diskMs + 4 * this.diskVarMs;
    const { lowTicks, spreadTicks } = adaptedWindow(timing, links, diskMs, this.windowLowTicks);
    const { node } = this.loop;
    if (node.lead !== none || this.ledTerm === null) this.ledTerm = node.term;
    const factor = splitVoteFactor(timing, node.term - this.ledTerm);
    const isSame = lowTicks === this.windowLowTicks;
    const isShrinking = !isSame && lowTicks > adaptedWindow(timing, links, diskMs).lowTicks;
    this.isAdapting = isShrinking || lowTicks > this.windowLowTicks + jitterTicks;
    if (isSame && factor === this.spreadFactor) return;
    this.spreadFactor = factor;
    node.setElectionWindow(lowTicks, spreadTicks * factor);
    if (isSame) return;
    this.windowLowTicks = lowTicks;
    this.windowSpreadTicks = spreadTicks;
    this.loop.emit({
      kind: "election-window",
      lowMs: lowTicks * tickMs,
      highMs: (lowTicks + spreadTicks) * tickMs,
    });
  }

  /** Leader only: records which members have responded, so that none can return with an empty disk unnoticed. */
  private announceActive(): void {
    const { node, replica } = this.loop;
    if (node.role !== Role.leader) {
      this.announced.clear();
      return;
    }
    const isKnown = (id: NodeId): boolean => this.announced.has(id) || replica.isActive(id);
    const { voters, votersOutgoing, learners } = node.config;
    // Nearly always; a status is a copy of everything.
    if (voters.every(isKnown) && votersOutgoing.every(isKnown) && learners.every(isKnown)) return;
    for (const [id, { match }] of node.status().progress) {
      if (match === 0 || isKnown(id)) continue;
      this.announced.add(id);
      this.requests.noteActive(id).catch(() => this.announced.delete(id));
    }
  }
}

/**
 * One repair: reassembles the log, finds a state that it continues from, and replaces the damaged files. The README has the protocol.
 */

import { backoffMs } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import { type NodeId, none } from "@quorate/raft";
import {
  type DamagedLog,
  endOfFragment,
  type LogStart,
  type SnapshotDraft,
  type StoredFragment,
} from "@quorate/storage";
import type { MemberClock } from "../clock.ts";
import type { MemberEvent } from "../event.ts";
import { encodeHead, HeadSplitter } from "../replica/replica-head.ts";
import { describeMember } from "../replica/roster.ts";
import { throwIfAborted } from "../start-signal.ts";
import { configOf, type LocalData } from "./local-data.ts";
import { LogChain } from "./log-chain.ts";
import { decodeFragment, decodeOffer, type RepairStatus } from "./messages.ts";
import type { RepairPeers } from "./repair-peers.ts";
import type { RepairableState, StatePlace, StateReconstructor } from "./repairable-state.ts";

export type RepairDeps = {
  /** Counts this member's repairs from 1. */
  readonly number: number;
  readonly log: DamagedLog;
  readonly local: LocalData;
  /** Null for a machine that is kept in snapshots. */
  readonly machine: RepairableState | null;
  readonly reconstructor: StateReconstructor | null;
  readonly peers: RepairPeers;
  /** False for a sole member, which has no peers to wait for. */
  readonly hasPeers: boolean;
  readonly clock: MemberClock;
  readonly signal: AbortSignal;
  /** Why the peers reject this member as removed, or null. */
  readonly removal: () => string | null;
  readonly emit: (event: MemberEvent) => void;
};

/** The result of a repair. `from` is the source of the state. */
export type RepairReport = Omit<Extract<MemberEvent, { kind: "repaired" }>, "kind" | "number" | "durationMs">;

type Statuses = ReadonlyMap<NodeId, RepairStatus>;

/** A state, and the log that continues from it. */
type Result = { readonly from: RepairReport["from"]; readonly base: LogStart; readonly log: StoredFragment };

const snapshotPending = "a peer is taking a snapshot";
const roundMs = 100;
const roundMsMax = 1000;
/** How long links may take to come up, before the lack of a peer is acted on or reported. */
const graceMs = 2000;
const reconstructBackoff = { firstMs: 1000, maxMs: 60_000 };

export class Repair {
  private readonly deps: RepairDeps;
  private readonly startedAtMs: number;
  private readonly sources: readonly StoredFragment[];
  /** Ends at this member's own last entry; null if that is unknown. */
  private readonly own: LogChain | null;
  /** Ends at the last entry of a leader. */
  private adopted: LogChain | null = null;
  private state: StatePlace | null;
  private isReconstructed = false;
  private attempts = { peers: "", atMs: 0, count: 0 };
  private fetchedEntries = 0;
  private readonly kept: string[] = [];

  constructor(deps: RepairDeps) {
    const { log, local, clock } = deps;
    this.deps = deps;
    this.startedAtMs = clock.now();
    this.state = local.state;
    // Entries of another cluster incarnation may have the same indexes and terms.
    const isTrusted = local.incarnation !== null;
    this.sources = isTrusted ? log.fragments.toReversed() : [];
    this.own = isTrusted && log.last !== null ? new LogChain(log.last) : null;
    this.own?.extendFrom(this.sources);
  }

  /**
   * Waits for as long as a good copy is missing. Null if this member has no peers, and cannot repair itself.
   * @throws MemberError `aborted`, `timeout`, `removed`; StorageError, DiskError
   */
  async run(): Promise<RepairReport | null> {
    const { peers, hasPeers, clock, signal, removal, emit } = this.deps;
    let result = await this.fromOwnFiles(!hasPeers);
    for (let reason = "its peers have not responded yet", told = ""; result === null;) {
      if (!hasPeers) return null;
      throwIfAborted(signal, `it is repairing its data: ${reason}`);
      const removed = removal();
      if (removed !== null) {
        // The next start of a self-forming member then sets the data aside.
        await this.deps.log.restoreIdentity();
        throw definiteError("removed", `this member was removed from the cluster: ${removed}`);
      }
      const statuses = await peers.survey();
      result = await this.round(statuses);
      if (result !== null) break;
      const waitedMs = clock.now() - this.startedAtMs;
      reason = this.describeLack(statuses);
      if (waitedMs > graceMs && reason !== told && reason !== snapshotPending)
        emit({ kind: "repair-waiting", reason: (told = reason) });
      await new Promise<void>((resolve) =>
        clock.setTimer(resolve, Math.min(roundMsMax, roundMs + waitedMs / 10)),
      );
    }
    return this.install(result);
  }

  private get chains(): readonly LogChain[] {
    return [this.own, this.adopted].filter((chain) => chain !== null);
  }

  /** The index down to which entries are needed, unless a peer's snapshot replaces them. */
  private get floor(): number | null {
    return this.state?.index ?? this.deps.local.snapshots[0]?.index ?? null;
  }

  private async round(statuses: Statuses): Promise<Result | null> {
    const isAnyRunning = [...statuses.values()].some(({ stage }) => stage === "running");
    // Without a running peer, even the oldest snapshot may be needed.
    const floor = isAnyRunning
      ? (this.floor ?? Number.POSITIVE_INFINITY)
      : (this.state?.index ?? this.deps.local.snapshots.at(-1)?.index ?? 0);
    if (this.own !== null) await this.fetchEntries(this.own, floor, statuses);
    if (this.own === null || this.own.start > floor) await this.followLeader(floor, statuses);
    const donors = this.donors(statuses);
    const isLastResort = donors.length === 0 && this.deps.clock.now() - this.startedAtMs > graceMs;
    const result = (await this.fromOwnFiles(isLastResort)) ?? (await this.fromPeer(donors));
    if (result !== null || donors.length > 0) return result;
    return (await this.reconstruct(statuses)) ? this.fromOwnFiles(false) : null;
  }

  // --- the log

  private async fetchEntries(chain: LogChain, floor: number, statuses: Statuses): Promise<void> {
    const { peers, log, signal } = this.deps;
    for (let isGrowing = true; isGrowing && chain.start > floor && !signal.aborted;) {
      isGrowing = false;
      const { link } = chain;
      const ends = log.fragments.map((fragment) => endOfFragment(fragment).index);
      const count = Math.max(1, link.index - Math.max(floor, ...ends.filter((end) => end < link.index)));
      for (const peer of statuses.keys()) {
        const found = await peers.ask(peer, { kind: "entries", link, count }, (bytes) =>
          decodeFragment(bytes, link),
        );
        if (found === null) continue;
        this.fetchedEntries += found.entries.length;
        chain.extend({ before: found.before, runs: await log.keep(found.entries) });
        chain.extendFrom(this.sources);
        isGrowing = true;
        break;
      }
    }
  }

  /** Taking over the log of a leader whose term is not older is what replication would do, and needs nothing of this member's log. */
  private async followLeader(floor: number, statuses: Statuses): Promise<void> {
    const { log, local, peers } = this.deps;
    for (const [peer, { leaderLast }] of statuses) {
      const tail = peers.tailSurvey.tails.get(peer);
      // One of two voters cannot be elected alone, but it has every committed entry.
      const isComplete = leaderLast === null && local.peers.size === 1 && tail?.voters === 2;
      if (this.own === null && isComplete && tail.index !== this.adopted?.last.index)
        await this.adopt(peer, { index: tail.index, term: tail.term });
      if (leaderLast === null || leaderLast.term < log.hardState.term) continue;
      if (leaderLast.term !== this.adopted?.last.term) await this.adopt(peer, leaderLast);
    }
    if (this.adopted !== null) await this.fetchEntries(this.adopted, floor, statuses);
  }

  private async adopt(peer: NodeId, last: LogStart): Promise<void> {
    const { log } = this.deps;
    // A vote in that term may be among what was lost, so no other candidate may get one.
    if (last.term > log.hardState.term) await log.promise(last.term, peer);
    this.adopted = new LogChain(last);
    this.adopted.extendFrom(this.sources);
  }

  private logAfter(base: LogStart): StoredFragment | null {
    const { commit } = this.deps.log.hardState;
    return this.chains.map((chain) => chain.logAfter(base, commit)).find((log) => log !== null) ?? null;
  }

  // --- the state

  /** An old full snapshot of a durable machine is the last resort, because its entries may need encryption keys that are gone. */
  private async fromOwnFiles(isLastResort: boolean): Promise<Result | null> {
    const { log, local, machine } = this.deps;
    const { state } = this;
    const afterState = state && this.logAfter(state);
    if (state !== null && afterState !== null) {
      const { index, term, roster } = state;
      const draft = await log.beginSnapshot({ index, term, confState: configOf(roster) });
      await draft.write(encodeHead({ kind: "light", index, term, sessions: new Uint8Array(0), roster }));
      await this.commit(draft);
      return { from: this.isReconstructed ? "reconstructed" : "own", base: state, log: afterState };
    }
    if (local.stateHealth === "diverged" || (machine !== null && !isLastResort)) return null;
    for (const base of local.snapshots) {
      const after = base.isFull ? this.logAfter(base) : null;
      if (after !== null) return { from: "own-snapshot", base, log: after };
    }
    return null;
  }

  private get lowestBase(): number {
    return Math.max(1, Math.min(...this.chains.map(({ start }) => start)));
  }

  /** The peers that can offer a snapshot from which the log continues, the leader last, because it is the busiest. */
  private donors(statuses: Statuses): readonly NodeId[] {
    return [...statuses]
      .filter(([, { applied }]) => applied >= this.lowestBase)
      .toSorted(([, one], [, other]) => Number(one.leaderLast !== null) - Number(other.leaderLast !== null))
      .map(([peer]) => peer);
  }

  private async fromPeer(donors: readonly NodeId[]): Promise<Result | null> {
    const { peers } = this.deps;
    for (const peer of donors) {
      const offer = await peers.ask(peer, { kind: "offer", atLeast: this.lowestBase }, decodeOffer);
      // The peer is taking a snapshot. A request to the next peer would duplicate that work.
      if (offer === null && !peers.problems.has(peer)) return null;
      // A leader of an earlier term may contradict the snapshot, and must not get an acknowledgement for it.
      if (offer !== null && offer.ownerTerm > this.deps.log.hardState.term)
        await this.deps.log.promise(offer.ownerTerm, none);
      const base = offer && { index: offer.index, term: offer.term };
      const log = base && this.logAfter(base);
      if (base !== null && log !== null && (await this.download(peer, base)))
        return { from: "peer", base, log };
    }
    return null;
  }

  private async download(peer: NodeId, snapshot: LogStart): Promise<boolean> {
    const { peers, log, signal } = this.deps;
    const splitter = new HeadSplitter();
    const unwritten: Uint8Array[] = [];
    let draft: SnapshotDraft | null = null;
    try {
      for (let offset = 0; !signal.aborted;) {
        const chunk = await peers.ask(peer, { kind: "chunk", snapshot, offset }, (bytes) => bytes.slice());
        if (chunk === null) return false;
        if (chunk.length === 0) {
          if (draft !== null) await this.commit(draft);
          return draft !== null;
        }
        offset += chunk.length;
        unwritten.push(chunk);
        splitter.take(chunk);
        if (splitter.head?.kind !== "full") continue;
        draft ??= await log.beginSnapshot({ ...snapshot, confState: configOf(splitter.head.roster) });
        for (const bytes of unwritten.splice(0)) await draft.write(bytes);
      }
      return false;
    } finally {
      await draft?.abort();
    }
  }

  /** A new snapshot may have the name of a damaged one. */
  private async commit(draft: SnapshotDraft): Promise<void> {
    this.kept.push(...(await this.deps.log.keepDamagedSnapshots(this.deps.number)));
    await draft.commit();
  }

  /** Reconstructs the state with the peers' help. Retries at once when other peers respond, and otherwise with a backoff. */
  private async reconstruct(statuses: Statuses): Promise<boolean> {
    const { reconstructor, machine, peers, clock, signal, number } = this.deps;
    const [chain] = this.chains.toSorted((one, other) => one.start - other.start);
    const helpers = [...statuses].filter(([, { stage }]) => stage === "reconstructing").map(([peer]) => peer);
    if (reconstructor === null || this.isReconstructed || chain === undefined || helpers.length === 0)
      return false;
    const situation = `${helpers.join()} ${chain.start}`;
    if (situation !== this.attempts.peers) this.attempts = { peers: situation, atMs: 0, count: 0 };
    if (clock.now() < this.attempts.atMs) return false;
    this.isReconstructed = await reconstructor.reconstruct({
      peers: helpers,
      ask: (peer, bytes) => peers.request(peer, { kind: "reconstruct", bytes }),
      first: chain.start,
      last: chain.last.index,
      signal,
    });
    this.attempts.atMs = clock.now() + backoffMs(++this.attempts.count, reconstructBackoff);
    if (!this.isReconstructed) return false;
    await peers.closeReconstructor();
    this.kept.push(...((await machine?.replace?.(number, "reconstructed")) ?? []));
    this.state = (await machine?.place()) ?? null;
    return true;
  }

  private async install({ from, base, log: repaired }: Result): Promise<RepairReport> {
    const { log, machine, peers, number } = this.deps;
    peers.stopVoting();
    await peers.closeReconstructor();
    this.kept.push(
      ...(await log.keepDamagedSnapshots(number)),
      ...(await log.replace(repaired, base, number)),
    );
    if (from === "peer" || from === "own-snapshot")
      this.kept.push(...((await machine?.replace?.(number, "empty")) ?? []));
    return { from, fetchedEntries: this.fetchedEntries, kept: this.kept };
  }

  private describeLack(statuses: Statuses): string {
    const { local, peers } = this.deps;
    const nameOf = (id: NodeId): string => describeMember(local.roster.get(id) ?? { id, name: "" });
    const [donor] = this.donors(statuses);
    if (donor !== undefined && !peers.problems.has(donor)) return snapshotPending;
    const { floor, own } = this;
    const lack =
      own === null
        ? "the end of its log is damaged, so only a leader of the other members can replace it"
        : floor !== null && own.start > floor
          ? `no peer has entry ${own.link.index} of its log, or a later snapshot`
          : "no peer has an intact state";
    const others = [
      ...[...statuses].flatMap(([id, { stage }]) =>
        stage === "running" ? [] : [`${nameOf(id)} is damaged too`],
      ),
      ...[...peers.problems].map(([id, problem]) => `${nameOf(id)} ${problem}`),
    ];
    return [lack, ...others.toSorted()].join("; ");
  }
}

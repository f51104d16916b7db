/**
 * The corruption check: verifies that all members hold the same data, which replication only assumes.
 *
 * The leader compares a hash of all members' keys and history at the same revision and compacted revision, periodically
 * and optionally after each compaction. A member whose hash differs from a majority's repairs itself, or gets a
 * CORRUPT alarm if it cannot. If no majority agrees, the alarm names member 0, meaning no particular member.
 *
 * The running digest of everything applied is free, so it is compared at every compaction. It also covers leases and
 * alarms, and may differ between program versions, so a difference only triggers a comparison of the hashes.
 *
 * A member that does not respond is queried again about the same compaction. A silent voter counts against every majority; a silent
 * learner does not, because a stopped standby stays listed for a day.
 */

import { compareHashes } from "@quorate/foundation";
import {
  definiteError,
  FormatError,
  type Member,
  type MemberClock,
  MemberError,
  type MemberInfo,
} from "@quorate/member";
import { type NodeId, none } from "@quorate/raft";
import { type KvHash, type Outcome, type Result, type Store, StoreError } from "@quorate/store";
import { confirmLeadership } from "./leader-term.ts";
import { decodeDigest, decodeKvHash, encodeStoreRequest } from "./peer-requests.ts";

/** How long a peer may take to hash its state. */
const hashTimeoutMs = 60_000;
const startTimeoutMs = 5_000;
const confirmTimeoutMs = 5_000;
const digestEveryMs = 60_000;
/** Hashing reads the whole store, so frequent compactions give it at most one part in this many of the time. */
const restPerHash = 100;
const restMsMax = 15 * 60_000;
/** Compactions whose digests are remembered. */
const digestsMax = 16;

/** The dependencies of a {@link CorruptionCheck}. */
export type CorruptionCheckDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly hashKv: (revision: number) => Promise<Result<KvHash>>;
  /** Raises the CORRUPT alarm for a member; 0 means no particular member. */
  readonly raise: (memberId: NodeId) => Promise<void>;
  /** 0: never. */
  readonly periodMs: number;
  /** Whether hashes are compared after each compaction too. */
  readonly afterCompaction: boolean;
};

/** The hash that members compare, which includes the history. */
export function comparableHash({ hash, historyHash = hash, ...under }: KvHash): KvHash {
  return { ...under, hash: historyHash };
}

/**
 * The members to raise an alarm for: none, those that differ from a majority of `memberCount`, or member 0 if no majority agrees.
 * Only the hashes that are comparable with that of member `self` count. Every release sends its peers the same history hash,
 * whatever it returns to clients, so versions play no part here.
 */
export function blame(
  hashes: ReadonlyMap<NodeId, KvHash>,
  self: NodeId,
  memberCount: number,
): readonly NodeId[] {
  const own = compareWith(hashes, self, memberCount);
  return own?.outcome === "split" ? [none] : (own?.differing ?? []);
}

/**
 * {@link blame} in a cluster that may have learners. A majority of the voters decides, if that is at least two: learners may all be
 * copies of one wrong member. Otherwise the learners with comparable hashes count too.
 */
export function blameByVote(
  hashes: ReadonlyMap<NodeId, KvHash>,
  self: NodeId,
  voters: ReadonlySet<NodeId>,
): readonly NodeId[] {
  const comparable = compareWith(hashes, self, hashes.size)?.members ?? [];
  for (const agreeing of Map.groupBy(comparable, (id) => hashes.get(id)?.hash).values())
    if (agreeing.filter((id) => voters.has(id)).length > Math.max(1, voters.size / 2))
      return comparable.filter((id) => !agreeing.includes(id));
  return blame(hashes, self, new Set([...voters, ...comparable]).size);
}

function compareWith(hashes: ReadonlyMap<NodeId, KvHash>, self: NodeId, memberCount: number) {
  const all = Array.from(hashes, ([member, { hash, hashRevision, compactRevision, resealings = 0 }]) => ({
    member,
    hash,
    algorithm: "history",
    revision: hashRevision,
    compactRevision,
    reencryptions: resealings,
  }));
  return compareHashes(all, memberCount).find(({ members }) => members.includes(self));
}

/** Compares one member's data with the others'. */
export class CorruptionCheck {
  private readonly deps: CorruptionCheckDeps;
  private readonly digests = new Map<number, number>();
  /** The peers that were compared for the latest compaction, by their hashes and by their digests. */
  private compared = { revision: -1, hashes: new Set<NodeId>(), digests: new Set<NodeId>() };
  private restUntilMs = Number.NEGATIVE_INFINITY;
  private isBusy = false;
  private isStopped = false;

  constructor(deps: CorruptionCheckDeps) {
    this.deps = deps;
    if (deps.periodMs > 0) this.every(deps.periodMs, () => this.compare(0));
    this.every(digestEveryMs, () => this.compareCompaction());
  }

  stop(): void {
    this.isStopped = true;
  }

  /** A compaction was applied. Called inside of apply, so at the same entry on every member. */
  noteCompaction(revision: number): void {
    this.digests.set(revision, this.deps.store.applyDigest);
    for (const oldest of this.digests.keys()) {
      if (this.digests.size <= digestsMax) break;
      this.digests.delete(oldest);
    }
  }

  /** The running digest at the compaction of a revision; null if it is not remembered. */
  digestAt(revision: number): number | null {
    return this.digests.get(revision) ?? null;
  }

  /**
   * Compares with the peers that can be reached, before this member serves.
   * @throws MemberError `failed` when one that is comparable differs
   */
  async compareAtStart(): Promise<void> {
    const answer = await this.deps.hashKv(0);
    if (!answer.ok) return;
    const own = comparableHash(answer.response);
    const hashes = await this.gather(own, startTimeoutMs);
    if (blame(hashes, this.deps.member.id, hashes.size).length === 0) return;
    throw definiteError(
      "failed",
      `this member's data at revision ${own.hashRevision} differ from another member's: one of them is corrupt; ` +
        "compare the hashes of all members and replace those that differ from the majority",
    );
  }

  /**
   * Compares all members at a revision (0: the current one) and raises alarms. Does nothing unless this member is the
   * leader.
   */
  async compare(revision: number): Promise<void> {
    await this.compareAndAlarm(revision);
  }

  /** Stops this member for a repair, because its hash differs from the majority's. False if it does not repair itself. */
  repairDivergence(revision: number): boolean {
    const message = `its data at revision ${revision} differs from that of the majority`;
    return this.deps.member.stopForRepair({ state: "diverged", message });
  }

  /** Whether a member will repair its divergence. One that stops before it has responded is compared again in the next round. */
  private async repairs(id: NodeId, revision: number): Promise<boolean> {
    const { member } = this.deps;
    if (id === none) return false;
    if (id === member.id) return this.repairDivergence(revision);
    try {
      const [isRepairing] = await member.request(
        id,
        encodeStoreRequest({ kind: "diverged", revision }),
        confirmTimeoutMs,
      );
      return isRepairing === 1;
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      return error.code !== "refused";
    }
  }

  /** Resolves with the members that responded, except those that should be repairing themselves, which is not proven yet. */
  private async compareAndAlarm(revision: number): Promise<readonly NodeId[]> {
    const { member, clock, hashKv, raise } = this.deps;
    if (this.isBusy || (await confirmLeadership(member, confirmTimeoutMs)) === 0) return [];
    this.isBusy = true;
    try {
      const startMs = clock.now();
      const answer = await hashKv(revision);
      if (!answer.ok) return [];
      this.restUntilMs = startMs + Math.min(restMsMax, restPerHash * (clock.now() - startMs));
      const own = comparableHash(answer.response);
      const hashes = await this.gather(own, hashTimeoutMs);
      const blamed = blameByVote(hashes, member.id, this.voters());
      if (blamed.length > 0) this.restUntilMs = startMs;
      for (const id of blamed) {
        if (await this.repairs(id, own.hashRevision)) hashes.delete(id);
        else await raise(id);
      }
      return [...hashes.keys()];
    } finally {
      this.isBusy = false;
    }
  }

  private voters(): ReadonlySet<NodeId> {
    const { member } = this.deps;
    const learners = member.history().at(-1)?.config.learners ?? [];
    return new Set(
      member
        .members()
        .map(({ id }) => id)
        .filter((id) => !learners.includes(id)),
    );
  }

  /** Compares digests at the latest compaction, and hashes if they differ or if it is wanted. */
  private async compareCompaction(): Promise<void> {
    const { store, member, clock, afterCompaction } = this.deps;
    const revision = store.compactRevision;
    if (revision < 0 || !member.isLeader) return;
    if (this.compared.revision !== revision)
      this.compared = { revision, hashes: new Set(), digests: new Set() };
    const { hashes, digests } = this.compared;
    // Hashing is expensive, so it is not repeated for a member that is still down.
    const isDue = ({ id }: MemberInfo): boolean =>
      id !== member.id && !hashes.has(id) && (member.heardAgoMs(id) ?? digestEveryMs) < confirmTimeoutMs;
    if (afterCompaction && clock.now() >= this.restUntilMs && member.members().some(isDue))
      for (const id of await this.compareAndAlarm(revision)) hashes.add(id);
    const own = this.digestAt(revision);
    if (own === null) return;
    const bytes = encodeStoreRequest({ kind: "compact-digest", revision });
    const responses = await this.askAll((peer) =>
      digests.has(peer) ? Promise.resolve(null) : this.ask(peer, bytes, confirmTimeoutMs, decodeDigest),
    );
    const hashed = [...responses.values()].some((digest) => digest !== own)
      ? await this.compareAndAlarm(0)
      : [];
    for (const [id, digest] of responses) if (digest === own || hashed.includes(id)) digests.add(id);
  }

  /** The hashes of this member and of all peers that respond. */
  private async gather(own: KvHash, timeoutMs: number): Promise<Map<NodeId, KvHash>> {
    const bytes = encodeStoreRequest({ kind: "hash", revision: own.hashRevision });
    const hashes = await this.askAll((peer) => this.ask(peer, bytes, timeoutMs, decodeKvHash));
    return hashes.set(this.deps.member.id, own);
  }

  private async askAll<Value>(ask: (peer: NodeId) => Promise<Value | null>): Promise<Map<NodeId, Value>> {
    const { member } = this.deps;
    const answers = new Map<NodeId, Value>();
    const peers = member.members().filter(({ id }) => id !== member.id);
    await Promise.all(
      peers.map(async ({ id }) => {
        const answer = await ask(id);
        if (answer !== null) answers.set(id, answer);
      }),
    );
    return answers;
  }

  /** Null if the peer does not respond or has no result. */
  private async ask<Value>(
    peer: NodeId,
    bytes: Uint8Array,
    timeoutMs: number,
    decode: (bytes: Uint8Array) => Value | null,
  ): Promise<Value | null> {
    try {
      return decode(await this.deps.member.request(peer, bytes, timeoutMs));
    } catch (error) {
      if (error instanceof MemberError || error instanceof FormatError) return null;
      throw error;
    }
  }

  private every(everyMs: number, look: () => Promise<void>): void {
    this.deps.clock.setTimer(() => {
      if (this.isStopped) return;
      look()
        .catch((error: unknown) => {
          // There is no quorum, the member is stopping, or the store has reported damage. The next check runs regardless.
          if (!(error instanceof MemberError || error instanceof StoreError)) throw error;
        })
        .finally(() => this.every(everyMs, look));
    }, everyMs);
  }
}

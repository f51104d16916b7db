/**
 * Compares candidates with the ends of the peers' logs, for a member that cannot trust the end of its own. See "The end of the log"
 * in the README.
 *
 * With intact logs, Raft's election rule is safe and no wait is needed. The waits only protect an acknowledged entry that this member has
 * lost, and that survives at a voter which the candidate does not need. They do so by leaving the election to that voter:
 *
 * 1. A former leader knows exactly what it has committed. Its later entries were acknowledged to no caller, so they are not awaited.
 * 2. A voter whose commit index is beyond the candidate's log proves that this candidate would lose entries. It gets the longest wait.
 * 3. So does a voter that is starting, because it may yet report such an index, or win.
 * 4. Any other longer log is what an ordinary crash leaves behind. Its voter campaigns when it sees a weaker candidate, and wins unless
 *    it cannot send, cannot write, reaches no majority or is under repair. The cause is not visible from here, so it gets a fixed time.
 * 5. A silent voter gets only the time to connect.
 *
 * An entry is therefore lost only if a disk has dropped it, and every voter that still has it also fails to win within its wait.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import type { Message, NodeId } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import { type Transport, TransportError } from "@quorate/transport";
import type { MemberClock } from "./clock.ts";
import { requestKind } from "./peer-requests.ts";

/** The last entry of a voter's log. */
export type Tail = LogStart & {
  /** The process led the term of that entry, so it has all that any member acknowledged up to that term. */
  readonly hasLed: boolean;
  /** The number of voters in its configuration, both halves of a joint one added; 0 if unknown. */
  readonly voters: number;
  /** Its commit index, which may lag after a restart. */
  readonly commit: number;
  /** The process has committed entries as the leader of the last entry's term, and has stepped down, so it commits no more of them. */
  readonly isCommitFinal: boolean;
};

/** The response of a member that has no log, or no vote. */
export const noTail: Tail = { index: 0, term: 0, hasLed: false, voters: 0, commit: 0, isCommitFinal: false };

export function encodeTail(tail: Tail, incarnation: number | null): Uint8Array {
  const { index, term, hasLed, voters, commit, isCommitFinal } = tail;
  const writer = new ByteWriter().varint(incarnation ?? 0);
  return writer
    .varint(index)
    .varint(term)
    .flag(hasLed)
    .varint(voters)
    .varint(commit)
    .flag(isCommitFinal)
    .copy();
}

function decodeTail(bytes: Uint8Array, incarnation: number | null): Tail {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== incarnation) return noTail;
  return {
    index: reader.varint(),
    term: reader.varint(),
    hasLed: reader.flag(),
    voters: reader.varint(),
    commit: reader.varint(),
    isCommitFinal: reader.flag(),
  };
}

/** Whether a log that ends at `one` is less up to date than one that ends at `other` (Raft §5.4.1). */
export function isBehind(one: LogStart, other: LogStart): boolean {
  return one.term === other.term ? one.index < other.index : one.term < other.term;
}

/** The bounds of the wait for a silent voter, which is otherwise two election timeouts. */
const silenceMsMin = 2000;
const silenceMsMax = 10_000;
/** The wait for a peer that responds, and is starting or has committed entries that the candidate lacks. */
const waitMsMax = 30_000;

export type TailSurveyDeps = {
  readonly transport: Transport;
  readonly clock: MemberClock;
  readonly incarnation: number | null;
  /** The latest term in which this member may have acknowledged entries that it has lost. */
  readonly term: number;
  /** The longest election timeout. */
  readonly electionMs: number;
};

export class TailSurvey {
  /** What each peer has reported last. */
  readonly tails = new Map<NodeId, Tail>();
  private readonly deps: TailSurveyDeps;
  private readonly silenceMs: number;
  private readonly heardAtMs = new Map<NodeId, number>();
  private readonly pending = new Set<NodeId>();
  /** The peers that have reported a tail, and then left the latest query unanswered. */
  private readonly lapsed = new Set<NodeId>();
  /** When the latest peer appeared. The waits count from there, because members tend to return together. */
  private sinceMs: number;
  /** When a peer was last starting, returned or reported another tail. Until then, the voter with the longest log may be waiting too. */
  private changedAtMs: number;

  constructor(deps: TailSurveyDeps) {
    this.deps = deps;
    this.silenceMs = Math.min(silenceMsMax, Math.max(silenceMsMin, 2 * deps.electionMs));
    this.sinceMs = deps.clock.now();
    this.changedAtMs = this.sinceMs;
  }

  /** Queries the peers that have not reported their tails, or whose reports are out of date. */
  poll(isOutdated: (tail: Tail) => boolean): void {
    for (const peer of this.deps.transport.peers()) {
      const tail = this.tails.get(peer);
      if (!this.pending.has(peer) && (tail === undefined || isOutdated(tail))) void this.query(peer);
    }
  }

  /** Takes the tail from a vote request, and returns it. The request may arrive before the response to a query. */
  noteCandidate({ from, index, logTerm: term }: Message): LogStart {
    // From then on it must respond to queries: one that receives nothing campaigns for ever, and cannot win.
    if (this.isNews(from, { index, term })) {
      this.record(from, { ...noTail, index, term });
      this.hear(from);
    }
    return { index, term };
  }

  /** The peers that may have acknowledged entries which a candidate lacks, and are still worth waiting for. */
  awaited(candidate: LogStart, voters: readonly NodeId[]): readonly NodeId[] {
    const { transport, clock, term, electionMs } = this.deps;
    const { tails, sinceMs } = this;
    const nowMs = clock.now();
    if (nowMs - sinceMs >= waitMsMax) return [];
    // Only a rolled-back disk hides a later term, so the other peers get just the time to connect.
    const hasLeadersLog = [...tails.values()].some(
      (tail) => tail.hasLed && tail.term >= term && !this.lacks(candidate, tail),
    );
    const silenceMs = hasLeadersLog ? electionMs : this.silenceMs;
    // The voter may first wait for a silent one itself, and then needs time for its election.
    const mayStillWin = nowMs - this.changedAtMs < 2 * this.silenceMs;
    return transport.peers().filter((peer) => {
      if (nowMs - Math.max(sinceMs, this.heardAtMs.get(peer) ?? sinceMs) >= silenceMs) return false;
      const tail = tails.get(peer);
      if (tail === undefined) return voters.includes(peer);
      return this.lacks(candidate, tail) && (mayStillWin || candidate.index < tail.commit);
    });
  }

  /** Whether a peer has entries that the candidate lacks, and that may be committed. The leader of a later term could have committed any. */
  private lacks(candidate: LogStart, { index, term, commit, isCommitFinal }: Tail): boolean {
    return isBehind(candidate, { index: isCommitFinal && term >= this.deps.term ? commit : index, term });
  }

  private isNews(peer: NodeId, { index, term }: LogStart): boolean {
    const known = this.tails.get(peer);
    return known?.index !== index || known.term !== term;
  }

  private record(peer: NodeId, tail: Tail): void {
    if (this.isNews(peer, tail)) this.changedAtMs = this.deps.clock.now();
    this.tails.set(peer, tail);
  }

  private async query(peer: NodeId): Promise<void> {
    const { transport, incarnation } = this.deps;
    this.pending.add(peer);
    try {
      const options = { timeoutMs: this.silenceMs };
      const bytes = await transport.request(peer, requestKind.tail, new Uint8Array(0), options);
      this.record(peer, decodeTail(bytes, incarnation));
      // A lapsed peer must respond twice in a row, because one that receives only now and then cannot win.
      if (!this.lapsed.delete(peer)) this.hear(peer);
    } catch (error) {
      // A peer that is starting rejects the request.
      if (error instanceof FormatError || (error instanceof TransportError && error.code === "refused"))
        this.hear(peer);
      else if (error instanceof TransportError && error.code === "timeout" && this.tails.has(peer))
        this.lapsed.add(peer);
    } finally {
      this.pending.delete(peer);
    }
  }

  private hear(peer: NodeId): void {
    const nowMs = this.deps.clock.now();
    const silentMs = nowMs - (this.heardAtMs.get(peer) ?? Number.NEGATIVE_INFINITY);
    if (silentMs > waitMsMax) this.sinceMs = nowMs;
    if (silentMs > this.silenceMs || !this.tails.has(peer)) this.changedAtMs = nowMs;
    this.heardAtMs.set(peer, nowMs);
  }
}

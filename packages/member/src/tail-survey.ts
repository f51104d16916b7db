/**
 * Compares candidates with the ends of the peers' logs, for a member that cannot trust the end of its own. See "The end of the log"
 * in the README.
 */

import { ByteWriter } from "@quorate/bytes";
import type { Message, NodeId } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import { type Transport, TransportError } from "@quorate/transport";
import type { MemberClock } from "./clock.ts";
import { ByteReader, FormatError } from "./format.ts";
import { requestKind } from "./peer-requests.ts";

/** The last entry of a voter's log. */
export type Tail = LogStart & {
  /** The process led the term of that entry, so it has all that any member acknowledged up to that term. */
  readonly hasLed: boolean;
  /** The number of voters in its configuration, both halves of a joint one added; 0 if unknown. */
  readonly voters: number;
};

/** The response of a member that has no log, or no vote. */
export const noTail: Tail = { index: 0, term: 0, hasLed: false, voters: 0 };

export function encodeTail({ index, term, hasLed, voters }: Tail, incarnation: number | null): Uint8Array {
  const writer = new ByteWriter().varint(incarnation ?? 0);
  return writer.varint(index).varint(term).flag(hasLed).varint(voters).copy();
}

function decodeTail(bytes: Uint8Array, incarnation: number | null): Tail {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== incarnation) return noTail;
  return { index: reader.varint(), term: reader.varint(), hasLed: reader.flag(), voters: reader.varint() };
}

/** Whether a log that ends at `one` is less up to date than one that ends at `other` (Raft §5.4.1). */
export function isBehind(one: LogStart, other: LogStart): boolean {
  return one.term === other.term ? one.index < other.index : one.term < other.term;
}

/** The bounds of the wait for a silent voter, which is otherwise two election timeouts. */
const silenceMsMin = 2000;
const silenceMsMax = 10_000;
/** The wait for a peer that is reachable, but does not finish its start or cannot win an election. */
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

  constructor(deps: TailSurveyDeps) {
    this.deps = deps;
    this.silenceMs = Math.min(silenceMsMax, Math.max(silenceMsMin, 2 * deps.electionMs));
    this.sinceMs = deps.clock.now();
  }

  /** Queries the peers that have not reported their tails, or whose reports are out of date. */
  poll(isOutdated: (tail: Tail) => boolean): void {
    for (const peer of this.deps.transport.peers()) {
      const tail = this.tails.get(peer);
      if (!this.pending.has(peer) && (tail === undefined || isOutdated(tail))) void this.query(peer);
    }
  }

  /** Takes the tail from a vote request, and returns it. Members of earlier releases report it in no other way. */
  noteCandidate({ from, index, logTerm: term }: Message): LogStart {
    const known = this.tails.get(from);
    // From then on it must respond to queries: one that receives nothing campaigns for ever, and cannot win.
    if (known?.index !== index || known.term !== term) {
      this.tails.set(from, { ...noTail, index, term });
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
      (tail) => tail.hasLed && tail.term >= term && !isBehind(candidate, tail),
    );
    const silenceMs = hasLeadersLog ? electionMs : this.silenceMs;
    return transport.peers().filter((peer) => {
      const tail = tails.get(peer);
      const mayHaveMore = tail === undefined ? voters.includes(peer) : isBehind(candidate, tail);
      return mayHaveMore && nowMs - Math.max(sinceMs, this.heardAtMs.get(peer) ?? sinceMs) < silenceMs;
    });
  }

  private async query(peer: NodeId): Promise<void> {
    const { transport, incarnation } = this.deps;
    this.pending.add(peer);
    try {
      const options = { timeoutMs: this.silenceMs };
      const bytes = await transport.request(peer, requestKind.tail, new Uint8Array(0), options);
      this.tails.set(peer, decodeTail(bytes, incarnation));
      // A lapsed peer must respond twice in a row, because one that receives only now and then cannot win.
      if (!this.lapsed.delete(peer)) this.hear(peer);
    } catch (error) {
      // A peer that is starting, or runs an earlier release, rejects the request.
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
    if (nowMs - (this.heardAtMs.get(peer) ?? Number.NEGATIVE_INFINITY) > waitMsMax) this.sinceMs = nowMs;
    this.heardAtMs.set(peer, nowMs);
  }
}

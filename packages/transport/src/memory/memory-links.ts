/**
 * The directed links between the members of a {@link file://./memory-network.ts MemoryNetwork}, and the envelopes in
 * flight on them.
 */

import type { NodeId } from "@quorate/raft";
import type { QueueLimits } from "../limits.ts";
import { Lane, type LaneName, laneName } from "../wire/lane.ts";

/**
 * The kind of an envelope's payload. Only messages may be duplicated: the real network never duplicates anything
 * else.
 */
export type EnvelopeKind = "message" | "note" | "request" | "response" | "ping" | "pong" | "snapshot";

/** A payload in flight on a `MemoryNetwork`. Compared by identity. */
export type Envelope = {
  /** In the order of sending, over the whole network. */
  readonly sequence: number;
  readonly kind: EnvelopeKind;
  readonly from: NodeId;
  readonly to: NodeId;
  /** The zero-based number of the directed link, by which a caller can index its own state. */
  readonly wayNumber: number;
  readonly lane: LaneName;
  /** Encoded as on the wire. Not to be changed. */
  readonly payload: Uint8Array;
};

/** The messages and bytes in flight on one lane of a link. */
type Flow = { messages: number; bytes: number };

/** The receiving end of a link, as the sender sees it. */
export type LinkReceiver = {
  readonly incarnation: number;
  /** Whether the receiver currently accepts traffic from a member. */
  takes(from: NodeId): boolean;
  /** Reports that the response to one of the receiver's requests was detectably lost. */
  onAnswerLost(id: number, peer: NodeId): void;
};

/** One direction between two members. */
export type MemoryLink = {
  readonly number: number;
  readonly from: NodeId;
  readonly to: NodeId;
  isBlocked: boolean;
  /** The receiving endpoint; undefined while it is not attached. */
  receiver: LinkReceiver | undefined;
  /** The traffic in flight by lane, to which the limits apply. */
  readonly flows: readonly Flow[];
};

/** A node in the linked list of envelopes in flight, oldest first. */
type TrackedEnvelope = Envelope & {
  sequence: number;
  readonly link: MemoryLink;
  readonly flow: Flow;
  isInFlight: boolean;
  older: TrackedEnvelope | null;
  newer: TrackedEnvelope | null;
};

/** All links of one network. */
export class MemoryLinks {
  private readonly onEnvelope: (envelope: Envelope) => void;
  private readonly receiverOf: (id: NodeId) => LinkReceiver | undefined;
  private oldest: TrackedEnvelope | null = null;
  private newest: TrackedEnvelope | null = null;
  /** By sender, then by receiver. */
  private readonly all: Map<NodeId, Map<NodeId, MemoryLink>> = new Map();
  private count = 0;
  private lastSequence = 0;

  /** `onEnvelope` is called for every envelope that is sent; `receiverOf` returns a member's attached endpoint. */
  constructor(
    onEnvelope: (envelope: Envelope) => void,
    receiverOf: (id: NodeId) => LinkReceiver | undefined,
  ) {
    this.onEnvelope = onEnvelope;
    this.receiverOf = receiverOf;
  }

  /** One direction; the same object for as long as the network lasts. */
  between(from: NodeId, to: NodeId): MemoryLink {
    let links = this.all.get(from);
    if (links === undefined) {
      links = new Map();
      this.all.set(from, links);
    }
    let link = links.get(to);
    if (link === undefined) {
      const flows = Object.keys(Lane).map((): Flow => ({ messages: 0, bytes: 0 }));
      link = { number: this.count++, from, to, isBlocked: false, receiver: this.receiverOf(to), flows };
      links.set(to, link);
    }
    return link;
  }

  /** Points all links to a member at its new endpoint, or at undefined when that has closed. */
  setReceiver(to: NodeId, end: LinkReceiver | undefined): void {
    for (const links of this.all.values()) {
      const link = links.get(to);
      if (link !== undefined) link.receiver = end;
    }
  }

  /**
   * Puts something in flight, or drops by the lane's rule what has to give way.
   *
   * @returns the envelope that was given up, if any; it may be the new one
   */
  dispatch(
    link: MemoryLink,
    kind: EnvelopeKind,
    lane: Lane,
    payload: Uint8Array,
    limits: QueueLimits,
  ): Envelope | null {
    const envelope = makeEnvelope(link, kind, lane, payload);
    const { flow } = envelope;
    const isFull =
      flow.messages > 0 &&
      (flow.messages >= limits.messagesMax || flow.bytes + payload.length > limits.bytesMax);
    if (!isFull) {
      this.enqueue(envelope);
      return null;
    }
    if (lane !== Lane.urgent) return envelope;
    for (let each = this.oldest; each !== null; each = each.newer) {
      if (each.flow !== flow) continue;
      this.remove(each);
      this.enqueue(envelope);
      return each;
    }
    return null;
  }

  /** Puts the same in flight a second time. */
  duplicate(envelope: Envelope): Envelope {
    const { isInFlight, link, kind, lane, payload } = envelope as TrackedEnvelope;
    if (!isInFlight) throw new RangeError(`envelope ${envelope.sequence} is not in flight`);
    return this.enqueue(makeEnvelope(link, kind, Lane[lane], payload));
  }

  /** Takes an envelope out of flight; returns the link that it was on. */
  remove(removed: Envelope): MemoryLink {
    const envelope = removed as TrackedEnvelope;
    if (!envelope.isInFlight) throw new RangeError(`envelope ${envelope.sequence} is not in flight`);
    const { older, newer, flow } = envelope;
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.newest = older;
    else newer.older = older;
    // A retained envelope must not keep its neighbours alive.
    envelope.older = null;
    envelope.newer = null;
    envelope.isInFlight = false;
    flow.messages--;
    flow.bytes -= envelope.payload.length;
    return envelope.link;
  }

  /** All that is in flight, in the order of sending. */
  inFlight(): Envelope[] {
    const envelopes: Envelope[] = [];
    for (let each = this.oldest; each !== null; each = each.newer) envelopes.push(each);
    return envelopes;
  }

  private enqueue(envelope: TrackedEnvelope): Envelope {
    const { flow } = envelope;
    envelope.sequence = ++this.lastSequence;
    envelope.isInFlight = true;
    envelope.older = this.newest;
    if (this.newest === null) this.oldest = envelope;
    else this.newest.newer = envelope;
    this.newest = envelope;
    flow.messages++;
    flow.bytes += envelope.payload.length;
    this.onEnvelope(envelope);
    return envelope;
  }
}

/** Whether an envelope is still in flight. */
export function isInFlight(envelope: Envelope): boolean {
  return (envelope as TrackedEnvelope).isInFlight;
}

/** Whether a message sent now could arrive. */
export function isOpen(link: MemoryLink): boolean {
  return !link.isBlocked && link.receiver?.takes(link.from) === true;
}

/** Every envelope is made here. */
function makeEnvelope(
  link: MemoryLink,
  kind: EnvelopeKind,
  lane: Lane,
  payload: Uint8Array,
): TrackedEnvelope {
  return {
    sequence: 0,
    kind,
    from: link.from,
    to: link.to,
    wayNumber: link.number,
    lane: laneName(lane),
    payload,
    link,
    flow: link.flows[lane] as Flow,
    isInFlight: false,
    older: null,
    newer: null,
  };
}

/**
 * Detects lost members, whose instances another member must take over.
 *
 * The members form a full mesh, so silence is measured directly. Before a member counts as lost, the others are asked
 * whether they hear it, because a broken link, even in one direction, does not mean that the member is down.
 */

import type { Clock } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { RegistryLinks } from "../seams.ts";
import { encodeMessage, fieldsOf } from "./messages.ts";

/** Times in milliseconds. */
export type LivenessTiming = {
  /** The length of silence after which the other members are queried. */
  readonly suspicionMs: number;
  readonly requestTimeoutMs: number;
};

/** The dependencies of {@link Liveness}. */
export type LivenessDeps = {
  readonly links: RegistryLinks;
  readonly clock: Clock;
  readonly timing: LivenessTiming;
  readonly onLost: (member: NodeId) => void;
  readonly onBack: (member: NodeId) => void;
};

/** Watches the other members. */
export class Liveness {
  private readonly deps: LivenessDeps;
  private readonly lost = new Set<NodeId>();
  private readonly asking = new Set<NodeId>();
  /** The time until which an unreachable member counts as alive, because it is new or another member reaches it. */
  private readonly vouchedUntilMs = new Map<NodeId, number>();
  private readonly startedAtMs: number;
  /** The cluster's other members, as of the last tick. */
  private peers: ReadonlySet<NodeId>;

  constructor(deps: LivenessDeps) {
    this.deps = deps;
    this.startedAtMs = deps.clock.now();
    this.peers = new Set(deps.links.peers());
  }

  /** Whether this member itself has had recent contact with a peer. */
  isHeard(peer: NodeId): boolean {
    return this.silenceMs(peer) < this.deps.timing.suspicionMs;
  }

  /** Whether no reachable member has contact with a member. One that does not belong to the cluster is lost. */
  isLost(member: NodeId): boolean {
    return member !== this.deps.links.self && (this.lost.has(member) || !this.peers.has(member));
  }

  /** Members that count as living, this one included, in order. */
  living(): readonly NodeId[] {
    const others = [...this.peers].filter((peer) => !this.lost.has(peer));
    return [this.deps.links.self, ...others].sort((one, other) => one - other);
  }

  /** The peers with which this member has no contact. */
  missing(): readonly NodeId[] {
    return [...this.peers].filter((peer) => !this.isHeard(peer));
  }

  /** This member was paused, so the silence of its peers says nothing until it has read what they sent. */
  noteOwnPause(): void {
    const { clock, timing } = this.deps;
    for (const peer of this.peers) this.vouchedUntilMs.set(peer, clock.now() + timing.requestTimeoutMs);
  }

  /** To be called often. */
  tick(): void {
    const { links, clock, timing } = this.deps;
    const known = this.peers;
    this.peers = new Set(links.peers());
    for (const peer of this.peers) {
      // A new member needs a moment for its links. Meanwhile every member would ask all others about it.
      if (!known.has(peer)) this.vouchedUntilMs.set(peer, clock.now() + timing.suspicionMs);
      if (this.isHeard(peer)) this.noteIncarnation(peer);
      else if (!this.lost.has(peer) && (this.vouchedUntilMs.get(peer) ?? 0) <= clock.now())
        void this.doubt(peer);
    }
  }

  /** Queries the other members. If none has contact with the peer either, it is lost. */
  private async doubt(peer: NodeId): Promise<void> {
    if (this.asking.has(peer)) return;
    this.asking.add(peer);
    const { links, clock, timing, onLost } = this.deps;
    const witnesses = [...this.peers].filter((other) => other !== peer && this.isHeard(other));
    const question = encodeMessage({ kind: "hears", member: peer });
    const answers = await Promise.all(
      witnesses.map(async (witness) => {
        try {
          const fields = fieldsOf(await links.request(witness, question, timing.requestTimeoutMs));
          return fields.optional("heardAgoMs", () => fields.count("heardAgoMs"));
        } catch {
          return null;
        }
      }),
    );
    this.asking.delete(peer);
    if (this.isHeard(peer)) return;
    if (answers.some((heardAgoMs) => heardAgoMs !== null && heardAgoMs < timing.suspicionMs)) {
      // The witness may have heard it last just before it died: then the next question must not wait long.
      const leftMs = timing.suspicionMs - Math.min(...answers.filter((heardAgoMs) => heardAgoMs !== null));
      this.vouchedUntilMs.set(peer, clock.now() + Math.min(leftMs, timing.suspicionMs / 2));
    } else {
      this.lost.add(peer);
      onLost(peer);
    }
  }

  private noteIncarnation(peer: NodeId): void {
    this.vouchedUntilMs.delete(peer);
    if (this.lost.delete(peer)) this.deps.onBack(peer);
  }

  /** Silence is counted from this member's start at the earliest. */
  private silenceMs(peer: NodeId): number {
    const { links, clock } = this.deps;
    return links.heardAgoMs(peer) ?? clock.now() - this.startedAtMs;
  }
}

/**
 * Chooses the member that checks an instance, by rendezvous hashing: members with the same list agree, and when one
 * leaves only its instances move.
 */
export function assignedCheckerOf(key: string, members: readonly NodeId[]): NodeId | null {
  let best: NodeId | null = null;
  let highest = -1;
  for (const member of members) {
    let weight = member >>> 0;
    for (let at = 0; at < key.length; at++) weight = Math.imul(weight ^ key.charCodeAt(at), 0x0100_0193);
    weight = Math.imul(weight ^ (weight >>> 15), 0x2c1b_3c6d) >>> 0;
    if (weight > highest) {
      best = member;
      highest = weight;
    }
  }
  return best;
}

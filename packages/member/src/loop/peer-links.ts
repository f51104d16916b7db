/**
 * Keeps the peer links in step with the membership, and decides when a removed member is disconnected.
 */

import type { NodeId } from "@quorate/raft";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";

/** How long a removed member's links are kept, so that it can receive the response that confirms its removal. */
const partingMs = 1000;

/** Keeps the transport's peer list in step with the membership. */
export class PeerLinks {
  private readonly loop: LoopContext;
  private readonly conditions: Pick<Conditions, "keepPeers">;
  private linked: ReadonlyMap<NodeId, readonly string[]> = new Map();
  private readonly leaving = new Set<NodeId>();
  private readonly gone = new Set<NodeId>();

  constructor(loop: LoopContext, conditions: Pick<Conditions, "keepPeers">) {
    this.loop = loop;
    this.conditions = conditions;
  }

  /**
   * Updates the transport's members after a change or a restored snapshot. A removed member is rejected permanently,
   * after a short delay. A reused address belongs to its new owner.
   */
  follow(): void {
    const { replica, transport, id, clock } = this.loop;
    for (const former of replica.roster.formerClusters) transport.renounce(former);
    const peers = new Map<NodeId, readonly string[]>();
    const owned = new Set<string>();
    for (const member of replica.roster.list()) {
      for (const address of member.addresses) owned.add(address);
      if (member.id !== id) peers.set(member.id, member.addresses);
    }
    for (const removed of replica.roster.removed()) {
      if (removed === id || this.gone.has(removed)) continue;
      const addresses = (this.linked.get(removed) ?? []).filter((address) => !owned.has(address));
      if (addresses.length === 0) {
        transport.tombstone(removed);
        this.gone.add(removed);
      } else {
        peers.set(removed, addresses);
        if (!this.leaving.has(removed)) clock.setTimer(() => this.part(removed), partingMs);
        this.leaving.add(removed);
      }
    }
    for (const former of this.gone) if (!replica.roster.isRemoved(former)) this.gone.delete(former);
    this.linked = peers;
    transport.setPeers(peers);
    this.conditions.keepPeers(new Set(peers.keys()));
  }

  private part(peer: NodeId): void {
    this.leaving.delete(peer);
    this.linked = new Map([...this.linked].filter(([id]) => id !== peer));
    if (this.loop.isRunning) this.follow();
  }
}

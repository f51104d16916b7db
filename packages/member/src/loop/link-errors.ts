/**
 * Records why other members are unreachable, because "no leader" alone does not point an operator to a wrong address.
 */

import type { NodeId } from "@quorate/raft";
import type { TransportEvent } from "@quorate/transport";

/** The current errors of one member's links. The owner of the links feeds it their events. */
export class LinkErrors {
  private readonly byPeer = new Map<NodeId, string>();
  private readonly isolated = new Set<NodeId>();
  private refusal: string | null = null;
  private onRemoval: (reason: string) => void = () => undefined;

  /** Processes a transport event. */
  note(event: TransportEvent): void {
    switch (event.kind) {
      case "connected":
        this.isolated.delete(event.peer);
        if (event.direction === "out") this.byPeer.delete(event.peer);
        return;
      case "dial-failed":
        // A rejected member has already received the reason.
        if (event.cause !== "refused") this.isolated.delete(event.peer);
        this.byPeer.set(event.peer, `is not found at ${event.address}: ${event.text}`);
        return;
      case "refused-by-peer":
        this.byPeer.set(event.peer, `rejects this member at ${event.address}: ${event.text}`);
        if (event.cause === "isolated") this.isolated.add(event.peer);
        else this.isolated.delete(event.peer);
        if (event.cause === "removed") this.noteRemoval(event.text);
        return;
      default:
        return;
    }
  }

  /** Forgets peers that are not in `present`. */
  keep(present: ReadonlySet<NodeId>): void {
    for (const peer of this.byPeer.keys()) if (!present.has(peer)) this.byPeer.delete(peer);
  }

  /** Why a peer is unreachable; null if it is reachable or was never tried. */
  of(peer: NodeId): string | null {
    return this.byPeer.get(peer) ?? null;
  }

  /** Whether a peer last reported that an operator has isolated it. */
  isIsolated(peer: NodeId): boolean {
    return this.isolated.has(peer);
  }

  /** The reason that peers gave for rejecting this member as removed; null if none did. */
  get removal(): string | null {
    return this.refusal;
  }

  /** Sets the callback for when peers reject this member as removed. Calls it immediately if they already have. */
  watchRemoval(onRemoval: (reason: string) => void): void {
    this.onRemoval = onRemoval;
    if (this.refusal !== null) onRemoval(this.refusal);
  }

  private noteRemoval(reason: string): void {
    if (this.refusal !== null) return;
    this.refusal = reason;
    this.onRemoval(reason);
  }
}

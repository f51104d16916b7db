/**
 * Compares the members' registered addresses with their actual ones, so that a no-leader error can name a wrong
 * address.
 */

import { type NodeId, none } from "@quorate/raft";
import { parseAddress, TransportError } from "@quorate/transport";
import { describeMember } from "../replica/roster.ts";
import type { LoopContext } from "./context.ts";

/** One member's knowledge of the members' addresses. */
export class AddressBook {
  private readonly loop: LoopContext;
  private isMoveTold = false;
  /** The registered addresses that the last poll found correct. */
  private checked: readonly string[] | undefined;

  constructor(loop: LoopContext) {
    this.loop = loop;
  }

  /** Why a member is unreachable, or why others cannot reach this one; null if there is no known problem. */
  troubleOf(member: NodeId): string | null {
    const { id, linkErrors } = this.loop;
    return member === id ? this.move() : linkErrors.of(member);
  }

  /** The unreachable members and their addresses, as the end of a sentence; empty if there is no known problem. */
  describe(): string {
    const found = this.loop.replica.roster.list().flatMap((member) => {
      const problem = this.troubleOf(member.id);
      return problem === null ? [] : [`${describeMember(member)} ${problem}`];
    });
    return found.length === 0 ? "" : `: ${found.join("; ")}`;
  }

  /** Emits why a peer is unreachable, if that is known. */
  tell(peer: NodeId): void {
    const { replica, linkErrors } = this.loop;
    const problem = linkErrors.of(peer);
    if (problem === null) return;
    const name = describeMember(replica.roster.get(peer) ?? { id: peer, name: "" });
    const remedy = this.loop.followsMoves ? "" : "; if it has moved, change its address (member update)";
    const message = `${name} ${problem}${remedy}`;
    this.loop.emit({ kind: "membership", step: "not-found", message });
  }

  /**
   * Emits once that the others have a wrong address for this member. Waits until it has learned their configuration, or
   * that it will not (`isAlone`).
   */
  poll(isAlone: boolean): void {
    const { id, node, replica } = this.loop;
    const isCurrent = node.lead !== none && replica.applied === node.commit;
    if (this.isMoveTold || (!isCurrent && !isAlone)) return;
    const known = replica.roster.get(id)?.addresses;
    if (known === this.checked) return;
    this.checked = known;
    const move = this.move();
    if (move === null) return;
    this.isMoveTold = true;
    const self = describeMember(replica.roster.get(id) ?? { id, name: "" });
    this.loop.emit({ kind: "membership", step: "moved", message: `${self} ${move}` });
  }

  /** Describes why the address that the other members have for this member is wrong; null if it is correct. */
  private move(): string | null {
    const { id, replica, advertised } = this.loop;
    const known = replica.roster.get(id)?.addresses;
    if (advertised === null || known === undefined || this.loop.followsMoves) return null;
    const keys = new Set(advertised.map(addressKey));
    if (known.some((address) => keys.has(addressKey(address)))) return null;
    return `is at ${advertised.join(", ")} now, but the other members connect to ${known.join(", ")}: change its address (member update)`;
  }
}

/** A canonical form for comparing addresses; null for an invalid address. */
export function addressKey(address: string): string | null {
  try {
    const { host, port } = parseAddress(address);
    return `${host.toLowerCase()} ${port}`;
  } catch (error) {
    if (error instanceof TransportError) return null;
    throw error;
  }
}

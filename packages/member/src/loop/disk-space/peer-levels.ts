/**
 * The levels of disk space of this member and its peers, and what they mean for a majority.
 */

import type { NodeId } from "@quorate/raft";
import type { Conditions } from "../conditions.ts";
import type { LoopContext } from "../context.ts";
import type { SpaceLevel } from "./assess.ts";

/** From best to worst. A level's position is its number in a report. */
export const levelsOnWire: readonly SpaceLevel[] = ["enough", "short", "full"];

/** @internal */
export class PeerLevels {
  own: SpaceLevel = "enough";
  /** The peers without enough room. */
  readonly reports = new Map<NodeId, { readonly level: SpaceLevel; readonly atMs: number }>();
  private readonly loop: LoopContext;
  private readonly conditions: Conditions;

  constructor(loop: LoopContext, conditions: Conditions) {
    this.loop = loop;
    this.conditions = conditions;
  }

  of(id: NodeId): SpaceLevel {
    return id === this.loop.id ? this.own : (this.reports.get(id)?.level ?? "enough");
  }

  /** The level that applies to this member's callers: its own, or that of the voters if no majority has more room. */
  get forWrites(): SpaceLevel {
    if (this.own === "full" || this.reports.size === 0) return this.own;
    if (this.stopsMajority("full")) return "full";
    // A full leader is about to hand over.
    return this.of(this.loop.node.lead) !== "enough" || this.stopsMajority("short") ? "short" : this.own;
  }

  /** Whether voters at this level, or a worse one, leave no majority of live voters. */
  stopsMajority(level: SpaceLevel): boolean {
    const { id, node } = this.loop;
    const { voters } = node.config;
    const others = voters.filter(
      (voter) => levelsOnWire.indexOf(this.of(voter)) < levelsOnWire.indexOf(level),
    );
    const able = others.filter((voter) => voter === id || this.conditions.health(voter) === "alive");
    return others.length < voters.length && 2 * able.length <= voters.length;
  }

  /** Takes a peer's report. An unknown level counts as enough room. */
  noteReport(peer: NodeId, bytes: Uint8Array): void {
    const level = levelsOnWire[bytes[0] ?? 0] ?? "enough";
    if (level === "enough") this.reports.delete(peer);
    else this.reports.set(peer, { level, atMs: this.loop.clock.now() });
  }
}

/**
 * The fault atlas tracks which members have lost durable data, and whether the cluster can tolerate another loss.
 *
 * Two rules keep the damage within the fault model. First, a majority must stay undamaged, or the cluster could never
 * recover; so at most a replication quorum minus one ever loses data. Second, a loss that its member cannot detect is
 * allowed only if a majority of undamaged members has the entries: if only two of three members have an entry, neither may
 * lose it silently. Hard states are exempt: they are stored twice, and forgetting a vote is outside the model.
 */

import { majoritySize, type NodeId } from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import type { HiddenLoss } from "./machine-disk.ts";

export class FaultAtlas {
  private readonly charged = new Set<NodeId>();
  /** Those that lost something without any sign of it. */
  private readonly lacking = new Set<NodeId>();
  private readonly ghost: Ghost;
  private readonly halves: () => readonly (readonly NodeId[])[];
  private readonly waiting: () => readonly NodeId[];

  private readonly isLifted: boolean;

  /**
   * `halves`: the voter lists whose majorities may be needed. `waiting`: members that may also become voters. `isLifted`:
   * the atlas only counts and allows everything, for plans outside the model.
   */
  constructor(
    ghost: Ghost,
    halves: () => readonly (readonly NodeId[])[],
    waiting: () => readonly NodeId[] = () => [],
    isLifted = false,
  ) {
    this.isLifted = isLifted;
    this.ghost = ghost;
    this.halves = halves;
    this.waiting = waiting;
  }

  /** Whether a member has lost, or may have lost, something. */
  isCharged(node: NodeId): boolean {
    return this.charged.has(node);
  }

  /**
   * Whether a member may have lost acknowledged entries without knowing it. This excludes corruption, which the member can
   * and must detect.
   */
  mayLack(node: NodeId): boolean {
    return this.lacking.has(node);
  }

  /** Charges a member with damage; false: the cluster could not bear it. */
  charge(node: NodeId): boolean {
    if (!this.canCharge(node)) return false;
    this.charged.add(node);
    return true;
  }

  /**
   * Whether damaging a member would leave the majorities intact, even if all waiting members became voters now: the change
   * that promotes them may be in progress, and takes effect even if they are gone.
   */
  canCharge(node: NodeId): boolean {
    if (this.isLifted || this.charged.has(node)) return true;
    const isLost = (one: NodeId): boolean => one === node || this.charged.has(one);
    const lost = this.waiting().filter(isLost);
    return this.halves().every((half) => {
      const isThere = half.filter((voter) => !isLost(voter)).length;
      return isThere - lost.filter((one) => !half.includes(one)).length >= majoritySize(half.length);
    });
  }

  /** Whether in each list of voters a majority `counts`. */
  haveMajorities(counts: (voter: NodeId) => boolean): boolean {
    return this.halves().every((half) => half.filter(counts).length >= majoritySize(half.length));
  }

  /** Judges a hidden loss when it would come to pass; if it may, the member is charged with it. */
  judge(node: NodeId, loss: HiddenLoss): boolean {
    if (!this.canCharge(node) || !this.isCovered(node, loss.lastIndex)) return false;
    this.charged.add(node);
    this.lacking.add(node);
    return true;
  }

  /** Whether a majority has an entry of this member's, and all before it, without the damaged. */
  private isCovered(node: NodeId, index: number): boolean {
    if (this.isLifted || index === 0) return true;
    const hash = this.ghost.node(node).durable.log.hash(index);
    if (hash === undefined) return index <= this.ghost.node(node).durable.snapshotIndex;
    return this.haveMajorities((voter) => {
      if (voter === node || this.charged.has(voter)) return false;
      const known = this.ghost.nodes.get(voter);
      if (known === undefined) return false;
      const { log, snapshotIndex } = known.durable;
      return index <= Math.max(log.base, snapshotIndex) || log.hash(index) === hash;
    });
  }
}

/**
 * Separates cluster incarnations: every message carries the sender's, and messages of another one are dropped.
 * Otherwise a member that was down while the others bootstrapped again could win an election with its old log and undo
 * acknowledged writes.
 */

import { type ConfState, type Message, majoritySize, type NodeId } from "@quorate/raft";

/** Tracks this member's cluster incarnation and the peers that have a different one. */
export class IncarnationGuard {
  /** Null for a joining member that has not learned it yet; the first message sets it. */
  private own: number | null;
  /** Members whose last message carried another incarnation. */
  private readonly others = new Map<NodeId, number>();
  /** Called once for a member that appears with another incarnation. */
  private readonly onOther: (peer: NodeId) => void;

  constructor(own: number | null, onOther: (peer: NodeId) => void) {
    this.own = own;
    this.onOther = onOther;
  }

  get incarnation(): number | null {
    return this.own;
  }

  /** Stamps outgoing messages with the incarnation. For a transport that may drop that field, returns copies with it in `vote`. */
  mark(messages: readonly Message[], isDelivered: boolean): readonly Message[] {
    const { own } = this;
    if (own === null || own === 0) return messages;
    for (const message of messages) message.clusterIncarnation = own;
    return isDelivered ? messages : messages.map((message) => ({ ...message, vote: own }));
  }

  /** Whether a message may be processed. */
  admits(message: Message): boolean {
    const { from } = message;
    const clusterIncarnation = message.clusterIncarnation || message.vote;
    this.own ??= clusterIncarnation;
    if (clusterIncarnation === this.own) {
      if (this.others.size > 0) this.others.delete(from);
      return true;
    }
    if (this.others.get(from) !== clusterIncarnation) {
      this.others.set(from, clusterIncarnation);
      this.onOther(from);
    }
    return false;
  }

  /** The voters of another incarnation if they form a majority, in which case this member has the wrong data. */
  majorityElsewhere({ voters }: ConfState): readonly NodeId[] {
    for (const incarnation of new Set(this.others.values())) {
      const together = voters.filter((id) => this.others.get(id) === incarnation);
      if (together.length >= majoritySize(voters.length)) return together;
    }
    return [];
  }
}

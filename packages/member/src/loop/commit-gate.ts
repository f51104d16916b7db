/**
 * Keeps the commit of a membership change private until the commit index is on this member's disk.
 *
 * A member that learns of its removal stops. If the leader then restarted without that commit index, it would return to
 * the former configuration and wait for ever for the stopped member's vote. Other commit indexes need no write, because
 * a leader can always be elected without them.
 */

import { EntryType, type Message, type NodeId } from "@quorate/raft";

/** Decides how far one member may apply its log and announce its commit index. */
export class CommitGate {
  /** The commit index on disk. */
  private stored: number;
  /** The last entry that may be a membership change. */
  private lastChange: number;
  /** For each peer, the last message whose commit index was lowered. */
  private readonly lowered = new Map<NodeId, Message>();

  /** Entries from before a restart are not read again, so any of them counts as a change. */
  constructor(storedCommit: number, lastIndex: number) {
    this.stored = storedCommit;
    this.lastChange = lastIndex;
  }

  /** The last index that may be applied or announced as committed. A higher commit index needs a write. */
  get limit(): number {
    return this.stored < this.lastChange ? this.stored : Number.POSITIVE_INFINITY;
  }

  /** Notes a storage message of the core. Its snapshot or entries replace the end of the log. */
  noteAppend({ entries, snapshot }: Message): void {
    const kept = snapshot?.metadata.index ?? (entries[0]?.index ?? Number.POSITIVE_INFINITY) - 1;
    this.lastChange = Math.min(this.lastChange, kept);
    for (const { type, index } of entries) if (type !== EntryType.normal) this.lastChange = index;
  }

  /** Notes a commit index that has reached the disk. */
  noteStored(commit: number): void {
    this.stored = Math.max(this.stored, commit);
  }

  /**
   * Lowers the commit index of outgoing messages to the limit. Such a message is repeated unchanged when the limit
   * allows it, which Raft tolerates as a duplicate, so that followers need not wait for the next heartbeat.
   */
  filter(messages: readonly Message[]): readonly Message[] {
    const { limit, lowered } = this;
    if (limit === Number.POSITIVE_INFINITY && lowered.size === 0) return messages;
    const due = [...lowered.values()].filter(({ commit }) => commit <= limit);
    for (const { to } of due) lowered.delete(to);
    for (const message of messages) {
      const isEarly = message.commit > limit;
      if (isEarly) lowered.set(message.to, message);
      due.push(isEarly ? { ...message, commit: limit } : message);
    }
    return due;
  }
}

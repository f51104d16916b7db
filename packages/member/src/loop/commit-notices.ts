/**
 * Delays commit notices. A leader announces each commit with an empty append, which followers acknowledge. With
 * back-to-back writes those are half of all messages, and the next append carries the same information a moment later,
 * so the notice waits for it. The commit of an isolated write is announced immediately, as is any that a follower is
 * known to wait for.
 *
 * Correctness does not depend on this: messages may be delayed or lost anyway (Raft §5.1).
 */

import type { Clock } from "@quorate/foundation";
import { type Message, MessageType, type NodeId } from "@quorate/raft";

/** The longest delay of a notice. Entries that arrive within it count as following immediately. */
const holdMs = 2;
/** Notices are delayed only after this many in a row were followed immediately by entries. */
const streakMin = 8;

type Follower = {
  /** The commit index that it was sent last. */
  told: number;
  /** When a notice was due that no entries have followed yet. */
  noticedAtMs: number | null;
  streak: number;
};

/** Filters the messages between one member's core and its links. */
export class CommitNotices {
  private readonly clock: Clock;
  private readonly transmit: (messages: readonly Message[]) => void;
  private readonly followers = new Map<NodeId, Follower>();
  private readonly held = new Map<NodeId, Message>();
  private cancel: (() => void) | null = null;

  constructor(clock: Clock, transmit: (messages: readonly Message[]) => void) {
    this.clock = clock;
    this.transmit = transmit;
  }

  /**
   * Sends everything except notices that may be delayed. `awaitedIndex` is the last entry whose commit a caller at
   * another member awaits.
   */
  send(messages: readonly Message[], awaitedIndex: number): void {
    const { held } = this;
    const due: Message[] = [];
    for (const message of messages) {
      const before = held.get(message.to);
      if (before !== undefined) held.delete(message.to);
      if (message.type !== MessageType.MsgApp) {
        // Some messages, such as a read response, are useful only to a follower that knows the commit index.
        if (before !== undefined) due.push(before);
        due.push(message);
      } else if (this.mayWait(message, awaitedIndex)) held.set(message.to, message);
      else due.push(message);
    }
    if (held.size === 0) this.disarm();
    else this.cancel ??= this.clock.setTimer(this.release, holdMs);
    if (due.length > 0) this.transmit(due);
  }

  /** Sends what waits, and expects nothing to follow it. */
  readonly release = (): void => {
    const due = [...this.held.values()];
    this.disarm();
    this.held.clear();
    this.followers.clear();
    if (due.length > 0) this.transmit(due);
  };

  private disarm(): void {
    this.cancel?.();
    this.cancel = null;
  }

  private mayWait({ to, entries, commit }: Message, awaitedIndex: number): boolean {
    let follower = this.followers.get(to);
    if (follower === undefined) {
      follower = { told: 0, noticedAtMs: null, streak: 0 };
      this.followers.set(to, follower);
    }
    if (entries.length === 0) {
      follower.noticedAtMs ??= this.clock.now();
      if (follower.streak >= streakMin && follower.told >= awaitedIndex) return true;
    } else if (follower.noticedAtMs !== null) {
      follower.streak = this.clock.now() - follower.noticedAtMs < holdMs ? follower.streak + 1 : 0;
      follower.noticedAtMs = null;
    }
    follower.told = commit;
    return false;
  }
}

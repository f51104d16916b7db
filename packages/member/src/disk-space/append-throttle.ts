/**
 * Holds the leader's entries back while this follower makes room for them. Otherwise its log would take the room that its database needs
 * to commit them, and without that commit the log cannot be compacted.
 *
 * It only slows the follower down: after each attempt to make room, some entries pass even if they do not fit, because a deletion may be
 * behind them. To Raft, the messages were delayed or split on their way.
 */

import type { Entry, Message } from "@quorate/raft";
import type { LoopContext } from "../loop/context.ts";
import type { DiskSpace } from "./disk-space.ts";

/** What an entry takes in the log besides its data, roughly. */
const entryBytes = 32;

/** The gate's callbacks to the loop. */
export type AppendThrottleHandlers = {
  deliver(message: Message): void;
  /** Resolves when the write of the delivered entries has ended. Never rejects. */
  untilWritten(): Promise<void>;
};

/** The gate of one member. */
export class AppendThrottle {
  private readonly loop: LoopContext;
  private readonly space: DiskSpace;
  private readonly handlers: AppendThrottleHandlers;
  private readonly held: Message[] = [];
  /** What has passed, and is not in the log yet. */
  private passed: { readonly lastIndex: number; readonly bytes: number }[] = [];

  constructor(loop: LoopContext, space: DiskSpace, handlers: AppendThrottleHandlers) {
    this.loop = loop;
    this.space = space;
    this.handlers = handlers;
  }

  /** Whether an append needs no {@link add}. */
  get isOpen(): boolean {
    return this.held.length === 0 && this.space.isAmple;
  }

  /** Delivers an append now or later. The leader repeats one that is dropped. */
  add(message: Message): void {
    const { held } = this;
    if (held.length >= this.loop.limits.inboxMax) return;
    if (held.push(message) > 1) return;
    this.release(0);
    if (held.length > 0) void this.makeRoom();
  }

  private async makeRoom(): Promise<void> {
    while (this.loop.isRunning) {
      await this.handlers.untilWritten();
      await this.space.makeRoomForEntries();
      this.passed = [];
      if (this.release(this.space.stepBytes)) return;
    }
  }

  /** Delivers the entries that fit, and at least `bytesMin`. Returns whether none is left. */
  private release(bytesMin: number): boolean {
    const { held, loop } = this;
    const lastIndex = loop.log.storage.lastIndex();
    this.passed = this.passed.filter((one) => one.lastIndex > lastIndex);
    const passedBytes = this.passed.reduce((sum, { bytes }) => sum + bytes, 0);
    let leftBytes = Math.max(bytesMin, this.space.bytesForEntries() - passedBytes);
    for (let message = held[0]; message !== undefined; message = held[0]) {
      const { entries } = message;
      let [count, bytes] = [0, 0];
      while (count < entries.length && bytes < leftBytes)
        bytes += entryBytes + (entries[count++] as Entry).data.length;
      leftBytes -= bytes;
      const last = entries[count - 1];
      if (last !== undefined) this.passed.push({ lastIndex: last.index, bytes });
      if (count < entries.length) {
        if (last === undefined) return false;
        held[0] = { ...message, index: last.index, logTerm: last.term, entries: entries.slice(count) };
        this.handlers.deliver({ ...message, entries: entries.slice(0, count) });
        return false;
      }
      held.shift();
      this.handlers.deliver(message);
    }
    return true;
  }
}

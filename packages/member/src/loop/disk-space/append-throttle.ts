/**
 * Holds the leader's entries back while this follower makes room for them. Otherwise its log would take the room that its database needs
 * to commit them, and without that commit the log cannot be compacted.
 *
 * The throttle only slows the follower down: after each attempt to make room, some entries pass even if they do not fit, because a deletion may be
 * behind them. To Raft, the messages were delayed or split on their way.
 */

import type { Entry, Message } from "@quorate/raft";
import type { LoopContext } from "../context.ts";
import type { DiskSpace } from "./disk-space.ts";

/** What an entry takes in the log besides its data, roughly. */
const entryBytes = 32;

/** The throttle of one member. */
export class AppendThrottle {
  private readonly loop: LoopContext;
  private readonly space: DiskSpace;
  private readonly deliver: (message: Message) => void;
  private readonly held: Message[] = [];
  /** What has passed, and is not in the log yet. */
  private passed: { readonly lastIndex: number; readonly bytes: number }[] = [];

  constructor(loop: LoopContext, space: DiskSpace, deliver: (message: Message) => void) {
    this.loop = loop;
    this.space = space;
    this.deliver = deliver;
  }

  get isEmpty(): boolean {
    return this.held.length === 0;
  }

  /** Delivers an append now or later. The leader repeats one that is dropped. */
  add(message: Message): void {
    const { held } = this;
    if (held.length >= this.loop.limits.inboxMax) return;
    if (held.push(message) > 1) return;
    this.release(false);
    if (held.length > 0) void this.makeRoom();
  }

  private async makeRoom(): Promise<void> {
    while (this.loop.isRunning) {
      await this.space.steps.untilWritten();
      await this.space.makeRoomForEntries();
      this.passed = [];
      if (this.release(true)) return;
    }
  }

  /** Delivers the entries that fit, and with `isForced` at least one step of them. Returns whether none is left. */
  private release(isForced: boolean): boolean {
    const { held, loop } = this;
    const lastIndex = loop.log.storage.lastIndex();
    this.passed = this.passed.filter((one) => one.lastIndex > lastIndex);
    const passedBytes = this.passed.reduce((sum, { bytes }) => sum + bytes, 0);
    const allowed = this.space.update();
    let leftBytes = Math.max(isForced ? allowed.stepBytes : 0, allowed.entryBytes - passedBytes);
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
        this.deliver({ ...message, entries: entries.slice(0, count) });
        return false;
      }
      held.shift();
      this.deliver(message);
    }
    return true;
  }
}

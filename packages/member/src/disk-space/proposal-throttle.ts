/**
 * Holds the followers' proposals back while this leader makes room for them. Each follower has checked only its own room, and their writes
 * can arrive together. The leader's log would then take the room that its database needs to commit them.
 *
 * Like the gate of appends, it only slows them down: a batch passes after one attempt to make room, because it may hold a deletion.
 */

import type { LoopContext } from "../loop/context.ts";
import type { DiskSpace } from "./disk-space.ts";

/** The gate of one member. */
export class ProposalThrottle {
  private readonly loop: LoopContext;
  private readonly space: DiskSpace;
  private readonly untilWritten: () => Promise<void>;
  /** Resolves when the latest batch has passed; null if none waits. */
  private tail: Promise<void> | null = null;
  /** What has passed since the log last had all entries. */
  private passedBytes = 0;

  /** `untilWritten` resolves when the write of what has passed has ended, and never rejects. */
  constructor(loop: LoopContext, space: DiskSpace, untilWritten: () => Promise<void>) {
    this.loop = loop;
    this.space = space;
    this.untilWritten = untilWritten;
  }

  /** Calls `deliver` now or later, in the order of the calls. */
  pass(batch: readonly Uint8Array[], deliver: () => void): void {
    if (this.tail === null && this.space.isAmple) return deliver();
    const bytes = batch.reduce((sum, { length }) => sum + length, 0);
    const turn: Promise<void> = (this.tail ?? Promise.resolve()).then(async () => {
      if (this.loop.isRunning && !this.fits(bytes)) {
        await this.untilWritten();
        this.passedBytes = 0;
        if (this.loop.isRunning && !this.fits(bytes)) await this.space.makeRoomForEntries();
      }
      this.passedBytes += bytes;
      if (this.tail === turn) this.tail = null;
      deliver();
    });
    this.tail = turn;
  }

  private fits(bytes: number): boolean {
    return this.passedBytes + bytes <= Math.max(this.space.stepBytes, this.space.bytesForEntries());
  }
}

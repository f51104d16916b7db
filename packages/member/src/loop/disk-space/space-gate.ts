/**
 * The gate that writes, deletions and entries pass on their way to this member's volumes.
 */

import { pause } from "@quorate/foundation";
import type { LoopContext } from "../context.ts";
import { commitBytes, fitsDeletion, fitsWrite } from "./assess.ts";
import type { DiskSpace } from "./disk-space.ts";
import { reportOf } from "./volume-monitor.ts";

const assessmentValidMs = 100;
/** How often a waiting write checks for room. */
const checkEveryMs = 10;

/** The gate of one member. @internal */
export class SpaceGate {
  private readonly loop: LoopContext;
  private readonly space: DiskSpace;
  /** The bytes that were admitted. Writes and deletions count until they are applied, proposals until the log is known to have them. */
  private readonly inFlight = { write: 0, deletion: 0, proposals: 0 };
  /** Resolves when the latest batch of proposals has passed; null if none waits. */
  private tail: Promise<void> | null = null;

  constructor(loop: LoopContext, space: DiskSpace) {
    this.loop = loop;
    this.space = space;
  }

  /** Whether a command that writes up to `bytes` needs no {@link admit}. Cheap enough for every write. */
  isOpen(bytes = 0): boolean {
    const { space } = this;
    if (this.loop.clock.now() - space.latest.atMs > assessmentValidMs) space.update();
    return space.latest.isAmple && bytes < space.latest.roomBytes && space.levels.reports.size === 0;
  }

  /** Whether `bytes` fit now. `proposals` come from followers, and `history` is what the database would grow by. It costs system calls. */
  admit(kind: "write" | "deletion" | "proposals" | "history", bytes: number): boolean {
    const { space, inFlight } = this;
    if (kind === "deletion") {
      const { state } = space;
      return (
        state === null ||
        fitsDeletion(space.measure(), bytes, inFlight.deletion, () => reportOf(state.volume))
      );
    }
    const allowed = space.update();
    if (kind === "write")
      return fitsWrite(allowed, bytes, inFlight.write) && space.levels.forWrites === "enough";
    if (kind === "history") return !(allowed.roomBytes < bytes);
    return inFlight.proposals + bytes <= Math.max(allowed.stepBytes, allowed.entryBytes);
  }

  /** Counts admitted bytes against later calls of {@link admit}, until `applied` settles. */
  track<Value>(kind: "write" | "deletion", bytes: number, applied: Promise<Value>): Promise<Value> {
    this.inFlight[kind] += bytes;
    return applied.finally(() => (this.inFlight[kind] -= bytes));
  }

  /** Shrinks the member's files until a write is admitted. Resolves to false if that does not help by `endMs`. */
  async untilAdmitted(bytes: number, endMs: number): Promise<boolean> {
    const { space } = this;
    const { clock } = this.loop;
    const search = { isOver: false };
    const fitsAlone = (): boolean => fitsWrite(space.update(), bytes, 0);
    for (; !this.admit("write", bytes); await pause(clock, checkEveryMs)) {
      if (search.isOver || space.levels.forWrites === "full" || clock.now() >= endMs) return false;
      if (this.inFlight.write === 0 && !fitsAlone())
        void space.shrink(fitsAlone).then((isFinal) => (search.isOver ||= isFinal));
    }
    return true;
  }

  /**
   * Delivers the followers' proposals in order, now or later. Each follower has checked only its own room, and their writes can arrive
   * together. A batch passes after one attempt to make room, because it may hold a deletion.
   */
  passProposals(batch: readonly Uint8Array[], deliver: () => void): void {
    if (this.tail === null && this.isOpen()) return deliver();
    const bytes = batch.reduce((sum, { length }) => sum + length, 0);
    const turn: Promise<void> = (this.tail ?? Promise.resolve()).then(async () => {
      if (this.loop.isRunning && !this.admit("proposals", bytes)) {
        await this.space.steps.untilWritten();
        this.inFlight.proposals = 0;
        if (this.loop.isRunning && !this.admit("proposals", bytes)) await this.space.makeRoomForEntries();
      }
      this.inFlight.proposals += bytes;
      if (this.tail === turn) this.tail = null;
      deliver();
    });
    this.tail = turn;
  }

  /** What one commit of a compaction may write. */
  commitBytesMax(): number {
    return this.isOpen() ? Infinity : commitBytes(this.space.measure());
  }

  /** See {@link DiskSpace.shrink}. */
  shrink(hasEnough: () => boolean): Promise<boolean> {
    return this.space.shrink(hasEnough);
  }
}

/**
 * Holds writes back while a volume is short of room, and rejects them when only its reserve is left. The member first gives up what it
 * can, so a load that fits is only slowed down.
 */

import { pause } from "@quorate/foundation";
import type { Member, MemberClock } from "@quorate/member";
import { type Command, type Outcome, type Store, StoreError } from "@quorate/store";
import { doInTurns } from "./call-deadline.ts";
import { deletesMany, deletionBytes, deletionBytesMax } from "./deletion-size.ts";

type Room = Member<Outcome>["diskSpace"];

/** How often a waiting write looks for room. */
const checkEveryMs = 10;
const noSpace: Outcome = { ok: false, code: "no-space" };

/** The gate of one member. */
export class SpaceQueue {
  private readonly room: Room;
  private readonly clock: MemberClock;
  /** The bytes of the writes that have passed, and are not applied yet. */
  private passedBytes = 0;
  /** Resolves when the latest write has passed or was rejected; null if none waits. */
  private tail: Promise<unknown> | null = null;

  /** What the deletions will write that have passed, and are not applied yet. */
  private deletingBytes = 0;
  private readonly store: Store;

  constructor(room: Room, store: Store, clock: MemberClock) {
    this.store = store;
    this.room = room;
    this.clock = clock;
  }

  /** Whether a write needs no {@link pass}. */
  get isOpen(): boolean {
    return this.tail === null && this.room.isAmple;
  }

  /** Whether a command may delete more than there is room for. Cheap enough for every write. */
  isLargeDeletion(command: Command): boolean {
    const { room, store } = this;
    const { kind } = command;
    if (kind !== "delete-range" && kind !== "txn" && kind !== "lease-revoke") return false;
    try {
      return !room.isAmpleFor(deletionBytesMax(store)) && deletesMany(store, command);
    } catch (error) {
      return unlessStoreFailed(error, false);
    }
  }

  /** Calls `propose` unless the command is a deletion without room, which could never be committed. It passes waiting writes. */
  passDeletion<Value>(command: Command, propose: () => Promise<Value>): Promise<Value | Outcome> {
    if (!this.isLargeDeletion(command)) return propose();
    return this.measure(command).then<Value | Outcome>((bytes) =>
      this.fitsDeletion(bytes) ? this.whileDeleting(bytes, propose) : noSpace,
    );
  }

  /**
   * Calls `propose` when `bytes` fit, in the order of the calls. Resolves to `no-space` if they do not fit within the time, or if
   * the `deletion` in the same command does not fit.
   */
  async pass(
    bytes: number,
    deletion: Command | null,
    timeoutMs: number,
    propose: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const endMs = this.clock.now() + timeoutMs;
    const turn = Promise.withResolvers<void>();
    const earlier = this.tail;
    this.tail = turn.promise;
    let outcome: Promise<Outcome>;
    try {
      if (earlier !== null) await earlier;
      const mayPass = bytes === 0 || this.fits(bytes) || (await this.untilRoom(bytes, endMs));
      if (!mayPass) return noSpace;
      const deletedBytes = deletion === null ? 0 : await this.measure(deletion);
      if (deletedBytes > 0 && !this.fitsDeletion(deletedBytes)) return noSpace;
      outcome = deletedBytes === 0 ? propose() : this.whileDeleting(deletedBytes, propose);
      this.passedBytes += bytes;
    } finally {
      if (this.tail === turn.promise) this.tail = null;
      turn.resolve();
    }
    return outcome.finally(() => (this.passedBytes -= bytes));
  }

  private measure(command: Command): Promise<number> {
    return doInTurns(
      this.clock,
      deletionBytes(this.store, command, (bytes) => this.fitsDeletion(bytes)),
    ).catch((error: unknown) => unlessStoreFailed(error, 0));
  }

  private fitsDeletion(bytes: number): boolean {
    return this.room.fitsDeletion(bytes, this.deletingBytes);
  }

  private whileDeleting<Value>(bytes: number, propose: () => Promise<Value>): Promise<Value> {
    const outcome = propose();
    this.deletingBytes += bytes;
    return outcome.finally(() => (this.deletingBytes -= bytes));
  }

  private fits(bytes: number): boolean {
    return this.room.fits(bytes, this.passedBytes) && this.room.levelForWrites === "enough";
  }

  private async untilRoom(bytes: number, endMs: number): Promise<boolean> {
    const { room, clock } = this;
    const search = { isOver: false };
    const fitsAlone = (): boolean => room.fits(bytes, 0);
    for (; !this.fits(bytes); await pause(clock, checkEveryMs)) {
      if (search.isOver || room.levelForWrites === "full" || clock.now() >= endMs) return false;
      if (this.passedBytes === 0 && !fitsAlone())
        void room.shrink(fitsAlone).then((isFinal) => (search.isOver ||= isFinal));
    }
    return true;
  }
}

/** A store that is closed, damaged or being restored has no keys to measure. The proposal meets that failure too, and reports it. */
function unlessStoreFailed<Value>(error: unknown, value: Value): Value {
  if (error instanceof StoreError) return value;
  throw error;
}

/**
 * Queues the store's commands at the member's gate while a volume is short of room, and measures deletions for it. The member first frees
 * what it can, so a load that fits is only slowed down.
 */

import type { Member, MemberClock } from "@quorate/member";
import { type Command, type Outcome, type Store, StoreError } from "@quorate/store";
import { doInTurns } from "./call-deadline.ts";
import { deletesMany, deletionBytes, deletionBytesMax } from "./deletion-size.ts";

type SpaceGate = Member<Outcome>["spaceGate"];

const noSpace: Outcome = { ok: false, code: "no-space" };

/** The queue of one member. */
export class SpaceQueue {
  private readonly gate: SpaceGate;
  private readonly clock: MemberClock;
  private readonly store: Store;
  /** Resolves when the latest write has passed or was rejected; null if none waits. */
  private tail: Promise<unknown> | null = null;

  constructor(gate: SpaceGate, store: Store, clock: MemberClock) {
    this.store = store;
    this.gate = gate;
    this.clock = clock;
  }

  /** Whether a write needs no {@link pass}. */
  get isOpen(): boolean {
    return this.tail === null && this.gate.isOpen();
  }

  /** Whether a command may delete more than there is room for. Cheap enough for every write. */
  isLargeDeletion(command: Command): boolean {
    const { gate, store } = this;
    const { kind } = command;
    if (kind !== "delete-range" && kind !== "txn" && kind !== "lease-revoke") return false;
    try {
      return !gate.isOpen(deletionBytesMax(store)) && deletesMany(store, command);
    } catch (error) {
      return unlessStoreFailed(error, false);
    }
  }

  /** Calls `propose` unless the command is a deletion without room, which could never be committed. A deletion overtakes waiting writes. */
  passDeletion<Value>(command: Command, propose: () => Promise<Value>): Promise<Value | Outcome> {
    if (!this.isLargeDeletion(command)) return propose();
    return this.measure(command).then<Value | Outcome>((bytes) =>
      this.gate.admit("deletion", bytes) ? this.gate.track("deletion", bytes, propose()) : noSpace,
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
    const { gate } = this;
    const endMs = this.clock.now() + timeoutMs;
    const turn = Promise.withResolvers<void>();
    const earlier = this.tail;
    this.tail = turn.promise;
    let outcome: Promise<Outcome>;
    try {
      if (earlier !== null) await earlier;
      const mayPass = bytes === 0 || gate.admit("write", bytes) || (await gate.untilAdmitted(bytes, endMs));
      if (!mayPass) return noSpace;
      const deletedBytes = deletion === null ? 0 : await this.measure(deletion);
      if (deletedBytes > 0 && !gate.admit("deletion", deletedBytes)) return noSpace;
      outcome = deletedBytes === 0 ? propose() : gate.track("deletion", deletedBytes, propose());
    } finally {
      if (this.tail === turn.promise) this.tail = null;
      turn.resolve();
    }
    return gate.track("write", bytes, outcome);
  }

  private measure(command: Command): Promise<number> {
    return doInTurns(
      this.clock,
      deletionBytes(this.store, command, (bytes) => this.gate.admit("deletion", bytes)),
    ).catch((error: unknown) => unlessStoreFailed(error, 0));
  }
}

/** A store that is closed, damaged or being restored has no keys to measure. The proposal meets that failure too, and reports it. */
function unlessStoreFailed<Value>(error: unknown, value: Value): Value {
  if (error instanceof StoreError) return value;
  throw error;
}

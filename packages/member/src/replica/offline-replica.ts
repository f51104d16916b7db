/**
 * Rebuilds a durable state machine from a snapshot and the committed entries after it, without a member.
 */

import type { DurableState, StateMachine } from "@quorate/foundation/state-machine";
import { type Entry, EntryType } from "@quorate/raft";
import type { CompleteLog } from "../member-log.ts";
import { memberLimitsDefault } from "../options.ts";
import { flushed, makeFirstState } from "./first-state.ts";
import { Replica } from "./replica.ts";
import { contextOfChange, type MemberInfo, type NewMember } from "./roster.ts";
import { loadChunks } from "./state-loading.ts";

/** How many bytes the machine may buffer before it is flushed. */
const bufferedBytesMax = 32 * 1024 * 1024;

/** Every method may throw StateMachineError, FormatError, or an error of the machine's disk. @internal */
export class OfflineReplica {
  private readonly machine: StateMachine;
  private replica: Replica<unknown>;
  private readonly durable: DurableState;

  /** The machine must be durable and empty. */
  constructor(machine: StateMachine) {
    this.machine = machine;
    this.replica = new Replica(machine, memberLimitsDefault.sessionsMax);
    if (this.replica.durable === null) throw new RangeError("the state machine must be durable");
    this.durable = this.replica.durable;
  }

  get applied(): number {
    return this.replica.applied;
  }

  /** Loads a full snapshot, and reports the size of each chunk. */
  async load(chunks: AsyncIterable<Uint8Array>, onChunk: (bytes: number) => void): Promise<void> {
    await loadChunks(this.replica, chunks, async (bytes) => onChunk(bytes));
    await flushed(this.replica, this.durable);
  }

  async apply(entries: readonly Entry[]): Promise<void> {
    const { roster } = this.replica;
    for (const entry of entries)
      if (entry.type !== EntryType.normal)
        roster.autopilot = contextOfChange(entry)?.autopilot ?? roster.autopilot;
    this.replica.apply(entries);
    await this.settle();
  }

  /** Flushes the machine if it buffers too much. */
  async settle(): Promise<void> {
    if (this.durable.bufferedBytes > bufferedBytesMax) await flushed(this.replica, this.durable);
  }

  /** Makes the state the first of a new one-member cluster, whose log is empty and begins in `term`. Sessions end. */
  async writeFirstState(
    log: CompleteLog,
    self: NewMember & Pick<MemberInfo, "name">,
    incarnation: number,
    term: number,
  ): Promise<void> {
    await flushed(this.replica, this.durable);
    const index = this.applied + 1;
    const first = new Replica(this.machine, memberLimitsDefault.sessionsMax);
    // A number of voters that an operator has set does not follow from the members' settings.
    const { voters = 0, isPinned } = this.replica.roster.autopilot ?? {};
    if (isPinned === true) first.roster.autopilot = { voters, isPinned, isPaused: false };
    this.durable.advance(index, term);
    await makeFirstState(first, log, [{ ...self, isVoter: true }], incarnation, { index, content: "" });
    this.replica = first;
  }

  /** Streams a full snapshot, which {@link load} reads. */
  async *snapshot(): AsyncGenerator<Uint8Array, void, void> {
    const reader = this.replica.snapshot();
    try {
      for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) yield chunk;
    } finally {
      reader.close();
    }
  }
}

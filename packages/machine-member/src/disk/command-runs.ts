/**
 * Runs the entries of a disk machine on its state, one at a time: each command once, with its outcome in the comparison.
 *
 * A machine can only return to its last commit. So a command that has thrown is undone by that, and by running the commands since then
 * again. It then waits for its verdict; see `throw-poll.ts`.
 */

import { ByteWriter, crc32, encodeText } from "@quorate/foundation/bytes";
import { insideAsyncCommand } from "@quorate/foundation/command-scope";
import { indeterminateError } from "@quorate/foundation/member-error";
import { ByteReader } from "@quorate/foundation/record-reader";
import type { Command } from "@quorate/foundation/state-machine";
import {
  type ComparisonEntry,
  contextWithoutTasks,
  DifferenceError,
  logError,
  messageOf,
  OutcomeComparison,
} from "@quorate/machine";
import { DamageError } from "@quorate/member";
import type { NodeId } from "@quorate/raft";
import {
  type DiskOutcome,
  decodeProposal,
  encodeRejection,
  encodeResult,
  IdTable,
  type Proposal,
  sumOf,
} from "./id-table.ts";
import type { RunNotes } from "./run-notes.ts";
import { type AnySpec, callMachine, machineError, type StateFiles } from "./state-files.ts";
import { type Thrown, type Verdict, Verdicts } from "./verdicts.ts";

/** A command that waits for its verdict. */
export type Wait = {
  readonly index: number;
  readonly thrown: Thrown;
  readonly sinceMs: number;
};

/** Where a member is, as seen from a command that has thrown. */
export type Position = "before" | "waits-before" | "withholds" | "passed";

export type CommandRunsDeps = {
  readonly spec: AnySpec;
  readonly notes: RunNotes;
  now(): number;
  durableIndex(): number;
  /** Lets the event loop run, if that is due. */
  rest(): Promise<void> | null;
  /** Resolves when no snapshot stream reads the state. */
  untilUnread(): Promise<void>;
};

/** A command has got no verdict before the member stopped, or began to restore a snapshot. */
export const dropped = indeterminateError(
  "timeout",
  "this member has stopped waiting for the verdict on a command that has thrown",
);

/** The time between two digests, as a multiple of the time that one takes. */
const digestRarity = 100;
const unknownThrow: Thrown = { message: "it has thrown on every voter", error: undefined };

export class CommandRuns {
  readonly comparison = new OutcomeComparison();
  readonly verdicts = new Verdicts();
  /** A restore replaces it. */
  ids = new IdTable();
  wait: Wait | null = null;
  digestDueMs = 0;
  private readonly deps: CommandRunsDeps;
  /** The commands since the last commit. For each: index, time, checksum of the outcome, entry as a block. */
  private redo = new ByteWriter();
  /** The index of each member's latest command, including those that are still queued. */
  private readonly proposedIndexes = new Map<NodeId, number>();
  private runningIndex = 0;
  private passedIndex = 0;
  private onWait: (wait: Wait) => void = () => undefined;

  constructor(deps: CommandRunsDeps) {
    this.deps = deps;
  }

  /** Passes each wait to `listener`, also one that has begun already. */
  reportWaits(listener: (wait: Wait) => void): void {
    this.onWait = listener;
    if (this.wait !== null) listener(this.wait);
  }

  /** Call it for each command, ahead of its turn in the queue. */
  noteProposer({ index, proposer }: Command): void {
    if (proposer !== undefined) this.proposedIndexes.set(proposer, index);
  }

  /** Whether a member has proposed the command at `index` or a later one, and so may have acknowledged an outcome that depends on it. */
  hasProposedFrom(member: NodeId, index: number): boolean {
    return (this.proposedIndexes.get(member) ?? 0) >= index;
  }

  hasVerdict(index: number): boolean {
    return this.verdicts.of(index) !== undefined;
  }

  /** With `isExcused`, a command that has not begun to run here is withheld. */
  async positionTo(index: number, isExcused: boolean): Promise<Position> {
    const { notes } = this.deps;
    const durableIndex = this.deps.durableIndex();
    if (index <= Math.max(this.passedIndex, notes.passedIndex, durableIndex)) return "passed";
    if (this.wait !== null && this.wait.index < index) return "waits-before";
    if (!notes.isWithheld(index) && (!isExcused || this.runningIndex === index)) return "before";
    await notes.withhold(index, durableIndex);
    return "withholds";
  }

  /** The state has committed, or was replaced. */
  noteCommit(index: number): void {
    this.redo = new ByteWriter();
    this.verdicts.forget(index);
  }

  /** Call it before outcomes are used. */
  notePassed(): Promise<void> | void {
    if (this.comparison.state !== null) return this.deps.notes.notePassed(this.passedIndex);
  }

  /** @throws what stops the member; {@link dropped} */
  async run(files: StateFiles, command: Command, proposal: Proposal): Promise<DiskOutcome> {
    const { index, data } = command;
    const { comparison, ids } = this;
    const earlier = ids.admit(proposal);
    if (earlier !== null) return earlier;
    let verdict = this.deps.notes.isWithheld(index)
      ? await this.awaitVerdict(command, null)
      : this.verdicts.of(index);
    let failure: Error | undefined;
    if (typeof verdict !== "object") {
      const { nowMs } = ids.ledger;
      this.runningIndex = index;
      try {
        const outcome = encodeResult(await this.apply(files, proposal, index, nowMs));
        const sum = sumOf(outcome);
        this.redo.varint(index).varint(nowMs).u32(sum).block(data);
        return this.record(proposal, index, outcome, sum);
      } catch (error) {
        failure = machineError(this.deps.spec, `apply of entry ${index}`, error);
      }
      const hasRun = verdict === "counts" || index <= this.deps.notes.passedIndex;
      if (failure instanceof DamageError || comparison.state === null) throw failure;
      verdict = hasRun ? "counts" : await this.undo(files, command, failure.cause);
      if (verdict === "counts")
        throw new Error(
          `${failure.message}; a member has run this command, so it cannot be rejected: give this member the same code, or room on its disk`,
          { cause: failure.cause },
        );
    }
    if (
      index <= this.deps.notes.passedIndex &&
      !this.deps.notes.isWithheld(index) &&
      comparison.self !== null
    )
      throw new DifferenceError(
        `the outcomes of entries ${index}–${index} differ from the cluster's: this member has run a command that was rejected in its absence. Its data are kept. Replace it with an empty member`,
      );
    // A replay must not run it either.
    await this.deps.notes.withhold(index, this.deps.durableIndex());
    const outcome = this.record(proposal, index, encodeRejection(verdict), 0);
    return failure === undefined ? outcome : { cause: failure.cause };
  }

  /** @throws DifferenceError; what the machine's `digest` throws */
  async compare({ state }: StateFiles, entry: ComparisonEntry, index: number): Promise<void> {
    const { comparison, deps } = this;
    const { spec } = deps;
    const isDigestDue = entry.kind === "mark" && entry.topic === "digests" && comparison.needsMark("digests");
    if (!isDigestDue || spec.digest === undefined) return comparison.take(entry, index);
    const startMs = deps.now();
    const digest = await callMachine(spec, "digest", async () => {
      const text: unknown = await insideAsyncCommand(() => spec.digest?.(state));
      if (typeof text !== "string") throw new TypeError("it must return a string");
      return crc32(encodeText(text));
    });
    this.digestDueMs = startMs + digestRarity * (deps.now() - startMs);
    comparison.take(entry, index, digest);
  }

  private apply({ state }: StateFiles, { command }: Proposal, index: number, nowMs: number): unknown {
    return insideAsyncCommand(() =>
      this.deps.spec.apply(state, command, contextWithoutTasks({ index, nowMs })),
    );
  }

  private record(proposal: Proposal, index: number, outcome: Uint8Array, sum: number): Uint8Array {
    this.ids.record(proposal, outcome);
    this.comparison.add(index, sum);
    this.passedIndex = index;
    return outcome;
  }

  private async undo(files: StateFiles, command: Command, cause: unknown): Promise<Verdict> {
    const { deps } = this;
    await deps.notes.withhold(command.index, deps.durableIndex());
    const thrown = { message: messageOf(cause), error: logError(cause, {}) };
    return this.awaitVerdict(command, thrown, () => this.reopen(files));
  }

  /** Closes and opens the machine, and runs the commands since its last commit again. */
  async reopen(files: StateFiles, whileClosed?: () => Promise<void>): Promise<void> {
    const { deps } = this;
    await deps.untilUnread();
    await files.close();
    await whileClosed?.();
    await files.reopen();
    for (const reader = new ByteReader(this.redo.view()); reader.remaining > 0;) {
      await deps.rest();
      const [index, nowMs, sum] = [reader.varint(), reader.varint(), reader.u32()];
      const proposal = decodeProposal(reader.block());
      const result = await callMachine(deps.spec, `apply of entry ${index}`, () =>
        this.apply(files, proposal, index, nowMs),
      );
      if (sumOf(encodeResult(result)) !== sum)
        throw new DifferenceError(
          `the outcomes of entries ${index}–${index} differ between two runs on this member. Its data are kept. Make the commands deterministic, and let close drop all changes since the last commit`,
        );
    }
  }

  /** `thrown` is null if the command was withheld before it could run. The verdict is sought during `meanwhile`. */
  private async awaitVerdict(
    { index }: Command,
    thrown: Thrown | null,
    meanwhile?: () => Promise<void>,
  ): Promise<Verdict> {
    const isRescue = this.comparison.self === null;
    this.wait = { index, thrown: thrown ?? unknownThrow, sinceMs: this.deps.now() };
    try {
      this.onWait(this.wait);
      await meanwhile?.();
      // A rescue has read all verdicts, and its survivor is the only voter. The rescue's own code may be at fault for a new throw.
      if (isRescue) return this.verdicts.of(index) ?? (thrown === null ? unknownThrow : "counts");
      const verdict = await this.verdicts.await(index);
      if (verdict === undefined) throw dropped;
      return verdict;
    } finally {
      this.wait = null;
    }
  }
}

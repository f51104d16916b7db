/**
 * Runs a proposer's waiting commands on a draft of the state, and collects their changes and outcomes for one entry. The state stays as
 * it is: the proposer too applies the entry only from the log.
 */

import { ByteWriter, noBytes } from "@quorate/foundation/bytes";
import { insideCommand } from "@quorate/foundation/command-scope";
import { ByteReader } from "@quorate/foundation/record-reader";
import type { ChangeEntry, EntryCommand } from "./change-entry.ts";
import { type ChangeRecord, recordChanges } from "./change-record.ts";
import type { ChangeState } from "./change-state.ts";
import { type IdUsage, ledgerBytesMax, sizeOf, usageOf } from "./command-ledger.ts";

import type { MachineCommands, MachineVersion } from "./define-machine.ts";

import { type FieldPlan, guardedDraft, noteFields } from "./field-plan.ts";
import { grownBytes } from "./growth.ts";
import { type Field, fillFields } from "./initial-fields.ts";
import { inputChecksum } from "./input-checksum.ts";
import { logError } from "./logged-error.ts";
import { readCommand } from "./machine-format.ts";
import {
  decodeOutcomes,
  encodeOutcomes,
  type MachineOutcome,
  messageOf,
  type Rejection,
} from "./machine-outcome.ts";
import { contextWithTasks } from "./tasks/command-context.ts";
import { idOf, type Task, taskBytes, taskHeapBytes } from "./tasks/task.ts";
import { type TaskChoice, TaskDraft, type TaskStep } from "./tasks/task-draft.ts";
import { type IdSource, TaskIds, withSeed } from "./tasks/task-ids.ts";
import { withoutProxies } from "./thrown-value.ts";
import { queryDraft, Transaction } from "./transaction.ts";
import { Encoder, isPrimitive, readValue, writePrimitive } from "./value-codec.ts";
import { type Draft, withClasses } from "./view.ts";

export const resultBytesMax = 1024 * 1024;
export const changesBytesMax = 64 * 1024 * 1024;
/** A change of a further object, with its view and its overlay. */
const changeHeapBytes = 500;

export type BatchOptions = Pick<ChangeEntry, "ageMs" | "nowMs" | "firstIndex" | "idLifetimeMs"> & {
  readonly idSource: IdSource;
  /** The version whose commands run. */
  readonly code: MachineVersion;
  /** What the fields of its initial state need. */
  readonly plan: FieldPlan;
  /** Whether the state has reached its limit. */
  readonly isFull: boolean;
  /** The state and the IDs stop growing once they have taken so much more memory. The last command may take `spareBytes` on top. */
  readonly roomBytes: number;
  readonly spareBytes: number;
  /** Whether a command must end because it holds so much memory while it runs. */
  readonly isHeapLow?: (bytes: number) => boolean;
};

/** What one run of a command has brought about. `changes` is null if it has thrown. */
type Ran = Rejection | { readonly outcome: Uint8Array; readonly changes: Uint8Array | null };

/** Builds one entry of changes from the commands that are added to it. */
export class ChangeBatch {
  readonly commands: EntryCommand[] = [];
  /** What each command has thrown, by its position. */
  readonly thrown = new Map<number, unknown>();
  private commandBytes = 0;
  private readonly state: ChangeState;
  private readonly options: BatchOptions;
  private readonly draft: Draft;
  private readonly tasks: TaskDraft;
  private readonly filling: Uint8Array;
  /** The commands of this batch whose IDs are new. */
  private readonly ids = new Map<string, EntryCommand>();
  /** Of the ledger once it has this entry, which makes earlier IDs expire too. */
  private idUsage: IdUsage;
  private heapBytes = 0;
  private freedBytes = 0;
  private unsettled: ChangeRecord | null = null;

  constructor(state: ChangeState, options: BatchOptions) {
    this.state = state;
    this.options = options;
    this.idUsage = state.ledger.idUsageAt(options.ageMs);
    this.draft = guardedDraft(state.value, options.plan.unfilled);
    this.tasks = new TaskDraft(state.tasks, options.nowMs);
    this.unsettled = fill(this.draft, options.plan.fills);
    this.filling = this.unsettled?.bytes ?? noBytes;
    this.heapBytes = this.unsettled?.heapBytes ?? 0;
  }

  /** About the size of the entry. */
  get bytes(): number {
    return this.commandBytes + this.tasks.addedBytes;
  }

  /** Runs a command from `encodeCommand`, or takes a step. Without bytes, it adds a command that does nothing. */
  add(request: Uint8Array | TaskStep): EntryCommand {
    let command: EntryCommand;
    if ("kind" in request) command = request.kind === "fire" ? this.fire(request.choose) : this.take(request);
    else command = request.length === 0 ? housekeeping() : this.decide(request);
    const { name, id, outcome, input, changes } = command;
    this.commandBytes += name.length + id.length + outcome.length + (input?.length ?? 0) + changes.length;
    this.commands.push(command);
    return command;
  }

  entry({ proposer, serial, replica }: Pick<ChangeEntry, "proposer" | "serial" | "replica">): ChangeEntry {
    const { ageMs, nowMs, firstIndex, idLifetimeMs, plan } = this.options;
    const { freedBytes, filling, commands, tasks } = this;
    const fields = noteFields(this.draft, this.state.fields, plan, {
      serial: firstIndex,
      settle: () => this.settle(),
    });
    return {
      proposer,
      serial,
      replica,
      ageMs,
      nowMs,
      firstIndex,
      heapBytes: this.heapBytes + tasks.heapBytes,
      freedBytes,
      fields,
      filling,
      idLifetimeMs,
      tasks: tasks.encode(),
      commands,
    };
  }

  private get roomBytes(): number {
    const idHeapBytes = this.idUsage.heapBytes - this.state.ledger.idUsage.heapBytes;
    return this.options.roomBytes - this.heapBytes - idHeapBytes - this.tasks.heapBytes;
  }

  private idUsageWith(key: string, outcome: Uint8Array): IdUsage {
    return usageOf(this.idUsage.count + 1, this.idUsage.bytes + sizeOf({ key, outcome }));
  }

  /** Whether the ledger can keep this outcome of a new ID. A command without an ID needs no room. */
  private hasRoomFor(id: string, outcome: Uint8Array): boolean {
    if (id === "" || this.idUsage.count === 0) return true;
    const { bytes, heapBytes } = this.idUsageWith(id, outcome);
    const { spareBytes } = this.options;
    if (bytes > ledgerBytesMax) return false;
    // A command that shrinks a full state may have an ID too.
    if (heapBytes <= spareBytes / 2) return true;
    return this.roomBytes > 0 && heapBytes - this.idUsage.heapBytes <= this.roomBytes + spareBytes;
  }

  private settle(): void {
    this.unsettled?.settle();
    this.unsettled = null;
  }

  private decide(encoded: Uint8Array): EntryCommand {
    const { ledger } = this.state;
    const { code, ageMs } = this.options;
    const { name, input, inputBytes, id = "", check: checkOfBytes } = readCommand(new ByteReader(encoded));
    const check = id === "" ? 0 : inputChecksum(name, input);
    const first = id === "" ? undefined : (this.ids.get(id) ?? ledger.find(id, ageMs));
    // A row from a log of inputs has the checksum of the bytes.
    if (first !== undefined)
      return first.check === check || first.check === checkOfBytes
        ? skipped(name, first.outcome)
        : rejected(name, "id-reused");
    if (!Object.hasOwn(code.commands, name)) return skipped(name, { kind: "unknown", version: code.version });
    if (!this.hasRoomFor(id, noBytes)) return rejected(name, "ids-full");
    const ran = this.run(name, input, () => readCommand(new ByteReader(encoded)).input, null, id);
    if (typeof ran === "string") return rejected(name, ran);
    const { outcome, changes } = ran;
    if (changes === null && !this.hasRoomFor(id, outcome)) return rejected(name, "ids-full");
    const command = { name, outcome, id, check, input: changes && inputBytes, changes: changes ?? noBytes };
    if (id !== "") {
      this.ids.set(id, command);
      this.idUsage = this.idUsageWith(id, outcome);
    }
    return command;
  }

  private take(step: Exclude<TaskStep, { kind: "fire" }>): EntryCommand {
    if (step.kind === "remove" && this.options.isFull)
      this.freedBytes -= this.tasks.growthOf(new Map([[step.key, null]]), taskBytes);
    return housekeeping(this.tasks.take(step));
  }

  /** Runs the command of the next timer that is due, and removes that timer with it. A failure's outcome names the timer. */
  private fire(choose: TaskChoice | undefined): EntryCommand {
    const timer = this.tasks.nextTimer(this.options.code.commands, choose);
    if (timer === null) return housekeeping();
    const { name, input } = timer;
    const readInput = (): unknown => readValue(new ByteReader(input));
    const ran = this.run(name, readInput(), readInput, timer);
    if (typeof ran !== "string" && ran.changes !== null)
      return { name, outcome: ran.outcome, id: "", check: 0, input, changes: ran.changes };
    const thrown =
      typeof ran === "string"
        ? ({ kind: "threw", message: `it was rejected as ${ran}` } as const)
        : (decodeOutcomes(ran.outcome)[0] as MachineOutcome & { kind: "threw" });
    const kept = withSeed(this.options.idSource, timer);
    if (kept !== timer) this.commandBytes += taskBytes(kept);
    this.tasks.fail(kept, timer.attempts + 1, thrown.message);
    return skipped(name, {
      ...thrown,
      message: `the command ${name} of the timer ${idOf(timer)} failed: ${thrown.message}`,
    });
  }

  private run(name: string, input: unknown, readInput: () => unknown, timer: Task | null, id = ""): Ran {
    return withClasses(
      () => this.runOnce(name, input, timer, id),
      () => {
        this.thrown.delete(this.commands.length);
        // The first run may have changed its input.
        return this.runOnce(name, readInput(), timer, id);
      },
    );
  }

  private runOnce(name: string, input: unknown, timer: Task | null, id: string): Ran {
    const { code, firstIndex, nowMs, isFull, idSource } = this.options;
    const tasks = new Map<string, Task | null>();
    if (timer !== null) tasks.set(timer.key, null);
    // Near the limit, a command that does not fit may still replace or remove as much as it adds.
    const isNear = isFull || this.roomBytes <= 2 * this.options.spareBytes;
    this.settle();
    let isOverrun = false;
    const checkMemory = (bytes: number): void => {
      isOverrun ||= this.options.isHeapLow?.(bytes) === true;
      if (isOverrun) throw new RangeError("the command has changed too many objects for the heap");
    };
    const transaction = new Transaction(this.draft, isNear, (changes) =>
      checkMemory(changes * changeHeapBytes),
    ).trackOrigins();
    const index = firstIndex + this.commands.length;
    const context = contextWithTasks({
      index,
      nowMs,
      transaction,
      commands: code.commands,
      ids: new TaskIds(idSource, index, timer),
      changes: tasks,
      checkMemory,
    });
    try {
      const result = insideCommand(() =>
        transaction.run((state) =>
          (code.commands as MachineCommands<never>)[name]?.(state, input as never, context),
        ),
      );
      if (isOverrun) return "many-changes";
      const outcome = (timer === null ? encodeResult : encodeTimerResult)(result, transaction);
      if (outcome === null) return "large-result";
      if (!this.hasRoomFor(id, outcome)) return "ids-full";
      const tasksBytes = this.tasks.growthOf(tasks, taskBytes);
      const record =
        tasksBytes > changesBytesMax ? null : recordChanges(transaction, changesBytesMax - tasksBytes);
      if (record === null) return "large-changes";
      const grown = isNear ? grownBytes(transaction.growth()) : 1;
      const heapBytes = record.heapBytes + this.tasks.growthOf(tasks, taskHeapBytes);
      const fits = !isFull && this.roomBytes > 0 && heapBytes <= this.roomBytes + this.options.spareBytes;
      if ((!isNear || grown + tasksBytes > 0) && !fits) return isFull ? "full" : "no-memory";
      for (const [key, task] of tasks) this.tasks.put(key, task);
      this.heapBytes += grown > 0 ? record.heapBytes : grown;
      if (isNear) this.freedBytes -= Math.min(0, grown + tasksBytes);
      this.unsettled = record;
      return { outcome, changes: record.bytes };
    } catch (thrown) {
      if (isOverrun) return "many-changes";
      const cause = withoutProxies(thrown, transaction.rules);
      this.thrown.set(this.commands.length, cause);
      const error = logError(cause, transaction.rules);
      return {
        outcome: encodeOutcomes([{ kind: "threw", message: messageOf(cause), error }]),
        changes: null,
      };
    } finally {
      if (this.unsettled === null) transaction.undo();
      transaction.close();
    }
  }
}

/** Runs a query on a state with the fields that the log may not have filled yet. Returns a copy of its result. */
export function queryWithFields<Result>(
  value: object,
  { fills, unfilled }: Pick<FieldPlan, "fills" | "unfilled">,
  query: (state: never) => Result,
): Result {
  const draft = guardedDraft(value, unfilled);
  fill(draft, fills)?.settle();
  return queryDraft(draft, query);
}

function fill(draft: Draft, fields: readonly Field[]): ChangeRecord | null {
  if (fields.length === 0) return null;
  const transaction = new Transaction(draft, false).trackOrigins();
  try {
    transaction.run((state: object) => fillFields(state, fields));
    return recordChanges(transaction, Number.POSITIVE_INFINITY);
  } finally {
    transaction.close();
  }
}

/** Returns null for a result that is too large. @throws UnsupportedValueError */
function encodeResult(result: unknown, { rules }: Transaction): Uint8Array | null {
  const outcome = new ByteWriter().flag(true);
  if (isPrimitive(result)) writePrimitive(outcome, result);
  else new Encoder(outcome, [["the result", result]], rules).writeAll(resultBytesMax);
  return outcome.length > resultBytesMax ? null : outcome.view();
}

/** Nobody waits for the result of a timer's command, so one that cannot be logged becomes undefined. */
function encodeTimerResult(result: unknown, transaction: Transaction): Uint8Array | null {
  try {
    return encodeResult(result, transaction) ?? encodeResult(undefined, transaction);
  } catch {
    return encodeResult(undefined, transaction);
  }
}

/** A command that has not run, or whose changes were discarded. */
function skipped(name: string, outcome: MachineOutcome | Uint8Array): EntryCommand {
  const bytes = outcome instanceof Uint8Array ? outcome : encodeOutcomes([outcome]);
  return { name, outcome: bytes, id: "", check: 0, input: null, changes: noBytes };
}

function housekeeping(value?: unknown): EntryCommand {
  return skipped("", { kind: "returned", value });
}

function rejected(name: string, reason: Rejection): EntryCommand {
  return skipped(name, { kind: "rejected", reason });
}

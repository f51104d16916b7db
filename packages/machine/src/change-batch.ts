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
import { rowHeapBytes } from "./command-ledger.ts";
import type { CommandContext, MachineCommands, MachineVersion } from "./define-machine.ts";
import { grownBytes } from "./growth.ts";
import { type Field, fillFields } from "./initial-fields.ts";
import { inputChecksum } from "./input-checksum.ts";
import { logError } from "./logged-error.ts";
import { readCommand } from "./machine-format.ts";
import { encodeOutcomes, type MachineOutcome, messageOf, type Rejection } from "./machine-outcome.ts";
import { draftOf, queryDraft, Transaction } from "./transaction.ts";
import { Encoder, isPrimitive, writePrimitive } from "./value-codec.ts";
import { type Draft, withClasses } from "./view.ts";

export const resultBytesMax = 1024 * 1024;
export const changesBytesMax = 64 * 1024 * 1024;
/** A change of a further object, with its view and its overlay. */
const changeHeapBytes = 500;

export type BatchOptions = Pick<ChangeEntry, "ageMs" | "nowMs" | "firstIndex"> & {
  /** The version whose commands run. */
  readonly code: MachineVersion;
  /** The fields of its initial state that the state has not been given. */
  readonly newFields: readonly Field[];
  /** Whether the state has reached its limit. */
  readonly isFull: boolean;
  /** The state and the IDs stop growing once they have taken so much more memory. The last command may take `spareBytes` on top. */
  readonly roomBytes: number;
  readonly spareBytes: number;
  /** Whether a command must end because it holds so much memory while it runs. */
  readonly isHeapLow?: (bytes: number) => boolean;
};

/** Builds one entry of changes from the commands that are added to it. */
export class ChangeBatch {
  readonly commands: EntryCommand[] = [];
  /** What each command has thrown, by its position. */
  readonly thrown = new Map<number, unknown>();
  /** About the size of the entry. */
  bytes = 0;
  private readonly state: ChangeState;
  private readonly options: BatchOptions;
  private readonly draft: Draft;
  private readonly filling: Uint8Array;
  /** The commands of this batch whose IDs are new. */
  private readonly ids = new Map<string, EntryCommand>();
  private idHeapBytes = 0;
  private heapBytes = 0;
  private freedBytes = 0;
  private unsettled: ChangeRecord | null = null;

  constructor(state: ChangeState, options: BatchOptions) {
    this.state = state;
    this.options = options;
    this.draft = draftOf(state.value);
    this.unsettled = fill(this.draft, options.newFields);
    this.filling = this.unsettled?.bytes ?? noBytes;
    this.heapBytes = this.unsettled?.heapBytes ?? 0;
  }

  /** Runs a command from `encodeCommand`. Without bytes, it adds a command that does nothing. */
  add(encoded: Uint8Array): EntryCommand {
    const command =
      encoded.length === 0 ? skipped("", { kind: "returned", value: undefined }) : this.decide(encoded);
    const { name, id, outcome, input, changes } = command;
    this.bytes += name.length + id.length + outcome.length + (input?.length ?? 0) + changes.length;
    this.commands.push(command);
    return command;
  }

  entry({ proposer, serial, replica }: Pick<ChangeEntry, "proposer" | "serial" | "replica">): ChangeEntry {
    const { ageMs, nowMs, firstIndex, newFields } = this.options;
    const { heapBytes, freedBytes, filling, commands } = this;
    const fields = newFields.map(({ id }) => id);
    return {
      proposer,
      serial,
      replica,
      ageMs,
      nowMs,
      firstIndex,
      heapBytes,
      freedBytes,
      fields,
      filling,
      commands,
    };
  }

  private get roomBytes(): number {
    return this.options.roomBytes - this.heapBytes - this.idHeapBytes;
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
    // A command that shrinks a full state may have an ID too.
    const hasMemory = this.roomBytes > 0 || ledger.heapBytes + this.idHeapBytes < this.options.spareBytes / 2;
    if (id !== "" && !ledger.hasRoom(id, ageMs, hasMemory)) return rejected(name, "ids-full");
    const ran = withClasses(
      () => this.run(name, input),
      () => {
        this.thrown.delete(this.commands.length);
        // The first run may have changed its input.
        return this.run(name, readCommand(new ByteReader(encoded)).input);
      },
    );
    if (typeof ran === "string") return rejected(name, ran);
    const { outcome, changes } = ran;
    const command = { name, outcome, id, check, input: changes && inputBytes, changes: changes ?? noBytes };
    if (id !== "") {
      this.ids.set(id, command);
      this.idHeapBytes += rowHeapBytes + id.length + outcome.length;
    }
    return command;
  }

  /** `changes` is null if the command has thrown. */
  private run(name: string, input: unknown): Rejection | { outcome: Uint8Array; changes: Uint8Array | null } {
    const { code, firstIndex, nowMs, isFull } = this.options;
    const context: CommandContext = { index: firstIndex + this.commands.length, nowMs };
    // Near the limit, a command that does not fit may still replace or remove as much as it adds.
    const isNear = isFull || this.roomBytes <= 2 * this.options.spareBytes;
    this.unsettled?.settle();
    this.unsettled = null;
    let isOverrun = false;
    const transaction = new Transaction(this.draft, isNear, (changes) => {
      isOverrun ||= this.options.isHeapLow?.(changes * changeHeapBytes) === true;
      if (isOverrun) throw new RangeError("the command has changed too many objects for the heap");
    }).trackOrigins();
    try {
      const result = insideCommand(() =>
        transaction.run((state) =>
          (code.commands as MachineCommands<never>)[name]?.(state, input as never, context),
        ),
      );
      if (isOverrun) return "many-changes";
      const outcome = new ByteWriter().flag(true);
      if (isPrimitive(result)) writePrimitive(outcome, result);
      else new Encoder(outcome, [["the result", result]], transaction.rules).writeAll(resultBytesMax);
      if (outcome.length > resultBytesMax) return "large-result";
      const record = recordChanges(transaction, changesBytesMax);
      if (record === null) return "large-changes";
      const grown = isNear ? grownBytes(transaction.growth()) : 1;
      const fits =
        !isFull && this.roomBytes > 0 && record.heapBytes <= this.roomBytes + this.options.spareBytes;
      if (grown > 0 && !fits) return isFull ? "full" : "no-memory";
      this.heapBytes += grown > 0 ? record.heapBytes : grown;
      this.freedBytes -= Math.min(0, grown);
      this.unsettled = record;
      return { outcome: outcome.view(), changes: record.bytes };
    } catch (thrown) {
      if (isOverrun) return "many-changes";
      this.thrown.set(this.commands.length, thrown);
      const error = logError(thrown, transaction.rules);
      return {
        outcome: encodeOutcomes([{ kind: "threw", message: messageOf(thrown), error }]),
        changes: null,
      };
    } finally {
      if (this.unsettled === null) transaction.undo();
      transaction.close();
    }
  }
}

/** Runs a query on a state with the new fields, which the log may not have yet. Returns a copy of its result. */
export function queryWithFields<Result>(
  value: object,
  newFields: readonly Field[],
  query: (state: never) => Result,
): Result {
  const draft = draftOf(value);
  fill(draft, newFields)?.settle();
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

/** A command that has not run, or whose changes were discarded. */
function skipped(name: string, outcome: MachineOutcome | Uint8Array): EntryCommand {
  const bytes = outcome instanceof Uint8Array ? outcome : encodeOutcomes([outcome]);
  return { name, outcome: bytes, id: "", check: 0, input: null, changes: noBytes };
}

function rejected(name: string, reason: Rejection): EntryCommand {
  return skipped(name, { kind: "rejected", reason });
}

/**
 * The log entry of a shared machine: the changes and outcomes of the commands that one proposer has run together.
 *
 * ```
 *  entry    format, proposer, serial number, replica, age, time, first index, heap growth, freed bytes, number of fields, fields,
 *           their changes as a block [, lifetime of its IDs, changes of tasks as a block], outcomes as a block, commands
 *  command  length of its outcome, name, ID or an empty text [, checksum], flag (it has taken effect) [, input and changes as blocks]
 * ```
 *
 * Changes are those of `change-record.ts` and `tasks/task-table.ts`, and outcomes those of `machine-outcome.ts`. The format is 3 if the
 * entry has the optional part, and otherwise 2.
 */

import { ByteWriter, noBytes } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { outcomeLifetimeMs } from "./command-ledger.ts";
import { checkFormat } from "./machine-format.ts";

const plainFormat = 2;
const fullFormat = 3;

export type EntryCommand = {
  /** Empty if the entry is only to advance the age, to add fields or to change a task. */
  readonly name: string;
  readonly outcome: Uint8Array;
  /** The ID under which the outcome is to be kept, or an empty text, and the checksum of the name and the input. */
  readonly id: string;
  readonly check: number;
  /** Null if the command has not taken effect. */
  readonly input: Uint8Array | null;
  readonly changes: Uint8Array;
};

export type ChangeEntry = {
  readonly proposer: string;
  /** Rises with each attempt of the proposer. */
  readonly serial: number;
  /** For operators. */
  readonly replica: string;
  /** The clock by which IDs expire. It counts milliseconds, from no particular date. */
  readonly ageMs: number;
  /** The commands' `nowMs`. */
  readonly nowMs: number;
  /** The index of the first command. The others follow without gaps. */
  readonly firstIndex: number;
  /** The proposer's estimates: by how much the state has grown in memory, and by how much it has shrunk while it was full. */
  readonly heapBytes: number;
  readonly freedBytes: number;
  /** The texts of `field-table.ts`, and the changes that fill fields of `initial` before the first command. */
  readonly fields: readonly string[];
  readonly filling: Uint8Array;
  /** How long the outcomes of its commands with an ID are kept. */
  readonly idLifetimeMs: number;
  /** What all its commands together do to timers and effects. */
  readonly tasks: Uint8Array;
  readonly commands: readonly EntryCommand[];
};

/** A decoded entry is a view of its bytes. `outcomes` has those of all its commands. */
export type DecodedEntry = ChangeEntry & { readonly outcomes: Uint8Array };

export function encodeChangeEntry(entry: ChangeEntry): Uint8Array {
  const { commands, fields, idLifetimeMs, tasks } = entry;
  const isFull = idLifetimeMs !== outcomeLifetimeMs || tasks.length > 0;
  const writer = new ByteWriter().varint(isFull ? fullFormat : plainFormat);
  writer.text(entry.proposer).varint(entry.serial).text(entry.replica);
  writer.varint(entry.ageMs).varint(entry.nowMs).varint(entry.firstIndex);
  writer.signed(entry.heapBytes).varint(entry.freedBytes).varint(fields.length);
  for (const field of fields) writer.text(field);
  writer.block(entry.filling);
  if (isFull) writer.varint(idLifetimeMs).block(tasks);
  writer.varint(commands.reduce((sum, { outcome }) => sum + outcome.length, 0));
  for (const { outcome } of commands) writer.raw(outcome);
  for (const { name, outcome, id, check, input, changes } of commands) {
    writer.varint(outcome.length).text(name).text(id);
    if (id !== "") writer.u32(check);
    writer.flag(input !== null);
    if (input !== null) writer.block(input).block(changes);
  }
  return writer.view();
}

/** @throws FormatError */
export function decodeChangeEntry(bytes: Uint8Array): DecodedEntry {
  const reader = new ByteReader(bytes);
  const isFull = bytes[0] !== plainFormat;
  checkFormat(reader, "entry", isFull ? fullFormat : plainFormat);
  const [proposer, serial, replica] = [reader.exactText(), reader.varint(), reader.exactText()];
  const [ageMs, nowMs, firstIndex] = [reader.varint(), reader.varint(), reader.varint()];
  const [heapBytes, freedBytes] = [reader.signed(), reader.varint()];
  const fields: string[] = [];
  for (let left = reader.varint(); left > 0; left--) fields.push(reader.exactText());
  const filling = reader.block();
  const [idLifetimeMs, tasks] = isFull ? [reader.varint(), reader.block()] : [outcomeLifetimeMs, noBytes];
  const outcomes = reader.block();
  const outcomeReader = new ByteReader(outcomes);
  const commands: EntryCommand[] = [];
  while (reader.remaining > 0) {
    const [outcome, name, id] = [outcomeReader.view(reader.varint()), reader.exactText(), reader.exactText()];
    const check = id === "" ? 0 : reader.u32();
    const input = reader.flag() ? reader.block() : null;
    commands.push({ name, outcome, id, check, input, changes: input === null ? noBytes : reader.block() });
  }
  outcomeReader.finish();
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
    idLifetimeMs,
    tasks,
    commands,
    outcomes,
  };
}

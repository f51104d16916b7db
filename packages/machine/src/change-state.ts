/**
 * One replica's state of a shared machine. Only entries of the log change it, and they need none of the application's code.
 *
 * A checkpoint is a snapshot of `machine-format.ts`, whose value is a list: the state, the texts of `field-table.ts`, and its tasks if it has any.
 */

import type { DecodedEntry } from "./change-entry.ts";
import { applyChanges } from "./change-record.ts";
import { CommandLedger } from "./command-ledger.ts";
import type { MachineVersion } from "./define-machine.ts";
import { type FieldPlan, prepareCopy } from "./field-plan.ts";
import { FieldTable } from "./field-table.ts";
import { frameLedger, StateDecoder, type StateEncoder } from "./machine-format.ts";
import { type Migration, stepSizeMax, stepSizes } from "./migration.ts";
import { StateReaders } from "./state-readers.ts";
import type { Task } from "./tasks/task.ts";
import { TaskTable } from "./tasks/task-table.ts";

/** Encodes a state as it was at one moment. `next` returns null at the end, and the sizes are those of the state so far. */
export type CheckpointReader = {
  next(): Uint8Array | null;
  close(): void;
  sizes(): { readonly stateBytes: number; readonly heapBytes: number };
};

/** Applies entries of changes to a state, and saves and loads its checkpoints. */
export class ChangeState {
  readonly value: object;
  readonly fields: FieldTable;
  /** Its clock is the entries' age. */
  readonly ledger: CommandLedger;
  readonly tasks: TaskTable;
  private readonly readers: StateReaders;
  /** The plan with which the kept migrations were made. */
  private migratedPlan: FieldPlan | null = null;

  /** If the value belongs to another state too, pass that one's `readers`. */
  constructor(
    value: object,
    fields: Iterable<string>,
    { ledger = new CommandLedger(), tasks = new TaskTable(), readers = new StateReaders(stepSizeMax) } = {},
  ) {
    this.readers = readers;
    this.value = value;
    this.fields = new FieldTable(value, fields);
    this.ledger = ledger;
    this.tasks = tasks;
  }

  /** Decodes a checkpoint whose chunks may be split anywhere. `finish` throws FormatError. */
  static restore(): { write(chunk: Uint8Array): void; finish(): ChangeState } {
    const decoder = new StateDecoder("snapshot");
    return {
      write: (chunk) => decoder.write(chunk),
      finish() {
        const { state, ledger } = decoder.finish();
        const [value, fields, tasks] = state.value as readonly [
          object,
          readonly string[],
          (readonly Task[])?,
        ];
        return new ChangeState(value, fields, { ledger, tasks: new TaskTable(tasks) });
      },
    };
  }

  /** @throws FormatError, and the state is then unusable */
  apply(entry: DecodedEntry): void {
    const { value, ledger, readers } = this;
    ledger.advance(entry.ageMs);
    const apply = (changes: Uint8Array): void => {
      if (changes.length > 0) readers.forgetMigrations();
      applyChanges(value, changes, this.beforeChange);
    };
    apply(entry.filling);
    for (const { id, check, outcome, changes } of entry.commands) {
      apply(changes);
      if (id !== "") ledger.record(id, check, new Uint8Array(outcome), entry.idLifetimeMs);
    }
    this.fields.update(entry.fields);
    if (entry.tasks.length > 0) this.tasks.apply(entry);
    ledger.index = entry.firstIndex + entry.commands.length - 1;
    ledger.recordBatch(entry.proposer, entry.serial, new Uint8Array(entry.outcomes));
  }

  /** The migration of the present state, which has the shape of a version, with a plan carried out. See `StateReaders.migrationOf`. */
  migrationTo(shape: number, machine: MachineVersion, plan: FieldPlan): Migration {
    if (plan !== this.migratedPlan) this.readers.forgetMigrations();
    this.migratedPlan = plan;
    return this.readers.migrationOf({ version: shape, value: this.value }, 0, machine, (copy) =>
      prepareCopy(copy, plan),
    );
  }

  checkpoint(): CheckpointReader {
    const value = [this.value, this.fields.list(), ...(this.tasks.size > 0 ? [this.tasks.list()] : [])];
    const encoder = this.readers.snapshotOf({ version: 0, value }, 0);
    return checkpointReader(frameLedger(this.ledger.encode()), encoder, stepSizes(stepSizeMax));
  }

  private readonly beforeChange = (target: object, key: unknown): void => {
    this.readers.beforeChange(target);
    this.fields.noteChange(target, key);
  };
}

/** The blocks of a ledger, followed by a state. */
export function checkpointReader(
  ledger: Iterator<Uint8Array, void>,
  encoder: StateEncoder,
  nextSize: () => number,
): CheckpointReader {
  return {
    next: () => ledger.next().value ?? encoder.next(nextSize()),
    close: () => encoder.close(),
    sizes: () => ({ stateBytes: encoder.bytes, heapBytes: encoder.heapBytes }),
  };
}

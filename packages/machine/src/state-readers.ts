/**
 * The snapshots and migrations that read a state in steps, while commands change it.
 */

import type { MachineVersion } from "./define-machine.ts";
import { StateEncoder, type VersionedState } from "./machine-format.ts";
import { Migration, type Prepare } from "./migration.ts";

/** Tracks the readers of a state that are in progress, so that each sees the state as it was at its start. */
export class StateReaders {
  private readonly firstStepSize: number;
  /** The migrations of the present state, complete or not, by version. */
  private readonly migrations = new Map<number, Migration>();
  /** The encoders that may still read the state as it was. */
  private encoders: readonly StateEncoder[] = [];
  private snapshot: StateEncoder | null = null;

  constructor(firstStepSize: number) {
    this.firstStepSize = firstStepSize;
  }

  /** The migration of the present state. The caller must run it to its end, and must not change its result. */
  migrationOf(
    state: VersionedState,
    changeCount: number,
    machine: MachineVersion,
    prepare?: Prepare,
  ): Migration {
    let migration = this.migrations.get(machine.version);
    if (migration === undefined || migration.hasFailed) {
      migration = new Migration(state, changeCount, machine, this.firstStepSize, prepare);
      this.migrations.set(machine.version, migration);
      this.track(migration.source);
    }
    return migration;
  }

  /** An encoder of a snapshot of the present state. */
  snapshotOf(state: VersionedState, changeCount: number): StateEncoder {
    const isSoleSnapshot = this.snapshot?.isDone !== false;
    const encoder = new StateEncoder(state, "the state", changeCount, { isSoleSnapshot });
    if (isSoleSnapshot) this.snapshot = encoder;
    this.track(encoder);
    return encoder;
  }

  private track(encoder: StateEncoder): void {
    this.encoders = [...this.encoders.filter(({ isDone }) => !isDone), encoder];
  }

  /** Must be called before an object of the state changes. */
  readonly beforeChange = (value: object): void => {
    for (const encoder of this.encoders) encoder.preserve(value);
  };

  /** Must be called when the state has changed. */
  forgetMigrations(): void {
    if (this.migrations.size > 0) this.migrations.clear();
  }

  /** For a state that is replaced, and so never changes again. */
  forgetEncoders(): void {
    this.encoders = [];
  }
}

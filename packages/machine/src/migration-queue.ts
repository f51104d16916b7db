/**
 * Runs the migrations that reads and trials need before a switch, a few milliseconds per event-loop iteration.
 */

import type { Clock } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import type { MachineVersion } from "./define-machine.ts";
import type { Migration } from "./migration.ts";

const iterationMs = 5;

/** The member or replica that needs the migrations. */
type MigrationOwner = { readonly isRunning: () => boolean; readonly nextIteration: () => Promise<void> };

type Migratable = { migrationTo(machine: MachineVersion): Migration };

/** Runs one migration at a time, because each holds copies of the state. All callers that wait for the next one share it. */
export class MigrationQueue {
  private readonly owner: MigrationOwner;
  private readonly runner: Migratable;
  private readonly clock: Clock;
  /** By version. */
  private readonly waiting = new Map<number, Promise<Migration>>();
  private last: Promise<unknown> = Promise.resolve();

  constructor(owner: MigrationOwner, runner: Migratable, clock: Clock) {
    this.owner = owner;
    this.runner = runner;
    this.clock = clock;
  }

  /**
   * Resolves with a completed migration of the present state, or of a later one.
   * @throws what a migration throws; MemberError `stopped`
   */
  migrate(machine: MachineVersion): Promise<Migration> {
    let done = this.waiting.get(machine.version);
    if (done === undefined) {
      done = this.last.then(() => this.run(machine));
      this.waiting.set(machine.version, done);
      this.last = done.then(ignore, ignore);
    }
    return done;
  }

  private async run(machine: MachineVersion): Promise<Migration> {
    const { clock } = this;
    this.waiting.delete(machine.version);
    const migration = this.runner.migrationTo(machine);
    while (!migration.isDone) {
      await this.owner.nextIteration();
      if (!this.owner.isRunning()) throw definiteError("stopped", "this member stopped during a migration");
      const startMs = clock.now();
      while (migration.step() === null) {
        const elapsedMs = clock.now() - startMs;
        // A simulated clock does not advance within an iteration.
        if (elapsedMs === 0 || elapsedMs >= iterationMs) break;
      }
    }
    return migration;
  }
}

function ignore(): void {}

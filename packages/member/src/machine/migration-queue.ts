/**
 * Runs the migrations that reads and trials need before a switch, a few milliseconds per event-loop iteration.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { type MachineRunner, type Migration } from "@quorate/machine";
import type { MachineVersion } from "@quorate/machine/define";
import { type MemberClock, nextIteration } from "../clock.ts";
import type { Member } from "../member.ts";

const iterationMs = 5;

/** Runs one migration at a time, because each holds copies of the state. All callers that wait for the next one share it. */
export class MigrationQueue {
  private readonly member: Pick<Member<unknown>, "isRunning">;
  private readonly runner: MachineRunner;
  private readonly clock: MemberClock;
  /** By version. */
  private readonly waiting = new Map<number, Promise<Migration>>();
  private last: Promise<unknown> = Promise.resolve();

  constructor(member: Pick<Member<unknown>, "isRunning">, runner: MachineRunner, clock: MemberClock) {
    this.member = member;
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
      await nextIteration(clock);
      if (!this.member.isRunning) throw definiteError("stopped", "this member stopped during a migration");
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

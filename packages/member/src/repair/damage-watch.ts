/**
 * Stops a running member that has found damage, and records the damage for its next start. A sole member keeps running, because it
 * has no peer to repair from.
 */

import { type Damage, DamageError } from "../damage.ts";
import type { Engine } from "../loop/engine.ts";
import type { RepairHistory } from "./repair-history.ts";

/** Present if a member repairs itself at its start. @internal */
export type RepairSeams = {
  readonly history: RepairHistory;
  /** Null for a failure that a repair would not remedy. */
  readonly damageOf: (error: unknown) => Damage | null;
};

export class DamageWatch {
  /** Whether the member has found damage that it stops for. */
  isStopping = false;
  private readonly engine: Engine;
  private readonly seams: RepairSeams | null;
  private recording: Promise<void> | null = null;

  constructor(engine: Engine, seams: RepairSeams | null) {
    this.engine = engine;
    this.seams = seams;
  }

  get repairCount(): number {
    return this.seams?.history.count ?? 0;
  }

  /** Stops the member soon if a repair would remedy `cause`, and returns whether it will. */
  stopFor(cause: unknown): boolean {
    const { engine } = this;
    const damage = this.repairable(cause);
    if (damage === null) return false;
    this.isStopping = true;
    engine.clock.defer(() => {
      if (engine.isRunning)
        engine.fail(
          "its data is damaged, and is repaired at its next start",
          new Error(damage.message, { cause }),
        );
    });
    return true;
  }

  /** Calls `report` when the failure may be acted on, with whether the next start repairs it. */
  noteFailure(failure: Error, report: (isRepairable: boolean) => void): void {
    const { engine, seams } = this;
    const message = `entry ${engine.damagedEntry} of the log, or one after it, is damaged`;
    const damage = this.repairable(
      engine.damagedEntry === null ? failure : new DamageError({ state: "whole", message }),
    );
    if (damage === null || seams === null) {
      report(false);
      return;
    }
    const peers = engine.replica.roster.list().map(({ id, addresses }) => ({ id, addresses }));
    this.recording = seams.history
      .setPending({ ...damage, incarnation: engine.incarnationGuard.incarnation, peers })
      .then(() => engine.emit({ kind: "repair-needed", message: damage.message }))
      .then(
        () => report(true),
        // The disk takes no writes either. The member stays failed.
        () => report(false),
      );
  }

  /** Resolves when the directory may be unlocked. */
  async idle(): Promise<void> {
    await this.recording;
  }

  private repairable(cause: unknown): Damage | null {
    const { id, replica, conditions } = this.engine;
    const hasPeers = replica.roster.list().some((member) => member.id !== id);
    return hasPeers && !conditions.isIsolated && !conditions.isRemoved
      ? (this.seams?.damageOf(cause) ?? null)
      : null;
  }
}

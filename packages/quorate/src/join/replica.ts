/**
 * What one call of `join()` owns beside its client, and how that ends: at a close, a destroy, a failure or the exit of the process.
 */

import { randomInt } from "node:crypto";
import { writeSync } from "node:fs";
import type { Client } from "@quorate/client";
import type { ClientHooks } from "@quorate/client/embedded";
import { BatchingMeter } from "@quorate/coordination/batching-meter";
import { warnOfUnknownOptions } from "@quorate/foundation/options";
import { createSystemClock } from "@quorate/foundation/system-clock";
import { decideFate } from "./directory/data-fate.ts";
import { deleteDataSync } from "./directory/deletion.ts";
import { atExit } from "./directory/process-exit.ts";
import { keepUnsaved, makeRandomDirectory } from "./directory/temporary-directory.ts";
import { ProcessLeases, tagsMax } from "./holds/process-leases.ts";
import { ProcessRecord } from "./holds/process-record.ts";
import type { JoinPlan } from "./join-plan.ts";
import { MemberHandle } from "./member-handle.ts";
import { JoinError } from "./protocol/join-error.ts";
import { findThreadFile } from "./thread-file.ts";

/** A member's thread, its random directory if it has one, and the record of this process's holds. The constructor starts the member. */
export class Replica {
  readonly member: MemberHandle;
  readonly leases: ProcessLeases;
  readonly record: ProcessRecord;
  readonly meter: BatchingMeter;
  /** Only functions, so that printing the client cannot show the secrets of the plan. */
  readonly hooks: ClientHooks = {
    beforeClose: (argument) => this.beforeClose(argument),
    onDestroy: () => this.onDestroy(),
    onSchedule: (schedule) => this.member.noteSchedule({ schedule, status: "created", latenessMs: null }),
  };
  private readonly plan: JoinPlan;
  private readonly randomDir: string | null;
  /** Whether an exit waits for the member, which has other members or an archive to hand over to. */
  private readonly handsOver: boolean;
  private readonly cancelExit: () => void;
  /** The option `leave` of the first close. */
  private isLeaving: boolean | undefined;
  private isDestroyed = false;

  constructor(plan: JoinPlan) {
    const { server: settings, storage } = plan;
    const threadFile = findThreadFile();
    this.plan = plan;
    this.randomDir = storage.kind === "random" ? makeRandomDirectory() : null;
    const dataDir = settings.dataDir ?? this.randomDir ?? "";
    this.member = new MemberHandle(
      threadFile,
      {
        settings: { ...settings, dataDir },
        storage,
        awaitsInit: plan.awaitsInit,
        prefix: plan.client.prefix,
      },
      plan.reports.log,
    );
    this.handsOver = storage.kind !== "none" && (settings.join ?? settings.archive) !== undefined;
    this.leases = new ProcessLeases(randomInt(tagsMax));
    this.record = new ProcessRecord(this.leases.tag);
    this.meter = new BatchingMeter({
      clock: createSystemClock({ keepsAlive: false }),
      source: String(this.leases.tag),
      send: (report) => this.member.noteMeter(report),
    });
    this.cancelExit = atExit({
      begin: () => this.beginExit(),
      finish: (timeoutMs) => this.finishExit(timeoutMs),
    });
  }

  /** Stops the member after a failed start. */
  async giveUp(): Promise<void> {
    await this.member.giveUp();
    this.cleanUp();
  }

  /** Stops the member gracefully. It may be called again. */
  async stop(): Promise<void> {
    const { member } = this;
    this.meter.close();
    await member.stop();
    const { unsaved } = member;
    member.unsaved = null;
    if (unsaved !== null) member.handoverFailure = keepUnsaved(unsaved.dataDir, unsaved.message);
    this.cleanUp();
  }

  /** Begins the handover, which runs while the client waits for its work. Throws JoinError `bad-configuration`. */
  private beforeClose(argument: unknown): (client: Client) => Promise<void> {
    const leave = readLeave(argument);
    this.isLeaving ??= leave;
    this.member.depart(leave);
    const wasDestroyed = this.isDestroyed;
    return (client) => this.finishClose(client, leave, wasDestroyed);
  }

  private onDestroy(): void {
    this.isDestroyed = true;
    this.record.remove();
    void this.stop();
  }

  private async finishClose(client: Client, leave: boolean, wasDestroyed: boolean): Promise<void> {
    // A job is awaiting the close. The client is destroyed when that job has ended, which stops the member.
    if (!this.isDestroyed) return;
    const { hasRunningWork } = await import("@quorate/client/embedded");
    // What the client could not release is left to the directory's next owner. The holds of running work expire.
    if (!wasDestroyed && this.leases.hasUsed() && !hasRunningWork(client)) this.record.markEnded();
    await this.stop();
    const { handoverFailure } = this.member;
    this.member.handoverFailure = null;
    const isTemporary = this.plan.storage.kind !== "disk";
    // A member that returns with its data has only logged a warning.
    if (handoverFailure !== null && (isTemporary || leave)) throw new JoinError("handover", handoverFailure);
    if (leave && !this.isLeaving && !isTemporary)
      throw new JoinError(
        "handover",
        "an earlier close() has stopped the replica, which is still a member; join again with the same dataDir, and then leave",
      );
  }

  private beginExit(): void {
    if (!this.leases.hasUsed()) this.record.remove();
    if (this.handsOver) this.member.exit();
  }

  private finishExit(timeoutMs: number): void {
    const { randomDir } = this;
    const hasFinished = !this.handsOver || this.member.blockUntilEnded(timeoutMs);
    if (randomDir === null) return;
    const isUnarchived = !hasFinished && this.plan.server.archive !== undefined;
    const fate = decideFate({ kind: "random", isUnarchived });
    if (fate.action !== "keep-unsaved") return deleteDataSync(fate, randomDir);
    // A process warning would not be printed any more.
    const text = keepUnsaved(randomDir, "this replica exits, and its last writes may not be archived");
    writeSync(2, `quorate: ${text}\n`);
  }

  private cleanUp(): void {
    const { randomDir } = this;
    this.cancelExit();
    // After a failed upload, the stop has already renamed the directory.
    if (randomDir !== null) deleteDataSync(decideFate({ kind: "random", isUnarchived: false }), randomDir);
  }
}

/** Reads the argument of `close`. Throws JoinError `bad-configuration`. */
function readLeave(argument: unknown): boolean {
  // `close` may be registered with `process.on`, which passes the signal's name.
  const given: { readonly leave?: boolean } =
    typeof argument === "object" && argument !== null ? argument : {};
  const { leave = false } = given;
  warnOfUnknownOptions<typeof given>("close", given, { leave: true });
  if (argument === true)
    process.emitWarning("close ignores the argument true; to leave for good, pass { leave: true }", {
      code: "QUORATE_ARGUMENT",
    });
  if (typeof leave !== "boolean")
    throw new JoinError(
      "bad-configuration",
      "close takes { leave: true } or { leave: false }; nothing is closed",
    );
  return leave;
}

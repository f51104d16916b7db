/**
 * Embeds a member in a worker thread, where a busy application cannot delay its heartbeats, and connects a client to it.
 */

import { randomInt } from "node:crypto";
import { writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve as resolvePath } from "node:path";
import type { Client, Schedule, ScheduleRun } from "@quorate/client";
import { setDeadline } from "@quorate/foundation";
import { warnOfUnknownOptions } from "@quorate/foundation/options";
import { type Needs, platformProblem } from "@quorate/foundation/platform-problems";
import { setFakeTimer, systemClock } from "@quorate/foundation/system-clock";
import { decideFate } from "./directory/data-fate.ts";
import { deleteDataSync } from "./directory/deletion.ts";
import { atExit } from "./directory/process-exit.ts";
import { keepUnsaved, makeRandomDirectory, uselessDataCodes } from "./directory/temporary-directory.ts";
import { ProcessLeases, tagsMax } from "./holds/process-leases.ts";
import { ProcessRecord } from "./holds/process-record.ts";
import type { JoinOptions } from "./join-options.ts";
import { type JoinPlan, planJoin } from "./join-plan.ts";
import { MemberHandle } from "./member-handle.ts";
import type { ClusterStatus } from "./protocol/cluster-status.ts";
import { JoinError } from "./protocol/join-error.ts";
import type { Ready } from "./protocol/messages.ts";
import { findThreadFile } from "./thread-file.ts";

export type { JoinOptions } from "./join-options.ts";
export type { ClusterStatus, ReplicaStatus } from "./protocol/cluster-status.ts";
export type { JoinErrorCode } from "./protocol/join-error.ts";

/** A client of the member that runs in this process. Closing it also stops the member. */
export type JoinedCluster = Client & {
  /** Returns the health of the cluster, as this replica last saw it. The call needs no quorum. */
  status(): ClusterStatus;
  /**
   * Hands this replica's vote to another member, waits for its running work as `Client.close` does, and stops its member. A
   * temporary replica leaves the cluster. A replica with a `dataDir` stays a member unless `leave` is true. The handover may take 10
   * s for a replica that leaves, and 5 s for one that stays. While another voter is being replaced, a voter that the majority needs
   * releases its holds and then waits for that voter, until at most 90 s after the call. The replica is closed even if the call rejects.
   * @throws JoinError `handover` if the replica has left with its vote, so that the others may have no quorum. The last temporary
   * replica also throws that error if it could not archive its writes; it then keeps its directory.
   */
  close(options?: { readonly leave?: boolean }): Promise<void>;
  /** The URLs of the dashboard and of etcd's API. The list is empty without `clientPort`. */
  readonly urls: readonly string[];
};

/** Implements `join` of the package's root entry, which documents it. */
export async function joinCluster(options: JoinOptions): Promise<JoinedCluster> {
  // The member's thread takes Node's flags only from the environment.
  checkPlatform({ syncs: /--(?:experimental-)?permission\b/.test(process.env["NODE_OPTIONS"] ?? "") });
  const plan = planJoin(options);
  const directory = resolvePath(plan.server.dataDir ?? tmpdir());
  checkPlatform(
    plan.storage.kind === "none"
      ? { scopes: ["worker", "net"] }
      : { scopes: ["worker", "addon", "net"], directory },
  );
  try {
    return await start(plan);
  } catch (error) {
    const hasUselessData = error instanceof JoinError && uselessDataCodes.includes(error.code);
    if (plan.storage.kind !== "resumable" || !hasUselessData) throw error;
    // The next owner of the directory deletes such data. A new plan gives that owner a new name.
    return start(planJoin(options));
  }
}

function checkPlatform(needs: Needs): void {
  const problem = platformProblem(needs);
  if (problem !== null) throw new JoinError("bad-configuration", problem);
}

async function start(plan: JoinPlan): Promise<JoinedCluster> {
  const { server: settings, storage, reports } = plan;
  if (plan.start.signal?.aborted) throw abortedError(plan.start.signal);
  const threadFile = findThreadFile();
  const isClientOnly = storage.kind === "none";
  const isTemporary = storage.kind !== "disk";
  const randomDir = storage.kind === "random" ? makeRandomDirectory() : null;
  const dataDir = settings.dataDir ?? randomDir ?? "";
  const member = new MemberHandle(
    threadFile,
    { settings: { ...settings, dataDir }, storage, awaitsInit: plan.awaitsInit, prefix: plan.client.prefix },
    reports.log,
  );
  const handsOver = !isClientOnly && (settings.join ?? settings.archive) !== undefined;
  const leases = new ProcessLeases(randomInt(tagsMax));
  const record = new ProcessRecord(leases.tag);
  const cancelExit = atExit({
    begin() {
      if (!leases.hasUsed()) record.remove();
      if (handsOver) member.exit();
    },
    finish(timeoutMs) {
      const hasFinished = !handsOver || member.blockUntilEnded(timeoutMs);
      if (randomDir === null) return;
      const fate = decideFate({
        kind: "random",
        isUnarchived: !hasFinished && settings.archive !== undefined,
      });
      if (fate.action !== "keep-unsaved") return deleteDataSync(fate, randomDir);
      // A process warning would not be printed any more.
      const text = keepUnsaved(randomDir, "this replica exits, and its last writes may not be archived");
      writeSync(2, `quorate: ${text}\n`);
    },
  });
  const cleanUp = (): void => {
    cancelExit();
    // After a failed upload, the stop has already renamed the directory.
    if (randomDir !== null) deleteDataSync(decideFate({ kind: "random", isUnarchived: false }), randomDir);
  };
  const stopMember = async (): Promise<void> => {
    await member.stop();
    const { unsaved } = member;
    member.unsaved = null;
    if (unsaved !== null) member.handoverFailure = keepUnsaved(unsaved.dataDir, unsaved.message);
    cleanUp();
  };
  let client: Client;
  let ready: Ready;
  try {
    // The client's code loads while the member starts.
    [client, ready] = await Promise.all([createClient(member, plan, leases), untilReady(member, plan.start)]);
    await client.ready();
  } catch (error) {
    await member.giveUp();
    cleanUp();
    throw error;
  }
  const { urls, shareDir } = ready;
  if (shareDir !== null) await record.open(shareDir);
  const destroy = client.destroy.bind(client);
  const close = client.close.bind(client);
  const schedule = client.schedule.bind(client);
  void member.failed.then(async (error) => {
    destroy(error);
    await stopMember();
    systemClock.afterTask(() => (reports.onError ?? rethrow)(error));
  });
  let isLeaving: boolean | undefined;
  let isDestroyed = false;
  member.onStatus = () => reports.onStatus?.(member.status);
  return Object.assign(client, {
    urls,
    status: () => member.status,
    schedule(...args: Parameters<Client["schedule"]>): Schedule {
      const created = schedule(...args);
      member.noteSchedule({ schedule: created.name, status: "created", latenessMs: null });
      return created;
    },
    async close(closeOptions: { readonly leave?: boolean } = {}): Promise<void> {
      // `close` may be registered with `process.on`, which passes the signal's name.
      const given = typeof closeOptions === "object" && closeOptions !== null ? closeOptions : {};
      const { leave = false } = given;
      warnOfUnknownOptions<typeof closeOptions>("close", given, { leave: true });
      if ((closeOptions as unknown) === true)
        process.emitWarning("close ignores the argument true; to leave for good, pass { leave: true }", {
          code: "QUORATE_ARGUMENT",
        });
      if (typeof leave !== "boolean")
        throw new JoinError(
          "bad-configuration",
          "close takes { leave: true } or { leave: false }; nothing is closed",
        );
      isLeaving ??= leave;
      member.depart(leave);
      const wasDestroyed = isDestroyed;
      await close();
      // A job is awaiting this call. The client closes when that job has ended, and then stops the member.
      if (!isDestroyed) return;
      const { hasRunningWork } = await import("@quorate/client/embedded");
      // What the client could not release is left to the directory's next owner. The holds of running work expire.
      if (!wasDestroyed && leases.hasUsed() && !hasRunningWork(client)) record.markEnded();
      await stopMember();
      const { handoverFailure } = member;
      member.handoverFailure = null;
      // A member that returns with its data has only logged a warning.
      if (handoverFailure !== null && (isTemporary || leave))
        throw new JoinError("handover", handoverFailure);
      if (leave && !isLeaving && !isTemporary)
        throw new JoinError(
          "handover",
          "an earlier close() has stopped the replica, which is still a member; join again with the same dataDir, and then leave",
        );
    },
    destroy(cause?: Error): void {
      isDestroyed = true;
      destroy(cause);
      record.remove();
      void stopMember();
    },
  });
}

async function createClient(
  member: MemberHandle,
  { client: { options, mayCompact }, reports }: JoinPlan,
  leases: ProcessLeases,
): Promise<Client> {
  const { applyHoldNotice, createEmbeddedClient, isFailure, observe } = await import(
    "@quorate/client/embedded"
  );
  const { checkFunction } = await import("@quorate/etcd-client/arguments");
  const { coordination } = options;
  if (coordination?.onRun !== undefined) checkFunction("coordination.onRun", coordination.onRun);
  const onRun = (schedule: string, run: ScheduleRun): unknown => {
    const { status, attempt, startedAt, slot } = run;
    const isFirst = attempt === 1 && status !== "lost";
    const latenessMs = isFirst ? Math.max(0, startedAt.getTime() - slot.getTime()) : null;
    // Stored schedules are too many for a label each.
    member.noteSchedule({ schedule: run.handler ?? schedule, status, latenessMs });
    // A job's own failure is reported with its error.
    if (status !== "failed" && isFailure(run)) {
      const what =
        status === "lost"
          ? "was lost: its replica stopped, lost contact with the cluster, or blocked its event loop beyond ttlSeconds"
          : `was skipped: ${run.detail}`;
      member.log("warn", `the run of the schedule ${schedule} for ${slot.toISOString()} ${what}`, {
        event: "job-missed",
        schedule,
      });
    }
    return coordination?.onRun?.(schedule, run);
  };
  const client = createEmbeddedClient(
    member.channel,
    { ...options, coordination: { ...coordination, onRun } },
    () => (member.status.state === "unavailable" ? member.status.message : ""),
    { sparesIterators: mayCompact, nextLeaseId: (kind) => leases.next(kind) },
  );
  observe(client, {
    replacesWarnings: reports.log !== undefined,
    onUnhandled(text, stack) {
      // By default, Node prints the process warning to standard error.
      if (reports.log !== undefined || process.listenerCount("warning") === 0)
        member.log("error", text, {
          event: "job-failed",
          error: text,
          ...(stack !== undefined && { stack }),
        });
    },
    onCloseWaits: (text) => member.log("warn", text, { event: "close-waiting" }),
    onScheduleHealth: (schedule, isFailing) =>
      member.noteSchedule({ schedule, status: isFailing ? "failing" : "working", latenessMs: null }),
  });
  member.onHolds = (notice) => applyHoldNotice(client, notice);
  return client;
}

async function untilReady(
  member: MemberHandle,
  { signal, startTimeoutMs }: JoinPlan["start"],
): Promise<Ready> {
  const { promise, resolve, reject } = Promise.withResolvers<Ready>();
  const abort = (): void => reject(abortedError(signal));
  const late = (): void => {
    const why = member.lastWarning === "" ? "" : `: ${member.lastWarning}`;
    reject(
      new JoinError("timeout", `the member was not ready within startTimeoutMs, ${startTimeoutMs} ms${why}`),
    );
  };
  const cancelTimer =
    startTimeoutMs === undefined ? undefined : setDeadline(systemClock, late, startTimeoutMs);
  const cancelFake = startTimeoutMs === undefined ? null : setFakeTimer(late, startTimeoutMs);
  signal?.addEventListener("abort", abort);
  void member.ready.then(resolve);
  void member.failed.then(reject);
  try {
    return await promise;
  } finally {
    cancelTimer?.();
    cancelFake?.();
    signal?.removeEventListener("abort", abort);
  }
}

function abortedError(signal: AbortSignal | undefined): JoinError {
  return new JoinError("aborted", "the start of the member was aborted", { cause: signal?.reason });
}

function rethrow(error: Error): never {
  throw error;
}

/**
 * Embeds a member in a worker thread, where a busy application cannot delay its heartbeats, and connects a client to it.
 */

import { tmpdir } from "node:os";
import { resolve as resolvePath } from "node:path";
import type { Client, ScheduleRun } from "@quorate/client";
import { setDeadline } from "@quorate/foundation";
import { type Needs, platformProblem } from "@quorate/foundation/platform-problems";
import { setFakeTimer, systemClock } from "@quorate/foundation/system-clock";
import { uselessDataCodes } from "./directory/temporary-directory.ts";
import type { JoinOptions } from "./join-options.ts";
import { type JoinPlan, planJoin } from "./join-plan.ts";
import type { MemberHandle } from "./member-handle.ts";
import type { ClusterStatus } from "./protocol/cluster-status.ts";
import { JoinError } from "./protocol/join-error.ts";
import type { Ready } from "./protocol/messages.ts";
import { Replica } from "./replica.ts";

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
  const { reports } = plan;
  if (plan.start.signal?.aborted) throw abortedError(plan.start.signal);
  const replica = new Replica(plan);
  const { member } = replica;
  let connected: Connected;
  let ready: Ready;
  try {
    // The client's code loads while the member starts.
    [connected, ready] = await Promise.all([createClient(replica, plan), untilReady(member, plan.start)]);
    await connected.client.ready();
  } catch (error) {
    await replica.giveUp();
    throw error;
  }
  // This starts the member's counters at zero, so that rates include their first increment.
  replica.meter.report();
  const { urls, shareDir } = ready;
  if (shareDir !== null) await replica.record.open(shareDir);
  void member.failed.then(async (error) => {
    connected.abort(error);
    await replica.stop();
    systemClock.afterTask(() => (reports.onError ?? rethrow)(error));
  });
  member.onStatus = () => reports.onStatus?.(member.status);
  return Object.assign(connected.client, { urls, status: () => member.status });
}

/** The client of a replica, and the function that closes it when the member has failed. */
type Connected = { readonly client: Client; abort(cause: Error): void };

async function createClient(
  replica: Replica,
  { client: { options, mayCompact }, reports }: JoinPlan,
): Promise<Connected> {
  const { member, leases } = replica;
  const { abortClient, applyHoldNotice, createEmbeddedClient, isFailure, linkProcesses, observe } =
    await import("@quorate/client/embedded");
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
    { sparesIterators: mayCompact, nextLeaseId: (kind) => leases.next(kind), hooks: replica.hooks },
  );
  linkProcesses(client, member.pipes);
  observe(client, {
    meter: replica.meter,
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
  return { client, abort: (cause) => abortClient(client, cause) };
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

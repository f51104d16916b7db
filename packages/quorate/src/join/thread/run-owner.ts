/**
 * The part of `join`'s thread that only the owner of the data directory loads: the replica on a real server, and its log.
 */

import { rm } from "node:fs/promises";
import type { Socket } from "node:net";
import {
  completeSettings,
  EventLog,
  failureReasonOf,
  listenForInit,
  prepareDirectories,
  RecentLines,
  returnMemoryAtRest,
  saveCodeCache,
  standaloneToken,
  startEmbeddedServer,
} from "@quorate/daemon/embedded";
import type { Clock } from "@quorate/foundation";
import type { FailureReason } from "@quorate/foundation/log-events";
import { sharedTimers } from "@quorate/foundation/shared-timers";
import { systemClock } from "@quorate/foundation/system-clock";
import { clusterIdOf, memberLimitsDefault } from "@quorate/member";
import { makeNodeHost, readMemberIdentityOn, storedRoster } from "@quorate/member/node";
import { useJoinTerms } from "@quorate/member/terms";
import { defaultMemoryBudgetBytes, loggerFor, type ServerLog } from "@quorate/server";
import { DataPaths, NodeDisk, startWriteThread } from "@quorate/storage";
import type { CallRouter } from "../calls/call-router.ts";
import { removeAbandoned, removeSetAside, touchData } from "../directory/clean-up.ts";
import { decideFate } from "../directory/data-fate.ts";
import { leaveDirectory } from "../directory/deletion.ts";
import type { ResumableDirectory } from "../directory/resumable-directory.ts";
import type { SharedDirectory } from "../directory/shared-directory.ts";
import { RecordWatch } from "../holds/process-record.ts";
import { findRecordsOfFormat1 } from "../holds/record-migration.ts";
import type { LazyPipes } from "../pipes/lazy-pipes.ts";
import type { ReplicaStatus } from "../protocol/cluster-status.ts";
import type { FromThread, ThreadData } from "../protocol/messages.ts";
import type { Outbox } from "../protocol/outbox.ts";
import { newRunRecord, Replica, type ReplicaDeps } from "./replica.ts";
import { openTunnel, type Reports } from "./run-client.ts";

export type OwnerContext = ThreadData & {
  readonly outbox: Outbox<FromThread>;
  readonly router: CallRouter;
  readonly pipes: LazyPipes;
  readonly resumable: ResumableDirectory | null;
  /** Aborted just before `signal` if the process exits. */
  readonly exit: AbortSignal;
  /** Resolves when the application begins to close, to whether the member leaves for good. */
  readonly departure: Promise<boolean>;
  /** Aborted when the application needs the member no more. */
  readonly signal: AbortSignal;
  /** Where the application's reports go. */
  readonly reports: Reports;
  /** When `join` was called, in milliseconds since 1970. The process may become the owner much later. */
  readonly configuredAtMs: number;
};

const remindEveryMs = 1000;
const checkSchedulesEveryMs = 10_000;
const cleanUpEveryMs = 600_000;
const checkRoomEveryMs = 5000;

const events = new EventLog([]);
const recent = new RecentLines();
/** What the start last waited for. */
let lastWaitingLine = "";
const run = newRunRecord();
/** Why this replica may have the only copy of writes that belong in the archive. */
let uploadFailure: string | null = null;

/** Those of the latest member. */
let periodicTimers: Pick<Clock, "setTimer"> = systemClock;

/** Calls back about every `intervalMs`, for as long as the thread runs. */
function repeat(intervalMs: number, callback: () => void): void {
  periodicTimers.setTimer(() => {
    repeat(intervalMs, callback);
    callback();
  }, intervalMs);
}

/** Creates the directories. @throws Error that names the directory and the remedy */
export function prepare({ settings }: OwnerContext): Promise<void> {
  return prepareDirectories(settings.dataDir, settings.walDir ?? null, ["dataDir", "walDir"]);
}

export function reasonOf(error: unknown): FailureReason {
  return failureReasonOf(events.failureCause ?? error);
}

/** Runs the replica until the application stops it. Throws the error of a failed start or a failed member. */
export async function runOwner(context: OwnerContext, directory: SharedDirectory): Promise<void> {
  const { settings, resumable, outbox } = context;
  const { dataDir } = directory;
  startWriteThread();
  const warn = (message: string): void =>
    outbox.send({ kind: "log", level: "warn", message, fields: { event: "configuration-warning" } });
  const name = (await resumable?.adopt(settings.name, warn)) ?? settings.name;
  let failure: FailureReason | null = null;
  try {
    await runReplica({ ...context, settings: { ...settings, dataDir, name } }, directory);
  } catch (error) {
    failure = reasonOf(error);
    throw error;
  } finally {
    resumable?.noteEnd(failure);
    if (uploadFailure !== null) Atomics.store(context.ended, 1, 1);
    // A neighbor removes what is left.
    await settleData(context, directory, failure === null ? "close" : "failure").catch(() => undefined);
  }
}

/** The application's thread renames unsaved data, and deletes what is kept until the exit. */
async function settleData(
  { storage, resumable, exit, outbox }: OwnerContext,
  directory: SharedDirectory,
  ending: "close" | "failure",
): Promise<void> {
  const { dataDir } = directory;
  const { isResumed = false, isBorrowed = false, hasLeftCopy = false } = resumable ?? {};
  const contents = (await resumable?.contents()) ?? "data";
  const fate = decideFate({
    ...{ ...run, contents, isResumed, isBorrowed, hasLeftCopy },
    kind: "stop",
    directory: storage.kind === "resumable" || storage.kind === "random" ? storage.kind : "data-dir",
    ending: exit.aborted ? "exit" : ending,
    isUnarchived: uploadFailure !== null,
  });
  if (fate.action === "keep-unsaved") outbox.send({ kind: "unsaved", dataDir, message: uploadFailure ?? "" });
  const closedDir = await leaveDirectory(fate, new NodeDisk(), directory);
  if (closedDir !== null) outbox.send({ kind: "closed", dataDir, closedDir });
}

async function runReplica(context: OwnerContext, directory: SharedDirectory): Promise<void> {
  const { settings, storage, resumable, outbox, router, signal, prefix } = context;
  const isTemporary = storage.kind !== "disk";
  const { dataDir } = settings;
  useJoinTerms();
  const log = openLog(context);
  const write = loggerFor(log);
  await prepare(context);
  await checkDataDirectory(context);
  if (resumable?.isResumed === true)
    write(
      "data-resumed",
      "this replica resumes the data of an earlier process. To start empty, stop all replicas and delete their directories",
      { dataDir },
    );
  let isAvailable = false;
  let outage = "";
  const records = new RecordWatch(directory.folder, () => void replica.freeEnded());
  const replica: Replica = new Replica({
    ...{ name: settings.name, isTemporary, clock: systemClock, router, record: run },
    awaitsInit: context.awaitsInit,
    // Only a member can serve a client port.
    asClient: isTemporary && settings.listenClientUrls?.length === 0 ? "enough" : "full",
    start: (options) => startServer(context, log, options),
    async findEnded() {
      const earlier = resumable === null ? [] : await findRecordsOfFormat1(dataDir);
      return [...earlier, ...(await records.findEnded())].map((record) => ({
        ...record,
        forget: () => void rm(record.path, { recursive: true }).catch(() => undefined),
      }));
    },
    onReady(urls) {
      resumable?.noteReady();
      if (resumable?.isResumed === true) void removeSetAside(dataDir, "all");
      outbox.send({
        kind: "ready",
        urls,
        shareDir: storage.kind === "random" ? null : directory.folder,
      });
      // After the message has left, so that the application does not wait for this.
      setImmediate(saveCodeCache);
    },
    onStaying: () => outbox.send({ kind: "staying" }),
    onStatus(status) {
      const message = status.state === "unavailable" && status.members.some(isDown) ? status.message : "";
      if (message !== "" && message !== outage)
        write(run.wasReady ? "members-needed" : "join-waiting", message, {
          error: message,
          ...(resumable && { dataDir }),
        });
      outage = message;
      isAvailable = status.state !== "unavailable";
      outbox.send({ kind: "health", status });
    },
  });
  if (isTemporary) {
    void removeAbandoned(dataDir);
    if (resumable?.isResumed === true) void touchData(dataDir);
    setInterval(() => {
      void touchData(dataDir);
      void removeAbandoned(dataDir);
      if (isAvailable) void removeSetAside(dataDir, "old");
    }, cleanUpEveryMs);
    repeat(checkRoomEveryMs, () => {
      if (isAvailable) void removeSetAside(dataDir, "all-if-short");
    });
  }
  repeat(checkSchedulesEveryMs, () => void replica.checkSchedules(Date.now()));
  const port = URL.parse(settings.listenPeerUrls?.[0] ?? "")?.port ?? "";
  const peers = [settings.join ?? []].flat().map((peer) => (/:\d+$/.test(peer) ? peer : `${peer}:${port}`));
  const explainStart = (): string => (run.wasReady ? "" : lastWaitingLine);
  replica.serveCommands({ peers, folder: process.cwd(), prefix }, explainStart, (address) =>
    openTunnel(settings, address),
  );
  replica.links.onPipe = (socket, isLocal) => context.pipes.accept(socket, isLocal);
  const onGuest = (socket: Socket): void => replica.links.accept(socket, "guest");
  const error = await directory.listen(onGuest);
  // Without peers, a new owner serves at once, so the check cannot wait for a heartbeat. With them, it needs this process's port.
  const watchTimers = settings.join === undefined ? systemClock : sharedTimers;
  directory.watch(watchTimers, () => endAsReplaced(context), onGuest);
  if (error !== null && storage.kind !== "random")
    write("configuration-note", `other processes cannot share this member: ${error.message}`);
  if (settings.join === undefined) context.pipes.assume({ kind: "owner", peerAddress: "" });
  // Temporary replicas without an archive take no orders.
  const closeInit =
    isTemporary && (settings.archive ?? null) === null
      ? () => undefined
      : await listenForInit(completeSettings(settings), replica.init, (text) =>
          write("configuration-note", text),
        );
  context.reports.send = (report) => replica.report(report);
  void context.departure.then((isPermanent) => replica.depart(isPermanent));
  context.exit.addEventListener("abort", () => replica.exit());
  signal.addEventListener("abort", () => replica.stop());
  if (signal.aborted) return closeInit();
  const message = await replica.run().finally(closeInit);
  if (message !== null) outbox.send({ kind: "kept-vote", message });
}

/** Ends the thread at once. An orderly stop would serve beside the new owner, and write into its directory. */
function endAsReplaced({ settings, outbox }: OwnerContext): never {
  const message = `${settings.dataDir} was removed while this process was using it, and another process has started a new store there; restart this process, and keep the directory out of deploys and clean-ups`;
  outbox.send({ kind: "failed", reason: "data-missing", message });
  outbox.flush();
  process.exit();
}

function isDown({ state }: ReplicaStatus): boolean {
  return state === "stopped" || state === "unreachable";
}

async function startServer(
  { settings, resumable, prefix, configuredAtMs, pipes }: OwnerContext,
  log: ServerLog,
  options: Parameters<ReplicaDeps["start"]>[0],
): ReturnType<ReplicaDeps["start"]> {
  // The application needs most of the memory.
  const memoryBudgetBytes =
    settings.memoryBudgetBytes ||
    defaultMemoryBudgetBytes(1 / 4, settings.requestBytesMax ?? memberLimitsDefault.commandBytesMax);
  events.forgetServer();
  let noteRest: ((isResting: boolean) => void) | null = null;
  const server = await startEmbeddedServer(
    { ...settings, memoryBudgetBytes, ...(settings.join === undefined && { clusterToken: standaloneToken }) },
    {
      ...{ ...options, log, configuredAtMs, exitOnFailure: false, messageEvents: false },
      // Instances can neither wait nor be paged, so by default they get as much as in a server: 7/8 of half the memory.
      registryBytesMin: settings.memoryBudgetBytes ? 0 : (memoryBudgetBytes * 7) / 4,
      ...(options.replica && {
        replica: {
          ...options.replica,
          hasLeftCopy: resumable?.hasLeftCopy === true,
          onListening([peerAddress = ""]) {
            resumable?.noteOpening();
            pipes.assume({ kind: "owner", peerAddress });
          },
        },
      }),
      recentLog: () => recent.lines(),
      onEvent: (event) => {
        events.take(event);
        options.onEvent(event);
        const kind = event.source === "member" ? event.event.kind : null;
        if (kind === "rest-started" || kind === "rest-ended") noteRest?.(kind === "rest-started");
      },
      onMember(member) {
        events.name(() => member.members(), "another member");
        ({ periodicTimers } = member);
        resumable?.noteOpened();
        options.onMember(member);
      },
      onStoreEvent: (event) => events.take({ source: "store", event }),
    },
  );
  noteRest = returnMemoryAtRest(systemClock, periodicTimers);
  server.schedules.prefixes.add(prefix);
  events.watchAlarms(() => server.storeMember.store.alarms);
  return server;
}

function openLog({ settings, outbox }: OwnerContext): ServerLog {
  let lineCount = 0;
  const log: ServerLog = {
    write(level, message, fields = {}) {
      if (level === "debug") return;
      if (fields["event"] === "join-waiting") lastWaitingLine = message;
      if (fields["event"] === "archive-failed" && fields["lastCopy"] === true) uploadFailure = message;
      const head = {
        level,
        time: new Date().toISOString(),
        service: "quorate",
        node: settings.name,
        ...events.position,
      };
      lineCount++;
      recent.write(
        JSON.stringify({ ...head, ...fields, msg: message }, (_, value: unknown) =>
          typeof value === "bigint" ? String(value) : value,
        ),
      );
      outbox.send({ kind: "log", level, message, fields });
    },
  };
  events.open({
    write: loggerFor(log),
    forServer: log,
    isEnabled: (level) => level !== "debug",
    lineCount: () => lineCount,
    // The application owns the log's destination.
    reopen: () => undefined,
    drain: () => Promise.resolve(),
    flushNow: () => outbox.flush(),
  });
  repeat(remindEveryMs, () => events.remind());
  return log;
}

/** Replicas that each continued their own one-member cluster would all run every job. */
async function checkDataDirectory({ settings }: OwnerContext): Promise<void> {
  const { dataDir } = settings;
  const isStandalone = settings.join === undefined;
  const [host, { logDir }] = [makeNodeHost(), new DataPaths(settings)];
  // Damage is for the start to report or repair.
  const known = await readMemberIdentityOn(host.disk, logDir).catch(() => null);
  if (known === null || (known.clusterId === clusterIdOf(standaloneToken)) === isStandalone) return;
  // A snapshot that was restored as a single member has the cluster ID that the operator chose.
  const roster = isStandalone ? await storedRoster(host, logDir, known).catch(() => null) : null;
  if (roster?.isRestored && roster.autopilot === null && roster.list().length === 1) return;
  throw new Error(
    isStandalone
      ? `${dataDir} belongs to a member of a cluster; set peers, or choose another dataDir`
      : `${dataDir} was created by join() without peers, and would stay a cluster of its own; choose an empty dataDir, or keep the keys and the order of fencing tokens with "quorate snapshot save" and "quorate snapshot restore"`,
  );
}

/**
 * The program of an embedded member's thread. It runs a server until the application stops it, and starts it again
 * after damage, which a start repairs, and after its removal from the cluster.
 */

import { join } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import {
  EventLog,
  failureReasonOf,
  prepareDirectories,
  RecentLines,
  RemovalWatch,
  startEmbeddedServer,
  untilCurrent,
} from "@quorate/daemon/embedded";
import { errorMessage } from "@quorate/foundation";
import { clusterIdOf, memberLimitsDefault } from "@quorate/member";
import { makeNodeHost, readMemberIdentityOn } from "@quorate/member/node";
import { defaultMemoryBudgetBytes, loggerFor, type Server, type ServerLog } from "@quorate/server";
import { type FromThread, Outbox, type ThreadData, type ToThread } from "./messages.ts";
import { ThreadCalls } from "./thread-calls.ts";

/** Marks the data of a member that was started without peers. It is part of the stored format. */
const standaloneToken = "quorate-standalone";
const remindEveryMs = 1000;

if (parentPort === null) throw new Error("this file runs only as the thread of join()");
const { settings: given } = workerData as ThreadData;
// The application needs most of the memory.
const memoryBudgetBytes =
  given.memoryBudgetBytes ||
  defaultMemoryBudgetBytes(1 / 4, given.requestBytesMax ?? memberLimitsDefault.commandBytesMax);
const settings = { ...given, memoryBudgetBytes };
const isStandalone = settings.join === undefined;
const outbox = new Outbox<FromThread>(parentPort);
const calls = new ThreadCalls((response) => outbox.send(response));
const stopping = new AbortController();
const stopRequested = new Promise<null>((resolve) =>
  stopping.signal.addEventListener("abort", () => resolve(null)),
);
const events = new EventLog([]);
const recent = new RecentLines();
let lineCount = 0;

const log: ServerLog = {
  write(level, message, fields = {}) {
    if (level === "debug") return;
    lineCount++;
    const head = {
      level,
      time: new Date().toISOString(),
      service: "quorate",
      node: settings.name,
      ...events.position,
    };
    recent.write(
      JSON.stringify({ ...head, ...fields, msg: message }, (_, value: unknown) =>
        typeof value === "bigint" ? String(value) : value,
      ),
    );
    outbox.send({ kind: "log", level, message, fields });
  },
};

parentPort.on("message", (requests: readonly ToThread[]) => {
  for (const request of requests) {
    if (request.kind === "stop") stopping.abort();
    else calls.receive(request);
  }
});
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
setInterval(() => events.remind(), remindEveryMs);

try {
  await checkDataDirectory();
  while ((await runServer()) && !stopping.signal.aborted) events.forgetServer();
} catch (error) {
  const message = errorMessage(error);
  outbox.send({ kind: "failed", reason: failureReasonOf(events.failureCause ?? error), message });
}
outbox.flush();
// This ends only the thread.
process.exit();

/** Replicas that each continued their own one-member cluster would all run every job. */
async function checkDataDirectory(): Promise<void> {
  const { dataDir, walDir } = settings;
  await prepareDirectories(dataDir, walDir ?? null, ["dataDir", "walDir"]);
  // Damage is for the start to report or repair.
  const known = await readMemberIdentityOn(makeNodeHost().disk, walDir ?? join(dataDir, "log")).catch(
    () => null,
  );
  if (known === null || (known.clusterId === clusterIdOf(standaloneToken)) === isStandalone) return;
  throw new Error(
    isStandalone
      ? `${dataDir} belongs to a member of a cluster; set peers, or choose another dataDir`
      : `${dataDir} was created by join() without peers, and would stay a cluster of its own; choose an empty dataDir, and copy keys with "quorate export" if you need them`,
  );
}

/** Resolves to whether another start should follow. Throws the error of a failed start or a failed member. */
async function runServer(): Promise<boolean> {
  const { signal } = stopping;
  const removal = new RemovalWatch();
  let needsRepair = false;
  let server: Server;
  try {
    server = await startEmbeddedServer(
      isStandalone ? { ...settings, clusterToken: standaloneToken } : settings,
      {
        log,
        recentLog: () => recent.lines(),
        onEvent: (event) => {
          if (event.event.kind === "repair-needed") needsRepair = true;
          else if (event.event.kind === "repair-started") needsRepair = false;
          events.take(event);
          removal.take(event);
        },
        onStoreEvent: (event) => events.take({ source: "store", event }),
        exitOnFailure: false,
        signal,
      },
    );
  } catch (error) {
    if (signal.aborted || needsRepair) return true;
    throw error;
  }
  const { storeMember } = server;
  events.name(() => storeMember.member.members());
  events.watchAlarms(() => storeMember.store.alarms);
  removal.identify(storeMember.member.id);
  calls.open(server);
  const over = new AbortController();
  const ending = Promise.race([server.failed, removal.removed, stopRequested]);
  if ((await Promise.race([ending, untilCurrent(storeMember, over.signal)])) === undefined)
    outbox.send({ kind: "ready", urls: server.urls });
  const failure = await ending;
  over.abort();
  calls.close();
  // A failed member releases its files and ports even if its database takes no last commit.
  await (failure === null ? server.stop() : server.stop().catch(() => undefined));
  if (failure !== null && !needsRepair) throw failure;
  return true;
}

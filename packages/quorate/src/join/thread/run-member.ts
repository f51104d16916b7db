/**
 * The program of `join`'s thread. It is a guest of the data directory's owner until it can be the owner. Only then does it load the server.
 */

import { lstatSync } from "node:fs";
import { parentPort, workerData } from "node:worker_threads";
import { errorMessage, pause } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import type { CallLink, Note } from "../calls/call-link.ts";
import { CallRouter } from "../calls/call-router.ts";
import { Upstream } from "../calls/upstream.ts";
import { isPrivate, ResumableDirectory } from "../directory/resumable-directory.ts";
import { SharedDirectory } from "../directory/shared-directory.ts";
import { LazyPipes } from "../pipes/lazy-pipes.ts";
import { withoutMember } from "../protocol/cluster-status.ts";
import { JoinError } from "../protocol/join-error.ts";
import type { FromThread, ScheduleSample, ThreadData, ToThread } from "../protocol/messages.ts";
import { messagesOf, Outbox } from "../protocol/outbox.ts";
import type { OwnerContext } from "./run-owner.ts";

/** An owner has no socket at the start and at the end of its life. One in another network or on another machine never has one here. */
const unreachableMsMax = 30_000;
const retryMs = 20;
const pingEveryMs = 1000;
const silentPingsMax = 3;
const repeatFailureMs = 2000;
/** How long an exit waits for the last bytes of pipes. */
const pipesExitWaitMs = 200;

if (parentPort === null) throw new Error("this file runs only as the thread of join()");
const data = workerData as ThreadData;
const { name } = data.settings;
const outbox = new Outbox<FromThread>(parentPort);
const router = new CallRouter(systemClock);
const application = router.connect((response) => outbox.send(response));
const resumable = data.storage.kind === "resumable" ? new ResumableDirectory(data.storage.place) : null;
let directory = new SharedDirectory(data.settings.dataDir);
const exiting = new AbortController();
const stopping = new AbortController();
const departure = Promise.withResolvers<boolean>();
const pipes = new LazyPipes({
  send: (event) => outbox.send(event),
  connect: async () => (data.storage.kind === "none" ? null : directory.connect()),
  openTunnel: async (address) =>
    data.settings.join === undefined
      ? null
      : (await import("./run-client.ts")).openTunnel(data.settings, address),
});
stopping.signal.addEventListener("abort", () => pipes.stop());
const context: OwnerContext = {
  ...data,
  configuredAtMs: Date.now(),
  outbox,
  router,
  pipes,
  resumable,
  exit: exiting.signal,
  departure: departure.promise,
  signal: stopping.signal,
  reports: { send: () => undefined },
};
const failureTimers = new Map<string, NodeJS.Timeout>();
const loadOwner = () => import("./run-owner.ts");

parentPort.on("message", (batch: readonly unknown[]) => {
  for (const request of messagesOf(batch) as readonly ToThread[]) {
    // The replica must see a departure before the stop that follows it.
    if (request.kind === "stop") queueMicrotask(() => stopping.abort());
    else if (request.kind === "exit") exit();
    else if (request.kind === "give-up") {
      if (resumable?.isResumed === true) exit();
    } else if (request.kind === "depart") departure.resolve(request.isPermanent);
    else if (request.kind === "schedule") noteSample({ ...request.sample, prefix: data.prefix });
    else if (request.kind === "pipe") pipes.receive(request);
    else if (request.kind === "meter") context.reports.send({ meter: request.report });
    else application.receive(request);
  }
});

/** A failure is repeated, because the member that serves this process may change or restart. */
function noteSample(sample: ScheduleSample): void {
  const { schedule, status } = sample;
  context.reports.send({ sample });
  if (status !== "failing" && status !== "working") return;
  clearInterval(failureTimers.get(schedule));
  if (status === "working") failureTimers.delete(schedule);
  else
    failureTimers.set(
      schedule,
      setInterval(() => context.reports.send({ sample }), repeatFailureMs),
    );
}

process.on("exit", () => {
  Atomics.store(data.ended, 0, 1);
  Atomics.notify(data.ended, 0);
});

function exit(): void {
  application.close();
  queueMicrotask(() => {
    exiting.abort();
    stopping.abort();
  });
}

/** Runs until the application stops the member, and then ends the thread. */
export async function runMember(): Promise<void> {
  try {
    if (data.storage.kind === "none")
      await (await import("./run-client.ts")).runClient(
        context,
        router,
        outbox,
        stopping.signal,
        context.reports,
      );
    else {
      if (resumable === null && !directory.exists) await (await loadOwner()).prepare(context);
      if (await untilOwner()) await (await loadOwner()).runOwner(context, directory);
    }
  } catch (error) {
    outbox.send({
      kind: "failed",
      reason: error instanceof JoinError ? error.code : (await loadOwner()).reasonOf(error),
      message: errorMessage(error),
    });
  }
  await directory.release();
  await pipes.finish(exiting.signal.aborted ? pipesExitWaitMs : Number.POSITIVE_INFINITY);
  outbox.flush();
  // This ends only the thread.
  process.exit();
}

/** Resolves to false if the application has stopped the thread first. */
async function untilOwner(): Promise<boolean> {
  const { signal } = stopping;
  for (let servedAtMs = systemClock.now(); !signal.aborted; await pause(systemClock, retryMs, signal)) {
    if (await tryToOwn()) return true;
    if (await runAsGuest()) servedAtMs = systemClock.now();
    else if (systemClock.now() - servedAtMs > unreachableMsMax)
      throw inUse("a process that cannot be reached through the socket in its folder share");
  }
  return false;
}

async function tryToOwn(): Promise<boolean> {
  if (resumable === null) return directory.tryToOwn();
  await directory.release();
  directory = new SharedDirectory(resumable.choose());
  const inode = (): number | undefined => lstatSync(directory.dataDir, { throwIfNoEntry: false })?.ino;
  const chosen = inode();
  // Its owner may remove the directory meanwhile.
  const isSame = (): boolean => isPrivate(directory.dataDir) && inode() === chosen;
  try {
    if (!((await directory.tryToOwn()) && isSame())) return false;
    const path = resumable.pathForFirstSecret();
    if (path === null) return true;
    await directory.moveAway(path);
  } catch (error) {
    if (isSame()) throw error;
    return false;
  }
  return tryToOwn();
}

/** Uses the owner's member until one of the two processes stops. Resolves to whether the owner has responded. */
async function runAsGuest(): Promise<boolean> {
  const socket = await directory.connect();
  if (socket === null) return false;
  if (resumable?.mayShare() === false) {
    socket.destroy();
    return true;
  }
  let owner = null as string | null;
  let status = withoutMember("this replica is starting");
  const upstream: Upstream = new Upstream(socket, router, (note: Note) => {
    if (resumable !== null && owner === null && note.urls === undefined) {
      const message = `waiting for ${note.name}, which another process runs with the same options; a separate replica needs its own port`;
      outbox.send({ kind: "log", level: "info", message, fields: { event: "join-waiting" } });
    }
    const isFirst = owner === null;
    // A resumable directory belongs to one name, except for its random suffix.
    owner = resumable === null ? (note.name ?? owner) : name;
    if (owner !== name) return upstream.end();
    if (isFirst) pipes.assume({ kind: "guest" });
    if (note.status?.reason === "awaits-init" && note.status.message !== status.message)
      outbox.send({
        kind: "log",
        level: "warn",
        message: note.status.message,
        fields: { event: "join-waiting", reason: "awaits-init" },
      });
    status = note.status ?? status;
    outbox.send({ kind: "health", status });
    if (note.urls !== undefined) outbox.send({ kind: "ready", urls: note.urls, shareDir: directory.folder });
  });
  void upstream.ended.then(() => pipes.assume(null));
  context.reports.send = (report) => upstream.link.note(report);
  let ping: Note = {};
  void departure.promise.then((isLeaving) => {
    ping = { isClosing: true, isLeaving };
    if (!socket.destroyed) upstream.link.note(ping);
  });
  // That note is sent in a microtask, and must precede the end of the link.
  const leave = (): void => void setImmediate(() => upstream.link.finish());
  stopping.signal.addEventListener("abort", leave);
  if (stopping.signal.aborted) leave();
  const cancelPings = watchOwner(upstream.link, () => ping);
  await upstream.link.closed;
  cancelPings();
  stopping.signal.removeEventListener("abort", leave);
  // Different names show that separate members were meant.
  if (owner !== null && owner !== name) throw inUse(`the member ${owner}, and this one is ${name}`);
  if (owner !== null && !stopping.signal.aborted) {
    const moving = withoutMember("the member is moving to another process");
    outbox.send({ kind: "health", status: { ...moving, state: "degraded" } });
  }
  return owner !== null;
}

/** Reports an owner that is paused. It keeps its lock, so no other process can take over. Returns a function that stops this. */
function watchOwner(link: CallLink, ping: () => Note): () => void {
  let silentPings = 0;
  const timer = setInterval(() => {
    silentPings = link.hasHeard ? 0 : silentPings + 1;
    link.hasHeard = false;
    link.note(ping());
    if (silentPings !== silentPingsMax) return;
    const message = `the process that owns ${directory.dataDir} does not respond; resume it, or end it so that this one takes over`;
    outbox.send({ kind: "log", level: "warn", message, fields: { event: "members-needed" } });
    outbox.send({ kind: "health", status: withoutMember(message) });
  }, pingEveryMs);
  return () => clearInterval(timer);
}

function inUse(user: string): Error {
  return Object.assign(new Error(`${directory.dataDir} is in use by ${user}`), { code: "locked" });
}

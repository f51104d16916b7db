/**
 * Runs a member from its configuration to its shutdown.
 */

import { resolve } from "node:path";
import { readBoundedSync } from "@quorate/foundation/bounded-read";
import { type InitHandler, type LifeCycle, memberIdOf } from "@quorate/member";
import type { EarlyPorts } from "@quorate/rpc/early-ports";
import type { ServerSettings } from "@quorate/server";
import { startNodeServer } from "./assembly/node-server.ts";
import { watchClock } from "./clock-check.ts";
import type { Given } from "./config/assignment.ts";
import type { Environment } from "./config/environment.ts";
import { DaemonError } from "./daemon-error.ts";
import { failureReasonOf, withExitReason } from "./failure-reason.ts";
import { listenForInit, makeInitHandler } from "./init/init-listener.ts";
import { type AuditLog, openAuditLog } from "./log/audit-log.ts";
import { EventLog } from "./log/event-log.ts";
import { type Log, openLog } from "./log/log.ts";
import { RecentLines } from "./log/recent-lines.ts";
import { untilCurrent, untilPortsOpen } from "./readiness.ts";
import type { Server } from "./server.ts";
import { openServiceManager, type ServiceManager } from "./service-manager.ts";
import { hasData, prepareDirectories } from "./settings/data-directory.ts";
import { readSettings, type ServeSettings } from "./settings/settings.ts";
import { startFailure } from "./start-failure.ts";
import { type Ending, type SupervisorDeps, supervise } from "./supervisor.ts";
import type { OpenTracing } from "./tracing/tracing.ts";
import { waitAtMost } from "./wait-at-most.ts";

/** How often the service manager's start timeout is extended. */
const extendEveryMs = 10_000;
/** How often the log is checked for lasting problems that it should repeat. */
const remindEveryMs = 1000;

/** What the daemon needs from the process that runs it. */
export type DaemonHost = {
  /** Written to the first log line. */
  readonly versions: Readonly<Record<"quorate" | "etcd" | "commit" | "node" | "platform", string | null>>;
  /** Problems with how the process was started; they are logged as configuration warnings. */
  readonly warnings: readonly string[];
  /** The source of OpenTelemetry's and systemd's variables. */
  readonly environment: Environment;
  /** Client ports that the process has already opened. Default none. */
  readonly earlyPorts?: EarlyPorts;
  readonly isColoured: (stream: "stdout" | "stderr") => boolean;
  /** Shows a fatal error to the operator, wherever the log goes. */
  readonly printError: (line: string) => void;
  /** Called once, when the member has opened its data and before it replays its log. By then a start has loaded all its code. */
  readonly onLoaded?: () => void;
  /** Called whenever the member has become ready. */
  readonly onReady?: () => void;
  /** Registers a listener for requests to reopen files and reload keys. */
  readonly onReload: (listener: () => void) => void;
  /** Called once, as soon as the log is open. Resolves when the member should shut down. */
  readonly untilStopRequested: (log: Log) => Promise<null>;
};

/** How a run ended. An error has already been logged or printed. */
export type DaemonOutcome =
  { readonly kind: "stopped" } | { readonly kind: "start-failed" | "member-failed"; readonly error: Error };

/**
 * Runs a member until it is stopped, is removed from the cluster or fails, and then flushes the logs. The caller must exit the
 * process afterwards, because a start that was interrupted and a member that failed are not cleaned up.
 * @throws DaemonError if the configuration is invalid, or a directory or log file cannot be opened
 */
export async function runDaemon(given: Given, host: DaemonHost): Promise<DaemonOutcome> {
  const settings = readSettings(given, hasData, readBoundedSync, host.environment);
  const { server: serverSettings } = settings;
  await prepareDirectories(serverSettings.dataDir, serverSettings.walDir);
  const events = new EventLog(firstMembers(serverSettings));
  let tracing: OpenTracing | null = null;
  const recent = new RecentLines();
  const file = settings.log.targets.find((target) => target.kind === "file");
  if (file !== undefined) recent.recover(file.path, serverSettings.name);
  const log = openLog(settings.log, {
    copy: recent,
    node: serverSettings.name,
    position: () => events.position,
    trace: () => tracing?.ids() ?? {},
    isColoured: ({ kind }) => kind !== "file" && host.isColoured(kind),
  });
  events.open(log);
  // It also keeps the process alive between two servers, when no port is open.
  const reminders = setInterval(() => events.remind(), remindEveryMs);
  const audit = settings.audit === null ? null : openAuditLog(settings.audit, log);
  host.onReload(() => audit?.reopen());
  const stopRequested = host.untilStopRequested(log);
  logStart(log, settings, host);
  const manager = await openServiceManager(host.environment, log);
  events.onStatus = (text) => manager.status(text);
  tracing = await startTracing(settings, log);
  const init = makeInitHandler(serverSettings);
  const closeInit = await listenForInit(serverSettings, init, (text) =>
    log.write("configuration-note", text),
  );
  const deps = { host, settings, log, recent, audit, events, stopRequested, manager, tracing, init };
  const outcome = await runServers(deps).finally(() => {
    clearInterval(reminders);
    closeInit();
  });
  await Promise.all([log.drain(), audit?.drain()]);
  return outcome;
}

function logStart(log: Log, { server, notices }: ServeSettings, { versions, warnings }: DaemonHost): void {
  log.write("starting", "starting", {
    quorate: versions.quorate,
    etcd: versions.etcd,
    commit: versions.commit,
    nodeVersion: versions.node,
    platform: versions.platform,
    pid: process.pid,
    dataDir: resolve(server.dataDir),
    clientUrls: server.listenClientUrls,
    peerUrls: server.listenPeerUrls,
    initialCluster:
      server.join === undefined
        ? server.initialCluster.map(({ name, peerUrls }) => `${name}=${peerUrls.join(",")}`)
        : [],
    ...(server.join === undefined
      ? { clusterState: server.clusterState }
      : { join: server.join, expect: server.expect, bootstrapExpect: server.bootstrapExpect }),
    heartbeatMs: server.heartbeatMs,
    electionMs: [server.electionMinMs, server.electionMaxMs],
  });
  for (const { level, text } of notices)
    log.write(level === "warn" ? "configuration-warning" : "configuration-note", text);
  for (const warning of warnings) log.write("configuration-warning", warning);
}

/** Everything that is opened before the server starts. */
type RunDeps = {
  readonly host: DaemonHost;
  readonly settings: ServeSettings;
  readonly log: Log;
  readonly recent: RecentLines;
  readonly audit: AuditLog | null;
  readonly events: EventLog;
  readonly stopRequested: Promise<null>;
  readonly manager: ServiceManager;
  readonly tracing: OpenTracing | null;
  readonly init: InitHandler;
};

/** Runs the member under the supervisor, and reports how it has ended. */
async function runServers(deps: RunDeps): Promise<DaemonOutcome> {
  const { settings, log, events, tracing, stopRequested } = deps;
  const endClockCheck = settings.timeServer === null ? null : watchClock(settings.timeServer, log);
  const service = new Service(deps);
  const stopping = new AbortController();
  // A stop during a start needs no graceful shutdown: no request has been acknowledged yet.
  const interrupted = new Promise<null>((resolve) => {
    void stopRequested.then(() => {
      if (service.isStarting) resolve(null);
      stopping.abort();
    });
  });
  const result = await Promise.race([
    interrupted,
    supervise({ start: service.start, serve: service.serve, signal: stopping.signal }),
  ]);
  service.close();
  if (result === null) return { kind: "stopped" };
  if (result.kind === "failed") return reportFailedMember(deps, result.error);
  if (result.kind === "start-failed" && !service.isRejectedAsRemoved)
    return reportFailedStart(deps, result.error, events.failureCause);
  if (result.kind !== "stopped" && service.isStarting) service.logRemoval();
  endClockCheck?.();
  await waitAtMost(tracing?.close(), lastTracesMs);
  log.write("stopped", "stopped");
  return { kind: "stopped" };
}

/** Connects each server to the log, the service manager and the process. */
class Service {
  isStarting = false;
  /** A peer can reject a member before it runs. That ends the process like any other removal. */
  isRejectedAsRemoved = false;
  private readonly deps: RunDeps;
  private readonly extension: NodeJS.Timeout;
  private starting: Promise<Server> | null = null;
  private life: LifeCycle | null = null;
  private isLoaded = false;
  private isReady = false;

  constructor(deps: RunDeps) {
    const { host, events, manager } = deps;
    this.deps = deps;
    host.onReload(() => this.reload());
    this.extension = setInterval(() => {
      if (!this.isReady && !events.isWaiting) manager.extendStart(3 * extendEveryMs);
    }, extendEveryMs);
  }

  readonly start: SupervisorDeps["start"] = (options) => {
    const { host, settings, log, recent, audit, events, tracing, init } = this.deps;
    this.isStarting = true;
    this.isReady = false;
    events.forgetServer();
    this.starting = startNodeServer(
      settings.server,
      {
        signal: options.signal,
        init,
        // Flags are read when the process starts.
        configuredAtMs: performance.timeOrigin,
        onMember: (member) => {
          this.life = member.life;
          options.onMember(member);
        },
        ...(tracing === null ? {} : { tracing }),
        log: log.forServer,
        recentLog: () => recent.lines(),
        onEvent: (sourced) => {
          const { source, event } = sourced;
          if (source === "raft" && event.kind === "started" && !this.isLoaded) {
            this.isLoaded = true;
            host.onLoaded?.();
          }
          if (event.kind === "refused-by-peer" && event.cause === "removed") this.isRejectedAsRemoved = true;
          events.take(sourced);
        },
        messageEvents: false,
        onStoreEvent: (event) => events.take({ source: "store", event }),
        ...(audit === null ? {} : { onAudit: (record) => audit.write(record) }),
        exitOnFailure: false,
      },
      settings.consul,
      this.starting === null ? host.earlyPorts : null,
    );
    return this.starting;
  };

  readonly serve = async (server: Server, ending: Promise<Ending>): Promise<void> => {
    const { events, manager } = this.deps;
    const { storeMember } = server;
    const { member } = storeMember;
    this.isStarting = false;
    events.name(() => member.members());
    events.watchAlarms(() => storeMember.store.alarms);
    const over = new AbortController();
    const leaderKnown = member.isIsolated ? Promise.resolve() : events.leaderKnown;
    const current = leaderKnown
      .then(() => untilCurrent(storeMember, over.signal))
      .then(() => untilPortsOpen(server, over.signal));
    if ((await Promise.race([ending, current])) === undefined) this.reportReady(server);
    const { kind } = await ending;
    over.abort();
    if (kind === "restart") return;
    if (kind === "removed") this.logRemoval();
    this.close();
    events.stopReminding();
    manager.stopping();
  };

  logRemoval(): void {
    const { log, settings } = this.deps;
    const next =
      settings.server.join === undefined
        ? "To rejoin, it must be added again with an empty data directory"
        : "At its next start it joins with a new ID";
    const { reason, text } = this.life?.next() ?? {};
    log.write(
      "removed",
      `this member was removed from the cluster and is shutting down${reason === "replaced" ? `: ${text}` : `. ${next}`}`,
    );
  }

  close(): void {
    clearInterval(this.extension);
  }

  private reportReady({ storeMember: { member }, urls }: Server): void {
    const { host, log, manager } = this.deps;
    if (member.isIsolated)
      log.write(
        "isolated",
        "this member was isolated by an operator, and serves no clients until it is reinstated: quorate member reinstate",
      );
    else
      log.write("ready", "ready to serve client requests", {
        memberId: member.id.toString(16),
        clientUrls: urls,
      });
    manager.ready();
    this.isReady = true;
    host.onReady?.();
  }

  /** A member may need a new key to become ready, so a reload waits only for the start. A failed start is reported elsewhere. */
  private reload(): void {
    const notified = this.isReady ? this.deps.manager : null;
    notified?.reloading();
    void this.starting
      ?.then((started) => started.reloadEncryptionKeys())
      .then(
        () => notified?.ready(),
        () => undefined,
      );
  }
}

/** How long a shutdown waits for the last traces to be exported. */
const lastTracesMs = 2000;

/** Starts tracing if it is enabled. A failure is only logged, because the member can run without traces. */
async function startTracing({ tracing }: ServeSettings, log: Log): Promise<OpenTracing | null> {
  if (tracing === null) return null;
  try {
    const { openTracing } = await import("./tracing/tracing.ts");
    return await openTracing(tracing, (trouble) => {
      if (trouble === null) log.write("tracing-restored", "traces are being exported again");
      else
        log.write("tracing-failed", "traces cannot be sent: check --distributed-tracing-address", {
          error: trouble,
        });
    });
  } catch (error) {
    const { message } = error as Error;
    log.write("tracing-failed", `tracing is disabled: ${message}`, { error: message });
    return null;
  }
}

/** Makes sure that the error reaches standard error exactly once. */
function reportFailedMember({ host, log, settings }: RunDeps, error: Error): DaemonOutcome {
  const reason = failureReasonOf(error);
  const text = `the member failed: ${error.message}`;
  log.write("member-failed", text, { reason, error: error.message });
  if (!settings.log.targets.some(({ kind }) => kind === "stderr"))
    host.printError(withExitReason("member-failed", reason, text));
  return { kind: "member-failed", error };
}

/** Prints one line for the operator, and writes one to the log files. */
function reportFailedStart(
  { host, log, settings }: RunDeps,
  error: unknown,
  memberCause: unknown,
): DaemonOutcome {
  const failure = startFailure(error, settings.server, settings.consul);
  const reason = failureReasonOf(memberCause ?? error);
  const text = failure instanceof DaemonError ? failure.message : (failure.stack ?? failure.message);
  host.printError(withExitReason("start-failed", reason, text));
  if (settings.log.targets.some(({ kind }) => kind === "file"))
    log.write("start-failed", failure.message, { reason, error: failure.message });
  return { kind: "start-failed", error: failure };
}

/** The IDs of a new cluster's members derive from the token and their names. Other IDs are known once the member has started. */
function firstMembers({
  initialCluster,
  clusterToken,
}: ServerSettings): readonly { readonly id: number; readonly name: string }[] {
  return initialCluster.map(({ name }) => ({ id: memberIdOf(clusterToken, name), name }));
}

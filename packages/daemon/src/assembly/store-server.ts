/**
 * Assembles a member, the services of etcd's API and the listeners into a server. Every other feature is a plug-in.
 *
 * The listeners open first, so that a port in use is detected before anything is written, and so that health checks get a response
 * while the members of a new cluster wait for each other. Calls wait until the member has caught up with the leader or, without a
 * quorum, has replayed its own log.
 */

import type { Archiver } from "@quorate/archive";
import type { MemoryBudget } from "@quorate/budget";
import { pause } from "@quorate/foundation";
import { type MemberClock, throwIfAborted } from "@quorate/member";
import { Router, RpcCode, RpcError, type RpcSeams, RpcServer, rpcLimitsDefault } from "@quorate/rpc";
import {
  type BackupEvent,
  Backups,
  Callers,
  ConnectionDrain,
  clusterVersion,
  effectiveQuotaBytes,
  etcdError,
  Keyring,
  type Logger,
  loggerFor,
  logRpcEvents,
  MemberHealth,
  makeAdmissionCheck,
  OperatorService,
  outlivesIsolation,
  type PlugIn,
  registerServices,
  ServerCore,
  ServerHttp,
  type ServerLine,
  type ServerOptions,
  type ServerSettings,
  serverVersion,
  Teardown,
  toRpcError,
  untilRootExists,
} from "@quorate/server";
import type { EncryptionSettings, StoreMember } from "@quorate/store-member";
import { withRealPorts } from "./member-settings.ts";
import type { MemberWiring, ServerSeams } from "./server-seams.ts";

/** The allowance for a message's framing around a request's data, as in etcd. */
const messageOverheadBytes = 512 * 1024;
/** A member that hears from no leader waits for this many election timeouts, then serves stale reads. */
const electionsToWait = 10;
/** How often the log says that a member is still catching up. */
const catchUpLogEveryMs = 10_000;
const leaseLogAfterMs = 3000;
const leasePollMs = 20;

/** How long calls in progress may continue during a shutdown. */
const stopGraceMs = 5000;

/** A running server of the store. */
export type StoreServer = {
  readonly storeMember: StoreMember;
  readonly rpc: RpcServer;
  readonly budget: MemoryBudget;
  readonly peerScheme: "http" | "https";
  readonly callers: Callers;
  readonly keyring: Keyring | null;
  readonly flushArchive: () => void;
  /** Transfers leadership, gives calls time to finish, and stops everything. Call it once. */
  readonly stop: () => Promise<void>;
  /** Stops everything at once, after a failed start. Never rejects for a failure to clean up. */
  readonly abort: () => Promise<void>;
};

/**
 * Starts a server of the store with these plug-ins, and resolves when it serves clients.
 * @throws Error that names the input and the remedy; nothing is left running
 */
export async function assembleStoreServer(
  settings: ServerSettings,
  options: ServerOptions,
  seams: ServerSeams,
  budget: MemoryBudget,
  plugIns: readonly PlugIn[],
): Promise<StoreServer> {
  const { clock, wallNow, random, fillRandom } = seams;
  const router = new Router();
  const log = loggerFor(options.log);
  const emit = options.log === undefined ? () => undefined : logRpcEvents(options.log, () => clock.now());
  const health = new MemberHealth();
  const http = new ServerHttp(settings, seams, health, emit, plugIns, options.recentLog);
  const teardown = new Teardown();
  for (const plugIn of plugIns) teardown.add(() => plugIn.close?.());
  teardown.add(() => http.close());
  const rpc = await RpcServer.startOn(rpcSeams(seams), {
    urls: settings.listenClientUrls,
    httpUrls: settings.listenClientHttpUrls ?? [],
    metricsUrls: settings.listenMetricsUrls,
    earlyPorts: seams.earlyPorts ?? null,
    tls: settings.clientTls,
    router,
    http: (shared) => http.make(shared),
    refusal: new RpcError(RpcCode.unavailable, "etcdserver: server is starting"),
    limits: rpcLimits(settings),
    budget,
    toRpcError(error) {
      const status = toRpcError(error);
      // Clients give up on a corrupt cluster, but try another member when one has stopped.
      return status === etcdError("corruptCluster") && health.isStoppingForRepair
        ? etcdError("serverStopped")
        : status;
    },
    observer: http.calls,
    tracer: options.tracing?.calls ?? null,
    onEvent: emit,
  }).catch(async (error: unknown) => {
    await teardown.run();
    throw error;
  });
  const abort = async (): Promise<void> => {
    await rpc.stop(0, etcdError("serverStopped"));
    // The reason for the failed start matters more than a failure to clean up after it.
    await teardown.run().catch(() => undefined);
  };
  try {
    http.attach(rpc);
    const keyring = await openKeyring(settings, log, seams);
    teardown.add(() => keyring?.close());
    const advertiseClientUrls = withRealPorts(
      settings.advertiseClientUrls,
      settings.listenClientUrls,
      rpc.urls,
    );
    const archive =
      (settings.archive ?? null) === null ? undefined : await seams.openArchive?.(settings, log);
    const { storeMember, clusterId } = await seams.startMember(
      { ...settings, advertiseClientUrls },
      { ...memberWiring(settings, options, plugIns, { http, health, keyring }), memory: budget.shares },
      archive?.recovery,
    );
    teardown.add(() => storeMember.stop());
    const archiver = archive?.attach(storeMember, clusterId) ?? null;
    http.archive = archiver;
    health.archive = archiver;
    options.onMember?.(storeMember.member);
    keyring?.attach(storeMember);
    if (archiver !== null)
      await Promise.all([archiver.rejectSupersededRestore(), archiver.rejectPlainText()]);
    const core = new ServerCore({
      storeMember,
      settings,
      clock,
      wallNow,
      random,
      clusterId,
      fillRandom,
      passwords: seams.openPasswords(settings.auth.bcryptCost),
      auditSink: options.onAudit ?? null,
      plugInRules: plugIns.flatMap(({ accessRules = [] }) => accessRules),
      budget,
    });
    teardown.add(() => core.login.close());
    http.member.attach(storeMember, {
      memberId: storeMember.member.id,
      version: serverVersion,
      clusterVersion,
      quotaBytes: effectiveQuotaBytes(settings),
      initialCorruptCheck: settings.initialCorruptCheck,
    });
    for (const plugIn of plugIns) if (plugIn.start !== undefined) await plugIn.start(core, teardown);
    core.archive = archiver;
    archiver?.start(core.registrySection);
    teardown.add(() => archiver?.stop());
    registerServices(router, core, plugIns);
    await catchUp(storeMember, clock, electionsToWait * settings.electionMaxMs, log, options.signal);
    if (archiver !== null) await untilLeased(archiver, storeMember, { clock, log, health }, options);
    const { rootPassword } = settings;
    if (rootPassword !== undefined)
      await untilRootExists({ storeMember, login: core.login, clock, log }, rootPassword, options.signal);
    health.ports = core.access.ports;
    health.attach(storeMember, core.requestTimeoutMs);
    rpc.open(makeAdmissionCheck(core));
    core.login.prepare();
    const callers = new Callers(core, log);
    for (const plugIn of plugIns) plugIn.open?.(core, callers, http.metricSet);
    http.admitBy(
      callers,
      new OperatorService(
        storeMember.member,
        settings.peerTls !== null,
        (revision) => storeMember.sha256(revision),
        new ConnectionDrain(storeMember, rpc, clock),
        () => storeMember.store.encryption?.resealings ?? 0,
      ),
      core,
    );
    storeMember.member.subscribe(({ source, event }) => {
      if (source !== "member" || event.kind !== "isolated" || !event.on) return;
      // An event listener must not call the member.
      clock.defer(() => rpc.endStreams(etcdError("noLeader"), (path) => outlivesIsolation(core, path)));
    });
    const backups = startBackups(settings, core, seams, http, log);
    teardown.add(() => backups?.stop());
    const stop = async (): Promise<void> => {
      health.refusal = "the server is stopping";
      // Leadership moves first, so that the next leader can serve the disconnected clients immediately.
      const { member } = storeMember;
      await member.handover?.complete();
      if (member.isLeader) await member.stepDown({ force: true }).catch(() => undefined);
      http.endRecordings();
      await rpc.stop(stopGraceMs, etcdError("serverStopped"));
      await teardown.run();
    };
    const peerScheme = settings.peerTls === null ? "http" : "https";
    const flushArchive = (): void => archiver?.flush();
    return { storeMember, rpc, budget, peerScheme, callers, keyring, flushArchive, stop, abort };
  } catch (error) {
    await abort();
    throw error;
  }
}

/** Returns the seams of a listener. Null selects Node's. */
export function rpcSeams({ simulatedSockets: sockets, clock, wallNow }: ServerSeams): RpcSeams | null {
  if (sockets === null) return null;
  const defer = (callback: () => void): void => clock.defer(callback);
  const setTimer = (callback: () => void, delayMs: number) => clock.setTimer(callback, delayMs);
  return { sockets, clock: { now: () => clock.now(), wallNow, setTimer, defer, afterTask: defer } };
}

function memberWiring(
  settings: ServerSettings,
  { log, onEvent, messageEvents = true, onStoreEvent, tracing, signal }: ServerOptions,
  plugIns: readonly PlugIn[],
  { http, health, keyring }: { http: ServerHttp; health: MemberHealth; keyring: Keyring | null },
): MemberWiring {
  return {
    ...(tracing === undefined ? {} : { tracer: tracing.member }),
    onEvent: (event) => {
      health.note(event);
      http.member.note(event);
      for (const plugIn of plugIns) plugIn.onEvent?.(event);
      onEvent?.(event);
    },
    messageEvents,
    onStoreEvent: (event) => {
      http.member.store.noteEvent(event);
      onStoreEvent?.(event);
    },
    onWork: http.member.store.noteWork,
    signal,
    ...(keyring === null ? {} : { encryption: memberEncryption(settings, keyring, loggerFor(log)) }),
  };
}

function startBackups(
  { backups, name }: ServerSettings,
  { storeMember, registrySection }: ServerCore,
  { clock, wallNow, volumeOf, backupFiles: files }: ServerSeams,
  http: ServerHttp,
  log: Logger,
): Backups | null {
  if (backups === undefined || backups === null) return null;
  return new Backups(backups, {
    ...{ name, clock, wallNow, files },
    volume: () => volumeOf(backups.dir),
    usedBytes: () => storeMember.store.usedBytes(),
    read: (signal) => storeMember.snapshot(signal, "maintenance"),
    readRegistry: registrySection.read,
    onEvent(event) {
      http.backups.note(event);
      log(...lineOf(event));
    },
  });
}

function lineOf(event: BackupEvent): ServerLine {
  if (event.kind === "backup-made") {
    const { path, bytes, revision, keys, durationMs, removed } = event;
    return [
      "backup-saved",
      "saved a backup",
      { path, bytes, revision, keys, durationMs: Math.round(durationMs), removed },
    ];
  }
  const { dir, message, retryMs } = event;
  return ["backup-failed", `a backup failed: ${message}`, { dir, retryMs, error: message }];
}

async function openKeyring(
  { encryption }: ServerSettings,
  log: Logger,
  seams: ServerSeams,
): Promise<Keyring | null> {
  return encryption === undefined ? null : Keyring.open(encryption.source, log, seams);
}

function memberEncryption(
  { encryption }: ServerSettings,
  { cipher }: Keyring,
  log: Logger,
): EncryptionSettings {
  return {
    keys: cipher,
    prefixes: (encryption?.prefixes ?? []).map((prefix) => new TextEncoder().encode(prefix)),
    onNotice: (text) => log("encryption-blocked", text, { error: text }),
  };
}

/**
 * Resolves when the member may serve clients: see `Member.ready`.
 * @throws StoreError if it lacks an encryption key that the cluster uses; MemberError `aborted`, `timeout`
 */
async function catchUp(
  storeMember: StoreMember,
  clock: MemberClock,
  quorumWaitMs: number,
  log: Logger,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { member } = storeMember;
  const activity = (): string => (member.lead === 0 ? "waiting for a leader" : "catching up with the leader");
  const logProgress = (): void => {
    const { appliedIndex, commitIndex } = member;
    log("not-ready", `not serving clients yet: ${activity()}`, { appliedIndex, commitIndex });
    cancelProgress = clock.setTimer(logProgress, catchUpLogEveryMs);
  };
  let cancelProgress = clock.setTimer(logProgress, catchUpLogEveryMs);
  const { promise: aborted, resolve } = Promise.withResolvers<void>();
  const abort = (): void => resolve();
  signal?.addEventListener("abort", abort);
  const untilReady = async (): Promise<void> => {
    const hasLeader = await leaderKnown(storeMember, clock, quorumWaitMs);
    await storeMember.encryption.checkAgainstLeader();
    await member.ready({ quorumWaitMs: hasLeader ? quorumWaitMs : 0 });
  };
  try {
    if (signal?.aborted !== true) await Promise.race([untilReady(), aborted, member.failed]);
    throwIfAborted(signal, activity());
  } finally {
    cancelProgress();
    signal?.removeEventListener("abort", abort);
  }
}

/**
 * With automatic recovery, a cluster that has a leader serves only under a lease on its archive. A supervisor waits for readiness itself,
 * so under one, a member with wrong settings completes its start, and can report them in its status.
 * @throws MemberError `aborted`, `timeout`
 */
async function untilLeased(
  archiver: Archiver,
  { member }: StoreMember,
  { clock, log, health }: { clock: MemberClock; log: Logger; health: MemberHealth },
  { onMember, signal = new AbortController().signal }: ServerOptions,
): Promise<void> {
  let logAtMs = clock.now() + leaseLogAfterMs;
  const isSupervised = onMember !== undefined;
  const mustWait = (): boolean => (archiver.hasWrongSettings ? !isSupervised : member.lead !== 0);
  while (!archiver.isServing && mustWait() && member.isRunning) {
    health.noteLeaseWait();
    const { problem, settingsProblem } = archiver;
    const remedy =
      problem === null || settingsProblem !== null || member.isLeader
        ? ""
        : ". If only the running members have wrong settings, stop them, and this one takes over";
    const reason = `waiting for the lease on the archive: ${problem ?? "its first snapshot is being uploaded"}${remedy}`;
    throwIfAborted(signal, reason);
    if (clock.now() >= logAtMs) {
      log("join-waiting", reason, { error: reason });
      logAtMs += catchUpLogEveryMs;
    }
    await pause(clock, leasePollMs, signal);
  }
}

/** Resolves to true when a leader is known, and to false if none is known within the limit. */
async function leaderKnown({ member }: StoreMember, clock: MemberClock, limitMs: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const unsubscribe = member.subscribe(({ source, event }) => {
    if (source === "member" && event.kind === "leader-changed" && event.lead !== 0) resolve();
  });
  const cancel = clock.setTimer(resolve, limitMs);
  // An isolated member will not learn of a leader.
  if (member.lead === 0 && !member.isIsolated) await promise;
  cancel();
  unsubscribe();
  return member.lead !== 0;
}

function rpcLimits(settings: ServerSettings) {
  const messageBytesMax = settings.requestBytesMax + messageOverheadBytes;
  return {
    messageBytesMax,
    // Base64 encodes three bytes as four.
    gatewayBodyBytesMax: Math.ceil((messageBytesMax * 4) / 3) + messageOverheadBytes,
    streamsPerConnectionMax: Math.min(
      settings.concurrentStreamsMax,
      rpcLimitsDefault.streamsPerConnectionMax,
    ),
    keepaliveMinMs: settings.keepaliveMinMs,
    keepaliveIntervalMs: settings.keepaliveIntervalMs,
    keepaliveTimeoutMs: settings.keepaliveTimeoutMs,
  };
}

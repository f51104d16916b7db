/**
 * Parses the options of `join` into one part for each owner. No other code reads the options.
 */

import nodeCluster from "node:cluster";
import { hash, randomBytes } from "node:crypto";
import { hostname, tmpdir } from "node:os";
import { basename, resolve } from "node:path";
import type { ClientOptions } from "@quorate/client";
import { completePrefix, defaultPrefix } from "@quorate/coordination/key-layout";
import type { StartServerSettings } from "@quorate/daemon/embedded";
import { isLoopback, isLoopbackAddress } from "@quorate/foundation/loopback";
import type { ServerLog } from "@quorate/server";
import { readClusterSecrets } from "@quorate/transport/secrets";
import { toServerLog } from "./application-log.ts";
import { checkOptions, type JoinOptions, reject } from "./join-options.ts";
import type { Place, Storage } from "./protocol/messages.ts";

export type JoinPlan = {
  /** The member's settings. Only the storage `disk` has a `dataDir`. */
  readonly server: StartServerSettings & { readonly name: string };
  readonly storage: Storage;
  /** Whether the replica founds a cluster only on the order of `quorate init`, or before `server.bootstrapUntil`. */
  readonly awaitsInit: boolean;
  readonly client: {
    readonly options: Omit<ClientOptions, "endpoints">;
    /** Whether the client compacts the history that its primitives leave. */
    readonly mayCompact: boolean;
    /** The `coordination.prefix`, with its final slash. */
    readonly prefix: string;
  };
  /** What ends the wait for the member. */
  readonly start: Pick<JoinOptions, "signal" | "startTimeoutMs">;
  /** Where the member's log, failure and status go. */
  readonly reports: Pick<JoinOptions, "onError" | "onStatus"> & { readonly log: ServerLog | undefined };
};

/** The history that a member keeps by default. */
const keptRevisions = 10_000;

/** Throws JoinError `bad-configuration`. The client checks its own part. */
export function planJoin(options: JoinOptions): JoinPlan {
  checkOptions(options);
  const server = serverSettingsOf(options);
  const storage = storageOf(options, server);
  checkCredentials(server);
  const { signal, startTimeoutMs, log, onError, onStatus } = options;
  return {
    server: { ...server, ...loginOf(options, server), ...windowOf(options, server) },
    storage,
    awaitsInit: awaitsInit(options, server),
    client: clientPlanOf(options),
    start: { signal, startTimeoutMs },
    reports: { log: (log && toServerLog(log)) ?? undefined, onError, onStatus },
  };
}

/** Loopback is no protection from other users of the machine. A lone member locks its own port, unless others are meant to reach it. */
function checkCredentials(server: StartServerSettings): void {
  const { join, initialCluster = [], clusterState, listenPeerUrls = [], peerTls, peerSecret } = server;
  if (server.insecure === true || (peerSecret ?? peerTls?.caFile ?? null) !== null) return;
  const isLocal = [listenPeerUrls].flat().every((url) => isLoopback(URL.parse(url)?.hostname ?? ""));
  const isAlone = join === undefined && initialCluster.length <= 1 && clusterState !== "existing";
  if (isAlone && isLocal && !peerTls) return;
  const lack = peerTls ? "server.peerTls has no caFile, so it verifies nobody" : "secret is missing";
  reject(
    `${lack}: anybody who reaches a replica's port, such as another user of this machine, could read and change all data. Give all replicas and clientOnly scripts the same secret (create it with: openssl rand -hex 32), or server.peerTls with a caFile. To do without, set insecure: true. A running cluster gets its secret in two deploys: first beside insecure: true, then alone`,
  );
}

/**
 * Users are part of the store, so a new store has none. If other machines reach the client port, a new store needs a root password.
 * Replicas that can start empty at any time need it from the start, and also on loopback if their `credentials` show that a login is meant.
 */
function loginOf(
  options: JoinOptions,
  server: StartServerSettings,
): Pick<StartServerSettings, "rootPassword"> {
  if (typeof server.rootPassword === "string" && options.credentials === undefined)
    reject(
      'server.rootPassword makes a new store require a login, but credentials is missing; give credentials: { username: "root", password }, also to clientOnly scripts',
    );
  const admitsAnybody = server.insecure === true || server.anonymousClients === true;
  if (options.clientOnly === true || admitsAnybody || "rootPassword" in server) return {};
  const urls = [server.listenClientUrls ?? [], server.listenClientHttpUrls ?? []].flat();
  const isOpen = (url: string): boolean =>
    url.startsWith("http:") || (url.startsWith("https:") && (server.clientTls?.caFile ?? null) === null);
  const open = urls.filter(isOpen);
  const isExposed = open.some((url) => !isLoopback(URL.parse(url)?.hostname ?? ""));
  if (server.dataDir !== undefined || (server.archive ?? null) !== null)
    return isExposed ? { rootPassword: null } : {};
  if (isExposed || (open.length > 0 && options.credentials !== undefined))
    reject(
      `a store that starts empty has no users, so anybody who reaches ${open.join(", ")} could read and change all data. Set server.rootPassword, and log in with credentials; or replace clientPort with server.listenMetricsUrls. To do without a login, set anonymousClients: true`,
    );
  return {};
}

function storageOf(options: JoinOptions, server: StartServerSettings): Storage {
  if (options.clientOnly === true) return { kind: "none" };
  if (server.dataDir !== undefined) {
    if (options.temporary === true)
      reject("dataDir keeps the data, and temporary gives them up; leave one out");
    return { kind: "disk" };
  }
  if (server.join === undefined && nodeCluster.isWorker)
    reject(
      "this process is a worker of node:cluster or PM2, and each worker would get a store of its own, and run every singleton and schedule. Give all the same dataDir to share one",
    );
  if (server.join !== undefined && (server.archive ?? null) === null && options.temporary !== true)
    reject(
      "say where this replica's data live: give dataDir or archive to keep them, or temporary: true to accept an empty store after all replicas have stopped. A script needs clientOnly: true instead",
    );
  const place = placeOf(options, server);
  return place === null ? { kind: "random" } : { kind: "resumable", place };
}

/** An empty directory or archive may be a missing volume or a wrong URL. Only a lone `dataDir` is trusted to be new when empty, as in etcd. */
function awaitsInit({ bootstrap }: JoinOptions, { join, dataDir, archive }: StartServerSettings): boolean {
  if (bootstrap === "auto") return false;
  return dataDir === undefined ? (archive ?? null) !== null : join !== undefined;
}

/** Empty for a replica that founds no cluster, or needs no order anyway. */
function windowOf(
  options: JoinOptions,
  server: StartServerSettings,
): Pick<StartServerSettings, "bootstrapUntil"> {
  const { bootstrap } = options;
  const waits = awaitsInit(options, server) && (server.join === undefined || server.bootstrapExpect !== 0);
  return typeof bootstrap === "object" && waits ? { bootstrapUntil: bootstrap.until } : {};
}

function clientPlanOf(options: JoinOptions): JoinPlan["client"] {
  const { coordination, credentials, requestTimeoutMs, onEvent, name, server } = options;
  // The member compacts every five minutes, which under load is too late for a small quota.
  const mayCompact = server?.autoCompaction === undefined && credentials === undefined;
  const prefix = coordination?.prefix;
  return {
    options: {
      ...(credentials === undefined ? {} : { credentials }),
      ...(requestTimeoutMs === undefined ? {} : { requestTimeoutMs }),
      ...(onEvent === undefined ? {} : { onEvent }),
      coordination: {
        ...(name === undefined ? {} : { replica: name }),
        ...(mayCompact ? { keepRevisions: keptRevisions } : {}),
        ...coordination,
      },
    },
    mayCompact,
    // The client rejects an invalid prefix.
    prefix: typeof prefix === "string" ? completePrefix(prefix) : defaultPrefix,
  };
}

function serverSettingsOf(options: JoinOptions): JoinPlan["server"] {
  const { expect, dataDir, secret, port, zone, clientPort, clientHost = "127.0.0.1", server = {} } = options;
  const { recoverAfterMs, startTimeoutMs } = options;
  const times = { ...(recoverAfterMs && { recoverAfterMs }), ...(startTimeoutMs && { startTimeoutMs }) };
  const peers = readPeers(options);
  const hasTls = (server.peerTls ?? null) !== null;
  const insecure = (server.insecure ?? options.insecure) === true;
  // A port that admits anybody is opened no wider than the peers need.
  const isProtected = hasTls || (secret !== undefined && !insecure);
  const isLocal = peers === null || (!isProtected && peers.every(isLoopbackAddress));
  const { host = isLocal ? "127.0.0.1" : "0.0.0.0" } = options;
  const peerUrls = [urlOf(hasTls, host, port ?? (peers === null ? 0 : 2380))];
  const clientUrls =
    clientPort === undefined ? [] : [urlOf((server.clientTls ?? null) !== null, clientHost, clientPort)];
  const parts = [hostname(), port, dataDir === undefined ? randomBytes(3).toString("hex") : undefined];
  const ownName = peers === null ? "local" : parts.filter((part) => part !== undefined).join("-");
  return {
    ...(dataDir === undefined ? {} : { dataDir: resolve(dataDir) }),
    ...(peers === null ? {} : { join: peers, bootstrapExpect: expect ?? 0, zone: zone ?? "" }),
    ...(secret === undefined
      ? {}
      : { peerSecret: typeof secret === "string" ? secret.trim() : secret.map((one) => one.trim()) }),
    ...(options.archive === undefined ? {} : { archive: options.archive }),
    listenPeerUrls: peerUrls,
    advertisePeerUrls: peerUrls,
    listenClientUrls: clientUrls,
    autoCompaction: { mode: "revision", retention: keptRevisions, onQuota: true, followsData: true },
    promptLeaseExpiry: true,
    ...server,
    ...(insecure && { insecure }),
    ...((server.anonymousClients ?? options.anonymousClients) === true && { anonymousClients: true }),
    restWhenIdle:
      server.restWhenIdle ??
      (server.heartbeatMs ?? server.electionMinMs ?? server.electionMaxMs) === undefined,
    ...(peers !== null && { autopilot: { ...times, ...server.autopilot } }),
    name: server.name ?? options.name ?? ownName,
  };
}

/** Null for a temporary replica that has no fixed place in a deployment, and so nothing to resume. */
function placeOf(options: JoinOptions, settings: StartServerSettings): Place | null {
  const { join, listenPeerUrls = [], archive, walDir = null } = settings;
  if (join === undefined || walDir !== null || /:0+\/?$/.test(String(listenPeerUrls))) return null;
  const keyOf = (secret: string | undefined, urls: StartServerSettings): string =>
    JSON.stringify([
      [[join].flat().toSorted(), secret, settings.peerTls?.caFile],
      [
        settings.clusterToken,
        settings.joinClusterId?.toString(),
        typeof archive === "string" ? archive : archive?.url,
      ],
      [hostname(), urls.listenPeerUrls, urls.advertisePeerUrls, options.server?.name ?? options.name],
    ]);
  const [first, ...others] = readClusterSecrets(settings.peerSecret ?? []);
  // While a cluster gets its secret, a directory passes from the key without one to that of the next deploy, whose host may differ.
  const isSecuring = first !== undefined && settings.insecure === true;
  const next = isSecuring
    ? serverSettingsOf({ ...options, server: { ...options.server, insecure: false } })
    : settings;
  // One file may be both the server and its migration. The arguments may hold secrets, so only their hash is stored.
  const [, file = "", ...args] = process.argv;
  const program = basename(file) + (args.length === 0 ? "" : ` ${hash("sha256", JSON.stringify(args))}`);
  const folder = resolve(tmpdir());
  return {
    folder,
    key: keyOf(first, next),
    otherKeys: [
      ...others.map((one) => keyOf(one, next)),
      ...(isSecuring ? [keyOf(undefined, settings)] : []),
    ],
    program,
  };
}

function readPeers({ peers, expect, secret, clientOnly }: JoinOptions): readonly string[] | null {
  if (peers === undefined) {
    if (clientOnly === true)
      reject("clientOnly is set, but peers is missing; give the replicas' DNS name or addresses");
    // An unset environment variable must not turn every replica into a cluster of its own.
    if (expect !== undefined && expect > 1)
      reject(`expect is ${expect}, but peers is missing; give the replicas' DNS name or addresses`);
    if (expect === undefined && secret !== undefined)
      reject(
        "secret is set, but peers is missing; give the replicas' DNS name or addresses, or expect: 1 to run alone",
      );
    return null;
  }
  const list: readonly unknown[] =
    typeof peers === "string" ? peers.split(",") : Array.isArray(peers) ? peers : [];
  const names = list.map((name) => (typeof name === "string" ? name.trim() : ""));
  if (names.length === 0 || names.some((name) => name === "" || name.includes("/")))
    reject(
      `peers must be HOST or HOST:PORT without a scheme, such as "app.internal", not ${JSON.stringify(peers)}`,
    );
  for (const name of names) {
    const port = /^(?:[^:]+|\[.*\]):([^:]*)$/.exec(name)?.[1];
    if (port !== undefined && !(/^\d+$/.test(port) && Number(port) >= 1 && Number(port) <= 65_535))
      reject(`the port of ${JSON.stringify(name)} in peers must be an integer from 1 to 65535`);
  }
  return names;
}

function urlOf(isTls: boolean, host: string, port: number): string {
  return `${isTls ? "https" : "http"}://${host.includes(":") && !host.startsWith("[") ? `[${host}]` : host}:${port}`;
}

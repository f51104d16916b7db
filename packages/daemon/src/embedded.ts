/**
 * Starts a server inside another program, with the flags' defaults. This entry of the package does not load the logger.
 */

import { hostname } from "node:os";
import { describeMiswrittenOption } from "@quorate/foundation";
import { describeUnsetOption, warnOfUnknownOptions } from "@quorate/foundation/options";
import { namesToJoin, type PeerSpec, peerSpecs } from "@quorate/member";
import { loggerFor, type ServerOptions, type ServerSettings } from "@quorate/server";
import { anyPort } from "./assembly/member-settings.ts";
import { startNodeServer } from "./assembly/node-server.ts";
import { declaredNames } from "./assembly/setting-names.ts";
import { listenForInit, makeInitHandler } from "./init/init-listener.ts";
import type { Server } from "./server.ts";
import { defaultServerSettings } from "./settings/settings.ts";

export { peerAccess, peerAddress, standaloneToken } from "./assembly/member-settings.ts";
export { returnMemoryAtRest } from "./assembly/memory-return.ts";
export { saveCodeCache } from "./code-cache.ts";
export { failureReasonOf } from "./failure-reason.ts";
export { listenForInit } from "./init/init-listener.ts";
export { EventLog } from "./log/event-log.ts";
export { RecentLines } from "./log/recent-lines.ts";
export { untilCurrent } from "./readiness.ts";
export { prepareDirectories } from "./settings/data-directory.ts";
export { type Ending, supervise } from "./supervisor.ts";

/** The settings that `startServer` accepts. */
export type StartServerSettings = Partial<Omit<ServerSettings, "join">> & {
  /**
   * Names of the other nodes, as `HOST` or `HOST:PORT`; each stands for all its A, AAAA or SRV records. `name` then defaults to the
   * host name, and `advertisePeerUrls` to `listenPeerUrls`, which with `peerSecret` default to port 2380 on all interfaces.
   */
  readonly join?: string | readonly string[];
  /**
   * `host:port` of every member, this one included, by name, as for `startMember`. It stands for `initialCluster`, and this
   * member's entry is the default of `listenPeerUrls` and `advertisePeerUrls`.
   */
  readonly peers?: Readonly<Record<string, string>> | readonly Pick<PeerSpec, "name" | "addresses">[];
};

/** Implements `startServer` of the package's root entry, which documents it. */
export async function startEmbeddedServer(
  settings: StartServerSettings,
  options: ServerOptions,
): Promise<Server> {
  const complete = completeSettings(settings);
  const isAlone = complete.join === undefined && complete.initialCluster.length <= 1;
  const server = await (isAlone || options.init !== undefined
    ? startNodeServer(complete, options)
    : startWithInit(complete, options));
  if (settings.peers !== undefined) warnIfAlone(server, complete);
  return server;
}

/** Takes the orders of `quorate init` while the start lasts. */
async function startWithInit(settings: ServerSettings, options: ServerOptions): Promise<Server> {
  const init = makeInitHandler(settings);
  const close = await listenForInit(settings, init, (text) =>
    loggerFor(options.log)("configuration-note", text),
  );
  return startNodeServer(settings, { ...options, init }).finally(close);
}

/**
 * Completes settings; a cluster that is not named is this member alone. Unknown settings are dropped with a process warning.
 * @throws Error if `peers` is malformed, lacks this member or is given together with `initialCluster`
 */
export function completeSettings(all: StartServerSettings): ServerSettings {
  warnOfUnknownOptions<StartServerSettings>("startServer", all, {
    ...declaredNames,
    peers: true,
  });
  const unset = describeUnsetOption(all, [
    ...(["peers", "join", "initialCluster", "name", "clusterToken"] as const),
    ...(["dataDir", "walDir", "archive", "rootPassword", "peerSecret"] as const),
  ]);
  if (unset !== null) throw new Error(`the setting ${unset}`);
  const miswritten = describeMiswrittenOption(all);
  if (miswritten !== null) throw new Error(`the setting ${miswritten}`);
  const server = defaultServerSettings();
  const given: Partial<ServerSettings> = Object.fromEntries(
    Object.entries(all).filter(([name, value]) => Object.hasOwn(declaredNames, name) && value !== undefined),
  );
  for (const [setting, value] of Object.entries(given)) {
    if (Array.isArray(server[setting as keyof ServerSettings]) && !Array.isArray(value))
      throw new Error(`the setting ${setting} must be a list; put its value in brackets`);
  }
  const chosen = { ...fromPeers(all, given.name ?? server.name), ...given, ...fromJoin(all) };
  const name = chosen.name ?? server.name;
  const anyPortUrls = chosen.listenPeerUrls?.some((url) => anyPort.test(url)) ? chosen.listenPeerUrls : null;
  const advertisePeerUrls = chosen.advertisePeerUrls ?? anyPortUrls ?? server.advertisePeerUrls;
  return {
    ...server,
    dataDir: `${given.name ?? server.name}.etcd`,
    advertisePeerUrls,
    initialCluster: [{ name, peerUrls: advertisePeerUrls }],
    // Otherwise the member list would send clients to port 2379, where this member does not listen.
    advertiseClientUrls: chosen.listenClientUrls ?? server.advertiseClientUrls,
    ...chosen,
    auth: { ...server.auth, ...given.auth },
    registry: { checkNetworks: [], ...given.registry },
    ...(given.clientTls && { clientTls: { ...tlsDefaults, ...given.clientTls } }),
    ...(given.peerTls && { peerTls: { ...tlsDefaults, ...given.peerTls } }),
  };
}

/** The defaults of the TLS flags. */
const tlsDefaults = {
  ...{ caFile: null, clientCertAuth: false, crlFile: null, allowedCn: [], allowedHostnames: [] },
  ...{ minVersion: "TLSv1.2", maxVersion: "TLSv1.3", cipherSuites: [] },
} as const;

function fromJoin(given: StartServerSettings): Partial<ServerSettings> {
  if (given.join === undefined) return {};
  const join = namesToJoin(given.join);
  if (join === null) throw new Error('join must have the names of the other nodes, such as "peers.internal"');
  if (given.peers !== undefined || given.initialCluster !== undefined)
    throw new Error("join finds the members by itself; leave out peers and initialCluster");
  const {
    name = hostname(),
    listenPeerUrls = given.peerSecret === undefined
      ? defaultServerSettings().listenPeerUrls
      : ["http://0.0.0.0:2380"],
    advertisePeerUrls = listenPeerUrls,
  } = given;
  return { join, name, listenPeerUrls, advertisePeerUrls };
}

function fromPeers(
  { peers, initialCluster, peerTls = null }: StartServerSettings,
  name: string,
): Partial<ServerSettings> {
  if (peers === undefined) return {};
  if (initialCluster !== undefined)
    throw new Error("peers and initialCluster both list the members; give one of them");
  const scheme = peerTls === null ? "http" : "https";
  const owners = new Map<string, string>();
  const members = readPeers(peers).map((peer) => {
    if (peer.id !== undefined || peer.role === "learner")
      throw new Error(
        `peer "${peer.name}" has an id or a role, which a server takes from its cluster; give name and addresses only`,
      );
    const peerUrls = peer.addresses.map((address) =>
      address.includes("://") ? address : `${scheme}://${address}`,
    );
    for (const url of peerUrls) {
      if (peerTls === null && url.startsWith("https:"))
        throw new Error(
          `peer "${peer.name}" has the address ${url}, but without peerTls nothing is encrypted; set peerTls, or give host:port`,
        );
      const owner = owners.get(url) ?? peer.name;
      if (owner !== peer.name)
        throw new Error(
          `peers "${owner}" and "${peer.name}" have the same address, ${url}; give each its own`,
        );
      owners.set(url, owner);
    }
    return { name: peer.name, peerUrls };
  });
  const own = members.find((member) => member.name === name);
  if (own === undefined) {
    const names = members.map((member) => `"${member.name}"`).join(", ") || "nobody";
    throw new Error(
      `peers lists ${names}, but not this member, "${name}"; set name to one of them, or add it`,
    );
  }
  return {
    initialCluster: members,
    listenPeerUrls: own.peerUrls.slice(0, 1),
    advertisePeerUrls: own.peerUrls,
  };
}

/** For callers without a type checker. */
function readPeers(peers: NonNullable<StartServerSettings["peers"]>): readonly PeerSpec[] {
  const specs = typeof peers === "object" && peers !== null ? peerSpecs(peers) : null;
  if (specs?.every((peer) => typeof peer?.name === "string" && Array.isArray(peer.addresses))) return specs;
  throw new Error(
    `peers must give each member's address by its name, such as { a: "10.0.0.1:2380", b: "10.0.0.2:2380" }`,
  );
}

/**
 * `peers` applies only to the first start. Replicas that once ran alone remain one-member clusters, each of which grants every
 * lock, so this emits a process warning.
 */
function warnIfAlone({ storeMember }: Server, { initialCluster, dataDir }: ServerSettings): void {
  if (initialCluster.length === 1 || storeMember.member.members().length > 1) return;
  process.emitWarning(
    `peers lists ${initialCluster.length} members, but the data in ${dataDir} belong to a cluster of one, which this server continues to run alone. Keep the data of one member, and add the others to it with "quorate member add" and empty data directories`,
    { code: "QUORATE_CLUSTER_OF_ONE" },
  );
}

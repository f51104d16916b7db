/**
 * Derives a member's settings from its server's.
 */

import { randomBytes } from "node:crypto";
import { clusterIdOf, type FormingSettings } from "@quorate/member";
import {
  followOwnHost,
  type Host,
  isWildcard,
  lookUpMemberOn,
  readIntactIdentity,
  type TlsFiles,
  waitForOwnHost,
} from "@quorate/member/node";
import { settingName } from "@quorate/member/terms";
import {
  effectiveQuotaBytes,
  loggerFor,
  nodeInterfaceAddresses,
  passwordBytesMax,
  requestTimeoutMs,
  type ServerOptions,
  type ServerSettings,
  type TlsSettings,
} from "@quorate/server";
import { DataPaths } from "@quorate/storage";
import { readRestoredOn, type StartStoreSettings } from "@quorate/store-member/node";

/** How long a joining member tries to look up its ID. */
const lookUpMs = 60_000;
/** The allowance for a command's framing in an entry and in a peer message. */
const envelopeBytes = 64 * 1024;
/** The most that encryption adds to a command. */
const encryptionBytesMax = 16 * 1024;
/** The transport's default limit on the size of a message. */
const unitBytesDefault = 64 * 1024 * 1024;

/** Marks the data of a member of `join()` that was started without peers. It is part of the stored format. */
export const standaloneToken = "quorate-standalone";

/** The suffix of a URL whose port the system chooses. */
export const anyPort = /:0+\/?$/;

/** Called while a joining member waits for its peers. */
export type WaitListener = (reason: Error) => void;

/** The member's settings, except its identity. @throws Error that names the setting and the remedy */
export function memberSettings(settings: ServerSettings): StartStoreSettings {
  const { walDir, leaseReads, autoCompaction, corruptCheckMs, initialCorruptCheck } = settings;
  // What a request holds is a little longer when it is encrypted.
  const encryptionBytes = settings.encryption === undefined ? 0 : encryptionBytesMax;
  const commandBytesMax = settings.requestBytesMax + encryptionBytes;
  const unitBytes = 2 * commandBytesMax + envelopeBytes;
  return {
    ...peerAccess(settings),
    ...formingOf(settings),
    ...foundingOf(settings),
    name: settings.name,
    token: settings.clusterToken,
    dataDir: settings.dataDir,
    ...(walDir === null ? {} : { walDir }),
    listen: listenAddress(settings.listenPeerUrls),
    advertise: settings.advertisePeerUrls.map(peerAddress),
    clientUrls: settings.advertiseClientUrls,
    strictReconfig: settings.strictReconfigCheck,
    timing: {
      heartbeatMs: settings.heartbeatMs,
      electionMinMs: settings.electionMinMs,
      electionMaxMs: settings.electionMaxMs,
    },
    restWhenIdle: settings.restWhenIdle ?? false,
    limits: {
      commandBytesMax,
      ...(settings.scrubIntervalMs === undefined ? {} : { scrubIntervalMs: settings.scrubIntervalMs }),
      snapshotEntries: settings.snapshotEntries,
      catchUpEntries: settings.catchUpEntries,
      requestTimeoutMs: requestTimeoutMs(settings),
    },
    // The links' own bound is enough for all but very long commands.
    ...(unitBytes > unitBytesDefault ? { linkLimits: { unitBytesMax: unitBytes } } : {}),
    ...{ leaseReads, autoCompaction, corruptCheckMs, initialCorruptCheck },
    // For the store, 0 means no quota.
    quotaBytes: Math.max(0, effectiveQuotaBytes(settings)),
    compactHashCheck: true,
    autoRepair: settings.autoRepair ?? true,
    leaseCheckpointMs: settings.leaseCheckpointMs ?? 0,
    promptLeaseExpiry: settings.promptLeaseExpiry ?? false,
  };
}

/**
 * Replaces port 0 in the advertised URLs with the bound port: that of the identical listener URL, or else of the first one with
 * the same scheme and port 0.
 */
export function withRealPorts(
  advertised: readonly string[],
  listened: readonly string[],
  realUrls: readonly string[],
): readonly string[] {
  return advertised.map((url) => {
    if (!anyPort.test(url)) return url;
    const scheme = url.slice(0, url.indexOf(":") + 1);
    const isChosen = (other: string): boolean => other.startsWith(scheme) && anyPort.test(other);
    const at = listened.includes(url) ? listened.indexOf(url) : listened.findIndex(isChosen);
    return url.replace(anyPort, /:\d+$/.exec(realUrls[at] ?? "")?.[0] ?? ":0");
  });
}

/**
 * The IDs of this member and its cluster, and its peers. A member that joins for the first time looks up its ID in the running cluster.
 * @throws MemberError of the look-up
 */
export async function findIdentity(
  host: Host,
  settings: ServerSettings,
  onWaiting: WaitListener,
  signal: AbortSignal | undefined,
): Promise<Pick<StartStoreSettings, "id" | "clusterId" | "peers" | "join" | "origin">> {
  const { initialCluster, clusterToken } = settings;
  const restored = await readRestoredOn(host.disk, settings.dataDir);
  if (restored !== null) return restored;
  const peers = initialCluster.map(({ name, peerUrls }) => ({ name, addresses: peerUrls.map(peerAddress) }));
  // Only the log proves an earlier start: the other directories exist after any attempt.
  const known = await readIntactIdentity(host.disk, new DataPaths(settings).logDir);
  if (settings.join !== undefined)
    return { clusterId: known?.clusterId ?? settings.joinClusterId ?? clusterIdOf(clusterToken) };
  if (known !== null && known.clusterId !== clusterIdOf(clusterToken)) {
    // As in etcd, the token applies only to the first start. Afterwards the data directory lists the members.
    const { memberId: id, clusterId } = known;
    const self = { id, name: settings.name, addresses: settings.advertisePeerUrls.map(peerAddress) };
    return { id, clusterId, peers: [self], join: true };
  }
  if (settings.clusterState === "new") return { peers };
  if (known !== null) return { peers, join: true, id: known.memberId };
  const clusterId = settings.joinClusterId ?? clusterIdOf(clusterToken);
  const { id, members } = await lookUpMemberOn(host, {
    addresses: peers.flatMap(({ addresses }) => addresses),
    self: settings.advertisePeerUrls.map(peerAddress),
    clusterId,
    timeoutMs: lookUpMs,
    onWaiting,
    signal,
    ...peerAccess(settings),
  });
  return { id, clusterId, peers: members, join: true };
}

/** How this member authenticates to its peers. A standalone member has none, so by default it takes a secret that nobody knows. */
export function peerAccess({
  peerTls,
  peerSecret,
  insecure,
  clusterToken,
}: ServerSettings): Pick<StartStoreSettings, "tls" | "secret" | "insecure"> {
  if (clusterToken === standaloneToken && (peerTls ?? peerSecret ?? null) === null && insecure !== true)
    return { secret: randomBytes(32).toString("hex") };
  return {
    ...(insecure === true && { insecure }),
    ...(peerTls === null ? {} : { tls: peerFiles(peerTls) }),
    ...(peerSecret === undefined ? {} : { secret: peerSecret }),
  };
}

/** The peer port gives the same access as root, so a login is worth nothing without credentials for the peers. */
function foundingOf({
  rootPassword,
  peerSecret,
  peerTls,
  insecure,
  anonymousClients,
  clusterToken,
}: ServerSettings): Pick<FormingSettings, "foundsLocked" | "foundingRefusal"> {
  if (rootPassword === undefined) return {};
  if (rootPassword === "" || Buffer.byteLength(rootPassword ?? "") > passwordBytesMax)
    throw new Error(`rootPassword must have 1 to ${passwordBytesMax} bytes`);
  if (insecure === true) return { foundsLocked: rootPassword !== null };
  const foundsLocked = rootPassword !== null || anonymousClients !== true;
  const hasPeerCredentials =
    peerSecret !== undefined ||
    (peerTls === null ? clusterToken === standaloneToken : peerTls.caFile !== null);
  const missing = [
    ...(rootPassword === null && anonymousClients !== true
      ? [`a root password (${settingName("--root-password-file")})`]
      : []),
    ...(hasPeerCredentials
      ? []
      : [`a peer secret (${settingName("--peer-secret-file")}) or peer certificates`]),
  ];
  if (missing.length === 0) return { foundsLocked };
  return {
    foundsLocked,
    foundingRefusal: `this member has no data, and founds no cluster without ${missing.join(", nor without ")}. If this is the first start, create each with "openssl rand -hex 32" and restart the member, or pass ${settingName("--insecure")} to admit anybody who reaches its ports; if not, check the volumes`,
  };
}

function formingOf(settings: ServerSettings): FormingSettings & Pick<StartStoreSettings, "join"> {
  const {
    join: names,
    expect = 0,
    bootstrapExpect = 0,
    zone = "",
    leaderPriority = 0,
    autopilot = {},
  } = settings;
  if (expect !== 0 && bootstrapExpect !== 0 && expect !== bootstrapExpect)
    throw new Error(`expect is ${expect} and bootstrapExpect is ${bootstrapExpect}; give only one of them`);
  if (expect !== 0 && names === undefined)
    throw new Error("expect needs join with the names of the other nodes");
  if (!Number.isInteger(expect) || expect < 0 || expect > 9)
    throw new Error(`expect must be a whole number from 0 to 9, not ${JSON.stringify(expect)}`);
  return {
    ...(names === undefined ? {} : { join: names }),
    bootstrapExpect: bootstrapExpect || expect,
    ...(expect !== 0 && bootstrapExpect === 0 && { awaitsInit: true }),
    zone,
    leaderPriority,
    autopilot,
  };
}

/**
 * Replaces wildcard addresses in the advertised URLs of a self-forming server with the address at which its peers reach it. With the
 * returned options, the member restarts if that address changes.
 * @throws MemberError `aborted`, `timeout` while it waits for the names to join; TransportError `config`
 */
export async function withOwnHost(
  machine: Host,
  settings: ServerSettings,
  options: ServerOptions,
): Promise<[ServerSettings, ServerOptions]> {
  const { log, signal, onMember } = options;
  const { join: names, advertisePeerUrls, advertiseClientUrls } = settings;
  const wildcard = /(?<=:\/\/)(?:0\.0\.0\.0|\[::\])(?=:)/;
  if (
    names === undefined ||
    ![...advertisePeerUrls, ...advertiseClientUrls].some((url) => wildcard.test(url))
  )
    return [settings, options];
  const [, peerHost = "", port] = /^\[?(.*?)\]?:(\d+)$/.exec(peerAddress(advertisePeerUrls[0] ?? "")) ?? [];
  const search = { names, signal, wildcard: peerHost, port: Number(port) || 2380 };
  const host = isWildcard(peerHost)
    ? await waitForOwnHost(machine, {
        ...search,
        expect: formingOf(settings).bootstrapExpect ?? 0,
        logDir: new DataPaths(settings).logDir,
        onWaiting: (error) => loggerFor(log)("join-waiting", error, { error, reason: "peers-unknown" }),
      })
    : peerHost;
  const v4Url = advertiseClientUrls.find((url) => url.includes("//0.0.0.0:"));
  if (host.includes(":") && v4Url !== undefined)
    throw new Error(
      `this member's address is ${host}, but ${v4Url} is for IPv4; listen on [::], or advertise other client URLs`,
    );
  const replaced = (urls: readonly string[]): readonly string[] =>
    urls.map((url) => url.replace(wildcard, host.includes(":") ? `[${host}]` : host));
  const resolved = {
    ...settings,
    advertisePeerUrls: replaced(advertisePeerUrls),
    advertiseClientUrls: replaced(advertiseClientUrls),
  };
  // Only a supervisor passes `onMember`, and nothing else would start the member again.
  if (onMember === undefined || !isWildcard(peerHost)) return [resolved, options];
  const follow: typeof onMember = (member) => {
    onMember(member);
    void followOwnHost(machine, member, search, host, nodeInterfaceAddresses);
  };
  return [resolved, { ...options, onMember: follow }];
}

function listenAddress(urls: readonly string[]): string {
  const [first, ...others] = urls.map(peerAddress);
  if (first === undefined)
    throw new Error("listenPeerUrls is empty; give a URL on which to listen for peers");
  if (others.some((other) => other !== first)) {
    throw new Error(
      `a member listens for its peers on only one address, not on ${urls.join(", ")}; give one, or 0.0.0.0 for all`,
    );
  }
  return first;
}

/** `host:port` of a member's URL. */
export function peerAddress(url: string): string {
  const match = /^https?:\/\/([^/?#@]+:\d+)\/?$/.exec(url);
  if (match === null)
    throw new Error(`"${url}" is not a peer URL; give http://host:port or https://host:port`);
  return match[1] as string;
}

function peerFiles(tls: TlsSettings): TlsFiles {
  const { certFile, keyFile, clientCertFile = null, clientKeyFile = null, caFile, crlFile } = tls;
  // Self-signed certificates cannot be verified, so they need no CA.
  if (caFile === null && (tls.selfSigned ?? null) === null) {
    throw new Error("TLS between members needs a trusted CA file; set peerTls.caFile");
  }
  const listed = (names: readonly string[]): readonly string[] | null => (names.length === 0 ? null : names);
  return {
    ...{ certFile, keyFile, clientCertFile, clientKeyFile, caFile, crlFile },
    selfSigned: tls.selfSigned ?? null,
    allowedCommonNames: listed(tls.allowedCn),
    allowedHosts: listed(tls.allowedHostnames),
  };
}

/**
 * Builds a member's settings from the values of its flags, and checks the flags against each other.
 */

import { memoryBudgetBytesMin } from "@quorate/budget";
import type { ConsulSettings } from "@quorate/consul";
import { parseDurationMs } from "@quorate/foundation";
import { checkNetworks } from "@quorate/registry-server/address-policy";
import type { InitialMember, ServerSettings } from "@quorate/server";
import type { TimeServer } from "../clock-check.ts";
import type { Assignment, Assignments, Given, Notice } from "../config/assignment.ts";
import type { Environment } from "../config/environment.ts";
import { checkChoices, checkWriting, describe, FlagValues, parseSwitch } from "../config/flag-values.ts";
import { configError } from "../daemon-error.ts";
import type { TracingSettings } from "../tracing/tracing.ts";
import { readArchive } from "./archive-settings.ts";
import {
  type AuditTarget,
  type ReadFile,
  readAuditTarget,
  readAuth,
  readRootPassword,
} from "./auth-settings.ts";
import { readConsul } from "./consul-settings.ts";
import { dataDirOf } from "./data-directory.ts";
import { readEncryption } from "./encryption-settings.ts";
import { isJoining, readJoining, readPeerSecret, withJoinDefaults } from "./join-settings.ts";
import { type LogSettings, readLogSettings } from "./log-settings.ts";
import { readTiming } from "./timing-settings.ts";
import { readClientTls, readPeerTls } from "./tls-settings.ts";
import { readTracing } from "./tracing-settings.ts";
import { areSamePlaces, isHttps, isUnspecified, readMembers, readUrls } from "./urls.ts";

/** The default port of an SNTP server. */
const ntpPort = 123;

/** Everything that a start needs. */
export type ServeSettings = {
  readonly server: ServerSettings;
  readonly log: LogSettings;
  /** Consul's HTTP API and DNS; null if both are disabled. */
  readonly consul: ConsulSettings | null;
  /** Null if the audit log is disabled. */
  readonly audit: AuditTarget | null;
  /** Null if tracing is disabled. */
  readonly tracing: TracingSettings | null;
  /** Null if the clock check is disabled. */
  readonly timeServer: TimeServer | null;
  /** Messages to write once the log is open. */
  readonly notices: readonly Notice[];
};

/** Whether a directory holds a member's data, in which case the `--initial-…` flags no longer apply. */
export type HasData = (dataDir: string, walDir: string | null) => boolean;

type Addresses = Pick<
  ServerSettings,
  | "name"
  | "listenPeerUrls"
  | "advertisePeerUrls"
  | "listenClientUrls"
  | "advertiseClientUrls"
  | "listenClientHttpUrls"
  | "listenMetricsUrls"
>;

/** @throws DaemonError that names the flag, the problem and the remedy */
export function readSettings(
  given: Given,
  hasData: HasData,
  readFile: ReadFile,
  environment: Environment = {},
): ServeSettings {
  checkWriting(given.assignments);
  checkChoices(given.assignments);
  const values = new FlagValues(withJoinDefaults(given.assignments));
  const notices: Notice[] = [...given.notices, ...checkUnsupported(given.assignments)];
  const addresses = readAddresses(values, notices);
  const dataDir = dataDirOf(new FlagValues(given.assignments));
  if (dataDir === "") throw configError(`${values.shown("data-dir")}: the value must name a directory`);
  const walDir = values.text("wal-dir") || null;
  const joining = readJoining(values, addresses.listenPeerUrls);
  const initialCluster = readInitialCluster(values, addresses, hasData(dataDir, walDir));
  const server: ServerSettings = {
    ...values.options(),
    ...addresses,
    dataDir,
    walDir,
    ...readClusterId(values),
    initialCluster,
    ...joining,
    ...readPeerSecret(values, addresses.listenPeerUrls, readFile),
    ...readTiming(values),
    ...readMemoryBudget(values),
    ...readListenerOptions(values),
    clientTls: readClientTls(
      values,
      [
        ...addresses.listenClientUrls,
        ...(addresses.listenClientHttpUrls ?? []),
        ...readUrls(values, "listen-consul-urls"),
      ],
      notices,
    ),
    peerTls: readPeerTls(values, addresses.listenPeerUrls, notices),
    autoCompaction: withQuotaRule(readAutoCompaction(values), values),
    ...readGatedFeatures(values, notices),
    backups: readBackups(values),
    ...readArchive(values, readFile),
    auth: readAuth(values, readFile),
    ...readRootPassword(values, readFile),
    ...readRegistry(values),
    ...readEncryption(values),
  };
  if (server.rootPassword === null && !hasData(dataDir, walDir))
    notices.push({ level: "info", text: `${values.shown("root-password-file")}: the file does not exist` });
  return {
    server,
    log: readLogSettings(values),
    consul: readConsul(values, server.clientTls),
    audit: readAuditTarget(values),
    tracing: readTracing(values, environment),
    timeServer: readTimeServer(values),
    notices,
  };
}

/** Returns the settings of a server that was started without flags. Reads no file and no environment variable. */
export function defaultServerSettings(): ServerSettings {
  const noFile = (): never => {
    throw new Error("no flag names a file");
  };
  return readSettings({ assignments: new Map(), notices: [] }, () => false, noFile).server;
}

function readClusterId(values: FlagValues): Pick<ServerSettings, "joinClusterId"> {
  const text = values.text("initial-cluster-id");
  if (text === "") return {};
  if (!/^[0-9a-f]{1,16}$/i.test(text))
    return values.reject("initial-cluster-id", "a cluster ID in hex, as 'quorate member add' prints it");
  if (values.choice("initial-cluster-state") === "new" && !isJoining(values))
    throw configError(
      `${values.shown("initial-cluster-id")} needs --initial-cluster-state existing, or --join`,
    );
  return { joinClusterId: BigInt(`0x${text}`) };
}

/** Takes the units of Kubernetes (`256Mi`, `256M`), with or without a final B. */
function readMemoryBudget(values: FlagValues): Pick<ServerSettings, "memoryBudgetBytes"> {
  const text = values.text("memory-budget");
  if (text === "" || text === "0") return {};
  const [, number, prefix = "", binary] = /^(\d{1,15}(?:\.\d{1,9})?) ?(?:([kmgt])(i)?)?b?$/i.exec(text) ?? [];
  const power = prefix === "" ? 0 : "kmgt".indexOf(prefix.toLowerCase()) + 1;
  const bytes = Math.floor(Number(number) * (binary === undefined ? 1000 : 1024) ** power);
  if (!Number.isSafeInteger(bytes)) return values.reject("memory-budget", "a size, such as 256MiB or 2GiB");
  const requestBytesMax = values.number("max-request-bytes");
  const bytesMin = memoryBudgetBytesMin(requestBytesMax);
  if (bytes < bytesMin)
    throw configError(
      `${values.shown("memory-budget")} is too small for requests of ${requestBytesMax} bytes; give at least ${Math.ceil(bytesMin / 2 ** 20)}MiB, or lower --max-request-bytes`,
    );
  return { memoryBudgetBytes: bytes };
}

function readTimeServer(values: FlagValues): TimeServer | null {
  const text = values.text("clock-check-server");
  if (text === "") return null;
  const [, bracketed, plain, port = String(ntpPort)] =
    /^(?:\[([^\]]+)\]|([^:[\]/\s]+))(?::(\d{1,5}))?$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || Number(port) > 65_535 || Number(port) === 0)
    return values.reject("clock-check-server", "HOST or HOST:PORT, as in time.example.com");
  return { host, port: Number(port) };
}

function readAddresses(values: FlagValues, notices: Notice[]): Addresses {
  const name = values.text("name");
  if (name === "" || /[=,\s]/.test(name))
    throw configError(
      `${values.shown("name")}: the name must not be empty or contain "=", a comma or a space`,
    );
  if (values.has("listen-client-urls") && !values.has("advertise-client-urls")) {
    throw configError(
      `${values.shown("listen-client-urls")} also requires --advertise-client-urls, the URLs at which clients reach this member`,
    );
  }
  const httpUrls = readUrls(values, "listen-client-http-urls");
  const addresses = {
    name,
    listenPeerUrls: needed(values, "listen-peer-urls"),
    advertisePeerUrls: needed(values, "initial-advertise-peer-urls"),
    listenClientUrls: needed(values, "listen-client-urls"),
    advertiseClientUrls: needed(values, "advertise-client-urls"),
    ...(httpUrls.length === 0 ? {} : { listenClientHttpUrls: httpUrls }),
    listenMetricsUrls: readUrls(values, "listen-metrics-urls"),
  };
  checkPeerSchemes(values, addresses);
  for (const flag of ["initial-advertise-peer-urls", "advertise-client-urls"] as const) {
    if (isJoining(values) || !readUrls(values, flag).some(isUnspecified)) continue;
    notices.push({
      level: "warn",
      text: `${values.shown(flag)} is a wildcard address, which other machines cannot connect to; give an address of this machine`,
    });
  }
  return addresses;
}

function needed(values: FlagValues, name: Parameters<typeof readUrls>[1]): readonly string[] {
  const urls = readUrls(values, name);
  if (urls.length === 0) throw configError(`${values.shown(name)}: the value must name at least one URL`);
  return urls;
}

/** A member uses TLS with all of its peers or with none. */
function checkPeerSchemes(values: FlagValues, addresses: Addresses): void {
  if (addresses.listenPeerUrls.length > 1) {
    throw configError(
      `${values.shown("listen-peer-urls")}: a member listens for its peers on only one address; give one, or http://0.0.0.0:2380 for all interfaces`,
    );
  }
  const isTls = addresses.listenPeerUrls.some(isHttps);
  if (addresses.advertisePeerUrls.every((url) => isHttps(url) === isTls)) return;
  throw configError(
    `${values.shown("initial-advertise-peer-urls")} and ${values.shown("listen-peer-urls")}: both must be https://, or both http://`,
  );
}

function readInitialCluster(values: FlagValues, self: Addresses, hasData: boolean): readonly InitialMember[] {
  if (!values.has("initial-cluster") || values.text("initial-cluster") === "")
    return [{ name: self.name, peerUrls: self.advertisePeerUrls }];
  const members = readMembers(values, "initial-cluster");
  const own = members.find(({ name }) => name === self.name);
  // As in etcd, the initial cluster applies only to the first start. Afterwards the data directory lists the members.
  if (hasData) return own === undefined ? [{ name: self.name, peerUrls: self.advertisePeerUrls }] : members;
  if (own === undefined) {
    throw configError(
      `${values.shown("initial-cluster")} does not include this member, ${values.shown("name")}; add ${self.name}=${self.advertisePeerUrls[0]}, or correct the name`,
    );
  }
  if (!areSamePlaces(own.peerUrls, self.advertisePeerUrls)) {
    throw configError(
      `--initial-cluster has ${self.name}=${own.peerUrls.join(",")}, but ${values.shown("initial-advertise-peer-urls")}; make them the same`,
    );
  }
  const isTls = self.listenPeerUrls.some(isHttps);
  const stranger = members.find(({ peerUrls }) => peerUrls.some((url) => isHttps(url) !== isTls));
  if (stranger !== undefined) {
    throw configError(
      `--initial-cluster has ${stranger.name}=${stranger.peerUrls.join(",")}, but ${values.shown("listen-peer-urls")}: all members must use https://, or none`,
    );
  }
  return members;
}

function readListenerOptions(values: FlagValues) {
  const keepaliveTimeoutMs = timerMs(values.durationMs("grpc-keepalive-timeout"));
  return {
    // A ping without a timeout would detect nothing.
    keepaliveIntervalMs: keepaliveTimeoutMs === 0 ? 0 : timerMs(values.durationMs("grpc-keepalive-interval")),
    keepaliveTimeoutMs,
    corsOrigins: values.list("cors").filter((origin) => origin !== "none"),
    hostWhitelist: values.list("host-whitelist"),
  };
}

function readBackups(values: FlagValues): NonNullable<ServerSettings["backups"]> | null {
  const dir = values.text("backup-dir");
  if (dir === "") return null;
  const wanted = "a number of backups, a duration such as 720h, or both with a comma between";
  let keptCount = 0;
  let keptMs = 0;
  for (const text of values.list("backup-retention")) {
    const durationMs = parseDurationMs(text);
    if (/^[1-9]\d*$/.test(text) && keptCount === 0) keptCount = Number(text);
    else if (durationMs !== null && durationMs > 0 && keptMs === 0) keptMs = durationMs;
    else values.reject("backup-retention", wanted);
  }
  return { dir, intervalMs: timerMs(values.durationMs("backup-interval")), keptCount, keptMs };
}

/** Empty if the registry keeps its defaults. */
function readRegistry(values: FlagValues): Pick<ServerSettings, "registry"> {
  const networks = values.list("registry-check-networks");
  if (networks.length === 0) return {};
  try {
    checkNetworks(networks);
  } catch (error) {
    throw configError(`${values.shown("registry-check-networks")}: ${(error as Error).message}`);
  }
  return { registry: { checkNetworks: networks } };
}

/** Node's timers take 24 days at most, and fire at once beyond that. */
function timerMs(durationMs: number): number {
  return Math.min(durationMs, 2 ** 31 - 1);
}

const hourMs = 3_600_000;

/** An operator who has switched either flag off relies on the history. */
function withQuotaRule(
  compaction: ServerSettings["autoCompaction"],
  values: FlagValues,
): ServerSettings["autoCompaction"] {
  if (values.isOn("auto-compaction-on-quota")) return { ...compaction, onQuota: true };
  const isOff =
    values.has("auto-compaction-on-quota") ||
    (compaction.mode === "off" && values.has("auto-compaction-retention"));
  return isOff ? compaction : { ...compaction, nearQuota: true };
}

function readAutoCompaction(values: FlagValues): ServerSettings["autoCompaction"] {
  const text = values.text("auto-compaction-retention");
  const isNumber = /^\d+$/.test(text);
  if (text === "" || (isNumber && Number(text) === 0)) return { mode: "off" };
  if (values.choice("auto-compaction-mode") === "revision") {
    if (!isNumber)
      values.reject(
        "auto-compaction-retention",
        "a number of revisions, because --auto-compaction-mode is revision",
      );
    return { mode: "revision", retention: values.number("auto-compaction-retention") };
  }
  if (isNumber) return { mode: "periodic", retentionMs: Number(text) * hourMs };
  const retentionMs = values.durationMs("auto-compaction-retention");
  return retentionMs === 0 ? { mode: "off" } : { mode: "periodic", retentionMs };
}

const effectiveGates = ["InitialCorruptCheck", "LeaseCheckpoint", "AllAlpha"];
const ignoredGates = new Set([
  "AllBeta",
  "CompactHashCheck",
  "FastLeaseKeepAlive",
  "LeaseCheckpointPersist",
  "PriorityRequest",
  "SetMemberLocalAddr",
  "StopGRPCServiceOnDefrag",
  "TxnModeWriteWithSharedBuffer",
]);

/** The features that either a flag or one of etcd's feature gates enables. Both are alpha features in etcd. */
function readGatedFeatures(
  values: FlagValues,
  notices: Notice[],
): Pick<ServerSettings, "initialCorruptCheck" | "leaseCheckpointMs"> {
  const gates = readGates(values, notices);
  const isOpen = (gate: string): boolean => gates.get(gate) ?? gates.get("AllAlpha") ?? false;
  const hasCheckpoints = values.isOn("enable-lease-checkpoint") || isOpen("LeaseCheckpoint");
  const intervalMs = timerMs(values.durationMs("lease-checkpoint-interval"));
  if (!hasCheckpoints && values.has("lease-checkpoint-interval")) {
    const text = `${values.shown("lease-checkpoint-interval")} has no effect without --enable-lease-checkpoint`;
    notices.push({ level: "warn", text });
  }
  return {
    initialCorruptCheck: values.isOn("initial-corrupt-check") || isOpen("InitialCorruptCheck"),
    leaseCheckpointMs: hasCheckpoints ? intervalMs : 0,
  };
}

/** An unknown gate only gets a warning, because etcd adds gates with every release. @throws DaemonError for a malformed gate */
function readGates(values: FlagValues, notices: Notice[]): ReadonlyMap<string, boolean> {
  const gates = new Map<string, boolean>();
  for (const gate of values.list("feature-gates")) {
    const [, name = "", text = ""] = /^([\w.-]+)=([^=]*)/.exec(gate) ?? [];
    const isOn = parseSwitch(text);
    if (isOn === null) {
      throw configError(
        `${values.shown("feature-gates")}: "${gate}" must be NAME=true or NAME=false, as in InitialCorruptCheck=true`,
      );
    }
    gates.set(name, isOn);
  }
  const withoutEffect = [...gates.keys()].filter((name) => !effectiveGates.includes(name));
  const ignored = withoutEffect.filter((name) => ignoredGates.has(name));
  const unknown = withoutEffect.filter((name) => !ignoredGates.has(name));
  if (ignored.length > 0)
    notices.push({
      level: "info",
      text: `accepted for compatibility with etcd, but ignored: feature gates ${ignored.join(", ")}`,
    });
  if (unknown.length > 0)
    notices.push({
      level: "warn",
      text: `ignored unknown feature gates: ${unknown.join(", ")}; the gates with an effect are ${effectiveGates.join(", ")}`,
    });
  return gates;
}

/** Returns one notice that names the ignored flags. @throws DaemonError for the first rejected flag */
function checkUnsupported(assignments: Assignments): readonly Notice[] {
  const given = [...assignments.values()];
  const rejected = given.find((each) => each.flag.support === "rejected" && requestsSomething(each));
  if (rejected !== undefined) throw configError(`${describe(rejected)}: ${rejected.flag.help}`);
  const ignored = given.filter(({ flag }) => flag.support === "ignored").map(({ spelling }) => spelling);
  if (ignored.length === 0) return [];
  return [
    { level: "info", text: `accepted for compatibility with etcd, but ignored: ${ignored.join(", ")}` },
  ];
}

function requestsSomething({ flag, text }: Assignment): boolean {
  if (flag.kind === "switch") {
    const value = parseSwitch(text);
    return ![flag.default, ...flag.harmless].some((harmless) => parseSwitch(harmless) === value);
  }
  return text !== "" && text !== flag.default && !flag.harmless.includes(text);
}

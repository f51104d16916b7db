/**
 * The options of `join`, and the checks of their names and types.
 */

import type { ClientOptions } from "@quorate/client";
import type { StartServerSettings } from "@quorate/daemon/embedded";
import { describeMiswrittenOption, isoTimeRule, parseIsoTimeMs } from "@quorate/foundation";
import { describeUnknownOptions, describeUnsetOption, type OptionNames } from "@quorate/foundation/options";
import type { ServerLog } from "@quorate/server";
import { readClusterSecrets, secretLengthMin } from "@quorate/transport/secrets";
import { type LevelLog, logRule, toServerLog } from "./application-log.ts";
import type { ClusterStatus } from "./protocol/cluster-status.ts";
import { JoinError } from "./protocol/join-error.ts";

type GivenClientOptions = Pick<
  ClientOptions,
  "coordination" | "credentials" | "requestTimeoutMs" | "onEvent"
>;

/**
 * Options of `join`. Every replica can use the same ones. `peers`, `secret`, `dataDir`, `archive`, `name`, `host` and `port` may be left
 * out, but are rejected if they are named and undefined, as when an environment variable is unset.
 */
export type JoinOptions = {
  /**
   * Where the replicas are: `HOST` or `HOST:PORT`, as a list or separated by commas. A DNS name stands for all its A, AAAA or SRV
   * records. The list may include this replica. Default: none; this replica is a cluster of its own.
   */
  readonly peers?: string | readonly string[] | undefined;
  /**
   * How many replicas found the cluster and vote, from 1 to 9. Use 3 unless you have a reason. Further replicas do not vote, but
   * work the same for your code. A new value takes effect when all running replicas have it. Default: none; this replica only joins
   * a cluster that exists.
   */
  readonly expect?: number | undefined;
  /**
   * Who founds a cluster that keeps data. With `"manual"`, empty replicas that find no cluster wait until somebody runs
   * `npx quorate init` once. With `"auto"` they found one by themselves, so they also serve an empty store if all volumes are missing or
   * the archive's URL is wrong. `{ until: "2027-01-09T12:00:00Z" }` means `"auto"` until that time and `"manual"` afterwards, so it can
   * stay in your code. Write a fixed time, with `Z` or an offset; one that is more than two days ahead at the call means `"manual"`.
   * Temporary replicas, and a `dataDir` without `peers`, always found their own. Default: `"manual"`.
   */
  readonly bootstrap?:
    | "manual"
    | "auto"
    | {
        /** The time until which empty replicas found a cluster by themselves, as ISO text with `Z` or an offset. */
        readonly until: string;
      }
    | undefined;
  /**
   * The directory for this replica's data, with which it stays a member across restarts. Processes that name the same directory
   * share one member. A replica with `peers` needs this option, `archive` or `temporary`. Default: a temporary directory.
   */
  readonly dataDir?: string | undefined;
  /**
   * Accepts that the store starts empty once all replicas have stopped. `close()` takes such a replica out of the cluster and removes
   * its data. After a crash, it finds its data again if it restarts with the same options, host name and `TMPDIR`. Default: `false`.
   */
  readonly temporary?: boolean | undefined;
  /**
   * Where to keep a continuous backup: `s3://BUCKET/PREFIX`, a directory, or an object with the fields below. With `autoRecover`,
   * the data outlive even temporary replicas. See docs/archive.md. Default: no backup.
   */
  readonly archive?: StartServerSettings["archive"];
  /**
   * Makes this process send its calls through a replica, and never hold data or a vote. Use it for scripts, migrations and consoles.
   * The process opens no port and no directory, and ignores the options for those. Requires `peers`. Default: `false`.
   */
  readonly clientOnly?: boolean | undefined;
  /**
   * For temporary replicas: how long a majority of the voters must be gone before the other replicas continue without them. The
   * survivor with the most recent data continues; if there is no survivor, the store starts empty. While this option is unset, a
   * survivor must also have seen the voters' connections close. Setting any number, even 42,000, drops that condition: a silent
   * voter then counts as gone once DNS stops listing it. So set a number only if your DNS meets the assumptions in
   * docs/guarantees.md#assumptions. The minimum is 14,000. `Infinity` turns this recovery off, and so does an `archive`. Default:
   * unset, which waits 42,000.
   */
  readonly recoverAfterMs?: number | undefined;
  /**
   * A random text of at least 16 characters that authenticates and encrypts the links between replicas. With `peers`, you need a
   * secret, or `server.peerTls` with a `caFile`, even on one machine. To change the secret, give several, as an array or one per line;
   * see docs/security.md#rotating-secrets. Default: none.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * Lets anybody who reaches `port` or `clientPort`, including other users of this machine, read and change all data. Beside `secret`, replicas with
   * and without the secret are accepted, so that a running cluster can get one; see docs/security.md#the-cluster-secret. Default:
   * `false`.
   */
  readonly insecure?: boolean | undefined;
  /**
   * While authentication is off, lets anybody who reaches `clientPort` read and change all data. Without it, a replica that has
   * `server.rootPassword`, or a `clientHost` beyond loopback without client certificates, rejects anonymous callers, and its status is
   * `degraded`. `insecure` implies it. Default: `false`.
   */
  readonly anonymousClients?: boolean | undefined;
  /** The port to which the other replicas connect. Default: 2380, or a free port without `peers`. */
  readonly port?: number | undefined;
  /**
   * The address on which `port` is opened. Default: all IPv4 interfaces, but 127.0.0.1 without `peers`, or with `insecure` and only
   * loopback addresses in `peers`.
   */
  readonly host?: string | undefined;
  /**
   * This member's name, which must be unique in the cluster. The default name includes `port` if you set that option, and ends in a
   * random suffix for a temporary replica. Default: the host name, or `local` without `peers`.
   */
  readonly name?: string | undefined;
  /** This replica's failure domain, such as an availability zone. The cluster spreads its voters over the zones. Default: none. */
  readonly zone?: string | undefined;
  /**
   * A port that serves the dashboard, the metrics and etcd's API; 0 chooses a free one. `cluster.urls` has its URL. Requests from
   * web pages of other origins are rejected unless `server.corsOrigins` names them. Default: no such port.
   */
  readonly clientPort?: number | undefined;
  /**
   * The address on which `clientPort` is opened. Beyond loopback, it needs authentication (see `server.rootPassword`), client
   * certificates or `anonymousClients`. Default: 127.0.0.1.
   */
  readonly clientHost?: string | undefined;
  /**
   * Receives the member's log lines from the level `info` upwards. Pass `console`, a pino logger, or an object with `write(level,
   * message, fields)`. It also gets the errors of background work that would otherwise be process warnings. Default: standard error gets warnings, errors and what the start is waiting for.
   */
  readonly log?: ServerLog | LevelLog | undefined;
  /**
   * Called if the member fails after its start, for example on a disk error. The client is closed by then, and all its signals are
   * aborted. Default: an uncaught exception, so that a supervisor restarts the process.
   */
  readonly onError?: ((error: JoinError) => void) | undefined;
  /** Called after the start, whenever the result of `status()` changes. Default: none. */
  readonly onStatus?: ((status: ClusterStatus) => void) | undefined;
  /** Cancels the start. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long the start may wait for a majority, or for `quorate init`, before `join` rejects with `timeout`. Before they start a new
   * cluster, temporary replicas wait for addresses in `peers` that do not respond. A value below 90,000 shortens that wait too. Default:
   * no limit.
   */
  readonly startTimeoutMs?: number | undefined;
  /**
   * Further settings of the member, which override what the other options imply. The last column of docs/reference/configuration.md
   * has their names. Setting `autoCompaction` replaces the compaction of `join`; include `onQuota: true` to keep compacting when the
   * store is nearly full. Setting the heartbeat interval or an election timeout turns `restWhenIdle` off, unless you set that too.
   * Default: none.
   */
  readonly server?: Omit<StartServerSettings, "peers" | "join" | "dataDir"> | undefined;
} & GivenClientOptions;

const optionNames: OptionNames<JoinOptions> = {
  ...{
    peers: true,
    expect: true,
    bootstrap: true,
    dataDir: true,
    temporary: true,
    archive: true,
    clientOnly: true,
    recoverAfterMs: true,
    secret: true,
    insecure: true,
    anonymousClients: true,
    port: true,
    host: true,
    name: true,
    zone: true,
  },
  ...{
    clientPort: true,
    clientHost: true,
    log: true,
    onError: true,
    onStatus: true,
    signal: true,
    startTimeoutMs: true,
    server: true,
  },
  ...{ coordination: true, credentials: true, requestTimeoutMs: true, onEvent: true },
};

/** Throws JoinError `bad-configuration`. */
export function checkOptions(options: JoinOptions): void {
  checkNames(options);
  checkTypes(options);
  checkBootstrap(options);
  checkObjects(options);
  checkUnset(options);
  const miswritten = describeMiswrittenOption(options);
  if (miswritten !== null) reject(miswritten);
}

/** A warning is not enough: with a misspelled `peers`, every replica would run every job. */
function checkNames(options: JoinOptions): void {
  if (!isRecord(options))
    reject("join takes an object of options, such as { peers, expect, dataDir, secret }");
  if ("endpoints" in options && options.endpoints !== undefined)
    reject(
      "join embeds a member and has no option endpoints; for a separate cluster, call connect({ endpoints })",
    );
  const [unknown] = describeUnknownOptions(options, optionNames);
  if (unknown !== undefined) reject(`join has no option ${unknown}`);
}

function checkTypes(options: JoinOptions): void {
  if (options.zone !== undefined && typeof options.zone !== "string") reject("zone must be a string");
  const isList = Array.isArray(options.secret);
  for (const name of ["dataDir", "secret", "host", "name", "clientHost"] as const) {
    const value = name === "secret" && isList ? undefined : options[name];
    if (value !== undefined && (typeof value !== "string" || value === ""))
      reject(`${name} must be a string that is not empty`);
  }
  for (const name of ["clientOnly", "temporary", "insecure", "anonymousClients"] as const)
    if (options[name] !== undefined && typeof options[name] !== "boolean")
      reject(`${name} must be true or false`);
  const ranges = {
    recoverAfterMs: [14_000, 2 ** 31 - 1],
    expect: [1, 9],
    port: [0, 65_535],
    clientPort: [0, 65_535],
    startTimeoutMs: [1, 2 ** 31 - 1],
  } as const;
  for (const [name, [least, most]] of Object.entries(ranges)) {
    const value = options[name as keyof typeof ranges];
    const mayBeInfinite = name === "recoverAfterMs";
    if (mayBeInfinite && value === Number.POSITIVE_INFINITY) continue;
    if (value === undefined || (Number.isInteger(value) && value >= least && value <= most)) continue;
    reject(
      `${name} must be an integer from ${least} to ${most}${mayBeInfinite ? " or Infinity" : ""}, not ${typeof value === "string" ? `the string ${JSON.stringify(value)}` : value}`,
    );
  }
  const secrets: readonly unknown[] = [options.secret].flat();
  const isShort = (one: unknown): boolean => typeof one !== "string" || one.trim().length < secretLengthMin;
  if (options.secret !== undefined && (secrets.length === 0 || secrets.some(isShort)))
    reject(
      `${isList ? "each " : ""}secret must have at least ${secretLengthMin} characters. Create one with: openssl rand -hex 32`,
    );
  try {
    readClusterSecrets(options.secret ?? []);
  } catch (error) {
    reject((error as Error).message);
  }
}

/** The time is not compared with the clock here, because a replica with data must start whatever its clock shows. */
function checkBootstrap({ bootstrap = "manual" }: JoinOptions): void {
  if (bootstrap === "manual" || bootstrap === "auto") return;
  if (!isRecord(bootstrap) || Object.keys(bootstrap).join() !== "until")
    reject('bootstrap must be "manual", "auto" or { until }');
  if (parseIsoTimeMs(bootstrap.until) === null)
    reject(`bootstrap.until must be a string that has ${isoTimeRule}`);
}

function checkObjects(options: JoinOptions): void {
  const { log, signal, server } = options;
  if (log !== undefined && toServerLog(log) === null) reject(logRule);
  if (signal !== undefined && typeof signal?.addEventListener !== "function")
    reject("signal must be an AbortSignal, such as controller.signal");
  for (const name of ["onError", "onEvent", "onStatus"] as const)
    if (options[name] !== undefined && typeof options[name] !== "function")
      reject(`${name} must be a function`);
  for (const name of ["server", "coordination", "credentials"] as const)
    if (options[name] !== undefined && !isRecord(options[name])) reject(`${name} must be an object`);
  const passed = Object.entries(server ?? {}).map(([name, value]) => [`server.${name}`, value] as const);
  for (const [name, value] of [...passed, ["archive", options.archive] as const]) {
    try {
      structuredClone(value);
    } catch {
      reject(`${name} cannot be passed to the member's thread, which takes only data and no functions`);
    }
  }
}

function checkUnset(options: JoinOptions): void {
  const ofMember =
    options.clientOnly === true ? [] : (["dataDir", "archive", "name", "host", "port"] as const);
  const unset =
    describeUnsetOption(options, ["peers", "secret", ...ofMember]) ??
    describeUnsetOption(options.server ?? {}, ["name", "clusterToken", "walDir", "archive"], "server.");
  if (unset !== null) reject(unset);
}

function isRecord(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function reject(text: string): never {
  throw new JoinError("bad-configuration", text);
}

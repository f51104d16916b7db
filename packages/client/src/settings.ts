/**
 * Client options, their defaults and their validation.
 */

import type { Socket } from "node:net";
import { hostname } from "node:os";
import type { Clock } from "@quorate/foundation";
import { type OptionNames, warnOfUnknownOptions } from "@quorate/foundation/options";
import { checkFunction, checkInteger, checkText } from "./arguments.ts";
import type { Random } from "./backoff.ts";
import type { Connection } from "./calls/connection.ts";
import { conceal } from "./calls/token.ts";
import { ClientError } from "./client-error.ts";
import { completePrefix, defaultPrefix } from "./coordination/key-layout.ts";
import type { ScheduleRun } from "./coordination/schedule/schedule-state.ts";
import { type FormerClock, toClock } from "./former-clock.ts";

/** TLS certificates and server verification. Certificates and keys are PEM, as text or bytes. */
export type TlsOptions = {
  /** CA certificates to trust. Default: the system's. */
  readonly ca?: string | Uint8Array;
  /** The client's own certificate with its chain, and its key: for mutual TLS. */
  readonly certificate?: string | Uint8Array;
  readonly key?: string | Uint8Array;
  /** The name to verify in the server's certificate. Default: the endpoint's host. */
  readonly serverName?: string;
  /** Skips verification of the server's certificate, which permits man-in-the-middle attacks. Default false. */
  readonly isServerUnchecked?: boolean;
};

/** A user of the cluster. */
export type Credentials = { readonly username: string; readonly password: string };

/** A background event, for logs and metrics. */
export type ClientEvent =
  | { readonly type: "endpoint-failed"; readonly endpoint: string; readonly error: Error }
  | { readonly type: "endpoint-recovered"; readonly endpoint: string }
  | { readonly type: "watch-interrupted"; readonly error: Error }
  | { readonly type: "watch-resumed"; readonly endpoint: string; readonly watches: number }
  | { readonly type: "watch-parked"; readonly nextRevision: number }
  | { readonly type: "lease-lost"; readonly leaseId: bigint; readonly error: Error }
  | { readonly type: "lease-regranted"; readonly leaseId: bigint; readonly lostId: bigint }
  | { readonly type: "callback-failed"; readonly callback: string; readonly error: Error };

/** What a client's coordination primitives have in common. */
export type CoordinationOptions = {
  /** The start of all their keys, which separates applications that share a cluster; default `/quorate/`. */
  readonly prefix?: string;
  /** This process in the dashboard and in lists of holders and runs. Default: the host name and the process ID. */
  readonly replica?: string;
  /** How long a replica that has died keeps its roles, runs and permits; default 10. */
  readonly ttlSeconds?: number;
  /**
   * Makes this client compact the history of the whole store, for all its users, to about this many revisions. For clusters
   * that run without automatic compaction. Default: the client never compacts.
   */
  readonly keepRevisions?: number;
  /**
   * For metrics: called with a schedule's name for each attempt that has succeeded or failed on this replica, and for the lost
   * attempts and skipped slots that it records. So each is reported by one replica.
   */
  readonly onRun?: (schedule: string, run: ScheduleRun) => unknown;
};

/** Options of `connect`. */
export type ClientOptions = {
  /** URLs of members: `http://host:port`, `https://host:port`, `unix:///path`; a bare `host:port` is http. */
  readonly endpoints: readonly string[];
  /** Options for https; giving any makes bare endpoints https. */
  readonly tls?: TlsOptions;
  /** Authenticate as this user. */
  readonly credentials?: Credentials;
  /** Timeout for establishing a connection; default 5,000. */
  readonly dialTimeoutMs?: number;
  /** Timeout of a call, including retries and backoff; default 10,000, because etcd's own timeout is 7,000. */
  readonly requestTimeoutMs?: number;
  /** Idle time before a keepalive ping; default 10,000. etcd requires at least 5,000. */
  readonly keepaliveTimeMs?: number;
  /** Closes a connection whose ping gets no response within this time; default 5,000. */
  readonly keepaliveTimeoutMs?: number;
  /** Watches fail over from a member that has no leader; default true. */
  readonly watchRequiresLeader?: boolean;
  /** Limit of a watch's buffer in events; default 10,000. */
  readonly watchBufferEventsMax?: number;
  /** Limit of a watch's buffer in bytes of keys and values; default 16 MiB. */
  readonly watchBufferBytesMax?: number;
  /** Options of `singleton`, `schedule`, `semaphore`, `map`, `counter` and `rateLimit`. */
  readonly coordination?: CoordinationOptions;
  /** Receives background events. Errors that it throws are ignored. */
  readonly onEvent?: (event: ClientEvent) => void;
  /** Only schedules and rate limits read its wall clock. Default: the system clock. */
  readonly clock?: Clock | FormerClock;
  /** Default: `Math.random`. */
  readonly random?: Random;
  /** Creates the connection to an endpoint, for simulation. Default: gRPC. */
  readonly dial?: (url: string) => Connection;
};

/** The names of {@link ClientOptions}, used to detect misspelled options. */
export const clientOptionNames: OptionNames<ClientOptions> = {
  endpoints: true,
  tls: { ca: true, certificate: true, key: true, serverName: true, isServerUnchecked: true },
  credentials: { username: true, password: true },
  dialTimeoutMs: true,
  requestTimeoutMs: true,
  keepaliveTimeMs: true,
  keepaliveTimeoutMs: true,
  watchRequiresLeader: true,
  watchBufferEventsMax: true,
  watchBufferBytesMax: true,
  coordination: { prefix: true, replica: true, ttlSeconds: true, keepRevisions: true, onRun: true },
  onEvent: true,
  clock: true,
  random: true,
  dial: true,
};

/** An endpoint's address in the form that the gRPC library takes. */
export type EndpointAddress = {
  readonly url: string;
  readonly target: string;
  readonly isSecure: boolean;
  /** Runs on each new connection without TLS, before HTTP/2 begins. @internal */
  readonly prepare?: (socket: Socket) => Promise<void>;
};

/** Creates the connection to one endpoint. */
export type Dial = (address: EndpointAddress, settings: Settings) => Connection;

/** {@link ClientOptions} with defaults applied. */
export type Settings = {
  readonly addresses: readonly EndpointAddress[];
  readonly tls: TlsOptions | null;
  readonly credentials: Credentials | null;
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
  /** Whether the program has set `requestTimeoutMs`, which fake timers then end sooner. */
  readonly isRequestTimeoutChosen?: boolean;
  /** Whether compactions spare open iterators. Only for a store that also compacts by size, because an iterator may be abandoned. */
  readonly sparesIterators?: boolean;
  readonly keepaliveTimeMs: number;
  readonly keepaliveTimeoutMs: number;
  readonly watchRequiresLeader: boolean;
  readonly watchBufferEventsMax: number;
  readonly watchBufferBytesMax: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly dial: Dial;
  readonly coordination: Required<Omit<CoordinationOptions, "keepRevisions" | "onRun">> & {
    readonly onRun: CoordinationOptions["onRun"];
    readonly keepRevisions: number | null;
  };
  readonly hasEventListener: boolean;
  readonly emit: (event: ClientEvent) => void;
};

/** Fills in the defaults. Throws ClientError `invalid`. */
export function resolveSettings(options: ClientOptions, defaultDial: Dial): Settings {
  warnOfUnknownOptions("the client", options, clientOptionNames);
  if (!Array.isArray(options.endpoints) || options.endpoints.length === 0)
    throw invalid('no endpoints were given; pass a list, such as endpoints: ["127.0.0.1:2379"]');
  const { onEvent, dial } = options;
  const settings: Settings = {
    addresses: options.endpoints.map((url: string) =>
      // The command line dials these itself.
      dial !== undefined && url.startsWith("replica://")
        ? { url, target: url, isSecure: false }
        : parseEndpoint(url, options.tls !== undefined),
    ),
    tls: options.tls ?? null,
    credentials: options.credentials ?? null,
    dialTimeoutMs: positive("dialTimeoutMs", options.dialTimeoutMs ?? 5_000),
    requestTimeoutMs: positive("requestTimeoutMs", options.requestTimeoutMs ?? 10_000),
    isRequestTimeoutChosen: options.requestTimeoutMs !== undefined,
    keepaliveTimeMs: positive("keepaliveTimeMs", options.keepaliveTimeMs ?? 10_000),
    keepaliveTimeoutMs: positive("keepaliveTimeoutMs", options.keepaliveTimeoutMs ?? 5_000),
    watchRequiresLeader: options.watchRequiresLeader ?? true,
    watchBufferEventsMax: positive("watchBufferEventsMax", options.watchBufferEventsMax ?? 10_000),
    watchBufferBytesMax: positive("watchBufferBytesMax", options.watchBufferBytesMax ?? 16 * 1024 * 1024),
    clock: toClock(options.clock),
    random: options.random ?? Math.random,
    dial: dial === undefined ? defaultDial : ({ url }) => dial(url),
    coordination: resolveCoordination(options.coordination ?? {}),
    hasEventListener: onEvent !== undefined,
    emit(event) {
      try {
        onEvent?.(event);
      } catch {
        // A listener's trouble is not the client's.
      }
    },
  };
  conceal(settings, "credentials", "tls");
  return settings;
}

function resolveCoordination(options: CoordinationOptions): Settings["coordination"] {
  const {
    prefix = defaultPrefix,
    replica = `${hostname()}:${process.pid}`,
    ttlSeconds = 10,
    keepRevisions,
    onRun,
  } = options;
  if (onRun !== undefined) checkFunction("coordination.onRun", onRun);
  checkText("coordination.prefix", prefix, 200);
  return {
    prefix: completePrefix(prefix),
    replica: checkText("coordination.replica", replica, 300),
    ttlSeconds: checkInteger("coordination.ttlSeconds", ttlSeconds, 1, 86_400),
    keepRevisions:
      keepRevisions === undefined ? null : checkInteger("coordination.keepRevisions", keepRevisions, 100),
    onRun,
  };
}

function invalid(text: string): ClientError {
  return new ClientError("invalid", text);
}

function positive(name: string, value: number): number {
  if (!(value > 0)) throw invalid(`${name} must be above zero, not ${value}`);
  return value;
}

/** Parses an endpoint. Throws ClientError `invalid`. */
export function parseEndpoint(text: string, isSecureByDefault: boolean): EndpointAddress {
  if (text.startsWith("unix:")) return { url: text, target: text, isSecure: isSecureByDefault };
  const full = text.includes("://") ? text : `${isSecureByDefault ? "https" : "http"}://${text}`;
  const url = URL.canParse(full) ? new URL(full) : null;
  const isKnown = url?.protocol === "http:" || url?.protocol === "https:";
  if (url === null || !isKnown || url.hostname === "") {
    throw invalid(`"${text}" is not an endpoint; write http://host:port, https://host:port or unix:///path`);
  }
  const isSecure = url.protocol === "https:";
  const port = url.port === "" ? (isSecure ? "443" : "80") : url.port;
  return { url: full.replace(/(?<!\/)\/+$/, ""), target: `dns:${url.hostname}:${port}`, isSecure };
}

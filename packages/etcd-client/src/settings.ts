/**
 * The options of a client's calls, their defaults and their validation.
 */

import type { Socket } from "node:net";
import { describeMiswrittenOption, type FullClock } from "@quorate/foundation";
import type { Random } from "./backoff.ts";
import type { Connection } from "./calls/connection.ts";
import { conceal } from "./calls/token.ts";
import { ClientError } from "./client-error.ts";
import { type CustomClock, type FormerClock, toClock } from "./clock-option.ts";

/** TLS certificates and server verification. Certificates and keys are PEM, as text or bytes. */
export type TlsOptions = {
  /** The CA certificates to trust, in PEM format. Default: those that Node trusts. */
  readonly ca?: string | Uint8Array;
  /** The client's own certificate with its chain, in PEM format, for mutual TLS. Default: none. */
  readonly certificate?: string | Uint8Array;
  /** The private key of `certificate`, in PEM format. Default: none. */
  readonly key?: string | Uint8Array;
  /** The name to verify in the server's certificate. Default: the endpoint's host. */
  readonly serverName?: string;
  /** Skips verification of the server's certificate, which permits man-in-the-middle attacks. Default: `false`. */
  readonly isServerUnchecked?: boolean;
};

/** A user of the cluster. */
export type Credentials = {
  /** The user's name. */
  readonly username: string;
  /** The user's password. */
  readonly password: string;
};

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

/** How a client reaches its cluster. */
export type ConnectionOptions = {
  /**
   * The URLs of the members: `http://host:port`, `https://host:port` or `unix:///path`. A bare `host:port` uses http, unless `tls`
   * is set.
   */
  readonly endpoints: readonly string[];
  /** Certificates for https endpoints. Setting this option makes a bare `host:port` use https. Default: none. */
  readonly tls?: TlsOptions;
  /** The user to authenticate as, if the cluster has authentication enabled. Default: none. */
  readonly credentials?: Credentials;
  /** How long the client waits for a connection to open. Default: 5,000. */
  readonly dialTimeoutMs?: number;
  /** How long a call may take, including its retries. Keep it above 7,000, which is etcd's own timeout. Default: 10,000. */
  readonly requestTimeoutMs?: number;
  /** How long a connection is idle before the client sends a keepalive ping. etcd requires at least 5,000. Default: 10,000. */
  readonly keepaliveTimeMs?: number;
  /** How long the client waits for the response to a ping before it closes the connection. Default: 5,000. */
  readonly keepaliveTimeoutMs?: number;
  /** Whether watches move to another member when their member has no leader. Default: `true`. */
  readonly watchRequiresLeader?: boolean;
  /** How many unread events a watch buffers. A watch with a full buffer pauses until its reader has caught up. Default: 10,000. */
  readonly watchBufferEventsMax?: number;
  /** How many bytes of unread keys and values a watch buffers. Default: 16 MiB. */
  readonly watchBufferBytesMax?: number;
  /**
   * Receives background events, such as a failed endpoint or a lost lease. Errors that the function throws are ignored. Default:
   * none.
   */
  readonly onEvent?: (event: ClientEvent) => void;
  /** The source of time and timers, for simulation. Only schedules, rate limits and maps read its wall clock. Default: the system clock. */
  readonly clock?: CustomClock | FormerClock;
  /** The source of random numbers, for simulation. Default: `Math.random`. */
  readonly random?: Random;
  /** Creates the connection to an endpoint, for simulation. Default: gRPC. */
  readonly dial?: (url: string) => Connection;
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

/** `hold` is for what `close()` releases, and `lock` for `lock()` and `campaign()`. @internal */
export type LeaseKind = "hold" | "lock";

/** {@link ConnectionOptions} with defaults applied. */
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
  /** Whether the member usually keeps the order of the calls, and may have the service `quorate.holds.Holds`. @internal */
  readonly isEmbedded?: boolean;
  /** Chooses the IDs of the leases that the client manages. No ID repeats within two million. Default: the server chooses. @internal */
  readonly nextLeaseId?: (kind: LeaseKind) => bigint;
  readonly keepaliveTimeMs: number;
  readonly keepaliveTimeoutMs: number;
  readonly watchRequiresLeader: boolean;
  readonly watchBufferEventsMax: number;
  readonly watchBufferBytesMax: number;
  readonly clock: FullClock;
  readonly random: Random;
  /** Whether the program has replaced both the clock and the random numbers. @internal */
  readonly isSimulated?: boolean;
  readonly dial: Dial;
  readonly hasEventListener: boolean;
  readonly emit: (event: ClientEvent) => void;
};

/** Fills in the defaults. Throws ClientError `invalid`. */
export function resolveSettings(options: ConnectionOptions, defaultDial: Dial): Settings {
  if (!Array.isArray(options.endpoints) || options.endpoints.length === 0)
    throw invalid('no endpoints were given; pass a list, such as endpoints: ["127.0.0.1:2379"]');
  const miswritten = describeMiswrittenOption({ endpoints: options.endpoints });
  if (miswritten !== null) throw invalid(miswritten);
  // Node skips a CA that it cannot parse, and the server would then seem to be at fault.
  const ca = options.tls?.ca ?? "";
  if (/\0|[^\n\ufeff]-----BEGIN /.test(typeof ca === "string" ? ca : new TextDecoder().decode(ca)))
    throw invalid("the CA certificates must be PEM in UTF-8, with each -----BEGIN at the start of a line");
  const { onEvent, dial } = options;
  const settings: Settings = {
    addresses: options.endpoints.map((url: string) =>
      // The command line dials `replica://` endpoints itself.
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
    isSimulated: options.clock !== undefined && (options.random ?? Math.random) !== Math.random,
    dial: dial === undefined ? defaultDial : ({ url }) => dial(url),
    hasEventListener: onEvent !== undefined,
    emit(event) {
      try {
        onEvent?.(event);
      } catch {
        // An error in `onEvent` must not affect the client.
      }
    },
  };
  conceal(settings, "credentials", "tls");
  return settings;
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

/**
 * A command's connection to the cluster. It uses wire messages, because the output formats print whole responses with their headers.
 */

import {
  type CallOptions,
  type Client,
  type ClientOptions,
  createClient,
  type DuplexStream,
} from "@quorate/client";
import { type Method, watchService } from "@quorate/etcd-api";
import type { ConnectionSettings } from "./connection-flags.ts";
import type { ReplicaRoutes } from "./replica-routes.ts";

/** Go's gRPC raises shorter intervals to this, because servers close connections that ping more often. */
const keepaliveTimeMsMin = 10_000;

/** A connected client and its settings. */
export type Connection = {
  /** As given. */
  readonly endpoints: readonly string[];
  /** For locks and elections. */
  readonly client: Client;
  /** The options of {@link client}, for a library that makes a client of its own. */
  clientOptions(): ClientOptions;
  /** A unary call. Throws ClientError. */
  readonly call: <Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    options?: CallOptions,
  ) => Promise<Response>;
  /** A server-streaming call. Throws ClientError. */
  readonly serverStream: Client["rpcStream"];
  /** A watch that resumes after a lost connection. Throws ClientError. */
  readonly watch: Client["watchResponses"];
  /**
   * A bidirectional stream to a member that has a leader; it ends when the member loses its leader. Throws ClientError.
   */
  duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    signal: AbortSignal | null,
  ): Promise<DuplexStream<Request, Response>>;
  close(): Promise<void>;
};

/** How to connect. */
export type ConnectionOptions = Omit<ConnectionSettings, "user"> & {
  readonly user: { readonly name: string; readonly password: string } | null;
  /** Receives debug messages; null to disable them. */
  readonly log: ((line: string) => void) | null;
  /** Needed for the endpoints of replicas. */
  readonly routes?: ReplicaRoutes | null;
};

/** Creates a connection, which dials on first use. Throws ClientError if an endpoint is invalid. */
export function openConnection(options: ConnectionOptions): Connection {
  const { log } = options;
  const client = createClient(clientOptions(options));
  return {
    endpoints: options.endpoints,
    client,
    clientOptions: () => clientOptions(options),
    call(method, request, limits = {}) {
      log?.(`${method.path} to ${client.endpoint}`);
      return client.rpc(method, request, limits);
    },
    serverStream(method, request, limits = {}) {
      log?.(`${method.path} to ${client.endpoint}`);
      return client.rpcStream(method, request, limits);
    },
    watch(request, watchOptions) {
      log?.(`${watchService.methods.watch.path} to ${client.endpoint}`);
      return client.watchResponses(request, watchOptions);
    },
    async duplex(method, signal) {
      const limits = signal === null ? {} : { signal };
      const { endpoint, stream } = await client.rpcDuplex(method, { ...limits, requiresLeader: true });
      log?.(`${method.path} to ${endpoint}`);
      return stream;
    },
    close: () => client.close(),
  };
}

/** The endpoint as a URL. If it has no scheme, the flags determine one. */
export function urlOf(endpoint: string, usesTls: boolean): string {
  return /^(?:https?|replica):\/\//.test(endpoint) ? endpoint : `${usesTls ? "https" : "http"}://${endpoint}`;
}

/** The options of the client library for these settings. */
export function clientOptions(options: ConnectionOptions): ClientOptions {
  const { tls, user, log, usesTls, routes = null } = options;
  const direct: ClientOptions = {
    endpoints: options.endpoints.map((endpoint) => urlOf(endpoint, usesTls)),
    tls: {
      ...(tls.ca === null ? {} : { ca: tls.ca }),
      ...(tls.cert === null ? {} : { certificate: tls.cert }),
      ...(tls.key === null ? {} : { key: tls.key }),
      isServerUnchecked: tls.skipVerify,
    },
    ...(user === null ? {} : { credentials: { username: user.name, password: user.password } }),
    dialTimeoutMs: options.dialTimeoutMs,
    requestTimeoutMs: options.commandTimeoutMs,
    keepaliveTimeMs: Math.max(keepaliveTimeMsMin, options.keepaliveTimeMs),
    keepaliveTimeoutMs: options.keepaliveTimeoutMs,
    ...(log === null ? {} : { onEvent: (event) => log(JSON.stringify(event, showError)) }),
  };
  return routes === null ? direct : { ...direct, dial: (url) => routes.dial(url, direct) };
}

function showError(_name: string, value: unknown): unknown {
  if (value instanceof Error) return value.message;
  return typeof value === "bigint" ? value.toString(16) : value;
}

/**
 * The context of a running command: its output, and connections that are opened on first use.
 */

import { defaultPrefix } from "@quorate/coordination/key-layout";
import type { ClusterAccess, MemberResponse } from "@quorate/operations";
import { CommandFailure, clientExitCode, messageOf } from "./command-failure.ts";
import type { CommandIo } from "./command-io.ts";
import type { Connection } from "./connection.ts";
import {
  type ConnectionFlags,
  type ConnectionSettings,
  readConnectionSettings,
  replicaScheme,
} from "./connection-flags.ts";
import { EndpointChoice, type ListedUrls, type ReplicaFallback } from "./endpoint-choice.ts";
import { toCommandFailure } from "./operation-failure.ts";
import { Output, parseOutputFormat } from "./output/output.ts";
import type { Route } from "./replica-routes.ts";
import { promptPassword } from "./users/password-prompt.ts";

/** The services available to a running command. */
export type CommandContext = {
  readonly io: CommandIo;
  readonly settings: ConnectionSettings;
  readonly output: Output;
  /** The endpoints in use. They differ from those of the settings if a replica of `join()` serves the command. */
  readonly endpoints: () => Promise<readonly string[]>;
  /** The application's `coordination.prefix` if a replica serves the command, and otherwise the default one. */
  readonly coordinationPrefix: () => Promise<string>;
  /** The endpoints of each of a cluster's members. */
  readonly endpointsOf: (members: readonly ListedUrls[]) => Promise<(readonly string[])[]>;
  /** The route of one of the endpoints in use; null if it is a server's. */
  readonly routeOf: (endpoint: string) => Route | null;
  /** The connection to all endpoints. */
  readonly connect: () => Promise<Connection>;
  /** A connection to the given endpoints only. It is closed with the others unless it is closed earlier. */
  readonly connectTo: (endpoints: readonly string[], isAnonymous?: boolean) => Promise<Connection>;
  /** Sends an HTTP request to an endpoint, and resolves with the response body. @throws OperationError */
  readonly fetch: (endpoint: string, path: string, timeoutMs?: number) => Promise<Uint8Array>;
  /**
   * Like `fetch`, but also returns the status. A body is posted as JSON.
   * @throws OperationError if there is no response
   */
  readonly ask: (
    endpoint: string,
    path: string,
    body: object | null,
    timeoutMs?: number,
  ) => Promise<MemberResponse>;
  /** The same connections and requests, for `@quorate/operations`. */
  readonly cluster: ClusterAccess;
  readonly close: () => Promise<void>;
};

/** Operations that involve several members may take longer than the command timeout. */
const postTimeoutMs = 20_000;

/** Creates a context from the flags. Throws {@link CommandFailure} if they are invalid. */
export function createContext(
  io: CommandIo,
  flags: ConnectionFlags,
  fallback: ReplicaFallback = "never",
): CommandContext {
  const settings = readConnectionSettings(flags);
  const output = new Output(io.stdout, parseOutputFormat(flags["write-out"]), flags.hex);
  const log = flags.debug ? (line: string): void => void io.stderr.write(`debug: ${line}\n`) : null;
  const open = new Set<Connection>();
  let user: Promise<{ readonly name: string; readonly password: string } | null> | null = null;
  let shared: Promise<Connection> | null = null;
  const choice = new EndpointChoice(io, settings, fallback, async (endpoint): Promise<string[]> => {
    const { client } = await connectTo([endpoint]);
    return (await client.cluster.members({ isLinearizable: false })).map(({ id }) => id.toString(16));
  });
  const resolveAll = (given: readonly string[]): Promise<string[]> =>
    Promise.all(given.map((endpoint) => choice.resolve(endpoint)));
  const connectTo = async (given: readonly string[], isAnonymous = false): Promise<Connection> => {
    const known = isAnonymous ? null : await (user ??= completeUser(settings, io));
    const endpoints = await resolveAll(given);
    // Loaded lazily: usage errors and the help need no network code.
    const { openConnection } = await import("./connection.ts");
    const opened = openConnection({ ...settings, endpoints, user: known, log, routes: choice.routes });
    const connection: Connection = {
      ...opened,
      async close() {
        open.delete(connection);
        await opened.close();
      },
    };
    open.add(connection);
    return connection;
  };
  const cluster: ClusterAccess = {
    endpoints: settings.endpoints,
    endpointsOf: (members) => choice.ofMembers(members),
    async connectTo(endpoints) {
      const connection = await connectTo(endpoints);
      return { client: connection.client, rpc: connection.call, close: () => connection.close() };
    },
    async request(request) {
      const { path, body = null } = request;
      const known = await (user ??= completeUser(settings, io));
      const endpoint = await choice.resolve(request.endpoint);
      const { clientOptions, urlOf } = await import("./connection.ts");
      const { requestMember } = await import("@quorate/operations/http");
      log?.(`${body === null ? "GET" : "POST"} ${path} at ${endpoint}`);
      const timeoutMs = request.timeoutMs ?? (body === null ? settings.commandTimeoutMs : postTimeoutMs);
      const options = clientOptions({ ...settings, user: known, log: null });
      if (!endpoint.startsWith(replicaScheme))
        return requestMember(options, urlOf(endpoint, settings.usesTls), { ...request, timeoutMs });
      const socket = await choice.open(endpoint).catch(async (cause: unknown) => {
        const { OperationError } = await import("@quorate/operations");
        throw new OperationError("failed", `${endpoint}: ${messageOf(cause)}`);
      });
      const sockets = { connect: () => socket };
      return requestMember(options, "http://localhost", { ...request, endpoint, timeoutMs }, sockets);
    },
  };
  return {
    io,
    settings,
    output,
    endpoints: () => resolveAll(settings.endpoints),
    async coordinationPrefix() {
      for (const endpoint of await resolveAll(settings.endpoints)) {
        if (choice.routes?.prefix !== undefined) return choice.routes.prefix;
        // etcd has no such route.
        const response = await cluster
          .request({ endpoint, path: "/dashboard/coordination" })
          .catch(() => null);
        if (response?.status === 200)
          return (
            (JSON.parse(Buffer.from(response.body).toString()) as { prefix?: string }).prefix ?? defaultPrefix
          );
        if (response !== null) break;
      }
      return defaultPrefix;
    },
    endpointsOf: (members) => choice.ofMembers(members),
    routeOf: (endpoint) =>
      endpoint.startsWith(replicaScheme) ? (choice.routes?.routeOf(endpoint) ?? null) : null,
    connect: () => (shared ??= connectTo(settings.endpoints)),
    connectTo,
    cluster,
    async fetch(endpoint, path, timeoutMs) {
      const { bodyOf } = await import("@quorate/operations/cluster-access");
      return bodyOf(cluster, { endpoint, path, timeoutMs });
    },
    ask: (endpoint, path, body, timeoutMs) => cluster.request({ endpoint, path, body, timeoutMs }),
    async close() {
      await Promise.all([...open].map((connection) => connection.close()));
    },
  };
}

async function completeUser(
  settings: ConnectionSettings,
  io: CommandIo,
): Promise<{ readonly name: string; readonly password: string } | null> {
  if (settings.user === null) return null;
  const { name, password } = settings.user;
  return { name, password: password ?? (await promptPassword(io, "Password: ")) };
}

/** Prints why a command failed, and sets its exit code. An unexpected error is printed with its stack. */
export function reportFailure(io: CommandIo, thrown: unknown): void {
  const error = toCommandFailure(thrown);
  const exitCode = error instanceof CommandFailure ? error.exitCode : exitCodeOf(error);
  const isForeseen = error instanceof CommandFailure || isClientError(error) || isSystemError(error);
  const message = isForeseen || !(error instanceof Error) ? messageOf(error) : (error.stack ?? error.message);
  if (message !== "") io.stderr.write(`Error: ${message}\n`);
  if (error instanceof CommandFailure) for (const detail of error.details) io.stderr.write(`${detail}\n`);
  io.setExitCode(exitCode);
}

/** As in etcdctl, a failed login counts as a connection error. */
function exitCodeOf(error: unknown): number {
  const isRefusedLogin =
    isClientError(error) && error.message.includes("authentication failed, invalid user ID");
  return isRefusedLogin ? clientExitCode.badConnection : clientExitCode.failure;
}

/** Checks the name, so that the client library need not be loaded. */
function isClientError(error: unknown): error is Error {
  return error instanceof Error && error.name === "ClientError";
}

function isSystemError(error: unknown): boolean {
  return error instanceof Error && "syscall" in error;
}

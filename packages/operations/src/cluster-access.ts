/**
 * Access to a whole cluster, for operations that address single members or use their HTTP routes.
 */

import type { Client, ClientOptions } from "@quorate/client";
import type { MemberRequest, MemberResponse, requestMember } from "./member-http.ts";
import type { RpcClient } from "./operation.ts";
import { OperationError } from "./operation-error.ts";

/** A client that an operation has opened, and will close. */
export type ClusterConnection = RpcClient & { readonly client: Client; close(): Promise<void> };

/** How an operation reaches members. Implement it to add logging or to obtain credentials on demand. */
export type ClusterAccess = {
  readonly endpoints: readonly string[];
  /** The endpoints of each member. Default: its client URLs. @internal */
  endpointsOf?(
    members: readonly {
      readonly id: string;
      readonly name: string;
      readonly clientUrls: readonly string[];
    }[],
  ): Promise<(readonly string[])[]>;
  connectTo(endpoints: readonly string[]): Promise<ClusterConnection>;
  /** @throws OperationError if there is no response */
  request(request: MemberRequest): Promise<MemberResponse>;
};

/** A cluster: usually the options that `connect` takes. */
export type ClusterTarget = ClientOptions | ClusterAccess;

const getTimeoutMs = 5000;
/** A POST makes members coordinate with each other, which can take longer than a read. */
const postTimeoutMs = 20_000;

/** How an access creates clients and sends HTTP requests. */
type Connectors = {
  readonly createClient: (options: ClientOptions) => Promise<Client>;
  readonly requestMember: typeof requestMember;
};

const lazyConnectors: Connectors = {
  createClient: async (options) => (await import("@quorate/client")).createClient(options),
  requestMember: async (...request) => (await import("./member-http.ts")).requestMember(...request),
};

/** The access to a cluster. It opens nothing by itself. */
export function accessOf(cluster: ClusterTarget): ClusterAccess {
  return "connectTo" in cluster ? cluster : accessWith(cluster, lazyConnectors);
}

/** The access to a cluster through the given connectors. */
export function accessWith(cluster: ClientOptions, connectors: Connectors): ClusterAccess {
  return {
    endpoints: cluster.endpoints,
    async connectTo(endpoints) {
      const client = await connectors.createClient({ ...cluster, endpoints });
      return { client, rpc: (...request) => client.rpc(...request), close: () => client.close() };
    },
    async request(request) {
      const { endpoint, body = null } = request;
      const url = endpoint.includes("://")
        ? endpoint
        : `${cluster.tls === undefined ? "http" : "https"}://${endpoint}`;
      const defaultMs = body === null ? (cluster.requestTimeoutMs ?? getTimeoutMs) : postTimeoutMs;
      return connectors.requestMember(cluster, url, {
        ...request,
        timeoutMs: request.timeoutMs ?? defaultMs,
      });
    },
  };
}

/** Calls `use` with a connection to some endpoints, and closes the connection afterwards. */
export async function withConnection<Result>(
  access: ClusterAccess,
  endpoints: readonly string[],
  use: (connection: ClusterConnection) => Promise<Result>,
): Promise<Result> {
  const connection = await access.connectTo(endpoints);
  try {
    return await use(connection);
  } finally {
    await connection.close();
  }
}

/** Sends a request and returns the body of the response. @throws OperationError unless the status is 200 */
export async function bodyOf(access: ClusterAccess, request: MemberRequest): Promise<Uint8Array> {
  const { status, body } = await access.request(request);
  if (status === 200) return body;
  const text = `${request.path.replace(/\?.*/s, "")} returned HTTP ${status}: ${Buffer.from(body).toString().trim()}`;
  throw new OperationError("failed", `${request.endpoint}: ${text}`);
}

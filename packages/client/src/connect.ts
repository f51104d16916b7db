/**
 * The functions that create a client on gRPC.
 */

import { newGrpcConnection } from "@quorate/etcd-client/grpc-connection";
import { nodeVersionProblem } from "@quorate/foundation";
import { Client } from "./client.ts";
import { type ClientOptions, resolveClientSettings } from "./client-options.ts";

/**
 * Connects to a separate Quorate or etcd cluster, and returns a client. With `credentials`, the client also authenticates.
 * @throws {ClientError} `invalid` for invalid options, `unavailable` if no endpoint accepts a connection within `dialTimeoutMs`, or
 * `unauthenticated` if the credentials are wrong.
 */
export async function connect(options: ClientOptions): Promise<Client> {
  const client = createClient(options);
  try {
    await client.ready({ timeoutMs: options.dialTimeoutMs ?? 5_000 });
  } catch (error) {
    await client.close();
    throw error;
  }
  return client;
}

/** Creates a client that connects on first use. Throws ClientError `invalid`. */
export function createClient(options: ClientOptions): Client {
  // A warning, not an error: most of the client works on an earlier Node.
  const problem = nodeVersionProblem();
  if (problem !== null) process.emitWarning(problem, { code: "QUORATE_NODE_VERSION" });
  return new Client(resolveClientSettings(options, newGrpcConnection));
}

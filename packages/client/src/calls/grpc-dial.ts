/**
 * The default of the `dial` option, for the lab, which wraps real connections to pause and kill applications. Not published.
 */

import { type ClientOptions, type EndpointAddress, resolveSettings } from "../settings.ts";
import type { Connection } from "./connection.ts";
import { newGrpcConnection } from "./grpc-connection.ts";

/** Creates the gRPC connection that a client with these options would use for `url`. */
export function dialGrpc(url: string, options: Partial<ClientOptions>): Connection {
  const settings = resolveSettings({ ...options, endpoints: [url] }, newGrpcConnection);
  return newGrpcConnection(settings.addresses[0] as EndpointAddress, settings);
}

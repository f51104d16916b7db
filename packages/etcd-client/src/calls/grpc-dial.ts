/**
 * The default of the `dial` option, for the lab, which wraps real connections to pause and kill applications, and for the command line. Not published.
 */

import { type ConnectionOptions, type EndpointAddress, resolveSettings } from "../settings.ts";
import type { Connection } from "./connection.ts";
import { newGrpcConnection } from "./grpc-connection.ts";

/** Creates the gRPC connection that a client with these options would use for `url`. `changes` apply to the parsed address. */
export function dialGrpc(
  url: string,
  options: Partial<ConnectionOptions>,
  changes: Partial<EndpointAddress> = {},
): Connection {
  const settings = resolveSettings({ ...options, endpoints: [url] }, newGrpcConnection);
  return newGrpcConnection({ ...(settings.addresses[0] as EndpointAddress), ...changes }, settings);
}

/**
 * TLS for a gRPC collector that is named by its IP address. The exporter's own credentials would send the address as the server name.
 */

import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import { placeholderServerName } from "@quorate/foundation/server-name";

/**
 * Null if the exporter's own credentials work. Reads the same variables as the exporter, also for `url` if that is null.
 * @throws Error if a file that they name cannot be read
 */
export function collectorCredentials(url: string | null): ChannelCredentials | null {
  const target = url ?? variable("ENDPOINT") ?? "";
  const scheme = variable("INSECURE")?.toLowerCase() === "true" ? "http" : "https";
  const parsed = URL.parse(target.includes("://") ? target : `${scheme}://${target}`);
  const address = parsed?.hostname.replace(/^\[(.*)\]$/, "$1") ?? "";
  if (parsed?.protocol !== "https:" || isIP(address) === 0) return null;
  const secure = credentials.createSsl(file("CERTIFICATE"), file("CLIENT_KEY"), file("CLIENT_CERTIFICATE"), {
    checkServerIdentity: (_name, certificate) => checkServerIdentity(address, certificate),
  });
  // The exporter takes no channel options, so the name is added where the library sets up TLS.
  const hook = "_createSecureConnector";
  const createConnector = secure[hook].bind(secure);
  secure[hook] = (channel, options, ...more) =>
    createConnector(channel, { ...options, "grpc.ssl_target_name_override": placeholderServerName }, ...more);
  return secure;
}

function variable(name: string): string | undefined {
  const { env } = process;
  return (
    env[`OTEL_EXPORTER_OTLP_TRACES_${name}`]?.trim() || env[`OTEL_EXPORTER_OTLP_${name}`]?.trim() || undefined
  );
}

function file(name: string): Buffer | null {
  const path = variable(name);
  return path === undefined ? null : readFileSync(path);
}

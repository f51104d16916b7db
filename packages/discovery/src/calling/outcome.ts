/**
 * Decides whether a failed call can have reached the instance.
 */

import { ClientError } from "@quorate/client";
import { isNotSentText } from "@quorate/etcd-client/status";

/** System calls before anything is sent. */
const preparations: ReadonlySet<unknown> = new Set(["connect", "getaddrinfo"]);
/** The error code of `fetch` for a connection timeout. */
const connectTimeout = "UND_ERR_CONNECT_TIMEOUT";
const grpcUnavailable = 14;

/**
 * Whether a call certainly never reached its instance, so that it may be made elsewhere whatever it does. Knows the errors of Node's
 * sockets, of `fetch`, of gRPC and of this library; of others it assumes the worst.
 */
export function wasNeverSent(error: unknown): boolean {
  if (error instanceof ClientError) return error.outcome === "refused" && error.isTransient;
  if (!(error instanceof Error)) return false;
  const { code, details, metadata, syscall } = error as Error & Readonly<Record<string, unknown>>;
  if (typeof code === "number" && typeof details === "string")
    return code === grpcUnavailable && isNotSentText(details) && !isFromServer(metadata);
  if (preparations.has(syscall) || code === connectTimeout) return true;
  // Several addresses of one name were tried.
  if (error instanceof AggregateError && error.errors.length > 0) return error.errors.every(wasNeverSent);
  return error.cause !== undefined && wasNeverSent(error.cause);
}

/** A gRPC server may pass on the error of a call that it has made itself. Only an error from a response has headers. */
function isFromServer(metadata: unknown): boolean {
  const headers = metadata as { readonly getMap?: () => object } | null | undefined;
  return Object.keys(headers?.getMap?.() ?? {}).length > 0;
}

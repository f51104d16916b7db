/**
 * One endpoint and its known health, and what all calls to an endpoint share.
 */

import { encode, type Method } from "@quorate/etcd-api";
import { ClientError } from "../client-error.ts";
import type { Connection } from "./connection.ts";

/** One member as the balancer sees it. */
export type Endpoint = {
  readonly url: string;
  readonly connection: Connection;
  /** Consecutive failures. */
  failures: number;
  /** Other endpoints are preferred until this time on the client's clock. */
  suspectUntilMs: number;
};

/** Encodes a request. Throws ClientError `invalid` if a number does not fit its field. */
export function encodeToBuffer<Request extends object>(method: Method<Request>, request: Request): Buffer {
  try {
    const bytes = encode(method.request, request);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  } catch (cause) {
    if (!(cause instanceof RangeError || cause instanceof TypeError)) throw cause;
    throw new ClientError("invalid", `${method.name}: ${cause.message}`, { cause });
  }
}

/** The error for a signal that was aborted. */
export function canceledError(
  signal: AbortSignal | null,
  endpoint: string | null,
  outcome: "refused" | "unknown" = "refused",
): ClientError {
  return new ClientError("canceled", "canceled by the caller", { outcome, endpoint, cause: signal?.reason });
}

/**
 * One request and its response on a bidirectional stream. A unary call would half-close the stream at once, and etcd's gRPC proxy then
 * cancels it without responding.
 */

import type { Method } from "@quorate/etcd-api";
import { setDeadline } from "@quorate/foundation";
import { ClientError } from "../client-error.ts";
import type { Settings } from "../settings.ts";
import type { CallLimits, CallMetadata } from "./connection.ts";
import { canceledError, type Endpoint } from "./endpoint.ts";

/** Throws ClientError, like `Connection.unary`. */
export async function firstResponse<Request extends object, Response extends object>(
  { clock }: Settings,
  { connection, url }: Endpoint,
  call: {
    readonly method: Method<Request, Response>;
    readonly request: Request;
    readonly metadata: CallMetadata;
  },
  { signal, timeoutMs }: CallLimits,
): Promise<Response> {
  const stream = connection.duplex(call.method, call.metadata, signal);
  const responses = stream[Symbol.asyncIterator]();
  const cancelTimer = setDeadline(clock, () => stream.cancel(), timeoutMs);
  const finish = (): void => {
    cancelTimer();
    void responses.return?.();
  };
  try {
    stream.send(call.request);
    const first = await responses.next();
    if (first.done !== true) return first.value;
    if (signal?.aborted) throw canceledError(signal, url, "unknown");
    const details = { outcome: "unknown", endpoint: url, isTransient: true } as const;
    throw new ClientError("timeout", `${call.method.name} got no response (${url})`, details);
  } finally {
    // The server ends the stream, because servers limit the rate of resets.
    stream.end();
    responses.next().then(finish, finish);
  }
}

/**
 * Applies one caller's timeout and signal to a request that others share.
 */

import { setDeadline } from "@quorate/foundation";
import { onAbort } from "../abort.ts";
import { ClientError, problemOf } from "../client-error.ts";
import type { Settings } from "../settings.ts";
import type { Balancer } from "./balancer.ts";
import { canceledError } from "./endpoint.ts";

/** Waits for the promise. Throws ClientError `canceled`, or `timeout` with `text`; the request continues. */
export function within<T>(
  { settings, balancer }: { readonly settings: Settings; readonly balancer: Balancer },
  promise: Promise<T>,
  text: string,
  options: { readonly signal?: AbortSignal | undefined; readonly timeoutMs?: number | undefined },
): Promise<T> {
  const { signal, timeoutMs = settings.requestTimeoutMs } = options;
  const { promise: limited, resolve, reject } = Promise.withResolvers<T>();
  const expire = (): void => reject(waitTimeout(text, balancer));
  const cancelTimer = Number.isFinite(timeoutMs) ? setDeadline(settings.clock, expire, timeoutMs) : null;
  const forget = onAbort(signal, () => signal && reject(canceledError(signal, null)));
  promise.then(resolve, reject);
  return limited.finally(() => {
    cancelTimer?.();
    forget();
  });
}

/** The error for a wait that ends before the shared request does. That request has no error yet, so the latest attempt gives the reason. */
export function waitTimeout(text: string, { lastFailure: cause }: Balancer): ClientError {
  if (cause === null) return new ClientError("timeout", text, { isTransient: true });
  // The remedy for an unknown outcome is meant for the caller of that write.
  const remedy = cause.outcome === "refused" ? cause.remedy : "";
  return new ClientError("timeout", `${text}; latest failure: ${problemOf(cause)}`, {
    isTransient: true,
    remedy,
    cause,
  });
}

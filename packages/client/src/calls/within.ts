/**
 * Applies one caller's timeout and signal to a request that others share.
 */

import { onAbort } from "../abort.ts";
import { ClientError } from "../client-error.ts";
import type { Settings } from "../settings.ts";
import { canceledError } from "./endpoint.ts";

/** Waits for the promise. Throws ClientError `canceled`, or `timeout` with `text`; the request continues. */
export function within<T>(
  { settings }: { readonly settings: Settings },
  promise: Promise<T>,
  text: string,
  options: { readonly signal?: AbortSignal | undefined; readonly timeoutMs?: number | undefined },
): Promise<T> {
  const { signal, timeoutMs = settings.requestTimeoutMs } = options;
  const { promise: limited, resolve, reject } = Promise.withResolvers<T>();
  const expire = (): void => reject(new ClientError("timeout", text, { isTransient: true }));
  const cancelTimer = Number.isFinite(timeoutMs) ? settings.clock.setTimer(expire, timeoutMs) : null;
  const forget = onAbort(signal, () => signal && reject(canceledError(signal, null)));
  promise.then(resolve, reject);
  return limited.finally(() => {
    cancelTimer?.();
    forget();
  });
}

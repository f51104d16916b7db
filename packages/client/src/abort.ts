/**
 * Cancellation that stays cheap for a hundred thousand waiting tasks.
 */

import { ShortLivedSet } from "./short-lived.ts";

type Listeners = { readonly all: ShortLivedSet<() => void>; readonly notify: () => void };

/** Adding an event listener takes time in proportion to the number of listeners, so each signal gets only one. */
const bySignal = new WeakMap<AbortSignal, Listeners>();

/** Calls the listener when the signal is aborted, or at once if it already is. Returns the function that cancels this. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  if (!signal || signal.aborted) return () => undefined;
  const { all, notify } = bySignal.get(signal) ?? listen(signal);
  all.add(listener);
  return () => {
    if (!all.delete(listener) || all.size > 0) return;
    bySignal.delete(signal);
    signal.removeEventListener("abort", notify);
  };
}

function listen(signal: AbortSignal): Listeners {
  const all = new ShortLivedSet<() => void>();
  const notify = (): void => {
    // A weak map keeps its values until a full garbage collection.
    bySignal.delete(signal);
    for (const listener of all) if (all.has(listener)) listener();
  };
  bySignal.set(signal, { all, notify });
  signal.addEventListener("abort", notify, { once: true });
  return { all, notify };
}

/** An AbortController that creates its signal, which takes more than a kilobyte, only on first use. */
export class Cancellation {
  /** Null until it is aborted. */
  reason: Error | null = null;
  /** One listener that needs no signal. */
  listener: ((reason: Error) => void) | null = null;
  private controller: AbortController | null = null;

  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.reason !== null) this.controller.abort(this.reason);
    return this.controller.signal;
  }

  abort(reason: Error): void {
    if (this.reason !== null) return;
    this.reason = reason;
    this.listener?.(reason);
    this.controller?.abort(reason);
  }
}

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
  /** One listener that needs no signal. If there is a signal, this is its first listener. */
  listener: ((reason: Error) => void) | null = null;
  private controller: AbortController | null = null;
  private cause: Error | (() => Error) | null = null;

  get isAborted(): boolean {
    return this.cause !== null;
  }

  /** Null until it is aborted. */
  get reason(): Error | null {
    if (typeof this.cause === "function") this.cause = this.cause();
    return this.cause;
  }

  get signal(): AbortSignal {
    if (this.controller === null) {
      this.controller = new AbortController();
      if (this.isAborted) this.controller.abort(this.reason);
      else this.controller.signal.addEventListener("abort", () => this.notify(), { once: true });
    }
    return this.controller.signal;
  }

  /** A function is called only when the reason is needed, because an error's stack trace is expensive. */
  abort(reason: Error | (() => Error)): void {
    if (this.isAborted) return;
    this.cause = reason;
    if (this.controller === null) this.notify();
    else this.controller.abort(this.reason);
  }

  private notify(): void {
    this.listener?.(this.reason as Error);
  }
}

/**
 * Cancellation that stays cheap for a hundred thousand waiting tasks.
 */

import { ShortLivedSet } from "./short-lived.ts";

/** Adding an event listener takes time in proportion to the number of listeners, so each signal gets only one. */
const bySignal = new WeakMap<AbortSignal, Listeners>();

/** Calls the listener when the signal is aborted, or at once if it already is. Returns the function that cancels this. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  if (!signal || signal.aborted) return () => undefined;
  const listeners = bySignal.get(signal) ?? new Listeners(signal);
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** The listeners of one signal, in the order of their addition. Most signals have one, which needs no set. */
class Listeners {
  private readonly signal: AbortSignal;
  private first: (() => void) | null = null;
  private others: ShortLivedSet<() => void> | null = null;
  private readonly notify = this.callAll.bind(this);

  constructor(signal: AbortSignal) {
    this.signal = signal;
    bySignal.set(signal, this);
    signal.addEventListener("abort", this.notify, { once: true });
  }

  add(listener: () => void): void {
    if (this.first === null && this.others === null) this.first = listener;
    else if (listener !== this.first) (this.others ??= new ShortLivedSet()).add(listener);
  }

  delete(listener: () => void): void {
    if (listener === this.first) this.first = null;
    else if (!this.others?.delete(listener)) return;
    if (this.first !== null || (this.others?.size ?? 0) > 0) return;
    bySignal.delete(this.signal);
    this.signal.removeEventListener("abort", this.notify);
  }

  private callAll(): void {
    // A weak map keeps its values until a full garbage collection.
    bySignal.delete(this.signal);
    const { first, others } = this;
    first?.();
    for (const listener of others ?? []) if (others?.has(listener)) listener();
  }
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

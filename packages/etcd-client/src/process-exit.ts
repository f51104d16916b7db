/**
 * Aborts the signals of holds when the process or this thread exits. Child processes and other threads can outlive the exit, and a signal
 * is how they learn to stop. Not published.
 */

import { onAbort } from "./abort.ts";

/** Weak, so that a client that nobody has closed can still be collected. */
const lifetimes = new Set<WeakRef<AbortSignal>>();
const aborts = new WeakMap<AbortSignal, () => void>();
const collected = new FinalizationRegistry(forget);

/**
 * Calls `abort` at an exit, before the `exit` listeners that were added with `process.on`, unless `lifetime` is aborted first. `abort`
 * must be synchronous, and must release nothing: the work may still run. Each `lifetime` can have one such function.
 */
export function abortAtExit(lifetime: AbortSignal, abort: () => void): void {
  const reference = new WeakRef(lifetime);
  aborts.set(lifetime, abort);
  collected.register(lifetime, reference);
  if (lifetimes.add(reference).size === 1) process.prependListener("exit", abortAll);
  onAbort(lifetime, () => forget(reference));
}

function forget(reference: WeakRef<AbortSignal>): void {
  if (lifetimes.delete(reference) && lifetimes.size === 0) process.off("exit", abortAll);
}

function abortAll(): void {
  for (const reference of lifetimes) {
    const lifetime = reference.deref();
    try {
      if (lifetime !== undefined) aborts.get(lifetime)?.();
    } catch {
      // An exception would skip the other signals and the application's listeners, and change the exit code.
    }
  }
}

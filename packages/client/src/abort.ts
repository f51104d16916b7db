/**
 * Listening to abort signals that many tasks share.
 */

type Listeners = { readonly all: Set<() => void>; readonly notify: () => void };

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
  const all = new Set<() => void>();
  const notify = (): void => {
    for (const listener of all) listener();
  };
  bySignal.set(signal, { all, notify });
  signal.addEventListener("abort", notify, { once: true });
  return { all, notify };
}

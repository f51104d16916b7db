/**
 * Lets the garbage collector free a finished run.
 *
 * Node keeps every signal of `AbortSignal.any` alive while it has a listener. A simulated process that is killed never removes its
 * listeners, and they refer to the whole simulated world, so a campaign would keep all its runs in memory.
 */

type Listener = (event: Event) => void;
type NodeEvents = { getEventListeners(target: EventTarget, type: string): Listener[] };
type Runtime = { readonly process?: { getBuiltinModule?(name: "events"): NodeEvents } };

/** Undefined in a browser, which frees such signals by itself. */
const nodeEvents = (globalThis as Runtime).process?.getBuiltinModule?.("events");

/** The composite signals that one run has created. */
export class CompositeSignals {
  private readonly signals: AbortSignal[] = [];

  /** Runs synchronous `work`, and records the signals that it creates with `AbortSignal.any`. */
  record<Result>(work: () => Result): Result {
    if (nodeEvents === undefined) return work();
    const original = AbortSignal.any.bind(AbortSignal);
    const { any } = Object.getOwnPropertyDescriptors(AbortSignal);
    AbortSignal.any = (sources) => {
      const signal = original(sources);
      this.signals.push(signal);
      return signal;
    };
    try {
      return work();
    } finally {
      Object.defineProperty(AbortSignal, "any", any);
    }
  }

  /** Removes the listeners of the recorded signals without calling them. */
  release(): void {
    for (const signal of this.signals.splice(0))
      for (const listener of nodeEvents?.getEventListeners(signal, "abort") ?? [])
        signal.removeEventListener("abort", listener);
  }
}

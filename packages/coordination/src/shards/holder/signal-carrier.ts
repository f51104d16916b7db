/**
 * The base of a key's hold and of a method's second argument. Many programs never read their signals, which take a kilobyte each.
 */

import type { Cancellation } from "@quorate/etcd-client/abort";

/** Creates `signal` at its first use. It is an own property, so a spread copies it. A getter in an object literal would cost a microsecond. */
export class SignalCarrier {
  static readonly #signal: PropertyDescriptor = {
    enumerable: true,
    get(this: SignalCarrier): AbortSignal {
      return this.#cancellation.signal;
    },
  };
  declare readonly signal: AbortSignal;
  readonly #cancellation: Cancellation;

  constructor(cancellation: Cancellation) {
    this.#cancellation = cancellation;
    Object.defineProperty(this, "signal", SignalCarrier.#signal);
  }
}

/**
 * Records when a client sent the grants and renewals that were acknowledged. A server may have started the time to live at that
 * moment, so the client must not count from a later one.
 */

import { leaseService } from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";
import { type Dial, wrapDial } from "../wrap-dial.ts";

const { leaseGrant, leaseKeepAlive } = leaseService.methods;

export class RenewalLog {
  /** By lease, on the client's clock. */
  private readonly sentMs = new Map<bigint, number>();
  private readonly clock: Clock;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The milliseconds since the request that the lease now rests on was sent. */
  ageMs(id: bigint): number {
    return this.clock.now() - (this.sentMs.get(id) ?? Number.POSITIVE_INFINITY);
  }

  /** Wraps the client's connections. */
  observe(dial: Dial | undefined): Dial {
    return wrapDial(dial, (connection) => ({
      unary: async (method, ...rest) => {
        const sentMs = this.clock.now();
        const response = await connection.unary(method, ...rest);
        if (method.path === leaseGrant.path) this.sentMs.set(idOf(response), sentMs);
        return response;
      },
      open: (method, metadata, listener) => {
        if (method.path !== leaseKeepAlive.path) return connection.open(method, metadata, listener);
        const pending = new Map<bigint, number>();
        const stream = connection.open(method, metadata, {
          onMessage: (response) => {
            this.sentMs.set(idOf(response), pending.get(idOf(response)) ?? this.clock.now());
            listener.onMessage(response);
          },
          onEnd: (error) => listener.onEnd(error),
        });
        return {
          send: (request) => {
            pending.set(idOf(request), this.clock.now());
            stream.send(request);
          },
          cancel: () => stream.cancel(),
        };
      },
    }));
  }
}

function idOf(message: object): bigint {
  return (message as { readonly id: bigint }).id;
}

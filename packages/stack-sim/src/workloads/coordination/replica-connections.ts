/**
 * Counts a replica's connections and failed calls, and delays its watches and its lease grants.
 */

import type { Connection } from "@quorate/client";
import { kvService, leaseService, watchService } from "@quorate/etcd-api";
import { type Clock, pause } from "@quorate/foundation";
import type { RandomStream } from "@quorate/sim";
import { type Dial, wrapDial } from "../wrap-dial.ts";

export class ReplicaConnections {
  readonly dial: Dial;
  /** The number of failed attempts to write a rate limit's keys. Each may have stranded permits. */
  failedRefills = 0;
  /** Holds back the next lease that is granted, so that it may expire before its first use. */
  nextGrantDelayMs = 0;
  private readonly connections = new Set<Connection>();
  private readonly clock: Clock;
  private readonly random: RandomStream;
  private watchDelayMsMax = 0;

  constructor(dial: Dial | undefined, clock: Clock, random: RandomStream) {
    this.clock = clock;
    this.random = random;
    this.dial = wrapDial(dial, (connection) => this.wrap(connection));
  }

  /** The number of connections that the client has not closed. */
  get open(): number {
    return this.connections.size;
  }

  /** Delays the messages of watches, in order, until the returned function is called. */
  delayWatches(delayMsMax: number): () => void {
    this.watchDelayMsMax = delayMsMax;
    return () => {
      this.watchDelayMsMax = 0;
    };
  }

  private wrap(connection: Connection): Partial<Connection> {
    const closed = new AbortController();
    this.connections.add(connection);
    return {
      unary: async (method, message, ...rest) => {
        const response = await connection.unary(method, message, ...rest).catch((error: unknown) => {
          const isRead = method.path === kvService.methods.range.path;
          if (!isRead && message.includes("/rate-limit/")) this.failedRefills++;
          throw error;
        });
        const delayMs = this.nextGrantDelayMs;
        if (delayMs > 0 && method.path === leaseService.methods.leaseGrant.path) {
          this.nextGrantDelayMs = 0;
          await pause(this.clock, delayMs, closed.signal);
        }
        return response;
      },
      open: (method, metadata, listener) => {
        if (method.path !== watchService.methods.watch.path)
          return connection.open(method, metadata, listener);
        const pending: (() => void)[] = [];
        const deliver = (event: () => void): void => {
          if (this.watchDelayMsMax === 0 && pending.length === 0) return event();
          pending.push(event);
          this.clock.setTimer(
            () => {
              if (!closed.signal.aborted) pending.shift()?.();
            },
            this.random.between(0, this.watchDelayMsMax),
          );
        };
        const stream = connection.open(method, metadata, {
          onMessage: (response) => deliver(() => listener.onMessage(response)),
          onEnd: (error) => deliver(() => listener.onEnd(error)),
        });
        return {
          send: (request) => stream.send(request),
          cancel() {
            pending.length = 0;
            stream.cancel();
          },
        };
      },
      close: () => {
        closed.abort();
        this.connections.delete(connection);
        connection.close();
      },
    };
  }
}

/**
 * Counts a replica's connections and calls, follows its leases, and delays its watches and its lease grants.
 */

import type { Connection, OpenStream, StreamListener } from "@quorate/client";
import {
  decode,
  kvService,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
  leaseService,
  TxnRequest,
  watchService,
} from "@quorate/etcd-api";
import { type Clock, pause } from "@quorate/foundation";
import type { RandomStream } from "@quorate/sim";
import { type Dial, wrapDial } from "../wrap-dial.ts";
import type { LeaseLog } from "./lease-log.ts";

function isReadingTxn(path: string, message: Uint8Array): boolean {
  return (
    path === kvService.methods.txn.path &&
    decode(TxnRequest, message).success.every(({ request }) => request?.case === "requestRange")
  );
}

export class ReplicaConnections {
  readonly dial: Dial;
  readonly leases: LeaseLog;
  /** The calls and connection attempts that are in progress, and those that have failed. */
  pending = 0;
  failures = 0;
  /** The number of failed attempts to write a rate limit's keys. Each may have stranded credits. */
  failedRefills = 0;
  /** The number of attempts to return a rate limit's credits. Each may make the other replicas read a key again. */
  creditReturns = 0;
  /** Holds back the next lease that is granted, so that it may expire before its first use. */
  nextGrantDelayMs = 0;
  private readonly connections = new Set<Connection>();
  private readonly clock: Clock;
  private readonly random: RandomStream;
  private watchDelayMsMax = 0;

  constructor(dial: Dial | undefined, clock: Clock, random: RandomStream, leases: LeaseLog) {
    this.leases = leases;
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

  private async count<Value>(call: Promise<Value>): Promise<Value> {
    this.pending++;
    try {
      return await call;
    } catch (error) {
      this.failures++;
      throw error;
    } finally {
      this.pending--;
    }
  }

  private logRenewals<Request extends object, Response extends object>(
    listener: StreamListener<Response>,
    open: (listener: StreamListener<Response>) => OpenStream<Request>,
  ): OpenStream<Request> {
    const { leases } = this;
    const sentMs = new Map<bigint, number>();
    const stream = open({
      onMessage(response) {
        const renewed = response as LeaseKeepAliveResponse;
        leases.renewed(renewed, sentMs.get(renewed.id) ?? 0);
        listener.onMessage(response);
      },
      onEnd: (error) => listener.onEnd(error),
    });
    return {
      send(request) {
        sentMs.set((request as LeaseKeepAliveRequest).id, leases.nowMs);
        stream.send(request);
      },
      cancel: () => stream.cancel(),
    };
  }

  private wrap(connection: Connection): Partial<Connection> {
    const closed = new AbortController();
    this.connections.add(connection);
    return {
      ready: (limits) => this.count(connection.ready(limits)),
      unary: async (method, message, ...rest) => {
        if (message.includes("/api/returned")) this.creditReturns++;
        const noteResponse = this.leases.request(method, message);
        const response = await this.count(connection.unary(method, message, ...rest)).catch(
          (error: unknown) => {
            const isRead = method.path === kvService.methods.range.path || isReadingTxn(method.path, message);
            if (!isRead && message.includes("/rate-limit/")) this.failedRefills++;
            throw error;
          },
        );
        const delayMs = this.nextGrantDelayMs;
        if (delayMs > 0 && method.path === leaseService.methods.leaseGrant.path) {
          this.nextGrantDelayMs = 0;
          await this.count(pause(this.clock, delayMs, closed.signal));
        }
        noteResponse(response);
        return response;
      },
      open: (method, metadata, listener) => {
        if (method.path === leaseService.methods.leaseKeepAlive.path)
          return this.logRenewals(listener, (own) => connection.open(method, metadata, own));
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

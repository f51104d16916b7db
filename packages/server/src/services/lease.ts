/**
 * etcdserverpb.Lease.
 */

import type * as etcd from "@quorate/etcd-api";
import { leaseService, untilAborted } from "@quorate/etcd-api";
import type { CallContext, ResponseSink, Router } from "@quorate/rpc";
import { ofKind, type ServerCore } from "./core.ts";
import type { LeaderGuard } from "./leader-guard.ts";

/**
 * Concurrent keep-alives per stream. Clients put all their leases on one stream, and the response for an expired
 * lease waits for its revocation, which must not delay the others more than necessary.
 */
const keepAlivesMax = 256;

/** Registers the service. */
export function registerLease(router: Router, core: ServerCore, guard: LeaderGuard): void {
  const { methods } = leaseService;
  router.unary(methods.leaseGrant, async (request, context) => {
    const response = await core.asCaller(context, (options) =>
      core.storeMember.grantLease(request.id, request.ttl, options),
    );
    const { revision, id, ttlSeconds } = ofKind("lease-grant", response);
    return { header: core.header(revision), id, ttl: ttlSeconds, error: "" };
  });

  router.unary(methods.leaseRevoke, async (request, context) => {
    const command = { kind: "lease-revoke", id: request.id } as const;
    const { revision } = await core.asCaller(context, (options) =>
      core.storeMember.execute(command, options),
    );
    return { header: core.header(revision) };
  });

  router.unary(methods.leaseTimeToLive, async (request, context) => {
    const time = await core.storeMember.leaseTime(request.id, request.keys, core.callOptions(context));
    // Key names are returned only to a caller that may currently read all of them.
    if (request.keys) core.access.demandKeys(context, time.keys);
    return {
      header: core.header(time.revision),
      id: request.id,
      ttl: time.remainingSeconds,
      grantedTTL: time.remainingSeconds < 0 ? 0 : time.grantedSeconds,
      keys: time.remainingSeconds < 0 ? [] : time.keys,
    };
  });

  // A local read, in expiry order. The caller must be able to read the keys of all leases.
  router.unary(methods.leaseLeases, async (_request, context) => {
    const ids = core.storeMember.leaseIds();
    await core.access.demandLeases(context, ids);
    return { header: core.header(core.revision), leases: ids.map((id) => ({ id })) };
  });

  router.duplex(methods.leaseKeepAlive, (requests, context, sink) =>
    guard.run(context, (guarded) => new KeepAliveStream(core, guarded, sink).run(requests)),
  );
}

/** After this many attempts, 50 ms apart, later responses pass that of a lease which is being revoked. Their leases would expire. */
const endingAttemptsMax = 4;

/** One keep-alive stream. Requests run concurrently, and responses keep their order, except behind a slow revocation. */
class KeepAliveStream {
  private readonly core: ServerCore;
  private readonly context: CallContext;
  private readonly sink: ResponseSink<etcd.LeaseKeepAliveResponse>;
  private count = 0;
  private responded: Promise<void> = Promise.resolve();
  private failure: { readonly error: unknown } | null = null;
  /** Wakes the reader when there is room, or nothing left to wait for. */
  private proceed: (() => void) | null = null;

  constructor(core: ServerCore, context: CallContext, sink: ResponseSink<etcd.LeaseKeepAliveResponse>) {
    this.core = core;
    this.context = context;
    this.sink = sink;
  }

  async run(requests: AsyncIterable<etcd.LeaseKeepAliveRequest>): Promise<void> {
    // A rejected renewal ends the stream at once, without waiting for the client's next message.
    const ended = new AbortController();
    const stop = (): void => ended.abort();
    const { signal } = this.context;
    signal.addEventListener("abort", stop, { once: true });
    if (signal.aborted) stop();
    try {
      for await (const { id } of untilAborted(requests, ended.signal)) {
        this.begin(id, stop);
        while (this.count >= keepAlivesMax && this.failure === null) await this.change();
      }
      while (!signal.aborted && this.count > 0 && this.failure === null) await this.change();
    } finally {
      signal.removeEventListener("abort", stop);
    }
    if (this.failure !== null) throw this.failure.error;
  }

  private change(): Promise<void> {
    return new Promise((resolve) => {
      this.proceed = resolve;
    });
  }

  private begin(id: bigint, stop: () => void): void {
    this.count++;
    const turn = Promise.withResolvers<void>();
    const earlier = this.responded;
    this.responded = turn.promise;
    let attempts = 0;
    const onEnding = (): void => {
      if (++attempts === endingAttemptsMax) turn.resolve(earlier);
    };
    // The client's timeout covers the stream, so each renewal uses the server's own.
    const kept = this.core.storeMember.keepLeaseAlive(id, {
      timeoutMs: this.core.requestTimeoutMs,
      onEnding,
    });
    kept.catch(() => undefined);
    void earlier.then(async () => {
      try {
        if (this.failure !== null || this.context.signal.aborted) return;
        const { ttlSeconds, revision } = await kept;
        if (this.failure !== null) return;
        const header = this.core.header(revision);
        if (!this.sink.write({ header, id, ttl: ttlSeconds })) await this.sink.drained();
      } catch (error) {
        this.failure ??= { error };
        stop();
      } finally {
        turn.resolve();
        this.count--;
        this.proceed?.();
        this.proceed = null;
      }
    });
  }
}

/**
 * A keep-alive stream for some of a client's leases. It is opened when a renewal is due, reopened at another endpoint
 * when it fails or stops responding, and closed when no lease is left.
 */

import { LeaseKeepAliveRequest, type LeaseKeepAliveResponse, leaseService } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import { retryDelayMs } from "../backoff.ts";
import { type Caller, callMetadata } from "../calls/caller.ts";
import type { OpenStream } from "../calls/connection.ts";
import type { Endpoint } from "../calls/endpoint.ts";
import { conceal } from "../calls/token.ts";
import { ClientError, toClientError } from "../client-error.ts";
import type { LeaseExpiry } from "./lease-expiry.ts";

type Open = { readonly endpoint: Endpoint; readonly stream: OpenStream<LeaseKeepAliveRequest> };

/** Keeps the backoff after denials below half a second, because the other leases wait for the stream too. */
const deniedFailuresMax = 4;

/** Sends the renewals of several leases over one stream, and reopens it after a failure. */
export class LeaseStream {
  /** The number of its leases. */
  leases = 0;
  respondedAtMs: number = Number.NEGATIVE_INFINITY;
  private readonly caller: Caller;
  private open: Open | null = null;
  private isConnecting = false;
  private failures = 0;
  private token = "";
  /** To be renewed, and not sent. */
  private readonly due = new Set<LeaseExpiry>();
  /** The renewals that await a response on this stream. */
  private readonly sent = new Map<bigint, LeaseExpiry>();
  /** A denied renewal ends the stream without naming its lease. Those that it may have been are renewed one at a time. */
  private readonly suspects = new Set<LeaseExpiry>();

  constructor(caller: Caller) {
    this.caller = caller;
    conceal(this, "token");
  }

  /** Renews a lease as soon as that is possible. */
  renew(expiry: LeaseExpiry): void {
    this.due.add(expiry);
    this.flush();
  }

  /** A renewal got no response in time, so the stream is considered dead. */
  giveUp(expiry: LeaseExpiry): void {
    if (this.open === null || !this.sent.has(expiry.id)) return;
    const { endpoint, stream } = this.open;
    stream.cancel();
    const text = `${endpoint.url} does not respond to lease renewals`;
    this.onEnd(endpoint, new ClientError("timeout", text, { endpoint: endpoint.url, isTransient: true }));
  }

  /** A lease is over; with the last one the stream is, too. */
  forget(expiry: LeaseExpiry): void {
    this.due.delete(expiry);
    this.sent.delete(expiry.id);
    this.suspects.delete(expiry);
    if (--this.leases === 0) this.close();
    else if (this.due.size > 0) this.flush();
  }

  /** Ends the stream. */
  private close(): void {
    this.open?.stream.cancel();
    this.open = null;
    this.due.clear();
    this.sent.clear();
  }

  private flush(): void {
    if (this.open === null) {
      if (this.due.size > 0) this.connect();
      return;
    }
    const { due, sent, suspects, open } = this;
    if (suspects.size > 0 && [...sent.values()].some((expiry) => suspects.has(expiry))) return;
    const send = (expiry: LeaseExpiry): void => {
      due.delete(expiry);
      sent.set(expiry.id, expiry);
      expiry.sent();
      open.stream.send(LeaseKeepAliveRequest.create({ id: expiry.id }));
    };
    for (const expiry of due) if (!suspects.has(expiry)) send(expiry);
    const [suspect] = due;
    if (suspect !== undefined && sent.size === 0) send(suspect);
  }

  private isWanted(): boolean {
    return this.due.size > 0 && !this.caller.lifetime.aborted;
  }

  private connect(): void {
    if (this.isConnecting || !this.isWanted()) return;
    this.isConnecting = true;
    void this.tryToConnect().finally(() => {
      this.isConnecting = false;
      this.flush();
    });
  }

  /** Retries while any lease needs a renewal. Each lease detects its own expiry. */
  private async tryToConnect(): Promise<void> {
    const { balancer, lifetime, settings } = this.caller;
    while (this.isWanted()) {
      if (this.failures > 0)
        await pause(settings.clock, retryDelayMs(this.failures, settings.random), lifetime);
      if (!this.isWanted()) return;
      const endpoint = balancer.pick();
      try {
        await endpoint.connection.ready({ timeoutMs: settings.dialTimeoutMs, signal: lifetime });
        this.token = await this.caller.token();
        if (this.isWanted()) this.start(endpoint);
        return;
      } catch (cause) {
        const error = toClientError(cause);
        this.failures += 1;
        if (error.isTransient) balancer.failed(endpoint, error);
      }
    }
  }

  private start(endpoint: Endpoint): void {
    const stream = endpoint.connection.open(
      leaseService.methods.leaseKeepAlive,
      callMetadata(this.token, true),
      {
        onMessage: (response) => this.receive(endpoint, response),
        onEnd: (error) => this.onEnd(endpoint, error),
      },
    );
    this.open = { endpoint, stream };
  }

  private receive(endpoint: Endpoint, { id, ttl }: LeaseKeepAliveResponse): void {
    this.failures = 0;
    this.respondedAtMs = this.caller.settings.clock.now();
    this.caller.balancer.succeeded(endpoint);
    const expiry = this.sent.get(id);
    this.sent.delete(id);
    if (expiry !== undefined) this.suspects.delete(expiry);
    expiry?.answered(ttl);
    if (this.due.size > 0) this.flush();
  }

  private onEnd(endpoint: Endpoint, error: ClientError | null): void {
    this.open = null;
    this.failures += 1;
    const lost = [...this.sent.values()];
    this.sent.clear();
    for (const expiry of lost) {
      this.due.add(expiry);
      expiry.unanswered();
    }
    const isRefusedToken = error?.code === "unauthenticated";
    if (isRefusedToken) {
      void this.caller.refuseToken(this.token).then(() => this.flush());
      return;
    }
    if (error?.code === "permission-denied") {
      for (const expiry of lost) this.suspects.add(expiry);
      this.failures = Math.min(this.failures, deniedFailuresMax);
    } else if (error !== null) this.caller.balancer.failed(endpoint, error);
    this.flush();
  }
}

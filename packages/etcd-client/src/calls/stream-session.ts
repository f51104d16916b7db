/**
 * A bidirectional stream that is reopened when it ends or its endpoint stops responding, at another endpoint if that
 * helps.
 *
 * Meant for services whose streams have no position to resume from: the owner resends its state on each new stream.
 */

import { type Method, maintenanceService, StatusRequest } from "@quorate/etcd-api";
import { pause, setDeadline } from "@quorate/foundation";
import { retryDelayMs } from "../backoff.ts";
import { ClientError, toClientError } from "../client-error.ts";
import type { Caller } from "./caller.ts";
import type { Endpoint } from "./endpoint.ts";

/** One stream of a session. Messages written after the stream or the session has ended are dropped. */
export type SessionStream<Request> = {
  /** URL of the endpoint, as given. */
  readonly endpoint: string;
  send(request: Request): void;
  /** Abandons an endpoint that misbehaves. The session continues at another one, if there is one. */
  leave(why: string): void;
};

/** Receives the events of a session. */
export type SessionListener<Request, Response> = {
  /** A new stream is open. Its server has received nothing from this session yet. */
  onOpen(stream: SessionStream<Request>): void;
  onMessage(response: Response): void;
  /** A stream has ended or could not be opened. The session retries until it is closed. */
  onInterrupted(error: ClientError): void;
};

/** Options of a session. */
export type SessionOptions = {
  /** Prefer members that have a leader, and use others only while none does. Default false. */
  readonly prefersLeader?: boolean;
};

/** The outcome of a stream. */
type Served = { readonly forMs: number; readonly error: ClientError };

/** After a stream that has served for this long, the next one opens without a backoff. */
const steadyMs = 1_000;
/** How often a session at a member without a leader polls for a member that has one. */
const leaderPollMs = 5_000;

/** Keeps one stream open at a time. */
export class StreamSession<Request extends object, Response extends object> {
  private readonly caller: Caller;
  private readonly method: Method<Request, Response>;
  private readonly listener: SessionListener<Request, Response>;
  private readonly prefersLeader: boolean;
  private readonly closing = new AbortController();
  private readonly ended: AbortSignal;

  /** Opens the first stream at once. */
  constructor(
    caller: Caller,
    method: Method<Request, Response>,
    listener: SessionListener<Request, Response>,
    { prefersLeader = false }: SessionOptions,
  ) {
    this.caller = caller;
    this.method = method;
    this.listener = listener;
    this.prefersLeader = prefersLeader;
    this.ended = AbortSignal.any([this.closing.signal, caller.lifetime]);
    void this.run();
  }

  /** Closes the session. The listener is not called again. */
  close(): void {
    this.closing.abort();
  }

  private async run(): Promise<void> {
    const { clock, random } = this.caller.settings;
    for (let failures = 0; !this.ended.aborted;) {
      if (failures > 0) await pause(clock, retryDelayMs(failures, random), this.ended);
      const servedMs = await this.round();
      failures = servedMs >= steadyMs ? 0 : failures + 1;
    }
  }

  /** Tries the endpoints in turn until one serves the stream, and returns for how long it did. */
  private async round(): Promise<number> {
    const { balancer } = this.caller;
    const tried = new Set<Endpoint>();
    let leaderless: Endpoint | null = null;
    while (tried.size < balancer.endpoints.length && !this.ended.aborted) {
      const endpoint = balancer.pick(tried);
      tried.add(endpoint);
      const { forMs, error } = await this.serve(endpoint, this.prefersLeader);
      if (forMs > 0) return forMs;
      if (error.code === "no-leader") leaderless ??= endpoint;
    }
    if (leaderless === null || this.ended.aborted) return 0;
    return (await this.serve(leaderless, false)).forMs;
  }

  /** Runs one stream at one endpoint until the stream ends. Never throws. */
  private async serve(endpoint: Endpoint, requiresLeader: boolean): Promise<Served> {
    const { caller, listener } = this;
    const { dialTimeoutMs } = caller.settings;
    let token = "";
    let served: Served;
    try {
      await endpoint.connection.ready({ timeoutMs: dialTimeoutMs, signal: this.ended });
      token = await caller.tokenFor(this.method);
      served = await this.stream(endpoint, token, requiresLeader);
    } catch (cause) {
      served = { forMs: 0, error: toClientError(cause) };
    }
    if (this.ended.aborted) return served;
    const { error } = served;
    if (error.code === "unauthenticated") await caller.refuseToken(token);
    else if (error.isTransient) caller.balancer.failed(endpoint, error);
    listener.onInterrupted(error);
    return served;
  }

  private stream(endpoint: Endpoint, token: string, requiresLeader: boolean): Promise<Served> {
    const { clock, requestTimeoutMs } = this.caller.settings;
    const { promise, resolve } = Promise.withResolvers<Served>();
    let sinceMs: number | null = null;
    let cancelTimer: (() => void) | null = null;
    const finish = (error: ClientError): void => {
      cancelTimer?.();
      this.ended.removeEventListener("abort", abort);
      // A stream that has served only briefly still counts as having served.
      resolve({ forMs: sinceMs === null ? 0 : Math.max(1, clock.now() - sinceMs), error });
    };
    const stream = endpoint.connection.open(
      this.method,
      this.caller.metadataFor(this.method, token, requiresLeader),
      {
        onMessage: (response: Response) => {
          if (sinceMs === null) {
            sinceMs = clock.now();
            cancelTimer?.();
            cancelTimer = null;
            this.caller.balancer.succeeded(endpoint);
            if (this.prefersLeader && !requiresLeader) void this.pollForLeader(endpoint, promise, leave);
          }
          this.listener.onMessage(response);
        },
        onEnd: (error) => finish(error ?? lost(endpoint, "has ended the stream")),
      },
    );
    const leave = (why: string): void => {
      stream.cancel();
      finish(lost(endpoint, why));
    };
    const abort = (): void => leave("is not needed any more");
    this.ended.addEventListener("abort", abort);
    this.listener.onOpen({
      endpoint: endpoint.url,
      send: (request) => {
        if (sinceMs === null)
          cancelTimer ??= setDeadline(
            clock,
            () => leave(`does not respond to ${this.method.name}`),
            requestTimeoutMs,
          );
        stream.send(request);
      },
      leave,
    });
    return promise;
  }

  /** Leaves a member without a leader as soon as another one has one. */
  private async pollForLeader(
    endpoint: Endpoint,
    served: Promise<Served>,
    leave: (why: string) => void,
  ): Promise<void> {
    const { balancer, settings } = this.caller;
    const over = new AbortController();
    void served.then(() => over.abort());
    const others = balancer.endpoints.filter((other) => other !== endpoint);
    while (others.length > 0) {
      await pause(settings.clock, leaderPollMs, over.signal);
      if (over.signal.aborted) return;
      if (await this.hasLeader([endpoint], over.signal)) continue;
      if (await this.hasLeader(others, over.signal)) leave("knows no leader, and another member does");
    }
  }

  /** Whether one of the endpoints knows a leader. */
  private hasLeader(endpoints: readonly Endpoint[], signal: AbortSignal): Promise<boolean> {
    const options = { once: true, requiresLeader: true, timeoutMs: leaderPollMs, signal };
    const looks = endpoints.map(({ url: endpoint }) =>
      this.caller.unary(maintenanceService.methods.status, StatusRequest.create(), { ...options, endpoint }),
    );
    return Promise.any(looks).then(
      () => true,
      () => false,
    );
  }
}

function lost({ url: endpoint }: Endpoint, why: string): ClientError {
  return new ClientError("unavailable", `${endpoint} ${why}`, { endpoint, isTransient: true });
}

/**
 * Runs a call from endpoint selection to response: retries, backoff and authentication. All retry decisions are made
 * here.
 */

import {
  AuthenticateRequest,
  archivedWriteMetadata,
  authService,
  countersService,
  holdsService,
  kvService,
  type LeaseRevokeRequest,
  leaseService,
  type Method,
  type PutResponse,
  registryService,
  rootLoginMetadata,
} from "@quorate/etcd-api";
import { Deadline, deadlineClock, pause } from "@quorate/foundation";
import { checkOptions, type Rules, rule } from "../arguments.ts";
import { retryDelayMs } from "../backoff.ts";
import { asUnknown, ClientError, closedError, toClientError } from "../client-error.ts";
import { hasFakeTimers, responseMs, setWaitDeadline } from "../fake-timers.ts";
import type { Settings } from "../settings.ts";
import { ShortLivedSet } from "../short-lived.ts";
import { Balancer } from "./balancer.ts";
import { explainFailure } from "./call-failure.ts";
import type { CallMetadata, DuplexStream } from "./connection.ts";
import { canceledError, type Endpoint, encodeToBuffer } from "./endpoint.ts";
import { EntryWindow } from "./entry-window.ts";
import { firstResponse } from "./first-response.ts";
import { HoldCalls } from "./hold-calls.ts";
import { LeasedWrites } from "./leased-writes.ts";
import { OwnDeletions } from "./own-deletions.ts";
import { PeriodicChecks } from "./periodic-checks.ts";
import { PeriodicTimers } from "./periodic-timers.ts";
import { followsWatches, isRepeatable, needsLeader } from "./repeatable.ts";
import { TokenSource } from "./token.ts";
import { within } from "./within.ts";

/** Options that every call takes. */
export type CallOptions = {
  /** Cancels the call. The outcome of a write is then unknown. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /** How long the call may take, including its retries. `Infinity` sets no limit. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Sends the call only to this endpoint. Default: the client chooses. */
  readonly endpoint?: string | undefined;
  /** Sends the request once, without retries. Default: `false`. */
  readonly once?: boolean | undefined;
  /**
   * Declares that the request is idempotent, so that the client also retries it after an unknown outcome. Default: `true` for
   * requests that are safe to repeat, such as reads.
   */
  readonly repeatable?: boolean | undefined;
  /** Makes a member without a leader reject the call immediately. Default: `true` for calls that need a leader. */
  readonly requiresLeader?: boolean | undefined;
};

export const callRules: Rules<CallOptions> = {
  signal: rule.signal,
  timeoutMs: rule.orNaN(rule.number),
  endpoint: rule.text,
  once: rule.flag,
  repeatable: rule.flag,
  requiresLeader: rule.flag,
};

/** A call's options with their defaults resolved. */
type Plan = {
  /** The code that makes the plan must cancel this. */
  readonly deadline: Deadline;
  readonly signal: AbortSignal | null;
  readonly pinned: Endpoint | null;
  readonly mayRepeat: boolean;
  readonly isOnce: boolean;
  readonly requiresLeader: boolean;
  /** False for the authentication call itself. */
  readonly withToken: boolean;
  /** Called before each attempt is sent. */
  readonly onSend: (() => void) | null;
  readonly metadata: CallMetadata | null;
};

/** Options of calls within this package. */
export type InnerOptions = CallOptions & {
  readonly onSend?: () => void;
  /** Called after each attempt with an unknown outcome. */
  readonly onUnknown?: () => void;
  readonly withToken?: boolean;
  /** Called with the error of each failed attempt, by a call that already follows fake timers. */
  readonly onFailure?: (error: ClientError) => void;
  /** Added to the usual metadata of a unary call. */
  readonly metadata?: CallMetadata;
};

/** The options of a transaction that an automatic recovery must not lose. Without automatic recovery, they have no effect. */
export const archivedWrite: InnerOptions = { metadata: { [archivedWriteMetadata]: "true" } };

/** An attempt with less time would probably time out, which hides the known error and makes the outcome of a write unknown. */
const attemptMsMin = 50;
const writtenTermsMax = 32;
const writePaths = new Set<string>([
  ...(["put", "deleteRange", "txn"] as const).map((name) => kvService.methods[name].path),
  countersService.methods.add.path,
]);
const revocationPaths = new Set<string>([
  leaseService.methods.leaseRevoke.path,
  holdsService.methods.release.path,
]);
/** The longest wait for a connection before the next endpoint is dialed too. */
const nextDialMs = 1000;
/** Fake time often passes the default timeout by accident, so the call gets enough real time for an election. */
const defaultTimeoutGraceMs = 3_000;
/** How often one call gets another token. */
const renewalsMax = 3;

const registryPaths: ReadonlySet<string> = new Set(
  Object.values(registryService.methods).map(({ path }) => path),
);

/** Makes the calls of one client. */
export class Caller {
  /** The open iterators, whose revisions this client does not compact. @internal */
  readonly iterators = new Set<{ readonly revision: number }>();
  readonly settings: Settings;
  readonly balancer: Balancer;
  /** Aborted when the client is closed. */
  readonly lifetime: AbortSignal;
  /** The number of successful calls that needed a leader. An increase shows that an outage is over. */
  leaderResponses = 0;
  /** The revision of this client's last write in each recent Raft term. A restore begins a new term. @internal */
  readonly writtenRevisions = new Map<number, number>();
  /** The store may lack what was written up to this time, in milliseconds since 1970, as response headers report; 0 if none has. @internal */
  lostUntilMs = 0;
  /** @internal */
  readonly leasedWrites = new LeasedWrites();
  /** @internal */
  readonly ownDeletions = new OwnDeletions();
  /** @internal */
  readonly entryWindow: EntryWindow;
  /** @internal */
  readonly checks = new PeriodicChecks();
  /** @internal */
  readonly timers: PeriodicTimers;
  /** @internal */
  readonly holds: HoldCalls;
  /** The keys that wait or hold in a queue. @internal */
  readonly queueKeys = new ShortLivedSet<{ noteTokenFloor(floor: number): void }>();
  private readonly closing = new AbortController();
  private readonly tokens: TokenSource | null;
  /** Watches that have not started: the promise of each, and the reason for its delay. */
  private readonly starting = new Map<Promise<unknown>, () => ClientError | null>();

  constructor(settings: Settings) {
    this.settings = settings;
    this.balancer = new Balancer(settings);
    this.entryWindow = new EntryWindow(settings.clock);
    this.timers = new PeriodicTimers(settings.clock, settings.isEmbedded === true);
    this.holds = new HoldCalls(settings, (method, request, options) => this.unary(method, request, options));
    this.lifetime = this.closing.signal;
    this.tokens = settings.credentials === null ? null : new TokenSource(() => this.authenticate());
  }

  /** Sends a request and returns the response. Throws ClientError. */
  async unary<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    options: InnerOptions = {},
  ): Promise<Response> {
    if (this.needsFakeTimeout(options))
      return this.withFakeTimeout(method.name, options, (inner) => this.unary(method, request, inner));
    const plan = this.plan(method, request, options);
    try {
      const response = this.send(method, request, encodeToBuffer(method, request), plan, options);
      this.leasedWrites.track(method, request, response);
      return await response;
    } finally {
      plan.deadline.cancel();
    }
  }

  private async send<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    message: Buffer,
    plan: Plan,
    options: InnerOptions,
  ): Promise<Response> {
    if (this.starting.size > 0 && followsWatches(method, request)) await this.watchesStarted(method, plan);
    if (revocationPaths.has(method.path)) {
      const [{ id }, { clock }] = [request as LeaseRevokeRequest, this.settings];
      // The other half of the time is for the revocation itself.
      const waitMs = this.leftMs(plan) / 2;
      if (this.leasedWrites.has(id)) await this.leasedWrites.ended(id, clock, waitMs, options.signal);
    }
    let tried: Set<Endpoint> | undefined;
    let renewals = 0;
    let wasUnknown = false;
    let earlier: ClientError | null = null;
    let noSpace: ClientError | null = null;
    for (let failures = 1; ; failures += 1) {
      const endpoint = plan.pinned ?? this.balancer.pick(tried);
      let token = "";
      try {
        await endpoint.connection.ready(this.dialLimits(plan));
        if (plan.withToken && this.tokens !== null) token = await this.tokenWithin(method, plan);
        const response = await this.attempt(method, request, message, endpoint, plan, token);
        this.balancer.succeeded(endpoint);
        if (plan.requiresLeader) this.leaderResponses++;
        this.noteLoss((response as Partial<PutResponse>).header?.lostUntilMs);
        if (writePaths.has(method.path) && !isRepeatable(method, request))
          this.noteWrite(response as PutResponse);
        this.ownDeletions.report(method, request, response);
        return response;
      } catch (cause) {
        const error = explainFailure(
          toClientError(cause),
          !isRepeatable(method, request),
          plan.deadline.stalledMs(),
        );
        tried = (tried ?? new Set<Endpoint>()).add(endpoint);
        options.onFailure?.(error);
        wasUnknown ||= error.outcome === "unknown";
        if (wasUnknown) options.onUnknown?.();
        if (this.mayRenew(error, plan, renewals)) {
          renewals += 1;
          await this.refuseToken(token);
          continue;
        }
        this.judge(endpoint, error);
        if (error.code === "no-space" && noSpace === null) {
          noSpace = error;
          tried.clear();
          tried.add(endpoint);
        }
        // Only that member's volume may be full, so each other endpoint gets one attempt.
        if (noSpace !== null && (error.code === "no-space" || mayTryAgain(error, plan))) {
          if (this.hasUntried(plan, tried)) continue;
          throw wasUnknown ? asUnknown(noSpace) : noSpace;
        }
        if (!mayTryAgain(error, plan)) throw wasUnknown ? asUnknown(error) : error;
        earlier = this.clearest(error, earlier, plan);
        await this.waitUntilFirst(wasUnknown ? asUnknown(earlier) : earlier, failures, tried, plan);
      }
    }
  }

  /** {@link unary} with a user's options. */
  async checked<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions,
    rules = callRules,
  ): Promise<Response> {
    checkOptions(method.name, options, rules);
    return this.unary(method, request, options);
  }

  /** Sends a request and yields the responses as they are consumed. Not retried after the first. Throws ClientError. */
  async *serverStream<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    options: InnerOptions = {},
  ): AsyncGenerator<Response, void, undefined> {
    const plan = this.plan(method, request, { ...options, timeoutMs: options.timeoutMs ?? Infinity });
    try {
      yield* this.responses(method, request, plan);
    } finally {
      plan.deadline.cancel();
    }
  }

  private async *responses<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    plan: Plan,
  ): AsyncGenerator<Response, void, undefined> {
    const message = encodeToBuffer(method, request);
    if (this.starting.size > 0 && followsWatches(method, request)) await this.watchesStarted(method, plan);
    for (let renewals = 0; ; renewals += 1) {
      const endpoint = await this.connected(plan);
      let token = "";
      let hasBegun = false;
      try {
        if (plan.withToken) token = await this.tokenWithin(method, plan);
        const metadata = this.metadataFor(method, token, plan.requiresLeader);
        for await (const response of endpoint.connection.serverStream(
          method,
          message,
          metadata,
          plan.signal,
        )) {
          hasBegun = true;
          yield response;
        }
        this.balancer.succeeded(endpoint);
        return;
      } catch (cause) {
        const error = toClientError(cause);
        this.judge(endpoint, error);
        if (hasBegun || !this.mayRenew(error, plan, renewals)) throw error;
        await this.refuseToken(token);
      }
    }
  }

  /** Opens a bidirectional stream at a reachable endpoint. Throws ClientError. */
  async duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    options: CallOptions,
  ): Promise<{ readonly endpoint: string; readonly stream: DuplexStream<Request, Response> }> {
    const plan = this.plan(method, {}, options);
    try {
      const endpoint = await this.connected(plan);
      const metadata = this.metadataFor(
        method,
        await this.tokenWithin(method, plan),
        options.requiresLeader ?? true,
      );
      return { endpoint: endpoint.url, stream: endpoint.connection.duplex(method, metadata, plan.signal) };
    } finally {
      plan.deadline.cancel();
    }
  }

  /** Makes sure that there is a connection, and a token. Throws ClientError. */
  async connect(options: InnerOptions): Promise<void> {
    if (this.needsFakeTimeout(options))
      return this.withFakeTimeout("connecting", options, (inner) => this.connect(inner));
    const plan = this.plan({ path: "" }, {}, options);
    await this.connectWithin(plan, options).finally(() => plan.deadline.cancel());
  }

  private async connectWithin(plan: Plan, options: InnerOptions): Promise<void> {
    let earlier: ClientError | null = null;
    for (let failures = 1; ; failures += 1) {
      try {
        await this.connected(plan);
        await this.token();
        return;
      } catch (cause) {
        const error = toClientError(cause);
        // An attempt that hit the deadline has a less informative error than the previous one.
        if (earlier?.code === error.code && this.leftMs(plan) <= 0) throw earlier;
        earlier = error;
        options.onFailure?.(error);
        if (!mayTryAgain(error, plan)) throw error;
        await this.waitUntilFirst(error, this.balancer.endpoints.length * failures, new Set(), plan);
      }
    }
  }

  /** Like {@link connect}, but tries each endpoint only once. Throws ClientError. */
  async connectOnce(options: CallOptions): Promise<void> {
    const plan = this.plan({ path: "" }, {}, options);
    await this.connected(plan).finally(() => plan.deadline.cancel());
    await this.token();
  }

  /** The token for streams; empty without credentials or if authentication is disabled. Throws ClientError. */
  token(): Promise<string> {
    return this.tokens === null ? Promise.resolve("") : this.tokens.get();
  }

  /**
   * {@link token} for one method. A login needs a quorum and the registry does not, so registry calls carry the password
   * instead.
   */
  async tokenFor(method: Pick<Method, "path">): Promise<string> {
    return this.passwordFor(method) === null ? await this.token() : "";
  }

  /** The metadata of a call, with the token from {@link tokenFor}. */
  metadataFor(method: Pick<Method, "path">, token: string, requiresLeader: boolean): CallMetadata {
    const metadata = callMetadata(token, requiresLeader);
    // While authentication is off there are no tokens, so root proves itself to a member with closed ports by its password.
    const isEnabling =
      method.path === authService.methods.authEnable.path && this.settings.credentials?.username === "root";
    const authorization = isEnabling ? this.basicAuthorization() : this.passwordFor(method);
    if (authorization === null) return metadata;
    return { ...metadata, [isEnabling ? rootLoginMetadata : "authorization"]: authorization };
  }

  /** Records that a server rejected a stream's token. */
  async refuseToken(token: string): Promise<void> {
    await this.tokens?.refuse(token);
  }

  /** Whether there are credentials to get another token with. */
  get hasCredentials(): boolean {
    return this.tokens !== null;
  }

  /**
   * Makes key-value calls wait until a watch without a start revision has started or failed, so that the watch sees
   * their effects. `reason` reports the cause of a delay, if known.
   */
  holdFor(started: Promise<unknown>, reason: () => ClientError | null): void {
    const settled = started.catch(() => undefined);
    void settled.then(() => this.starting.delete(settled));
    this.starting.set(settled, reason);
  }

  /** Notes that the store may lack what was written up to this time. @internal */
  noteLoss(untilMs = 0): void {
    if (untilMs > this.lostUntilMs) this.lostUntilMs = untilMs;
  }

  /** Cancels all calls and closes the connections. */
  close(): void {
    this.closing.abort(closedError());
    this.balancer.close();
  }

  /** {@link tokenFor} within a call's limits. A call with about as much time as the login waits for the login's more precise error. */
  private tokenWithin(method: Pick<Method, "path">, plan: Plan): Promise<string> {
    const token = this.tokenFor(method);
    if (this.tokens?.isFetching !== true) return token;
    const leftMs = Math.max(0, this.leftMs(plan));
    const timeoutMs = leftMs < 0.9 * this.settings.requestTimeoutMs ? leftMs : Infinity;
    return within(this, token, "the login has not finished in time", {
      timeoutMs,
      signal: plan.signal ?? undefined,
    });
  }

  /** The credentials as HTTP Basic authentication, for methods that take them. That scheme allows no colon in a name. */
  private passwordFor({ path }: Pick<Method, "path">): string | null {
    return registryPaths.has(path) ? this.basicAuthorization() : null;
  }

  private basicAuthorization(): string | null {
    const { credentials } = this.settings;
    if (credentials === null || credentials.username.includes(":")) return null;
    return `Basic ${Buffer.from(`${credentials.username}:${credentials.password}`).toString("base64")}`;
  }

  private noteWrite({ header }: PutResponse): void {
    if (header === null) return;
    const { writtenRevisions } = this;
    writtenRevisions.set(
      header.raftTerm,
      Math.max(header.revision, writtenRevisions.get(header.raftTerm) ?? 0),
    );
    if (writtenRevisions.size > writtenTermsMax)
      writtenRevisions.delete(Math.min(...writtenRevisions.keys()));
  }

  private attempt<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    message: Buffer,
    endpoint: Endpoint,
    plan: Plan,
    token: string,
  ): Promise<Response> {
    const limits = { timeoutMs: this.attemptMs(plan), signal: plan.signal };
    if (limits.timeoutMs <= 0) throw new ClientError("timeout", `no time was left for ${method.name}`);
    plan.onSend?.();
    const common = this.metadataFor(method, token, plan.requiresLeader);
    const metadata = plan.metadata === null ? common : { ...common, ...plan.metadata };
    return method.path === leaseService.methods.leaseKeepAlive.path
      ? firstResponse(this.settings, endpoint, { method, request, metadata }, limits)
      : endpoint.connection.unary(method, message, metadata, limits);
  }

  /** Resolves when every watch created so far has started. If it throws ClientError, nothing was sent. */
  private async watchesStarted(method: Pick<Method, "name">, plan: Plan): Promise<void> {
    const starting = [...this.starting];
    const over = new AbortController();
    const signals = [over.signal, this.lifetime, ...(plan.signal === null ? [] : [plan.signal])];
    const isStarted = await Promise.race([
      Promise.all(starting.map(([settled]) => settled)).then(() => true),
      pause(
        deadlineClock(this.settings.clock),
        Math.max(0, this.leftMs(plan)),
        AbortSignal.any(signals),
      ).then(() => false),
    ]);
    over.abort();
    if (isStarted) return;
    if (this.lifetime.aborted) throw closedError();
    if (plan.signal?.aborted) throw canceledError(plan.signal, null);
    const cause = starting.map(([, reason]) => reason()).find((reason) => reason !== null) ?? null;
    const text = `${method.name} was not sent: an earlier watch has not started yet`;
    throw new ClientError(cause?.code ?? "timeout", cause === null ? text : `${text}: ${cause.message}`, {
      isTransient: true,
      ...(cause === null ? {} : { cause }),
    });
  }

  /** The first endpoint that a connection can be made to. Throws the last error. */
  private async connected(plan: Plan, tried = new Set<Endpoint>()): Promise<Endpoint> {
    const { balancer, settings } = this;
    const endpoint = plan.pinned ?? balancer.pick(tried);
    const limits = this.dialLimits(plan);
    tried.add(endpoint);
    const dial = endpoint.connection.ready(limits).then(
      () => endpoint,
      (cause: unknown) => {
        const error = toClientError(cause);
        this.judge(endpoint, error);
        throw error;
      },
    );
    if (plan.pinned !== null || plan.isOnce || tried.size === balancer.endpoints.length) return dial;
    // A frozen server would use up the time, so the next endpoint is dialed beside a slow one.
    const slow = Promise.withResolvers<null>();
    const cancelTimer = settings.clock.setTimer(
      () => slow.resolve(null),
      Math.min(nextDialMs, Math.max(0, limits.timeoutMs / 4)),
    );
    const winner = await Promise.race([dial.catch(() => null), slow.promise]);
    cancelTimer();
    if (winner !== null) return winner;
    const next = this.connected(plan, tried);
    return Promise.any([dial, next]).catch(() => next);
  }

  private timeoutOf({ timeoutMs }: CallOptions): number {
    return (Number.isNaN(timeoutMs) ? null : timeoutMs) ?? this.settings.requestTimeoutMs;
  }

  private needsFakeTimeout({ onFailure }: InnerOptions): boolean {
    return hasFakeTimers(this.settings.clock) && onFailure === undefined;
  }

  /** Ends a call when a test's fake timers have passed its timeout, with the error that real time would give. */
  private async withFakeTimeout<Result>(
    name: string,
    options: InnerOptions,
    call: (options: InnerOptions) => Promise<Result>,
  ): Promise<Result> {
    const late = new AbortController();
    const timeoutMs = this.timeoutOf(options);
    const signal = AbortSignal.any(options.signal ? [options.signal, late.signal] : [late.signal]);
    let last = new ClientError("timeout", `${name} timed out after ${Math.max(0, timeoutMs)} ms`, {
      isTransient: true,
    });
    const onFailure = (error: ClientError): void => {
      if (!signal.aborted) last = error;
    };
    const isChosen = options.timeoutMs !== undefined || this.settings.isRequestTimeoutChosen === true;
    const graceMs = isChosen ? responseMs : defaultTimeoutGraceMs;
    const cancel = setWaitDeadline(this.settings.clock, () => late.abort(), timeoutMs, graceMs);
    try {
      return await call({ ...options, signal, onFailure });
    } catch (cause) {
      const error = toClientError(cause);
      if (error.code !== "canceled" || !late.signal.aborted) throw cause;
      throw error.outcome === "unknown" ? asUnknown(last) : last;
    } finally {
      cancel();
    }
  }

  private plan(method: Pick<Method, "path">, request: object, options: InnerOptions): Plan {
    if (this.lifetime.aborted) throw closedError();
    return {
      signal: options.signal ?? null,
      pinned: options.endpoint === undefined ? null : this.balancer.find(options.endpoint),
      mayRepeat: options.repeatable ?? isRepeatable(method, request),
      isOnce: options.once ?? false,
      requiresLeader: options.requiresLeader ?? needsLeader(method, request),
      withToken: options.withToken ?? true,
      onSend: options.onSend ?? null,
      metadata: options.metadata ?? null,
      // Last, so that an error above leaves no timer.
      deadline: new Deadline(this.settings.clock, this.timeoutOf(options)),
    };
  }

  /** Whether another token may help. More than once: users may have changed again since the last token was issued. */
  private mayRenew(error: ClientError, plan: Plan, renewals: number): boolean {
    if (error.code !== "unauthenticated" || !plan.withToken || this.tokens === null) return false;
    // The password itself is wrong.
    if (error.serverText.includes("authentication failed")) return false;
    return renewals < renewalsMax && this.leftMs(plan) > 0;
  }

  private hasUntried(plan: Plan, tried: ReadonlySet<Endpoint>): boolean {
    if (plan.pinned !== null || plan.isOnce) return false;
    return tried.size < this.balancer.endpoints.length && this.leftMs(plan) >= attemptMsMin;
  }

  /** A dial that the deadline has cut short knows less than the previous attempt at that endpoint. */
  private clearest(error: ClientError, earlier: ClientError | null, plan: Plan): ClientError {
    const isCutShort = error.code === "unavailable" && error.grpcCode === null && this.leftMs(plan) <= 0;
    return isCutShort && earlier?.code === error.code && earlier.endpoint === error.endpoint
      ? earlier
      : error;
  }

  private leftMs(plan: Plan): number {
    return plan.deadline.leftMs();
  }

  /** Half of the remaining time, if another endpoint could be tried with the rest. */
  private attemptMs(plan: Plan): number {
    const leftMs = this.leftMs(plan);
    const hasOthers = plan.pinned === null && !plan.isOnce && this.balancer.endpoints.length > 1;
    return hasOthers && plan.mayRepeat ? leftMs / 2 : leftMs;
  }

  private dialLimits(plan: Plan): { timeoutMs: number; signal: AbortSignal | null } {
    const timeoutMs = Math.min(this.leftMs(plan), this.settings.dialTimeoutMs);
    return { timeoutMs, signal: plan.signal };
  }

  /** A server that returns a permanent error is healthy, whatever the error. */
  private judge(endpoint: Endpoint, error: ClientError): void {
    if (error.isTransient) this.balancer.failed(endpoint, error);
    else if (error.grpcCode !== null) this.balancer.succeeded(endpoint);
  }

  /**
   * Untried endpoints are tried immediately, and then there is a backoff. Throws the error if no time is left for it.
   */
  private async waitUntilFirst(
    error: ClientError,
    failures: number,
    tried: Set<Endpoint>,
    plan: Plan,
  ): Promise<void> {
    const endpoints = plan.pinned === null ? this.balancer.endpoints.length : 1;
    const waitMs = failures % endpoints === 0 ? retryDelayMs(failures / endpoints, this.settings.random) : 0;
    if (this.leftMs(plan) <= waitMs) throw error;
    if (waitMs === 0) return;
    tried.clear();
    const signals = plan.signal === null ? [this.lifetime] : [this.lifetime, plan.signal];
    await pause(this.settings.clock, waitMs, AbortSignal.any(signals));
    if (this.lifetime.aborted) throw error.outcome === "unknown" ? error : closedError();
    if (plan.signal?.aborted) throw canceledError(plan.signal, error.endpoint, error.outcome);
    if (this.leftMs(plan) < attemptMsMin) throw error;
  }

  private async authenticate(): Promise<string> {
    const { credentials } = this.settings;
    if (credentials === null) return "";
    const { username: name, password } = credentials;
    const request = AuthenticateRequest.create({ name, password });
    const { token } = await this.unary(authService.methods.authenticate, request, { withToken: false });
    return token;
  }
}

/** The metadata of every call. */
export function callMetadata(token: string, requiresLeader: boolean): CallMetadata {
  if (token === "") return requiresLeader ? { hasleader: "true" } : {};
  return requiresLeader ? { token, hasleader: "true" } : { token };
}

/** A call is retried after a transient error, if the attempt had no effect or the request is idempotent. */
function mayTryAgain(error: ClientError, plan: Plan): boolean {
  return !plan.isOnce && error.isTransient && (error.outcome === "refused" || plan.mayRepeat);
}

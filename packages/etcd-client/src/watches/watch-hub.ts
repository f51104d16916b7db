/**
 * All watches of a client. They share one stream, and resume at their positions on a new one when it ends.
 */

import { kvService, RangeRequest, type WatchResponse } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import { retryDelayMs } from "../backoff.ts";
import { type Caller, callMetadata } from "../calls/caller.ts";
import type { Endpoint } from "../calls/endpoint.ts";
import { statusError } from "../calls/status.ts";
import { conceal } from "../calls/token.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import { toWireRange } from "../keys/selection.ts";
import type { OpenWait, OpenWaits } from "../work/open-waits.ts";
import { type RawWatch, Subscription, type WatchOptions } from "./subscription.ts";
import { readVersion, WatchStream, type WatchStreamOwner } from "./watch-stream.ts";

/** Stream errors that a retry cannot fix. */
const lastingCodes: ReadonlySet<string> = new Set([
  "permission-denied",
  "invalid",
  "unimplemented",
  "closed",
]);
/** The watches fail after this many new tokens in a row were rejected. */
const refusalsMax = 3;
const limitedRetryMs = 1000;
const permissionDenied = 7;
const outOfRange = 11;
const unknown = 2;
/** The least time between two moves away from a full member, each of which restarts all watches. */
const moveEveryMs = 10_000;

type HubOptions = { readonly followsNewCluster?: boolean; readonly waits?: OpenWaits };

/** Manages the watches of one client across streams. */
export class WatchHub {
  private readonly caller: Caller;
  private readonly followsNewCluster: boolean;
  private readonly waits: OpenWaits | undefined;
  private readonly subscriptions = new Set<Subscription>();
  private readonly openWaits = new Map<Subscription, OpenWait>();
  private stream: WatchStream | null = null;
  private isConnecting = false;
  /** Consecutive streams that ended without a response. */
  private failures = 0;
  private resumptions = 0;
  /** Consecutive tokens that were rejected. */
  private refusals = 0;
  private token = "";
  /** The cluster that confirmed the first watch; 0n until then. */
  private clusterId = 0n;
  private isInterrupted = false;
  private mayMoveAtMs = 0;
  /** The most recent failure, while no stream is open. */
  private trouble: ClientError | null = null;

  /**
   * With `followsNewCluster`, a change of the cluster ends the current watches, and later ones use the new cluster. With `waits`, a close
   * ends the watches before it has waited for all work.
   */
  constructor(caller: Caller, { followsNewCluster = false, waits }: HubOptions = {}) {
    this.waits = waits;
    this.caller = caller;
    this.followsNewCluster = followsNewCluster;
    conceal(this, "token");
  }

  /** A number that changes with each break of the stream, and so with each restore of the store; null during a break. @internal */
  get epoch(): number | null {
    return this.failures > 0 ? null : this.resumptions;
  }

  /** Starts a watch. */
  subscribe(options: WatchOptions, raw: RawWatch | null = null): Subscription {
    const { watchBufferEventsMax: eventsMax, watchBufferBytesMax: bytesMax } = this.caller.settings;
    const subscription = new Subscription(
      options,
      { eventsMax, bytesMax },
      (drained) => this.unpark(drained),
      raw,
    );
    if (this.caller.lifetime.aborted) {
      subscription.end(closedError());
      return subscription;
    }
    this.subscriptions.add(subscription);
    const wait = this.waits?.add(() => this.unsubscribe(subscription), options.signal);
    if (wait !== undefined) this.openWaits.set(subscription, wait);
    if (subscription.nextRevision === 0) this.caller.holdFor(subscription.started, () => this.trouble);
    if (this.stream === null) this.connect();
    else this.stream.create(subscription);
    return subscription;
  }

  /** See `Watch.session`. @internal */
  sessionOf(subscription: Subscription): object | null {
    return this.stream?.sessionOf(subscription) ?? null;
  }

  /** See `OpenWaits.noteReader`. */
  noteReader(subscription: Subscription): void {
    const wait = this.openWaits.get(subscription);
    if (wait !== undefined) this.waits?.noteReader(wait);
  }

  /** Ends a watch. */
  unsubscribe(subscription: Subscription): void {
    this.finish(subscription, null);
  }

  /** Requests a progress notification. Watches with `withProgress` receive it once all watches have caught up. */
  requestProgress(): void {
    void this.stream?.requestProgress();
  }

  /** See `Watch.canReportPosition`. @internal */
  canReportPositions(): boolean {
    return this.stream?.canReportPositions() ?? false;
  }

  /** See `Watch.requestPosition`. @internal */
  requestPosition(subscription: Subscription): void {
    this.stream?.requestPosition(subscription);
  }

  /** Closes all watches without an error. */
  close(): void {
    for (const subscription of this.subscriptions) subscription.end(null);
    for (const subscription of this.subscriptions) this.forgetWait(subscription);
    this.subscriptions.clear();
    this.stream?.close();
    this.stream = null;
  }

  private finish(subscription: Subscription, error: ClientError | null): void {
    subscription.end(error);
    if (!this.subscriptions.delete(subscription)) return;
    this.forgetWait(subscription);
    this.stream?.cancel(subscription);
    if (this.subscriptions.size > 0) return;
    this.stream?.close();
    this.stream = null;
  }

  private forgetWait(subscription: Subscription): void {
    const wait = this.openWaits.get(subscription);
    this.openWaits.delete(subscription);
    if (wait !== undefined) this.waits?.delete(wait);
  }

  private finishAll(error: ClientError): void {
    for (const subscription of [...this.subscriptions]) this.finish(subscription, error);
  }

  private park(subscription: Subscription): void {
    subscription.isParked = true;
    this.stream?.cancel(subscription);
    this.caller.settings.emit({ type: "watch-parked", nextRevision: subscription.nextRevision });
  }

  private unpark(subscription: Subscription): void {
    subscription.isParked = false;
    if (!subscription.isOver) this.stream?.create(subscription);
  }

  /** Opens a stream, retrying indefinitely, unless an attempt is already running. */
  private connect(): void {
    if (this.isConnecting) return;
    this.isConnecting = true;
    void this.tryToConnect()
      .catch((cause: unknown) => this.finishAll(toClientError(cause)))
      .finally(() => {
        this.isConnecting = false;
        if (this.stream === null && this.isWanted()) this.connect();
      });
  }

  private isWanted(): boolean {
    return this.subscriptions.size > 0 && !this.caller.lifetime.aborted;
  }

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
      } catch (cause) {
        const error = toClientError(cause);
        this.failures += 1;
        this.trouble = error;
        if (error.isTransient) balancer.failed(endpoint, error);
        else throw error;
        continue;
      }
      if (this.isWanted()) this.open(endpoint);
      return;
    }
  }

  private open(endpoint: Endpoint): void {
    const { clock, requestTimeoutMs, watchRequiresLeader } = this.caller.settings;
    const metadata = callMetadata(this.token, watchRequiresLeader);
    const stream = new WatchStream(endpoint, metadata, this.owner(endpoint), clock, requestTimeoutMs);
    this.stream = stream;
    for (const subscription of this.subscriptions) {
      if (!subscription.isParked) stream.create(subscription);
    }
  }

  private owner(endpoint: Endpoint): WatchStreamOwner {
    return {
      readVersion: () => readVersion(endpoint, callMetadata(this.token, false), this.caller.settings),
      onAlive: () => this.onAlive(endpoint),
      onLoss: (untilMs) => this.caller.noteLoss(untilMs),
      onConfirmed: (subscription, clusterId, revision) => {
        if (!this.isSameCluster(subscription, clusterId)) return false;
        if (revision < subscription.seenRevision && subscription.raw === null)
          void this.checkHistory(subscription);
        return true;
      },
      onTaken: (subscription) => {
        if (subscription.isFull && !subscription.isParked) this.park(subscription);
      },
      onCanceled: (subscription, response) => this.onCanceled(subscription, response),
      onEnd: (error) => this.onEnd(endpoint, error),
    };
  }

  private onAlive(endpoint: Endpoint): void {
    if (this.failures > 0) this.resumptions++;
    this.failures = 0;
    this.trouble = null;
    this.caller.balancer.succeeded(endpoint);
    if (!this.isInterrupted) return;
    this.isInterrupted = false;
    const watches = this.subscriptions.size;
    this.caller.settings.emit({ type: "watch-resumed", endpoint: endpoint.url, watches });
  }

  private isSameCluster(subscription: Subscription, clusterId: bigint): boolean {
    this.refusals = 0;
    // The reader of a raw watch sees the cluster ID in each header.
    if (subscription.raw !== null) return true;
    if (this.clusterId === 0n) this.clusterId = clusterId;
    if (clusterId === 0n || clusterId === this.clusterId) return true;
    const text = `the watch started in cluster ${hex(this.clusterId)}, but cluster ${hex(clusterId)} responds now`;
    if (this.followsNewCluster) {
      this.clusterId = clusterId;
      this.finishAll(new ClientError("cluster-changed", text));
      return false;
    }
    const remedy =
      "revisions of different clusters cannot be compared: read everything again with a new client";
    this.finish(subscription, new ClientError("cluster-changed", text, { remedy }));
    return false;
  }

  /**
   * Ends a watch that has seen a later revision than the cluster has. The member may only lag, so a linearizable read decides. A new
   * cluster or a restored etcd can have the same ID, and the watch would skip its events. A restore that skips revisions reports them as compacted.
   */
  private async checkHistory(subscription: Subscription): Promise<void> {
    const { seenRevision, options } = subscription;
    const request = RangeRequest.create({ key: toWireRange(options).key, countOnly: true });
    const response = await this.caller.unary(kvService.methods.range, request).catch(() => null);
    const revision = response?.header?.revision ?? seenRevision;
    if (revision >= seenRevision) return;
    const text = `the watch has seen revision ${seenRevision}, but the cluster is at ${revision}, so it was replaced or restored`;
    this.finish(subscription, new ClientError("cluster-changed", text, { remedy: "read everything again" }));
  }

  private onCanceled(subscription: Subscription, response: WatchResponse): void {
    const { compactRevision, cancelReason: reason } = response;
    if (compactRevision > 0 && subscription.options.onCompacted === "restart") {
      subscription.skip(compactRevision);
      this.stream?.create(subscription);
      return;
    }
    if (isTokenRefusal(reason) && this.caller.hasCredentials) {
      this.stream?.close();
      this.onEnd(null, statusError(unknown, reason, null));
      return;
    }
    // Watches that resume together can exceed the user's rate limit, or the member's budget.
    if (subscription.isConfirmed && reason.includes("too many requests")) {
      void this.createLater(subscription, reason.includes("--memory-budget"));
      return;
    }
    const endpoint = this.stream?.endpoint.url ?? null;
    subscription.forward(response);
    this.finish(subscription, cancelError(subscription, compactRevision, reason, endpoint));
  }

  private async createLater(subscription: Subscription, isMemberFull: boolean): Promise<void> {
    const { stream, caller } = this;
    const { clock, random } = caller.settings;
    await pause(clock, limitedRetryMs * (0.5 + random()));
    // A new stream has created it already.
    if (this.stream !== stream || stream === null || subscription.isOver) return;
    if (!isMemberFull || clock.now() < this.mayMoveAtMs) return stream.create(subscription);
    this.mayMoveAtMs = clock.now() + moveEveryMs;
    stream.close();
    const text = `${stream.endpoint.url} has no memory for all watches of this client`;
    this.onEnd(stream.endpoint, new ClientError("too-many-requests", text, { isTransient: true }));
  }

  /** `endpoint` is the endpoint that caused the failure, if any. */
  private onEnd(endpoint: Endpoint | null, error: ClientError | null): void {
    this.stream = null;
    const cause =
      error ?? new ClientError("unavailable", "the server ended the stream", { isTransient: true });
    if (lastingCodes.has(cause.code)) {
      this.finishAll(cause);
      return;
    }
    if (endpoint !== null) this.notifyRawWatches(cause);
    this.failures += 1;
    this.trouble = cause;
    if (!this.isInterrupted) this.caller.settings.emit({ type: "watch-interrupted", error: cause });
    this.isInterrupted = true;
    if (cause.code === "unauthenticated") {
      this.refusals += 1;
      if (!this.caller.hasCredentials || this.refusals >= refusalsMax) {
        this.finishAll(cause);
        return;
      }
      void this.caller.refuseToken(this.token).then(() => this.connect());
      return;
    }
    if (endpoint !== null) this.caller.balancer.failed(endpoint, cause);
    if (this.isWanted()) this.connect();
  }

  /** Reports the end of a stream to raw watches. A raw watch that has never started fails instead of retrying. */
  private notifyRawWatches(cause: ClientError): void {
    for (const subscription of [...this.subscriptions]) {
      if (subscription.raw === null) continue;
      if (!subscription.isConfirmed) this.finish(subscription, cause);
      else if (!this.isInterrupted) subscription.raw.onInterrupted(cause);
    }
  }
}

/** The last text is sent to a client that has no token because authentication was disabled when it connected. */
const tokenRefusals = ["invalid auth token", "revision of auth store is old", "user name is empty"];

function isTokenRefusal(reason: string): boolean {
  return tokenRefusals.some((text) => reason.includes(text));
}

function cancelError(
  subscription: Subscription,
  compactRevision: number,
  reason: string,
  endpoint: string | null,
): ClientError {
  if (compactRevision > 0 || reason.includes("has been compacted")) {
    const text = `revision ${subscription.nextRevision} is compacted, so the watch cannot resume from there`;
    const remedy = `read the keys again and watch from the revision read${compactRevision > 0 ? ` (${compactRevision} or later)` : ""}`;
    return new ClientError("compacted", text, {
      grpcCode: outOfRange,
      serverText: reason,
      endpoint,
      remedy,
      compactRevision,
    });
  }
  const code = reason.includes("PermissionDenied") ? permissionDenied : unknown;
  return statusError(code, reason === "" ? "the server cancelled the watch" : reason, endpoint);
}

function hex(id: bigint): string {
  return id.toString(16);
}

/**
 * One stream shared by many watches; routes each response to its watch.
 *
 * The server numbers the watches and confirms their creation in request order. A watch that is closed before its
 * confirmation is cancelled when that arrives.
 *
 * If the server's progress notifications may overtake events, a probe verifies them: an extra watch of all keys from
 * the reported revision. Events and the probe's response travel in order on the same stream, so a watch that has
 * received nothing by then has missed nothing.
 */

import {
  maintenanceService,
  StatusRequest,
  WatchCancelRequest,
  WatchProgressRequest,
  WatchRequest,
  type WatchResponse,
  watchPosition,
  watchService,
} from "@quorate/etcd-api";
import { type Clock, setDeadline } from "@quorate/foundation";
import type { CallMetadata, OpenStream } from "../calls/connection.ts";
import { type Endpoint, encodeToBuffer } from "../calls/endpoint.ts";
import { ClientError } from "../client-error.ts";
import { revisionOf } from "../keys/operation.ts";
import type { Settings } from "../settings.ts";
import { allWatchesId, Subscription } from "./subscription.ts";

/** What a stream needs from the hub, and the events that it reports. */
export type WatchStreamOwner = {
  /** See {@link readVersion}. */
  readVersion(): Promise<string | null>;
  /** The first response has arrived. */
  onAlive(): void;
  /** Called before each response is handled, with `lostUntilMs` of its header. */
  onLoss(untilMs: number): void;
  /** This cluster has confirmed a watch. Returning false cancels the watch. */
  onConfirmed(subscription: Subscription, clusterId: bigint, revision: number): boolean;
  /** A watch has received events or progress. */
  onTaken(subscription: Subscription): void;
  /** The server has cancelled a watch on its own initiative. */
  onCanceled(subscription: Subscription, response: WatchResponse): void;
  /** The stream has ended without a call to `close`. */
  onEnd(error: ClientError | null): void;
};

/** One create request on this stream. */
type Creation = { readonly subscription: Subscription; isWanted: boolean; id: bigint | null };

/** A progress notification that is being verified. */
type Probe = {
  readonly revision: number;
  readonly subscription: Subscription;
  /** Watches that have received nothing since the probe started. */
  readonly silent: Set<Creation>;
  /** Watches to notify. */
  readonly wanted: ReadonlySet<Creation>;
};

/** The revision of a store that was never written to. */
const firstRevision = 1;

/** A stream at one endpoint, and the watches on it. */
export class WatchStream {
  readonly endpoint: Endpoint;
  private readonly owner: WatchStreamOwner;
  private readonly clock: Clock;
  private readonly confirmTimeoutMs: number;
  private readonly stream: OpenStream<WatchRequest>;
  /** Not confirmed yet, oldest first. */
  private readonly pending: Creation[] = [];
  private readonly byId = new Map<bigint, Creation>();
  private readonly bySubscription = new Map<Subscription, Creation>();
  private isAlive = false;
  /** The server's version; null if it does not report one, and undefined until known. */
  private version: string | null | undefined;
  private versionRead: Promise<void> | null = null;
  /** Until the program has requested progress, notifications reach only the watches that have requested their position. */
  private isProgressWanted = false;
  private readonly positionsWanted = new WeakSet<Creation>();
  private probe: Probe | null = null;
  /** A notification arrived during a probe, whose revision may be too old for it. */
  private isAskedAgain = false;
  private cancelTimer: (() => void) | null = null;

  /** Opens the stream. A creation that is not confirmed within `confirmTimeoutMs` counts as the end of the stream. */
  constructor(
    endpoint: Endpoint,
    metadata: CallMetadata,
    owner: WatchStreamOwner,
    clock: Clock,
    confirmTimeoutMs: number,
  ) {
    this.endpoint = endpoint;
    this.owner = owner;
    this.clock = clock;
    this.confirmTimeoutMs = confirmTimeoutMs;
    this.stream = endpoint.connection.open(
      watchService.methods.watch,
      { ...metadata, [watchPosition.metadata]: "true" },
      {
        onMessage: (response) => this.receive(response),
        onEnd: (error) => {
          this.stopTimer();
          owner.onEnd(error);
        },
      },
    );
  }

  /** Creates a watch at its current position. */
  create(subscription: Subscription): void {
    const creation: Creation = { subscription, isWanted: true, id: null };
    this.pending.push(creation);
    this.bySubscription.set(subscription, creation);
    this.startTimer();
    this.send({ case: "createRequest", value: subscription.toRequest() });
  }

  /** The creation of a watch, once it is confirmed. @internal */
  sessionOf(subscription: Subscription): object | null {
    const creation = this.bySubscription.get(subscription);
    return creation === undefined || creation.id === null ? null : creation;
  }

  /** Cancels a watch. It receives nothing more. */
  cancel(subscription: Subscription): void {
    const creation = this.bySubscription.get(subscription);
    if (creation === undefined) return;
    creation.isWanted = false;
    this.bySubscription.delete(subscription);
    if (creation.id !== null) this.sendCancel(creation.id);
  }

  /** Requests the progress of all watches. */
  async requestProgress(): Promise<void> {
    if (this.version === undefined) await this.learnVersion();
    this.isProgressWanted = true;
    this.sendProgressRequest();
  }

  /** See `Watch.canReportPosition`. */
  canReportPositions(): boolean {
    void this.learnVersion();
    return typeof this.version === "string" && hasReliableProgress(this.version);
  }

  /** See `Watch.requestPosition`. */
  requestPosition(subscription: Subscription): void {
    const creation = this.bySubscription.get(subscription);
    if (creation === undefined || !this.canReportPositions()) return;
    this.positionsWanted.add(creation);
    this.sendProgressRequest();
  }

  /** Closes the stream without notifying the owner. */
  close(): void {
    this.stopTimer();
    this.stream.cancel();
  }

  private send(requestUnion: NonNullable<WatchRequest["requestUnion"]>): void {
    this.stream.send(WatchRequest.create({ requestUnion }));
  }

  private learnVersion(): Promise<void> {
    this.versionRead ??= this.owner.readVersion().then((version) => void (this.version = version));
    return this.versionRead;
  }

  private sendProgressRequest(): void {
    this.send({ case: "progressRequest", value: WatchProgressRequest.create() });
  }

  private sendCancel(watchId: bigint): void {
    this.send({ case: "cancelRequest", value: WatchCancelRequest.create({ watchId }) });
  }

  private receive(response: WatchResponse): void {
    if (!this.isAlive) {
      this.isAlive = true;
      this.owner.onAlive();
    }
    this.owner.onLoss(response.header?.lostUntilMs ?? 0);
    if (response.created) this.confirm(response);
    else if (response.canceled) this.drop(response);
    else this.deliver(response);
  }

  private confirm(response: WatchResponse): void {
    const { watchId, header, canceled } = response;
    this.stopTimer();
    const creation = this.pending.shift();
    if (this.pending.length > 0) this.startTimer();
    if (creation === undefined) return;
    const { subscription } = creation;
    if (canceled) {
      if (!creation.isWanted) return;
      this.bySubscription.delete(subscription);
      // A user who may not watch all keys gets no progress notifications from such a server.
      if (subscription === this.probe?.subscription) {
        this.probe = null;
        return;
      }
      this.owner.onCanceled(subscription, response);
      return;
    }
    creation.id = watchId;
    this.byId.set(watchId, creation);
    if (
      creation.isWanted &&
      !this.owner.onConfirmed(subscription, header?.clusterId ?? 0n, revisionOf(header))
    ) {
      creation.isWanted = false;
      this.bySubscription.delete(subscription);
    }
    if (creation.isWanted) subscription.confirm(revisionOf(header));
    else this.sendCancel(watchId);
  }

  private drop(response: WatchResponse): void {
    const { watchId } = response;
    const creation = this.byId.get(watchId);
    this.byId.delete(watchId);
    if (creation === undefined || !creation.isWanted) return;
    this.bySubscription.delete(creation.subscription);
    // A compaction error is also ordered with events, so it completes the probe.
    if (creation.subscription === this.probe?.subscription) this.endProbe(this.probe);
    else this.owner.onCanceled(creation.subscription, response);
  }

  private deliver(response: WatchResponse): void {
    const { watchId, header, events, fragment } = response;
    if (watchId === watchPosition.watchId) {
      for (const { id, subscription } of this.bySubscription.values())
        if (id !== null) subscription.advance(revisionOf(header));
      return;
    }
    if (watchId === allWatchesId) {
      const confirmed = [...this.bySubscription.values()].filter(
        (creation) => creation.id !== null && (this.isProgressWanted || this.positionsWanted.has(creation)),
      );
      for (const { subscription } of confirmed) subscription.forward(response);
      // A server that does not report its version is newer, because newer ones require a login for it.
      if (typeof this.version === "string" && !isOrdered(this.version))
        this.prove(revisionOf(header), confirmed);
      else for (const creation of confirmed) this.reportProgress(creation, revisionOf(header), true);
      return;
    }
    const creation = this.byId.get(watchId);
    if (creation === undefined || !creation.isWanted) return;
    this.probe?.silent.delete(creation);
    if (creation.subscription === this.probe?.subscription) {
      if (events.length > 0) this.endProbe(this.probe);
      return;
    }
    creation.subscription.forward(response);
    if (events.length === 0 && !fragment) creation.subscription.progress(revisionOf(header));
    else creation.subscription.take(events, fragment);
    this.owner.onTaken(creation.subscription);
  }

  private reportProgress(creation: Creation, revision: number, isSure: boolean): void {
    const { subscription } = creation;
    subscription.progress(revision, isSure, this.positionsWanted.has(creation));
    this.owner.onTaken(subscription);
  }

  private prove(revision: number, creations: readonly Creation[]): void {
    if (this.probe !== null) {
      this.isAskedAgain = true;
      return;
    }
    if (revision <= firstRevision) {
      // Nothing was ever written, so no event can verify the notification or arrive late.
      for (const creation of creations) this.reportProgress(creation, revision, false);
      return;
    }
    const bounds = { eventsMax: 1, bytesMax: 1 };
    const subscription = new Subscription({ prefix: "", startRevision: revision }, bounds, () => undefined);
    this.probe = { revision, subscription, silent: new Set(creations), wanted: new Set(creations) };
    this.create(subscription);
  }

  private endProbe(probe: Probe): void {
    this.cancel(probe.subscription);
    this.probe = null;
    for (const creation of probe.silent)
      if (creation.isWanted) this.reportProgress(creation, probe.revision, false);
    // A watch that received events may receive more, unless they were of a later revision.
    const behind = [...probe.wanted].filter(
      (creation) =>
        creation.isWanted &&
        !probe.silent.has(creation) &&
        creation.subscription.nextRevision <= probe.revision,
    );
    if (behind.length > 0) {
      this.prove(probe.revision, behind);
    } else if (this.isAskedAgain) {
      this.isAskedAgain = false;
      this.sendProgressRequest();
    }
  }

  private startTimer(): void {
    this.cancelTimer ??= setDeadline(
      this.clock,
      () => {
        this.cancelTimer = null;
        this.close();
        const text = `${this.endpoint.url} does not confirm a watch`;
        const details = { endpoint: this.endpoint.url, isTransient: true };
        this.owner.onEnd(new ClientError("timeout", text, details));
      },
      this.confirmTimeoutMs,
    );
  }

  private stopTimer(): void {
    this.cancelTimer?.();
    this.cancelTimer = null;
  }
}

const { status } = maintenanceService.methods;

/** Resolves to the version of etcd's API that a server reports, or to null. Never rejects. */
export async function readVersion(
  endpoint: Endpoint,
  metadata: CallMetadata,
  { requestTimeoutMs }: Settings,
): Promise<string | null> {
  const limits = { timeoutMs: requestTimeoutMs, signal: null };
  const message = encodeToBuffer(status, StatusRequest.create());
  const response = await endpoint.connection.unary(status, message, metadata, limits).catch(() => null);
  return response?.version ?? null;
}

/**
 * Whether a read may rely on this version's watches alone. Releases of etcd 3.4 and 3.5 that order their notifications can still lose
 * events, which a notification then hides. Quorate reports 3.7.
 */
export function hasReliableProgress(version: string): boolean {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  return major > 3 || (major === 3 && minor > 5);
}

/**
 * Whether a server of this version orders its response to a progress request with the events. etcd before 3.4.25 and 3.5.8 responds at
 * once, while events of earlier revisions are still queued (https://github.com/etcd-io/etcd/issues/15220), so a client that trusts the
 * response can skip those events.
 */
export function isOrdered(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split(/[.+-]/).map(Number);
  if (major !== 3 || minor > 5) return major > 3 || minor > 5;
  if (minor === 5) return patch >= 8;
  return minor === 4 && patch >= 25;
}

/**
 * What the replicas of a rate limit report to each other: returned credits, recalled shares, resets, and the registrations of their windows.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { op } from "@quorate/etcd-client/operation";
import type { WatchEvent } from "@quorate/etcd-client/subscription";
import { Watch } from "@quorate/etcd-client/watch";
import { pause } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";
import { fieldsOf } from "../key-layout.ts";
import type { Bucket } from "./bucket.ts";
import type { OwnShares } from "./own-shares.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";
import type { WindowBuckets } from "./window-buckets.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** A limiter that has not been used for this long after the end of a window frees its watch and its buckets. */
const idleMs = 1_000;
/** The longest wait between two checks for that, after which a change of the wall clock is noticed. */
const idleCheckMsMax = 60_000;

/** What the watch needs of the pool's refill. */
export type NoticeListener = {
  /** Whether the pool writes, or holds a share. */
  isBusy(): boolean;
  /** Another replica has returned credits, which the excess of this bucket hides. */
  onExcess(bucket: Bucket): void;
  /** The client closes while the pool is in use. Never rejects. */
  onClose(): Promise<void>;
};

/** Builds the notices of one pool, and applies those of all replicas while the pool is in use. */
export class Notices {
  /** Whether notices and registrations arrive. Only this class changes it. */
  isWatching = false;
  private readonly coordinator: Coordinator;
  private readonly settings: PoolSettings;
  private readonly registry: WindowRegistry | null;
  private readonly buckets: WindowBuckets;
  private readonly shares: OwnShares;
  private readonly listener: NoticeListener;
  private registeredLease = 0n;

  constructor(
    { coordinator, settings, registry }: PoolContext,
    buckets: WindowBuckets,
    shares: OwnShares,
    listener: NoticeListener,
  ) {
    this.coordinator = coordinator;
    this.settings = settings;
    this.registry = registry;
    this.buckets = buckets;
    this.shares = shares;
    this.listener = listener;
  }

  /** Whether this limiter is registered under the lease, and the watch keeps its copy of the registrations current. */
  isRegistered(lease: bigint): boolean {
    return lease === this.registeredLease && this.isWatching;
  }

  /** Call after a transaction that has found or made this limiter registered. Starts the watch if there is none. */
  noteWrite(lease: bigint, revision: number): void {
    this.registeredLease = lease;
    this.coordinator.history.noteWrite(revision);
    this.watchAfter(revision);
  }

  watchAfter(revision: number): void {
    if (!this.isWatching) void this.watch(revision + 1);
  }

  /** The write that reports returned credits or shares to the other replicas, if there are any. */
  noticeOf(keys: readonly string[], lease: bigint | undefined, isShare?: true) {
    if (keys.length === 0 || lease === undefined) return [];
    const notice = JSON.stringify({ version: 1, keys, isShare });
    return [op.put(`${this.settings.prefix}returned`, notice, { lease })];
  }

  /** The write that asks the holders to return their shares of covered keys. A limiter without a share would cover every key, so it asks for all. */
  recallOf(startMs: number, keys: readonly string[], lease: bigint) {
    if (keys.length === 0) return [];
    const { windowMs, prefix } = this.settings;
    const isFinal = this.shares.find(startMs)?.state !== "open";
    return [
      op.put(`${prefix}recalled`, JSON.stringify({ version: 1, startMs, windowMs, keys, isFinal }), {
        lease,
      }),
    ];
  }

  /** Applies the notices from a revision on, until the pool is idle or the watch fails. Never rejects. */
  private async watch(startRevision: number): Promise<void> {
    this.isWatching = true;
    const ended = new AbortController();
    void this.endWhenIdle(ended);
    try {
      onAbort(
        ended.signal,
        this.coordinator.shutdown.add("rest", {
          subject: this.settings.subject,
          stop: () => this.listener.onClose(),
        }),
      );
      const options = {
        // No counter's key begins with a letter.
        prefix: `${this.settings.prefix}re`,
        startRevision,
        onCompacted: "restart",
        signal: ended.signal,
      } as const;
      for await (const { kind, events } of new Watch(this.coordinator.watches, options)) {
        // A restore shows as a gap. The next transaction registers this limiter again, and reads the others.
        if (kind === "gap") {
          this.registeredLease = 0n;
          this.shares.endAll();
        }
        for (const event of events) this.apply(event);
      }
    } catch {
      // The next transaction starts another watch. A missed notice only keeps a key limited until its window ends.
    }
    // A holder that gets no recalls would strand its share of every key.
    this.shares.endAll();
    ended.abort();
    this.isWatching = false;
  }

  /** A limiter has no `close`, and a program may create one per tenant. The next transaction starts another watch. */
  private async endWhenIdle(watching: AbortController): Promise<void> {
    const { coordinator } = this;
    const leftMs = (): number =>
      this.buckets.startMs + this.settings.windowMs + idleMs - coordinator.wallMs();
    while (this.listener.isBusy() || leftMs() > 0) {
      await pause(coordinator.clock, Math.min(idleCheckMsMax, Math.max(idleMs, leftMs())), watching.signal);
      if (watching.signal.aborted) return;
    }
    this.buckets.dropAll();
    watching.abort();
  }

  private apply({ type, keyValue }: WatchEvent): void {
    const name = keyValue.keyText().slice(this.settings.prefix.length);
    if (name.startsWith("registered/")) this.registry?.note(keyValue);
    if (type === "delete") return;
    if (name.startsWith("registered/") && this.registry?.hasFormer) this.shares.endAll();
    if (name === "recalled") this.applyRecall(fieldsOf(keyValue));
    if (name === "reset") {
      // This notice names no window, so the shares keep their use.
      for (const share of this.shares.all) this.shares.close(share, keyValue.text());
      this.buckets.forget(keyValue.text(), keyValue.modRevision);
    }
    if (name === "reset-window") {
      const named = this.shareIn(fieldsOf(keyValue));
      if (named !== null)
        for (const key of named.keys) this.shares.forget(named.share.startMs, key, keyValue.modRevision);
    }
    if (name !== "returned") return;
    const { version, keys, isShare } = fieldsOf(keyValue);
    if (version !== 1 || !Array.isArray(keys)) return;
    for (const key of keys) {
      const bucket = this.buckets.find(String(key));
      if (bucket === undefined) continue;
      bucket.returnedRevision = keyValue.modRevision;
      bucket.hasReturns ||= isShare !== true;
      if (bucket.excess > 0 && bucket.revision < keyValue.modRevision) this.listener.onExcess(bucket);
    }
  }

  private applyRecall(fields: Readonly<Record<string, unknown>>): void {
    const named = this.shareIn(fields);
    if (named === null) return;
    this.shares.recall(named.share, named.keys);
    if (fields["isFinal"] === true) this.shares.end(named.share);
  }

  /** This limiter's share of the window that a notice names, with the notice's keys. */
  private shareIn({ version, startMs, windowMs, keys }: Readonly<Record<string, unknown>>) {
    const share = windowMs === this.settings.windowMs ? this.shares.find(Number(startMs)) : undefined;
    return share === undefined || version !== 1 || !Array.isArray(keys)
      ? null
      : { share, keys: keys.map(String) };
  }
}

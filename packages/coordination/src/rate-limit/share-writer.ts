/**
 * The transactions of a limiter's own shares: it claims one for each window, writes what it has used of a key, and releases the claim.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { range } from "@quorate/etcd-client/kv";
import { releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { type Deadline, pause } from "@quorate/foundation";
import { counterPrefix, readCounterKey, windowPrefix } from "../key-layout.ts";
import { readTaken } from "./bucket.ts";
import type { Notices } from "./notices.ts";
import type { OwnShares } from "./own-shares.ts";
import type { PoolContext } from "./pool-context.ts";
import { bucketsPerTxnMax } from "./refill-queue.ts";
import { holdersMax, reserveOf, type Share, shareSizeOf } from "./share.ts";
import { coverSuffix, ShareClaims, usedSuffix } from "./share-claims.ts";
import type { WindowLease } from "./window-lease.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** A share excludes the keys that have counts when it is claimed. A window with more counts than this gives none. */
const listedMax = 1_000;
const retryMs = 1_000;
const writeOptions = { timeoutMs: releaseTimeoutMs, repeatable: true } as const;

/** The other parts of the pool. */
export type ShareWriterDeps = {
  readonly shares: OwnShares;
  readonly lease: WindowLease;
  readonly notices: Notices;
};

/** Claims in the pool's series of writes, so that requests wait for the share. Everything else runs in the background. */
export class ShareWriter {
  /** The start of the latest window that needs no further attempt. Claims only go forward, so the guard's lease outlasts them all. */
  private triedMs = Number.NEGATIVE_INFINITY;
  /** Whether the store may have this limiter's guard. */
  private hasGuard = false;
  private claiming: Promise<void> = Promise.resolve();
  private working: Promise<void> | null = null;
  private readonly stopped = new AbortController();
  private readonly context: PoolContext;
  private readonly shares: OwnShares;
  private readonly lease: WindowLease;
  private readonly notices: Notices;

  constructor(context: PoolContext, deps: ShareWriterDeps) {
    this.context = context;
    this.shares = deps.shares;
    this.lease = deps.lease;
    this.notices = deps.notices;
    if (!context.settings.hasShares || shareSizeOf(context.settings, 1) === 0 || context.registry === null)
      this.decline();
  }

  /** Whether a share or the guard remains, for which the pool must keep its watch. */
  isBusy(): boolean {
    this.shares.dropEnded();
    return this.shares.all.length > 0 || this.working !== null;
  }

  /** Makes no further claims. */
  private decline(): void {
    this.triedMs = Number.POSITIVE_INFINITY;
  }

  wantsClaim(startMs: number): boolean {
    return startMs > this.triedMs;
  }

  /** Opens a share of the window, if one can be had. Throws ClientError. */
  async claim(startMs: number, deadline: Deadline): Promise<void> {
    const { coordinator, settings, registry } = this.context;
    if (registry === null) return;
    this.shares.dropEnded();
    const seenRevision = registry.revision;
    // A guard would limit replicas of 0.7.0 for a moment, so a claim that cannot succeed is not written.
    const { results, revision } = await beginTxn(coordinator.caller)
      .do(
        op.range({ prefix: registry.prefix }),
        op.range({ prefix: new ShareClaims(this.context, startMs).prefix }),
        op.range({ prefix: settings.prefix + windowPrefix(startMs, settings.windowMs) }, { countOnly: true }),
      )
      .commit({ timeoutMs: Math.max(1, deadline.leftMs()), repeatable: true });
    const [registered, claimed, counts] = results;
    if (registered === undefined || claimed === undefined || counts === undefined) return;
    registry.load(registered.keyValues, revision, seenRevision);
    if (!this.wantsClaim(startMs)) return;
    this.triedMs = startMs;
    const claims = new ShareClaims(this.context, startMs, claimed.keyValues);
    if (counts.count > listedMax || this.sizeBeside(claims, registry) === 0) return;
    const share = this.shares.add(startMs);
    // The watch brings the recalls, and the close.
    this.notices.watchAfter(revision);
    const written = this.lease.use(startMs, 1, async (lease) => {
      let known: ShareClaims | null = claims;
      // Each failed comparison means that another limiter has got a share.
      for (let tries = 0; known !== null && tries <= holdersMax; tries++)
        known = await this.tryClaim(share, known, registry, deadline, lease);
    });
    const finish = (): void => {
      // A share that has ended meanwhile may have been released before its claim arrived.
      if (share.state === "released") share.state = "claiming";
      if (share.state === "claiming") this.shares.end(share);
    };
    this.claiming = written.then(finish, finish);
    await written;
  }

  /** Call when a share has something to write. */
  start(): void {
    this.working ??= this.work();
  }

  /** At the close, ends all shares. It goes on while writes succeed; what fails is stranded, as after a crash. */
  async stop(): Promise<void> {
    this.decline();
    this.stopped.abort();
    this.shares.endAll();
    await this.context.coordinator.shutdown.settlesWithin(this.claiming, releaseTimeoutMs);
    await this.working;
  }

  /** The share that this limiter may claim beside these claims, or 0. */
  private sizeBeside(claims: ShareClaims, registry: WindowRegistry): number {
    const { settings } = this.context;
    const others = claims.all.filter(({ taker }) => taker !== this.lease.taker);
    const size = shareSizeOf(settings, Math.max(others.length, registry.countOthers(this.lease.taker)) + 1);
    const total = others.reduce((sum, claim) => sum + claim.size, size);
    const isUniform = registry.isUniform && others.every(({ limit }) => limit === settings.limit);
    return isUniform && total <= reserveOf(settings.limit) ? size : 0;
  }

  /** Returns the present claims if they have changed, and otherwise null. */
  private async tryClaim(
    share: Share,
    claims: ShareClaims,
    registry: WindowRegistry,
    deadline: Deadline,
    lease: bigint,
  ): Promise<ShareClaims | null> {
    const { coordinator, settings } = this.context;
    const { taker } = this.lease;
    share.size = this.sizeBeside(claims, registry);
    if (share.size === 0 || share.state !== "claiming") return null;
    const window = { prefix: settings.prefix + windowPrefix(share.startMs, settings.windowMs) };
    const seenRevision = registry.revision;
    this.hasGuard = true;
    const result = await beginTxn(coordinator.caller)
      .do(
        beginTxn(coordinator.caller)
          .if(claims.areComplete())
          .do(
            claims.claim(taker, share.size, lease),
            op.range(window, { keysOnly: true, limit: 2 * listedMax }),
          )
          .else(op.range({ prefix: claims.prefix }))
          .nested(),
        registry.register(taker, lease),
        registry.guard(taker, lease),
        op.range({ prefix: registry.prefix }),
      )
      .commit({ timeoutMs: Math.max(1, deadline.leftMs()), repeatable: true });
    this.hasGuard = true;
    if (!result.succeeded) return null;
    const [attempt, , , registered] = result.results;
    registry.load(registered.keyValues, result.revision, seenRevision);
    this.notices.noteWrite(lease, result.revision);
    if (!attempt.succeeded) return new ShareClaims(this.context, share.startMs, attempt.results[0].keyValues);
    const [, listed] = attempt.results;
    share.revision = result.revision;
    for (const count of listed.keyValues) this.exclude(share, count);
    if (share.state === "claiming" && !listed.more && registry.isUniform) share.state = "open";
    return null;
  }

  /** The credits of a key that has counts were taken without regard to this share. */
  private exclude(share: Share, count: KeyValue): void {
    const name = count.keyText().slice(this.context.settings.prefix.length);
    const counter = readCounterKey(name);
    if (counter === null) return;
    // An earlier copy of the claim has been covered.
    if (name.endsWith(`/${this.lease.taker}${coverSuffix}`)) this.shares.recall(share, [counter.key]);
    else this.shares.close(share, counter.key);
  }

  /** Never rejects. */
  private async work(): Promise<void> {
    const { caller, clock } = this.context.coordinator;
    const { signal } = this.stopped;
    // Lets the keys of the same task join.
    await Promise.resolve();
    for (let step = this.nextStep(); step !== null; step = this.nextStep()) {
      const isLast = signal.aborted || caller.lifetime.aborted;
      if (await step().catch(() => false)) continue;
      if (isLast) break;
      const forget = onAbort(caller.lifetime, () => this.stopped.abort());
      await pause(clock, retryMs, signal);
      forget();
      this.shares.dropEnded();
    }
    this.working = null;
  }

  /** A step resolves to false if the next one must wait. */
  private nextStep(): (() => Promise<boolean>) | null {
    const { all, hasClaims } = this.shares;
    const unwritten = all.findLast(({ due }) => due.size > 0);
    if (unwritten !== undefined) return () => this.writeUses(unwritten);
    const ending = all.filter(({ state }) => state === "ending");
    if (ending.length > 0) return () => this.release(ending);
    return this.hasGuard && !hasClaims ? () => this.deleteGuard() : null;
  }

  /** Replaces the covers of closed keys with their use. A late copy can only raise a count, because a closed key's use never rises. */
  private async writeUses(share: Share): Promise<boolean> {
    const { coordinator, settings } = this.context;
    const keys: string[] = [];
    for (const key of share.due) if (keys.push(key) === bucketsPerTxnMax) break;
    for (const key of keys) share.due.delete(key);
    try {
      await this.lease.use(share.startMs, keys.length, async (lease) => {
        const writes = keys.map((key) => {
          const prefix = settings.prefix + counterPrefix(share.startMs, settings.windowMs, key);
          const own = prefix + this.lease.taker;
          const used = share.uses.get(key)?.used ?? 0;
          return beginTxn(coordinator.caller)
            .do(
              used === 0 ? op.delete(own + usedSuffix) : op.put(own + usedSuffix, String(used), { lease }),
              op.delete(own + coverSuffix, { withPrevious: true }),
              op.range({ prefix }),
            )
            .nested();
        });
        const { results, revision } = await beginTxn(coordinator.caller)
          .do(...writes, ...this.notices.noticeOf(keys, lease, true))
          .commit(writeOptions);
        coordinator.history.noteWrite(revision);
        for (const [index, key] of keys.entries()) {
          const write = results[index];
          const use = share.uses.get(key);
          if (use === undefined || !(write && "succeeded" in write && write.succeeded)) continue;
          const [, { previous }, { keyValues }] = write.results;
          const total = keyValues.reduce((sum, count) => sum + readTaken(count.text(), settings.limit), 0);
          use.coveredRevision = previous[0]?.modRevision ?? use.coveredRevision;
          use.isCounted ||= use.used === 0 || total <= settings.limit;
          if (use.isCounted) share.overdrawn.delete(key);
          else share.overdrawn.add(key);
        }
      });
    } catch (error) {
      for (const key of keys) share.due.add(key);
      throw error;
    }
    return true;
  }

  private async release(ending: readonly Share[]): Promise<boolean> {
    const { taker } = this.lease;
    const keys = ending.map(({ startMs }) => new ShareClaims(this.context, startMs).prefix + taker);
    if (this.hasGuard)
      await beginTxn(this.context.coordinator.caller)
        .do(...keys.map((key) => op.delete(key)))
        .commit(writeOptions);
    for (const share of ending) share.state = "released";
    return true;
  }

  private async deleteGuard(): Promise<boolean> {
    const { coordinator, registry } = this.context;
    if (registry === null) return false;
    const seenRevision = registry.revision;
    const { keyValues, revision } = await range(
      coordinator.caller,
      { prefix: registry.prefix },
      { timeoutMs: releaseTimeoutMs },
    );
    registry.load(keyValues, revision, seenRevision);
    if (this.shares.hasClaims) return true;
    // A replica of 0.7.0 has taken credits of these keys before their use was written. Only the guard keeps it from using them.
    if (registry.hasFormer && this.shares.all.some(({ overdrawn }) => overdrawn.size > 0)) {
      for (const { overdrawn, due } of this.shares.all) for (const key of overdrawn) due.add(key);
      return false;
    }
    const key = registry.guardKeyOf(this.lease.taker);
    const guard = keyValues.find((keyValue) => keyValue.keyText() === key);
    // The comparison keeps a late copy from deleting the guard of a later claim.
    if (guard !== undefined)
      await beginTxn(coordinator.caller)
        .if(compare.modRevision(key).equals(guard.modRevision))
        .do(op.delete(key))
        .commit(writeOptions);
    this.hasGuard = this.shares.hasClaims;
    return true;
  }
}

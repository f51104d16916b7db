/**
 * One shard that this process holds, from its claim until it may pass on.
 *
 * ```
 * serving → draining → closed → ended
 * ```
 *
 * Each state before `ended` can also change to `lost`, and from there to `ended`.
 */

import { type Cancellation, onAbort } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import type { Lease } from "@quorate/etcd-client/lease";
import { lostError } from "../../errors.ts";
import { heldCondition } from "../../hold.ts";
import { failed, moved, type Reply, type Request, waitingMax } from "../exchange.ts";
import { type ProcessRecord, shardKeys } from "../shard-layout.ts";
import type { KnownHold } from "../shard-view.ts";
import type { Host, ShardHold } from "./host.ts";
import type { Invocation } from "./invocation.ts";
import { KeyObject, type ShardOfKey } from "./key-object.ts";
import { ShardDrain } from "./shard-drain.ts";
import { SignalCarrier } from "./signal-carrier.ts";

/** Each is called at most once. */
export type ShardEvents = {
  /** A drain has taken longer than five seconds. */
  readonly onBlocked: (shard: HeldShard) => void;
  /** Its work has exceeded `stopTimeoutMs`. */
  readonly onGivenUp: (shard: HeldShard) => void;
  /** Its key may be deleted. */
  readonly onEnded: (shard: HeldShard) => void;
};

/** `reason` is the first cause of the hold's end. `drain` is null if the shard was lost while it was serving. */
type ShardState =
  /** All calls may begin. */
  | { readonly phase: "serving" }
  /** The shard is to move. Calls wait, unless the drain admits them. */
  | { readonly phase: "draining"; readonly drain: ShardDrain }
  /** All signals are aborted, and calls are refused. No other process can have the shard yet, so a running method may still reply. */
  | { readonly phase: "closed"; readonly reason: ClientError; readonly drain: ShardDrain }
  /** As `closed`, but another process may have the shard, so no result leaves. Its work is awaited at most for the TTL. */
  | { readonly phase: "lost"; readonly reason: ClientError; readonly drain: ShardDrain | null }
  /** Its key may be deleted. Work that was given up may still be running. */
  | { readonly phase: "ended"; readonly reason: ClientError };

const serving: ShardState = { phase: "serving" };

/** The hold of a shard, and the objects of its keys. */
export class HeldShard implements ShardOfKey {
  readonly id: string;
  readonly token: number;
  private readonly host: Host;
  private readonly lease: Lease;
  private readonly events: ShardEvents;
  private readonly objects = new Map<string, KeyObject>();
  private readonly forgetLease: () => void;
  private state: ShardState = serving;

  constructor(host: Host, { shard, token }: KnownHold, lease: Lease, events: ShardEvents) {
    const { view } = host;
    this.forgetLease = onAbort(lease.signal, () => this.lose(lostError(view.subject, lease.signal.reason)));
    this.id = shard;
    this.token = token;
    this.host = host;
    this.lease = lease;
    this.events = events;
    if (host.mode === "key") this.objectOf(shard.slice(shard.indexOf("/") + 1)).wake();
  }

  get isServing(): boolean {
    return this.state.phase === "serving";
  }

  get reason(): ClientError | null {
    const { state } = this;
    return state.phase === "serving" || state.phase === "draining" ? null : state.reason;
  }

  /** The keys whose work has not ended. */
  get blocked(): ProcessRecord["blocked"] {
    return Array.from(this.objects.values(), ({ key, work }) => ({ key, work }));
  }

  /** Resolves when its objects have ended, once it has a `reason`. */
  get workEnded(): Promise<unknown> {
    return Promise.all(Array.from(this.objects.values(), (object) => object.ended));
  }

  /** Reading the clock ends a lease that has expired, and so this hold. */
  readonly isExclusive = (): boolean =>
    this.lease.isHeld() && this.state.phase !== "lost" && this.state.phase !== "ended";

  holdFor(key: string, cancellation: Cancellation): ShardHold {
    const { token, lease } = this;
    const throwIfLost = (): void => {
      lease.isHeld();
      const reason = this.reason ?? cancellation.reason;
      if (reason !== null) throw reason;
    };
    const held = heldCondition(this.host.view.prefix + shardKeys.held + this.id, token, lease);
    return Object.assign(new SignalCarrier(cancellation), { key, fencingToken: token, held, throwIfLost });
  }

  /** Why it does not take a request now; null if it does. */
  findRefusal({ key, isStream }: Request): Reply | null {
    if (!this.isExclusive() || this.reason !== null) return moved;
    const object = this.objects.get(key);
    if (object === undefined && !this.host.pool.makeRoom())
      return failed("busy", "its holder has no memory for another object", "refused");
    return isStream || object?.isFull !== true
      ? null
      : failed("busy", `${waitingMax} calls are waiting at its holder`, "refused");
  }

  /** Queues a call that has no refusal. */
  accept(call: Invocation): void {
    const object = this.objectOf(call.request.key);
    object.queue.add(call);
    object.wake();
  }

  /** Begins to give the shard up. */
  drain(): void {
    if (!this.isServing) return;
    const drain = new ShardDrain(this.host, {
      objects: this.objects,
      close: (reason) => this.close(reason),
      onBlocked: () => this.events.onBlocked(this),
    });
    this.state = { phase: "draining", drain };
    drain.advance();
  }

  /** Ends the hold at once, because another process may have the shard. */
  lose(reason: ClientError): void {
    const { state } = this;
    if (state.phase === "lost" || state.phase === "ended") return;
    const drain = state.phase === "serving" ? null : state.drain;
    this.state = { phase: "lost", reason: this.reason ?? reason, drain };
    for (const object of this.objects.values()) object.abandon(reason);
    if (state.phase !== "closed") this.cutOff(reason, drain);
  }

  noteQuiet(): void {
    if (this.state.phase === "draining") this.state.drain.advance();
  }

  admits(object: KeyObject): boolean {
    return this.state.phase === "draining" && this.state.drain.admits(object);
  }

  forget(key: string): void {
    this.objects.delete(key);
  }

  private objectOf(key: string): KeyObject {
    let object = this.objects.get(key);
    if (object === undefined) this.objects.set(key, (object = new KeyObject(this.host, this, key)));
    return object;
  }

  /** Ends a drain. */
  private close(reason: ClientError): void {
    const { state } = this;
    if (state.phase !== "draining") return;
    this.state = { phase: "closed", reason, drain: state.drain };
    this.cutOff(reason, state.drain);
  }

  /** Runs once, when the shard gets its `reason`. */
  private cutOff(reason: ClientError, drain: ShardDrain | null): void {
    for (const object of this.objects.values()) object.cutOff(reason);
    void this.passOn(reason, drain);
  }

  /** Waits until the work has ended or may be given up, and then ends the hold. */
  private async passOn(reason: ClientError, drain: ShardDrain | null): Promise<void> {
    const { coordinator, owner, stopTimeoutMs, ttlSeconds, view } = this.host;
    const { shutdown, caller } = coordinator;
    const ended = this.workEnded;
    const nowMs = coordinator.clock.now();
    const leftMs = Math.max(0, (drain?.stoppedAtMs ?? nowMs) + stopTimeoutMs - nowMs);
    if (this.objects.size === 0) await ended;
    else if (this.state.phase === "lost") await shutdown.mayPassOn(ended, ttlSeconds);
    else if (!(await shutdown.workEndsWithin(owner, ended, leftMs)) && !caller.lifetime.aborted) {
      const remedy = "make the work stop when its signal is aborted, or raise stopTimeoutMs";
      const error = new ClientError(
        "timeout",
        `${view.subject} still has work ${stopTimeoutMs} ms after its signal was aborted`,
        { remedy },
      );
      this.host.report(error);
      this.lose(error);
      this.events.onGivenUp(this);
      await shutdown.mayPassOn(ended, ttlSeconds);
    }
    this.state = { phase: "ended", reason };
    drain?.cancel();
    this.forgetLease();
    this.events.onEnded(this);
  }
}

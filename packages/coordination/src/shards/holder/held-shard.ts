/**
 * One shard that this process holds, from its claim until it may pass on.
 *
 * A drain queues new calls, lets running ones finish, stops the objects and disposes of them, and then refuses the queue. A method or a
 * disposal may await a call into its own shard, so after each second the drain admits such nested calls, which may open an object again.
 * They begin only while it waits for another key. After five seconds it aborts the signals, unless only admitted calls are still running,
 * which have five seconds each.
 */

import { type Cancellation, onAbort } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import type { Lease } from "@quorate/etcd-client/lease";
import { patienceMs } from "@quorate/etcd-client/running-work";
import { lostError } from "../../errors.ts";
import { heldCondition } from "../../hold.ts";
import { failed, moved, type Reply, type Request, waitingMax } from "../exchange.ts";
import { type ProcessRecord, shardKeys } from "../shard-layout.ts";
import type { KnownHold } from "../shard-view.ts";
import type { Host, ShardHold } from "./host.ts";
import type { Invocation } from "./invocation.ts";
import { KeyObject, type ShardOfKey } from "./key-object.ts";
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

const admitAfterMs = 1_000;

/** The hold of a shard, and the objects of its keys. */
export class HeldShard implements ShardOfKey {
  readonly id: string;
  readonly token: number;
  reason: ClientError | null = null;
  isServing = true;
  private readonly host: Host;
  private readonly lease: Lease;
  private readonly events: ShardEvents;
  private readonly objects = new Map<string, KeyObject>();
  private isLost = false;
  /** Whether a drain has lasted five seconds. */
  private isOverdue = false;
  /** Cancels the timer of a drain; null without one. */
  private cancelTimer: (() => void) | null = null;
  private readonly forgetLease: () => void;
  /** The keys whose work a drain is waiting for. */
  private awaited: KeyObject[] = [];
  /** When a drain first stopped the objects, and the timer of `stopTimeoutMs` from then. */
  private stop: { readonly atMs: number; readonly cancel: () => void } | null = null;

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

  /** The keys whose work has not ended. */
  get blocked(): ProcessRecord["blocked"] {
    return Array.from(this.objects.values(), ({ key, work }) => ({ key, work }));
  }

  /** Resolves when its objects have ended, once it has a `reason`. */
  get workEnded(): Promise<unknown> {
    return Promise.all(Array.from(this.objects.values(), (object) => object.ended));
  }

  /** Reading the clock ends a lease that has expired, and so this hold. */
  readonly isExclusive = (): boolean => this.lease.isHeld() && !this.isLost;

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

  drain(): void {
    if (!this.isServing) return;
    const { clock } = this.host.coordinator;
    this.isServing = false;
    const wait = (waitedMs: number): void => {
      this.cancelTimer = clock.setTimer(() => {
        this.isOverdue = waitedMs + admitAfterMs >= patienceMs;
        if (this.isOverdue && !this.awaitsOnlyCallsSince(clock.now() - patienceMs)) {
          this.close(this.movedError());
          return this.events.onBlocked(this);
        }
        wait(waitedMs + admitAfterMs);
        for (const object of this.objects.values()) object.admitNested();
      }, admitAfterMs);
    };
    wait(0);
    this.noteQuiet();
  }

  /** Ends the hold at once, because another process may have the shard. */
  lose(reason: ClientError): void {
    if (this.isLost) return;
    this.isLost = true;
    for (const object of this.objects.values()) object.abandon(reason);
    this.close(reason);
  }

  noteQuiet(): void {
    if (this.isServing || this.reason !== null) return;
    while (this.awaited.at(-1)?.isAwaited === false) this.awaited.pop();
    if (this.awaited.length > 0) return;
    const objects = [...this.objects.values()];
    this.awaited = objects.filter(({ isAwaited }) => isAwaited);
    if (this.awaited.length > 0) return;
    const reason = this.movedError();
    this.awaited = objects.filter((object) => object.stop(reason));
    if (this.awaited.length === 0) return this.close(reason);
    const { coordinator, stopTimeoutMs } = this.host;
    const { clock } = coordinator;
    this.stop ??= {
      atMs: clock.now(),
      cancel: clock.setTimer(() => this.close(reason), Math.min(stopTimeoutMs, patienceMs)),
    };
  }

  admits(object: KeyObject): boolean {
    return (
      !this.isOverdue && this.awaited.findLast((other) => other !== object && other.isAwaited) !== undefined
    );
  }

  forget(key: string): void {
    this.objects.delete(key);
  }

  /** Whether the drain waits only for calls that it has admitted after that time, or for the disposals that follow them. */
  private awaitsOnlyCallsSince(atMs: number): boolean {
    return [...this.objects.values()].every(
      ({ isAwaited, admittedAtMs }) => !isAwaited || admittedAtMs > atMs,
    );
  }

  private objectOf(key: string): KeyObject {
    let object = this.objects.get(key);
    if (object === undefined) this.objects.set(key, (object = new KeyObject(this.host, this, key)));
    return object;
  }

  private close(reason: ClientError): void {
    if (this.reason !== null) return;
    this.isServing = false;
    this.reason = reason;
    for (const object of this.objects.values()) object.cutOff(reason);
    void this.passOn();
  }

  private async passOn(): Promise<void> {
    const { coordinator, owner, stopTimeoutMs, ttlSeconds, view } = this.host;
    const { shutdown, caller } = coordinator;
    const ended = this.workEnded;
    const nowMs = coordinator.clock.now();
    const leftMs = Math.max(0, (this.stop?.atMs ?? nowMs) + stopTimeoutMs - nowMs);
    if (this.objects.size === 0) await ended;
    else if (this.isLost) await shutdown.mayPassOn(ended, ttlSeconds);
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
    this.isLost = true;
    this.cancelTimer?.();
    this.stop?.cancel();
    this.forgetLease();
    this.events.onEnded(this);
  }

  private movedError(): ClientError {
    return new ClientError("closed", `this process gives up a shard of ${this.host.view.subject}`);
  }
}

/**
 * One key at its holder: the calls that wait for it, and the objects that `open` returns for it, one after the other.
 */

import { Cancellation } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import { setWaitTimer, waitClock } from "@quorate/etcd-client/fake-timers";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import { backoffMs, pause, timerMsMax } from "@quorate/foundation";
import { messageOf } from "../../errors.ts";
import { isCausedByAbort } from "../../hold.ts";
import { moved, waitingMax } from "../exchange.ts";
import { LinkedList } from "../linked-list.ts";
import type { Host, ShardHold } from "./host.ts";
import type { Invocation } from "./invocation.ts";
import type { Evictable } from "./object-pool.ts";
import { type OpenObject, runMethod, runStream, turnIfDue } from "./run-method.ts";

/** What a key needs of its shard. */
export type ShardState = {
  /** Why its hold has ended; null while it lasts. */
  readonly reason: ClientError | null;
  /** False once only admitted calls may begin. */
  readonly isServing: boolean;
  readonly isExclusive: () => boolean;
  /** Whether a drain lets this key begin an admitted call. */
  admits(object: KeyObject): boolean;
  /** The hold of one object, whose signal `life` aborts. */
  holdFor(key: string, life: Cancellation): ShardHold;
  /** Called when a key is no longer awaited. */
  noteQuiet(): void;
  /** Called when a key has no object, and will open none. */
  forget(key: string): void;
};

/** As for a singleton's task. */
const restartLimits = { firstMs: 500, maxMs: 30_000, jitter: 0.2 };

/** Opens a key's object when it is needed, runs its calls one at a time, and disposes of it. */
export class KeyObject {
  readonly key: string;
  readonly queue = new LinkedList<Invocation>();
  /** Its place in the pool. */
  list: LinkedList<Evictable> | null = null;
  previous: Evictable | null = null;
  next: Evictable | null = null;
  /** When its latest admitted call began. */
  admittedAtMs = Number.NEGATIVE_INFINITY;
  private readonly host: Host;
  private readonly shard: ShardState;
  /** Its own, so that a close that this key's code awaits still waits for the other keys. */
  private readonly owner: WorkOwner;
  /** Resolves when the last object has ended; null before the first. */
  private living: Promise<void> | null = null;
  private phase: "closed" | "opening" | "open" | "disposing" = "closed";
  /** Has the signal of the present object, from `open` until its disposal has ended. */
  private life: Cancellation | null = null;
  /** Ends the wait after a failed `open`. */
  private backoff: AbortController | null = null;
  private object: OpenObject | null = null;
  /** The loop over the queue, and the call that it runs. */
  private serving: Promise<void> | null = null;
  private running: Invocation | null = null;
  private streams: Map<Invocation, Promise<void>> | null = null;
  private usedMs = 0;

  constructor(host: Host, shard: ShardState, key: string) {
    this.host = host;
    this.shard = shard;
    this.key = key;
    this.owner = { parent: host.owner, stop: () => Promise.race([host.owner.stop(), this.ended]) };
  }

  /** Whether a drain waits for it: it runs a call, or is opening or stopping. The `open` of a listed key may be its whole task. */
  get isAwaited(): boolean {
    return (
      this.serving !== null ||
      (this.life !== null && this.life.reason !== null) ||
      (this.phase === "opening" && this.host.mode === "hash")
    );
  }

  /** Whether no further call may wait. */
  get isFull(): boolean {
    return (
      this.queue.size >= waitingMax &&
      this.queue.items().filter(({ request }) => !request.isStream).length >= waitingMax
    );
  }

  /** What has not ended, for an operator. */
  get work(): string {
    if (this.running !== null) return `the method ${this.running.request.method}`;
    const [stream] = this.streams?.keys() ?? [];
    if (stream !== undefined) return `the stream ${stream.request.method}`;
    return this.phase === "opening" ? "open" : "its disposal";
  }

  /** Resolves when its work has ended, once the shard's hold has ended. */
  get ended(): Promise<void> {
    return this.living ?? Promise.resolve();
  }

  /** Opens the object, or runs the calls, if the shard allows that. */
  wake(): void {
    const { object, host } = this;
    if (object !== null) this.serving ??= host.inOwnContext(() => this.serve(object));
    else if (this.isWanted) this.living ??= host.inOwnContext(() => this.live());
  }

  /** Refuses the calls that wait, and stops the object. */
  cutOff(reason: ClientError): void {
    this.backoff?.abort(reason);
    this.life?.abort(reason);
    for (const call of this.queue.items()) call.finish(moved);
    this.stop(reason);
  }

  /** Aborts the signals of the object and its running call, and cuts off its streams. Returns false if there is no object. */
  stop(reason: ClientError): boolean {
    this.life?.abort(reason);
    for (const call of this.streams?.keys() ?? []) {
      call.finish(moved);
      call.cancellation.abort(reason);
    }
    this.running?.cancellation.abort(reason);
    return this.life !== null;
  }

  /** Tells the caller of the running method that it will get no result. */
  abandon(reason: ClientError): void {
    const { running } = this;
    if (running?.request.isStream === true) running.finish(moved);
    else running?.failAfterStart(reason);
  }

  /** Lets a drain run the nested calls that wait, and for their order the calls ahead of them. */
  admitNested(): void {
    const calls = this.queue.items();
    for (const call of calls.slice(0, calls.findLastIndex(({ request }) => request.isNested) + 1))
      call.isAdmitted = true;
    this.wake();
  }

  closeIfIdle(): boolean {
    if (this.isUsed || this.life?.reason !== null) return false;
    this.life.abort(new ClientError("closed", `${this.subject} was idle`));
    return true;
  }

  private get isUsed(): boolean {
    for (const { isOver } of this.streams?.keys() ?? []) if (!isOver) return true;
    return this.serving !== null || this.queue.size > 0;
  }

  private noteUse(): void {
    const { host } = this;
    this.usedMs = host.coordinator.clock.now();
    if (host.mode === "hash" && this.object !== null) host.pool.noteUse(this);
  }

  private get nextCall(): Invocation | undefined {
    const call = this.queue.first ?? undefined;
    return this.shard.isServing || (call?.isAdmitted === true && this.shard.admits(this)) ? call : undefined;
  }

  private get isWanted(): boolean {
    const { shard } = this;
    return (
      shard.reason === null && ((this.host.mode === "key" && shard.isServing) || this.nextCall !== undefined)
    );
  }

  private async live(): Promise<void> {
    const { host, shard } = this;
    const { clock, random } = host.coordinator;
    const { standing } = host.coordinator.shutdown.work;
    standing.add(this.owner);
    host.pool.add(1);
    host.counts.objects++;
    // The program's code must not run inside the caller's `call`.
    await Promise.resolve();
    for (let failures = 0; this.isWanted && shard.isExclusive();) {
      const startMs = clock.now();
      if ((await this.liveOnce()) || host.mode === "hash") continue;
      failures = clock.now() - startMs > restartLimits.maxMs ? 1 : failures + 1;
      if (shard.reason !== null) break;
      this.backoff = new AbortController();
      await pause(waitClock(clock, 0), backoffMs(failures, restartLimits, random), this.backoff.signal);
      this.backoff = null;
    }
    host.counts.objects--;
    host.pool.add(-1);
    standing.delete(this.owner);
    this.living = null;
    if (this.queue.size === 0) shard.forget(this.key);
  }

  /** Resolves to false if `open` has thrown. */
  private async liveOnce(): Promise<boolean> {
    const { host, shard, key } = this;
    const { shutdown } = host.coordinator;
    const life = new Cancellation();
    const hold = shard.holdFor(key, life);
    [this.phase, this.life] = ["opening", life];
    try {
      const methods = await shutdown.work.call(host.mode === "key" ? "task" : "job", this.owner, hold, () =>
        host.open(hold),
      );
      await this.stayOpen({ host, owner: this.owner, hold, life, methods, isExclusive: shard.isExclusive });
      return true;
    } catch (thrown) {
      if (life.reason !== null && isCausedByAbort(thrown, life.signal)) return true;
      life.abort(new ClientError("closed", `${this.subject} has failed to open`, { cause: thrown }));
      for (const call of this.queue.items()) call.failWith("open", thrown, "refused");
      host.report(new Error(`open has failed for ${this.subject}: ${messageOf(thrown)}`, { cause: thrown }));
      return false;
    } finally {
      [this.phase, this.life] = ["closed", null];
      shard.noteQuiet();
    }
  }

  /** Serves until the signal is aborted, waits for the object's work, and disposes of it. Never rejects. */
  private async stayOpen(object: OpenObject): Promise<void> {
    const { host } = this;
    const { shutdown } = host.coordinator;
    [this.phase, this.object] = ["open", object];
    const cancelIdle = host.mode === "hash" ? this.closeWhenIdle() : null;
    this.wake();
    await whenAborted(object.life);
    cancelIdle?.();
    this.object = null;
    host.pool.forget(this);
    await this.serving;
    // A generator that ignores its signal waits for an item that nobody would get. It passes on like any hold whose work does not end.
    const streams = Promise.all([...(this.streams?.values() ?? [])]);
    if ((this.streams?.size ?? 0) > 0) await shutdown.mayPassOn(streams, host.ttlSeconds);
    [this.phase, this.streams] = ["disposing", null];
    try {
      const methods = object.methods as Partial<AsyncDisposable & Disposable> | undefined;
      const dispose = methods?.[Symbol.asyncDispose] ?? methods?.[Symbol.dispose];
      if (dispose !== undefined)
        await shutdown.work.call("job", this.owner, object.hold, () => dispose.call(methods));
    } catch (thrown) {
      host.report(
        new Error(`the disposal of ${this.subject} has failed: ${messageOf(thrown)}`, { cause: thrown }),
      );
    }
  }

  private async serve(object: OpenObject): Promise<void> {
    const { host, shard } = this;
    // The caller stores the promise of this loop first.
    await turnIfDue(host);
    for (
      let call = this.nextCall;
      call !== undefined && shard.isExclusive() && object.life.reason === null;
      call = this.nextCall
    ) {
      this.queue.delete(call);
      this.running = call;
      if (call.isAdmitted) this.admittedAtMs = host.coordinator.clock.now();
      const iterator = await runMethod(object, call);
      this.running = null;
      if (iterator !== null) this.addStream(object, call, iterator);
      if (this.queue.size > 0) await turnIfDue(host);
    }
    this.noteUse();
    this.serving = null;
    shard.noteQuiet();
  }

  private addStream(object: OpenObject, call: Invocation, iterator: AsyncIterator<unknown>): void {
    if (object.life.reason !== null) call.finish(moved);
    const streams = (this.streams ??= new Map<Invocation, Promise<void>>());
    const remove = (): void => {
      streams.delete(call);
      this.noteUse();
    };
    streams.set(call, runStream(object, call, iterator).then(remove));
  }

  /** Returns the function that cancels this. */
  private closeWhenIdle(): () => void {
    const { clock } = this.host.coordinator;
    const { idleMs } = this.host;
    let cancel = (): void => undefined;
    const wait = (delayMs: number): void => {
      const { usedMs } = this;
      const check = (): void => {
        if (this.isUsed) wait(idleMs);
        else if (this.usedMs !== usedMs) wait(Math.max(0, this.usedMs + idleMs - clock.now()));
        else this.closeIfIdle();
      };
      cancel = setWaitTimer(clock, check, Math.min(delayMs, timerMsMax), 0);
    };
    if (Number.isFinite(idleMs)) wait(idleMs);
    return () => cancel();
  }

  private get subject(): string {
    return `the key ${JSON.stringify(this.key)} of ${this.host.view.subject}`;
  }
}

function whenAborted(life: Cancellation): Promise<unknown> {
  return life.reason === null ? new Promise((resolve) => (life.listener = resolve)) : Promise.resolve();
}

/**
 * One key at its holder: the calls that wait for it, and the objects that `open` returns for it, one after the other.
 *
 * ```
 * closed → opening → open → stopping → disposing → closed
 *             └ `open` throws → closed, and for a listed key → backing-off → closed
 * ```
 *
 * Only the life cycle changes the state, and never inside a call of a public method. Everything else ends an object by aborting its signal.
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
export type ShardOfKey = {
  /** Why its hold has ended; null while it lasts. */
  readonly reason: ClientError | null;
  /** False once only admitted calls may begin. */
  readonly isServing: boolean;
  readonly isExclusive: () => boolean;
  /** Whether a drain lets this key begin an admitted call. */
  admits(object: KeyObject): boolean;
  /** The hold of one object, whose signal `cancellation` aborts. */
  holdFor(key: string, cancellation: Cancellation): ShardHold;
  /** Called when a key is no longer awaited. */
  noteQuiet(): void;
  /** Called when a key has no object, and will open none. */
  forget(key: string): void;
};

/** In the states that have an object, `cancellation` aborts the signal of its hold. */
type KeyState =
  /** No object exists. */
  | { readonly phase: "closed" }
  /** The program's `open` is running. Calls wait. */
  | { readonly phase: "opening"; readonly cancellation: Cancellation }
  | OpenState
  /** The signal is aborted, and the running call or streams have yet to end. Calls wait for the next object. */
  | { readonly phase: "stopping"; readonly cancellation: Cancellation; readonly calls: RunningCalls }
  /** The program's disposal is running. Calls wait for the next object. */
  | { readonly phase: "disposing"; readonly cancellation: Cancellation }
  /** A listed key waits after its `open` has thrown. `delay` ends that wait early. */
  | { readonly phase: "backing-off"; readonly delay: AbortController };

/** The object takes calls until its signal is aborted. The state changes a microtask after that. */
type OpenState = {
  readonly phase: "open";
  readonly cancellation: Cancellation;
  readonly calls: RunningCalls;
  readonly object: OpenObject;
};

/** The calls and streams that one object has begun. */
type RunningCalls = {
  /** The loop over the queue; null while no call can begin. */
  loop: Promise<void> | null;
  /** The call whose method is running. */
  current: Invocation | null;
  /** The streams whose generators have not ended, each with the promise of that end; null before the first. */
  streams: Map<Invocation, Promise<void>> | null;
};

const closed: KeyState = { phase: "closed" };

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
  private readonly shard: ShardOfKey;
  /** Its own, so that a close that this key's code awaits still waits for the other keys. */
  private readonly owner: WorkOwner;
  private state: KeyState = closed;
  /** Opens objects for as long as one is wanted, and resolves when the last has ended; null while it does not run. */
  private lifeCycle: Promise<void> | null = null;
  /** When a call or stream last ended. */
  private usedMs = 0;

  constructor(host: Host, shard: ShardOfKey, key: string) {
    this.host = host;
    this.shard = shard;
    this.key = key;
    this.owner = { parent: host.owner, stop: () => Promise.race([host.owner.stop(), this.ended]) };
  }

  /** Whether it runs a call, or is opening. The `open` of a listed key may be its whole task, so that does not count. */
  get isBusy(): boolean {
    const { state } = this;
    return state.phase === "opening" ? this.host.mode === "hash" : (this.calls?.loop ?? null) !== null;
  }

  /** Whether a drain waits for it: it is busy or stopping. */
  get isAwaited(): boolean {
    const { state } = this;
    return this.isBusy || ("cancellation" in state && state.cancellation.reason !== null);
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
    const { calls } = this;
    if (calls?.current) return `the method ${calls.current.request.method}`;
    const [stream] = calls?.streams?.keys() ?? [];
    if (stream !== undefined) return `the stream ${stream.request.method}`;
    return this.state.phase === "opening" ? "open" : "its disposal";
  }

  /** Resolves when its work has ended, once the shard's hold has ended. */
  get ended(): Promise<void> {
    return this.lifeCycle ?? Promise.resolve();
  }

  /** Opens the object, or runs the calls, if the shard allows that. */
  wake(): void {
    const { state, host } = this;
    if (state.phase === "open") state.calls.loop ??= host.inOwnContext(() => this.serve(state));
    else if (this.isWanted) this.lifeCycle ??= host.inOwnContext(() => this.runLifeCycle());
  }

  /** Refuses the calls that wait, and stops the object. */
  cutOff(reason: ClientError): void {
    const { state } = this;
    if (state.phase === "backing-off") state.delay.abort(reason);
    else if (state.phase !== "closed") state.cancellation.abort(reason);
    for (const call of this.queue.items()) call.finish(moved);
    this.stop(reason);
  }

  /** Aborts the signals of the object and its running call, and cuts off its streams. Returns false if there is no object. */
  stop(reason: ClientError): boolean {
    const { state, calls } = this;
    if (state.phase === "closed" || state.phase === "backing-off") return false;
    state.cancellation.abort(reason);
    for (const call of calls?.streams?.keys() ?? []) {
      call.finish(moved);
      call.cancellation.abort(reason);
    }
    calls?.current?.cancellation.abort(reason);
    return true;
  }

  /** Tells the caller of the running method that it will get no result. */
  abandon(reason: ClientError): void {
    const call = this.calls?.current;
    if (call?.request.isStream === true) call.finish(moved);
    else call?.failAfterStart(reason);
  }

  /** Lets a drain run the nested calls that wait, and for their order the calls ahead of them. */
  admitNested(): void {
    const calls = this.queue.items();
    for (const call of calls.slice(0, calls.findLastIndex(({ request }) => request.isNested) + 1))
      call.isAdmitted = true;
    this.wake();
  }

  /** Ends an open object that has no call or stream. Returns whether it has done so. */
  closeIfIdle(): boolean {
    const { state } = this;
    if (state.phase !== "open" || state.cancellation.reason !== null || this.isUsed(state)) return false;
    state.cancellation.abort(new ClientError("closed", `${this.subject} was idle`));
    return true;
  }

  /** Null in the states in which no call or stream runs. */
  private get calls(): RunningCalls | null {
    const { state } = this;
    return state.phase === "open" || state.phase === "stopping" ? state.calls : null;
  }

  private isUsed({ calls }: OpenState): boolean {
    for (const { isOver } of calls.streams?.keys() ?? []) if (!isOver) return true;
    return calls.loop !== null || this.queue.size > 0;
  }

  private noteUse(): void {
    const { host } = this;
    this.usedMs = host.coordinator.clock.now();
    if (host.mode === "hash" && this.state.phase === "open") host.pool.noteUse(this);
  }

  /** The first call that waits, if the shard lets it begin. */
  private get nextCall(): Invocation | undefined {
    const call = this.queue.first ?? undefined;
    return this.shard.isServing || (call?.isAdmitted === true && this.shard.admits(this)) ? call : undefined;
  }

  /** Whether the key needs an object: it is listed, or a call could begin. */
  private get isWanted(): boolean {
    const { shard } = this;
    return (
      shard.reason === null && ((this.host.mode === "key" && shard.isServing) || this.nextCall !== undefined)
    );
  }

  private async runLifeCycle(): Promise<void> {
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
      if ((await this.runObject()) || host.mode === "hash") continue;
      failures = clock.now() - startMs > restartLimits.maxMs ? 1 : failures + 1;
      if (shard.reason !== null) break;
      const delay = new AbortController();
      this.state = { phase: "backing-off", delay };
      await pause(waitClock(clock, 0), backoffMs(failures, restartLimits, random), delay.signal);
      this.state = closed;
    }
    host.counts.objects--;
    host.pool.add(-1);
    standing.delete(this.owner);
    this.lifeCycle = null;
    if (this.queue.size === 0) shard.forget(this.key);
  }

  /** Takes one object from its `open` to the end of its disposal. Resolves to false if `open` has thrown. */
  private async runObject(): Promise<boolean> {
    const { host, shard, key } = this;
    const { shutdown } = host.coordinator;
    const cancellation = new Cancellation();
    const hold = shard.holdFor(key, cancellation);
    this.state = { phase: "opening", cancellation };
    try {
      const methods = await shutdown.work.call(host.mode === "key" ? "task" : "job", this.owner, hold, () =>
        host.open(hold),
      );
      const object = { host, owner: this.owner, hold, methods, isExclusive: shard.isExclusive };
      await this.serveAndDispose(object, cancellation);
      return true;
    } catch (thrown) {
      if (cancellation.reason !== null && isCausedByAbort(thrown, cancellation.signal)) return true;
      cancellation.abort(new ClientError("closed", `${this.subject} has failed to open`, { cause: thrown }));
      for (const call of this.queue.items()) call.failWith("open", thrown, "refused");
      host.report(new Error(`open has failed for ${this.subject}: ${messageOf(thrown)}`, { cause: thrown }));
      return false;
    } finally {
      this.state = closed;
      shard.noteQuiet();
    }
  }

  /** Serves until the signal is aborted, waits for the object's work, and disposes of it. Never rejects. */
  private async serveAndDispose(object: OpenObject, cancellation: Cancellation): Promise<void> {
    const { host } = this;
    const { shutdown } = host.coordinator;
    const calls: RunningCalls = { loop: null, current: null, streams: null };
    const state: OpenState = { phase: "open", cancellation, calls, object };
    this.state = state;
    const cancelIdle = host.mode === "hash" ? this.closeWhenIdle(state) : null;
    this.wake();
    await whenAborted(cancellation);
    cancelIdle?.();
    this.state = { phase: "stopping", cancellation, calls };
    host.pool.forget(this);
    await calls.loop;
    // A generator that ignores its signal waits for an item that nobody would get. It passes on like any hold whose work does not end.
    const streams = Promise.all([...(calls.streams?.values() ?? [])]);
    if ((calls.streams?.size ?? 0) > 0) await shutdown.mayPassOn(streams, host.ttlSeconds);
    this.state = { phase: "disposing", cancellation };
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

  /** Runs the calls that wait, one at a time, until none may begin. */
  private async serve(state: OpenState): Promise<void> {
    const { host, shard } = this;
    const { object, cancellation, calls } = state;
    // The caller stores the promise of this loop first.
    await turnIfDue(host);
    for (
      let call = this.nextCall;
      call !== undefined && shard.isExclusive() && cancellation.reason === null;
      call = this.nextCall
    ) {
      this.queue.delete(call);
      calls.current = call;
      if (call.isAdmitted) this.admittedAtMs = host.coordinator.clock.now();
      const iterator = await runMethod(object, call);
      calls.current = null;
      if (iterator !== null) this.addStream(state, call, iterator);
      if (this.queue.size > 0) await turnIfDue(host);
    }
    this.noteUse();
    calls.loop = null;
    shard.noteQuiet();
  }

  private addStream(state: OpenState, call: Invocation, iterator: AsyncIterator<unknown>): void {
    const { object, cancellation, calls } = state;
    if (cancellation.reason !== null) call.finish(moved);
    const streams = (calls.streams ??= new Map<Invocation, Promise<void>>());
    const remove = (): void => {
      streams.delete(call);
      this.noteUse();
    };
    streams.set(call, runStream(object, call, iterator).then(remove));
  }

  /** Ends the object when it has not been used for `idleMs`. Returns the function that cancels this. */
  private closeWhenIdle(state: OpenState): () => void {
    const { clock } = this.host.coordinator;
    const { idleMs } = this.host;
    let cancel = (): void => undefined;
    const wait = (delayMs: number): void => {
      const { usedMs } = this;
      const check = (): void => {
        if (this.isUsed(state)) wait(idleMs);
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

function whenAborted(cancellation: Cancellation): Promise<unknown> {
  return cancellation.reason === null
    ? new Promise((resolve) => (cancellation.listener = resolve))
    : Promise.resolve();
}

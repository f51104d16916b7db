/**
 * Brings the objects of a shard that is to move to their end.
 *
 * A drain queues new calls, lets running ones finish, stops the objects and disposes of them, and then closes the shard, which refuses the
 * queue. A method or a disposal may await a call into its own shard, so after each second the drain admits such nested calls, which may open
 * an object again. They begin only while it waits for another key. After five seconds it closes the shard anyway, unless only admitted calls
 * are still running, which have five seconds each.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { patienceMs } from "@quorate/etcd-client/running-work";
import type { Host } from "./host.ts";
import type { KeyObject } from "./key-object.ts";

/** What a drain needs of its shard. */
export type DrainedShard = {
  readonly objects: ReadonlyMap<string, KeyObject>;
  /** Aborts all work, and refuses all calls. Only the first call counts. */
  readonly close: (reason: ClientError) => void;
  /** Called once if work has not ended in time, after `close`. */
  readonly onBlocked: () => void;
};

const admitAfterMs = 1_000;

/** One drain of one shard. Its timers run until `cancel`, so that it also reports work that outlasts the shard's close. */
export class ShardDrain {
  private readonly host: Host;
  private readonly shard: DrainedShard;
  /** The keys whose work it is waiting for. Some may have become quiet. */
  private awaited: KeyObject[] = [];
  /** Whether it has lasted five seconds, and so admits no further call. */
  private isOverdue = false;
  private cancelCheck: () => void;
  /** When it first stopped the objects, and the timer that limits their disposal; null while calls are still running. */
  private stop: { readonly atMs: number; readonly cancel: () => void } | null = null;

  constructor(host: Host, shard: DrainedShard) {
    this.host = host;
    this.shard = shard;
    this.cancelCheck = this.checkAt(admitAfterMs);
  }

  /** When it first aborted the objects' signals; null if it has not. */
  get stoppedAtMs(): number | null {
    return this.stop?.atMs ?? null;
  }

  /** Stops the objects once no key is busy, and closes the shard once no object is left. Call it at the start, and when a key is quiet. */
  advance(): void {
    // The signal of an object that was closed as idle is already aborted, so its work must not delay the start of `stopTimeoutMs`.
    const condition = this.stop === null ? "isBusy" : "isAwaited";
    while (this.awaited.at(-1)?.[condition] === false) this.awaited.pop();
    if (this.awaited.length > 0) return;
    const { shard } = this;
    const objects = [...shard.objects.values()];
    this.awaited = objects.filter((object) => object[condition]);
    if (this.awaited.length > 0) return;
    const reason = this.movedError();
    this.awaited = objects.filter((object) => object.stop(reason));
    if (this.awaited.length === 0) return shard.close(reason);
    const { coordinator, stopTimeoutMs } = this.host;
    const { clock } = coordinator;
    this.stop ??= {
      atMs: clock.now(),
      cancel: clock.setTimer(() => shard.close(reason), Math.min(stopTimeoutMs, patienceMs)),
    };
  }

  /** Whether a key may begin an admitted call, because another key's work may be waiting for it. */
  admits(object: KeyObject): boolean {
    return (
      !this.isOverdue && this.awaited.findLast((other) => other !== object && other.isAwaited) !== undefined
    );
  }

  /** Cancels its timers. */
  cancel(): void {
    this.cancelCheck();
    this.stop?.cancel();
  }

  /** Sets the timer of the next check, at which the drain will have lasted `lastedMs`. Returns the function that cancels it. */
  private checkAt(lastedMs: number): () => void {
    const { shard } = this;
    const { clock } = this.host.coordinator;
    return clock.setTimer(() => {
      this.isOverdue = lastedMs >= patienceMs;
      if (this.isOverdue && !this.awaitsOnlyCallsSince(clock.now() - patienceMs)) {
        shard.close(this.movedError());
        return shard.onBlocked();
      }
      this.cancelCheck = this.checkAt(lastedMs + admitAfterMs);
      for (const object of shard.objects.values()) object.admitNested();
    }, admitAfterMs);
  }

  /** Whether it waits only for calls that it has admitted after that time, or for the disposals that follow them. */
  private awaitsOnlyCallsSince(atMs: number): boolean {
    return [...this.shard.objects.values()].every(
      ({ isAwaited, admittedAtMs }) => !isAwaited || admittedAtMs > atMs,
    );
  }

  private movedError(): ClientError {
    return new ClientError("closed", `this process gives up a shard of ${this.host.view.subject}`);
  }
}

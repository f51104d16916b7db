/**
 * Keeps a replica's state current: loads it, applies what a watch reports, and finds out when the store is no longer the one it knew.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { type ClientError, toClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { Watch } from "@quorate/etcd-client/watch";
import { pause } from "@quorate/foundation";
import type { EntryListener } from "./applied-entry.ts";
import { ChangeReplica } from "./change-replica.ts";
import { InputReplica } from "./input-replica.ts";
import { type MachineContext, mayPass, probeEveryMs } from "./machine-context.ts";
import type { StoredEnds } from "./machine-keys.ts";
import { machineKeys } from "./machine-layout.ts";

/** Only a `ChangeReplica` takes commands. An `InputReplica` serves reads until the machine is converted. */
export type LocalState = ChangeReplica | InputReplica;

export type FollowerDeps = {
  /** Learn of every change of the state, and must not throw. Before `onLoad`, any number of entries were not reported. */
  readonly onEntry: EntryListener;
  readonly onLoad: (state: LocalState) => void;
  /** Stores the initial state, unless another replica is faster. Throws ClientError. */
  readonly create: () => Promise<unknown>;
};

/** A watch that has not reported a known write for this long is replaced. */
const stuckMs = 1_000;

/**
 * Feeds a replica's state from the checkpoint and a watch of the log.
 *
 * The watch starts before the load, and counts only while one stream serves it, because a restored store may issue the same revisions
 * again. After a break, the replica continues if the store still has its latest entry. Otherwise it loads the checkpoint.
 */
export class LogFollower {
  /** Null until the first load. */
  state: LocalState | null = null;
  /** Why the latest load or watch failed; null after a success. */
  error: ClientError | null = null;
  /** Whether the store has ever confirmed the watch. */
  isStarted = false;
  /** False while the state is loaded or checked. */
  isFollowing = false;
  /** How often the watch has reported that a writer has given up its turn. */
  passes = 0;
  private readonly context: MachineContext;
  private readonly deps: FollowerDeps;
  /** The state has everything up to this revision. */
  private revision = 0;
  /** The revision of the latest entry or head. */
  private changedRevision = 0;
  private loads = 0;
  /** Whether it is reading the keys that an event refers to. */
  private isTaking = false;
  private watch: Watch | null = null;
  private session: object | null = null;
  private lastSync: Promise<unknown> = Promise.resolve();
  private nextSync: Promise<void> | null = null;

  constructor(context: MachineContext, deps: FollowerDeps) {
    this.context = context;
    this.deps = deps;
  }

  start(): void {
    onAbort(this.context.serving, () => this.restart());
    void this.follow();
    void this.probeRegularly();
  }

  /** Resolves when the state has every entry that was written before the call. Concurrent calls share a read. Waits out an outage.
   * Throws ClientError. */
  sync(): Promise<void> {
    this.nextSync ??= this.lastSync.then(() => {
      this.nextSync = null;
      return this.syncRepeatedly();
    });
    this.lastSync = this.nextSync.catch(() => undefined);
    return this.nextSync;
  }

  /**
   * Call it before a read of the head and the tip, and give the returned function the result. That waits until the state has reached
   * them, and resolves to false if the replica has begun to load instead.
   */
  beginCheck(): (ends: Pick<StoredEnds, "head" | "tip">) => Promise<boolean> {
    const { loads, revision, changedRevision } = this;
    return async ({ head, tip }) => {
      if (this.loads !== loads || !this.isFollowing) return false;
      const latest = Math.max(head?.modRevision ?? 0, tip?.modRevision ?? 0);
      const isReplaced = head === null || (latest <= revision && latest !== changedRevision);
      if (!isReplaced && this.watch?.session === this.session) return this.reach(latest);
      this.restart();
      return false;
    };
  }

  /** Waits for the entry or head that was written at a revision. Resolves to false if the replica has begun to load instead. */
  async reach(revision: number): Promise<boolean> {
    const { loads } = this;
    const isBroken = (): boolean => !this.isFollowing || this.loads !== loads;
    for (;;) {
      const before = this.revision;
      await this.context.until(() => this.revision >= revision || isBroken(), stuckMs);
      if (isBroken()) return false;
      if (this.revision >= revision) return true;
      if (this.revision === before && !this.isTaking) this.restart();
    }
  }

  private async syncRepeatedly(): Promise<void> {
    const { serving, coordinator } = this.context;
    for (let failures = 1; ; failures++) {
      try {
        if (await this.syncOnce()) return this.state?.noteContact();
      } catch (error) {
        serving.throwIfAborted();
        if (!mayPass(toClientError(error))) throw error;
        await pause(coordinator.clock, retryDelayMs(failures, coordinator.random), serving);
      }
    }
  }

  /** Resolves to false if the replica has begun to load. */
  private async syncOnce(): Promise<boolean> {
    const { keys, serving } = this.context;
    await this.context.until(() => this.isFollowing || this.error !== null);
    serving.throwIfAborted();
    if (this.error !== null) throw this.error;
    const check = this.beginCheck();
    return check(await keys.readEnds());
  }

  private restart(): void {
    this.isFollowing = false;
    this.watch?.close();
    this.context.notify();
  }

  private async probeRegularly(): Promise<void> {
    const { coordinator, serving } = this.context;
    while (!serving.aborted) {
      await pause(coordinator.caller.timers.periodClock, probeEveryMs, serving);
      await this.sync().catch(() => undefined);
      // Some conditions change with time alone.
      this.context.notify();
    }
  }

  private async follow(): Promise<void> {
    const { context } = this;
    const { clock, random, watches } = context.coordinator;
    const { prefix, serving } = context;
    for (let failures = 0; !serving.aborted;) {
      let watch: Watch | null = null;
      try {
        watch = new Watch(watches, {
          from: prefix + machineKeys.head,
          to: prefix + machineKeys.running,
          without: "deletes",
        });
        // Only the end of `serving` may close the watch during the load.
        const forget = onAbort(serving, () => watch?.close());
        await watch.started.finally(forget);
        [this.session, this.isStarted] = [watch.session, true];
        context.notify();
        await this.load();
        serving.throwIfAborted();
        [this.watch, this.isFollowing, this.error, failures] = [watch, true, null, 0];
        this.loads++;
        context.notify();
        await this.takeEvents(watch);
      } catch (cause) {
        const error = toClientError(cause);
        if (error.code === "machine-stopped") this.stopUnlessBroken(watch, error);
        else if (!["compacted", "cluster-changed", "future-revision"].includes(error.code))
          this.error = error;
        failures++;
      }
      watch?.close();
      this.restart();
      if (failures > 0) await pause(clock, retryDelayMs(failures, random), serving);
    }
  }

  /** Unlike a loop over the watch, an error leaves it open. */
  private async takeEvents(watch: Watch): Promise<void> {
    const { context } = this;
    const batches = watch[Symbol.asyncIterator]();
    for (let next = await batches.next(); next.done !== true; next = await batches.next()) {
      for (const [at, { keyValue }] of next.value.events.entries()) {
        if (at > 0 && context.keys.isIterationLong) await context.keys.nextIteration();
        if (watch.session === this.session && !context.serving.aborted) await this.take(keyValue);
      }
      if (watch.session !== this.session) return;
      context.notify();
    }
  }

  /** Once the watch has broken, a read may have reached a restored store, whose keys only seem damaged. */
  private stopUnlessBroken(watch: Watch | null, error: ClientError): void {
    if (watch?.session === this.session) this.context.stop(error);
  }

  private async take(stored: KeyValue): Promise<void> {
    const { state, context } = this;
    if (stored.modRevision <= this.revision || state === null) return;
    const key = stored.keyText().slice(context.prefix.length);
    if (key === machineKeys.pass) this.passes++;
    this.isTaking = true;
    try {
      if (key.startsWith(machineKeys.log)) await state.take(stored, this.deps.onEntry);
      else if (key !== machineKeys.head) return;
      // At the head's own revision, so that the listeners miss no later command.
      else if (!state.follow(stored)) await this.replace(await context.keys.readEnds(stored.modRevision));
    } finally {
      this.isTaking = false;
    }
    this.revision = this.changedRevision = stored.modRevision;
  }

  private async load(): Promise<void> {
    let ends = await this.context.keys.readEnds();
    for (; ends.head === null; ends = await this.context.keys.readEnds()) {
      if (ends.tip !== null) throw this.context.keys.damagedError();
      await this.deps.create();
    }
    if ((await this.state?.resume(ends, this.deps.onEntry)) !== true) await this.replace(ends);
    this.revision = ends.revision;
    this.changedRevision = Math.max(ends.head.modRevision, ends.tip?.modRevision ?? 0);
  }

  private async replace(ends: StoredEnds): Promise<void> {
    const { context } = this;
    if (ends.head === null) throw context.keys.damagedError();
    const head = context.parseHead(ends.head);
    this.state = await (head.format === 1
      ? InputReplica.load(context, ends.head, head, ends)
      : ChangeReplica.load(context, ends.head, head, ends));
    this.deps.onLoad(this.state);
  }
}

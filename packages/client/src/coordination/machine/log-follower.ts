/**
 * Keeps a replica's state current: loads it, applies what a watch reports, and finds out when the store is no longer the one it knew.
 *
 * The watch starts before the load, and counts only while one stream serves it, because a restored store may issue the same revisions
 * again. After a break, the replica continues if the store still has its latest batch. Otherwise it loads the checkpoint.
 */

import { pause } from "@quorate/foundation";
import { type AppliedBatch, type Batch, MachineRunner } from "@quorate/machine";
import { onAbort } from "../../abort.ts";
import { retryDelayMs } from "../../backoff.ts";
import { type ClientError, toClientError } from "../../client-error.ts";
import { KeyValue } from "../../keys/key-value.ts";
import { rangeCall } from "../../keys/kv.ts";
import { op, type RangeOptions, rangeRequest } from "../../keys/operation.ts";
import { rangePages } from "../../keys/range-pages.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import { Watch } from "../../watches/watch.ts";
import { decodeStored, encodeState, LocalState } from "./local-state.ts";
import { type MachineContext, mayPass, probeEveryMs } from "./machine-context.ts";
import {
  checkpointId,
  chunkKey,
  epochOf,
  type MachineHead,
  machineFormat,
  machineKeys,
} from "./machine-layout.ts";

/** Learns of every change of the state. Its functions must not throw. */
export type FollowerListener = {
  readonly onBatch: (batch: Batch, applied: AppliedBatch, stored: KeyValue) => void;
  /** The state was replaced, and any number of batches were not reported. */
  readonly onLoad: (state: LocalState) => void;
};

/** A watch that has not reported a known write for this long is replaced. */
const stuckMs = 1_000;
const pageSize = 10_000;
/** A load applies batches for this long in each event-loop iteration. */
const iterationMs = 10;

/** See the top of this file. */
export class LogFollower {
  /** Null until the first load. */
  state: LocalState | null = null;
  /** Why the latest load or watch failed; null after a success. */
  error: ClientError | null = null;
  /** Whether the store has ever confirmed the watch. */
  isStarted = false;
  /** False while the state is loaded or checked. */
  isFollowing = false;
  private readonly context: MachineContext;
  private readonly listener: FollowerListener;
  /** The state has everything up to this revision. */
  private revision = 0;
  /** The revision of the latest batch or head. */
  private changedRevision = 0;
  private loads = 0;
  private watch: Watch | null = null;
  private session: object | null = null;
  private lastSync: Promise<unknown> = Promise.resolve();
  private nextSync: Promise<void> | null = null;

  constructor(context: MachineContext, listener: FollowerListener) {
    this.context = context;
    this.listener = listener;
  }

  start(): void {
    onAbort(this.context.serving, () => this.restart());
    void this.follow();
    void this.probeRegularly();
  }

  /** Resolves when the state has every batch that was written before the call. Concurrent calls share a read. Waits out an outage.
   * Throws ClientError. */
  sync(): Promise<void> {
    this.nextSync ??= this.lastSync.then(() => {
      this.nextSync = null;
      return this.syncRepeatedly();
    });
    this.lastSync = this.nextSync.catch(() => undefined);
    return this.nextSync;
  }

  /** Waits for the batch or head that was written at a revision. Resolves to false if the replica has begun to load instead. */
  async reach(revision: number): Promise<boolean> {
    const { loads } = this;
    const isBroken = (): boolean => !this.isFollowing || this.loads !== loads;
    for (;;) {
      const before = this.revision;
      await this.context.until(() => this.revision >= revision || isBroken(), stuckMs);
      if (isBroken()) return false;
      if (this.revision >= revision) return true;
      if (this.revision === before) this.restart();
    }
  }

  private async syncRepeatedly(): Promise<void> {
    const { serving, coordinator } = this.context;
    for (let failures = 1; ; failures++) {
      try {
        if (await this.syncOnce()) return;
      } catch (error) {
        serving.throwIfAborted();
        if (!mayPass(toClientError(error))) throw error;
        await pause(coordinator.clock, retryDelayMs(failures, coordinator.random), serving);
      }
    }
  }

  /** Resolves to false if the replica has begun to load. */
  private async syncOnce(): Promise<boolean> {
    const { prefix, serving, coordinator } = this.context;
    await this.context.until(() => this.isFollowing || this.error !== null);
    serving.throwIfAborted();
    if (this.error !== null) throw this.error;
    const { loads, revision, changedRevision } = this;
    const { results } = await beginTxn(coordinator.caller)
      .do(op.get(prefix + machineKeys.head), op.get(prefix + machineKeys.tip))
      .commit({ signal: serving });
    if (this.loads !== loads || !this.isFollowing) return false;
    const latest = Math.max(results[0]?.modRevision ?? 0, results[1]?.modRevision ?? 0);
    const isReplaced = results[0] === null || (latest <= revision && latest !== changedRevision);
    if (!isReplaced && this.watch?.session === this.session) return this.reach(latest);
    this.restart();
    return false;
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
        for await (const { events } of watch) {
          if (watch.session !== this.session || !events.every(({ keyValue }) => this.take(keyValue))) break;
          context.notify();
        }
      } catch (cause) {
        const error = toClientError(cause);
        if (error.code === "machine-stopped") context.stop(error);
        else if (error.code !== "compacted" && error.code !== "cluster-changed") this.error = error;
        failures++;
      }
      watch?.close();
      this.restart();
      if (failures > 0) await pause(clock, retryDelayMs(failures, random), serving);
    }
  }

  /** Returns false if the state must be loaded. */
  private take(stored: KeyValue): boolean {
    const { state, context } = this;
    if (stored.modRevision <= this.revision) return true;
    if (state === null || context.serving.aborted) return false;
    const key = stored.keyText().slice(context.prefix.length);
    if (key === machineKeys.head) {
      if (!state.follow(stored)) return false;
    } else if (key.startsWith(machineKeys.log)) this.apply(state, stored);
    else return true;
    this.revision = this.changedRevision = stored.modRevision;
    state.charge();
    return true;
  }

  private apply(state: LocalState, stored: KeyValue): void {
    const { batch, applied } = state.apply(stored);
    if (applied !== null && state === this.state) this.listener.onBatch(batch, applied, stored);
  }

  private async load(): Promise<void> {
    const { prefix, serving, coordinator } = this.context;
    const known = this.state;
    const last = known?.lastBatch ?? null;
    const { results, revision } = await beginTxn(coordinator.caller)
      .do(op.get(prefix + machineKeys.head), op.get(prefix + machineKeys.tip), op.get(last?.key ?? prefix))
      .commit({ signal: serving });
    const [storedHead = null, tip, storedLast = null] = results;
    if (storedHead === null) {
      await this.create();
      return this.load();
    }
    const fresh = new LocalState(this.context, storedHead);
    const { id, checkpoint, epoch } = fresh.head;
    const continues =
      known?.head.id === id &&
      known.head.checkpoint.id === checkpoint.id &&
      (known.seal?.epoch ?? epoch) === epoch &&
      // The same seal, which a restored store may lack.
      (known.seal === null ||
        known.head.epoch < epoch ||
        known.storedHead.modRevision === storedHead.modRevision) &&
      (known.batches === checkpoint.batches ||
        (storedLast !== null && storedLast.modRevision === last?.modRevision));
    const state = continues ? known : fresh;
    const minModRevision = continues && known.batches > checkpoint.batches ? (last?.modRevision ?? 0) + 1 : 0;
    if (!continues) fresh.charge(checkpoint.bytes - checkpoint.stateBytes);
    if (!continues) await this.restore(fresh, revision);
    const log: KeyValue[] = [];
    for await (const stored of this.read(machineKeys.log, { revision, minModRevision })) log.push(stored);
    await this.replay(
      state,
      log.sort((one, other) => one.modRevision - other.modRevision),
    );
    state.follow(storedHead);
    state.charge();
    this.state = state;
    this.revision = revision;
    this.changedRevision = Math.max(storedHead.modRevision, tip?.modRevision ?? 0);
    if (state.batches !== (tip?.version ?? 0))
      throw this.context.stoppedError(
        "some of its keys were deleted or written by another program",
        "restore a backup, or delete all its keys",
      );
    if (!continues) this.listener.onLoad(state);
  }

  private async restore({ head: { checkpoint }, runner }: LocalState, revision: number): Promise<void> {
    const writer = runner.restore();
    for await (const { value } of this.read(chunkKey(checkpoint.id), { revision })) {
      writer.write(value);
      await this.context.nextIteration();
    }
    decodeStored(this.context, "its checkpoint", () => writer.finish());
  }

  private async replay(state: LocalState, log: readonly KeyValue[]): Promise<void> {
    const { prefix, serving, coordinator } = this.context;
    let startMs = coordinator.clock.now();
    for (const stored of log) {
      serving.throwIfAborted();
      const epoch = epochOf(stored.keyText().slice(prefix.length));
      if (epoch > (state.seal ?? state.head.checkpoint).epoch) state.beginEpoch(epoch);
      this.apply(state, stored);
      state.charge();
      if (coordinator.clock.now() - startMs < iterationMs) continue;
      await this.context.nextIteration();
      startMs = coordinator.clock.now();
    }
  }

  private async *read(keys: string, options: RangeOptions): AsyncGenerator<KeyValue, void, undefined> {
    const { prefix, serving, coordinator } = this.context;
    const request = rangeRequest({ prefix: prefix + keys }, options);
    for await (const page of rangePages(
      rangeCall(coordinator.caller, { signal: serving }),
      request,
      pageSize,
    ))
      for (const wire of page.kvs) yield new KeyValue(wire);
  }

  /** Stores this replica's initial state, unless another replica is faster. */
  private async create(): Promise<void> {
    const { prefix, serving, coordinator, definition } = this.context;
    const runner = new MachineRunner(definition);
    const { chunks, ...sizes } = await encodeState(this.context, runner);
    const id = `${this.context.id}-${coordinator.nextNumber()}`;
    const checkpoint = { id: checkpointId(0, id), epoch: 0, batches: 0, chunks: chunks.length, ...sizes };
    const head: MachineHead = {
      format: machineFormat,
      id,
      identity: this.context.identity,
      version: runner.activeVersion,
      epoch: 0,
      checkpoint,
    };
    const { succeeded, results } = await beginTxn(coordinator.caller)
      .if(compare.missing(prefix + machineKeys.head), compare.missing(prefix + machineKeys.tip))
      .do(
        op.put(prefix + machineKeys.head, JSON.stringify(head)),
        ...chunks.map((chunk, number) => op.put(prefix + chunkKey(checkpoint.id, number), chunk)),
      )
      .else(op.get(prefix + machineKeys.head))
      .commit({ signal: serving, repeatable: true });
    if (!succeeded && results[0] === null)
      throw this.context.stoppedError("its head was deleted", "restore a backup, or delete all its keys");
  }
}

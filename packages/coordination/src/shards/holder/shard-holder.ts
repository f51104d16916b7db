/**
 * One process's part in holding the shards of a name: its lease and record, and the loop that writes whatever the view shows to be due.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { type Lease, releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn } from "@quorate/etcd-client/txn";
import { pause, timerMsMax } from "@quorate/foundation";
import { explain, lostError } from "../../errors.ts";
import type { Destination } from "../exchange.ts";
import { type ProcessRecord, shardKeys } from "../shard-layout.ts";
import type { Host } from "./host.ts";
import { Planner, type Write } from "./planner.ts";
import { ShardHolds } from "./shard-holds.ts";

/** What a holder needs of its process's calls. */
export type Reception = {
  /** As in a {@link ProcessRecord}. */
  readonly address: string | null;
  /** Delivers the requests for a process ID. Returns the function that ends this. */
  receive(process: string, destination: Destination, onAddress: () => void): () => void;
};

export type HolderOptions = {
  readonly reception: Reception;
  readonly meta: unknown;
  readonly settleMs: number;
  /** The names of all shards. */
  readonly names: () => ReadonlySet<string>;
};

/** A process, once it has an ID. */
type Parts = { readonly id: string; readonly holds: ShardHolds; readonly planner: Planner };

/** How long a write waits for the watch before it reads, and a stop for the next plan before it drains. */
const watchMs = 250;

/** Holds this process's share of the shards until it is stopped. */
export class ShardHolder {
  /** Resolves when the shards are handed over, or their work has exceeded `stopTimeoutMs`, or the store is out of reach. */
  readonly stopped: Promise<void>;
  /** Resolves when it holds nothing any more. */
  readonly ended: Promise<void>;
  private readonly host: Host;
  private readonly options: HolderOptions;
  private readonly resolveStopped: () => void;
  private readonly stopping = new AbortController();
  /** Aborted when a stop has left no shard. */
  private readonly emptied = new AbortController();
  private parts: Parts | null = null;
  private lease: Lease | null = null;
  private firstRevision = 0;
  private stopMs = 0;
  private isSettled = false;
  /** Whether a stop has waited long enough for the plan that names the successors. */
  private isLeaving = false;
  /** When the planner must be asked again. */
  private planAtMs = 0;
  private wake = (): void => undefined;
  private readonly cleanUps: (() => void)[] = [];

  constructor(host: Host, options: HolderOptions) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.stopped = promise.then(() => this.awaitOutlived());
    this.resolveStopped = resolve;
    this.host = host;
    this.options = options;
    this.ended = this.run();
  }

  get isStopping(): boolean {
    return this.stopping.signal.aborted;
  }

  /** Whether this process has a shard's hold, and its signal is not aborted. */
  holds(shard: string, token: number): boolean {
    const held = this.parts?.holds.held.get(shard);
    return held?.token === token && held.isExclusive() && held.reason === null;
  }

  /** Call it when the list of keys has changed. */
  replan(): void {
    this.planAtMs = 0;
    this.wake();
  }

  /** Begins the handover. */
  stop(): Promise<void> {
    if (this.stopping.signal.aborted) return this.stopped;
    this.stopMs = this.host.coordinator.clock.now();
    this.stopping.abort();
    const leave = (): void => {
      this.isLeaving = true;
      this.follow();
    };
    if (this.parts !== null) this.cleanUps.push(this.host.coordinator.clock.setTimer(leave, watchMs));
    this.follow();
    return this.stopped;
  }

  private get isDone(): boolean {
    return (
      this.host.coordinator.caller.lifetime.aborted ||
      (this.stopping.signal.aborted && (this.parts?.holds.held.size ?? 0) === 0)
    );
  }

  private async run(): Promise<void> {
    const { coordinator, ttlSeconds } = this.host;
    const { leases, caller, clock, random } = coordinator;
    const signal = AbortSignal.any([this.stopping.signal, caller.lifetime]);
    let reported = "";
    const report = (cause: unknown): void => {
      const error = explain(cause, this.host.view.subject);
      const isOfLease = ["lease-lost", "lease-not-found"].includes(error.code);
      if (!signal.aborted && !isOfLease && error.code !== reported) this.host.report(error);
      if (!isOfLease) reported = error.code;
    };
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        // Its revocation deletes all of this holder's keys, also those that a late claim would leave under a shared lease.
        const lease = await leases.grantFor("hold", { ttlSeconds, signal });
        await this.holdUnder(lease, report, () => ([failures, reported] = [0, ""]));
      } catch (cause) {
        report(cause);
      }
      await pause(clock, retryDelayMs(failures + 1, random), signal);
    }
    this.follow();
    while (!this.isDone) await this.sleep(Number.POSITIVE_INFINITY);
    for (const cleanUp of this.cleanUps) cleanUp();
    this.resolveStopped();
  }

  /** A stop waits for the work of a lost shard like any other, although nothing is left to hand over. */
  private async awaitOutlived(): Promise<void> {
    const { coordinator, owner, stopTimeoutMs } = this.host;
    const work = Array.from(this.parts?.holds.outlived ?? [], ({ workEnded }) => workEnded);
    const leftMs = this.stopMs + stopTimeoutMs - coordinator.clock.now();
    if (work.length > 0 && leftMs > 0)
      await coordinator.shutdown.workEndsWithin(owner, Promise.all(work), leftMs);
  }

  /** Resolves when the lease has ended, or nothing is left under it after a stop. */
  private async holdUnder(
    lease: Lease,
    report: (cause: unknown) => void,
    onSuccess: () => void,
  ): Promise<void> {
    const { coordinator, view } = this.host;
    const { clock, random } = coordinator;
    const { holds } = (this.parts ??= this.begin(lease));
    const forget = onAbort(lease.signal, () => {
      const error = lostError(view.subject, lease.signal.reason);
      if (holds.held.size > 0 && error.code === "lost") this.host.report(error);
      this.wake();
    });
    const signal = AbortSignal.any([lease.signal, this.emptied.signal]);
    this.lease = lease;
    this.follow();
    for (let failures = 0; lease.isHeld() && !this.isDone;) {
      try {
        if (view.mirror.revision === 0) await this.awaitView(signal);
        const writes = this.findWrites(lease);
        if (writes.length === 0) await this.sleep(this.planAtMs - clock.now());
        else await this.commit(writes, signal);
        failures = 0;
        onSuccess();
      } catch (cause) {
        if (!signal.aborted) report(cause);
        await pause(clock, retryDelayMs(++failures, random), signal);
      }
    }
    forget();
    this.lease = null;
    this.follow();
    // A lease that cannot be revoked expires.
    if (lease.isHeld()) await lease.revoke({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
  }

  /** A load is current, so only one that is late or has failed needs `sync`, which scans all keys again. Throws ClientError. */
  private async awaitView(signal: AbortSignal): Promise<void> {
    const { mirror } = this.host.view;
    await mirror.until(() => mirror.revision > 0 || mirror.error !== null, watchMs, signal);
    if (mirror.revision === 0)
      await mirror.sync(this.host.coordinator.caller.settings.requestTimeoutMs, signal);
  }

  private begin(lease: Lease): Parts {
    const { host, options, cleanUps } = this;
    const { view, coordinator } = host;
    const { caller, clock } = coordinator;
    // Processes can draw the same random numbers, but not get the same lease.
    const id = `${lease.id.toString(36)}-${coordinator.nextNumber()}`;
    const holds = new ShardHolds(host, id, () => {
      if (this.isDone) this.emptied.abort();
      // A hold whose work is given up passes on in the background.
      else if (this.stopping.signal.aborted && !holds.hasWork) this.resolveStopped();
      this.wake();
    });
    const listener = (shards: readonly string[], hasPlanInputChanged: boolean): void => {
      if (hasPlanInputChanged) this.follow(shards);
      else holds.review(shards);
    };
    const settle = (): void => {
      this.isSettled = true;
      this.wake();
    };
    view.listeners.add(listener);
    caller.queueKeys.add(holds);
    cleanUps.push(
      () => view.listeners.delete(listener),
      () => caller.queueKeys.delete(holds),
      options.reception.receive(id, holds, () => this.wake()),
      clock.setTimer(settle, Math.min(options.settleMs, timerMsMax)),
      onAbort(caller.lifetime, () => this.wake()),
    );
    return { id, holds, planner: new Planner(host, id, options.names) };
  }

  /** Passes the plan on to the holds. */
  private follow(changed: readonly string[] = []): void {
    const { parts, host } = this;
    const hasSuccessor = [...host.view.processes.values()].some(
      (one) => one.id !== parts?.id && !one.isClosing && one.mode === host.mode,
    );
    parts?.holds.want(this.findWanted(parts, hasSuccessor), changed, this.lease, {
      isClosing: this.isStopping,
      hasSuccessor,
    });
    this.replan();
  }

  private findWanted({ id, holds }: Parts, hasSuccessor: boolean): Set<string> {
    const { view, mode } = this.host;
    if (this.lease === null) return new Set();
    // Without a plan, as after an operator has deleted it, nothing moves until there is the next one.
    const planned =
      view.plan === null
        ? new Set(holds.held.keys())
        : view.plan.mode === mode
          ? view.plannedFor(id)
          : new Set<string>();
    if (!this.stopping.signal.aborted) return planned;
    // A shard is served until its successor is named.
    return new Set(
      hasSuccessor && !this.isLeaving ? [...planned].filter((shard) => holds.held.has(shard)) : [],
    );
  }

  private findWrites(lease: Lease): Write[] {
    const { host, options } = this;
    const { view, coordinator, mode } = host;
    const { id, holds, planner } = this.parts as Parts;
    const stored = view.processes.get(id);
    const { address } = options.reception;
    // A process that nobody can call yet takes no shards.
    if (address === "" && this.firstRevision === 0 && stored === undefined) {
      this.planAtMs = Number.POSITIVE_INFINITY;
      return [];
    }
    this.firstRevision ||= stored?.firstRevision ?? 0;
    const { isSettled } = this;
    const record: ProcessRecord = {
      ...{ replica: coordinator.replica, meta: options.meta, address, mode, firstRevision: 0 },
      ...{ isSettled, isClosing: this.stopping.signal.aborted, blocked: holds.blockedKeys },
    };
    const texts = [record, { ...record, firstRevision: this.firstRevision }].map((one) =>
      JSON.stringify(one),
    );
    if (stored?.lease !== lease.id || !texts.includes(stored.text))
      return [
        {
          guards: [],
          operations: [op.put(view.prefix + shardKeys.processes + id, texts[1] ?? "", { lease })],
        },
      ];
    if (this.planAtMs <= coordinator.clock.now()) {
      const { write, againAtMs } = planner.step();
      this.planAtMs = againAtMs;
      if (write !== null) return [write];
    }
    return holds.writes(lease);
  }

  /** Resolves when the view shows what the writes have done, or why they have failed. Throws ClientError. */
  private async commit(writes: readonly Write[], signal: AbortSignal): Promise<void> {
    const { coordinator, view } = this.host;
    const { mirror } = view;
    const { revision: before } = mirror;
    const timeoutMs = coordinator.caller.settings.requestTimeoutMs;
    const results = await Promise.all(
      writes.map((write) =>
        beginTxn(coordinator.caller)
          .if(...write.guards)
          .do(...write.operations)
          .commit({ signal, repeatable: true }),
      ),
    );
    const revision = Math.max(
      before + 1,
      ...results.map((result) => (result.succeeded ? result.revision : 0)),
    );
    coordinator.history.noteWrite(revision);
    if (!(await mirror.until(() => mirror.revision >= revision, watchMs, signal)))
      await mirror.sync(timeoutMs, signal);
  }

  /** Resolves after a time, or when something may be due. */
  private sleep(timeMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel?.();
        resolve();
      };
      const cancel = Number.isFinite(timeMs)
        ? this.host.coordinator.clock.setTimer(wake, Math.max(0, timeMs))
        : null;
      this.wake = wake;
    });
  }
}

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

/** This process among the holders of a name. It gets its ID with its first lease, and keeps it under later ones. */
type Process = {
  readonly id: string;
  readonly holds: ShardHolds;
  readonly planner: Planner;
  /** As in a {@link ProcessRecord}; 0 until the view has shown its record. */
  firstRevision: number;
  /** Whether it has run for `settleMs`. */
  isSettled: boolean;
  /** When the planner must be asked again. */
  planAtMs: number;
};

/** Whether the holder can write. A stop can come in each of these states. */
type LeaseState =
  /** It waits for its first lease. */
  | { readonly phase: "starting"; readonly process: null }
  /** It writes its record, the plan and its claims under this lease. */
  | { readonly phase: "leased"; readonly process: Process; readonly lease: Lease }
  /** Its lease has ended or is being revoked, so it wants no shards. */
  | { readonly phase: "unleased"; readonly process: Process };

/** How far a stop has come. `stoppedAtMs` is the time of the call of `stop`. */
type StopState =
  /** `stopping` ends the requests for a lease. */
  | { readonly phase: "running"; readonly stopping: AbortController }
  /** It takes no more shards, and serves each of its own until the plan names a successor, if there can be one. */
  | { readonly phase: "awaiting-plan"; readonly stoppedAtMs: number }
  /** It has waited long enough for that plan, and drains all shards. */
  | { readonly phase: "leaving"; readonly stoppedAtMs: number };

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
  /** Aborted when a stop has left no shard. */
  private readonly emptied = new AbortController();
  private leaseState: LeaseState = { phase: "starting", process: null };
  private stopState: StopState;
  /** Ends the present {@link sleep}, if there is one. */
  private wake = (): void => undefined;
  private readonly cleanUps: (() => void)[] = [];

  constructor(host: Host, options: HolderOptions) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.stopped = promise.then(() => this.awaitOutlived());
    this.resolveStopped = resolve;
    this.host = host;
    this.options = options;
    const stopping = new AbortController();
    this.stopState = { phase: "running", stopping };
    this.ended = this.run(stopping.signal);
  }

  get isStopping(): boolean {
    return this.stopState.phase !== "running";
  }

  /** Whether this process has a shard's hold, and its signal is not aborted. */
  holds(shard: string, token: number): boolean {
    const held = this.leaseState.process?.holds.held.get(shard);
    return held?.token === token && held.isExclusive() && held.reason === null;
  }

  /** Call it when the list of keys has changed. */
  replan(): void {
    const { process } = this.leaseState;
    if (process !== null) process.planAtMs = 0;
    this.wake();
  }

  /** Begins the handover. */
  stop(): Promise<void> {
    const { stopState } = this;
    if (stopState.phase !== "running") return this.stopped;
    const { clock } = this.host.coordinator;
    const stoppedAtMs = clock.now();
    this.stopState = { phase: "awaiting-plan", stoppedAtMs };
    stopState.stopping.abort();
    const leave = (): void => {
      this.stopState = { phase: "leaving", stoppedAtMs };
      this.follow();
    };
    if (this.leaseState.phase !== "starting") this.cleanUps.push(clock.setTimer(leave, watchMs));
    this.follow();
    return this.stopped;
  }

  private get isDone(): boolean {
    return (
      this.host.coordinator.caller.lifetime.aborted ||
      (this.isStopping && (this.leaseState.process?.holds.held.size ?? 0) === 0)
    );
  }

  private async run(stopping: AbortSignal): Promise<void> {
    const { coordinator, ttlSeconds } = this.host;
    const { leases, caller, clock, random } = coordinator;
    const signal = AbortSignal.any([stopping, caller.lifetime]);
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
    const work = Array.from(this.leaseState.process?.holds.outlived ?? [], ({ workEnded }) => workEnded);
    const stoppedAtMs = this.stopState.phase === "running" ? 0 : this.stopState.stoppedAtMs;
    const leftMs = stoppedAtMs + stopTimeoutMs - coordinator.clock.now();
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
    const process = this.leaseState.process ?? this.createProcess(lease);
    this.leaseState = { phase: "leased", process, lease };
    const forget = onAbort(lease.signal, () => {
      const error = lostError(view.subject, lease.signal.reason);
      if (process.holds.held.size > 0 && error.code === "lost") this.host.report(error);
      this.wake();
    });
    const signal = AbortSignal.any([lease.signal, this.emptied.signal]);
    this.follow();
    for (let failures = 0; lease.isHeld() && !this.isDone;) {
      try {
        if (view.mirror.revision === 0) await this.awaitView(signal);
        const writes = this.findWrites(process, lease);
        if (writes.length === 0) await this.sleep(process.planAtMs - clock.now());
        else await this.commit(writes, signal);
        failures = 0;
        onSuccess();
      } catch (cause) {
        if (!signal.aborted) report(cause);
        await pause(clock, retryDelayMs(++failures, random), signal);
      }
    }
    forget();
    this.leaseState = { phase: "unleased", process };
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

  /** Gives this process its ID, and begins to follow the view and to take calls. */
  private createProcess(lease: Lease): Process {
    const { host, options, cleanUps } = this;
    const { view, coordinator } = host;
    const { caller, clock } = coordinator;
    // Processes can draw the same random numbers, but not get the same lease.
    const id = `${lease.id.toString(36)}-${coordinator.nextNumber()}`;
    const holds = new ShardHolds(host, id, () => {
      if (this.isDone) this.emptied.abort();
      // A hold whose work is given up passes on in the background.
      else if (this.isStopping && !holds.hasWork) this.resolveStopped();
      this.wake();
    });
    const planner = new Planner(host, id, options.names);
    const process: Process = { id, holds, planner, firstRevision: 0, isSettled: false, planAtMs: 0 };
    const listener = (shards: readonly string[], hasPlanInputChanged: boolean): void => {
      if (hasPlanInputChanged) this.follow(shards);
      else holds.review(shards);
    };
    const settle = (): void => {
      process.isSettled = true;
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
    return process;
  }

  /** Passes the plan on to the holds. */
  private follow(changed: readonly string[] = []): void {
    const { leaseState, host } = this;
    const { process } = leaseState;
    const lease = leaseState.phase === "leased" ? leaseState.lease : null;
    const hasSuccessor = [...host.view.processes.values()].some(
      (one) => one.id !== process?.id && !one.isClosing && one.mode === host.mode,
    );
    process?.holds.want(this.findWanted(process, hasSuccessor), changed, lease, {
      isClosing: this.isStopping,
      hasSuccessor,
    });
    this.replan();
  }

  private findWanted({ id, holds }: Process, hasSuccessor: boolean): Set<string> {
    const { view, mode } = this.host;
    if (this.leaseState.phase !== "leased") return new Set();
    // Without a plan, as after an operator has deleted it, nothing moves until there is the next one.
    const planned =
      view.plan === null
        ? new Set(holds.held.keys())
        : view.plan.mode === mode
          ? view.plannedFor(id)
          : new Set<string>();
    const { phase } = this.stopState;
    if (phase === "running") return planned;
    // A shard is served until its successor is named.
    return new Set(
      hasSuccessor && phase === "awaiting-plan" ? [...planned].filter((shard) => holds.held.has(shard)) : [],
    );
  }

  private findWrites(process: Process, lease: Lease): Write[] {
    const { host, options } = this;
    const { view, coordinator, mode } = host;
    const { id, holds, planner, isSettled } = process;
    const stored = view.processes.get(id);
    const { address } = options.reception;
    // A process that nobody can call yet takes no shards.
    if (address === "" && process.firstRevision === 0 && stored === undefined) {
      process.planAtMs = Number.POSITIVE_INFINITY;
      return [];
    }
    process.firstRevision ||= stored?.firstRevision ?? 0;
    const record: ProcessRecord = {
      ...{ replica: coordinator.replica, meta: options.meta, address, mode, firstRevision: 0 },
      ...{ isSettled, isClosing: this.isStopping, blocked: holds.blockedKeys },
    };
    const texts = [record, { ...record, firstRevision: process.firstRevision }].map((one) =>
      JSON.stringify(one),
    );
    if (stored?.lease !== lease.id || !texts.includes(stored.text))
      return [
        {
          guards: [],
          operations: [op.put(view.prefix + shardKeys.processes + id, texts[1] ?? "", { lease })],
        },
      ];
    if (process.planAtMs <= coordinator.clock.now()) {
      const { write, againAtMs } = planner.step();
      process.planAtMs = againAtMs;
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

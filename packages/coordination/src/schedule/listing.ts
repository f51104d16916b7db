/**
 * One replica's offer to run a schedule, or the stored schedules of a handler: a candidate key under the client's shared lease.
 *
 * The order of these keys tells the replicas which of them tries first. Every claim also compares its key, so that deleting
 * the key stops a claim that is still on its way. The lease may live for ever, and so cleans up nothing.
 */

import type { Compare } from "@quorate/etcd-api";
import { onAbort } from "@quorate/etcd-client/abort";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import type { Lease } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import type { Coordinator } from "../coordinator.ts";
import { fieldsOf, readReplica } from "../key-layout.ts";
import type { LeaseUse } from "../shared-leases.ts";
import type { ScheduleHub } from "./schedule-hub.ts";
import type { Version } from "./schedule-rules.ts";
import { candidateVersion, scheduleKeys, type Timing } from "./schedule-state.ts";
import { candidatesOf } from "./schedule-status.ts";
import { Versions } from "./versions.ts";
import { type Write, writeTimeoutMs } from "./write-batcher.ts";

/** What a listing needs. */
export type ListingDeps = {
  readonly coordinator: Coordinator;
  readonly hub: ScheduleHub;
  /** The start of the keys of the schedule or the handler. */
  readonly prefix: string;
  readonly ttlSeconds: number;
  /** The times of a declaration, which has the slots after `since`. */
  readonly declared?: Timing & { readonly since: number };
  /** Called when a candidate's lease is lost. */
  readonly onLost: () => void;
};

/** What a stop allows for aborted jobs to end, and for a last write. */
export const lastWriteMs = 1_000;

/** Has one {@link Candidate} at a time, and replaces it when its lease is lost. */
export class Listing {
  private readonly deps: ListingDeps;
  private current: Candidate | null = null;

  constructor(deps: ListingDeps) {
    this.deps = deps;
  }

  /** Null until {@link setListed} has got a lease. */
  get candidate(): Candidate | null {
    if (this.current?.lease.isHeld() === false) this.abandon(this.current);
    return this.current;
  }

  /** Gets a lease if there is none, and otherwise puts or deletes the key. Resolves to the candidate that has written. Throws ClientError. */
  async setListed(isListed: boolean, signal: AbortSignal): Promise<Candidate | null> {
    const { candidate, deps } = this;
    if (candidate === null) {
      const use = await deps.coordinator.sharedLeases.use(deps.ttlSeconds, {
        signal,
        timeoutMs: writeTimeoutMs,
      });
      this.current = new Candidate(deps, use);
    } else await candidate.setListed(isListed, signal);
    return candidate;
  }

  /** What the candidates declare, or have declared after `cursor`. */
  versions(cursor: number, nowMs: number): readonly Version[] {
    const { declared, hub, prefix } = this.deps;
    if (declared === undefined) return [];
    return (this.candidate?.versions ?? new Versions()).update(
      candidatesOf(hub.keysOf(prefix)),
      cursor,
      nowMs,
    );
  }

  /** Gives up a candidate whose lease is gone. */
  abandon(candidate: Candidate | null): void {
    if (candidate === null || candidate !== this.current) return;
    this.current = null;
    void candidate.abandon();
  }

  /** Deletes the key and any claims, unless that takes too long. Never rejects. */
  async withdraw(): Promise<void> {
    const deadline = new AbortController();
    const cancelTimer = this.deps.coordinator.clock.setTimer(() => deadline.abort(), lastWriteMs);
    await this.current?.withdraw(deadline.signal);
    cancelTimer();
  }
}

/** A candidate key, and its use of one lease. */
export class Candidate {
  readonly lease: Lease;
  /** The value of its key and of its claims. It is unique, because one client may run a schedule twice under one lease. */
  readonly value: string;
  readonly versions = new Versions();
  /** The wall-clock time since which it has held its lease. */
  readonly sinceMs: number;
  private readonly deps: ListingDeps;
  private readonly use: LeaseUse;
  private readonly key: string;
  /** The key's name after the prefix. It starts with a random number, which spreads the schedules over the replicas. */
  private readonly name: string;
  /** The claims that may be in the store. */
  private readonly claims = new Set<{ readonly prefix: string; readonly key: string }>();
  private readonly forgetLease: () => void;

  /** Takes over the use of the lease. */
  constructor(deps: ListingDeps, use: LeaseUse) {
    const { coordinator } = deps;
    const order = Math.floor(coordinator.random() * 0x10000).toString(16);
    const id = `${order.padStart(4, "0")}-${use.lease.id.toString(16)}-${coordinator.nextNumber()}`;
    this.lease = use.lease;
    this.sinceMs = coordinator.scheduleClock.nowMs();
    this.deps = deps;
    this.use = use;
    this.name = scheduleKeys.candidates + id;
    this.key = deps.prefix + this.name;
    this.value = JSON.stringify({
      replica: coordinator.replica,
      candidate: id,
      version: candidateVersion,
      ...deps.declared,
    });
    this.forgetLease = onAbort(use.lease.signal, deps.onLost);
    use.own(this.key);
  }

  /** The create revision of the key in the mirror, or -1. */
  get createRevision(): number {
    return this.keys.get(this.name)?.createRevision ?? -1;
  }

  /** The condition that the key is still the one that the mirror shows. */
  get listed(): Compare {
    return compare.createRevision(this.key).equals(this.createRevision);
  }

  /** Whether the mirror shows the key. */
  get isListed(): boolean {
    return this.keys.has(this.name);
  }

  /**
   * The number of candidates that try before this one. Those of the `failed` replicas come last, in that order. The others go by
   * their keys, rotated by `shift`.
   */
  rank(failed: readonly string[], shift: number): number {
    const { others } = this;
    const names = [this.name, ...others.map(([name]) => name)].sort();
    const positionOf = (name: string): number => (names.indexOf(name) + shift) % names.length;
    const own = failed.indexOf(this.deps.coordinator.replica);
    const isAhead = ([name, key]: readonly [string, KeyValue]): boolean => {
      const place = failed.length === 0 ? own : failed.indexOf(readReplica(key));
      return place < own || (place === own && positionOf(name) < positionOf(this.name));
    };
    return others.filter(isAhead).length;
  }

  /** The replicas of the other candidates. */
  get rivals(): readonly string[] {
    return this.others.map(([, key]) => readReplica(key));
  }

  /** Whether another replica with the same times was listed before this one. */
  get hasElder(): boolean {
    const { declared, coordinator } = this.deps;
    return this.others.some(([, key]) => {
      const { cron, timezone, replica } = fieldsOf(key);
      const isPeer =
        cron === declared?.cron && timezone === declared?.timezone && replica !== coordinator.replica;
      return isPeer && (!this.isListed || key.createRevision < this.createRevision);
    });
  }

  /** Puts or deletes the key. Throws ClientError. */
  async setListed(isListed: boolean, signal: AbortSignal): Promise<void> {
    const change = isListed ? op.put(this.key, this.value, { lease: this.lease }) : op.delete(this.key);
    await this.send(this.deps.prefix, beginTxn(this.deps.coordinator.caller).do(change), signal);
  }

  /** Protects a claim from the lease's audit, and has {@link withdraw} delete it. Returns the function that undoes this. */
  own(prefix: string, name: string): () => void {
    const claim = { prefix, key: prefix + name };
    const disown = this.use.own(claim.key);
    this.claims.add(claim);
    return () => {
      this.claims.delete(claim);
      disown();
    };
  }

  /** Deletes the key and any claims, unless the signal is aborted first. Then ends the use of the lease. Never rejects. */
  async withdraw(signal: AbortSignal): Promise<void> {
    const { caller } = this.deps.coordinator;
    try {
      this.lease.throwIfLost();
      await this.setListed(false, signal);
      await Promise.all(
        [...this.claims].map(({ prefix, key }) =>
          this.send(
            prefix,
            beginTxn(caller).if(compare.value(key).equals(this.value)).do(op.delete(key)),
            signal,
          ),
        ),
      );
    } catch {
      // The store does not respond. A candidate key alone is not worth a further wait.
      const abandoned = this.abandon();
      return this.claims.size > 0 ? abandoned : undefined;
    }
    this.forgetLease();
    await this.use.end();
  }

  /** Leaves the keys to the end of the lease, or to its audit if it has other users. Never rejects. */
  abandon(): Promise<void> {
    this.forgetLease();
    this.use.retire();
    return this.use.end();
  }

  private get keys(): ReadonlyMap<string, KeyValue> {
    return this.deps.hub.keysOf(this.deps.prefix);
  }

  get others(): readonly (readonly [string, KeyValue])[] {
    return [...this.keys].filter(([name]) => name.startsWith(scheduleKeys.candidates) && name !== this.name);
  }

  private send(prefix: string, txn: Write["txn"], signal: AbortSignal): Promise<boolean> {
    return this.deps.hub.writes.write({ prefix, leaseId: this.lease.id, txn }, signal);
  }
}

/**
 * One replica's offer to run a schedule: a key under the client's shared lease, and the claims that are made with it.
 *
 * The order of these keys tells the replicas which of them tries first. Every claim also compares its key, so that deleting
 * the key stops a claim that is still on its way. The lease may live for ever, and so cleans up nothing.
 */

import { onAbort } from "../../abort.ts";
import type { KeyValue } from "../../keys/key-value.ts";
import { op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import type { Lease } from "../../leases/lease.ts";
import type { LeaseUse } from "../../leases/shared-leases.ts";
import type { Coordinator } from "../coordinator.ts";
import { readReplica } from "../key-layout.ts";
import { ScheduleHub } from "./schedule-hub.ts";
import { type ActiveRun, scheduleKeys } from "./schedule-state.ts";
import type { Write } from "./write-batcher.ts";

/** See the top of this file. */
export class Candidacy {
  readonly lease: Lease;
  private readonly coordinator: Coordinator;
  private readonly hub: ScheduleHub;
  private readonly prefix: string;
  private readonly use: LeaseUse;
  /** The key's name after the prefix. It starts with a random number, which spreads the schedules over the replicas. */
  private readonly name: string;
  /** The value of all its keys. It is unique, because one client may run a schedule twice under one lease. */
  private readonly value: string;
  /** The names of the claims that may be in the store, each with the function that ends its protection from the audit. */
  private readonly claims = new Map<string, () => void>();
  /** The claims that were sent and have not been seen, and the revisions that they compare. */
  private readonly unseen = new Set<string>();
  private unseenGuard = "";
  private readonly forgetLease: () => void;

  /** Takes over the use of the lease. */
  constructor(coordinator: Coordinator, prefix: string, use: LeaseUse, onLost: () => void) {
    const order = Math.floor(coordinator.random() * 0x10000).toString(16);
    const id = `${order.padStart(4, "0")}-${use.lease.id.toString(16)}-${coordinator.nextNumber()}`;
    this.lease = use.lease;
    this.coordinator = coordinator;
    this.hub = ScheduleHub.of(coordinator);
    this.prefix = prefix;
    this.use = use;
    this.name = scheduleKeys.candidates + id;
    this.value = JSON.stringify({ replica: coordinator.replica, candidate: id });
    this.forgetLease = onAbort(use.lease.signal, onLost);
    use.own(prefix + this.name);
  }

  /** Whether the mirror shows the key. */
  get isListed(): boolean {
    return this.keys.has(this.name);
  }

  /** The number of candidates that try before this one. Those of the `failed` replicas come last, in that order. */
  rank(failed: readonly string[]): number {
    const own = failed.indexOf(this.coordinator.replica);
    const isAhead = ([name, key]: readonly [string, KeyValue]): boolean => {
      if (!name.startsWith(scheduleKeys.candidates)) return false;
      const place = failed.length === 0 ? own : failed.indexOf(readReplica(key));
      return place < own || (place === own && name < this.name);
    };
    return [...this.keys].filter(isAhead).length;
  }

  /** The replicas of the other candidates. */
  get rivals(): readonly string[] {
    return [...this.keys].flatMap(([name, key]) =>
      name.startsWith(scheduleKeys.candidates) && name !== this.name ? readReplica(key) : [],
    );
  }

  /** Whether a claim may still appear in the mirror. */
  get hasUnseenClaims(): boolean {
    return this.unseen.size > 0;
  }

  /** Puts or deletes the key. Throws ClientError. */
  async setListed(isListed: boolean, signal: AbortSignal): Promise<void> {
    const key = this.prefix + this.name;
    const change = isListed ? op.put(key, this.value, { lease: this.lease }) : op.delete(key);
    await this.send(beginTxn(this.coordinator.caller).do(change), signal);
  }

  /** Adds a claim to a transaction that compares the mirror's revision of the record. */
  addClaim(txn: Write["txn"], run: ActiveRun): Write["txn"] {
    const { prefix, claims } = this;
    const name = scheduleKeys.claim(run);
    if (!claims.has(name)) claims.set(name, this.use.own(prefix + name));
    this.unseen.add(name);
    this.unseenGuard = this.guard;
    return txn
      .if(compare.createRevision(prefix + this.name).equals(this.keys.get(this.name)?.createRevision ?? -1))
      .do(op.put(prefix + name, this.value, { lease: this.lease }));
  }

  /** Whether the mirror shows an attempt as claimed with this candidacy. */
  hasClaimed(run: ActiveRun): boolean {
    return this.keys.get(scheduleKeys.claim(run))?.text() === this.value;
  }

  /** Returns the attempts whose claims have just appeared, each only once. Forgets the claims that are over. */
  takeGranted(active: readonly ActiveRun[]): ActiveRun[] {
    const { unseen, claims, keys } = this;
    const granted = active.filter((run) => this.hasClaimed(run) && unseen.delete(scheduleKeys.claim(run)));
    if (this.unseenGuard !== this.guard) unseen.clear();
    for (const [name, disown] of claims) {
      if (unseen.has(name) || keys.get(name)?.text() === this.value) continue;
      claims.delete(name);
      disown();
    }
    return granted;
  }

  /** Deletes the key and any claims, unless the signal is aborted first. Then ends the use of the lease. Never rejects. */
  async withdraw(signal: AbortSignal): Promise<void> {
    const deleteClaim = (name: string): Promise<boolean> => {
      const key = this.prefix + name;
      const txn = beginTxn(this.coordinator.caller).if(compare.value(key).equals(this.value));
      return this.send(txn.do(op.delete(key)), signal);
    };
    try {
      this.lease.throwIfLost();
      await this.setListed(false, signal);
      await Promise.all([...this.claims.keys()].map(deleteClaim));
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
    return this.hub.keysOf(this.prefix);
  }

  /** A claim can be granted only while this stays the same. */
  private get guard(): string {
    return `${this.keys.get(scheduleKeys.state)?.modRevision} ${this.keys.get(this.name)?.createRevision}`;
  }

  private send(txn: Write["txn"], signal: AbortSignal): Promise<boolean> {
    return this.hub.writes.write({ prefix: this.prefix, leaseId: this.lease.id, txn }, signal);
  }
}

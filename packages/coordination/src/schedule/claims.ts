/**
 * The claims that one candidate makes on the runs of one schedule, from their sending until they have left the mirror.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import type { Candidate } from "./listing.ts";
import type { ScheduleHub } from "./schedule-hub.ts";
import { type ActiveRun, scheduleKeys } from "./schedule-state.ts";
import type { Write } from "./write-batcher.ts";

/** Tracks this candidate's claims on one schedule's runs. */
export class Claims {
  readonly candidate: Candidate;
  private readonly hub: ScheduleHub;
  private readonly prefix: string;
  private readonly value: string;
  /** The names of the claims that may be in the store, each with the function that ends its protection from the audit. */
  private readonly owned = new Map<string, () => void>();
  /** The claims that were sent and have not been seen, and the revisions that they compare. */
  private readonly unseen = new Set<string>();
  private unseenGuard = "";

  constructor(hub: ScheduleHub, prefix: string, candidate: Candidate) {
    this.candidate = candidate;
    this.hub = hub;
    this.prefix = prefix;
    this.value = candidate.value;
  }

  /** Whether a claim may still appear in the mirror. */
  get hasUnseen(): boolean {
    return this.unseen.size > 0;
  }

  /** Adds a claim to a transaction that compares the mirror's revision of the record. */
  add(txn: Write["txn"], run: ActiveRun): Write["txn"] {
    const { prefix, owned, candidate } = this;
    const name = scheduleKeys.claim(run);
    if (!owned.has(name)) owned.set(name, candidate.own(prefix, name));
    this.unseen.add(name);
    this.unseenGuard = this.guard;
    return txn.if(candidate.listed).do(op.put(prefix + name, this.value, { lease: candidate.lease }));
  }

  /** Whether the mirror shows an attempt as claimed by this candidate. */
  has(run: ActiveRun): boolean {
    return this.keys.get(scheduleKeys.claim(run))?.text() === this.value;
  }

  /** Returns the attempts whose claims have just appeared, each only once. Forgets the claims that are over. */
  takeGranted(active: readonly ActiveRun[]): ActiveRun[] {
    const { unseen, owned, keys } = this;
    const granted = active.filter((run) => this.has(run) && unseen.delete(scheduleKeys.claim(run)));
    if (this.unseenGuard !== this.guard) unseen.clear();
    for (const [name, disown] of owned) {
      if (unseen.has(name) || keys.get(name)?.text() === this.value) continue;
      owned.delete(name);
      disown();
    }
    return granted;
  }

  /** Leaves any claims to the lease's audit. */
  forget(): void {
    for (const disown of this.owned.values()) disown();
  }

  private get keys(): ReadonlyMap<string, KeyValue> {
    return this.hub.keysOf(this.prefix);
  }

  /** A claim can be granted only while this stays the same. */
  private get guard(): string {
    return `${this.keys.get(scheduleKeys.state)?.modRevision} ${this.candidate.createRevision}`;
  }
}

/**
 * Which member checks which instance, as members come and go.
 *
 * Floating instances of a lost member are shared among the others. An instance whose client turns to this member is adopted when
 * its own member does not respond. Host-bound instances return to the member of their host.
 */

import type { Clock } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import { assignedCheckerOf, type Liveness } from "./peers/liveness.ts";
import type { RecordStore } from "./record-store.ts";
import { removalRetentionMs } from "./records/catalog.ts";
import { checkerOf, hostMemberOf } from "./records/host-binding.ts";
import { type Instance, keyOf, type RegistryRecord } from "./records/instance.ts";
import type { RegistryLinks } from "./seams.ts";

/** Dependencies of an {@link Ownership}. */
export type OwnershipDeps = {
  readonly recordStore: RecordStore;
  readonly liveness: Liveness;
  readonly links: RegistryLinks;
  readonly clock: Clock;
};

/** Between two takeovers, in milliseconds, and how many instances each moves. */
const takeOverMs = 1000;
const takeOverMax = 500;

/** Moves instances to this member. */
export class Ownership {
  private readonly deps: OwnershipDeps;
  /** Instances of this member's host that another member wrote last. */
  private readonly strayed = new Set<string>();
  private tookOverAtMs: number;
  /** Since when no other member was heard; null: one is. */
  private aloneSinceMs: number | null = null;

  constructor(deps: OwnershipDeps) {
    this.deps = deps;
    this.tookOverAtMs = deps.clock.now();
    deps.recordStore.subscribe(({ key, record }) => this.note(key, record));
  }

  /** Takes note of a record that changed or was restored. */
  note(key: string, record: RegistryRecord): void {
    if (record.kind === "instance" && this.isStrayed(record)) this.strayed.add(key);
  }

  /** To be called often, after the liveness of members was updated. */
  tick(): void {
    this.reclaim();
    this.noteCompany();
    const nowMs = this.deps.clock.now();
    if (nowMs - this.tookOverAtMs < takeOverMs) return;
    this.tookOverAtMs = nowMs;
    this.takeOver();
  }

  /** The member that checks an instance; null: this one does, or there is no such instance. */
  otherChecker(key: string): NodeId | null {
    const instance = this.deps.recordStore.instance(key);
    const checker = instance === null ? null : checkerOf(instance);
    return checker === this.deps.links.self ? null : checker;
  }

  /** The other member that takes an instance's heartbeats; null: this one does, having adopted it if necessary. */
  ownerOf(key: string): NodeId | null {
    const checker = this.otherChecker(key);
    if (checker === null || !this.deps.liveness.isLost(checker)) return checker;
    this.adopt(key);
    return null;
  }

  /**
   * Checks an instance from now on, because its client is here and its member does not respond. A host-bound instance is adopted
   * only if heartbeats are all that it needs: its probes would reach the wrong host from here.
   */
  adopt(key: string): void {
    const { recordStore, links } = this.deps;
    const instance = recordStore.instance(key);
    if (instance === null || checkerOf(instance) === links.self) return;
    // Two steps: a member that reaches the instance wins over the verdict of one that does not.
    if (hostMemberOf(instance) === null) recordStore.write(instance, 2);
    else if (livesByHeartbeats(instance)) recordStore.write({ ...instance, isAdopted: true }, 2);
  }

  /** Forgets the records of other members, which may have removed them longer ago than removals are remembered. */
  forgetOthers(): void {
    const { recordStore, links } = this.deps;
    for (const record of recordStore.catalog.all()) {
      const isOwn =
        record.owner === links.self || (record.kind === "instance" && hostMemberOf(record) === links.self);
      if (!isOwn) recordStore.forget(keyOf(record));
    }
  }

  private isStrayed(instance: Instance): boolean {
    const { self } = this.deps.links;
    return hostMemberOf(instance) === self && instance.owner !== self;
  }

  /**
   * Takes back instances of this host that another member adopted.
   * Migration: release 0.2.0 stored such a takeover without `isAdopted`.
   */
  private reclaim(): void {
    const { recordStore } = this.deps;
    for (const key of this.strayed) {
      this.strayed.delete(key);
      const instance = recordStore.instance(key);
      if (instance === null || !this.isStrayed(instance)) continue;
      const { isAdopted: _ended, ...reclaimed } = instance;
      recordStore.write(reclaimed, 2);
    }
  }

  /** Takes over this member's share of the floating instances of members that are lost. */
  private takeOver(): void {
    const { recordStore, liveness, links } = this.deps;
    if (![...recordStore.catalog.owners.keys()].some((owner) => liveness.isLost(owner))) return;
    const living = liveness.living();
    const orphans: Instance[] = [];
    for (const record of recordStore.catalog.all()) {
      if (record.kind !== "instance" || !liveness.isLost(record.owner) || hostMemberOf(record) !== null)
        continue;
      if (assignedCheckerOf(keyOf(record), living) === links.self) orphans.push(record);
      if (orphans.length === takeOverMax) break;
    }
    for (const orphan of orphans) recordStore.write(orphan);
  }

  private noteCompany(): void {
    const { links, clock, liveness } = this.deps;
    const peers = links.peers();
    if (peers.length === 0 || peers.some((peer) => liveness.isHeard(peer))) {
      if (this.aloneSinceMs !== null && clock.now() - this.aloneSinceMs >= removalRetentionMs)
        this.forgetOthers();
      this.aloneSinceMs = null;
    } else {
      this.aloneSinceMs ??= clock.now();
    }
  }
}

function livesByHeartbeats({ checks }: Instance): boolean {
  const kinds = checks.map(({ probe }) => probe.kind);
  return (
    kinds.includes("ttl") && kinds.every((kind) => kind === "ttl" || kind === "none" || kind === "alias")
  );
}

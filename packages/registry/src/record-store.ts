/**
 * This member's copy of all records, in which local changes and those of peers are merged.
 *
 * Every change takes the same path: into the map, the directory, the journal, and then to all subscribers.
 */

import type { NodeId } from "@quorate/raft";
import { Directory } from "./directory.ts";
import { IndexTable } from "./index-table.ts";
import { Catalog } from "./records/catalog.ts";
import { checkerOf, hostMemberOf } from "./records/host-binding.ts";
import { inheritedClaim } from "./records/id-claim.ts";
import {
  type Instance,
  keyOf,
  type RegistryRecord,
  type Removal,
  type Stamps,
  type Version,
} from "./records/instance.ts";
import { reissue, stampsAfter } from "./records/later-wins.ts";
import { clipText } from "./records/read-record.ts";
import { freshIndexes, lastIndexOf, nextIndexes } from "./records/record-indexes.ts";
import { compareMarks, isFinal, markOf } from "./records/version.ts";
import type { RegistryJournal } from "./seams.ts";

/** A client's fence that is more than a day ahead is ignored, so that an invented one cannot exhaust an ID's fences. */
const clockSkewUsMax = 24 * 3_600_000_000;

/** A record that changed here. */
export type RecordChange = {
  readonly key: string;
  readonly record: RegistryRecord;
  readonly former: RegistryRecord | null;
  /** The peer that sent the change; null for a local one. */
  readonly from: NodeId | null;
};

/** The dependencies of a {@link RecordStore}. */
export type RecordStoreDeps = {
  readonly self: NodeId;
  readonly wallNow: () => number;
  readonly removalsMax: number;
  readonly journal: RegistryJournal;
};

/** A record that is yet to get its version. Any existing version is ignored. */
export type Draft = Omit<Instance, keyof Version> | Omit<Removal, keyof Version>;

/** All records of one member. */
export class RecordStore {
  readonly catalog: Catalog;
  readonly directory: Directory;
  readonly indexes: IndexTable;
  private readonly deps: RecordStoreDeps;
  private readonly listeners: ((change: RecordChange) => void)[] = [];
  /** Members whose host-bound instances are shown as critical. */
  private readonly lostHosts = new Set<NodeId>();

  constructor(deps: RecordStoreDeps) {
    this.deps = deps;
    this.catalog = new Catalog({ removalsMax: deps.removalsMax });
    this.directory = new Directory(() => this.nowUs());
    this.indexes = new IndexTable((index) => deps.journal.reserveIndex(index));
  }

  /** Calls a listener after every change. The listener may write. */
  subscribe(listener: (change: RecordChange) => void): void {
    this.listeners.push(listener);
  }

  /** An instance that is registered. */
  instance(key: string): Instance | null {
    return this.catalog.instance(key);
  }

  /**
   * Writes the next record of an instance, with a version above all known ones of this incarnation. With `steps` above
   * 1 it wins over another member's concurrent change of the same record.
   */
  write(draft: Draft, steps = 1): RegistryRecord {
    const former = this.catalog.get(keyOf(draft));
    const version = {
      fence: former?.fence ?? this.nowUs(),
      seq: (former?.seq ?? 0) + steps,
      owner: this.deps.self,
      changedUs: Math.max(this.nowUs(), (former?.changedUs ?? 0) + 1),
      indexes:
        draft.kind === "removal"
          ? freshIndexes(this.indexes.next())
          : nextIndexes(draft, former, () => this.indexes.next()),
    };
    if (draft.kind === "instance") return this.keep({ ...stored(draft), ...version });
    const stamps = draft.stamps ?? former?.stamps;
    const by = clipText(draft.by, "textChars");
    const isVerdict = draft.reason === "expired" || draft.reason === "critical";
    const maintenance = isVerdict && stamps?.maintenanceUs !== undefined ? former?.maintenance : undefined;
    return this.keep({
      ...draft,
      ...version,
      ...(maintenance === undefined ? null : { maintenance }),
      ...inheritedClaim(former),
      by,
      ...(stamps === undefined ? null : { stamps }),
    });
  }

  /** Records that an instance of this member was registered again unchanged. Readers notice nothing. */
  repeat(instance: Instance, stamps: Stamps): void {
    this.keep({ ...instance, seq: instance.seq + 1, stamps });
  }

  /** Starts a new incarnation of an instance, above all known earlier ones. */
  begin(draft: Omit<Instance, keyof Version>, earliestFence = 0): RegistryRecord {
    const former = this.catalog.get(keyOf(draft));
    const nowUs = this.nowUs();
    const fence = stampsAfter("register", former, Math.max(nowUs, earliestFence)).idUs;
    return this.keep({
      ...stored(draft),
      fence,
      seq: 1,
      owner: this.deps.self,
      changedUs: nowUs,
      indexes: freshIndexes(this.indexes.next()),
    });
  }

  /** Merges a record from another member. Returns whether it changed this member's copy. */
  receive(record: RegistryRecord, from: NodeId): boolean {
    const held = this.catalog.get(keyOf(record));
    const order = held === undefined ? 0 : compareMarks(markOf(record), markOf(held));
    const reissued =
      held === undefined || order === 0 ? null : order > 0 ? reissue(record, held) : reissue(held, record);
    if (reissued === null) return this.merge(record, from);
    // Listeners get a peer's verdict as it is, because this member may have heard the instance and overrule it.
    const isVerdict = order > 0 && reissued.kind === "removal" && !isFinal(reissued);
    if (isVerdict && this.merge(record, from) && this.instance(keyOf(record)) !== null) return true;
    return this.merge(reissued, null);
  }

  /** Shows host-bound instances as critical while the member that checks them is lost, and as they were when it is back. */
  showLostHosts(isLost: (member: NodeId) => boolean): void {
    const { hostBound } = this.catalog;
    for (const member of new Set([...this.lostHosts, ...hostBound.keys()])) {
      if (isLost(member) === this.lostHosts.has(member)) continue;
      if (!this.lostHosts.delete(member)) this.lostHosts.add(member);
      for (const key of [...(hostBound.get(member) ?? [])]) this.show(key, this.catalog.instance(key));
    }
  }

  /** Restores a record that this member journaled before a restart. */
  restore(record: RegistryRecord): void {
    const { isNew } = this.catalog.merge(record);
    if (isNew) this.show(keyOf(record), record);
  }

  /** Takes the indexes from a peer's copy of a record that this member holds without them. */
  addIndexes(copy: RegistryRecord): void {
    const key = keyOf(copy);
    const held = this.catalog.instance(key);
    if (held === null || held.indexes !== undefined || copy.indexes === undefined) return;
    if (compareMarks(markOf(held), markOf(copy)) !== 0) return;
    const record = { ...held, indexes: copy.indexes };
    this.catalog.forget(key);
    this.restore(record);
    this.deps.journal.append([record], () => this.catalog.all());
  }

  /** Drops a record without writing a removal, so peers may bring it back. */
  forget(key: string): void {
    this.catalog.forget(key);
    this.show(key, null);
  }

  /** Microseconds since 1970. */
  nowUs(): number {
    return Math.round(this.deps.wallNow() * 1000);
  }

  /** The time in microseconds, but later than a fence that a client got from a member whose clock is ahead. */
  nowAfter(fence: number): number {
    const nowUs = this.nowUs();
    return fence - nowUs > clockSkewUsMax ? nowUs : Math.max(nowUs, fence + 1);
  }

  private keep<Kept extends RegistryRecord>(record: Kept): Kept {
    this.merge(record, null);
    return record;
  }

  private merge(record: RegistryRecord, from: NodeId | null): boolean {
    const { isNew, former } = this.catalog.merge(record);
    if (!isNew) return false;
    const key = keyOf(record);
    if (!isRepetition(record, former)) this.show(key, record);
    this.deps.journal.append([record], () => this.catalog.all());
    const change = { key, record, former, from };
    for (const listener of this.listeners) listener(change);
    return true;
  }

  private show(key: string, record: RegistryRecord | null): void {
    const instance = record?.kind === "instance" ? record : null;
    const isHostLost =
      instance !== null && this.lostHosts.has(checkerOf(instance)) && hostMemberOf(instance) !== null;
    const index = record === null ? 0 : lastIndexOf(record);
    this.indexes.observe(index);
    this.directory.replace(key, isHostLost ? { ...instance, isHostLost } : instance, index);
  }
}

/** Whether a record follows another by {@link RecordStore.repeat} alone. */
function isRepetition(record: RegistryRecord, former: RegistryRecord | null): boolean {
  return (
    record.kind === "instance" &&
    former?.kind === "instance" &&
    record.changedUs === former.changedUs &&
    record.fence === former.fence &&
    record.owner === former.owner &&
    record.seq > former.seq &&
    JSON.stringify(contentOf(record)) === JSON.stringify(contentOf(former))
  );
}

function contentOf(instance: Instance): object {
  return { ...instance, seq: 0, stamps: undefined };
}

/** A draft without what only the directory shows. */
function stored(draft: Omit<Instance, keyof Version>): Omit<Instance, keyof Version> {
  if (draft.isHostLost === undefined) return draft;
  const { isHostLost: _shown, ...rest } = draft;
  return rest;
}

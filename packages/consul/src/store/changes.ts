/**
 * Follows all of Consul's keys with one watch. Wakes blocking queries, and remembers deletions, which leave no key from
 * which a list's index could be read.
 */

import type { MemberClock } from "@quorate/member";
import { EventType, type WatchEvent } from "@quorate/store";
import type { OpenWatch, StoreMember } from "@quorate/store-member";
import type { ReportFailure } from "../failures.ts";
import { everything, type Place } from "./layout.ts";

/** Batches processed per iteration: after a pause, a member has a large backlog and other work to do. */
const batchesPerTurn = 8;
/** Deletions that are remembered. */
const deletionsMax = 4096;

type Deletion = { readonly key: string; readonly revision: number };

/** Receives every change in order, and a notice when changes may have been missed. */
export type ChangeListener = {
  changed(event: WatchEvent): void;
  missed(): void;
};

/** The queries that wait on key prefixes, indexed by the prefix lengths in use. */
class PrefixWakes {
  private readonly byPrefix = new Map<string, Set<() => void>>();
  private readonly lengths = new Map<number, number>();

  add(prefix: string, wake: () => void): () => void {
    const known = this.byPrefix.get(prefix);
    const wakes = known ?? new Set();
    wakes.add(wake);
    if (known === undefined) {
      this.byPrefix.set(prefix, wakes);
      this.lengths.set(prefix.length, (this.lengths.get(prefix.length) ?? 0) + 1);
    }
    return () => {
      if (!wakes.delete(wake) || wakes.size > 0) return;
      this.byPrefix.delete(prefix);
      const left = (this.lengths.get(prefix.length) ?? 1) - 1;
      if (left === 0) this.lengths.delete(prefix.length);
      else this.lengths.set(prefix.length, left);
    };
  }

  wake(key: string): void {
    for (const length of this.lengths.keys()) {
      if (length > key.length) continue;
      for (const wake of this.byPrefix.get(key.slice(0, length)) ?? []) wake();
    }
  }

  wakeAll(): void {
    for (const wakes of this.byPrefix.values()) for (const wake of wakes) wake();
  }
}

/** The changes at one member. */
export class Changes {
  private readonly storeMember: StoreMember;
  private readonly clock: Pick<MemberClock, "defer">;
  private readonly report: ReportFailure;
  private readonly listeners = new Set<ChangeListener>();
  private readonly byKey = new Map<string, Set<() => void>>();
  private readonly byPrefix = new PrefixWakes();
  private deletions: Deletion[] = [];
  /** Deletions up to here are not known. */
  private floor = 0;
  private watch: OpenWatch;

  constructor(storeMember: StoreMember, clock: Pick<MemberClock, "defer">, report: ReportFailure) {
    this.report = report;
    this.storeMember = storeMember;
    this.clock = clock;
    this.watch = this.begin();
  }

  stop(): void {
    this.watch.cancel();
  }

  /** Reports every change until the returned function is called. */
  subscribe(listener: ChangeListener): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Calls back after every change in a range. Returns a function that unsubscribes. */
  wakeFor({ key, rangeEnd }: Place, wake: () => void): () => void {
    const name = binaryOf(key);
    if (rangeEnd.length > 0) return this.byPrefix.add(name, wake);
    const wakes = this.byKey.get(name) ?? new Set();
    this.byKey.set(name, wakes.add(wake));
    return () => {
      if (wakes.delete(wake) && wakes.size === 0) this.byKey.delete(name);
    };
  }

  /**
   * The revision of the last deletion in a range, as of a locally applied revision. Forgotten deletions count as if
   * they were in the range, so the result may be too high but never too low.
   */
  deletedAt({ key, rangeEnd }: Place, atRevision: number): number {
    this.catchUp();
    // A lagging watch will report later.
    if (this.watch.progress() === null) return atRevision;
    const name = binaryOf(key);
    const isThere = (deleted: string): boolean =>
      rangeEnd.length === 0 ? deleted === name : deleted.startsWith(name);
    const last = this.deletions.findLast(
      ({ revision, key: deleted }) => revision <= atRevision && isThere(deleted),
    );
    return last?.revision ?? Math.min(this.floor, atRevision);
  }

  /** Processes the changes that this member has applied. */
  catchUp(): void {
    for (let taken = 0; taken < batchesPerTurn; taken++) {
      const batch = this.watch.poll();
      if (batch === null) return;
      if (batch.kind === "canceled") {
        this.watch = this.begin();
        this.notify((listener) => listener.missed());
        for (const wakes of this.byKey.values()) for (const wake of wakes) wake();
        this.byPrefix.wakeAll();
        return;
      }
      for (const { events } of batch.groups) for (const event of events) this.note(event);
    }
    this.clock.defer(() => this.catchUp());
  }

  /** Begins with what happens next. */
  private begin(): OpenWatch {
    this.deletions = [];
    this.floor = this.storeMember.store.revision;
    const request = { ...everything, startRevision: 0, prevKv: false, noPut: false, noDelete: false };
    return this.storeMember.watch(request, () => this.catchUp(), "server") as OpenWatch;
  }

  private note(event: WatchEvent): void {
    const key = binaryOf(event.kv.key);
    if (event.type === EventType.delete) this.remember({ key, revision: event.kv.modRevision });
    this.notify((listener) => listener.changed(event));
    for (const wake of this.byKey.get(key) ?? []) wake();
    this.byPrefix.wake(key);
  }

  /** The store calls back from the member's loop, which a listener's exception would stop. */
  private notify(call: (listener: ChangeListener) => void): void {
    for (const listener of this.listeners) {
      try {
        call(listener);
      } catch (error) {
        this.report("a change of Consul's keys could not be processed", error);
      }
    }
  }

  private remember(deletion: Deletion): void {
    this.deletions.push(deletion);
    if (this.deletions.length <= deletionsMax) return;
    const forgotten = this.deletions.splice(0, deletionsMax / 2);
    this.floor = forgotten.at(-1)?.revision ?? this.floor;
  }
}

/** Bytes as a text of as many letters: the name of a key in maps, whose beginnings are its own. */
function binaryOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

/**
 * The watch pump. In each event-loop iteration it takes one catch-up step for all lagging watches of the member, and
 * notifies a limited number of the owners of watches that have pending events.
 *
 * The store's hub only records which watches are ready. An owner polls during the notification or later. If it does not
 * drain the watch, it must schedule another poll itself.
 */

import { OverloadError } from "@quorate/foundation";
import type { MemberClock } from "@quorate/member";
import { type Store, StoreError, type WatchBatch, type Watcher, type WatchRequest } from "@quorate/store";
import type { BulkPause } from "./bulk-pause.ts";

/** An open watch. Its owner polls when notified that events are available. */
export type OpenWatch = {
  /** The available events, as whole revisions, or the end of the watch; null if there is nothing yet. */
  poll(): WatchBatch | null;
  /** All events up to this revision were delivered. Null while the watch lags or waits for a future revision. */
  progress(): number | null;
  /** About the bytes of the events that the next poll returns. */
  waitingBytes(): number;
  cancel(): void;
};

/** Whose watch it is. The server's own, such as the registry's, do not count in status and metrics. */
export type WatchOwner = "client" | "server";

/** The synced watchers, and the lagging ones, whose owners are notified in one iteration. */
const notifiedMax = 256;

/** Notifies the owners of one member's watches. */
export class WatchPump {
  /** Events handed to the watches of clients. */
  sentEvents = 0;
  private readonly store: Store;
  private readonly clock: MemberClock;
  private readonly pause: BulkPause;
  private readonly owners = new Map<Watcher, () => void>();
  private readonly ofClients = new Set<Watcher>();
  private isScheduled = false;
  /** Whether a pause has ended since the last catch-up step. */
  private isStepDue = false;
  private isStopped = false;

  constructor(store: Store, clock: MemberClock, pause: BulkPause) {
    this.pause = pause;
    this.store = store;
    this.clock = clock;
    this.noteReady();
  }

  /** Open watches of clients. */
  get size(): number {
    return this.ofClients.size;
  }

  /** Records that the hub has events to deliver or history to read. */
  noteReady(): void {
    if (this.isScheduled || this.isStopped) return;
    this.isScheduled = true;
    this.clock.defer(this.turn);
  }

  /** Starts a watch; null if its range is empty. */
  watch(request: WatchRequest, onReady: () => void, owner: WatchOwner): OpenWatch | null {
    const { watches } = this.store;
    const begun = watches.watch(request);
    if (!begun.ok) return null;
    const { watcher } = begun;
    this.owners.set(watcher, onReady);
    if (owner === "client") this.ofClients.add(watcher);
    const cancel = (): void => {
      this.owners.delete(watcher);
      this.ofClients.delete(watcher);
      watches.cancel(watcher);
    };
    return {
      poll: () => {
        try {
          const batch = watches.pollShared(watcher);
          if (batch?.kind === "canceled") cancel();
          else if (batch !== null && owner === "client")
            for (const { events } of batch.groups) this.sentEvents += events.length;
          return batch === null ? null : this.store.openedBatch(batch);
        } catch (error) {
          // Owners poll in this pump's own callback, where an exception would end the process.
          if (!(error instanceof StoreError || error instanceof OverloadError)) throw error;
          cancel();
          return { kind: "canceled", compactRevision: 0, error };
        }
      },
      progress: () => watches.progress(watcher),
      waitingBytes: () => watcher.waitingBytes,
      cancel,
    };
  }

  stop(): void {
    this.isStopped = true;
    for (const watcher of this.owners.keys()) this.store.watches.cancel(watcher);
    this.owners.clear();
    this.ofClients.clear();
  }

  private readonly turn = (): void => {
    this.isScheduled = false;
    if (this.isStopped) return;
    const { watches } = this.store;
    const paused = this.isStepDue ? null : this.pause.wait();
    this.isStepDue = false;
    if (paused === null) watches.catchUp();
    const ready = watches.takeReady(notifiedMax);
    for (const watcher of ready) this.owners.get(watcher)?.();
    if (!watches.isBusy) return;
    if (paused === null || ready.length > 0) this.noteReady();
    void paused?.then(this.resume);
  };

  private readonly resume = (): void => {
    this.isStepDue = true;
    this.noteReady();
  };
}

/**
 * Watchers at one position, indexed by key: the synced ones, or those that share a pass over the history.
 */

import { ByteTree } from "../backend/byte-tree.ts";
import type { WatchEvent } from "../keys/change.ts";
import { IntervalIndex } from "./interval-index.ts";
import { eventBytes, listBytes, type Watcher } from "./watcher.ts";

export class WatchGroup {
  /** In the order in which they joined. */
  readonly watchers = new Set<Watcher>();
  /** The revision that a pass reads next; 0 for the synced watchers. */
  revision: number;
  /** The sequence number at which a pass continues inside of that revision; 0 between revisions. */
  nextSequence = 0;
  /** Each watcher's events of the revision that is being read or applied. */
  readonly selected = new Map<Watcher, WatchEvent[]>();
  /** The memory of the selected events, each counted once. */
  eventBytes = 0;
  private references = 0;
  /** Most keys have one watcher, and a set would take as much memory as that. */
  private readonly byKey = new ByteTree<Watcher | Set<Watcher>>();
  private readonly byRange = new IntervalIndex<Watcher>();
  private readonly found: Watcher[] = [];
  private readonly noteFound = (watcher: Watcher): void => void this.found.push(watcher);

  constructor(revision: number) {
    this.revision = revision;
  }

  /** The memory of the watchers' lists of selected events. */
  get listBytes(): number {
    return listBytes(this.selected.size, this.references);
  }

  add(watcher: Watcher): void {
    this.watchers.add(watcher);
    if (watcher.request.rangeEnd.length > 0) {
      watcher.indexId = this.byRange.add(watcher.range, watcher);
      return;
    }
    const others = this.byKey.get(watcher.low);
    if (others === undefined) this.byKey.set(watcher.low, watcher);
    else if (others instanceof Set) others.add(watcher);
    else this.byKey.set(watcher.low, new Set([others, watcher]));
  }

  remove(watcher: Watcher): void {
    this.watchers.delete(watcher);
    this.references -= this.selected.get(watcher)?.length ?? 0;
    if (this.selected.delete(watcher) && this.selected.size === 0) this.eventBytes = 0;
    if (watcher.request.rangeEnd.length > 0) {
      this.byRange.remove(watcher.range, watcher.indexId);
      return;
    }
    const others = this.byKey.get(watcher.low);
    const isLast = others instanceof Set ? others.delete(watcher) && others.size === 0 : others === watcher;
    if (isLast) this.byKey.delete(watcher.low);
  }

  /** The watchers whose range holds a key. */
  holding(key: Uint8Array): readonly Watcher[] {
    const ofKey = this.byKey.size > 0 ? this.byKey.get(key) : undefined;
    if (ofKey instanceof Set) ofKey.forEach(this.noteFound);
    else if (ofKey !== undefined) this.found.push(ofKey);
    if (this.byRange.size > 0) this.byRange.stab(key, this.noteFound);
    // Most keys have none, and then nothing is allocated.
    return this.found.length === 0 ? noWatchers : this.found.splice(0);
  }

  select(watcher: Watcher, event: WatchEvent): void {
    const events = this.selected.get(watcher);
    watcher.selectedBytes = (events === undefined ? 0 : watcher.selectedBytes) + eventBytes(event);
    if (events === undefined) this.selected.set(watcher, [event]);
    else events.push(event);
    this.references++;
  }

  clearSelection(): void {
    this.selected.clear();
    this.eventBytes = 0;
    this.references = 0;
  }
}

const noWatchers: readonly Watcher[] = [];

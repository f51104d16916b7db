/**
 * The bound on the undelivered events of all watchers. Room is made by evicting the buffers of *stalled* watchers:
 * those whose consumers were notified and have not polled since. A buffer is never evicted before its consumer was
 * notified, so a consumer that polls at once always makes progress.
 */

import type { RevisionChanges } from "../keys/change.ts";
import type { WatchGroup } from "./watch-group.ts";
import { type Charge, eventsBytes, listBytes, type Watcher } from "./watcher.ts";

/**
 * What happens to a revision for which there is no room. A new one is rejected, because its watchers can read it from
 * the history. From there, one revision at a time may exceed the bound. One that a poll hands out at once needs no room.
 */
export type Admission = "within-bound" | "may-exceed" | "at-once";

export class EventMemory {
  bytes = 0;
  /** Longest waiting first. */
  readonly stalled = new Set<Watcher>();
  /** The revision that exceeds the bound. It does not count against it, so smaller revisions do not evict it. */
  private excess: Charge | null = null;
  private readonly bytesMax: number;
  private readonly evict: (watcher: Watcher) => void;

  /** `evict` must {@link take} the watcher's buffer. */
  constructor(bytesMax: number, evict: (watcher: Watcher) => void) {
    this.bytesMax = bytesMax;
    this.evict = evict;
  }

  /** Whether the events that a group has selected fit without an eviction. */
  fits(group: WatchGroup, usedBytes: number = this.bytes - (this.excess?.bytes ?? 0)): boolean {
    return usedBytes + group.eventBytes + group.listBytes <= this.bytesMax;
  }

  /** Moves the events that a group has selected into its watchers' buffers; false if there is no room. */
  admit(group: WatchGroup, revision: number, admission: Admission): boolean {
    const fits = admission === "at-once" || this.makeRoom(group, admission);
    if (group.selected.size === 0) return true;
    if (!fits && (admission === "within-bound" || this.excess !== null)) return false;
    const charge = { bytes: group.eventBytes + group.listBytes, holders: group.selected.size };
    this.bytes += charge.bytes;
    if (!fits) this.excess = charge;
    for (const [watcher, events] of group.selected)
      watcher.append({ revision, events }, eventsBytes(events), charge);
    return true;
  }

  /** Empties a watcher's buffer. Shared events count until their last holder has taken them. */
  take(watcher: Watcher): readonly RevisionChanges[] {
    const { charges } = watcher;
    const groups = watcher.take();
    this.stalled.delete(watcher);
    for (const [at, charge] of charges.entries()) {
      charge.holders--;
      const isLast = charge.holders === 0;
      const freed = isLast ? charge.bytes : listBytes(1, (groups[at] as RevisionChanges).events.length);
      charge.bytes -= freed;
      this.bytes -= freed;
      if (isLast && charge === this.excess) this.excess = null;
    }
    return groups;
  }

  private makeRoom(group: WatchGroup, admission: Admission): boolean {
    const holdsExcess = ({ charges }: Watcher): boolean =>
      this.excess !== null && charges.includes(this.excess);
    if (this.fits(group)) return true;
    if (this.fits(group, 0)) {
      for (const watcher of this.stalled) {
        if (!holdsExcess(watcher)) this.evict(watcher);
        if (this.fits(group)) return true;
      }
    } else if (admission === "within-bound") return false;
    for (const watcher of this.stalled) if (holdsExcess(watcher)) this.evict(watcher);
    return this.fits(group);
  }
}

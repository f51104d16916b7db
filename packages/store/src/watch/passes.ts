/**
 * The shared passes over the history, and the order in which they get their steps.
 *
 * Two lanes take turns. The *sweep* moves from the oldest pass to the present, and a pass absorbs those that it reaches,
 * so every watcher is served within two sweeps, however many there are. The other lane serves the pass that is nearest
 * to the present, so a watcher that is slightly behind does not wait for a sweep.
 */

import { WatchGroup } from "./watch-group.ts";

/** The pass that gets a step. With `isFinishing` it only completes its revision, because another pass is due. */
export type Turn = { readonly pass: WatchGroup; readonly isFinishing: boolean };

export class Passes {
  /** By revision. The pass that is taking its step is not among them. */
  private readonly waiting: WatchGroup[] = [];
  private isSweeping = false;
  /** The revisions that the sweep has yet to pass. The end is fixed, so that writes cannot prolong a sweep. */
  private sweep = { from: 0, last: -1 };
  /** The pass that each lane left inside of a revision. The lane stays with it, so at most two revisions are partly read. */
  private readonly unfinished: (WatchGroup | null)[] = [null, null];

  get size(): number {
    return this.waiting.length;
  }

  /** A pass that is about to read a revision. */
  at(revision: number): WatchGroup {
    return this.between(revision, revision) ?? this.insert(new WatchGroup(revision));
  }

  /** A pass that is about to read one of the revisions from `first` to `last`, if there is any. */
  between(first: number, last: number): WatchGroup | null {
    for (let at = this.firstFrom(first); ; at++) {
      const pass = this.waiting[at];
      if (pass === undefined || pass.revision > last) return null;
      if (pass.nextSequence === 0) return pass;
    }
  }

  remove(pass: WatchGroup): void {
    for (let at = this.firstFrom(pass.revision); this.waiting[at]?.revision === pass.revision; at++)
      if (this.waiting[at] === pass) this.waiting.splice(at, 1);
  }

  /** Takes out the pass that is due; there must be one. {@link end} puts it back. */
  begin(currentRevision: number): Turn {
    const { waiting } = this;
    this.isSweeping = !this.isSweeping;
    let due = this.isSweeping ? waiting[this.firstFrom(this.sweep.from)] : waiting.at(-1);
    if (due === undefined || (this.isSweeping && due.revision > this.sweep.last)) {
      this.sweep = { from: 0, last: currentRevision };
      due = waiting[0] as WatchGroup;
    }
    const left = this.unfinished[Number(this.isSweeping)] ?? null;
    const pass = left !== null && left.nextSequence !== 0 && left.watchers.size > 0 ? left : due;
    this.remove(pass);
    return { pass, isFinishing: pass !== due };
  }

  end(pass: WatchGroup, { isFinishing }: Turn): void {
    this.unfinished[Number(this.isSweeping)] = pass.nextSequence === 0 ? null : pass;
    if (this.isSweeping && !isFinishing) this.sweep.from = pass.revision;
    if (pass.watchers.size > 0) this.insert(pass);
  }

  private insert(pass: WatchGroup): WatchGroup {
    this.waiting.splice(this.firstFrom(pass.revision), 0, pass);
    return pass;
  }

  private firstFrom(revision: number): number {
    let low = 0;
    let high = this.waiting.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.waiting[middle] as WatchGroup).revision < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

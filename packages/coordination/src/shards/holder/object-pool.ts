/**
 * The memory of one client's objects. Callers choose the keys, so the objects must not crowd out locks, schedules or calls.
 */

import type { HeapBudget } from "@quorate/etcd-client/heap-budget";
import { type Linked, LinkedList } from "../linked-list.ts";

/** An object that can be closed before its `idleMs`. Returns false if it is in use. */
export type Evictable = Linked<Evictable> & { closeIfIdle(): boolean };

/** The signal, the closures and the timer of an object, without the program's own data. */
const objectBytes = 4_500;
/** Of the client's memory budget. */
const budgetShare = 1 / 4;

/** Charges the objects of all names as data, and closes the one that has been idle longest when there are too many. */
export class ObjectPool {
  private readonly budget: HeapBudget;
  private readonly objectsMax: number;
  private count = 0;
  /** By their last use. Some are in use again. */
  private readonly used = new LinkedList<Evictable>();

  constructor(budget: HeapBudget) {
    this.budget = budget;
    this.objectsMax = (budgetShare * budget.limitBytes) / objectBytes;
  }

  /** Counts an object that begins to open, or with -1 one that has ended. */
  add(count: 1 | -1): void {
    this.count += count;
    this.budget.add(count * objectBytes);
  }

  /** Call it whenever an object may have become idle. */
  noteUse(object: Evictable): void {
    this.used.add(object);
  }

  forget(object: Evictable): void {
    this.used.delete(object);
  }

  /** Returns whether another object may open. Those that are still being disposed of may exceed the limit by half. */
  makeRoom(): boolean {
    if (this.count < this.objectsMax) return true;
    if (this.count >= 1.5 * this.objectsMax) return false;
    for (let object = this.used.first; object !== null; object = this.used.first) {
      this.used.delete(object);
      if (object.closeIfIdle()) return true;
    }
    return false;
  }
}

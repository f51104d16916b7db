/**
 * What the tasks of one lock or semaphore cost in the client's memory budget. `tests/limits/holds.test.ts` compares the figures with
 * the heap.
 */

import type { HeapBudget } from "../heap-budget.ts";

/** A task, from its request to its release. */
export const taskBytes = 8_000;
/**
 * What a task costs in addition while it has a key in the store, with its lease and its watch. In all, a holder keeps 10 to 15 kB and the
 * first waiter of a name 23 kB. The rest is for what the process needs beside that in a burst: 30 kB for each holder, with its garbage and
 * its part of an embedded member. The C library never returns a tenth of that peak.
 */
export const placeBytes = 32_000;
/** A name is part of several keys, IDs and error texts, and an escaped character of it is longer. */
export const bytesPerCharacter = 8;

/**
 * The charge of one queue. A task that is accepted must be able to get its place later, so the charge covers as many places as its tasks
 * can have at once.
 */
export class QueueCharge {
  private readonly budget: HeapBudget;
  private bytes = 0;
  /** The highest figures of any task since the queue was empty. */
  private places = 0;
  private characters = 0;

  constructor(budget: HeapBudget) {
    this.budget = budget;
  }

  /** Charges for a new task, which makes `tasks` in all. Throws ClientError `busy`. */
  admit(tasks: number, placesMax: number, characters: number): void {
    const [places, longest] = [Math.max(this.places, placesMax), Math.max(this.characters, characters)];
    const bytes = bytesOf(tasks, places, longest);
    this.budget.take(bytes - this.bytes, "another lock or permit");
    this.bytes = bytes;
    this.places = places;
    this.characters = longest;
  }

  /** Adjusts the charge to the tasks that are left. */
  settle(tasks: number): void {
    const bytes = bytesOf(tasks, this.places, this.characters);
    this.budget.add(bytes - this.bytes);
    this.bytes = bytes;
    if (tasks > 0) return;
    this.places = 0;
    this.characters = 0;
  }
}

function bytesOf(tasks: number, places: number, characters: number): number {
  return tasks * (taskBytes + bytesPerCharacter * characters) + Math.min(tasks, places) * placeBytes;
}

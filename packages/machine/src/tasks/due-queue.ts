/**
 * Tasks in the order in which they become due.
 */

import type { Task } from "./task.ts";

/** A task's place in its queue. */
export type Place = { readonly queue: DueQueue; readonly task: Task; at: number };

/** A binary heap from which any task can be removed. Each change takes logarithmic time. */
export class DueQueue {
  private readonly places: Place[] = [];

  /** The tasks of several queues, earliest first. Reading k of them takes O(k log k). The queues must not change meanwhile. */
  static *inOrder(queues: Iterable<DueQueue>): Generator<Task, void, undefined> {
    const frontier = new DueQueue();
    const sources = new Map<Task, Place>();
    const reach = (place: Place | undefined): void => {
      if (place === undefined) return;
      sources.set(place.task, place);
      frontier.add(place.task);
    };
    for (const { places } of queues) reach(places[0]);
    for (let [next] = frontier.places; next !== undefined; [next] = frontier.places) {
      const { queue, task, at } = sources.get(next.task) as Place;
      frontier.remove(next);
      reach(queue.places[2 * at + 1]);
      reach(queue.places[2 * at + 2]);
      yield task;
    }
  }

  /** The earliest task of several queues. */
  static firstOf(queues: Iterable<DueQueue>): Task | undefined {
    let first: Place | undefined;
    for (const { places } of queues)
      if (places[0] !== undefined && (first === undefined || isBefore(places[0], first))) first = places[0];
    return first?.task;
  }

  get first(): Task | undefined {
    return this.places[0]?.task;
  }

  add(task: Task): Place {
    const place = { queue: this, task, at: this.places.length };
    this.places.push(place);
    this.settle(place);
    return place;
  }

  remove(place: Place): void {
    const last = this.places.pop() as Place;
    if (last === place) return;
    last.at = place.at;
    this.places[last.at] = last;
    this.settle(last);
  }

  /** How many tasks are due at a time, up to a limit. It visits no others. */
  countDue(nowMs: number, limit: number): number {
    let count = 0;
    for (const waiting = [0]; waiting.length > 0 && count < limit;) {
      const at = waiting.pop() as number;
      if ((this.places[at]?.task.dueMs ?? Number.POSITIVE_INFINITY) > nowMs) continue;
      count++;
      waiting.push(2 * at + 1, 2 * at + 2);
    }
    return count;
  }

  private settle(place: Place): void {
    const { places } = this;
    while (place.at > 0 && isBefore(place, places[(place.at - 1) >> 1] as Place))
      this.swap(place, places[(place.at - 1) >> 1] as Place);
    for (;;) {
      const left = places[2 * place.at + 1];
      const right = places[2 * place.at + 2];
      const child = left !== undefined && right !== undefined && isBefore(right, left) ? right : left;
      if (child === undefined || !isBefore(child, place)) return;
      this.swap(place, child);
    }
  }

  private swap(one: Place, other: Place): void {
    const { at } = one;
    this.places[(one.at = other.at)] = one;
    this.places[(other.at = at)] = other;
  }
}

function isBefore({ task: one }: Place, { task: other }: Place): boolean {
  return (one.dueMs - other.dueMs || one.index - other.index || (one.key < other.key ? -1 : 1)) < 0;
}

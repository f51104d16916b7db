/**
 * The generations of the state. Every record is stored under one generation. A snapshot is restored, or an earlier format migrated,
 * into a free generation while the current state stays in use, and one small transaction then makes it current. Other generations
 * are deleted incrementally.
 */

import type { BackendView } from "../backend/backend.ts";
import { damagedState } from "../backend/checked-records.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { generationMax, generationPointerKey } from "../keys/key-layout.ts";
import { costOfBytes } from "../steps.ts";

/** Throws `corrupt`. */
export function currentGeneration(view: BackendView): number {
  const generation = view.get(generationPointerKey)?.[0] ?? 1;
  if (generation < 1 || generation > generationMax) throw damagedState(`it names generation ${generation}`);
  return generation;
}

/** Whether any of the generations `[first, end)` has a record. */
export function hasRecords(view: BackendView, first: number, end: number): boolean {
  const cursor = view.cursor(Uint8Array.of(first), Uint8Array.of(end), false);
  const isThere = cursor.next();
  cursor.close();
  return isThere;
}

/**
 * A generation, other than the given ones, that is empty in the backend itself; −1 if there is none. Buffered deletions do not count:
 * they may still be in progress when the generation is written.
 */
export function freeGeneration(backend: BackendView, current: number, other: number = current): number {
  for (let step = 1; step < generationMax; step++) {
    const candidate = ((current + step - 1) % generationMax) + 1;
    if (candidate !== other && !hasRecords(backend, candidate, candidate + 1)) return candidate;
  }
  return -1;
}

/** The first keys that belong to another generation than `kept`: up to `entriesMax`, fewer if their values are large. */
export function keysOfOtherGenerations(view: BackendView, kept: number, entriesMax: number): Uint8Array[] {
  const [first, end] = hasRecords(view, 1, kept) ? [1, kept] : [kept + 1, generationMax + 1];
  const cursor = view.cursor(Uint8Array.of(first), Uint8Array.of(end), false);
  const keys: Uint8Array[] = [];
  for (let cost = 0; cost < entriesMax && cursor.next(); cost += 1 + costOfBytes(cursor.value.length))
    keys.push(cursor.key);
  cursor.close();
  return keys;
}

/** Deletes what other generations left behind. */
export class Sweeper {
  isDone: boolean;
  private readonly buffer: WriteBuffer;
  private readonly generation: number;
  private from: Uint8Array = Uint8Array.of(1);

  constructor(buffer: WriteBuffer, generation: number) {
    this.buffer = buffer;
    this.generation = generation;
    this.isDone =
      !hasRecords(buffer, 1, generation) && !hasRecords(buffer, generation + 1, generationMax + 1);
  }

  /** Deletes up to `entriesMax` entries, fewer if they are large; true when nothing is left. */
  step(entriesMax: number): boolean {
    for (let cost = 0; cost < entriesMax && !this.isDone;) {
      const isBelow = (this.from[0] as number) < this.generation;
      if (this.from[0] === this.generation) this.from = Uint8Array.of(this.generation + 1);
      const cursor = this.buffer.cursor(this.from, isBelow ? Uint8Array.of(this.generation) : null);
      const doomed: Uint8Array[] = [];
      let isThere = cursor.next();
      for (; isThere && cost < entriesMax; isThere = cursor.next()) {
        doomed.push(cursor.key);
        cost += 1 + costOfBytes(cursor.value.length);
      }
      this.from = isThere ? cursor.key : Uint8Array.of(this.generation);
      this.isDone = !isThere && !isBelow;
      cursor.close();
      for (const key of doomed) this.buffer.delete(key);
    }
    return this.isDone;
  }
}

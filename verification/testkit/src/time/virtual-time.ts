/**
 * Virtual time: a queue of entries ordered by time, priority and creation. Between two entries, all pending promise
 * continuations run to completion.
 */

import { toError } from "@quorate/foundation";
import { CompositeSignals } from "./composite-signals.ts";

/** The order of entries scheduled for the same time: lower values run first. */
export const Priority = {
  /** Faults of the plan: they begin before anything of the same moment. */
  fault: 0,
  /** What a disk completes. */
  disk: 1,
  timer: 2,
  /** What the network delivers. */
  arrival: 3,
  /** A member's turn: after everything that is there for it. */
  turn: 4,
  client: 5,
} as const;

export type Priority = (typeof Priority)[keyof typeof Priority];

/** An entry of the queue, which {@link VirtualTime.cancel} can cancel. */
type Entry = {
  readonly atUs: number;
  readonly priority: Priority;
  readonly sequence: number;
  /** Null when it was cancelled or has run. */
  run: (() => void) | null;
};

/**
 * Empties the queue of microtasks, called from a macrotask only; null where nothing can do that at once.
 *
 * An entry is over when every promise that it settled, and every promise that those settled, has gone on. Counting rounds of
 * `await` guesses how long such chains are; running the queue until it is empty does not. Node does that between any two
 * immediates, with a function that it also keeps at `process._tickCallback`; called on an empty queue it costs less than a round
 * of `await`. Where there is no such function, a macrotask has the same effect, slowly.
 */
const drainPromises: (() => void) | null = findDrain();

/** Entries after which the real event loop gets a turn, so that a campaign can be interrupted. */
const sliceEntries = drainPromises === null ? 1 : 50_000;

type Macrotask = () => void;

const immediate = (globalThis as { readonly setImmediate?: (callback: Macrotask) => unknown }).setImmediate;

/** Calls back in a later macrotask, when no promise has anything left to do; in the order of the calls. */
const laterMacrotask: (callback: Macrotask) => void =
  immediate === undefined ? throughChannel() : (callback) => void immediate(callback);

export class VirtualTime {
  nowUs = 0;
  /** Entries that have run. */
  steps = 0;
  private readonly heap: Entry[] = [];
  /** Turns that were due at once when they were made, `[turnsTaken, turnsMade)`: almost half of all, and in order anyway. */
  private readonly turns: Entry[] = [];
  private turnsTaken = 0;
  private turnsMade = 0;
  private sequence = 0;
  private isDraining = false;
  private readonly signals = new CompositeSignals();

  /** Adds an entry `delayUs` from now (rounded up to whole microseconds). */
  after(delayUs: number, priority: Priority, run: () => void): Entry {
    const atUs = this.nowUs + (delayUs > 0 ? Math.ceil(delayUs) : 0);
    const entry: Entry = { atUs, priority, sequence: ++this.sequence, run };
    if (priority === Priority.turn && atUs === this.nowUs) this.turns[this.turnsMade++] = entry;
    else {
      this.heap.push(entry);
      this.rise(this.heap.length - 1);
    }
    return entry;
  }

  cancel(entry: Entry): void {
    entry.run = null;
  }

  /** Whether an entry of this priority waits for exactly this moment. O(waiting). */
  isTaken(atUs: number, priority: Priority): boolean {
    return this.heap.some(
      (entry) => entry.atUs === atUs && entry.priority === priority && entry.run !== null,
    );
  }

  /** Number of entries that wait, cancelled ones included. */
  get waiting(): number {
    return this.heap.length + this.turnsMade - this.turnsTaken;
  }

  /**
   * Runs until `isDone` (called after every entry), or until no entry is left before `untilUs`; returns whether it was done. Time is
   * then that of the last entry, or `untilUs`.
   */
  run(untilUs: number, isDone: () => boolean): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.isDraining = false;
      const slice = (): void => {
        try {
          const outcome = this.signals.record(() => this.runSlice(untilUs, isDone));
          if (outcome === null) laterMacrotask(slice);
          else resolve(outcome);
        } catch (error) {
          const cause = toError(error);
          if (this.isDraining) rethrowFromTick(cause, reject);
          reject(cause);
        }
      };
      laterMacrotask(slice);
    });
  }

  /** Runs the entries up to `untilUs` within this call, so no promise continues between them. */
  runSync(untilUs: number): void {
    while (this.runSlice(untilUs, () => false, null) === null);
  }

  /** Call when no more entries will run, so that the memory of the run can be freed. */
  end(): void {
    this.signals.release();
  }

  /** Runs some entries; null: there are more. */
  private runSlice(untilUs: number, isDone: () => boolean, drain = drainPromises): boolean | null {
    for (let count = 0; count < sliceEntries;) {
      if (isDone()) return true;
      const next = this.take(untilUs);
      if (next === null) {
        this.nowUs = Math.max(this.nowUs, untilUs);
        return false;
      }
      const { run } = next;
      if (run === null) continue;
      next.run = null;
      if (next.atUs > this.nowUs) this.nowUs = next.atUs;
      this.steps++;
      count++;
      run();
      this.isDraining = true;
      drain?.();
      this.isDraining = false;
    }
    return null;
  }

  /** The first entry, off its queue; null if there is none until `untilUs`. */
  private take(untilUs: number): Entry | null {
    const next = this.heap[0];
    if (this.turnsTaken < this.turnsMade) {
      const turn = this.turns[this.turnsTaken] as Entry;
      if (next === undefined || isBefore(turn, next)) return turn.atUs > untilUs ? null : this.takeTurn(turn);
    }
    if (next === undefined || next.atUs > untilUs) return null;
    this.pop();
    return next;
  }

  private takeTurn(turn: Entry): Entry {
    this.turnsTaken++;
    if (this.turnsTaken === this.turnsMade) {
      this.turnsTaken = 0;
      this.turnsMade = 0;
    }
    return turn;
  }

  private pop(): void {
    const last = this.heap.pop() as Entry;
    if (this.heap.length === 0) return;
    this.heap[0] = last;
    this.sink(0);
  }

  private rise(from: number): void {
    const { heap } = this;
    const entry = heap[from] as Entry;
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const other = heap[parent] as Entry;
      if (!isBefore(entry, other)) break;
      heap[at] = other;
      at = parent;
    }
    heap[at] = entry;
  }

  private sink(from: number): void {
    const { heap } = this;
    const entry = heap[from] as Entry;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      const right = heap[child + 1];
      if (right !== undefined && isBefore(right, heap[child] as Entry)) child++;
      const other = heap[child] as Entry;
      if (!isBefore(other, entry)) break;
      heap[at] = other;
      at = child;
    }
    heap[at] = entry;
  }
}

function isBefore(one: Entry, other: Entry): boolean {
  if (one.atUs !== other.atUs) return one.atUs < other.atUs;
  if (one.priority !== other.priority) return one.priority < other.priority;
  return one.sequence < other.sequence;
}

/**
 * An exception from a `process.nextTick` callback, such as an `error` event without a listener, leaves Node's stack of async contexts
 * unbalanced, and Node would abort. Only its handler of uncaught exceptions resets that stack, so the error takes that path.
 */
function rethrowFromTick(error: Error, onError: (error: Error) => void): never {
  process.setUncaughtExceptionCaptureCallback(() => {
    process.setUncaughtExceptionCaptureCallback(null);
    onError(error);
  });
  throw error;
}

function findDrain(): (() => void) | null {
  const found: unknown = typeof process === "undefined" ? null : Reflect.get(process, "_tickCallback");
  return typeof found === "function" ? (found as () => void) : null;
}

/**
 * Messages to oneself: unlike timers they are not held back when there are many of them. One channel for all, since opening
 * one costs as much as some hundred messages.
 */
function throughChannel(): (callback: Macrotask) => void {
  let waiting: Macrotask[] = [];
  let isOpen = false;
  const { port1, port2 } = new MessageChannel();
  const receive = (): void => {
    const [first, ...others] = waiting;
    waiting = others;
    first?.();
  };
  return (callback) => {
    if (!isOpen) Object.assign(port1, { onmessage: receive });
    isOpen = true;
    waiting.push(callback);
    port2.postMessage(null);
  };
}

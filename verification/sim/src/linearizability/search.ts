/**
 * The search for a linearization: Wing and Gong's algorithm with Lowe's cache of visited states.
 *
 * Calls and returns form a doubly linked list in time order. The search takes the first call that may come next, unlinks it
 * and its return, and continues. When it reaches a return whose call is still in the list, it backtracks. It can be
 * suspended after any number of steps and resumed.
 */

import type { Model, Operation } from "./history.ts";

/** Whether a history is linearizable; `unknown` if the check ended without a result. */
export type Verdict = "ok" | "bad" | "unknown";

/** How far the search got, to help find the operation at fault. */
export type Evidence = {
  /** The operations of the longest linearization found, in order, as positions in the given list. */
  readonly longest: readonly number[];
  /** The operation whose response could not be linearized after those; −1 if there is none. */
  readonly culprit: number;
};

export class Search<State, Input, Output> {
  private readonly table: StateTable<State, Input, Output>;
  private readonly seen: ConfigurationSet;
  /** Links of the list; entry 0 is its head, and 0 as a successor its end. */
  private readonly next: Int32Array;
  private readonly previous: Int32Array;
  /** Operation of an entry. */
  private readonly operationOf: Int32Array;
  /** Entry of the return that belongs to a call; 0 for a return, −1 for a call without one. */
  private readonly returnOf: Int32Array;
  private readonly bits: Uint32Array;
  private low = 0;
  private high = 0;
  private state = 0;
  /** Entries of calls that were chosen, and the states before them. */
  private readonly chosen: number[] = [];
  private readonly statesBefore: number[] = [];
  /** Operations with an answer that are not linearized yet. */
  private open: number;
  private entry: number;
  private verdict: Verdict = "unknown";
  private longest: number[] = [];
  private culprit = -1;

  constructor(model: Model<State, Input, Output>, operations: readonly Operation<Input, Output>[]) {
    this.table = new StateTable(model, operations);
    this.seen = new ConfigurationSet(operations.length);
    this.bits = new Uint32Array(Math.ceil(operations.length / 32));
    const entries = entriesOf(operations);
    const size = entries.length + 1;
    this.next = new Int32Array(size);
    this.previous = new Int32Array(size);
    this.operationOf = new Int32Array(size);
    this.returnOf = new Int32Array(size).fill(-1);
    const callOf = new Map<number, number>();
    for (const [position, { operation, isCall }] of entries.entries()) {
      const at = position + 1;
      this.next[at - 1] = at;
      this.previous[at] = at - 1;
      this.operationOf[at] = operation;
      if (isCall) callOf.set(operation, at);
      else {
        this.returnOf[at] = 0;
        this.returnOf[callOf.get(operation) as number] = at;
      }
    }
    this.next[size - 1] = 0;
    this.open = operations.filter(({ returnedAt }) => Number.isFinite(returnedAt)).length;
    this.entry = this.next[0] as number;
  }

  /** How far it came. */
  get evidence(): Evidence {
    return { longest: this.longest, culprit: this.culprit };
  }

  /** Configurations that were looked at. */
  get configurations(): number {
    return this.seen.size;
  }

  /** Searches for at most so many steps more. */
  run(steps: number): Verdict {
    let left = steps;
    while (this.verdict === "unknown" && left-- > 0) this.advance();
    return this.verdict;
  }

  private advance(): void {
    if (this.open === 0) {
      this.verdict = "ok";
      return;
    }
    const { entry } = this;
    if (entry !== 0 && this.returnOf[entry] !== 0) {
      if (!this.choose(entry)) this.entry = this.next[entry] as number;
      return;
    }
    // A return whose call was not chosen, or the end: the last choice was wrong.
    if (entry !== 0) this.noteDeadEnd(this.operationOf[entry] as number);
    const last = this.chosen.pop();
    if (last === undefined) {
      this.verdict = "bad";
      return;
    }
    this.undo(last);
    this.entry = this.next[last] as number;
  }

  private choose(call: number): boolean {
    const operation = this.operationOf[call] as number;
    const next = this.table.step(this.state, operation);
    if (next === impossible) return false;
    this.toggle(operation);
    if (!this.seen.add(this.bits, next, this.low, this.high)) {
      this.toggle(operation);
      return false;
    }
    this.chosen.push(call);
    this.statesBefore.push(this.state);
    this.state = next;
    this.lift(call);
    const back = this.returnOf[call] as number;
    if (back > 0) {
      this.lift(back);
      this.open--;
    }
    this.entry = this.next[0] as number;
    return true;
  }

  private undo(call: number): void {
    this.state = this.statesBefore.pop() as number;
    this.toggle(this.operationOf[call] as number);
    const back = this.returnOf[call] as number;
    if (back > 0) {
      this.putBack(back);
      this.open++;
    }
    this.putBack(call);
  }

  private noteDeadEnd(operation: number): void {
    if (this.culprit >= 0 && this.chosen.length <= this.longest.length) return;
    this.longest = this.chosen.map((call) => this.operationOf[call] as number);
    this.culprit = operation;
  }

  private toggle(operation: number): void {
    const word = operation >>> 5;
    this.bits[word] = ((this.bits[word] as number) ^ (1 << (operation & 31))) >>> 0;
    this.low = (this.low ^ this.seen.lowOf(operation)) >>> 0;
    this.high = (this.high ^ this.seen.highOf(operation)) >>> 0;
  }

  private lift(entry: number): void {
    const before = this.previous[entry] as number;
    const after = this.next[entry] as number;
    this.next[before] = after;
    if (after !== 0) this.previous[after] = before;
  }

  private putBack(entry: number): void {
    this.next[this.previous[entry] as number] = entry;
    const after = this.next[entry] as number;
    if (after !== 0) this.previous[after] = entry;
  }
}

type Entry = { readonly at: number; readonly operation: number; readonly isCall: boolean };

/** Calls and returns by time; calls come first where times are equal, which lets operations overlap. */
function entriesOf<Input, Output>(operations: readonly Operation<Input, Output>[]): Entry[] {
  const entries: Entry[] = [];
  for (const [operation, { calledAt, returnedAt }] of operations.entries()) {
    entries.push({ at: calledAt, operation, isCall: true });
    if (Number.isFinite(returnedAt)) entries.push({ at: returnedAt, operation, isCall: false });
  }
  return entries.sort(
    (one, other) =>
      one.at - other.at || Number(other.isCall) - Number(one.isCall) || one.operation - other.operation,
  );
}

const unknownStep = -2;
/** The operation cannot have happened in this state. */
const impossible = -1;

/** States by number: each is kept once, and what a step does is computed once per state and operation. */
class StateTable<State, Input, Output> {
  private readonly model: Model<State, Input, Output>;
  private readonly operations: readonly Operation<Input, Output>[];
  private readonly numbers = new Map<string, number>();
  private readonly states: State[] = [];
  private readonly steps: Int32Array[] = [];

  constructor(model: Model<State, Input, Output>, operations: readonly Operation<Input, Output>[]) {
    this.model = model;
    this.operations = operations;
    this.intern(model.initial);
  }

  /** The number of the state after an operation, or {@link impossible}. State 0 is the initial one. */
  step(state: number, operation: number): number {
    const known = this.steps[state] as Int32Array;
    const before = known[operation] as number;
    if (before !== unknownStep) return before;
    const { input, output } = this.operations[operation] as Operation<Input, Output>;
    const next = this.model.step(this.states[state] as State, input, output);
    const number = next === undefined ? impossible : this.intern(next);
    known[operation] = number;
    return number;
  }

  private intern(state: State): number {
    const key = this.model.key(state);
    const known = this.numbers.get(key);
    if (known !== undefined) return known;
    const number = this.states.length;
    this.numbers.set(key, number);
    this.states.push(state);
    this.steps.push(new Int32Array(this.operations.length).fill(unknownStep));
    return number;
  }
}

const loadMax = 0.6;

/**
 * The set of configurations that the search has been in: which operations are linearized, and the state they led to.
 *
 * A configuration's hash is kept up to date by one exclusive-or per operation (Zobrist), over 2 × 32 bits; on a hit the
 * sets are compared, so a collision costs time and never a verdict.
 */
class ConfigurationSet {
  private readonly words: number;
  private readonly low: Uint32Array;
  private readonly high: Uint32Array;
  /** Slot → entry number + 1; 0 is free. */
  private slots = new Uint32Array(1024);
  private entries = 0;
  /** Per entry: hash low, hash high, state, then the bits. */
  private pool: Uint32Array;
  private readonly stride: number;

  constructor(operations: number) {
    this.words = Math.ceil(operations / 32);
    this.stride = 3 + this.words;
    this.pool = new Uint32Array(this.stride * 1024);
    this.low = new Uint32Array(operations);
    this.high = new Uint32Array(operations);
    let seed = 0x9e3779b9;
    const next = (): number => {
      // Xorshift: any numbers that differ will do, and the same ones every time.
      seed ^= seed << 13;
      seed ^= seed >>> 17;
      seed ^= seed << 5;
      return seed >>> 0;
    };
    for (let position = 0; position < operations; position++) {
      this.low[position] = next();
      this.high[position] = next();
    }
  }

  get size(): number {
    return this.entries;
  }

  /** What an operation adds to, or takes from, a hash's halves. */
  lowOf(operation: number): number {
    return this.low[operation] as number;
  }

  highOf(operation: number): number {
    return this.high[operation] as number;
  }

  /** Adds a configuration; false if it was there. */
  add(bits: Uint32Array, state: number, low: number, high: number): boolean {
    if ((this.entries + 1) / this.slots.length > loadMax) this.grow();
    const mask = this.slots.length - 1;
    let slot = slotOf(low, high, state) & mask;
    for (;;) {
      const entry = this.slots[slot] as number;
      if (entry === 0) break;
      if (this.equals((entry - 1) * this.stride, bits, state, low, high)) return false;
      slot = (slot + 1) & mask;
    }
    this.store(bits, state, low, high);
    this.slots[slot] = this.entries;
    return true;
  }

  private equals(at: number, bits: Uint32Array, state: number, low: number, high: number): boolean {
    const { pool, words } = this;
    if (pool[at] !== low || pool[at + 1] !== high || pool[at + 2] !== state) return false;
    for (let word = 0; word < words; word++) if (pool[at + 3 + word] !== bits[word]) return false;
    return true;
  }

  private store(bits: Uint32Array, state: number, low: number, high: number): void {
    const at = this.entries * this.stride;
    if (at + this.stride > this.pool.length) {
      const larger = new Uint32Array(this.pool.length * 2);
      larger.set(this.pool);
      this.pool = larger;
    }
    this.pool[at] = low;
    this.pool[at + 1] = high;
    this.pool[at + 2] = state;
    this.pool.set(bits, at + 3);
    this.entries++;
  }

  private grow(): void {
    const slots = new Uint32Array(this.slots.length * 2);
    const mask = slots.length - 1;
    for (let entry = 0; entry < this.entries; entry++) {
      const at = entry * this.stride;
      const low = this.pool[at] as number;
      let slot = slotOf(low, this.pool[at + 1] as number, this.pool[at + 2] as number) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = entry + 1;
    }
    this.slots = slots;
  }
}

function slotOf(low: number, high: number, state: number): number {
  return (low ^ Math.imul(high, 0x85ebca6b) ^ Math.imul(state + 1, 0xc2b2ae35)) >>> 0;
}

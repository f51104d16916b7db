/**
 * Numbers the states of an object graph, so that a search can return to one, and runs each operation only once per state.
 */

/** The clock stands at this time. To let time pass, the times in a state move back. */
export const nowMs = 1e9;

const objectMark = 0xff00;

export class StateTable<State> {
  private readonly horizonMs: (field: string) => number;
  private readonly states = new Numbering<string>();
  /** Frozen objects and other values that are not copied. */
  private readonly atoms = new Numbering<unknown>();
  private readonly constants = new Map<string, unknown>();
  private readonly results: Map<string, readonly [number, unknown]>[] = [];

  /** Times further back than the horizon of their field count as equal. */
  constructor(horizonMs: (field: string) => number) {
    this.horizonMs = horizonMs;
  }

  add(state: State, passedMs = 0): number {
    return this.states.numberOf(String.fromCharCode(...this.encode(state, "", passedMs, [])));
  }

  /** Runs `operation` on a copy of a state, and returns the next state and the result. `input` must determine both. */
  apply<Result>(
    state: number,
    input: string,
    operation: (state: State) => Result,
    passedMs = 0,
  ): readonly [number, Result] {
    while (this.results.length <= state) this.results.push(new Map());
    let known = this.results[state]?.get(input);
    if (known === undefined) {
      const copy = this.decode({ text: this.states.values[state] as string, at: 0 }) as State;
      const result = operation(copy);
      known = [this.add(copy, passedMs), result];
      this.results[state]?.set(input, known);
    }
    return known as readonly [number, Result];
  }

  /** The one frozen object with these contents. */
  constant<Value extends object>(value: Value): Value {
    const text = JSON.stringify(value);
    if (!this.constants.has(text)) this.constants.set(text, Object.freeze(value));
    return this.constants.get(text) as Value;
  }

  numberOf(constant: unknown): number {
    const number = this.atoms.numberOf(constant);
    if (number >= objectMark)
      throw new RangeError("the states have too many distinct values; lower the bounds");
    return number;
  }

  /** An atom is its number. An object is a mark plus its size, its prototype, and its keys and values. */
  private encode(value: unknown, field: string, passedMs: number, codes: number[]): number[] {
    if (typeof value === "number" && value > nowMs / 2)
      codes.push(this.numberOf(Math.max(value - passedMs, nowMs - this.horizonMs(field))));
    else if (typeof value !== "object" || value === null || Object.isFrozen(value))
      codes.push(this.numberOf(value));
    else {
      const isUnordered = value instanceof Map || value instanceof Set;
      const entries = isUnordered
        ? [...(value as Map<string, unknown>).entries()].toSorted(([one], [other]) => (one < other ? -1 : 1))
        : Object.entries(value);
      codes.push(objectMark + entries.length, this.numberOf(Object.getPrototypeOf(value)));
      for (const [key, part] of entries) {
        codes.push(this.numberOf(key));
        this.encode(part, isUnordered ? field : key, passedMs, codes);
      }
    }
    return codes;
  }

  private decode(cursor: { readonly text: string; at: number }): unknown {
    const code = cursor.text.charCodeAt(cursor.at++);
    if (code < objectMark) return this.atoms.values[code];
    const prototype = this.decode(cursor) as { readonly constructor: new () => object };
    const isCollection = Symbol.iterator in prototype;
    const object = (isCollection ? new prototype.constructor() : Object.create(prototype)) as Record<
      string,
      unknown
    >;
    for (let left = code - objectMark; left > 0; left--) {
      const key = this.decode(cursor) as string;
      const part = this.decode(cursor);
      if (object instanceof Map) object.set(key, part);
      else if (object instanceof Set) object.add(key);
      else object[key] = part;
    }
    return object;
  }
}

class Numbering<Value> {
  readonly values: Value[] = [];
  private readonly numbers = new Map<Value, number>();

  numberOf(value: Value): number {
    const known = this.numbers.get(value);
    if (known !== undefined) return known;
    this.numbers.set(value, this.values.length);
    return this.values.push(value) - 1;
  }
}

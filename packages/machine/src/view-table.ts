/**
 * Finds the view that a transaction has for an object of the state.
 *
 * A hash table would take most of the time of a large query. So each object gets a private field with its position in a list, which no
 * other code can see, and which keeps nothing alive. The number that an earlier table has left there points to another object, or to none.
 */

/** Its subclasses add their private fields to the given object. */
// oxlint-disable-next-line typescript/no-extraneous-class -- only a base class can supply the object
class Given {
  constructor(value: object) {
    return value;
  }
}

class Positioned extends Given {
  #position = 0;

  static get(value: object): number {
    return #position in value ? value.#position : 0;
  }

  static set(value: object, position: number): void {
    (#position in value ? value : new Positioned(value)).#position = position;
  }
}

/** Small lists need no copying as they grow, and are cheap to collect. */
const chunkBits = 12;
const chunkMask = (1 << chunkBits) - 1;

let areFieldsTaken = false;

/** See the top of this file. Tables must be closed in the reverse order of their creation. */
export class ViewTable<View extends { readonly target: object }> {
  size = 0;
  /** Only for a query inside another transaction, whose positions must stay. */
  private readonly nested = areFieldsTaken ? new Map<object, View>() : null;
  private last: View[] = [];
  private readonly chunks = [this.last];

  constructor() {
    areFieldsTaken = true;
  }

  get(value: object): View | undefined {
    if (this.nested !== null) return this.nested.get(value);
    const position = Positioned.get(value);
    if (position >= this.size) return undefined;
    const view = this.chunks[position >> chunkBits]?.[position & chunkMask];
    return view?.target === value ? view : undefined;
  }

  /** Adds the view of an object that has none yet. */
  add(view: View): void {
    const position = this.size++;
    if (this.nested !== null) return void this.nested.set(view.target, view);
    if (this.last.length > chunkMask) this.chunks.push((this.last = []));
    Positioned.set(view.target, position);
    this.last.push(view);
  }

  close(): void {
    if (this.nested === null) areFieldsTaken = false;
  }
}

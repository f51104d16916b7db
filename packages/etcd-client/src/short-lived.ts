/**
 * Collections for entries that last about as long as a call.
 *
 * A `Map` or `Set` that is used this way allocates a new table every few operations. Once one table has reached V8's old generation,
 * all its successors begin there, and keep their deleted entries alive until the next full collection. The application's heap then grows
 * by hundreds of megabytes. These collections move to a new map from time to time, which begins in the young generation.
 *
 * A function expression that is assigned directly to a property has the same effect: V8 allocates it in the old generation, where it
 * keeps its whole scope alive. Code that runs for every lock therefore passes its callbacks as arguments, or names them first.
 */

const deletionsMin = 256;

/** Iteration is over a copy. */
export class ShortLivedMap<Key, Value> {
  private map = new Map<Key, Value>();
  private deletions = 0;

  get size(): number {
    return this.map.size;
  }

  has(key: Key): boolean {
    return this.map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.map.get(key);
  }

  set(key: Key, value: Value): void {
    this.map.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.map.delete(key)) return false;
    if (++this.deletions > deletionsMin + 4 * this.map.size) {
      this.map = new Map(this.map);
      this.deletions = 0;
    }
    return true;
  }

  keys(): Key[] {
    return [...this.map.keys()];
  }

  values(): Value[] {
    return [...this.map.values()];
  }
}

/** Iteration is over a copy. */
export class ShortLivedSet<Item> implements Iterable<Item> {
  private readonly items = new ShortLivedMap<Item, null>();

  get size(): number {
    return this.items.size;
  }

  has(item: Item): boolean {
    return this.items.has(item);
  }

  add(item: Item): void {
    this.items.set(item, null);
  }

  delete(item: Item): boolean {
    return this.items.delete(item);
  }

  [Symbol.iterator](): Iterator<Item> {
    return this.items.keys().values();
  }
}

/**
 * A map that lists its entries in the store's order of keys, that of their UTF-8 bytes.
 */

type Entry<Value> = { readonly key: string; value: Value };

const chunkKeysMax = 512;

/**
 * A map with string keys that iterates in the order of their UTF-8 bytes. As with a `Map`, an open iterator skips what is deleted, and
 * reaches what is added after its position.
 *
 * The entries are also kept in sorted chunks, so that an insertion moves few of them and an iterator starts at once.
 */
export class SortedMap<Value> {
  private readonly byKey = new Map<string, Entry<Value>>();
  /** None is empty. */
  private readonly chunks: Entry<Value>[][] = [];
  /** How often a key was added or removed. */
  private moves = 0;

  get size(): number {
    return this.byKey.size;
  }

  get(key: string): Value | undefined {
    return this.byKey.get(key)?.value;
  }

  has(key: string): boolean {
    return this.byKey.has(key);
  }

  set(key: string, value: Value): void {
    const known = this.byKey.get(key);
    if (known !== undefined) return void (known.value = value);
    const entry = { key, value };
    this.byKey.set(key, entry);
    this.moves++;
    // A map is loaded in this order.
    const last = this.chunks.at(-1);
    if (last === undefined || isBefore((last.at(-1) as Entry<Value>).key, key)) {
      if (last === undefined || last.length === chunkKeysMax) this.chunks.push([entry]);
      else last.push(entry);
      return;
    }
    const [index, at] = this.after(key);
    const chunk = this.chunks[index] as Entry<Value>[];
    chunk.splice(at, 0, entry);
    if (chunk.length > chunkKeysMax) this.chunks.splice(index + 1, 0, chunk.splice(chunkKeysMax / 2));
  }

  delete(key: string): void {
    if (!this.byKey.delete(key)) return;
    this.moves++;
    const [index, at] = this.after(key);
    const chunk = this.chunks[index] as Entry<Value>[];
    chunk.splice(at - 1, 1);
    if (chunk.length === 0) this.chunks.splice(index, 1);
  }

  keys(): Generator<string, undefined, undefined> {
    return this.list(({ key }) => key);
  }

  values(): IterableIterator<Value> {
    return this.list(({ value }) => value);
  }

  entries(): IterableIterator<[string, Value]> {
    return this.list(({ key, value }) => [key, value]);
  }

  private *list<Item>(itemOf: (entry: Entry<Value>) => Item): Generator<Item, undefined, undefined> {
    for (let index = 0, at = 0; index < this.chunks.length;) {
      const entry = this.chunks[index]?.[at++];
      if (entry === undefined) [index, at] = [index + 1, 0];
      else {
        const { moves } = this;
        yield itemOf(entry);
        if (this.moves !== moves) [index, at] = this.after(entry.key);
      }
    }
  }

  /** The chunk that a key belongs in, and the place of the first greater key there, which may be the chunk's end. */
  private after(key: string): [number, number] {
    const { chunks } = this;
    const index = Math.max(0, countUpTo(key, chunks.length, (at) => chunks[at]?.[0]?.key as string) - 1);
    const chunk = chunks[index] ?? [];
    return [index, countUpTo(key, chunk.length, (at) => chunk[at]?.key as string)];
  }
}

/** How many of some sorted keys are not greater than `key`. */
function countUpTo(key: string, length: number, keyAt: (at: number) => string): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(key, keyAt(middle))) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Compares code points. The operator `<` compares UTF-16 units, and so puts emoji before U+E000. */
function isBefore(one: string, other: string): boolean {
  let at = 0;
  while (at < one.length && one.charCodeAt(at) === other.charCodeAt(at)) at++;
  return (one.codePointAt(at) ?? -1) < (other.codePointAt(at) ?? -1);
}

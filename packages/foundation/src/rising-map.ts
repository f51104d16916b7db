/**
 * A map for short-lived entries with mostly increasing numeric keys, such as proposals and streams.
 *
 * A `Map` used this way allocates a new table every few operations, and each table points to its successor. Once one of
 * them is promoted to the old generation, the garbage collector retains all later ones and their contents until the
 * next full collection. This map updates two sorted arrays in place.
 */

/** Room that an empty map keeps. */
const keptRoomMax = 1024;

/** Values by numbers, in the order of these. To add below the highest number costs a step for each that is higher. */
export class RisingMap<Value extends object> {
  /** `[first, end)` are in use; undefined is what was deleted. */
  private keys: number[] = [];
  private items: (Value | undefined)[] = [];
  private first = 0;
  private end = 0;
  private count = 0;

  get size(): number {
    return this.count;
  }

  get(key: number): Value | undefined {
    const at = this.placeOf(key);
    return at < this.end && this.keys[at] === key ? this.items[at] : undefined;
  }

  has(key: number): boolean {
    return this.get(key) !== undefined;
  }

  set(key: number, value: Value): void {
    if (this.end > 2 * this.count + 16) this.closeGaps();
    const { keys, items } = this;
    const at = this.placeOf(key);
    if (at < this.end && keys[at] === key) {
      if (items[at] === undefined) this.count++;
    } else {
      for (let to = this.end++; to > at; to--) {
        keys[to] = keys[to - 1] as number;
        items[to] = items[to - 1];
      }
      keys[at] = key;
      this.count++;
    }
    items[at] = value;
  }

  /** Removes a key and returns its value, if any. */
  take(key: number): Value | undefined {
    const at = this.placeOf(key);
    const value = at < this.end && this.keys[at] === key ? this.items[at] : undefined;
    if (value === undefined) return undefined;
    this.items[at] = undefined;
    if (--this.count === 0) this.beginAnew();
    else while (this.items[this.first] === undefined) this.first++;
    return value;
  }

  /** A copy of the current values; the map may change while the caller iterates over it. */
  values(): Value[] {
    return this.items.slice(this.first, this.end).filter((value) => value !== undefined);
  }

  /** The first place whose number is not below `key`. */
  private placeOf(key: number): number {
    const { keys } = this;
    let low = this.first;
    let high = this.end;
    if (low === high || (keys[low] as number) >= key) return low;
    if ((keys[high - 1] as number) < key) return high;
    // Where no number is left out it is known.
    const expected = low + key - (keys[low] as number);
    if (expected < high && keys[expected] === key) return expected;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((keys[middle] as number) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private closeGaps(): void {
    const { keys, items } = this;
    let to = 0;
    for (let from = this.first; from < this.end; from++) {
      const value = items[from];
      if (value === undefined) continue;
      items[from] = undefined;
      keys[to] = keys[from] as number;
      items[to++] = value;
    }
    this.first = 0;
    this.end = to;
  }

  private beginAnew(): void {
    this.first = 0;
    this.end = 0;
    if (this.items.length <= keptRoomMax) return;
    this.keys = [];
    this.items = [];
  }
}

/**
 * A set of rows of integers, in the order of their insertion. It is off the JavaScript heap, because a `Set` ends at 2^24 entries.
 */

export class StateTable {
  size = 0;
  private readonly width: number;
  /** Each row, followed by the number of its parent. */
  private rows: Int32Array;
  /** An open hash table of row numbers plus one. It is at most half full. */
  private slots = new Int32Array(1 << 12);

  constructor(width: number) {
    this.width = width;
    this.rows = new Int32Array((this.slots.length / 2) * (width + 1));
  }

  /** A copy of a row. */
  row(number: number): Int32Array {
    const at = number * (this.width + 1);
    return this.rows.slice(at, at + this.width);
  }

  /** The row from which this one was first reached. */
  parent(number: number): number {
    return this.rows[number * (this.width + 1) + this.width] as number;
  }

  /** Adds a copy of a row. False if the table has it already. */
  add(row: Int32Array, parent: number): boolean {
    const slot = this.find(row);
    if (this.slots[slot] !== 0) return false;
    const at = this.size * (this.width + 1);
    this.rows.set(row, at);
    this.rows[at + this.width] = parent;
    this.slots[slot] = ++this.size;
    if (2 * this.size === this.slots.length) this.grow();
    return true;
  }

  /** The slot that has the row, or the free one where it belongs. */
  private find(row: Int32Array): number {
    const { rows, slots, width } = this;
    let hash = 0;
    for (let at = 0; at < width; at++) {
      hash = Math.imul(hash ^ (row[at] as number), 0x9e37_79b1);
      hash ^= hash >>> 15;
    }
    for (let slot = hash & (slots.length - 1); ; slot = (slot + 1) & (slots.length - 1)) {
      const number = (slots[slot] as number) - 1;
      if (number < 0) return slot;
      let at = 0;
      while (at < width && rows[number * (width + 1) + at] === row[at]) at++;
      if (at === width) return slot;
    }
  }

  private grow(): void {
    this.rows = new Int32Array((this.rows.buffer as ArrayBuffer).transfer(2 * this.rows.byteLength));
    this.slots = new Int32Array(2 * this.slots.length);
    for (let number = 0; number < this.size; number++) this.slots[this.find(this.row(number))] = number + 1;
  }
}

/**
 * A queue for items that come and go with each call. A `Set` would allocate a table every few operations, and one for each key.
 */

/** The fields that only a list changes. An item is in at most one list. */
export interface Linked<Item extends Linked<Item>> {
  list: LinkedList<Item> | null;
  previous: Item | null;
  next: Item | null;
}

/** Items in the order of their addition. */
export class LinkedList<Item extends Linked<Item>> {
  first: Item | null = null;
  size = 0;
  private last: Item | null = null;

  /** Moves an item to the end, from wherever it is. */
  add(item: Item): void {
    item.list?.delete(item);
    item.list = this;
    item.previous = this.last;
    if (this.last === null) this.first = item;
    else this.last.next = item;
    this.last = item;
    this.size++;
  }

  /** Returns whether the item was in this list. */
  delete(item: Item): boolean {
    if (item.list !== this) return false;
    const { previous, next } = item;
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
    item.list = item.previous = item.next = null;
    this.size--;
    return true;
  }

  /** A copy. */
  items(): Item[] {
    const items: Item[] = [];
    for (let item = this.first; item !== null; item = item.next) items.push(item);
    return items;
  }
}

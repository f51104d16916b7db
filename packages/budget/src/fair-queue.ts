/**
 * A queue that serves its clients in proportion to the cost of their items, and each client's items in order.
 *
 * It is self-clocked fair queueing (Golestani, INFOCOM 1994): an item's position is its cost added to the position of its client's
 * previous item or of the item served last, whichever is later. A light client therefore passes any backlog of heavy ones.
 */

/** An item's place in the queue. Set `item` to null to withdraw it. */
export type QueueEntry<Item> = { item: Item | null; readonly position: number; readonly serial: number };

/** A fair queue. A client is any object, compared by identity. */
export class FairQueue<Item> {
  /** A binary heap. */
  private readonly entries: QueueEntry<Item>[] = [];
  private readonly lastPositions = new Map<object, number>();
  private position = 0;
  private serial = 0;

  /** The number of entries, including withdrawn ones that {@link shift} has not passed yet. */
  get size(): number {
    return this.entries.length;
  }

  /** Whether a client has entries, or was served last. */
  has(client: object): boolean {
    return (this.lastPositions.get(client) ?? -1) >= this.position;
  }

  push(client: object, cost: number, item: Item): QueueEntry<Item> {
    const { entries, lastPositions } = this;
    if (lastPositions.size > 2 * entries.length + 64) this.forgetServedClients();
    const position = Math.max(this.position, lastPositions.get(client) ?? 0) + cost;
    lastPositions.set(client, position);
    const entry = { item, position, serial: this.serial++ };
    let at = entries.length;
    for (; at > 0; at = (at - 1) >> 1) {
      const parent = entries[(at - 1) >> 1] as QueueEntry<Item>;
      if (isBefore(parent, entry)) break;
      entries[at] = parent;
    }
    entries[at] = entry;
    return entry;
  }

  /** Removes and returns the next item; null if there is none. */
  shift(): Item | null {
    for (let first = this.entries[0]; first !== undefined; first = this.entries[0]) {
      this.removeFirst();
      this.position = first.position;
      if (this.entries.length === 0) this.lastPositions.clear();
      if (first.item !== null) return first.item;
    }
    return null;
  }

  private removeFirst(): void {
    const { entries } = this;
    const last = entries.pop() as QueueEntry<Item>;
    if (entries.length === 0) return;
    let at = 0;
    for (let child = 1; child < entries.length; child = 2 * at + 1) {
      const right = entries[child + 1];
      if (right !== undefined && isBefore(right, entries[child] as QueueEntry<Item>)) child++;
      if (isBefore(last, entries[child] as QueueEntry<Item>)) break;
      entries[at] = entries[child] as QueueEntry<Item>;
      at = child;
    }
    entries[at] = last;
  }

  private forgetServedClients(): void {
    for (const [client, position] of this.lastPositions)
      if (position < this.position) this.lastPositions.delete(client);
  }
}

function isBefore<Item>(one: QueueEntry<Item>, other: QueueEntry<Item>): boolean {
  return one.position < other.position || (one.position === other.position && one.serial < other.serial);
}

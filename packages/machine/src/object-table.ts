/**
 * Numbers the objects of a state, for a transaction's views and for a snapshot's references.
 */

/** Its subclasses add their private fields to the given object. */
// oxlint-disable-next-line typescript/no-extraneous-class -- only a base class can supply the object
class Given {
  constructor(value: object) {
    return value;
  }
}

/** Only one table at a time may use a field on the same objects. A table without one uses a hash table. */
export type TableField = "view" | "snapshot" | null;

class Positioned extends Given {
  #view = 0;
  #snapshot = 0;

  static get(value: object, field: TableField): number {
    if (!(#view in value)) return 0;
    return field === "view" ? value.#view : value.#snapshot;
  }

  static set(value: object, field: TableField, position: number): void {
    const positioned = #view in value ? value : new Positioned(value);
    if (field === "view") positioned.#view = position;
    else positioned.#snapshot = position;
  }
}

/** Small lists need no copying as they grow, and are cheap to collect. */
const chunkBits = 12;
const chunkMask = (1 << chunkBits) - 1;

/**
 * Assigns a number to each object, and finds it again without a hash table. Each object has an entry.
 *
 * A hash table would take most of the time of a large query, and its growth would block the event loop. So each object gets a private
 * field with its position in a list, which no other code can see, and which keeps nothing alive. The number that an earlier table has
 * left there points to another object, or to none.
 */
export class ObjectTable<Entry> {
  size = 0;
  private readonly field: TableField;
  private readonly numbers: Map<object, number> | null;
  /** Each object, followed by its entry. */
  private last: unknown[] = [];
  private readonly chunks = [this.last];

  constructor(field: TableField) {
    this.field = field;
    this.numbers = field === null ? new Map() : null;
  }

  numberOf(value: object): number | undefined {
    if (this.numbers !== null) return this.numbers.get(value);
    const number = Positioned.get(value, this.field);
    return number < this.size && this.at(2 * number) === value ? number : undefined;
  }

  entryAt(number: number): Entry {
    return this.at(2 * number + 1) as Entry;
  }

  get(value: object): Entry | undefined {
    const number = this.numberOf(value);
    return number === undefined ? undefined : this.entryAt(number);
  }

  /** Adds an object that the table lacks. */
  add(value: object, entry: Entry): void {
    if (this.numbers === null) Positioned.set(value, this.field, this.size);
    else this.numbers.set(value, this.size);
    if (this.last.length > chunkMask) this.chunks.push((this.last = []));
    this.last.push(value, entry);
    this.size++;
  }

  /** Forgets all objects. Until V8's next full collection, a large table that is merely unreachable would keep its young entries alive. */
  clear(): void {
    for (const chunk of this.chunks) chunk.length = 0;
    this.chunks.length = 1;
    this.last = this.chunks[0] as unknown[];
    this.numbers?.clear();
    this.size = 0;
  }

  private at(position: number): unknown {
    return (this.chunks[position >> chunkBits] as unknown[])[position & chunkMask];
  }
}

/**
 * The directory of a table's blocks: one row of numbers per block, in the order of the table, and optionally a *fence*, the lowest
 * key that belongs to the block. It is kept in memory, in typed arrays, and takes about 1 % of the table's size.
 *
 * Rows are grouped into pages. A page is the unit of storage, and of copy-on-write, which makes {@link Directory.clone} cheap.
 *
 * ```
 * page: number of rows · for each row: fence length · fence · stored columns      (all numbers are varints)
 * ```
 */

import { ByteWriter, noBytes } from "@quorate/foundation/bytes";
import { damagedState } from "../backend/checked-records.ts";
import { ByteReader } from "../store-error.ts";
import { compareParts } from "./block.ts";
import type { NumberedRecords } from "./numbered-records.ts";

/** The position of a row, in the order of rows. Valid until the next {@link Directory.splice}. */
export type Place = number;
export const nowhere: Place = -1;

const rowBits = 8;
const rowMask = (1 << rowBits) - 1;
/** The largest number of rows per page that a {@link Place} can express. */
export const pageRowsMax: number = rowMask;

export type Row = { readonly fence: Uint8Array; readonly values: readonly number[] };

export type DirectoryShape = {
  readonly columns: number;
  /** The first so many columns are stored. The others are 0 after opening. Without fences, column 0 orders the rows. */
  readonly storedColumns: number;
  /** The column that {@link Directory.sum} adds up. */
  readonly summed: number;
};

type Fences = {
  readonly fences: Uint8Array;
  /** Where each fence starts, and where the last one ends. */
  readonly offsets: readonly number[];
};

type Page = Fences & {
  readonly owner: object;
  readonly id: number;
  readonly rows: number;
  readonly values: Float64Array;
  sum: number;
  isDirty: boolean;
};

const writer = new ByteWriter({ capacityBytes: 4096 });

export class Directory {
  rowCount = 0;
  private readonly records: NumberedRecords;
  private readonly shape: DirectoryShape;
  private readonly columns: number;
  private readonly pageRows: number;
  private owner: object = {};
  private pages: Page[] = [];
  /** Each page's first fence, in one place, so that a search touches only one page. Null if it is outdated. */
  private firstFences: Fences | null = null;

  constructor(records: NumberedRecords, shape: DirectoryShape, pageRows: number) {
    this.records = records;
    this.shape = shape;
    this.columns = shape.columns;
    this.pageRows = pageRows;
  }

  /** Reads the stored pages. Throws `corrupt`. */
  load(expectedPages: number): void {
    const { records } = this;
    for (const { id, contents } of records.all()) {
      const page = this.readPage(id, contents);
      page.isDirty = false;
      this.pages.push(page);
      this.rowCount += page.rows;
    }
    if (this.pages.length !== expectedPages)
      throw damagedState(
        `table ${records.table} has ${this.pages.length} records instead of ${expectedPages}`,
      );
    this.pages.sort(
      (one, other) =>
        compareParts(one.fences, 0, one.offsets[1] as number, other.fences, 0, other.offsets[1]) ||
        (one.values[0] as number) - (other.values[0] as number),
    );
  }

  /** Writes the pages that have changed. */
  save(): void {
    const { columns, storedColumns } = this.shape;
    for (const page of this.pages) {
      if (!page.isDirty) continue;
      writer.reset().varint(page.rows);
      for (let row = 0; row < page.rows; row++) {
        writer.block(page.fences, page.offsets[row], page.offsets[row + 1]);
        for (let column = 0; column < storedColumns; column++)
          writer.varint(page.values[row * columns + column] as number);
      }
      this.records.write(page.id, writer.view());
      page.isDirty = false;
    }
  }

  /** An independent copy. */
  clone(): Directory {
    const copy = new Directory(this.records, this.shape, this.pageRows);
    copy.pages = this.pages.slice();
    copy.rowCount = this.rowCount;
    copy.firstFences = this.firstFences;
    this.owner = {};
    return copy;
  }

  get pageCount(): number {
    return this.pages.length;
  }

  get first(): Place {
    return this.pages.length === 0 ? nowhere : 0;
  }

  get last(): Place {
    return this.lastOf(this.pages.length - 1);
  }

  next(place: Place): Place {
    if (this.rowsFrom(place) > 1) return place + 1;
    const page = (place >> rowBits) + 1;
    return page < this.pages.length ? page << rowBits : nowhere;
  }

  previous(place: Place): Place {
    return this.isFirstOfPage(place) ? this.lastOf((place >> rowBits) - 1) : place - 1;
  }

  isFirstOfPage(place: Place): boolean {
    return (place & rowMask) === 0;
  }

  /** The number of rows from this one to the end of its page. */
  rowsFrom(place: Place): number {
    return this.pageAt(place).rows - (place & rowMask);
  }

  /** The last row whose fence is at most `key`. The first row's fence must be empty. */
  find(key: Uint8Array, page: number = this.findPage(key)): Place {
    const { fences, offsets, rows } = this.pages[page] as Page;
    return (page << rowBits) + lastAtMost(fences, offsets, rows, key);
  }

  /** The number of the page in which {@link find} searches. */
  findPage(key: Uint8Array): number {
    this.firstFences ??= joinFences(this.pages.map(({ fences, offsets }) => fences.subarray(0, offsets[1])));
    return lastAtMost(this.firstFences.fences, this.firstFences.offsets, this.pages.length, key);
  }

  /** The smallest value of a column in each page. */
  pageMinimums(column: number): number[] {
    return this.pages.map(({ rows, values }) => {
      let minimum = Number.POSITIVE_INFINITY;
      for (let row = 0; row < rows; row++)
        minimum = Math.min(minimum, values[row * this.columns + column] as number);
      return minimum;
    });
  }

  /** The last row with at most `value` in a column, or nowhere. Such rows must precede all others. */
  findBy(column: number, value: number): Place {
    const { pages, columns } = this;
    let low = 0;
    let high = pages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (((pages[middle] as Page).values[column] as number) <= value) low = middle + 1;
      else high = middle;
    }
    if (low === 0) return nowhere;
    const page = low - 1;
    const { values, rows } = pages[page] as Page;
    low = 1;
    high = rows;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((values[middle * columns + column] as number) <= value) low = middle + 1;
      else high = middle;
    }
    return (page << rowBits) + low - 1;
  }

  fence(place: Place): Uint8Array {
    const { fences, offsets } = this.pageAt(place);
    return fences.slice(offsets[place & rowMask], offsets[(place & rowMask) + 1]);
  }

  get(place: Place, column: number): number {
    return this.pageAt(place).values[(place & rowMask) * this.columns + column] as number;
  }

  set(place: Place, column: number, value: number): void {
    let page = this.pageAt(place);
    if (page.owner !== this.owner) {
      page = { ...page, owner: this.owner, values: page.values.slice() };
      this.pages[place >> rowBits] = page;
    }
    const at = (place & rowMask) * this.columns + column;
    if (column === this.shape.summed) page.sum += value - (page.values[at] as number);
    if (column < this.shape.storedColumns) page.isDirty = true;
    page.values[at] = value;
  }

  /** The sum of the summed column over the rows `[from, to)`. `to` may be infinite. */
  sum(from: Place, to: Place): number {
    let sum = 0;
    for (let place = from; place !== nowhere && place < to; place = this.next(place)) {
      const last = this.lastOf(place >> rowBits);
      if (this.isFirstOfPage(place) && last < to) {
        sum += this.pageAt(place).sum;
        place = last;
      } else sum += this.get(place, this.shape.summed);
    }
    return sum;
  }

  /** The nearest row from `place` on, in either direction, whose summed column is not 0; or nowhere. */
  nextNonZero(place: Place, reverse: boolean): Place {
    let at = place;
    while (at !== nowhere && this.get(at, this.shape.summed) === 0) {
      if (this.pageAt(at).sum === 0) at = reverse ? at & ~rowMask : this.lastOf(at >> rowBits);
      at = reverse ? this.previous(at) : this.next(at);
    }
    return at;
  }

  /** Adds a row at the end. It has no fence. */
  append(values: readonly number[]): void {
    const page = this.pages.at(-1);
    this.rowCount++;
    if (page === undefined || page.rows >= this.pageRows) {
      this.firstFences = null;
      this.pages.push(this.pageOf(this.records.nextId++, [{ fence: noBytes, values }]));
      return;
    }
    const hasRoom = page.owner === this.owner && page.values.length > page.rows * this.columns;
    const grown = hasRoom ? page.values : new Float64Array(this.pageRows * this.columns);
    if (!hasRoom) grown.set(page.values.subarray(0, page.rows * this.columns));
    grown.set(values, page.rows * this.columns);
    this.pages[this.pages.length - 1] = {
      ...page,
      owner: this.owner,
      rows: page.rows + 1,
      values: grown,
      sum: page.sum + (values[this.shape.summed] ?? 0),
      isDirty: true,
    };
  }

  /** Replaces `count` rows of one page. The first new row must have the fence of the first old one. */
  splice(place: Place, count: number, replacements: readonly Row[]): void {
    const [only] = replacements;
    if (only !== undefined && count === 1 && replacements.length === 1) {
      for (let column = 0; column < this.columns; column++) this.set(place, column, only.values[column] ?? 0);
      return;
    }
    const { pages, pageRows, records } = this;
    this.rowCount += replacements.length - count;
    const at = place >> rowBits;
    const page = this.pageAt(place);
    const row = place & rowMask;
    const old = [page];
    const parts = [
      { page, from: 0, to: row },
      { page: this.pageOf(0, replacements), from: 0, to: replacements.length },
      { page, from: row + count, to: page.rows },
    ];
    let rows = page.rows - count + replacements.length;
    const following = pages[at + 1];
    if (following !== undefined && rows + following.rows <= pageRows * 0.75) {
      parts.push({ page: following, from: 0, to: following.rows });
      rows += following.rows;
      old.push(following);
    }
    const replaced = old.length;
    const whole = this.join(old[0]?.id ?? 0, parts);
    const size = Math.ceil(rows / Math.ceil(rows / pageRows));
    const made: Page[] = [];
    for (let from = 0; from < rows; from += size) {
      const id = old.shift()?.id ?? records.nextId++;
      made.push(
        size === rows ? whole : this.join(id, [{ page: whole, from, to: Math.min(rows, from + size) }]),
      );
    }
    for (const { id } of old) records.remove(id);
    pages.splice(at, replaced, ...made);
    if (replaced > 1 || made.length !== 1 || row === 0) this.firstFences = null;
  }

  private pageAt(place: Place): Page {
    return this.pages[place >> rowBits] as Page;
  }

  private lastOf(page: number): Place {
    return page < 0 ? nowhere : (page << rowBits) + (this.pages[page] as Page).rows - 1;
  }

  /** A new page with rows of others. */
  private join(id: number, parts: readonly { page: Page; from: number; to: number }[]): Page {
    const { columns } = this;
    let [rows, fenceBytes] = [0, 0];
    for (const { page, from, to } of parts) {
      rows += to - from;
      fenceBytes += (page.offsets[to] ?? 0) - (page.offsets[from] ?? 0);
    }
    const values = new Float64Array(rows * columns);
    const fences = new Uint8Array(fenceBytes);
    const offsets = [0];
    for (const { page, from, to } of parts) {
      const [start, target] = [page.offsets[from] ?? 0, offsets.at(-1) as number];
      values.set(page.values.subarray(from * columns, to * columns), (offsets.length - 1) * columns);
      fences.set(page.fences.subarray(start, page.offsets[to] ?? 0), target);
      for (let row = from; row < to; row++) offsets.push((page.offsets[row + 1] ?? 0) - start + target);
    }
    return this.makePage(id, values, fences, offsets);
  }

  private readPage(id: number, contents: Uint8Array): Page {
    const { columns, storedColumns } = this.shape;
    const reader = new ByteReader(contents);
    const rows = reader.varint();
    if (rows > pageRowsMax) throw damagedState(`a page of table ${this.records.table} has ${rows} rows`);
    const values = new Float64Array(rows * columns);
    const offsets = [0];
    writer.reset();
    for (let row = 0; row < rows; row++) {
      const fenceBytes = reader.varint();
      if (fenceBytes > 0) writer.raw(reader.view(fenceBytes));
      offsets.push((offsets[row] as number) + fenceBytes);
      for (let column = 0; column < storedColumns; column++) values[row * columns + column] = reader.varint();
    }
    return this.makePage(id, values, writer.view().slice(), offsets);
  }

  private pageOf(id: number, rows: readonly Row[]): Page {
    const values = new Float64Array(rows.length * this.columns);
    for (const [at, row] of rows.entries()) values.set(row.values, at * this.columns);
    const { fences, offsets } = joinFences(rows.map(({ fence }) => fence));
    return this.makePage(id, values, fences, offsets);
  }

  private makePage(id: number, values: Float64Array, fences: Uint8Array, given: readonly number[]): Page {
    const rows = given.length - 1;
    let sum = 0;
    for (let row = 0; row < rows; row++) sum += values[row * this.columns + this.shape.summed] as number;
    const offsets = fences.length === 0 ? noOffsets : given;
    return { owner: this.owner, id, rows, values, fences, offsets, sum, isDirty: true };
  }
}

function joinFences(parts: readonly Uint8Array[]): Fences {
  const fences = new Uint8Array(parts.reduce((bytes, { length }) => bytes + length, 0));
  const offsets = [0];
  for (const [at, part] of parts.entries()) {
    fences.set(part, offsets[at]);
    offsets.push((offsets[at] as number) + part.length);
  }
  return { fences, offsets };
}

/** The last of `count` fences that is at most `key`, or the first. */
function lastAtMost(fences: Uint8Array, offsets: readonly number[], count: number, key: Uint8Array): number {
  let low = 1;
  let high = count;
  // The key shares this many bytes with the fence on either side, and so do all fences between them.
  let sharedLow = 0;
  let sharedHigh = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const start = offsets[middle] as number;
    const length = (offsets[middle + 1] as number) - start;
    const end = Math.min(length, key.length);
    let shared = Math.min(sharedLow, sharedHigh);
    while (shared < end && fences[start + shared] === key[shared]) shared++;
    if (shared < end ? (fences[start + shared] as number) < (key[shared] as number) : length <= key.length) {
      low = middle + 1;
      sharedLow = shared;
    } else {
      high = middle;
      sharedHigh = shared;
    }
  }
  return low - 1;
}

/** The offsets of a page without fences. */
const noOffsets: readonly number[] = Array.from({ length: pageRowsMax + 1 }, () => 0);

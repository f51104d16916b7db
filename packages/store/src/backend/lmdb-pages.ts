/**
 * Checks the page structure of an LMDB file without mapping it. LMDB trusts its pages, so a damaged offset or page number kills the
 * process before any record's checksum is read. This is the layout of LMDB's data version 2 on a 64-bit little-endian machine:
 *
 * ```
 * page      number (8) · transaction (8) · unused (2) · flags (2) · end of the offsets (2) · start of the nodes (2) · offsets (2 each)
 * overflow  the same, with its number of pages (4) in place of the last two fields, and then the value
 * node      size of the value, or a branch's child (4) · flags, or the child's high bits (2) · key length (2) · key · value
 * meta      magic (4) · version (4) · address (8) · map size (8) · tree of free pages · tree of tables · last page (8) · transaction (8)
 * tree      page size (4) · flags (2) · depth (2) · three counts of pages (8 each) · entries (8) · root (8)
 * ```
 */

import { compareBytes } from "@quorate/foundation/bytes";
import { damagedState } from "./checked-records.ts";

/** Work that yields the part of the file that it needs, and is resumed with those bytes, in `room` if it gives that. @internal */
export type PageCheck<Result = void> = Generator<
  { readonly position: number; readonly length: number; readonly room?: Uint8Array },
  Result,
  Uint8Array
>;

/**
 * What a file must be safe for. Reading does not depend on the order of keys, or on the headers of overflow pages. For `open`, the
 * meta page is enough unless the file may have been truncated.
 * @internal
 */
export type LmdbUse = "open" | "read" | "write";

const magic = 0xbeefc0de;
const dataVersion = 2;
const headerBytes = 24;
const nodeBytes = 8;
const treeBytes = 48;
const overflowReferenceBytes = 24;
const metaPages = 2;
const Meta = {
  magic: 24,
  version: 28,
  freeTree: 48,
  tableTree: 96,
  lastPage: 144,
  transaction: 152,
  end: 168,
} as const;
const PageFlag = { branch: 1, leaf: 2, overflow: 4, meta: 8 } as const;
const NodeFlag = { overflow: 1, table: 2 } as const;
/** The flags that change how a tree is read. The tree of free pages has integer keys. */
const treeFlags = 0x7e;
const integerKeys = 8;
const depthMax = 32;
const scannedBytes = 4 * 1024 * 1024;

type TreeKind = "free" | "tables" | "records";
type Node = {
  readonly key: Uint8Array;
  readonly size: number;
  readonly flags: number;
  readonly value: Uint8Array;
};
type KeyBounds = { readonly low: Uint8Array | null; readonly high: Uint8Array | null };

/**
 * Reads all pages of the trees and, for `write`, the rest of the file. Needs 4 bytes of memory per page. An empty file passes.
 * @throws StoreError `corrupt`
 * @internal
 */
export function* checkLmdbPages(fileBytes: number, use: LmdbUse): PageCheck {
  if (fileBytes === 0) return;
  if (fileBytes < Meta.end) throw damagedPage(0, "is truncated");
  const first = yield { position: 0, length: Meta.end };
  const pageBytes = pageBytesOf(first, 0);
  if (fileBytes < metaPages * pageBytes) throw damagedPage(1, "is truncated");
  const second = yield { position: pageBytes, length: Meta.end };
  if (use === "write") pageBytesOf(second, 1);
  // LMDB takes the later of the two without verifying it, and finds it again by the parity of its transaction.
  const number = numberAt(first, Meta.transaction) >= numberAt(second, Meta.transaction) ? 0 : 1;
  const meta = number === 0 ? first : second;
  const transaction = numberAt(meta, Meta.transaction);
  if (
    pageBytesOf(meta, number) !== pageBytes ||
    !Number.isSafeInteger(transaction) ||
    transaction % 2 !== number
  )
    throw damagedPage(number, "is not a valid meta page");
  if (use === "open" && (numberAt(meta, Meta.lastPage) + 1) * pageBytes <= fileBytes) return;
  yield* new PageWalk(meta, pageBytes, Math.floor(fileBytes / pageBytes), use).check();
}

function pageBytesOf(meta: Uint8Array, number: number): number {
  const view = fieldsOf(meta);
  const pageBytes = view.getUint32(Meta.freeTree, true);
  const isValid =
    view.getUint16(18, true) === PageFlag.meta &&
    view.getUint32(Meta.magic, true) === magic &&
    view.getUint16(Meta.version, true) === dataVersion &&
    pageBytes >= 512 &&
    pageBytes <= 65_536 &&
    (pageBytes & (pageBytes - 1)) === 0;
  if (!isValid) throw damagedPage(number, "is not a valid meta page");
  return pageBytes;
}

/** The entry of `owners` for a page in use that does not start a value. */
const inUse = 0xffff_ffff;

class PageWalk {
  private readonly meta: Uint8Array;
  private readonly pageBytes: number;
  private readonly use: LmdbUse;
  private readonly transaction: number;
  private readonly lastPage: number;
  /** For each page: 0 if no tree uses it, the number of pages of the value that starts there, or {@link inUse}. */
  private readonly owners: Uint32Array;
  private readonly freeLists: Uint8Array[] = [];

  constructor(meta: Uint8Array, pageBytes: number, filePages: number, use: LmdbUse) {
    this.meta = meta;
    this.pageBytes = pageBytes;
    this.use = use;
    this.transaction = numberAt(meta, Meta.transaction);
    this.lastPage = numberAt(meta, Meta.lastPage);
    this.owners = new Uint32Array(Math.min(filePages, this.lastPage + 1));
  }

  *check(): PageCheck {
    yield* this.tree(this.meta.subarray(Meta.freeTree), "free", 0);
    yield* this.tree(this.meta.subarray(Meta.tableTree), "tables", 0);
    let freePages = 0;
    for (const list of this.freeLists) freePages += this.checkFree(list);
    // Pages that were freed before they were written may lie beyond the end of the file.
    if (this.lastPage >= 2 * (this.owners.length + freePages)) throw damagedPage(this.lastPage, "is missing");
    if (this.use === "write") yield* this.checkOverflowHeaders();
  }

  private *tree(record: Uint8Array, kind: TreeKind, parent: number): PageCheck {
    const view = fieldsOf(record);
    const depth = view.getUint16(6, true);
    const isEmpty = view.getBigInt64(40, true) === -1n;
    const hasFlags = (view.getUint16(4, true) & treeFlags) === (kind === "free" ? integerKeys : 0);
    if (!hasFlags || depth > depthMax || isEmpty !== (depth === 0))
      throw damagedPage(parent, "describes an invalid tree");
    const entries = isEmpty
      ? 0
      : yield* this.page(numberAt(record, 40), depth, kind, { low: null, high: null });
    if (this.use === "write" && entries !== numberAt(record, 32))
      throw damagedPage(parent, "describes a tree with another number of entries");
  }

  /** Returns the number of entries below a page. */
  private *page(number: number, depth: number, kind: TreeKind, bounds: KeyBounds): PageCheck<number> {
    this.claim(number, 1, inUse);
    const page = yield { position: number * this.pageBytes, length: this.pageBytes };
    const isBranch = depth > 1;
    this.checkHeader(page, number, isBranch ? PageFlag.branch : PageFlag.leaf);
    const nodes = nodesOf(page, number, isBranch);
    // A branch's first key is not used.
    const keys = nodes.slice(isBranch ? 1 : 0).map(({ key }) => key);
    if (kind === "free" && keys.some(({ length }) => length !== 8))
      throw damagedPage(number, "has an invalid key");
    if (this.use === "write" && !isOrdered(keys, bounds, kind === "free" ? compareIntegers : compareBytes))
      throw damagedPage(number, "has keys out of order");
    let entries = isBranch ? 0 : nodes.length;
    for (const [at, node] of nodes.entries()) {
      if (!isBranch) yield* this.value(node, number, kind);
      else {
        const inner = { low: at === 0 ? bounds.low : node.key, high: nodes[at + 1]?.key ?? bounds.high };
        entries += yield* this.page(node.size + node.flags * 2 ** 32, depth - 1, kind, inner);
      }
    }
    return entries;
  }

  private *value({ size, flags, value }: Node, number: number, kind: TreeKind): PageCheck {
    if (flags === NodeFlag.table && kind === "tables" && size === treeBytes) {
      yield* this.tree(value, "records", number);
    } else if (flags === NodeFlag.overflow && kind !== "tables") {
      const [first, transaction, pages] = [numberAt(value, 0), numberAt(value, 8), numberAt(value, 16)];
      if (transaction > this.transaction || headerBytes + size > pages * this.pageBytes)
        throw damagedPage(number, "has an invalid reference to a value");
      this.claim(first, pages, pages);
      if (kind === "free")
        this.freeLists.push(yield { position: first * this.pageBytes + headerBytes, length: size });
    } else if (flags === 0 && kind !== "tables") {
      if (kind === "free") this.freeLists.push(value);
    } else throw damagedPage(number, "has a node with invalid flags");
  }

  private claim(first: number, pages: number, owner: number): void {
    const { owners } = this;
    if (first < metaPages || first + pages > owners.length) throw damagedPage(first, "is missing");
    for (let page = first; page < first + pages; page++) {
      if (owners[page] !== 0) throw damagedPage(page, "is used twice");
      owners[page] = page === first ? owner : inUse;
    }
  }

  /** LMDB would take a page of a later transaction for its own, and write into the read-only map. */
  private checkHeader(page: Uint8Array, number: number, flags: number): void {
    const isValid =
      numberAt(page, 0) === number &&
      numberAt(page, 8) <= this.transaction &&
      wordAt(page, 16) >>> 16 === flags;
    if (!isValid) throw damagedPage(number, "has an invalid header");
  }

  /** A list has its length and then page numbers, each after its negated number of pages unless that is 1. Zeros are unused. */
  private checkFree(list: Uint8Array): number {
    const view = fieldsOf(list);
    const length = list.length < 8 ? Number.POSITIVE_INFINITY : numberAt(list, 0);
    if ((length + 1) * 8 > list.length) throw damagedState("a list of free pages is invalid");
    let freePages = 0;
    for (let at = 1; at <= length; at++) {
      const entry = Number(view.getBigInt64(at * 8, true));
      if (entry === 0) continue;
      const pages = entry < 0 ? -entry : 1;
      const first = entry > 0 ? entry : (++at + 1) * 8 <= list.length ? numberAt(list, at * 8) : 0;
      const isUsed = this.owners.subarray(first, first + pages).some((owner) => owner !== 0);
      if (first < metaPages || first + pages > this.lastPage + 1 || isUsed)
        throw damagedPage(first, "is listed as free, but is not");
      // A page that is free twice would be given to two owners.
      if (this.use === "write") this.owners.fill(inUse, first, first + pages);
      freePages += pages;
    }
    return freePages;
  }

  /** In the order of the file, which is many times faster than one read per value. */
  private *checkOverflowHeaders(): PageCheck {
    const { owners, pageBytes } = this;
    const room = new Uint8Array(Math.min(scannedBytes, owners.length * pageBytes));
    for (let first = 0; first < owners.length; first += scannedBytes / pageBytes) {
      const part = owners.subarray(first, first + scannedBytes / pageBytes);
      if (part.every((pages) => pages === 0 || pages === inUse)) continue;
      const bytes = yield { position: first * pageBytes, length: part.length * pageBytes, room };
      for (const [at, pages] of part.entries()) {
        if (pages === 0 || pages === inUse) continue;
        const page = bytes.subarray(at * pageBytes, at * pageBytes + headerBytes);
        this.checkHeader(page, first + at, PageFlag.overflow);
        if (wordAt(page, 20) !== pages) throw damagedPage(first + at, "has an invalid header");
      }
    }
  }
}

/** The nodes of a page, which must fill its end without gaps. */
function nodesOf(page: Uint8Array, number: number, isBranch: boolean): Node[] {
  const view = fieldsOf(page);
  const [offsetsEnd, nodesStart] = [
    headerBytes + view.getUint16(20, true),
    headerBytes + view.getUint16(22, true),
  ];
  const invalid = (): Error => damagedPage(number, "has invalid offsets");
  if (
    offsetsEnd === headerBytes ||
    offsetsEnd % 2 !== 0 ||
    offsetsEnd > nodesStart ||
    nodesStart > page.length
  )
    throw invalid();
  const ends = new Map<number, number>();
  const nodes: Node[] = [];
  for (let at = headerBytes; at < offsetsEnd; at += 2) {
    const start = headerBytes + view.getUint16(at, true);
    if (start + nodeBytes > page.length) throw invalid();
    const [size, flags] = [view.getUint32(start, true), view.getUint16(start + 4, true)];
    const keyEnd = start + nodeBytes + view.getUint16(start + 6, true);
    const end = keyEnd + (isBranch ? 0 : flags === NodeFlag.overflow ? overflowReferenceBytes : size);
    ends.set(start, end + (end % 2));
    nodes.push({
      key: page.subarray(start + nodeBytes, keyEnd),
      size,
      flags,
      value: page.subarray(keyEnd, end),
    });
  }
  let position: number | undefined = nodesStart;
  for (let left = nodes.length; left > 0 && position !== undefined; left--) position = ends.get(position);
  if (position !== page.length) throw invalid();
  return nodes;
}

function isOrdered(
  keys: readonly Uint8Array[],
  { low, high }: KeyBounds,
  compare: typeof compareBytes,
): boolean {
  return keys.every((key, at) => {
    const next = keys[at + 1] ?? high;
    return (at > 0 || low === null || compare(low, key) <= 0) && (next === null || compare(key, next) < 0);
  });
}

function compareIntegers(one: Uint8Array, other: Uint8Array): number {
  return numberAt(one, 0) - numberAt(other, 0);
}

/** Rounded if it exceeds 2^53, which no valid number does. */
function numberAt(bytes: Uint8Array, at: number): number {
  return wordAt(bytes, at + 4) * 2 ** 32 + wordAt(bytes, at);
}

/** Four bytes, without the cost of a `DataView`. */
function wordAt(bytes: Uint8Array, at: number): number {
  if (at + 4 > bytes.length) throw damagedState("a field of the database is truncated");
  let word = 0;
  for (let byte = 3; byte >= 0; byte--) word = word * 256 + (bytes[at + byte] as number);
  return word;
}

function damagedPage(number: number, what: string): Error {
  return damagedState(`page ${number} of the database ${what}`);
}

function fieldsOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

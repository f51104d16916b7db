/**
 * Reads a bbolt file, etcd's database format, by walking its pages from the root without loading the whole file.
 *
 * A page has a header (id, flags, count, overflow) and elements. A bucket is a leaf element whose value names the root
 * page of its own tree, or contains that page inline. Numbers are little-endian. Malformed data raise a RangeError.
 */

import { crc32c } from "@quorate/foundation/bytes";
import type { DiskFile } from "@quorate/storage";

export const boltMagic = 0xed0cdaed;
export const boltVersion = 2;
/** Before a page's elements; a bucket's value, too, which may be followed by a page. */
export const headerBytes = 16;
export const metaBytes = 64;
export const elementBytes = 16;
/** Kinds of pages. */
export const branchPage = 0x01;
export const leafPage = 0x02;
/** Marks a leaf's element that is a bucket. */
export const bucketElement = 0x01;
const pageBytesMin = 1024;
const pageBytesMax = 64 * 1024;
const noBucketPage = 0n;

type Meta = { readonly pageBytes: number; readonly root: bigint; readonly transaction: bigint };

/** A key of a bucket and its value. Pass a nested bucket to {@link BoltFile.elements}. */
export type BoltElement = { readonly key: Buffer; readonly value: Buffer; readonly isBucket: boolean };

/** A page on the path from the root, and the position of its next element. */
type Place = { readonly page: Buffer; next: number };

/** An open bbolt file. Its reads are synchronous, so do not use it in a process that serves requests. */
export class BoltFile {
  private readonly file: DiskFile;
  private readonly sizeBytes: number;
  private readonly meta: Meta;
  private pagesRead = 0;

  /** `sizeBytes`: how much of the file is bbolt's. */
  constructor(file: DiskFile, sizeBytes: number) {
    this.file = file;
    this.sizeBytes = sizeBytes;
    this.meta = this.readMeta();
  }

  /** Whether a file that begins with these 32 bytes is bbolt's. */
  static isOne(head: Uint8Array): boolean {
    return Buffer.from(head).readUInt32LE(headerBytes) === boltMagic;
  }

  /** Bytes of pages that were read so far. */
  get readBytes(): number {
    return this.pagesRead * this.meta.pageBytes;
  }

  /** The elements of the root, which are buckets, or of one of them, in the order of their keys. */
  *elements(bucket: BoltElement | null = null): Generator<BoltElement, void, void> {
    const pagesBefore = this.pagesRead;
    const stack = [enter(bucket === null ? this.page(this.meta.root) : this.rootOf(bucket))];
    let previous: Buffer | null = null;
    for (let place = stack.at(-1); place !== undefined; place = stack.at(-1)) {
      const { page } = place;
      if (place.next === page.readUInt16LE(10)) {
        stack.pop();
        continue;
      }
      const at = headerBytes + place.next++ * elementBytes;
      if (page.readUInt16LE(8) === branchPage) {
        stack.push(enter(this.page(page.readBigUInt64LE(at + 8))));
      } else {
        const element = leafElement(page, at);
        // A branch that names one page twice has lost another.
        if (previous !== null && previous.compare(element.key) >= 0)
          throw new RangeError("the keys of a bucket are out of order");
        previous = element.key;
        yield element;
      }
      if ((this.pagesRead - pagesBefore) * this.meta.pageBytes > this.sizeBytes)
        throw new RangeError("the pages form a cycle");
    }
  }

  /** The summary that etcdctl reports for a snapshot. */
  summarize(): { readonly hash: number; readonly revision: number; readonly totalKeys: number } {
    let hash = 0;
    let revision = 0;
    let totalKeys = 0;
    for (const bucket of this.elements()) {
      hash = crc32c(bucket.key, hash);
      const isKeys = bucket.key.toString() === "key";
      for (const { key, value } of this.elements(bucket)) {
        hash = crc32c(value, crc32c(key, hash));
        if (isKeys && key.length >= 8) revision = Number(key.readBigUInt64BE());
        totalKeys += 1;
      }
    }
    return { hash: hash >>> 0, revision, totalKeys };
  }

  /** The newer of the two meta pages that is whole: the other may have been torn. */
  private readMeta(): Meta {
    const first = parseMeta(this.read(headerBytes, metaBytes));
    // The first page may be the torn one; its size is then found by trying.
    for (let pageBytes = pageBytesMin; pageBytes <= pageBytesMax; pageBytes *= 2) {
      if (typeof first !== "string" && first.pageBytes !== pageBytes) continue;
      if (pageBytes + headerBytes + metaBytes > this.sizeBytes) break;
      const second = parseMeta(this.read(pageBytes + headerBytes, metaBytes));
      if (typeof second === "string" || second.pageBytes !== pageBytes) continue;
      return typeof first === "string" || second.transaction > first.transaction ? second : first;
    }
    if (typeof first === "string") throw new RangeError(first);
    return first;
  }

  private rootOf({ value, isBucket }: BoltElement): Buffer {
    if (!isBucket || value.length < headerBytes) throw new RangeError("an element is not a bucket");
    const root = value.readBigUInt64LE(0);
    return root === noBucketPage ? value.subarray(headerBytes) : this.page(root);
  }

  private page(id: bigint): Buffer {
    const { pageBytes } = this.meta;
    const position = Number(id) * pageBytes;
    const head = this.read(position, headerBytes);
    if (head.readBigUInt64LE(0) !== id) throw new RangeError(`page ${id} has a different ID in its header`);
    const pages = head.readUInt32LE(12) + 1;
    this.pagesRead += pages;
    return this.read(position, pages * pageBytes);
  }

  private read(position: number, length: number): Buffer {
    if (position + length > this.sizeBytes)
      throw new RangeError(`bytes ${position} to ${position + length} are not in the file`);
    const bytes = Buffer.allocUnsafe(length);
    if (this.file.readSync(bytes, position) < length)
      throw new RangeError(`the file ends after byte ${position}`);
    return bytes;
  }
}

/** Checks the header of a tree's page. A zeroed page, or one of another kind, must not pass for an empty one. */
function enter(page: Buffer): Place {
  if (page.length < headerBytes) throw new RangeError("a bucket ends within its page's header");
  const [flags, count] = [page.readUInt16LE(8), page.readUInt16LE(10)];
  if (flags !== leafPage && flags !== branchPage)
    throw new RangeError(`a page has the unknown kind ${flags}`);
  if (flags === branchPage && count === 0) throw new RangeError("a branch page is empty");
  if (headerBytes + count * elementBytes > page.length)
    throw new RangeError(`a page has no room for its ${count} elements`);
  return { page, next: 0 };
}

/** Returns the meta page, or the reason why it is invalid. */
function parseMeta(bytes: Buffer): Meta | string {
  if (bytes.readUInt32LE(0) !== boltMagic) return "a meta page lacks bbolt's magic number";
  if (bytes.readUInt32LE(4) !== boltVersion) return "bbolt's format is not version 2";
  if (bytes.readBigUInt64LE(56) !== fnv(bytes.subarray(0, 56)))
    return "a meta page does not match its checksum";
  const pageBytes = bytes.readUInt32LE(8);
  if (pageBytes < headerBytes + metaBytes) return `a meta page gives a page size of ${pageBytes} bytes`;
  return {
    pageBytes,
    root: bytes.readBigUInt64LE(16),
    transaction: bytes.readBigUInt64LE(48),
  };
}

/** FNV-1a of 64 bits. */
export function fnv(bytes: Uint8Array): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = ((hash ^ BigInt(byte)) * 0x100000001b3n) & 0xffff_ffff_ffff_ffffn;
  return hash;
}

function leafElement(page: Buffer, at: number): BoltElement {
  const start = at + page.readUInt32LE(at + 4);
  const keyEnd = start + page.readUInt32LE(at + 8);
  const valueEnd = keyEnd + page.readUInt32LE(at + 12);
  if (valueEnd > page.length) throw new RangeError("an element goes beyond its page");
  const isBucket = (page.readUInt32LE(at) & bucketElement) !== 0;
  return { key: page.subarray(start, keyEnd), value: page.subarray(keyEnd, valueEnd), isBucket };
}

/**
 * Writes a bbolt file sequentially, from buckets whose keys arrive in order. `bolt-file.ts` describes the format.
 */

import type { DiskFile } from "@quorate/storage";
import {
  boltMagic,
  boltVersion,
  branchPage,
  bucketElement,
  elementBytes,
  fnv,
  headerBytes,
  leafPage,
  metaBytes,
} from "./bolt-file.ts";

const pageBytes = 4096;
const metaPage = 0x04;
const freeListPage = 0x10;
/** Pages 0 and 1 are the meta pages. */
const firstPage = 2;
const flushBytes = 1024 * 1024;

type Entry = { readonly key: Uint8Array; readonly value: Uint8Array };
/** A page element: a key with its value or, in a branch, with the number of the child page. */
type Element = { readonly key: Uint8Array; readonly value: Uint8Array | number };
type Level = { readonly elements: Element[]; bytes: number };

/** bbolt's `MaxKeySize`. */
export const boltKeyBytesMax = 32768;

/** Makes one file. */
export class BoltWriter {
  private readonly file: DiskFile;
  private readonly buckets: { readonly key: Buffer; readonly value: Buffer }[] = [];
  private nextPage = firstPage;
  private waiting: Buffer[] = [];
  private waitingBytes = 0;

  /** `file`: new and empty. */
  constructor(file: DiskFile) {
    this.file = file;
  }

  /** Adds a bucket; both buckets and keys in the order of their bytes. */
  async bucket(name: string, entries: Iterable<Entry>): Promise<void> {
    const root = await this.tree(entries, 0);
    const value = Buffer.alloc(headerBytes);
    value.writeBigUInt64LE(BigInt(root));
    this.buckets.push({ key: Buffer.from(name), value });
  }

  /** Finishes the file, and returns its size. */
  async finish(): Promise<number> {
    const root = await this.tree(this.buckets, bucketElement);
    const freeList = this.nextPage;
    await this.put(pageOf(freeList, freeListPage, 0, 1));
    await this.flush();
    for (const id of [0, 1]) {
      const page = pageOf(id, metaPage, 0, 1);
      const meta = page.subarray(headerBytes, headerBytes + metaBytes);
      meta.writeUInt32LE(boltMagic, 0);
      meta.writeUInt32LE(boltVersion, 4);
      meta.writeUInt32LE(pageBytes, 8);
      meta.writeBigUInt64LE(BigInt(root), 16);
      meta.writeBigUInt64LE(BigInt(freeList), 32);
      meta.writeBigUInt64LE(BigInt(this.nextPage), 40);
      meta.writeBigUInt64LE(BigInt(id), 48);
      meta.writeBigUInt64LE(fnv(meta.subarray(0, 56)), 56);
      await this.file.write(page, id * pageBytes);
    }
    return this.nextPage * pageBytes;
  }

  /** Writes a tree from its leaves to its root; returns the root's page. */
  private async tree(entries: Iterable<Entry>, elementFlags: number): Promise<number> {
    /** The pending elements of each tree level, leaves first. */
    const levels: Level[] = [{ elements: [], bytes: headerBytes }];
    const write = (level: number, elements: readonly Element[]): Promise<number> =>
      this.page(elements, level === 0 ? leafPage : branchPage, elementFlags);
    const promote = async (level: number, elements: readonly Element[]): Promise<void> =>
      add(level + 1, { key: (elements[0] as Element).key, value: await write(level, elements) });
    const add = async (level: number, element: Element): Promise<void> => {
      levels[level] ??= { elements: [], bytes: headerBytes };
      const open = levels[level];
      open.elements.push(element);
      open.bytes += bytesOf(element);
      // bbolt panics when it rebalances below a branch with one child, so a branch is split only if each half has two.
      const least = level === 0 ? 1 : 2;
      if (open.bytes <= pageBytes || open.elements.length < 2 * least) return;
      const rest = open.elements.splice(-least);
      levels[level] = { elements: rest, bytes: pageBytesOf(rest) };
      await promote(level, open.elements);
    };
    let previous: Uint8Array = new Uint8Array();
    for (const { key, value } of entries) {
      if (Buffer.compare(previous, key) >= 0) throw new Error("the keys of a bucket must ascend");
      previous = key;
      await add(0, { key, value });
    }
    for (let level = 0; ; level++) {
      const { elements } = levels[level] as Level;
      if (level === levels.length - 1) return write(level, elements);
      await promote(level, elements);
    }
  }

  private async page(elements: readonly Element[], kind: number, elementFlags: number): Promise<number> {
    const id = this.nextPage;
    const bytes = pageBytesOf(elements);
    const page = pageOf(id, kind, elements.length, Math.ceil(bytes / pageBytes));
    let end = headerBytes + elements.length * elementBytes;
    for (const [index, { key, value }] of elements.entries()) {
      const at = headerBytes + index * elementBytes;
      if (typeof value === "number") {
        page.writeUInt32LE(end - at, at);
        page.writeUInt32LE(key.length, at + 4);
        page.writeBigUInt64LE(BigInt(value), at + 8);
      } else {
        page.writeUInt32LE(elementFlags, at);
        page.writeUInt32LE(end - at, at + 4);
        page.writeUInt32LE(key.length, at + 8);
        page.writeUInt32LE(value.length, at + 12);
      }
      page.set(key, end);
      end += key.length;
      if (typeof value === "number") continue;
      page.set(value, end);
      end += value.length;
    }
    await this.put(page);
    return id;
  }

  private async put(page: Buffer): Promise<void> {
    this.nextPage += page.length / pageBytes;
    this.waiting.push(page);
    this.waitingBytes += page.length;
    if (this.waitingBytes >= flushBytes) await this.flush();
  }

  private async flush(): Promise<void> {
    const position = this.nextPage * pageBytes - this.waitingBytes;
    await this.file.write(Buffer.concat(this.waiting), position);
    this.waiting = [];
    this.waitingBytes = 0;
  }
}

function bytesOf({ key, value }: Element): number {
  return elementBytes + key.length + (typeof value === "number" ? 0 : value.length);
}

function pageBytesOf(elements: readonly Element[]): number {
  return elements.reduce((sum, element) => sum + bytesOf(element), headerBytes);
}

function pageOf(id: number, kind: number, count: number, pages: number): Buffer {
  const page = Buffer.alloc(pages * pageBytes);
  page.writeBigUInt64LE(BigInt(id), 0);
  page.writeUInt16LE(kind, 8);
  page.writeUInt16LE(count, 10);
  page.writeUInt32LE(pages - 1, 12);
  return page;
}

/**
 * The size of LMDB's memory map. A map costs only address space, unless the process has a limit on that.
 */

import { StoreError } from "../store-error.ts";

/** What a process with a limit on its address space may still map, and the size of the file, in bytes. */
export type AddressSpace = { readonly freeBytes: number; readonly fileBytes: number };

/** A map. One that is not fixed grows with its file. */
export type LmdbMap = { readonly bytes: number; readonly isFixed: boolean };

const mebibyte = 1024 * 1024;
const mapBytesMin = 64 * mebibyte;
/** What must be left for the JavaScript heap. */
const heapBytes = 256 * mebibyte;
/** The same at a start, when worker threads are still to come: V8 ends the process if it cannot reserve their space. */
const startBytes = 1024 * mebibyte;

/**
 * Chooses the map of a file. Under a limit it takes a third of what is free at most: a defragmentation maps a second file, and the heap
 * needs the rest. A large file gets twice its size, which the store needs to delete and compact.
 * @throws StoreError `io` if that does not fit
 */
export function chooseMap(path: string, wantedBytes: number, space: AddressSpace | null): LmdbMap {
  if (space === null) return { bytes: wantedBytes, isFixed: false };
  const available = Math.min(space.freeBytes / 3, (space.freeBytes - startBytes) / 2);
  const share = Math.min(wantedBytes, Math.max(mapBytesMin, available));
  const bytes = Math.ceil(Math.max(share, 2 * space.fileBytes) / mebibyte) * mebibyte;
  checkMapFits(path, bytes, space, startBytes);
  return { bytes, isFixed: true };
}

/** @throws StoreError `io` if a map of this size would not leave enough for the rest of the process */
export function checkMapFits(
  path: string,
  bytes: number,
  space: AddressSpace | null,
  restBytes = heapBytes,
): void {
  const missingBytes = space === null ? 0 : bytes + restBytes - space.freeBytes;
  if (missingBytes <= 0) return;
  const mib = (count: number): string => `${Math.ceil(count / mebibyte)} MiB`;
  throw new StoreError(
    "io",
    `LMDB needs a memory map of ${mib(bytes)} for ${path} (64 GiB without a limit), and the address space of this process is ` +
      `limited: raise ulimit -v (systemd: LimitAS) by at least ${mib(missingBytes)}, or remove the limit`,
  );
}

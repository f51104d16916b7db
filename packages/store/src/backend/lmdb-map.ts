/**
 * The size of LMDB's memory map. A map costs only address space, unless the process has a limit on that.
 *
 * A fixed map raises the NOSPACE alarm when the file reaches half of it. Measured with Node 24 on x86-64 Linux: under `ulimit -v 2000000`
 * a member does not start; under 2400000 it rejects writes at 32 MiB, and under 12000000 at 1,750 MiB. `qemu-aarch64` refuses a large
 * map without reporting a limit.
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
  const bytes = wholeMebibytes(Math.max(share, 2 * space.fileBytes));
  checkMapFits(path, bytes, space, startBytes);
  return { bytes, isFixed: true };
}

/**
 * Chooses a map after the system has refused one for a reason that it does not report, as an emulator or a sandbox may. It takes half
 * of the largest map that is granted, which leaves room for the heap and a defragmentation, or twice the file if that is more. The map
 * is fixed, because LMDB crashes if it cannot grow one.
 * @param probe Maps and unmaps the file. Returns the size of the file in bytes, or null if the map is refused.
 * @throws StoreError `io` if no sufficient map is granted
 */
export function fallbackMap(refusedBytes: number, probe: (mapBytes: number) => number | null): LmdbMap {
  let neededBytes = mapBytesMin;
  for (let bytes = refusedBytes / 2; bytes >= mapBytesMin; bytes /= 2) {
    const fileBytes = probe(wholeMebibytes(bytes));
    if (fileBytes === null) continue;
    neededBytes = wholeMebibytes(Math.max(mapBytesMin, bytes / 2, 2 * fileBytes));
    if (neededBytes <= bytes || probe(neededBytes) !== null) return { bytes: neededBytes, isFixed: true };
    break;
  }
  throw new StoreError(
    "io",
    `the system refuses the memory map that LMDB needs (twice the size of the file, and at least ${neededBytes / mebibyte} MiB): ` +
      "raise ulimit -v (systemd: LimitAS) or, if there is no such limit, add memory",
  );
}

function wholeMebibytes(bytes: number): number {
  return Math.ceil(bytes / mebibyte) * mebibyte;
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

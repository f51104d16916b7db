/**
 * The room that LMDB needs for a commit. It never overwrites a page in use, so even a deletion needs free pages. Those that a commit frees
 * can be used from the commit after the next, unless a pinned view still reads them. Fragmentation is not simulated.
 */

import type { Changes } from "@quorate/store";

const pageBytes = 4096;
/** Every commit copies the pages on the path to its records, and the list of free pages. */
const copiedBytes = 3 * pageBytes;
/** What `MemoryBackend` counts for a record, besides its key and value. */
const recordBytes = 64;

/** The free pages of one open database. */
export class PageUse {
  private commits = 0;
  /** What was freed and cannot be used yet. */
  private held: { readonly commit: number; readonly bytes: number }[] = [];
  private readonly pins = new Set<{ readonly commit: number }>();

  /** The size that the file must have for a commit. */
  fileBytes(inUseBytes: number, changes: Changes): number {
    this.release();
    const heldBytes = this.held.reduce((sum, { bytes }) => sum + bytes, 0);
    return Math.ceil((inUseBytes + heldBytes + writtenBytes(changes)) / pageBytes) * pageBytes;
  }

  /** `grownBytes` is the change of the bytes in use. */
  noteCommit(changes: Changes, grownBytes: number): void {
    this.held.push({ commit: ++this.commits, bytes: writtenBytes(changes) - grownBytes });
    this.release();
  }

  /** Keeps the pages of the latest commit, until the returned function is called. */
  pin(): () => void {
    const pin = { commit: this.commits };
    this.pins.add(pin);
    return () => void this.pins.delete(pin);
  }

  private release(): void {
    const oldest = Math.min(this.commits, ...[...this.pins].map(({ commit }) => commit));
    this.held = this.held.filter(({ commit }) => commit >= oldest);
  }
}

function writtenBytes(changes: Changes): number {
  let bytes = copiedBytes;
  changes.forEach((key, value) => {
    if (value !== null) bytes += recordBytes + key.length + value.length;
  });
  return bytes;
}

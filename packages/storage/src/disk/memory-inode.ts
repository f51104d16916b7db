/**
 * One file of the memory disk: the contents that a reader sees (the page cache), the changes that a power failure may
 * undo, and injected corruption.
 *
 * The durable contents are the page cache without those changes, so each change keeps its undo data, and a sync simply
 * discards it. This holds until a sync fails (the affected data stays readable but never becomes durable) or skips a
 * change that was still in progress. From then until the next power failure, the durable contents are a separate image,
 * and changes keep the bytes that they wrote.
 */

import { sectorBytes } from "../layout.ts";

/** Pages are large, because allocating an array costs more than filling it. */
const pageBytes = 16 * 1024;

/** Bytes with holes: pages that were never written are zero and take no memory, so that preallocation is cheap. */
class SparseBytes {
  size = 0;
  /** From here on there are only zeros. */
  private filled = 0;
  private pages = new Map<number, Uint8Array>();
  /** Pages shared with a copy; they are duplicated before a write. */
  private shared = new Set<number>();

  read(buffer: Uint8Array, position: number): number {
    const bytes = Math.max(0, Math.min(buffer.length, this.size - position));
    for (let done = 0; done < bytes;) {
      const at = position + done;
      const page = this.pages.get(Math.floor(at / pageBytes));
      const from = at % pageBytes;
      const part = Math.min(bytes - done, pageBytes - from);
      if (page === undefined) buffer.fill(0, done, done + part);
      else buffer.set(page.subarray(from, from + part), done);
      done += part;
    }
    return bytes;
  }

  write(bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.length;) {
      const at = position + done;
      const number = Math.floor(at / pageBytes);
      let page = this.pages.get(number);
      if (page === undefined) {
        page = new Uint8Array(pageBytes);
        this.pages.set(number, page);
      } else if (this.shared.size > 0) page = this.owned(number, page);
      const from = at % pageBytes;
      const part = Math.min(bytes.length - done, pageBytes - from);
      page.set(part === bytes.length ? bytes : bytes.subarray(done, done + part), from);
      done += part;
    }
    this.filled = Math.max(this.filled, position + bytes.length);
    this.size = Math.max(this.size, position + bytes.length);
  }

  /** A copy of a range without its trailing zeros; null if it has only zeros. */
  copy(position: number, bytes: number): Uint8Array | null {
    const length = Math.min(bytes, this.filled - position);
    if (length <= 0) return null;
    const from = position % pageBytes;
    if (from + length <= pageBytes)
      return this.pages.get(Math.floor(position / pageBytes))?.slice(from, from + length) ?? null;
    const copy = new Uint8Array(length);
    this.read(copy, position);
    return copy;
  }

  resize(bytes: number): void {
    if (bytes < this.size) {
      const last = Math.floor(bytes / pageBytes);
      for (const number of this.pages.keys()) if (number > last) this.pages.delete(number);
      const page = this.pages.get(last);
      if (page !== undefined) this.owned(last, page).fill(0, bytes % pageBytes);
      this.filled = Math.min(this.filled, bytes);
    }
    this.size = bytes;
  }

  clone(): SparseBytes {
    const copy = new SparseBytes();
    copy.size = this.size;
    copy.filled = this.filled;
    copy.pages = new Map(this.pages);
    this.shared = new Set(this.pages.keys());
    copy.shared = new Set(this.shared);
    return copy;
  }

  /** Returns the page, which is no longer shared. */
  private owned(number: number, page: Uint8Array): Uint8Array {
    if (!this.shared.delete(number)) return page;
    const own = page.slice();
    this.pages.set(number, own);
    return own;
  }
}

/** A change that was made and not synced. */
export type UnsyncedChange =
  | { readonly kind: "write"; readonly path: string; readonly position: number; readonly bytes: number }
  | { readonly kind: "resize"; readonly path: string; readonly bytes: number };

/**
 * What a power failure leaves of one unsynced change: nothing, everything, or, of a write, the sectors that the
 * function selects (0 is the first that the write touches). A sector is kept whole or not at all.
 */
export type Kept = "none" | "all" | ((sector: number) => boolean);

/** A change whose call has not resolved: no sync that begins meanwhile has to include it. */
export type Flight = {
  /** The incarnation of the process that waits for it; null once it has completed. */
  inLife: number | null;
  /** `durable`: synced alone, ahead of earlier changes. `lost`: dropped by a failed sync. */
  fate?: "durable" | "lost";
};

const noFlights: readonly Flight[] = [];

/** An unsynced change, with what undoes it or, where the platter has its own image, with what does it again. */
type Pending = Flight & {
  readonly kind: "write" | "resize";
  /** Where a write begins, or a resize lets the file end. */
  readonly position: number;
  /** How much was written; 0 of a resize. */
  readonly bytes: number;
  readonly sizeBefore: number;
  /** The bytes that were overwritten or truncated. Beyond them, or if null, there were zeros. */
  readonly before: Uint8Array | null;
  /** The bytes that were written; null until needed. */
  written: Uint8Array | null;
};

/** The content of one file: what a reader sees, and what the platter has. */
export class MemoryInode {
  path: string;
  /** The room that the file takes, whatever its size; null if that is its size. */
  allocatedBytes: number | null = null;
  private current = new SparseBytes();
  /**
   * The contents after a power failure, if they differ from `current` with `pending` undone: after a failed or incomplete sync.
   */
  private platter: SparseBytes | null = null;
  private pending: Pending[] = [];
  /** Changes ever made. */
  private made = 0;
  private rot = new Map<number, number>();

  constructor(path: string) {
    this.path = path;
  }

  get size(): number {
    return this.current.size;
  }

  get usedBytes(): number {
    return this.allocatedBytes ?? this.size;
  }

  /** How many changes were ever made: what a sync that begins now is to make durable. */
  get changes(): number {
    return this.made;
  }

  read(buffer: Uint8Array, position: number): number {
    const bytes = this.current.read(buffer, position);
    for (const [offset, mask] of this.rot) {
      if (offset >= position && offset < position + bytes)
        buffer[offset - position] = (buffer[offset - position] as number) ^ mask;
    }
    return bytes;
  }

  write(bytes: Uint8Array, position: number): void {
    const { current, platter } = this;
    this.note({
      kind: "write",
      position,
      bytes: bytes.length,
      sizeBefore: current.size,
      before: platter === null ? current.copy(position, bytes.length) : null,
      written: platter === null ? null : bytes.slice(),
      inLife: null,
    });
    current.write(bytes, position);
    if (this.rot.size === 0) return;
    for (const offset of this.rot.keys()) {
      if (offset >= position && offset < position + bytes.length) this.rot.delete(offset);
    }
  }

  resize(bytes: number): void {
    const { current } = this;
    const sizeBefore = current.size;
    const before = this.platter === null ? current.copy(bytes, sizeBefore - bytes) : null;
    this.note({ kind: "resize", position: bytes, bytes: 0, sizeBefore, before, written: null, inLife: null });
    current.resize(bytes);
  }

  /** Marks the newest change as in flight, until the result's `inLife` is null or that incarnation has exited. */
  launch(life: number): Flight | null {
    const change = this.pending.at(-1) ?? null;
    if (change !== null) change.inLife = life;
    return change;
  }

  /** The changes in flight in an incarnation; usually none. */
  flights(life: number): readonly Flight[] {
    const { pending } = this;
    return pending.some(({ inLife }) => inLife === life)
      ? pending.filter(({ inLife }) => inLife === life)
      : noFlights;
  }

  /** Makes the first `changes` changes ever made durable, but for `missed`. */
  sync(changes: number, missed: readonly Flight[] = noFlights): void {
    if (missed.length > 0) this.separatePlatter();
    const { platter, pending } = this;
    const count = Math.max(0, changes - (this.made - pending.length));
    if (platter !== null) {
      const begun = pending.splice(0, count);
      for (const change of begun) if (!missed.includes(change)) apply(platter, change);
      pending.unshift(...begun.filter((change) => missed.includes(change)));
    } else if (count >= pending.length) pending.length = 0;
    else pending.splice(0, count);
  }

  /** Makes one change durable and no other, as O_DSYNC does. It stays in the list while earlier ones do, to keep their order. */
  syncOne(change: Flight): void {
    change.fate ??= "durable";
    let count = 0;
    while (this.pending[count]?.fate === "durable") count++;
    this.sync(this.made - this.pending.length + count);
  }

  /** What a failed sync does on common systems: the pages count as clean, are still read, and are not on the platter. */
  failSync(): void {
    const platter = this.separatePlatter();
    for (const change of this.pending) {
      change.fate ??= "lost";
      if (change.fate === "durable") apply(platter, change);
    }
    this.pending = [];
  }

  /** Power failure. */
  crash(keep: (change: UnsyncedChange) => Kept): void {
    const platter = this.separatePlatter();
    for (const change of this.pending) {
      if (change.fate === "durable") {
        apply(platter, change);
        continue;
      }
      const { kind, position, bytes } = change;
      const kept =
        kind === "write"
          ? keep({ kind, path: this.path, position, bytes })
          : keep({ kind, path: this.path, bytes: position });
      if (kept === "all") apply(platter, change);
      else if (kept !== "none" && change.written !== null)
        applySectors(platter, change.written, position, kept);
    }
    this.pending = [];
    this.current = platter;
    this.platter = null;
  }

  /** Flips the bits of `mask` at a byte, until something is written there. */
  flip(offset: number, mask: number): void {
    this.rot.set(offset, (this.rot.get(offset) ?? 0) ^ mask);
  }

  /** Takes back every flip. */
  heal(): void {
    this.rot.clear();
  }

  clone(): MemoryInode {
    const copy = new MemoryInode(this.path);
    copy.current = this.current.clone();
    copy.platter = this.platter?.clone() ?? null;
    copy.pending = this.pending.map((change) => ({ ...change, inLife: null }));
    copy.made = this.made;
    copy.allocatedBytes = this.allocatedBytes;
    copy.rot = new Map(this.rot);
    return copy;
  }

  /** A new file whose durable content is what a reader of this one sees. */
  copyAs(path: string): MemoryInode {
    const copy = new MemoryInode(path);
    copy.current = this.current.clone();
    copy.allocatedBytes = this.allocatedBytes;
    copy.rot = new Map(this.rot);
    return copy;
  }

  private note(change: Pending): void {
    this.pending.push(change);
    this.made++;
  }

  /** Gives the platter an image of its own. */
  private separatePlatter(): SparseBytes {
    if (this.platter !== null) return this.platter;
    const platter = this.current.clone();
    for (const change of this.pending.toReversed()) {
      const { position, bytes, before } = change;
      if (change.kind === "write") {
        change.written = new Uint8Array(bytes);
        platter.read(change.written, position);
        platter.write(new Uint8Array(bytes), position);
      }
      platter.resize(change.sizeBefore);
      if (before !== null) platter.write(before, position);
    }
    this.platter = platter;
    return platter;
  }
}

function apply(image: SparseBytes, { position, written }: Pending): void {
  if (written === null) image.resize(position);
  else image.write(written, position);
}

function applySectors(
  image: SparseBytes,
  bytes: Uint8Array,
  position: number,
  keeps: (sector: number) => boolean,
): void {
  const first = Math.floor(position / sectorBytes);
  for (let done = 0; done < bytes.length;) {
    const sector = Math.floor((position + done) / sectorBytes);
    const end = Math.min(bytes.length, (sector + 1) * sectorBytes - position);
    if (keeps(sector - first)) image.write(bytes.subarray(done, end), position + done);
    done = end;
  }
}

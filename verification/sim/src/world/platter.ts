/**
 * Tracks the data that a power loss would silently discard: unsynced writes, writes dropped by a failed sync, and names
 * whose directory was not synced. (After a failed sync the pages count as clean: readers see them, but no later sync makes
 * them durable; Rebello et al. 2020.) A sync that falsely succeeds is handled by the fault atlas.
 */

/** A stretch of a file that was written. */
type Extent = {
  readonly from: number;
  readonly to: number;
  readonly writtenAtUs: number;
  /** Rises with every write: a sync that began before it was done does not help. */
  number: number;
  isForgotten: boolean;
};

/** Of a write that is not done: no sync that began helps. */
const notYet = Number.POSITIVE_INFINITY;

export class Platter {
  private readonly files = new Map<string, Extent[]>();
  /** When files got names that are not durable yet. */
  private readonly named = new Map<string, { readonly atUs: number; readonly number: number }>();
  private writes = 0;
  /** What is written from now on counts; before that a start repairs, and judges for itself what it needs. */
  isWatched = false;

  /** A write was issued; give what is returned to {@link written}. Earlier writes that it covers wholly do not count as missing. */
  write(path: string, position: number, bytes: number, atUs: number): Extent {
    const extent: Extent = {
      from: position,
      to: position + bytes,
      writtenAtUs: atUs,
      number: notYet,
      isForgotten: false,
    };
    const missing = this.files.get(path);
    if (missing === undefined) {
      if (this.isWatched) this.files.set(path, [extent]);
      return extent;
    }
    keepOnly(missing, ({ from, to }) => from < extent.from || to > extent.to);
    if (this.isWatched) missing.push(extent);
    else if (missing.length === 0) this.files.delete(path);
    return extent;
  }

  /** Its call has resolved: syncs that begin from now on include it. */
  written(extent: Extent): void {
    extent.number = ++this.writes;
  }

  /** A durable write has resolved: its extent is on the platter, and no other for that reason. */
  writtenDurably(path: string, extent: Extent): void {
    const missing = this.files.get(path);
    if (missing === undefined) return;
    keepOnly(missing, (other) => other !== extent);
    if (missing.length === 0) this.files.delete(path);
  }

  /** A sync begins; give what is returned to {@link synced} or {@link failed}. */
  sync(): number {
    return this.writes;
  }

  /** What was written before it began is durable. */
  synced(path: string, began: number): void {
    const missing = this.files.get(path);
    if (missing === undefined) return;
    keepOnly(missing, ({ number, isForgotten }) => number > began || isForgotten);
    if (missing.length === 0) this.files.delete(path);
  }

  /** It failed: nothing of what waits will ever be durable. */
  failed(path: string): void {
    for (const extent of this.files.get(path) ?? []) extent.isForgotten = true;
  }

  /** A file ends earlier now: what was behind that is of no concern. */
  truncated(path: string, bytes: number): void {
    const missing = this.files.get(path);
    if (missing !== undefined) keepOnly(missing, ({ from }) => from < bytes);
  }

  created(path: string, atUs: number): void {
    this.files.delete(path);
    if (this.isWatched) this.named.set(path, { atUs, number: ++this.writes });
  }

  /** A file has another name now; what had that name is gone. */
  renamed(from: string, to: string, atUs: number): void {
    const missing = this.files.get(from);
    const earlier = this.named.get(to);
    this.removed(from);
    this.created(to, atUs);
    // A sync that is under way for the name leaves one of the two files under it.
    if (earlier !== undefined) this.named.set(to, earlier);
    if (missing !== undefined) this.files.set(to, missing);
  }

  /** A directory was moved or removed: its files are no longer tracked. */
  directoryGone(directory: string): void {
    for (const path of [...this.files.keys(), ...this.named.keys()])
      if (path.startsWith(`${directory}/`)) this.removed(path);
  }

  removed(path: string): void {
    this.files.delete(path);
    this.named.delete(path);
  }

  /** The names of the directory that were there before are durable. (One that fails takes nothing with it.) */
  namesSynced(began: number): void {
    for (const [path, { number }] of this.named) if (number <= began) this.named.delete(path);
  }

  /** The process died: what waits to be synced may be synced by the next. */
  processDied(): void {
    this.isWatched = false;
    for (const missing of this.files.values())
      for (const extent of missing) if (extent.number === notYet) this.written(extent);
  }

  /** Power failed: what can be read now is what is there. */
  powerFailed(): void {
    this.isWatched = false;
    this.files.clear();
    this.named.clear();
  }

  /**
   * Whether everything that was written before `nowUs` to files that `counts` is there for good. What is written at this
   * moment is not asked about: it may be the next batch.
   */
  isWhole(nowUs: number, counts: (path: string) => boolean): boolean {
    for (const [path, missing] of this.files) {
      if (!counts(path)) continue;
      for (const { writtenAtUs, isForgotten } of missing)
        if (isForgotten || writtenAtUs < nowUs) return false;
    }
    for (const [path, { atUs }] of this.named) if (atUs < nowUs && counts(path)) return false;
    return true;
  }
}

/** Takes out of a list what does not pass. */
function keepOnly(extents: Extent[], passes: (extent: Extent) => boolean): void {
  let kept = 0;
  for (const extent of extents) if (passes(extent)) extents[kept++] = extent;
  extents.length = kept;
}

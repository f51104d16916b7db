/**
 * The write buffer: applied changes that are not in the backend yet. They are visible at once, and committed later in
 * one transaction.
 *
 * Layers: `active` receives writes. When a commit starts, it becomes `frozen` and stays visible until the backend
 * reports completion, so applied data is always readable. Writes that arrive during a commit can be *closed*: they then
 * form a commit of their own, and subsequent writes go to a later one.
 *
 * A command that is applied over several event-loop iterations writes to a *draft*, a separate layer that only that
 * command sees. When the command finishes, the draft replaces `active`, which becomes `immutable`: still readable, and
 * committed together with the new `active`. A draft can have any size, so most of a large one waits in a scratch file.
 */

import { invariant, StoreError } from "../store-error.ts";
import {
  type Backend,
  type BackendView,
  type Change,
  type Changes,
  type Cursor,
  changesOf,
  type PinnedView,
} from "./backend.ts";
import { ByteArena, ChunkPool } from "./byte-arena.ts";
import { commitInParts, type Guard, largeCommitRecords } from "./large-commit.ts";
import { Layer, LayeredView, LayersCursor } from "./layers.ts";
import { PinnedViews } from "./pinned-views.ts";

/** Rough cost of an entry of the buffer besides its bytes. */
const entryOverheadBytes = 160;

const frozenBytesMax = 64 * 1024 * 1024;
/** The maximum number of queued commits; every read searches all of them. */
const closedMax = 8;

/** What one commit contains: layers, the newest first. */
type Content = { readonly layers: readonly Layer[]; readonly records: number; readonly bytes: number };

/** An ordered write-behind buffer over a backend. */
export class WriteBuffer implements BackendView {
  /** Views that are held open. */
  readonly pins = new PinnedViews();
  /** For readers that find a damaged record, before they throw. */
  onDamage: (error: StoreError) => void = () => undefined;
  /** The owner's count of visible rows. A draft has its own. */
  rowCount = 0;
  /** What a draft keeps in memory. */
  draftBytesMax = Number.POSITIVE_INFINITY;
  /** A generation that is being deleted behind this buffer, and what its readers get instead of a part of it. */
  deletion: { readonly generation: number; readonly error: StoreError } | null = null;
  /** The layers with a scratch file. */
  private readonly spilled = new Set<Layer>();
  /** The draft's count while it is closed, and the other one while it is open. */
  private hiddenRowCount = 0;
  private readonly backend: Backend;
  private readonly pool = new ChunkPool();
  private active = new Layer(new ByteArena(this.pool));
  /** Written before `active` and not in a commit yet, the newest first. */
  private immutable: readonly Layer[] = [];
  /** Commits queued behind the one in progress, oldest first. */
  private closed: readonly Content[] = [];
  /** The layers being committed, newest first. */
  private frozen: readonly Layer[] = [];
  private draft: Layer | null = null;
  private isDraftOpen = false;
  /** The layer that receives writes: `active`, or the draft while it is open. */
  private target = this.active;
  private view: LayeredView;
  private activeBytes = 0;
  private draftBytes = 0;
  private frozenBytes = 0;
  private isCommitting = false;
  private brokenBy: Error | null = null;

  constructor(backend: Backend) {
    this.backend = backend;
    this.view = new LayeredView([this.active], backend);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.viewOf(key).get(key);
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    return this.viewOf(key).peek(key);
  }

  cursor(low: Uint8Array, high: Uint8Array | null, reverse = false): Cursor {
    return this.viewOf(low).cursor(low, high, reverse);
  }

  count(low: Uint8Array, high: Uint8Array | null): number {
    return this.viewOf(low).count(low, high);
  }

  private viewOf(key: Uint8Array): LayeredView {
    if (this.deletion !== null && key[0] === this.deletion.generation) throw this.deletion.error;
    return this.view;
  }

  /** Writes a record. The key is copied, and so is a value of up to 8 KiB; a longer one must not change. */
  put(key: Uint8Array, value: Uint8Array): void {
    this.write(key, value);
  }

  delete(key: Uint8Array): void {
    this.write(key, null);
  }

  /** Entries that are not part of a commit in progress. */
  get pendingEntries(): number {
    return this.closed.reduce((sum, { records }) => sum + records, this.openEntries);
  }

  /** The number of entries in the commit that new writes join. */
  get openEntries(): number {
    return this.immutable.reduce((sum, { size }) => sum + size, this.active.size);
  }

  /** The buffer's estimated heap usage, including the part being committed. */
  get bufferedBytes(): number {
    return this.waitingBytes + this.frozenBytes;
  }

  /**
   * The size that an owner should compare with its limit. A commit in progress counts for at most 64 MiB: a single
   * command may exceed any limit, and waiting for it would stall all clients for as long as the disk takes. Infinite
   * while so many commits are queued that reads become slow.
   */
  get pressingBytes(): number {
    if (this.closed.length >= closedMax) return Number.POSITIVE_INFINITY;
    return this.waitingBytes + Math.min(this.frozenBytes, frozenBytesMax);
  }

  /** The part of {@link bufferedBytes} that is not being committed. */
  get waitingBytes(): number {
    return this.closed.reduce((sum, { bytes }) => sum + bytes, this.activeBytes + this.draftBytes);
  }

  /** Whether a commit is in progress. */
  get committing(): boolean {
    return this.isCommitting;
  }

  /** Whether the commit in progress began before the buffer was discarded. */
  get isCommitObsolete(): boolean {
    return this.isCommitting && this.frozen.length === 0;
  }

  /** Why no commit can succeed any more, or null. */
  get failure(): Error | null {
    return this.brokenBy;
  }

  /** Everything written since the last call is one commit, whenever that begins. */
  close(): void {
    const layers = [this.active, ...this.immutable];
    this.closed = [...this.closed, { layers, records: this.openEntries, bytes: this.activeBytes }];
    this.active = new Layer(new ByteArena(this.pool));
    this.immutable = [];
    this.activeBytes = 0;
    this.look();
  }

  /**
   * Starts the oldest closed commit or, if there is none, a commit of everything written so far. `ended` is called when
   * it is durable or has failed permanently. `isCurrent` is false if the buffer was discarded meanwhile, which makes
   * the commit obsolete. With a guard, a commit of `partsFrom` records or more is spread over several event-loop
   * iterations.
   */
  commit(
    ended: (error: Error | null, isCurrent: boolean) => void,
    guard: Guard | null = null,
    partsFrom = largeCommitRecords,
  ): void {
    invariant(!this.isCommitting, "a commit is already in progress");
    if (this.closed.length === 0) this.close();
    const [{ layers: frozen, records, bytes }, ...others] = this.closed as [Content, ...Content[]];
    this.closed = others;
    this.frozen = frozen;
    this.frozenBytes = bytes;
    this.isCommitting = true;
    this.pins.beforeCommit(bytes);
    const writtenBefore = this.backend.sizes().writtenBytes ?? 0;
    const done = (error: Error | null): void => {
      this.isCommitting = false;
      if (error !== null) {
        this.brokenBy = new StoreError("io", `the backend could not commit: ${error.message}`, error);
        ended(this.brokenBy, false);
        return;
      }
      const isCurrent = this.frozen === frozen;
      if (isCurrent) {
        this.frozen = [];
        this.frozenBytes = 0;
        this.look();
        for (const layer of frozen) layer.end();
        const writtenBytes = (this.backend.sizes().writtenBytes ?? 0) - writtenBefore;
        this.pins.afterCommit({ layers: frozen, bytes }, Math.max(bytes, writtenBytes));
      }
      this.closeScratchFiles();
      ended(null, isCurrent);
    };
    const isSpilled = frozen.some(({ arena }) => arena.isSpilled);
    invariant(guard !== null || !isSpilled, "a spilled draft must be committed in parts");
    const walk = (): LayersCursor => {
      const cursor = new LayersCursor(frozen);
      cursor.isLending = this.backend.copiesChanges === true;
      return cursor;
    };
    if (guard !== null && (records >= partsFrom || isSpilled)) {
      commitInParts(this.backend, walk, guard, done);
      return;
    }
    const forEach: Changes["forEach"] = (change) => {
      const cursor = walk();
      while (cursor.next()) change(cursor.key, cursor.value);
    };
    this.backend.commit({ forEach }, done);
  }

  /** Commits everything synchronously. For a buffer without a draft or other commits. Throws `io`. */
  commitNow(): void {
    const cursor = new LayersCursor([this.active]);
    const changes: Change[] = [];
    while (cursor.next()) changes.push({ key: cursor.key, value: cursor.value });
    this.backend.commitNow(changesOf(changes));
    this.active.end();
    this.discard();
  }

  /** Discards everything that is not in the backend. A commit in progress may still complete. */
  discard(): void {
    this.active = new Layer(new ByteArena(this.pool));
    this.immutable = [];
    this.closed = [];
    this.frozen = [];
    this.draft = null;
    this.isDraftOpen = false;
    this.activeBytes = 0;
    this.frozenBytes = 0;
    this.draftBytes = 0;
    this.look();
  }

  /** Writes go to the draft from now on, and reads see it. The first time it is empty. */
  openDraft(): void {
    if (this.draft === null) this.hiddenRowCount = this.rowCount;
    [this.rowCount, this.hiddenRowCount] = [this.hiddenRowCount, this.rowCount];
    this.draft ??= new Layer(new ByteArena(this.pool, this.draftBytesMax));
    this.isDraftOpen = true;
    this.look();
  }

  /** Leaves the draft as it is, unseen. */
  closeDraft(): void {
    this.draft?.arena.spill(this.backend);
    if (this.draft?.arena.isSpilled === true) this.spilled.add(this.draft);
    [this.rowCount, this.hiddenRowCount] = [this.hiddenRowCount, this.rowCount];
    this.isDraftOpen = false;
    this.look();
  }

  /** The draft is part of the state now. */
  takeDraft(): void {
    if (this.draft === null) return;
    if (this.active.size > 0) this.immutable = [this.active, ...this.immutable];
    this.draft.arena.stopSpilling();
    this.active = this.draft;
    this.activeBytes += this.draftBytes;
    this.draft = null;
    this.isDraftOpen = false;
    this.draftBytes = 0;
    this.look();
  }

  /** Pins everything that is visible now. Costs no copying. Reads throw `busy` if the view is revoked ({@link PinnedViews}). */
  pin(): PinnedView {
    if (this.deletion !== null) throw this.deletion.error;
    // A copy of an empty layer would keep all that is written to it later.
    const layers = [this.active, ...this.older].filter(({ size }) => size > 0);
    return this.pins.add(this.backend, layers);
  }

  /** Closes those that nothing reads any more. No commit may be in progress. */
  private closeScratchFiles(): void {
    for (const layer of this.spilled) {
      if ([this.draft, this.active, ...this.older].includes(layer) || this.pins.holds(layer)) continue;
      layer.arena.closeScratch();
      this.spilled.delete(layer);
    }
  }

  /** All layers behind `active`, the newest first. */
  private get older(): readonly Layer[] {
    return [...this.immutable, ...this.closed.toReversed().flatMap(({ layers }) => layers), ...this.frozen];
  }

  private write(key: Uint8Array, value: Uint8Array | null): void {
    const before = this.target.set(key, value);
    let bytes = value?.length ?? 0;
    if (before === undefined) bytes += key.length + entryOverheadBytes;
    else bytes -= before;
    if (this.target === this.draft) this.draftBytes += bytes;
    else this.activeBytes += bytes;
  }

  private look(): void {
    const layers = [this.active, ...this.older];
    this.target = this.active;
    if (this.isDraftOpen && this.draft !== null) {
      this.target = this.draft;
      layers.unshift(this.draft);
    }
    this.view = new LayeredView(layers, this.backend);
  }
}

/**
 * A full snapshot that is read from a pinned view of a durable state machine, and is never stored on this member's disk.
 */

import { encodeText } from "@quorate/foundation/bytes";
import type { SnapshotReader } from "@quorate/foundation/state-machine";
import type { Snapshot } from "@quorate/raft";
import { ContentChecksum } from "@quorate/storage";
import type { SnapshotReader as Transfer } from "@quorate/transport";
import { type MemberClock, nextIteration } from "../clock.ts";

/** The most downloads by repairing peers at a time. The one that has been idle longest is ended for a new one. */
const downloadsMax = 4;

/** Signals that a snapshot was abandoned deliberately. */
export class Abandoned extends Error {}

/** A position in one pass. */
type Pass = {
  readonly reader: SnapshotReader;
  /** What is left of the reader's last chunk, and its offset. */
  chunk: Uint8Array;
  offset: number;
};

/** What a {@link PinnedSnapshot} works with. */
export type PinnedSnapshotDeps = {
  readonly clock: MemberClock;
  /** Starts another pass over the view. */
  reread(): SnapshotReader;
  /** Releases the view. */
  release(): void;
  /** The view could not be read, and has been released. */
  onFailure(error: unknown): void;
};

/**
 * Offers and streams a snapshot directly from a pinned view of the state.
 *
 * An offer states the size and the checksum, so a first pass computes them. Each transfer is another pass over the same view, and one
 * that resumes skips what its receiver has.
 */
export class PinnedSnapshot {
  readonly snapshot: Snapshot;
  /** Null until the first pass has ended. */
  content: Pick<Transfer, "id" | "totalBytes" | "checksum"> | null = null;
  private readonly deps: PinnedSnapshotDeps;
  private readonly passes = new Set<Pass>();
  private downloads: Pass[] = [];
  private transfers = 0;
  private isReleased = false;

  constructor(metadata: Snapshot["metadata"], deps: PinnedSnapshotDeps) {
    this.snapshot = { metadata, data: encodeText(`snapshot-${metadata.index}-${metadata.term}`) };
    this.deps = deps;
  }

  get index(): number {
    return this.snapshot.metadata.index;
  }

  /** Whether it still has its view. */
  get isOpen(): boolean {
    return !this.isReleased;
  }

  /** Whether the first pass or a transfer is in progress. */
  get isInUse(): boolean {
    return this.content === null || this.transfers > 0;
  }

  /** Whether a repairing peer has read only a part of it. */
  get isDownloaded(): boolean {
    return this.downloads.length > 0;
  }

  /** The first pass. `owner` makes the ID differ from those of other members. Resolves to the size in bytes. */
  async measure(owner: string): Promise<number> {
    const sum = new ContentChecksum();
    const pass = this.beginPass();
    while (await this.advance(pass)) sum.add(pass.chunk);
    this.endPass(pass);
    const { totalBytes } = sum;
    const checksum = sum.finish();
    const { index, term } = this.snapshot.metadata;
    this.content = { id: `snapshot ${index}/${term} of ${owner}`, totalBytes, checksum };
    return totalBytes;
  }

  /** Opens it for one transfer, after the first pass. Without the view it can still be offered, but its reads fail. */
  open(content: NonNullable<PinnedSnapshot["content"]>): Transfer {
    let pass: Pass | null = null;
    this.transfers++;
    return {
      ...content,
      read: async (offset, bytesMax) => {
        if (pass !== null && offset < pass.offset) this.endPass(pass);
        if (pass === null || offset < pass.offset) pass = this.beginPass();
        return this.read(pass, offset, bytesMax);
      },
      close: async () => {
        this.transfers--;
        if (pass !== null) this.endPass(pass);
      },
    };
  }

  /**
   * The next bytes of a repairing peer's download; none at the end. A download cannot begin in the middle: the peer compares no
   * checksum, and its first part may be from another view of the same index.
   */
  async download(offset: number, bytesMax: number): Promise<Uint8Array> {
    const pass = offset === 0 ? this.beginPass() : this.downloads.find((one) => one.offset === offset);
    if (pass === undefined) throw new Abandoned("this download has expired; it must start again");
    this.downloads = this.downloads.filter((one) => one !== pass);
    const bytes = await this.read(pass, offset, bytesMax);
    if (bytes.length === 0) this.endPass(pass);
    else this.downloads.push(pass);
    for (const idle of this.downloads.splice(0, this.downloads.length - downloadsMax)) this.endPass(idle);
    return bytes;
  }

  /** Releases the view. Reads in progress fail. */
  release(): void {
    if (this.isReleased) return;
    this.isReleased = true;
    this.downloads = [];
    for (const pass of this.passes) this.endPass(pass);
    this.deps.release();
  }

  /** Returns fewer than `bytesMax` only at the end. The bytes are the caller's. */
  private async read(pass: Pass, offset: number, bytesMax: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(Math.min(bytesMax, Math.max(0, (this.content?.totalBytes ?? 0) - offset)));
    for (let filled = 0; filled < bytes.length;) {
      const from = offset + filled - pass.offset;
      if (from >= pass.chunk.length) {
        if (await this.advance(pass)) continue;
        throw new Error("the snapshot is shorter than in its first pass");
      }
      const part = pass.chunk.subarray(from, from + bytes.length - filled);
      bytes.set(part, filled);
      filled += part.length;
      pass.chunk = pass.chunk.subarray(from + part.length);
      pass.offset += from + part.length;
    }
    return bytes;
  }

  /** Goes to the next chunk; false at the end. */
  private async advance(pass: Pass): Promise<boolean> {
    this.check(pass);
    let chunk: Uint8Array | null;
    try {
      chunk = pass.reader.next();
    } catch (error) {
      this.release();
      this.deps.onFailure(error);
      throw error;
    }
    if (chunk === null) return false;
    pass.offset += pass.chunk.length;
    pass.chunk = chunk;
    await nextIteration(this.deps.clock);
    this.check(pass);
    return true;
  }

  private beginPass(): Pass {
    this.check(null);
    const pass = { reader: this.deps.reread(), chunk: new Uint8Array(0), offset: 0 };
    this.passes.add(pass);
    return pass;
  }

  private endPass(pass: Pass): void {
    if (this.passes.delete(pass)) pass.reader.close();
  }

  private check(pass: Pass | null): void {
    if (this.isReleased || (pass !== null && !this.passes.has(pass)))
      throw new Abandoned(`the snapshot of index ${this.index} is out of date; a newer one follows`);
  }
}

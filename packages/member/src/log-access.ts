/**
 * What a continuous backup needs from a running member.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { type Entry, RaftError, type Snapshot } from "@quorate/raft";
import type { ArchiveRole, Engine } from "./loop/engine.ts";
import { HeadSplitter } from "./replica/replica-head.ts";

/** @internal */
export class LogAccess {
  private readonly engine: Engine;

  constructor(engine: Engine) {
    this.engine = engine;
  }

  /** The cluster incarnation; null until a joining member knows it. */
  incarnation(): number | null {
    return this.engine.incarnationGuard.incarnation;
  }

  lastIndex(): number {
    return this.engine.node.lastIndex;
  }

  /** 0 if the log does not have the entry. */
  termAt(index: number): number {
    return this.engine.node.termAt(index);
  }

  /** Committed entries from `first` on, within `bytesMax` but at least one. None if the first is compacted or unreadable. */
  committedEntries(first: number, bytesMax: number): readonly Entry[] {
    try {
      return this.engine.node.committedEntries(first, bytesMax);
    } catch (error) {
      if (error instanceof RaftError && error.code === "storage") return [];
      throw error;
    }
  }

  /** Keeps the entries after `index`, within the bound for lagging followers. */
  keepAfter(index: number): void {
    this.engine.keptAfterIndex = index;
  }

  /**
   * Writes a snapshot of the applied state to the log's directory, for {@link OfflineReplica}. If one is already in progress, the result
   * is that one, or null.
   * @throws MemberError
   */
  async snapshot(): Promise<{ index: number; term: number; chunks: AsyncIterable<Uint8Array> } | null> {
    const { engine } = this;
    await engine.snapshotNow();
    const snapshot = engine.snapshotter.storedFull();
    return snapshot && { ...snapshot.metadata, chunks: this.readFull(snapshot) };
  }

  /** A member that is short of room may put a light snapshot in the file's place before it is opened. */
  private async *readFull(snapshot: Snapshot): AsyncGenerator<Uint8Array> {
    const splitter = new HeadSplitter();
    for await (const chunk of this.engine.log.read(snapshot)) {
      splitter.take(chunk);
      if (splitter.head?.kind === "light")
        throw definiteError(
          "failed",
          "the snapshot was deleted to make room; free some space, or enlarge the volume",
        );
      yield chunk;
    }
  }

  /** A linearizable read that passes the fence. @throws MemberError */
  async confirm(): Promise<void> {
    await this.engine.read(() => undefined, "linearizable");
  }

  /** While `fence` returns a reason, commands and consistent reads fail, as they do without a quorum. */
  setFence(fence: () => string | null): void {
    this.engine.fence = fence;
  }

  setArchiveRoles(roleOf: (id: number) => ArchiveRole): void {
    this.engine.archiveRoleOf = roleOf;
  }

  /** Why the fence is closed; null if it is open. */
  fenceReason(): string | null {
    return this.engine.fence?.() ?? null;
  }
}

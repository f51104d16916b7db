/**
 * The key index of a damaged copy. Its delta is rebuilt from the readable versions, so an entry may be older than its key's newest
 * version, and a new key may be absent.
 */

import { compareBytes } from "@quorate/foundation/bytes";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { nowhere } from "../blocks/directory.ts";
import type { BlockTables } from "../keys/block-tables.ts";
import { type IndexEntry, lowerBound, readEntry, readKey } from "../keys/index-entry.ts";
import { KeyIndex } from "../keys/key-index.ts";
import { storageTuning } from "../keys/storage-tuning.ts";
import type { VersionsHeader } from "../keys/versions.ts";
import { Pace, portionKeys, type Steps } from "../steps.ts";
import type { DamagedLog } from "./damaged-log.ts";
import { unlessDamaged } from "./salvage.ts";

/** Lost versions of the delta: they end before a sequence number, and none has a lower revision than `revision`. */
type Gap = { readonly end: number; readonly revision: number };

type KeyEntry = { readonly key: Uint8Array; readonly entry: IndexEntry };

export class DamagedIndex {
  private readonly index: KeyIndex;
  private readonly gaps: readonly Gap[];

  private constructor(index: KeyIndex, gaps: readonly Gap[]) {
    this.index = index;
    this.gaps = gaps;
  }

  /** Null if the directory is damaged. */
  static *open(
    buffer: WriteBuffer,
    tables: BlockTables,
    header: VersionsHeader,
    log: DamagedLog,
    compactRevision: number,
  ): Steps<DamagedIndex | null> {
    const index = new KeyIndex(tables, buffer, storageTuning(), header.mergedBefore);
    if (unlessDamaged(() => index.load(header.indexPages)) === null) return null;
    const gaps: Gap[] = [];
    const pace = new Pace(portionKeys);
    for (let sequence = header.mergedBefore; sequence < log.end;) {
      const record = log.find(sequence);
      if (record === null) {
        const revision = log.revisionBefore(sequence);
        sequence = log.blockAfter(sequence);
        // Below the compacted revision, a migrated log is in no order.
        gaps.push({ end: sequence, revision: revision >= compactRevision ? revision : 0 });
      } else {
        index.replay(record.key(), record, record.previousRevision !== 0);
        sequence++;
      }
      if (pace.spend(1)) yield;
    }
    return new DamagedIndex(index, gaps);
  }

  /** Null if lost versions make the count unreliable. */
  get liveKeys(): number | null {
    return this.gaps.length === 0 ? this.index.liveKeys : null;
  }

  /** Null proves nothing. */
  get(key: Uint8Array): IndexEntry | null {
    return unlessDamaged(() => this.index.get(key));
  }

  /**
   * The entries from a key to the end of its block, in order, and the first key of the next block, if there is one. They reflect
   * every version below `revision`. Null if that cannot be proven.
   */
  entriesFrom(low: Uint8Array, revision: number): { entries: KeyEntry[]; next: Uint8Array | null } | null {
    const { index } = this;
    const { directory } = index;
    const place = directory.find(low);
    if (this.gaps.some((gap) => gap.revision < revision && gap.end > index.mergedBeforeAt(place)))
      return null;
    const block = unlessDamaged(() => index.blockAt(place));
    if (block === null) return null;
    const all = index.waitingAt(place, { low, high: null }).map(({ bytes, start }) => keyEntry(bytes, start));
    for (let slot = lowerBound(block, low); slot < block.count; slot++)
      all.push(keyEntry(block.bytes, block.start(slot)));
    all.sort((one, other) => compareBytes(one.key, other.key) || other.entry.sequence - one.entry.sequence);
    const entries = all.filter(
      ({ key }, at) => at === 0 || compareBytes(key, (all[at - 1] as KeyEntry).key) > 0,
    );
    const following = directory.next(place);
    return { entries, next: following === nowhere ? null : directory.fence(following) };
  }
}

function keyEntry(bytes: Uint8Array, start: number): KeyEntry {
  return { key: readKey(bytes, start), entry: readEntry(bytes, start) };
}

/**
 * Lists the versions that compaction spares, by key and revision: those from the compacted revision on, and those that were live
 * at it. The list does not depend on how far physical compaction has come.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { IndexCursor } from "./index-cursor.ts";
import { type IndexEntry, isLive } from "./index-entry.ts";
import type { VersionReader } from "./version-reader.ts";
import type { VersionRecord } from "./version-record.ts";

export class VisibleVersions {
  /** The version that the last step found; 0 if it found none. */
  sequence = 0;
  /** Whether the key has no later version, up to the revision. */
  isNewest = false;
  /** Whether it is the present version of a live key. */
  isCurrent = false;
  private readonly reader: VersionReader;
  private readonly cursor: IndexCursor;
  private readonly revision: number;
  private readonly compactRevision: number;
  /** The key's versions that have not been returned yet, the newest first, and the next one to examine. */
  private readonly found: number[] = [];
  private earlier = 0;
  /** The version that the last step has read. */
  private record: VersionRecord | null = null;
  private readonly isWanted: (entry: IndexEntry) => boolean;

  /** Lists the versions up to `revision`. The state must be pinned. `isWanted` is called once for each key, in order. */
  constructor(
    reader: VersionReader,
    revision: number,
    compactRevision: number,
    isWanted: (entry: IndexEntry) => boolean = () => true,
  ) {
    this.isWanted = isWanted;
    this.reader = reader;
    this.cursor = new IndexCursor(reader.index, { low: noBytes, high: null }, false, true);
    this.revision = revision;
    this.compactRevision = compactRevision;
  }

  /** The version that the last step found, valid until the log is read again. Throws `corrupt`. */
  read(): VersionRecord {
    return this.record?.sequence === this.sequence ? this.record : this.reader.log.read(this.sequence);
  }

  /** Does a small amount of work, and returns false at the end. */
  step(): boolean {
    const { cursor, found, reader, compactRevision } = this;
    this.sequence = 0;
    this.record = null;
    if (this.earlier === 0 && found.length === 0) {
      if (!cursor.nextEntry()) return false;
      const { entry } = cursor;
      if (!this.isWanted(entry)) return true;
      if (entry.modRevision > compactRevision) this.earlier = reader.sequenceAt(entry, this.revision);
      else if (isLive(entry) || entry.modRevision === compactRevision) found.push(entry.sequence);
    }
    if (this.earlier !== 0) {
      const record = reader.log.find(this.earlier);
      this.record = record;
      if (record !== null && (record.version > 0 || record.modRevision >= compactRevision))
        found.push(this.earlier);
      this.earlier = record !== null && record.modRevision > compactRevision ? record.previous : 0;
    }
    if (this.earlier !== 0) return true;
    this.sequence = found.pop() ?? 0;
    this.isNewest = found.length === 0;
    this.isCurrent = isLive(cursor.entry) && this.sequence === cursor.entry.sequence;
    return true;
  }
}

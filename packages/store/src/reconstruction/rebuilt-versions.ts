/**
 * Rebuilds the version log and the key index. The README gives the reasons why the result is complete.
 */

import { equalBytes, noBytes } from "@quorate/foundation/bytes";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { isLive } from "../keys/index-entry.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { Versions } from "../keys/versions.ts";
import type { Meta } from "../state/meta.ts";
import { costOfBytes, Pace, writtenKeys } from "../steps.ts";
import type { DamagedLog } from "./damaged-log.ts";
import { type CopyRequest, copyRequest, type FoundVersion, RequestKind } from "./messages.ts";
import { type Exchange, type Source, unprovable } from "./sources.ts";

const bufferedBytesMax = 4 * 1024 * 1024;

/** Commits what a rebuild has written whenever that reaches its bound. */
export function commitIfFull(buffer: WriteBuffer): void {
  if (buffer.bufferedBytes >= bufferedBytesMax) buffer.commitNow();
}

/** Fills empty versions by one of its two methods, which throw `corrupt` if they cannot prove the result. */
export class RebuiltVersions {
  private readonly buffer: WriteBuffer;
  private readonly versions: Versions;
  private readonly meta: Meta;
  private readonly sources: readonly Source[];
  private readonly pace = new Pace(writtenKeys);

  /** The first source is the own copy, and `meta` is its. */
  constructor(buffer: WriteBuffer, versions: Versions, meta: Meta, sources: readonly Source[]) {
    this.buffer = buffer;
    this.versions = versions;
    this.meta = meta;
    this.sources = sources;
  }

  /** Collects the visible versions from all copies. As in a migration, those from before the compacted revision come first. */
  *collect(): Exchange<void> {
    if (this.meta.counters.compactRevision > 1) {
      yield* this.addOldKeys();
      yield* this.forEachChange((change) => this.addSuperseded(change));
    }
    yield* this.forEachChange((change, source) => this.addChange(change, source));
  }

  /** Copies a whole log. Its invisible versions stay invisible, since compaction never removes a successor first. */
  *replay(log: DamagedLog): Exchange<void> {
    for (let record = log.seek(1); record !== "end"; record = log.seek(record.sequence + 1)) {
      if (record === "lost") throw unprovable("a part of the version log is lost");
      const { modRevision, previousRevision } = record;
      const key = record.key();
      const version = { key, modRevision, previousRevision, kv: log.keyValue(record, key) };
      yield* this.addChange(version, this.sources[0] as Source);
    }
  }

  /** May also add a version that a change supersedes, if the index that lists it has missed that change. */
  private *addOldKeys(): Exchange<void> {
    const { revision, compactRevision: below } = this.meta.counters;
    for (let key: Uint8Array | null = noBytes; key !== null;) {
      const from: Uint8Array = key;
      for (const source of this.sources) {
        const response = yield* source.request(
          copyRequest(RequestKind.oldKeys, { key: from, revision, below }),
        );
        if (!response.isLast && response.next === null) continue;
        for (const version of response.versions) yield* this.addOld(yield* this.complete(version, source));
        key = response.next;
        break;
      }
      if (key === from) throw unprovable("no copy can list all keys from before the compacted revision");
    }
  }

  private *addSuperseded({ key, modRevision, previousRevision }: FoundVersion): Exchange<void> {
    const { compactRevision } = this.meta.counters;
    const isVisible =
      modRevision > compactRevision && previousRevision > 0 && previousRevision < compactRevision;
    if (isVisible && this.versions.index.get(key) === null)
      yield* this.addOld(yield* this.fetch(key, previousRevision));
  }

  private *addOld(kv: KeyValue): Exchange<void> {
    if (this.versions.index.get(kv.key) !== null) throw unprovable("the copies list a key twice");
    this.versions.append(kv, null);
    yield* this.added(kv);
  }

  private *addChange(change: FoundVersion, source: Source): Exchange<void> {
    const kv = yield* this.complete(change, source);
    const { key, modRevision, createRevision, version } = kv;
    const { revision, compactRevision } = this.meta.counters;
    const before = this.versions.index.get(key);
    let fits = modRevision > (before?.modRevision ?? 0) && modRevision <= revision;
    // A version that was superseded at or before the compacted revision may have been removed.
    if (modRevision > compactRevision && isLive(before))
      fits &&=
        (change.previousRevision === 0 || change.previousRevision === before.modRevision) &&
        (version === 0 || (version === before.version + 1 && createRevision === before.createRevision));
    else if (modRevision > compactRevision) fits &&= version === 1 && change.previousRevision === 0;
    if (!fits) throw unprovable(`a change of revision ${modRevision} does not continue its key's history`);
    this.versions.append(kv, before);
    yield* this.added(kv);
  }

  private *added({ key, value }: KeyValue): Exchange<void> {
    commitIfFull(this.buffer);
    if (this.pace.spend(1 + costOfBytes(key.length + value.length))) yield;
  }

  /** Visits the changes from the compacted revision to the current one, each from the first copy that can prove it to be next. */
  private *forEachChange(visit: (change: FoundVersion, source: Source) => Exchange<void>): Exchange<void> {
    const { revision, compactRevision } = this.meta.counters;
    /** The sequence number that the first change has in a copy, or would have if the copy had not compacted it. */
    const origins = new Map<Source, number>();
    let visited = 0;
    let last: FoundVersion | null = null;
    const requestFor = (origin: number | undefined): CopyRequest => {
      if (origin !== undefined) return copyRequest(RequestKind.changesAt, { sequence: origin + visited });
      if (last === null)
        return copyRequest(RequestKind.changesFrom, { revision: Math.max(0, compactRevision) });
      return copyRequest(RequestKind.changesAfter, { key: last.key, revision: last.modRevision });
    };
    for (let before = -1; visited > before;) {
      before = visited;
      for (const source of this.sources) {
        const { versions, number, isLast } = yield* source.request(requestFor(origins.get(source)));
        if (number !== null) origins.set(source, number - visited);
        for (const change of versions) {
          if (change.modRevision > revision) return;
          if (change.modRevision < (last?.modRevision ?? compactRevision))
            throw unprovable(`a change of revision ${change.modRevision} is out of order`);
          yield* visit(change, source);
          last = change;
          visited++;
        }
        if (isLast && source.meta.counters.revision >= revision) return;
        if (visited > before) break;
      }
    }
    const lost = last?.modRevision ?? Math.max(1, compactRevision);
    throw unprovable(`no copy has all changes from revision ${lost} on`);
  }

  private *complete({ key, modRevision, kv }: FoundVersion, source: Source): Exchange<KeyValue> {
    return kv !== null && this.isCurrent(kv, source) ? kv : yield* this.fetch(key, modRevision);
  }

  private *fetch(key: Uint8Array, revision: number): Exchange<KeyValue> {
    for (const source of this.sources) {
      const { versions } = yield* source.request(copyRequest(RequestKind.version, { key, revision }));
      const kv = versions[0]?.kv ?? null;
      if (kv?.modRevision === revision && equalBytes(kv.key, key) && this.isCurrent(kv, source)) return kv;
    }
    throw unprovable(`no copy has a version of revision ${revision}`);
  }

  /** Whether a copy's value is the one that this state had. Re-encryption replaces values in place, never with plaintext. */
  private isCurrent(kv: KeyValue, { meta }: Source): boolean {
    const ahead = (meta.encryption?.resealings ?? 0) - (this.meta.encryption?.resealings ?? 0);
    return ahead === 0 || kv.version === 0 || (ahead > 0 && kv.sealed !== true);
  }
}

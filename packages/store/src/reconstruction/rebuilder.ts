/**
 * Rebuilds a member's state from its damaged copy and those of its peers. See the README.
 */

import type { Backend } from "../backend/backend.ts";
import { WriteBuffer } from "../backend/write-buffer.ts";
import { generationPointerKey } from "../keys/key-layout.ts";
import { type StorageTuning, storageTuning } from "../keys/storage-tuning.ts";
import { Versions } from "../keys/versions.ts";
import { hasRecords } from "../state/generations.ts";
import { encodeMeta, metaKey } from "../state/meta.ts";
import { invariant } from "../store-error.ts";
import type { DamagedCopy } from "./damaged-copy.ts";
import { isSameIndex, RebuiltRows } from "./rebuilt-rows.ts";
import { RebuiltVersions } from "./rebuilt-versions.ts";
import { isDamage } from "./salvage.ts";
import { type Exchange, ownSource, PeerCopy, type Source } from "./sources.ts";

/** @internal */
export type RebuildResult = { readonly ok: true } | { readonly ok: false; readonly reason: string };

/** @internal */
export class Rebuilder {
  private readonly copy: DamagedCopy;
  private readonly tuning: StorageTuning;
  /** The last failure, and the peers' copies that it had. The same copies would fail again, after the same work. */
  private failure: { readonly copies: string; readonly result: RebuildResult } | null = null;

  constructor(copy: DamagedCopy, tuning: Partial<StorageTuning> = {}) {
    this.copy = copy;
    this.tuning = storageTuning(tuning);
  }

  /**
   * Writes the state that the copy had before its damage into an empty backend, which must be discarded after a failure. `peerCount`
   * peers are asked for help. Throws `io`.
   */
  *rebuild(target: Backend, peerCount: number): Exchange<RebuildResult> {
    invariant(!hasRecords(target, 0, 255), "a state can only be rebuilt in an empty backend");
    const peers = Array.from({ length: peerCount }, (_, peer) => new PeerCopy(peer));
    const sources: Source[] = [];
    for (const peer of peers) {
      const source = yield* peer.open();
      if (source !== null) sources.push(source);
    }
    const describe = (): string => peers.map((peer) => (peer.hasFailed ? "none" : peer.identity)).join();
    const copies = describe();
    if (this.failure?.copies === copies) return this.failure.result;
    const result = yield* this.rebuildFrom(target, sources);
    this.failure = !result.ok && describe() === copies ? { copies, result } : null;
    return result;
  }

  private *rebuildFrom(target: Backend, peers: readonly Source[]): Exchange<RebuildResult> {
    const { copy } = this;
    const { meta, liveKeys } = copy;
    const hasDiverged = ({ meta: other }: Source): boolean =>
      isSameIndex(meta, other) && meta.counters.applyDigest !== other.counters.applyDigest;
    if (peers.some(hasDiverged))
      return { ok: false, reason: `the copies differ at entry ${meta.appliedIndex}` };
    const methods = [
      (rebuilt: RebuiltVersions) => rebuilt.collect(),
      (rebuilt: RebuiltVersions) => rebuilt.replay(copy.log),
    ];
    let reason: string | null = null;
    for (const [at, fill] of methods.entries()) {
      // The store deletes what a failed method has left in another generation.
      const generation = at + 1;
      const buffer = new WriteBuffer(target);
      const versions = Versions.create(buffer, generation, this.tuning);
      const failure = yield* reasonOf(
        fill(new RebuiltVersions(buffer, versions, meta, [ownSource(copy), ...peers])),
      );
      const counted = versions.index.liveKeys;
      if (failure === null && counted === (liveKeys ?? counted)) {
        reason = yield* reasonOf(this.finish(buffer, generation, versions, peers));
        break;
      }
      reason ??= failure ?? `the copies have ${counted} keys instead of ${liveKeys}`;
    }
    return reason === null ? { ok: true } : { ok: false, reason };
  }

  private *finish(
    buffer: WriteBuffer,
    generation: number,
    versions: Versions,
    peers: readonly Source[],
  ): Exchange<void> {
    yield* new RebuiltRows(buffer, generation, this.copy).collect(peers, versions.index);
    versions.save();
    buffer.put(metaKey(generation), encodeMeta(this.copy.meta));
    buffer.put(generationPointerKey, Uint8Array.of(generation));
    buffer.commitNow();
  }
}

/** Why some work could not prove its result; null if it could. */
function* reasonOf(work: Exchange<void>): Exchange<string | null> {
  try {
    yield* work;
    return null;
  } catch (error) {
    if (isDamage(error)) return error.message;
    throw error;
  }
}

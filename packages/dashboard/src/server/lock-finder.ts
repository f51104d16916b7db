/**
 * Finds the keys of locks and elections, `NAME/LEASE`, which can be anywhere in the key space. It reads this member's index
 * of the keys that have a lease, so other keys cost nothing, and it needs no quorum.
 */

import { pause } from "@quorate/foundation";
import type { ServerCore } from "@quorate/server";
import type { LockKeysView } from "../view.ts";

/** Keys per event-loop iteration, and per search. */
const sliceKeys = 2_000;
const searchedKeysMax = 100_000;
const foundKeysMax = 5_000;
const listedKeysMax = 500;
/** Longer keys are left out, which bounds the memory and the response. */
const keyBytesMax = 1_024;
/** A rate limit's counters end in their lease too, and there may be thousands. See `counterPrefix` in the client. */
const rateLimitCounter = /rate-limit\/[^/]+\/\d+-\d+\//;
/** All viewers share a search for this long after it has ended. */
const freshMs = 1_000;

type Found = { readonly keys: readonly Buffer[]; readonly isComplete: boolean };

/** Lists the locks and elections in this member's store. */
export class LockFinder {
  private readonly core: ServerCore;
  private found: Promise<Found> | null = null;
  private staleAtMs = 0;

  constructor(core: ServerCore) {
    this.core = core;
  }

  /** The keys that begin with none of the prefixes in `except`. */
  async find(
    except: readonly string[],
    mayRead: (key: Uint8Array) => boolean,
  ): Promise<Omit<LockKeysView, "revisionTimes">> {
    const { clock } = this.core;
    if (this.found === null || clock.now() > this.staleAtMs) {
      this.staleAtMs = Number.POSITIVE_INFINITY;
      this.found = this.search().finally(() => (this.staleAtMs = clock.now() + freshMs));
    }
    const { keys, isComplete } = await this.found;
    const prefixes = except.slice(0, 8).map((prefix) => Buffer.from(prefix));
    const listed = keys.filter(
      (key) => !prefixes.some((prefix) => prefix.equals(key.subarray(0, prefix.length))) && mayRead(key),
    );
    return {
      keys: listed.slice(0, listedKeysMax).map((key) => key.toString("base64")),
      isComplete: isComplete && listed.length <= listedKeysMax,
    };
  }

  private async search(): Promise<Found> {
    const { clock, storeMember } = this.core;
    const keys: Buffer[] = [];
    let slice = storeMember.store.leases.attachedKeys(null, sliceKeys);
    for (let searched = sliceKeys; ; searched += sliceKeys) {
      for (const { lease, key } of slice) {
        const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
        const suffix = `/${lease.toString(16)}`;
        if (
          key.length <= keyBytesMax &&
          bytes.toString("latin1", Math.max(0, key.length - suffix.length)) === suffix &&
          !rateLimitCounter.test(bytes.toString("latin1"))
        )
          keys.push(Buffer.from(bytes));
      }
      const isComplete = slice.length < sliceKeys;
      if (isComplete || searched >= searchedKeysMax || keys.length >= foundKeysMax)
        return { keys: keys.sort((one, other) => one.compare(other)), isComplete };
      await pause(clock, 0);
      slice = storeMember.store.leases.attachedKeys(slice.at(-1) ?? null, sliceKeys);
    }
  }
}

/**
 * Locks and elections under the caller's lease.
 *
 * A put with an unknown outcome can be applied after the clean-up has found no key. The caller's lease may be renewed
 * for ever, so that key would block every other contender. No comparison can rule the put out, because a deleted key
 * leaves nothing to compare with, and the lease cannot be replaced. So the key is polled.
 */

import { pause } from "@quorate/foundation";
import { onAbort } from "../abort.ts";
import { retryDelayMs } from "../backoff.ts";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { op } from "../keys/operation.ts";
import { keyId } from "../keys/selection.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import { deleteUnusedKey } from "../leases/delete-key.ts";
import type { Lease } from "../leases/lease.ts";
import type { KeyLease, QueueKey } from "./queue-key.ts";

/** Successful polls after the latest doubt: more than five minutes at the longest backoff. */
const pollsMax = 320;

/** The polls made so far, by key. */
const polling = new WeakMap<Lease, Map<string, number>>();

/** The caller's lease for one key. `isUsed`: whether any task of this process has the key, or is putting it. */
export function useGivenLease(caller: Caller, lease: Lease, isUsed: () => boolean): KeyLease {
  return {
    lease,
    isReused: false,
    isGranted: true,
    grant: () => Promise.resolve(),
    refresh: () => Promise.resolve(),
    whenEnded: (listener) => onAbort(lease.signal, listener),
    expose: () => lease,
    hasOtherUses: () => Promise.resolve(false),
    discard: () => undefined,
    tidy: () => Promise.resolve(),
    async remove(key, options) {
      if (key.isInDoubt) {
        void removeLateKey(caller, lease, key.key, isUsed);
        key.createRevision ||= await findCreateRevision(caller, key, options);
      }
      await key.delete(options);
    },
    abandon: (key) => () => key.delete({}),
  };
}

/** Resolves to 0 if the key does not exist. */
async function findCreateRevision(caller: Caller, { key }: QueueKey, options: CallOptions): Promise<number> {
  // The deletion never has an effect. It makes this a write, which is ordered behind a canceled put that a read could overtake.
  const found = await beginTxn(caller)
    .if(compare.missing(key))
    .do(op.delete(key))
    .else(op.get(key))
    .commit({ ...options, repeatable: true });
  return found.succeeded ? 0 : (found.results[0]?.createRevision ?? 0);
}

/** Polls the key for several minutes, and deletes it whenever it is not used. Never throws. */
async function removeLateKey(
  caller: Caller,
  lease: Lease,
  key: Uint8Array,
  isUsed: () => boolean,
): Promise<void> {
  const polls = polling.get(lease) ?? new Map<string, number>();
  polling.set(lease, polls);
  const id = keyId(key);
  const isPolling = polls.has(id);
  polls.set(id, 0);
  if (isPolling) return;
  const { clock, random } = caller.settings;
  const signal = AbortSignal.any([lease.signal, caller.lifetime]);
  for (let attempts = 1; (polls.get(id) ?? 0) < pollsMax; attempts++) {
    await pause(clock, retryDelayMs(attempts, random), signal);
    if (signal.aborted) break;
    try {
      await deleteUnusedKey(caller, lease, key, isUsed);
      polls.set(id, (polls.get(id) ?? 0) + 1);
    } catch {
      // The put may be delayed for as long as the cluster is unavailable, so this poll does not count.
    }
  }
  polls.delete(id);
}

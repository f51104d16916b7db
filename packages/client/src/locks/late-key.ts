/**
 * Removes a queue key that a request creates after its caller has given up.
 *
 * A request with an unknown outcome can be applied after the clean-up has found no key. Under the caller's lease, which
 * may be renewed for ever, that key would block every other contender. No comparison can rule the request out, because
 * a deleted key leaves nothing to compare with.
 */

import { pause } from "@quorate/foundation";
import { backOffMs } from "../backoff.ts";
import type { Caller } from "../calls/caller.ts";
import { get } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import type { Lease } from "../leases/lease.ts";
import { hasTasks } from "./lease-queue.ts";

/** Successful polls after the latest such request: more than five minutes at the longest backoff. */
const pollsMax = 320;

/** The polls made so far, by key. */
const polling = new WeakMap<Lease, Map<string, number>>();

/** Polls the key for several minutes, and deletes it whenever no task of this process uses it. Never throws. */
export async function removeLateKey(caller: Caller, lease: Lease, key: Uint8Array): Promise<void> {
  const polls = polling.get(lease) ?? new Map<string, number>();
  polling.set(lease, polls);
  const id = key.join();
  const isPolling = polls.has(id);
  polls.set(id, 0);
  if (isPolling) return;
  const { clock, random } = caller.settings;
  const signal = AbortSignal.any([lease.signal, caller.lifetime]);
  for (let attempts = 1; (polls.get(id) ?? 0) < pollsMax; attempts++) {
    await pause(clock, backOffMs(attempts, random), signal);
    if (signal.aborted) break;
    try {
      const found = await get(caller, key, { signal });
      // A task replaces a key that is not its own, and a later task's key has another create revision.
      if (found !== null && !hasTasks(lease, key)) {
        await beginTxn(caller)
          .if(compare.createRevision(key).equals(found.createRevision))
          .do(op.delete(key))
          .commit({ signal, repeatable: true });
      }
      polls.set(id, (polls.get(id) ?? 0) + 1);
    } catch {
      // The request may be delayed for as long as the cluster is unavailable, so this poll does not count.
    }
  }
  polls.delete(id);
}

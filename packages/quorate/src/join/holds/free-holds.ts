/**
 * Frees the holds and queue positions of a process that has ended, by revoking its leases. The member does that itself, as it does when
 * a lease expires, so it needs nobody's credentials.
 */

import type { Server } from "@quorate/daemon";
import { type Clock, pause } from "@quorate/foundation";
import { rangeRequest, systemPrincipal } from "@quorate/store";
import { leaseRange } from "./process-leases.ts";

/** A process that is proven to have ended. A record of format 1 lists its leases instead of a tag. */
export type EndedProcess = { readonly tag: number } | { readonly leaseIds: readonly bigint[] };

type StoreMember = Server["storeMember"];

const revocationsMax = 256;
const retryMs = 100;

/** Repeats the revocations until they have succeeded, or the signal is aborted. Resolves to whether no lease is left. Never rejects. */
export async function freeHolds(
  storeMember: StoreMember,
  ended: EndedProcess,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  const { store } = storeMember;
  const revoke = async (id: bigint): Promise<boolean> => {
    const outcome = await storeMember.execute({ kind: "lease-revoke", id }, { principal: systemPrincipal });
    return outcome.ok || outcome.code === "lease-not-found";
  };
  /** Null if a revocation has failed. */
  const revokeAll = async (): Promise<boolean | null> => {
    const all = leasesOf(store, ended);
    const ids = all.filter((id) => isHold(ended, id) || isFromEarlierCluster(store, id));
    const isComplete = ids.length === all.length;
    while (ids.length > 0)
      if ((await Promise.all(ids.splice(-revocationsMax).map(revoke))).includes(false)) return null;
    return isComplete;
  };
  // A grant and its key may still be on their way through the log. The revocation of the first ID waits behind them, even if it has no lease.
  const revokeTwice = async (): Promise<boolean | null> => {
    if (!("tag" in ended)) return revokeAll();
    const [first, isApplied] = await Promise.all([revokeAll(), revoke(leaseRange(ended.tag, "hold").low)]);
    return first === null || !isApplied ? null : revokeAll();
  };
  for (; !signal.aborted; await pause(clock, retryMs, signal)) {
    const isComplete = await revokeTwice().catch(() => null);
    if (isComplete !== null) return isComplete;
  }
  return false;
}

function leasesOf({ leases }: StoreMember["store"], ended: EndedProcess): bigint[] {
  if (!("tag" in ended)) return ended.leaseIds.filter((id) => leases.lease(id) !== null);
  return leases.idsIn(leaseRange(ended.tag, "hold").low, leaseRange(ended.tag, "lock").high);
}

function isHold(ended: EndedProcess, id: bigint): boolean {
  return "tag" in ended && id < leaseRange(ended.tag, "hold").high;
}

/**
 * What `lock()` and `campaign()` hold keeps its TTL, as after `close()`, unless the cluster has begun again since. Temporary replicas
 * might then have started empty, and a resumed store must not make the application wait longer than that one.
 */
function isFromEarlierCluster(store: StoreMember["store"], id: bigint): boolean {
  // An entry adds at most one revision, so a key below this one is older than a skip of revisions. A restart of all replicas
  // skips too, but only a new beginning records its time, to which it has skipped.
  const floor = Math.min(store.revision - store.appliedIndex, store.startRecord.atMs * 1000);
  return store.leases.leaseKeys(id).some((key) => {
    const found = store.range(rangeRequest({ key, keysOnly: true }));
    return found.ok && found.response.kvs.some(({ createRevision }) => createRevision < floor);
  });
}

/**
 * The stored form of locks that have an owner and a duration.
 *
 * A request for an owner waits in a semaphore's queue like any other, under a lease of its process. Once it is first, it is rewritten
 * under a lease that nobody renews, and whose ID belongs to no process. It keeps its create revision, so it keeps its fencing token,
 * and replicas that know nothing of owners see an ordinary holder.
 *
 * 1. Every write and every release compares the key's modification revision, so a late or repeated request changes nothing.
 * 2. A lease has no other key, and a write that moves the end has a new lease. Revoking a former lease therefore ends no hold.
 * 3. No wall clock decides anything. A lease counts whole seconds, so the writer of a brief lock revokes the lease when the time is over.
 * 4. Only an extension can shorten a lock. The stored `holdMs` is never below the time that is left. A lock is brief only if that value is.
 */

import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import { onAbort } from "@quorate/etcd-client/abort";
import { toClientError } from "@quorate/etcd-client/error";
import { grantExpiringLease, leavesLeaseUnused, ttlSecondsMax } from "@quorate/etcd-client/expiring-lease";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { iterate } from "@quorate/etcd-client/kv";
import { revokeLease } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { createSystemClock, systemClock } from "@quorate/foundation/system-clock";
import { type Coordinator, trustedTtlShare } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { readHoldTimes, readRequest, unescapeName } from "../key-layout.ts";

/** A mutex that is held for an owner. */
export type MutexOwner = { readonly name: string; readonly owner: string; readonly fencingToken: number };

/** The first key of each queue at one revision; null for an empty queue. */
export type FirstKeys = { readonly keys: readonly (KeyValue | null)[]; readonly revision: number };

/** Whether a write keeps a later end that the lock has, or replaces it. */
export type Fit = "at-least" | "exactly";

/** What one write stores for a key. */
type Term = { readonly key: KeyValue; readonly lease: bigint; readonly holdMs: number };

/** A longer lock ends with its lease. A timer would gain little. */
const briefMsMax = 10_000;
/** A process need not stay for a brief lock, which somebody else may have released. Its lease ends it then. */
const backgroundClock = createSystemClock({ keepsAlive: false });

/** Whether the key is this owner's lock. */
export function isLockOf(key: KeyValue | null, owner: string): key is KeyValue {
  return key !== null && readRequest(key).isOwned && readRequest(key).owner === owner;
}

/** Reads the holders of the queues. It first frees those whose time this client knows to be over. Throws ClientError. */
export async function readFirstKeys(
  { caller, clock, briefLocks }: Coordinator,
  prefixes: readonly string[],
  options: { readonly signal?: AbortSignal; readonly timeoutMs?: number } = {},
): Promise<FirstKeys> {
  const read = beginTxn(caller).do(
    ...prefixes.map((prefix) => op.range({ prefix }, { sortBy: "createRevision", limit: 1 })),
  );
  for (;;) {
    const { results, revision } = await read.commit(options);
    const keys = results.map(({ keyValues }) => keyValues[0] ?? null);
    const overdue = keys.flatMap((key) =>
      key !== null && (briefLocks.get(key.lease)?.endMs ?? Number.POSITIVE_INFINITY) <= clock.now()
        ? [key.lease]
        : [],
    );
    if (overdue.length === 0) return { keys, revision };
    await Promise.all(overdue.map((lease) => revokeLease(caller, lease, options)));
  }
}

/**
 * Makes the keys the owner's locks for `holdMs` from now. Resolves to false if any has changed since it was read. Throws
 * ClientError.
 */
export async function writeLocks(
  coordinator: Coordinator,
  keys: readonly KeyValue[],
  owner: string,
  holdMs: number,
  fit: Fit,
): Promise<boolean> {
  const { caller, clock, replica, history } = coordinator;
  const planned = keys.map((key) => termFor(coordinator, key, holdMs, fit));
  const discardNew = (): void => {
    for (const term of planned)
      term
        .then(({ key, lease }) => lease === key.lease || discard(coordinator, lease))
        .catch(() => undefined);
  };
  const terms = await Promise.all(planned).catch((error: unknown) => {
    discardNew();
    throw error;
  });
  const put = (term: Term) => {
    const { key, lease } = term;
    const grantedAt = readRequest(key).isOwned ? readHoldTimes(key).grantedAtMs : coordinator.wallMs();
    const value = { replica, weight: 1, limit: 1, owner, holdMs: term.holdMs, grantedAt };
    return op.put(key.key, JSON.stringify(value), { lease });
  };
  const endMs = clock.now() + holdMs;
  const result = await beginTxn(caller)
    .if(...keys.map(({ key, modRevision }) => compare.modRevision(key).equals(modRevision)))
    .do(...terms.map(put))
    .else(...keys.map(({ key }) => op.get(key)))
    .commit({ repeatable: true })
    .catch((error: unknown) => {
      if (leavesLeaseUnused(error)) discardNew();
      if (toClientError(error).code === "lease-not-found") return null;
      throw error;
    });
  // A lease has expired on the way.
  if (result === null) return false;
  // After a lost response, the repeated request finds the keys under the new leases.
  const used = terms.filter(({ lease }, at) => result.succeeded || result.results[at]?.lease === lease);
  for (const term of terms) {
    const { key, lease } = term;
    if (lease === key.lease) continue;
    if (!used.includes(term)) {
      discard(coordinator, lease);
      continue;
    }
    if (readRequest(key).isOwned) discard(coordinator, key.lease);
    if (term.holdMs <= briefMsMax) freeAt(coordinator, lease, endMs);
  }
  if (used.length > 0) history.noteWrite(result.revision);
  return used.length === terms.length;
}

/** Finds or grants a lease that covers `holdMs` from now and, with `at-least`, what is left of the key's lock. */
async function termFor({ caller }: Coordinator, key: KeyValue, holdMs: number, fit: Fit): Promise<Term> {
  const ttlSeconds = Math.min(ttlSecondsMax, Math.ceil(holdMs / trustedTtlShare / 1_000));
  const formerMs = fit === "exactly" ? 0 : readRequest(key).holdMs;
  if (formerMs > holdMs) {
    const request = LeaseTimeToLiveRequest.create({ id: key.lease });
    // The server rounds down.
    const { ttl } = await caller.unary(leaseService.methods.leaseTimeToLive, request, { repeatable: true });
    // A new lease would round up at every call. But a brief lock's writer revokes its lease early.
    if (ttl >= ttlSeconds && formerMs > briefMsMax) return { key, lease: key.lease, holdMs: formerMs };
    if ((ttl + 1) * 1_000 > holdMs) {
      // Only the lease knows when this lock ends, so it is not brief.
      const lease = await grantExpiringLease(caller, Math.max(ttlSeconds, ttl + 1), {});
      return { key, lease, holdMs: Math.max(formerMs, briefMsMax + 1) };
    }
  }
  return { key, lease: await grantExpiringLease(caller, ttlSeconds, {}), holdMs };
}

/** Deletes a holder's key, even if its time restarts meanwhile. Resolves to false if the key was already gone. Throws ClientError. */
export async function deleteLock(coordinator: Coordinator, first: KeyValue): Promise<boolean> {
  const { key, createRevision } = first;
  let isRepeated = false;
  const onUnknown = (): void => {
    isRepeated = true;
  };
  const options = { repeatable: true, onUnknown };
  for (let found: KeyValue | null = first; found?.createRevision === createRevision;) {
    const { modRevision, lease }: KeyValue = found;
    const result = await beginTxn(coordinator.caller)
      .if(compare.modRevision(key).equals(modRevision))
      .do(op.delete(key))
      .else(op.get(key))
      .commit(options);
    const current: KeyValue | null = result.succeeded ? null : result.results[0];
    // A late revocation of a lease that the key still has could end a later hold.
    if (readRequest(found).isOwned && current?.lease !== lease) discard(coordinator, lease);
    if (result.succeeded) return true;
    found = current;
  }
  return isRepeated;
}

/** See `Client.mutexOwners`. */
export async function listOwners({ caller, settings }: Coordinator): Promise<MutexOwner[]> {
  const prefix = `${settings.prefix}semaphore/`;
  const owners: MutexOwner[] = [];
  try {
    for await (const key of iterate(caller, { prefix }, {})) {
      const { owner, isOwned } = readRequest(key);
      const [name = ""] = key.keyText().slice(prefix.length).split("/");
      if (isOwned && owner !== null)
        owners.push({ name: unescapeName(name), owner, fencingToken: key.createRevision });
    }
  } catch (error) {
    throw explain(error, "mutexOwners");
  }
  return owners;
}

function freeAt(coordinator: Coordinator, lease: bigint, endMs: number): void {
  const { caller, clock, briefLocks } = coordinator;
  const timers = clock === systemClock ? backgroundClock : clock;
  const cancelTimer = timers.setTimer(() => discard(coordinator, lease), Math.max(0, endMs - clock.now()));
  const forget = onAbort(caller.lifetime, cancelTimer);
  const cancel = (): void => {
    cancelTimer();
    forget();
  };
  briefLocks.set(lease, { endMs, cancel });
}

/** Revokes a lease in the background. After a failure, it expires. */
function discard({ leasePool, briefLocks }: Coordinator, lease: bigint): void {
  briefLocks.get(lease)?.cancel();
  void leasePool.revokeLater(lease).then(() => briefLocks.delete(lease));
}

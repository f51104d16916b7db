/**
 * The five ways to hold a name, in one form: the client's three, and the server's Lock and Election services.
 */

import {
  type Client,
  ClientError,
  compare,
  type Leadership,
  type Lease,
  type Lock,
  type QueueOptions,
  toBytes,
} from "@quorate/client";
import { electionService, lockService } from "@quorate/etcd-api";

export const recipes = ["lock", "withLock", "campaign", "Lock service", "Election service"] as const;
export type Recipe = (typeof recipes)[number];

export const isService = (recipe: Recipe): boolean => recipe.endsWith("service");
export const isElection = (recipe: Recipe): boolean => recipe === "campaign" || recipe === "Election service";

/** A held lock or leadership. Only a leadership can proclaim. */
export type Held = Pick<Lock, "key" | "fencingToken" | "lease" | "signal" | "isHeld" | "guard"> &
  Partial<Pick<Leadership, "proclaim">>;

export type HoldRequest = QueueOptions & {
  readonly recipe: Recipe;
  readonly name: string;
  /** What an election announces. */
  readonly value: string;
};

/** Acquires a name, runs `work` and releases the name. @throws ClientError */
export async function hold(
  client: Client,
  { recipe, name, value, ...options }: HoldRequest,
  work: (held: Held) => Promise<void>,
): Promise<void> {
  if (recipe === "withLock") return client.withLock(name, work, options);
  if (recipe === "lock") {
    const lock = await client.lock(name, options);
    try {
      return await work(lock);
    } finally {
      await lock.release();
    }
  }
  if (recipe === "campaign") {
    const leadership = await client.campaign(name, value, options);
    try {
      return await work(leadership);
    } finally {
      await leadership.resign();
    }
  }
  // After a failed call the services may leave the key, so only a lease that is then revoked is safe among faults.
  await using own =
    options.lease === undefined ? await client.lease({ ttlSeconds: options.ttlSeconds ?? 15 }) : null;
  const lease = (options.lease ?? own) as Lease;
  const wait = {
    timeoutMs: options.waitMs || Infinity,
    signal: AbortSignal.any([lease.signal, ...(options.signal === undefined ? [] : [options.signal])]),
  };
  if (recipe === "Lock service") {
    const { lock, unlock } = lockService.methods;
    const { key } = await client.rpc(lock, { name: toBytes(name), lease: lease.id }, wait);
    const stored = await client.get(key);
    if (stored === null) throw new ClientError("lease-lost", "the key of the lock is gone");
    await work(heldUnder(lease, key, stored.createRevision));
    await client.rpc(unlock, { key });
    return;
  }
  const { campaign, proclaim, resign } = electionService.methods;
  const request = { name: toBytes(name), lease: lease.id, value: toBytes(value) };
  const { leader } = await client.rpc(campaign, request, wait);
  if (leader === null) throw new Error("the response to a campaign names no leader");
  await work({
    ...heldUnder(lease, leader.key, leader.rev),
    proclaim: async (next) => void (await client.rpc(proclaim, { leader, value: toBytes(next) })),
  });
  await client.rpc(resign, { leader });
}

/** Whether a proclamation was rejected because the leadership is lost. */
export function isDeposed(error: ClientError): boolean {
  return error.code === "not-elected" || error.serverText === "election: not leader";
}

function heldUnder(lease: Lease, key: Uint8Array, fencingToken: number): Held {
  return {
    ...{ key, fencingToken, lease, signal: lease.signal },
    isHeld: () => lease.isHeld(),
    guard: (txn) => txn.if(compare.createRevision(key).equals(fencingToken)),
  };
}

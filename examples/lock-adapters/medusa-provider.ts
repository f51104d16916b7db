/**
 * A locking provider with the methods of Medusa's `ILockingProvider`. Medusa counts times in seconds.
 */

import type { Client } from "quorate/client";

type Keys = string | string[];
type Owner = { readonly ownerId?: string | null };

/** The owner of the locks that name none. */
const anonymous = "*";

/** Medusa derives keys from lists that can be empty, such as the items of a cart. */
const isEmpty = (keys: Keys): boolean => Array.isArray(keys) && keys.length === 0;

export class QuorateLockingProvider {
  static readonly identifier = "locking-quorate";
  private readonly cluster: Client;

  constructor({ cluster }: { readonly cluster: Client }) {
    this.cluster = cluster;
  }

  /** Runs a job under the keys, which are renewed for as long as it runs. `timeout` limits the wait. */
  async execute<Result>(
    keys: Keys,
    job: (signal?: AbortSignal) => Promise<Result>,
    { timeout = 5 }: { readonly timeout?: number } = {},
  ): Promise<Result> {
    if (isEmpty(keys)) return job();
    return this.cluster.mutex(keys).run(({ signal }) => job(signal), { waitMs: Math.ceil(timeout * 1_000) });
  }

  /** Takes all keys or none. Without `awaitQueue`, it rejects with `busy` if one is taken. */
  async acquire(
    keys: Keys,
    { ownerId, expire, awaitQueue }: Owner & { readonly expire?: number; readonly awaitQueue?: boolean } = {},
  ): Promise<void> {
    if (isEmpty(keys)) return;
    await this.cluster.mutex(keys).acquire({
      owner: ownerId ?? anonymous,
      reentrant: typeof ownerId === "string",
      holdMs: expire ? Math.ceil(expire * 1_000) : Number.POSITIVE_INFINITY,
      waitMs: awaitQueue ? Number.POSITIVE_INFINITY : 0,
    });
  }

  /** Resolves to whether the owner held all keys. */
  async release(keys: Keys, { ownerId }: Owner = {}): Promise<boolean> {
    return isEmpty(keys) || this.cluster.mutex(keys).release({ owner: ownerId ?? anonymous });
  }

  /** Releases what `acquire` has taken for one owner, or for all. */
  async releaseAll({ ownerId }: Owner = {}): Promise<void> {
    for (const { name, owner } of await this.cluster.mutexOwners())
      if (owner === (ownerId ?? owner)) await this.cluster.mutex(name).release({ owner });
  }
}

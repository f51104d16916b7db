/**
 * Reads the queues of locks and elections. The member finds their keys, and the gateway reads each.
 */

import { createdAfterMs, type LockKeysView } from "../view.ts";
import type { Api } from "./api.ts";
import { fromBase64, toBase64 } from "./bytes.ts";
import { isTooLarge, type KeyJson, type RangeJson } from "./key-store.ts";

const slash = 0x2f;
/** Fewer than the operations that a transaction may have by default. */
const batchKeys = 100;

/** A held lock, or an election with a leader. A client has one key in a queue, however many of its tasks wait. */
export type Lock = {
  readonly name: Uint8Array;
  readonly holder: KeyJson;
  readonly waiting: number;
  readonly requestedAtMs: number | null;
};

/** The locks that the user may read, by name. */
export type Locks = { readonly locks: readonly Lock[]; readonly isComplete: boolean };

/** Leaves out the keys with the prefixes in `except`. @throws ApiError */
export async function readLocks(api: Api, except: readonly string[]): Promise<Locks> {
  const query = new URLSearchParams(except.map((prefix) => ["except", prefix]));
  const view = await api.get<LockKeysView>(`/dashboard/locks?${query.toString()}`);
  const { keys, isComplete } = view;
  const found: KeyJson[] = [];
  for (let at = 0; at < keys.length; at += batchKeys)
    found.push(...(await readKeys(api, keys.slice(at, at + batchKeys))));
  const queues = Map.groupBy(found, ({ key }) => {
    const bytes = fromBase64(key);
    return toBase64(bytes.subarray(0, bytes.lastIndexOf(slash)));
  });
  const locks = [...queues].map(([name, queue]) => {
    const holder = queue.reduce((oldest, key) =>
      Number(key.create_revision) < Number(oldest.create_revision) ? key : oldest,
    );
    const requestedAtMs = createdAfterMs(view, Number(holder.create_revision));
    return { name: fromBase64(name), holder, waiting: queue.length - 1, requestedAtMs };
  });
  return { locks, isComplete };
}

/** Reads keys in one transaction, or in halves if their values are too large for that. */
async function readKeys(api: Api, keys: readonly string[]): Promise<readonly KeyJson[]> {
  try {
    const { responses = [] } = await api.post<{
      readonly responses?: readonly { readonly response_range?: RangeJson }[];
    }>("/v3/kv/txn", { success: keys.map((key) => ({ request_range: { key, serializable: true } })) });
    return responses.flatMap((response) => response.response_range?.kvs ?? []);
  } catch (error) {
    if (keys.length === 1 || !isTooLarge(error)) throw error;
    const half = keys.length >> 1;
    return [...(await readKeys(api, keys.slice(0, half))), ...(await readKeys(api, keys.slice(half)))];
  }
}

/**
 * Reads the queues of locks and elections. The member finds their keys, and the gateway reads each.
 */

import type { LockKeysView } from "../view.ts";
import type { Api } from "./api.ts";
import { fromBase64, toBase64 } from "./bytes.ts";
import type { KeyJson, RangeJson } from "./key-store.ts";

const slash = 0x2f;
/** Fewer than the operations that a transaction may have by default. */
const batchKeys = 100;

/** A held lock, or an election with a leader. A client has one key in a queue, however many of its tasks wait. */
export type Lock = { readonly name: Uint8Array; readonly holder: KeyJson; readonly waiting: number };

/** The locks that the user may read, by name. */
export type Locks = { readonly locks: readonly Lock[]; readonly isComplete: boolean };

/** Leaves out the keys with the prefixes in `except`. @throws ApiError */
export async function readLocks(api: Api, except: readonly string[]): Promise<Locks> {
  const query = new URLSearchParams(except.map((prefix) => ["except", prefix]));
  const { keys, isComplete } = await api.get<LockKeysView>(`/dashboard/locks?${query.toString()}`);
  const found: KeyJson[] = [];
  for (let at = 0; at < keys.length; at += batchKeys) {
    const success = keys
      .slice(at, at + batchKeys)
      .map((key) => ({ request_range: { key, serializable: true } }));
    const { responses = [] } = await api.post<{
      readonly responses?: readonly { readonly response_range?: RangeJson }[];
    }>("/v3/kv/txn", { success });
    found.push(...responses.flatMap((response) => response.response_range?.kvs ?? []));
  }
  const queues = Map.groupBy(found, ({ key }) => {
    const bytes = fromBase64(key);
    return toBase64(bytes.subarray(0, bytes.lastIndexOf(slash)));
  });
  const locks = [...queues].map(([name, queue]) => ({
    name: fromBase64(name),
    holder: queue.reduce((oldest, key) =>
      Number(key.create_revision) < Number(oldest.create_revision) ? key : oldest,
    ),
    waiting: queue.length - 1,
  }));
  return { locks, isComplete };
}

/**
 * Deletes a key under a lease that lives on. The same key may be put again, so each deletion names a create revision: a
 * late copy of the request must not delete the next key.
 */

import type { Caller, InnerOptions } from "../calls/caller.ts";
import { get } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { compare, Txn } from "../keys/txn.ts";
import type { Lease } from "./lease.ts";

/** Deletes the key if it still has this create revision, and resolves to whether it had. Throws ClientError. */
export async function deleteKey(
  caller: Caller,
  key: Uint8Array,
  createRevision: number,
  options: InnerOptions,
): Promise<boolean> {
  const txn = new Txn(caller, [compare.createRevision(key).equals(createRevision)], [op.delete(key)], []);
  return (await txn.commit({ ...options, repeatable: true })).succeeded;
}

/** Deletes the key if it is under the lease, and no task of this process uses it once it has been read. Throws ClientError. */
export async function deleteUnusedKey(
  caller: Caller,
  lease: Lease,
  key: Uint8Array,
  isUsed: () => boolean,
): Promise<void> {
  const found = await get(caller, key, {});
  if (found?.lease === lease.id && !isUsed()) await deleteKey(caller, key, found.createRevision, {});
}

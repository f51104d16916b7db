/**
 * Finds out whether a copy of keys is a state of the store that responds now, and not of one that a restore has replaced.
 *
 * A revision cannot tell: a restored store is ahead if it has skipped revisions, or has issued them again. So the keys are read at the
 * copy's revision. A skipped revision counts as compacted, and one that was issued again has other writes.
 */

import { toClientError } from "@quorate/etcd-client/error";
import { KeyValue } from "@quorate/etcd-client/key-value";
import { rangeRequest } from "@quorate/etcd-client/operation";
import { type RangeCall, rangePages } from "@quorate/etcd-client/range-pages";
import { keyId } from "@quorate/etcd-client/selection";
import { KeySummary } from "./key-summary.ts";

/** The keys with a prefix at one revision, by `keyId`. */
export type Copy = {
  readonly prefix: string;
  readonly revision: number;
  readonly entries: ReadonlyMap<string, KeyValue | KeySummary>;
};

/**
 * Resolves to false if the store had other keys at the copy's revision, or does not have that revision. `newest` compares only the number
 * of keys and their latest write, which a restore undoes if it undoes any. The copy may change during the call. Throws ClientError.
 */
export async function isInHistory(
  call: RangeCall,
  { prefix, revision, entries }: Copy,
  extent: "all" | "newest",
): Promise<boolean> {
  const { size } = entries;
  const minModRevision =
    extent === "all"
      ? 0
      : [...entries.values()].reduce((max, { modRevision }) => Math.max(max, modRevision), 0);
  const expected = new Map([...entries].filter(([, entry]) => entry.modRevision >= minModRevision));
  let count: number | undefined;
  try {
    for await (const page of rangePages(call, rangeRequest({ prefix }, { revision, minModRevision }))) {
      count ??= page.count;
      for (const wire of page.kvs) {
        const known = expected.get(keyId(wire.key));
        if (known === undefined || !isSame(known, new KeyValue(wire))) return false;
        expected.delete(keyId(wire.key));
      }
    }
  } catch (error) {
    if (["compacted", "future-revision"].includes(toClientError(error).code)) return false;
    throw error;
  }
  return count === size && expected.size === 0;
}

/** After a restore, a revision may have been issued again for another value. */
export function isSame(known: KeyValue | KeySummary, { modRevision, value }: KeyValue): boolean {
  if (known.modRevision !== modRevision) return false;
  return known instanceof KeySummary ? known.hasValue(value) : Buffer.compare(known.value, value) === 0;
}

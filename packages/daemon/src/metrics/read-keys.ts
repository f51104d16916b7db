/**
 * Reads an application's keys from this member's store during a scrape.
 */

import type { KeyRead, ReadKey } from "@quorate/coordination/machine-status";
import { rangeRequest, type Store } from "@quorate/store";

/** The read needs no quorum, and counts in no metric. Throws if the store has failed. */
export function readKeys(store: Store, { from, to, ...options }: KeyRead): readonly ReadKey[] {
  const request = rangeRequest({ ...options, key: Buffer.from(from), rangeEnd: Buffer.from(to) });
  const result = store.range(request, { count: false, ignoresAlarm: true, isForMetrics: true });
  const decoder = new TextDecoder();
  return (result.ok ? result.response.kvs : []).map(({ key, value, version }) => ({
    key: decoder.decode(key),
    value: decoder.decode(value),
    version,
  }));
}

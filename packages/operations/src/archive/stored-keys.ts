/**
 * The keys of a store that no member runs, as the source of an export.
 */

import type { Replayed } from "@quorate/archive";
import type { WireRange } from "@quorate/client";
import { RangeRequest } from "@quorate/etcd-api";
import { successorOf } from "@quorate/foundation/bytes";
import type { ExportSource } from "../transfer/export-keys.ts";

const pageBytes = 2 * 1024 * 1024;

export function storedKeys(store: Replayed["store"], range: WireRange, clusterId: bigint): ExportSource {
  const read = (key: Uint8Array, countOnly: boolean) => {
    const request = {
      ...RangeRequest.create({ ...range, key, limit: 10_000, countOnly }),
      kind: "range",
    } as const;
    const result = store.range(request, {
      ignoresAlarm: true,
      ...(countOnly ? {} : { bytesMax: pageBytes }),
    });
    if (!result.ok) throw new Error(`the restored keys cannot be read: ${result.code}`);
    return result.response;
  };
  async function* pages(): ExportSource["pages"] {
    const { count } = read(range.key, true);
    for (let key: Uint8Array | null = range.key; key !== null;) {
      const { kvs, more } = read(key, false);
      const last = kvs.at(-1);
      key = more && last !== undefined ? successorOf(last.key) : null;
      yield {
        records: kvs.map((kv) => ({ ...kv, isEncrypted: kv.sealed === true })),
        revision: store.revision,
        count,
        clusterId,
      };
    }
  }
  return {
    pages: pages(),
    hasEncrypted: store.encryption !== null,
    secondsOf: async (id) => store.leases.lease(id)?.ttlSeconds ?? 0,
  };
}

/** Converts the store's results to plain values that tests can compare. */

import type { Change } from "@quorate/testkit/models";
import type { WatchEvent } from "../src/keys/change.ts";
import type { KeyValue } from "../src/keys/key-value.ts";

/** One character per byte. */
function str(bytes: Uint8Array | string): string {
  return typeof bytes === "string" ? bytes : String.fromCharCode(...bytes);
}

export function plainKv(kv: KeyValue | Change): object {
  return {
    key: str(kv.key),
    value: str(kv.value),
    create: kv.createRevision,
    mod: kv.modRevision,
    version: kv.version,
    lease: kv.lease,
  };
}

export function plainEvent(event: WatchEvent): object {
  return {
    type: event.type === 0 ? "put" : "delete",
    kv: plainKv(event.kv),
    prev: event.prevKv === null ? null : plainKv(event.prevKv),
  };
}

/** A result of the store, with bytes as text and versions as the model writes them. */
export function plain(result: unknown): unknown {
  if (typeof result !== "object" || result === null) return result;
  if (Array.isArray(result)) return result.map(plain);
  if ("ok" in result) {
    if (result.ok === false) return { code: (result as unknown as { code: string }).code };
    return plain((result as unknown as { response: unknown }).response);
  }
  if ("modRevision" in result) return plainKv(result as unknown as KeyValue);
  return Object.fromEntries(Object.entries(result).map(([name, value]) => [name, plain(value)]));
}

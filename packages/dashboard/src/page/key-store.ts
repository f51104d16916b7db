/**
 * Reads and changes keys through the JSON gateway, with the permissions of the logged-in user.
 */

import type { Api } from "./api.ts";
import { toBase64 } from "./bytes.ts";

/** A key as the gateway sends it, which omits fields that are zero. */
export type KeyJson = {
  readonly key: string;
  readonly value?: string;
  readonly create_revision?: string;
  readonly mod_revision?: string;
  readonly version?: string;
  readonly lease?: string;
};

/** The response to a range request. */
export type RangeJson = {
  readonly kvs?: readonly KeyJson[];
  readonly more?: boolean;
  readonly count?: string;
};

/** The result of a change. After a conflict, `current` is the key as it is now; null if it does not exist. */
export type Outcome =
  { readonly isApplied: true } | { readonly isApplied: false; readonly current: KeyJson | null };

/**
 * Reads from the member that serves the page. This works without a quorum, but may be stale. The limit is lowered until the
 * response fits the member's memory budget.
 * @throws ApiError
 */
export async function readRange(
  api: Api,
  request: Readonly<Record<string, unknown>> & { readonly limit?: number },
): Promise<RangeJson> {
  try {
    return await api.post<RangeJson>("/v3/kv/range", { serializable: true, ...request });
  } catch (error) {
    const { limit = 1 } = request;
    if (limit <= 1 || !isTooLarge(error)) throw error;
    return readRange(api, { ...request, limit: Math.ceil(limit / 4) });
  }
}

/** Whether a read failed because of the size of its response. */
export function isTooLarge(error: unknown): boolean {
  return error instanceof Error && error.message.includes("response would be too large");
}

/**
 * Writes or deletes a key if nobody has changed it. An existing key keeps its lease.
 * @param seen the key as the user saw it; null if it must not exist
 * @param value null deletes the key
 * @throws the errors of {@link Api.change}
 */
export async function changeKey(
  api: Api,
  keyBytes: Uint8Array,
  seen: KeyJson | null,
  value: Uint8Array | null,
): Promise<Outcome> {
  const key = toBase64(keyBytes);
  const change =
    value === null
      ? { request_delete_range: { key } }
      : { request_put: { key, value: toBase64(value), ignore_lease: seen !== null } };
  const { succeeded = false, responses = [] } = await api.change<{
    readonly succeeded?: boolean;
    readonly responses?: readonly { readonly response_range?: RangeJson }[];
  }>("/v3/kv/txn", {
    compare: [{ key, target: "MOD", result: "EQUAL", mod_revision: seen?.mod_revision ?? "0" }],
    success: [change],
    failure: [{ request_range: { key } }],
  });
  if (succeeded) return { isApplied: true };
  return { isApplied: false, current: responses[0]?.response_range?.kvs?.[0] ?? null };
}

/** The key's lease in hexadecimal; null if it has none. */
export function leaseOf({ lease = "0" }: KeyJson): string | null {
  return lease === "0" ? null : BigInt.asUintN(64, BigInt(lease)).toString(16);
}

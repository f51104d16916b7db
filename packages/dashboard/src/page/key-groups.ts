/**
 * Reads the keys under a prefix, grouped by their next path segment, in a bounded number of requests.
 */

import type { Api } from "./api.ts";
import { bytesOf, endOfPrefix, fromBase64, toBase64 } from "./bytes.ts";
import { type KeyJson, readRange } from "./key-store.ts";
import type { ReadableKeys } from "./readable-keys.ts";

const slash = 0x2f;
const batchKeys = 500;
const batchesMax = 10;
const groupsMax = 200;

/** A key, and the part of it after its group's name and the slash. */
export type GroupKey = KeyJson & { readonly rest: string };

/** The keys `PREFIX NAME/…`, or the one key `PREFIX NAME`. */
export type Group = {
  /** The bytes between the prefix and the slash. */
  readonly name: Uint8Array;
  /** The name with the prefix, and with the slash if there is one. */
  readonly path: Uint8Array;
  /** Up to 500 of them, oldest first. */
  readonly keys: readonly GroupKey[];
  readonly count: number;
};

/** The first groups, and whether there may be more. */
export type Groups = { readonly groups: readonly Group[]; readonly hasMore: boolean };

/**
 * Reads up to 200 groups.
 * @param purpose `queue`: a large group needs its oldest keys, which the member must sort. `values`: any keys will do. `count`: no
 * values are read.
 * @param filter leaves out the groups whose names do not start with `start`, and those without the key `needs`
 * @throws ApiError
 */
export async function readGroups(
  readable: ReadableKeys,
  prefixText: string,
  purpose: "queue" | "values" | "count",
  { start = "", needs }: { readonly start?: string; readonly needs?: string } = {},
): Promise<Groups> {
  const prefix = bytesOf(prefixText);
  const read = (from: Uint8Array, within: Uint8Array, options: object = {}) =>
    readable.read(from, endOfPrefix(within), {
      limit: batchKeys,
      keys_only: purpose === "count",
      ...options,
    });
  const groups: Group[] = [];
  const listed = (): Group[] =>
    groups.filter(({ keys }) => needs === undefined || keys.some(({ rest }) => rest === needs));
  const first = bytesOf(prefixText + start);
  let from: Uint8Array | null = first;
  for (let batch = 0; from !== null && batch < batchesMax && listed().length < groupsMax; batch++) {
    const { kvs = [], more = false } = await read(from, first);
    groups.push(...groupsOf(prefix, kvs));
    const last = groups.at(-1);
    if (!more || last === undefined) from = null;
    else if (last.path.at(-1) !== slash) from = Uint8Array.of(...last.path, 0);
    else {
      // The batch may have ended inside its last group.
      const order = purpose === "queue" ? { sort_target: "CREATE", sort_order: "ASCEND" } : {};
      const whole = await read(last.path, last.path, order);
      groups.splice(
        -1,
        1,
        ...groupsOf(prefix, whole.kvs ?? []).map((one) => ({ ...one, count: Number(whole.count) })),
      );
      from = endOfPrefix(last.path);
    }
  }
  const found = listed();
  return { groups: found.slice(0, groupsMax), hasMore: from !== null || found.length > groupsMax };
}

/** Reads all keys of a group again, with a quorum. @throws ApiError */
export async function readGroup(api: Api, group: Group): Promise<Group> {
  const { path, name } = group;
  const request = { key: toBase64(path), range_end: toBase64(endOfPrefix(path)), serializable: false };
  const { kvs = [] } = await readRange(api, request);
  return groupsOf(path.subarray(0, -name.length - 1), kvs)[0] ?? { ...group, keys: [], count: 0 };
}

function groupsOf(prefix: Uint8Array, kvs: readonly KeyJson[]): Group[] {
  const decoder = new TextDecoder();
  const parsed = kvs.map((json) => {
    const key = fromBase64(json.key);
    const end = key.indexOf(slash, prefix.length) + 1 || key.length;
    return { ...json, path: toBase64(key.subarray(0, end)), rest: decoder.decode(key.subarray(end)) };
  });
  return [...Map.groupBy(parsed, ({ path }) => path)].map(([encoded, keys]) => {
    const path = fromBase64(encoded);
    return {
      name: path.subarray(prefix.length, path.at(-1) === slash ? -1 : undefined),
      path,
      keys: keys.toSorted((one, other) => Number(one.create_revision) - Number(other.create_revision)),
      count: keys.length,
    };
  });
}

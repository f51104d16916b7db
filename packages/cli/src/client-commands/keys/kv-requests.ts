/**
 * Builds requests from the flags of `get`, `put` and `del`. Transaction scripts use the same flags.
 */

import { mapEntryProblem } from "@quorate/coordination/key-layout";
import { DeleteRangeRequest, PutRequest, RangeRequest, SortOrder, SortTarget } from "@quorate/etcd-api";
import type { CommandContext } from "../command-context.ts";
import { badArguments, badFeature } from "../command-failure.ts";
import { type FlagValues, integer, text, toggle } from "../flags.ts";
import { parseLeaseId } from "../identifiers.ts";
import { readKeyRange, textOf } from "./key-range.ts";

export const getFlags = {
  prefix: toggle("all keys with this prefix"),
  "from-key": toggle("all keys greater than or equal to the key, in byte order"),
  limit: integer("n", 0, "maximum number of results; 0 for no limit"),
  order: text("order", "sort order: ASCEND (default) or DESCEND"),
  "sort-by": text("target", "sort field: CREATE, KEY, MODIFY, VALUE or VERSION"),
  rev: integer("revision", 0, "read at this revision; 0 for the latest"),
  "keys-only": toggle("return keys without values"),
  "count-only": toggle("return only the number of keys"),
  "print-value-only": toggle('print values without keys; only for the "simple" output format'),
  consistency: text("mode", "linearizable (l), or serializable (s), which may return stale data", {
    initial: "l",
  }),
  "min-mod-rev": integer("revision", 0, "only keys last modified at or after this revision"),
  "max-mod-rev": integer("revision", 0, "only keys last modified at or before this revision"),
  "min-create-rev": integer("revision", 0, "only keys created at or after this revision"),
  "max-create-rev": integer("revision", 0, "only keys created at or before this revision"),
} as const;

export const putFlags = {
  lease: text("id", "ID of the lease to attach to the key, in hexadecimal", { initial: "0" }),
  "prev-kv": toggle("print the previous key and value"),
  "ignore-value": toggle("keep the current value"),
  "ignore-lease": toggle("keep the current lease"),
} as const;

export const delFlags = {
  prefix: toggle("all keys with this prefix"),
  "from-key": toggle("all keys greater than or equal to the key, in byte order"),
  "prev-kv": toggle("print the deleted keys and values"),
} as const;

/** Builds the request of `get`. Throws a CommandFailure. */
export function buildRangeRequest(
  args: readonly Uint8Array[],
  flags: FlagValues<typeof getFlags>,
): RangeRequest {
  const range = readKeyRange("get", args, { prefix: flags.prefix, fromKey: flags["from-key"] });
  if (flags["keys-only"] && flags["count-only"]) {
    throw badArguments("`--keys-only` and `--count-only` cannot be set at the same time, choose one");
  }
  const consistency = flags.consistency;
  if (consistency !== "l" && consistency !== "s") {
    throw badFeature(`unknown consistency flag "${consistency}"; use l or s`);
  }
  return RangeRequest.create({
    ...range,
    limit: flags.limit,
    revision: flags.rev,
    ...readSort(flags.order, flags["sort-by"]),
    serializable: consistency === "s",
    keysOnly: flags["keys-only"],
    countOnly: flags["count-only"],
    minModRevision: flags["min-mod-rev"],
    maxModRevision: flags["max-mod-rev"],
    minCreateRevision: flags["min-create-rev"],
    maxCreateRevision: flags["max-create-rev"],
  });
}

const orders: Readonly<Record<string, SortOrder>> = { ASCEND: SortOrder.ASCEND, DESCEND: SortOrder.DESCEND };

const targets: Readonly<Record<string, SortTarget>> = {
  KEY: SortTarget.KEY,
  VERSION: SortTarget.VERSION,
  CREATE: SortTarget.CREATE,
  MODIFY: SortTarget.MOD,
  VALUE: SortTarget.VALUE,
};

/**
 * A target without an order is sorted ascending. Ascending key order is the natural order of results, so no sort is
 * requested for it: a sort would keep the server from stopping at the limit.
 */
function readSort(
  order: string,
  target: string,
): { readonly sortOrder: SortOrder; readonly sortTarget: SortTarget } {
  const sortOrder = order === "" ? SortOrder.NONE : orders[order.toUpperCase()];
  if (sortOrder === undefined) throw badFeature(`bad sort order ${order}; use ASCEND or DESCEND`);
  const sortTarget = target === "" ? SortTarget.KEY : targets[target.toUpperCase()];
  if (sortTarget === undefined) {
    throw badFeature(`bad sort target ${target}; use CREATE, KEY, MODIFY, VALUE or VERSION`);
  }
  const isByKey = sortTarget === SortTarget.KEY;
  if (isByKey && sortOrder !== SortOrder.DESCEND) return { sortOrder: SortOrder.NONE, sortTarget };
  return { sortOrder: sortOrder === SortOrder.NONE ? SortOrder.ASCEND : sortOrder, sortTarget };
}

/** Builds the request of `put`; a null value has yet to be read from standard input. Throws a CommandFailure. */
export function buildPutRequest(
  args: readonly Uint8Array[],
  flags: FlagValues<typeof putFlags>,
): { readonly request: PutRequest; readonly needsValue: boolean } {
  const [key, value, surplus] = args;
  const ignoreValue = flags["ignore-value"];
  if (key === undefined)
    throw badArguments("put command needs 1 argument and input from stdin or 2 arguments");
  if (ignoreValue && value !== undefined) {
    throw badArguments("put command needs only 1 argument when 'ignore-value' is set");
  }
  if (surplus !== undefined) {
    throw badArguments(
      `put command needs a key and a value; unexpected argument "${textOf(surplus)}": quote a value that contains spaces`,
    );
  }
  const request = PutRequest.create({
    key,
    ...(value === undefined ? {} : { value }),
    lease: parseLeaseId(flags.lease, "lease ID"),
    prevKv: flags["prev-kv"],
    ignoreValue,
    ignoreLease: flags["ignore-lease"],
  });
  return { request, needsValue: value === undefined && !ignoreValue };
}

/** Builds the request of `del`. Throws a CommandFailure. */
export function buildDeleteRequest(
  args: readonly Uint8Array[],
  flags: FlagValues<typeof delFlags>,
): DeleteRangeRequest {
  const range = readKeyRange("del", args, { prefix: flags.prefix, fromKey: flags["from-key"] });
  return DeleteRangeRequest.create({ ...range, prevKv: flags["prev-kv"] });
}

/** Rejects a put that would make an entry of a map vanish. Under an unknown prefix the key may be no map's, so that is only a warning. */
export async function checkMapEntry(
  { key, value, ignoreValue }: PutRequest,
  { io, coordinationPrefix }: CommandContext,
): Promise<void> {
  if (ignoreValue || mapEntryProblem(key, value, null) === "") return;
  const problem = mapEntryProblem(key, value) || mapEntryProblem(key, value, await coordinationPrefix());
  if (problem !== "") throw badArguments(`${Buffer.from(key).toString()}: ${problem}; see quorate map set`);
  io.stderr.write(
    "Warning: the value is not JSON. If this key is an entry of a map, the application does not see it; use quorate map set --prefix\n",
  );
}

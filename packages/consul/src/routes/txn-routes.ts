/**
 * `/v1/txn`: several operations on keys, all or none.
 */

import { bodyFields } from "../http/body-fields.ts";
import { Fields } from "../http/fields.ts";
import type { ConsulRequest } from "../http/request.ts";
import { badRequest, ConsulError, type ConsulResponse, jsonResponse } from "../http/response.ts";
import type { Route } from "../http/routes.ts";
import { checkScope } from "../services/service-definition.ts";
import { describeEntry } from "../store/entry.ts";
import type { KvStore } from "../store/kv-store.ts";
import type { KvOperation } from "../store/kv-trial.ts";
import { type Asking, admitToKeys, valueBytesMax } from "./kv-routes.ts";

const operationsMax = 128;
/** Values are in Base64, and have company. */
const bodyBytesMax = 2 * 1024 * 1024;

/** The route of transactions. */
export function txnRoutes(kv: KvStore, callers: Asking): readonly Route[] {
  return [
    { method: "PUT", path: "/v1/txn", bodyBytesMax, handle: (request) => transact(kv, callers, request) },
  ];
}

async function transact(kv: KvStore, callers: Asking, request: ConsulRequest): Promise<ConsulResponse> {
  const operations = readOperations(request.json(bodyFields.transaction));
  const caller = await admitToKeys(callers, request, "all of its keys below consul/kv/ and consul/kv-meta/");
  const { results, failures } = await kv.transact(
    caller,
    operations,
    request.consistency,
    request.head.account,
  );
  const { isPretty } = request;
  if (failures.length > 0) {
    const errors = failures.map(({ opIndex, what }) => ({ OpIndex: opIndex, What: what }));
    return jsonResponse({ Results: null, Errors: errors }, isPretty, 409);
  }
  const told = results.map(({ entry, withValue }) => ({ KV: describeEntry(entry, withValue) }));
  return jsonResponse({ Results: told, Errors: null }, isPretty);
}

function readOperations(list: unknown): readonly KvOperation[] {
  if (!Array.isArray(list)) throw badRequest("Failed to parse body: it must be a list of operations");
  if (list.length > operationsMax) {
    throw new ConsulError(
      413,
      `Transaction contains too many operations (${list.length} > ${operationsMax})`,
    );
  }
  const operations = list.map((value, at): KvOperation => {
    const fields = new Fields(value, `operation ${at}`).object("KV");
    if (fields === null)
      throw badRequest(
        `Failed to parse body: operation ${at} is not a KV operation, the only kind that Quorate supports`,
      );
    checkScope(fields);
    return {
      verb: fields.text("Verb") ?? "",
      key: fields.text("Key") ?? "",
      value: Buffer.from(fields.text("Value") ?? "", "base64"),
      flags: fields.whole("Flags") ?? 0n,
      index: fields.whole("Index") ?? 0n,
      session: fields.text("Session") ?? "",
    };
  });
  const bytes = operations.reduce((sum, { value }) => sum + value.length, 0);
  if (bytes > valueBytesMax)
    throw new ConsulError(413, `Request body too large, max size: ${valueBytesMax} bytes of values`);
  const nameless = operations.findIndex(({ key, verb }) => key === "" && !verb.endsWith("-tree"));
  if (nameless >= 0) throw badRequest(`Missing key name: operation ${nameless} has none`);
  return operations;
}

/**
 * `/v1/kv`: single keys and prefixes.
 */

import type { CallAccount } from "@quorate/budget";
import { type MemberClock, nextIteration } from "@quorate/member";
import { type Caller, type OutsideRequest, RpcCode, RpcError } from "@quorate/server";
import type { Resource } from "../http/blocking.ts";
import { toJson } from "../http/json.ts";
import type { ConsulRequest, RequestHead } from "../http/request.ts";
import {
  badRequest,
  ConsulError,
  type ConsulResponse,
  emptyResponse,
  jsonResponse,
} from "../http/response.ts";
import type { Route } from "../http/routes.ts";
import { describeEntry, type Entry } from "../store/entry.ts";
import type { KvEntries, KvStore } from "../store/kv-store.ts";
import type { KvOperation } from "../store/kv-trial.ts";

/** The longest value: Consul's default. */
export const valueBytesMax = 512 * 1024;

/** The caller and its permissions. */
export type Asking<Known extends Caller = Caller> = { admit(request: OutsideRequest): Promise<Known> };

/** A request is admitted before its body is read and again by its handler, but must count once against rate limits. */
const admitted = new WeakMap<RequestHead, Promise<Caller>>();

/**
 * Admits a request. `isForRegistry`: it touches no keys, so it is authenticated even without a quorum.
 * @throws RpcError; MemberError
 */
export function admit<Known extends Caller>(
  callers: Asking<Known>,
  { head, path, credentials }: ConsulRequest,
  isForRegistry = false,
): Promise<Known> {
  const what = `${head.method} ${path}`;
  const caller = admitted.getOrInsertComputed(head, () =>
    callers.admit({
      what,
      credentials,
      peer: head.peer,
      isTrusted: head.isTrusted === true,
      isForRegistry,
      account: head.account,
    }),
  );
  return caller as Promise<Known>;
}

/** The same for key-value requests. A denial names the keys for which a permission is missing. */
export async function admitToKeys(callers: Asking, request: ConsulRequest, keys: string): Promise<Caller> {
  const caller = await admit(callers, request);
  return {
    user: caller.user,
    ask: async (question) => {
      try {
        return await caller.ask(question);
      } catch (error) {
        if (!(error instanceof RpcError && error.code === RpcCode.permissionDenied)) throw error;
        throw new ConsulError(
          403,
          `Permission denied: user ${caller.user} has no role with a permission for ${keys}`,
        );
      }
    },
  };
}

/** The store keys that writing a key requires. */
const keysOf = (key: string): string =>
  `consul/kv/${key} and consul/kv-meta/${key}, or for locks for consul/session`;

/** Values that are converted to JSON in one event-loop iteration: a few milliseconds. */
const partBytesMax = 1024 * 1024;

/** A list of entries as JSON. A long one is converted in steps. */
async function entriesResponse(
  entries: readonly Entry[],
  isPretty: boolean,
  clock: MemberClock,
): Promise<ConsulResponse> {
  const [open, comma, close] = isPretty ? ["[\n", ",\n", "\n]\n"] : ["[", ",", "]"];
  const parts: Buffer[] = [];
  for (let from = 0, to = 0; from < entries.length; from = to) {
    if (from > 0) await nextIteration(clock);
    for (let bytes = 0; to < entries.length && bytes < partBytesMax; to++)
      bytes += 512 + (entries[to] as Entry).value.length;
    const text = toJson(
      entries.slice(from, to).map((entry) => describeEntry(entry)),
      isPretty,
    );
    parts.push(Buffer.from(`${from === 0 ? open : comma}${text.slice(open.length, -close.length)}`));
  }
  return { ...jsonResponse([], isPretty), body: Buffer.concat([...parts, Buffer.from(close)]) };
}

/** The routes of keys. */
export function kvRoutes(kv: KvStore, callers: Asking): readonly Route[] {
  return [
    { method: "GET", path: "/v1/kv/:key", handle: (request) => read(kv, callers, request) },
    {
      method: "PUT",
      path: "/v1/kv/:key",
      bodyBytesMax: valueBytesMax,
      handle: async (request) => write(kv, callers, request, putOperation(request)),
    },
    {
      method: "DELETE",
      path: "/v1/kv/:key",
      handle: async (request) => write(kv, callers, request, deleteOperation(request)),
    },
  ];
}

async function read(kv: KvStore, callers: Asking, request: ConsulRequest): Promise<Resource> {
  const { name, isPretty } = request;
  const isList = request.has("recurse") || request.has("keys");
  if (!isList && name === "") throw badRequest("Missing key name");
  const caller = await admitToKeys(callers, request, `consul/kv/${name}`);
  await kv.settle(request.consistency);
  const separator = request.text("separator") ?? request.text("seperator") ?? "";
  const way = request.has("keys")
    ? "keys"
    : request.has("recurse")
      ? "recurse"
      : request.has("raw")
        ? "raw"
        : "entry";
  const look = (account?: CallAccount): Promise<KvEntries> =>
    isList ? kv.entries(caller, name, way !== "keys", account) : kv.entry(caller, name);
  const answer = ({ entries }: KvEntries): ConsulResponse | Promise<ConsulResponse> => {
    if (entries.length === 0 && !(way === "keys" && name === "")) return emptyResponse(404);
    if (way === "keys") return jsonResponse(namesOf(entries, name, separator), isPretty);
    if (way === "raw") return rawAnswer(entries[0] as Entry);
    return entriesResponse(entries, isPretty, kv.clock);
  };
  return {
    shape: JSON.stringify(["kv", way, name, separator, isPretty, caller.user]),
    version: () => kv.version,
    look: async (account) => {
      const found = await look(account);
      return { index: found.index, newest: found.newest, answer: () => answer(found) };
    },
    watch: (wake) => kv.watch(name, isList, wake),
  };
}

/** The distinct names, each truncated after the next separator. */
function namesOf(entries: readonly Entry[], prefix: string, separator: string): readonly string[] {
  const keys = entries.map(({ key }) => {
    const end = separator === "" ? -1 : key.indexOf(separator, prefix.length);
    return end < 0 ? key : key.slice(0, end + separator.length);
  });
  return [...new Set(keys)];
}

/** The raw value. Browsers must not interpret it as a page or script, whatever it contains. */
function rawAnswer({ value }: Entry): ConsulResponse {
  const headers = {
    "Content-Type": "text/plain",
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "sandbox",
  };
  return { status: 200, headers, body: value };
}

async function write(
  kv: KvStore,
  callers: Asking,
  request: ConsulRequest,
  operation: KvOperation,
): Promise<ConsulResponse> {
  const caller = await admitToKeys(callers, request, keysOf(request.name));
  const { failures } = await kv.transact(caller, [operation]);
  const [failure] = failures;
  if (failure?.isConflict === false) throw new ConsulError(500, failure.what);
  return jsonResponse(failure === undefined, request.isPretty);
}

function putOperation(request: ConsulRequest): KvOperation {
  const { name: key, body: value } = request;
  if (key === "") throw badRequest("Missing key name");
  const way = onlyOne(request, ["cas", "acquire", "release"]);
  const verb = { cas: "cas", acquire: "lock", release: "unlock" }[way ?? ""] ?? "set";
  return {
    verb,
    key,
    value,
    flags: request.whole("flags") ?? 0n,
    index: request.whole("cas") ?? 0n,
    session: request.text("acquire") ?? request.text("release") ?? "",
  };
}

function deleteOperation(request: ConsulRequest): KvOperation {
  const way = onlyOne(request, ["recurse", "cas"]);
  if (request.name === "" && way !== "recurse") throw badRequest("Missing key name");
  return {
    verb: { cas: "delete-cas", recurse: "delete-tree" }[way ?? ""] ?? "delete",
    key: request.name,
    value: new Uint8Array(),
    flags: 0n,
    index: request.whole("cas") ?? 0n,
    session: "",
  };
}

/** Returns the one parameter that is present; null if none is. @throws ConsulError 400 if there are two */
function onlyOne(request: ConsulRequest, parameters: readonly string[]): string | null {
  const given = parameters.filter((parameter) => request.has(parameter));
  if (given.length > 1) throw badRequest(`Conflicting flags: ${given.join(", ")}`);
  return given[0] ?? null;
}

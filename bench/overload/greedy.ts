/**
 * The greedy client of the overload benchmark. It runs in a process of its own, so that it does not delay the light client.
 */

import { readdirSync } from "node:fs";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { setPriority } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import {
  decode,
  encode,
  kvService,
  type Method,
  maintenanceService,
  PutRequest,
  RangeRequest,
  type RequestOp,
  SortOrder,
  SortTarget,
  WatchCreateRequest,
  watchService,
} from "@quorate/etcd-api";
import { frameOf } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { serveCalls } from "../remote-process.ts";

const { range, put, txn, compact } = kvService.methods;
const { watch } = watchService.methods;
/** The deadline of every call, and how long a response is left unread. */
const patienceMs = 5000;
/** The open calls of one load. More would only queue in the generator, and make it occupy a core. */
const openCallsMax = 5000;

let url = "";
const sessions = new Map<string, ClientHttp2Session>();
let compactedRevision = 1;

/** Opens a call on the named connection. */
function open<Request extends object>(
  name: string,
  method: Method<Request>,
  ...requests: Partial<Request>[]
) {
  let session = sessions.get(name);
  if (session === undefined || session.destroyed || session.closed) {
    const settings = { initialWindowSize: 1 << 20 };
    const opened = connect(url, { maxSessionMemory: 4000, peerMaxConcurrentStreams: 10_000, settings });
    session = opened.on("error", () => undefined).on("connect", () => opened.setLocalWindowSize(1 << 24));
    sessions.set(name, session);
  }
  const headers = { "content-type": "application/grpc", te: "trailers", "grpc-timeout": `${patienceMs}m` };
  const stream = session.request({ ":method": "POST", ":path": method.path, ...headers });
  stream.write(
    Buffer.concat(requests.map((one) => frameOf(encode(method.request, method.request.create(one))))),
  );
  if (!method.clientStreams) stream.end();
  return stream.on("error", () => undefined);
}

/** Reads a call to its end. Resolves with its first 16 KiB or more if it succeeded, and otherwise with null. */
function finish(stream: ClientHttp2Stream): Promise<Buffer | null> {
  let first: Buffer | null = null;
  const keep = (bytes: Buffer): void => {
    if (first === null) first = bytes;
    else if (first.length < 16_384) first = Buffer.concat([first, bytes]);
  };
  let isOk = false;
  stream
    .on("data", keep)
    .on("trailers", (all: Record<string, string>) => (isOk = all["grpc-status"] === "0"));
  return new Promise((resolve) => stream.on("close", () => resolve(isOk ? first : null)));
}

async function leaveUnread(stream: ClientHttp2Stream): Promise<true> {
  await sleep(patienceMs);
  stream.destroy();
  return true;
}

const prefix = (key: string) => ({ key: Buffer.from(`${key}/`), rangeEnd: Buffer.from(`${key}0`) });
const putOp = (key: string, bytes: number): RequestOp => ({
  request: {
    case: "requestPut",
    value: PutRequest.create({ key: Buffer.from(key), value: Buffer.alloc(bytes, 1) }),
  },
});
const rangeOp = (fields: Partial<RangeRequest>): RequestOp => ({
  request: { case: "requestRange", value: RangeRequest.create(fields) },
});
const watchFrom = (fields: Partial<WatchCreateRequest>) => ({
  requestUnion: {
    case: "createRequest",
    value: WatchCreateRequest.create({ ...fields, startRevision: compactedRevision + 1 }),
  } as const,
});
const newest = { limit: 1, sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.MOD };

/** One transaction of 100 puts. The history is compacted after every 10,000 puts. */
async function overwrite(number: number): Promise<Buffer | null> {
  const success = Array.from({ length: 100 }, (_, at) =>
    putOp(`key/${(number * 7919 + at * 197) % 20_000}`, 256),
  );
  const response = await finish(open("overwrites", txn, { success }));
  if (response === null || number % 100 !== 99) return response;
  const { header } = decode(txn.response, response.subarray(5));
  compactedRevision = Math.max(compactedRevision, header?.revision ?? 0);
  return finish(open("overwrites", compact, { revision: compactedRevision }));
}

/** Each load has a number of callers, and one call, which resolves with null if it failed. */
const loads = {
  "transactions that put and list": [
    150,
    () => finish(open("lists", txn, { success: [putOp("seen", 1), rangeOp(prefix("doc"))] })),
  ],
  "slow transactions": [
    100,
    () =>
      finish(open("slow", txn, { success: [putOp("seen", 1), rangeOp({ ...prefix("job"), ...newest })] })),
  ],
  "sorted keys-only reads": [
    200,
    () => finish(open("sorted", range, { ...prefix("doc"), ...newest, keysOnly: true, serializable: true })),
  ],
  "1,000 resumed watches": [
    1,
    async () => {
      const stream = open(
        "resumed",
        watch,
        ...Array.from({ length: 1000 }, (_, at) => watchFrom({ key: Buffer.from(`quiet/${at}`) })),
      );
      const caughtUp = new Promise<true | null>((resolve) =>
        stream
          .on("data", (bytes: Buffer) => bytes.includes("quiet/999") && resolve(true))
          .on("close", () => resolve(null)),
      );
      await finish(open("resumed", put, { key: Buffer.from("quiet/999") }));
      return caughtUp.finally(() => stream.destroy());
    },
  ],
  "unread lists": [300, (number) => leaveUnread(open(`unread ${number % 8}`, range, prefix("doc")))],
  "unread watches": [600, () => leaveUnread(open("unread watches", watch, watchFrom(prefix("doc"))))],
  "descending lists": [
    300,
    () =>
      finish(
        open("descending", range, { ...prefix("doc"), sortOrder: SortOrder.DESCEND, serializable: true }),
      ),
  ],
  "overwrites beside a slow backup": [
    32,
    (number) => {
      if (number % 500 === 0) void leaveUnread(open("backup", maintenanceService.methods.snapshot, {}));
      return overwrite(number);
    },
  ],
  "steady overwrites": [32, overwrite],
} satisfies Record<string, readonly [number, (number: number) => Promise<unknown>]>;

export type LoadName = keyof typeof loads;
/** Calls per second that were started, and that succeeded. */
export type Rates = { readonly offered: number; readonly completed: number };

/** Runs a load with its callers or, given a rate, starts calls at that rate whatever becomes of them. */
async function run(name: LoadName, seconds: number, perSecond: number | null): Promise<Rates> {
  const [callers, call] = loads[name];
  const beganMs = performance.now();
  const elapsed = (): number => (performance.now() - beganMs) / 1000;
  let started = 0;
  let ended = 0;
  let completed = 0;
  const callOnce = async (): Promise<void> => {
    if ((await call(started++)) === null) await sleep(10);
    else if (elapsed() < seconds) completed++;
    ended++;
  };
  const repeat = async (): Promise<void> => {
    while (elapsed() < seconds) await callOnce();
  };
  if (perSecond === null) for (let at = 0; at < callers; at++) void repeat();
  for (; elapsed() < seconds; await sleep(10))
    while (started < Math.min((perSecond ?? 0) * Math.min(seconds, elapsed()), ended + openCallsMax))
      void callOnce();
  return { offered: started / seconds, completed: completed / seconds };
}

/** Writes 20 MB of documents, and 30,000 small keys. */
async function fill(target: string): Promise<void> {
  url = target;
  const write = async (success: RequestOp[]): Promise<void> => {
    if ((await finish(open("fill", txn, { success }))) === null)
      throw new Error("a write failed before the load began");
  };
  for (let from = 0; from < 200; from += 10)
    await write(Array.from({ length: 10 }, (_, at) => putOp(`doc/${from + at}`, 100_000)));
  for (let from = 0; from < 30_000; from += 1000)
    await Promise.all(
      Array.from({ length: 10 }, (_, part) =>
        write(
          Array.from({ length: 100 }, (_unused, at) =>
            putOp(`job/${((from + part * 100 + at) * 7919) % 30_000}`, 256),
          ),
        ),
      ),
    );
}

const functions = { fill, run, names: () => Object.keys(loads) as LoadName[] };
export type Greedy = typeof functions;
// A real client has its own machine. Here it gets the CPU time that the members leave.
for (const thread of readdirSync("/proc/self/task")) setPriority(Number(thread), 10);
serveCalls(functions);

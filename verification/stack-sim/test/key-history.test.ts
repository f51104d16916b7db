import assert from "node:assert/strict";
import { test } from "node:test";
import { KeyValue, type WatchBatch, type WatchEvent } from "@quorate/client";
import { bytesOf } from "@quorate/sim";
import { putRequest, rangeRequest } from "@quorate/store";
import { type Call, CallCheck } from "../src/workloads/keys/call-check.ts";
import { History } from "../src/workloads/keys/history.ts";
import { checkWatch } from "../src/workloads/keys/watch-check.ts";

const key = bytesOf("k");

/** The key is created at revision 2, and the same value is put again at revision 3. */
function event(modRevision: number): WatchEvent {
  const fields = {
    key,
    value: bytesOf("v"),
    createRevision: 2,
    modRevision,
    version: modRevision - 1,
    lease: 0n,
  };
  return { type: "put", keyValue: new KeyValue(fields), previous: null, isCreation: modRevision === 2 };
}

const history = new History();
history.restart([], 1, 1);
history.append([event(2), event(3)]);

function put(result: number | "refused" | "unknown", value = "v"): Call {
  return {
    ...{ request: putRequest({ key, value: bytesOf(value) }), isLinearizable: true, floor: 1, ceiling: 3 },
    result:
      typeof result === "string"
        ? { kind: result }
        : { kind: "ok", response: { kind: "put", revision: result, prevKv: null } },
  };
}

function read(floor: number, revision: number, seen: number): Call {
  const response = { kind: "range", revision, kvs: [event(seen).keyValue], more: false, count: 1 } as const;
  return { ...put(2), request: rangeRequest({ key }), floor, result: { kind: "ok", response } };
}

test("a check of calls that exceeds its work budget reports unknown", () => {
  assert.equal(new CallCheck(history, [], 0).check([put(2), put(3), read(3, 3, 3)]), "unknown");
});

test("key-value responses are checked against the history of their key prefix", () => {
  const verdict = (...calls: Call[]) => new CallCheck(history, []).check(calls)?.[0] ?? "pass";
  assert.equal(verdict(put(2), put("unknown"), put("refused"), read(2, 2, 2)), "pass");
  assert.equal(verdict(put(2), put(3, "lost")), "XK1");
  assert.equal(verdict(put(2), put("refused")), "XK2");
  assert.equal(verdict(put(3)), "XK3");
  assert.equal(verdict(put("unknown")), "XK3");
  assert.equal(verdict(put(2), put(3), read(3, 2, 2)), "XK4");
  assert.equal(verdict(put(2), put(3), read(2, 3, 2)), "XK5");
  assert.equal(
    verdict(put(2), put(3), { ...put(2), result: { kind: "rejected", code: "key-not-found" } }),
    "XK5",
  );
});

test("a watch is checked against the history of its prefix", () => {
  const batch = (revision: number, ...events: WatchEvent[]): WatchBatch => {
    return { kind: events.length > 0 ? "events" : "progress", events, revision, fromRevision: 0 };
  };
  const watch = { name: "w", key: "k", rangeEnd: "", withPrevious: false, omitted: [], startRevision: 2 };
  const verdict = (...batches: WatchBatch[]) =>
    checkWatch({ ...watch, batches }, history, () => undefined)?.[0] ?? "pass";
  assert.equal(verdict(batch(2, event(2)), batch(2), batch(3, event(3))), "pass");
  assert.equal(verdict(batch(3, event(3))), "XW1");
  assert.equal(verdict(batch(2, event(2)), batch(3)), "XW1");
  assert.equal(verdict(batch(2, event(2)), batch(2, event(2))), "XW2");
  assert.equal(verdict(batch(3, event(2), { ...event(3), previous: event(2).keyValue })), "XW3");
});

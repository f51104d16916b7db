/** Short requests that cause much work: they neither hold the event loop nor exhaust the heap. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  CompareResult,
  CompareTarget,
  compare,
  deleteRangeRequest,
  putRequest,
  rangeRequest,
  SortOrder,
  txnRequest,
} from "@quorate/store";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import { ToyKeys } from "./toy-keys.ts";

const options = { timeout: 60_000 };
const everything = { key: bytesOf("k"), rangeEnd: bytesOf("l") };
const mark = putRequest({ key: bytesOf("mark"), value: bytesOf("written") });

function times<Item>(length: number, make: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => make(at));
}

test("a transaction that repeats a range too often is applied, without its response", options, async () => {
  const all = await StoreCluster.started({ names: ["a"], keepsEvents: false });
  const storeMember = await all.leader();
  await all.run(storeMember.execute(putRequest({ key: bytesOf("k"), value: new Uint8Array(1024 * 1024) })));
  const ranges = txnRequest({ success: times(64, () => rangeRequest(everything)) });
  assert.ok((await all.run(storeMember.execute(txnRequest({ success: [ranges] })))).ok);
  const before = storeMember.store.figures().ranges;
  const outcome = await all.run(
    storeMember.execute(txnRequest({ success: [...times(8, () => ranges), mark] })),
  );
  assert.equal(outcome.ok ? "ok" : outcome.code, "response-too-large");
  assert.equal(storeMember.store.figures().ranges - before, 257);
  assert.equal(await all.get(storeMember, "mark"), "written");
});

test("many encrypted values are decrypted over several event-loop iterations", options, async () => {
  const keys = new ToyKeys("k1");
  const encryptionOf = { a: { keys, prefixes: [bytesOf("k")] } };
  const all = await StoreCluster.started({ names: ["a"], keepsEvents: false, encryptionOf });
  const storeMember = await all.leader();
  const value = bytesOf("v");
  for (let from = 0; from < 5000; from += 100) {
    const success = times(100, (at) => putRequest({ key: bytesOf(`k${from + at}`), value }));
    await all.run(storeMember.execute(txnRequest({ success })));
  }
  let [inTurn, most] = [0, 0];
  const open = keys.open.bind(keys);
  keys.open = (...given) => {
    if (inTurn++ === 0) all.cluster.clock.setTimer(() => (inTurn = 0), 0);
    most = Math.max(most, inTurn);
    return open(...given);
  };
  const isSame = compare({ ...everything, target: CompareTarget.value, result: CompareResult.equal, value });
  const few = { ...isSame, key: bytesOf("k10"), rangeEnd: bytesOf("k15") };
  for (const conditions of [[isSame], times(10, () => few)]) {
    const outcome = await all.run(storeMember.execute(txnRequest({ compare: conditions, success: [mark] })));
    assert.ok(outcome.ok && outcome.response.kind === "txn" && outcome.response.succeeded);
  }
  const descending = rangeRequest({ ...everything, sortOrder: SortOrder.descend });
  const read = await all.run(storeMember.range(descending, "serializable"));
  assert.deepEqual(read.ok && read.response.kvs.at(-1)?.value, value);
  const deleted = await all.run(storeMember.execute(deleteRangeRequest({ ...everything, prevKv: true })));
  assert.ok(deleted.ok && deleted.response.kind === "delete-range");
  assert.deepEqual(deleted.response.prevKvs.at(-1)?.value, value);
  assert.ok(most <= 2000, `${most} values in one turn`);
  assert.equal(storeMember.store.figures().openReads, 0);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { onAbort } from "../src/abort.ts";
import { ShortLivedMap } from "../src/short-lived.ts";

test("ShortLivedMap: keeps its entries and their order through many deletions", () => {
  const map = new ShortLivedMap<number, string>();
  for (let key = 0; key < 3000; key++) {
    map.set(key, `v${key}`);
    if (key % 1000 !== 0) assert.deepEqual([map.delete(key), map.delete(key)], [true, false]);
  }
  assert.deepEqual(map.values(), ["v0", "v1000", "v2000"]);
});

test("onAbort: does not call a listener that an earlier one has canceled", () => {
  const controller = new AbortController();
  const called: string[] = [];
  onAbort(controller.signal, () => cancel());
  const cancel = onAbort(controller.signal, () => called.push("canceled"));
  onAbort(controller.signal, () => called.push("last"));
  controller.abort();
  assert.deepEqual(called, ["last"]);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreError } from "../src/index.ts";

test("a store error is printed with the name of its class", () => {
  assert.equal(String(new StoreError("io", "the disk is full")), "StoreError: the disk is full");
});

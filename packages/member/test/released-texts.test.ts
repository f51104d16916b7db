/** Released members compare these texts. If a test here fails, restore the wording. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as texts from "../src/released-texts.ts";

test("released texts: a new member's rejection keeps its wording", () => {
  assert.equal(texts.uninformedText, "a new member has not received the member list yet");
});

test("released texts: the rejection of a running member's name keeps its wording", () => {
  assert.equal(
    texts.namesakeText(["a:1", "b:2"], "m1"),
    "the member at a:1, b:2 is running under the name m1; give each its own",
  );
});

test("released texts: the other cluster's ID is read from the transport's rejection", () => {
  assert.equal(texts.parseOtherCluster("cluster 1f is not c0ffee"), "c0ffee");
  assert.equal(texts.parseOtherCluster("member 1f is not known"), undefined);
});

test("released texts: a rescue is recognized by its requester", () => {
  assert.equal(texts.rescueRequester("m1"), "rescue by m1");
  assert.equal(texts.isRescueRequester("rescue by m1"), true);
  assert.equal(texts.isRescueRequester("autopilot: rescue by m1"), false);
});

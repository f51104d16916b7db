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
  assert.equal(texts.otherClusterOf({ cause: "wrongCluster", text: "cluster 1f is not c0ffee" }), "c0ffee");
  assert.equal(texts.otherClusterOf({ cause: "identity", text: "member 1f is not known" }), undefined);
});

test("codes: the other cluster's ID is read from the code, whatever the text", () => {
  assert.equal(texts.otherClusterOf({ cause: "wrongCluster", text: "reworded", code: "c0ffee" }), "c0ffee");
  assert.equal(texts.otherClusterOf({ cause: "notNow", text: "reworded", code: "no-quorum" }), undefined);
});

test("codes: a new member's rejection is recognized by its code, or by the released text without one", () => {
  const cause = "identity";
  assert.equal(texts.isUninformed({ cause, text: "reworded", code: "undecided" }), true);
  assert.equal(
    texts.isUninformed({ cause, text: "a new member has not received the member list yet" }),
    true,
  );
  assert.equal(texts.isUninformed({ cause, text: "member 2 is not known to be at b:1" }), false);
});

test("codes: the member with a node's name is found by the code, or by the released text without one", () => {
  const status = (id: number, name?: string) =>
    ({
      stage: "member",
      ...{ node: { id, addresses: [`h${id}:1`] }, name },
      ...{ founding: null, isRemoved: false, contacts: [] },
    }) as const;
  const [current, released] = [
    [status(1, "a"), status(2, "b")],
    [status(1), status(2)],
  ] as const;
  const [cause, text] = ["notNow", "the member at h2:1 is running under the name b; give each its own"];
  assert.equal(texts.findNamesake({ cause, text: "reworded", code: "name-exists" }, "b", current), 2);
  assert.equal(texts.findNamesake({ cause, text }, "b", released), 2);
  assert.equal(texts.findNamesake({ cause, text, code: "name-exists" }, "b", released), 2);
  assert.equal(texts.findNamesake({ cause, text: "reworded", code: "no-quorum" }, "b", current), undefined);
});

test("released texts: a stopping member's rejections of a probe keep their wording", () => {
  assert.deepEqual(texts.stoppingTexts, {
    clients: "this member is stopping when the work of its clients has ended",
    own: "this member is stopping when its work has ended",
    none: "this member is stopping",
  });
});

/** Which nodes count as one deployment. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Deployment, hasLabel, labelOf } from "../src/deployment.ts";

function node(authorities: readonly string[], peer: string, token = "token"): Deployment {
  return { secret: "", token, authorities: () => authorities, peers: [peer] };
}

for (const [title, other, isSame] of [
  ["another CA and other peers", node(["new"], "staging"), false],
  ["no TLS and other peers", node([], "staging"), false],
  ["another token", node(["old"], "app", "staging"), false],
  ["a replaced CA", node(["new"], "app"), true],
  ["TLS turned off", node([], "app"), true],
  ["a second CA and other peers", node(["new", "old"], "moved"), true],
] as const)
  test(`deployment: a node with ${title} belongs to ${isSame ? "the same" : "another"} one`, () => {
    const owner = node(["old"], "app");
    assert.deepEqual([hasLabel(other, labelOf(owner)), hasLabel(owner, labelOf(other))], [isSame, isSame]);
  });

test("deployment: insecure beside a secret shares an archive with the deploys before and after it", () => {
  const plain = node([], "app");
  const secured = { ...plain, secret: "0a".repeat(32) };
  const both = { ...secured, insecure: true };
  for (const other of [plain, secured])
    assert.deepEqual([hasLabel(both, labelOf(other)), hasLabel(other, labelOf(both))], [true, true]);
  assert.deepEqual([hasLabel(plain, labelOf(secured)), hasLabel(secured, labelOf(plain))], [false, false]);
  assert.equal(hasLabel({ ...plain, secret: "1b".repeat(32) }, labelOf(both)), false);
  assert.equal(labelOf(both), `${labelOf(plain)} or:${labelOf(secured)}`);
});

test("deployment: a node with several secrets writes the label of the first, and accepts that of each", () => {
  const [old, next] = ["0a".repeat(32), "1b".repeat(32)];
  const having = (secret: string): Deployment => ({ ...node([], "app"), secret });
  const both = having(`${next}\n${old}`);
  assert.equal(labelOf(both), labelOf(having(next)));
  assert.deepEqual(
    [old, next, "2c".repeat(32)].map((secret) => hasLabel(both, labelOf(having(secret)))),
    [true, true, false],
  );
  assert.equal(hasLabel(having(next), labelOf(having(old))), false);
});

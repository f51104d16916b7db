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

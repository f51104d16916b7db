/**
 * Fuzz test of the registry's messages between members; its journal has the same records.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import { bare, RegistryCluster } from "@quorate/testkit/fixtures/registry-cluster";
import { type Registration, RegistryFormatError } from "../src/index.ts";
import { readQuestion } from "../src/peers/messages.ts";

fuzz("registry-messages", { cases: 750, rejections: [RegistryFormatError] }, () => {
  const node = new RegistryCluster(1).node(1);
  const check: Registration["checks"][number] = {
    ...{ id: "c", name: "c", notes: "", probe: { kind: "none" }, status: "passing", output: "" },
    ...{ intervalMs: 1000, timeoutMs: 1000, removeAfterMs: null },
    ...{ successBeforePassing: 0, failuresBeforeWarning: 0, failuresBeforeCritical: 0 },
  };
  node.register({ ...bare("web-1"), tags: ["v1"], checks: [check] });
  const records = [...node.directory.instances("default", "web")];
  if (records.length === 0) throw new Error("the instance was not registered");
  const key = "default/web-1";
  const questions = [
    { kind: "push", records, unreached: [2], wereMissed: false },
    { kind: "compare", sums: [1, 2], only: [1], from: 0, to: 2 },
    { kind: "beats", beats: [{ key, fence: 1, check: "c", status: "passing", output: "" }], timeoutUs: 1 },
    { kind: "order", key, order: { maintenance: "disks", isDraining: true }, timeoutUs: 1 },
    { kind: "told", key, service: "web", waitMs: 100 },
  ];
  return (mutator) => {
    const question = mutator.oneIn(2) ? questions[0] : mutator.pick(questions);
    readQuestion(mutator.sometimes(4, Buffer.from(mutator.json(question))));
  };
});

test("a deeply nested value in the place of a number is rejected", () => {
  const text = `{"kind":"hears","member":${"[".repeat(50_000)}${"]".repeat(50_000)}}`;
  assert.throws(() => readQuestion(Buffer.from(text)), {
    name: "RegistryFormatError",
    message: /member is a list/,
  });
});

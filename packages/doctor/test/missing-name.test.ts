/** A member that works although its host name does not resolve. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { mergeFindings } from "../src/live/recent-logs.ts";
import { cluster, examineLogs, found, type QuorateLine } from "./written-logs.ts";

const unresolved = (atSeconds: number, peer = "c"): QuorateLine => [
  atSeconds,
  1,
  `the host name of ${peer} does not resolve`,
  { level: "warn", event: "peer-name-unresolved", peer, error: `getaddrinfo ENOTFOUND ${peer}.test` },
];

test("the missing name of a connected member is a warning", () => {
  const diagnosis = examineLogs(cluster({ a: [unresolved(31)], b: [unresolved(31)] }));
  assert.deepEqual(found(diagnosis), ["warning unresolved-name: c"]);
  assert.equal(diagnosis.findings[0]?.remedy[0], "getent hosts c.test   # on a");
});

test("a missing name does not hide a partition of that member", () => {
  const lost = (peer: string): QuorateLine => [35, 1, "peer-silent", { peer, silentMs: 900 }];
  const back = (peer: string): QuorateLine => [55, 1, "peer-active", { peer }];
  const peer = [unresolved(31), lost("c"), back("c"), unresolved(85)];
  const logs = cluster({ a: peer, b: peer, c: [lost("a"), lost("b"), back("a"), back("b")] });
  assert.deepEqual(found(examineLogs(logs)).toSorted(), ["warning cut-off: c", "warning unresolved-name: c"]);

  const current = examineLogs(logs).findings.filter(({ rule }) => rule === "cut-off");
  const logged = examineLogs(cluster({ a: [unresolved(31)] })).findings;
  assert.deepEqual(
    mergeFindings(current, logged, logged[0]?.toMs ?? 0).map(({ rule }) => rule),
    ["cut-off", "unresolved-name"],
  );
});

test("a member that resolves none of its peers is at fault itself", () => {
  const logs = cluster({ a: [unresolved(31, "b"), unresolved(31, "c")] });
  assert.deepEqual(found(examineLogs(logs)), ["warning unresolved-name: a"]);
});

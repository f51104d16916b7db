/**
 * Headlines that read as sentences, advice that names an endpoint, and lines with the caller before the level.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { blankReading, examine, type Reading, readMetrics } from "../src/index.ts";
import { parseLine } from "../src/lines/line.ts";
import { unwrap } from "../src/lines/unwrap.ts";
import { addressAdvice } from "../src/live/addressed-advice.ts";
import type { Cluster } from "../src/live/cluster.ts";

function reading(name: string, metrics = ""): Reading {
  const status = { id: name, leader: "a", term: 2, index: 9, dbBytes: 1, version: "3.7.4", errors: [] };
  return {
    ...blankReading,
    name,
    endpoint: `${name}:2379`,
    status,
    readMs: 1,
    metrics: readMetrics(metrics),
  };
}

const dead = (name: string): Reading => ({
  ...blankReading,
  name,
  endpoint: `${name}:2379`,
  error: "refused",
});
const stalled = "quorate_event_loop_stall_seconds 2\n";

test("the verdict counts further findings apart from the first one's title", () => {
  const { verdict } = examine([reading("a", stalled), reading("b"), dead("c")], 3, 0);
  assert.equal(verdict, "c does not respond (and 1 more problem)");
});

test("advice goes to a member that responds, and a profile to the member that stalled", () => {
  const [down, stall] = examine([dead("c"), reading("a"), reading("b", stalled)], 3, 0).findings;
  assert.ok(down?.remedy.includes("quorate endpoint status --cluster --endpoints a:2379"));
  assert.ok(down?.remedy.includes("quorate doctor --logs FILE…   # the log of c"));
  assert.match(stall?.remedy.join("\n") ?? "", /--enable-pprof[^]*quorate profile cpu --endpoints b:2379$/m);
});

test("advice never goes to the member at fault while another responds, even if only that one serves reads", () => {
  const responding = [reading("a"), { ...reading("b"), readMs: null }];
  assert.deepEqual(
    addressAdvice({ responding } as unknown as Cluster, ["quorate snapshot save FILE"], ["a"]),
    ["quorate snapshot save FILE --endpoints b:2379"],
  );
});

for (const header of [
  "2026-12-20 10:00:00.250000 [server.go:12] W | etcdserver:",
  "2026-12-20 10:00:00.250 [etcdserver/server.go:12] WARN",
  "2026/12/20 10:00:00.250 [server.go:12] [WARNING] etcdserver:",
  "[2026-12-20 10:00:00.250] [server.go:12] [warn]",
  "2026-12-20T10:00:00.250Z\t[etcdserver/server.go:12]\twarn",
  "2026-12-20 10:00:00.250 [server.go:12] WARN:",
])
  test(`an etcd line is read after the header ${JSON.stringify(header)}`, () => {
    const { content, time } = unwrap(`${header} server is likely overloaded {"took":"1s"}`);
    const line = parseLine(content);
    assert.deepEqual(
      [line?.format, line?.level, line?.message, line?.fields["took"], (line?.time ?? time)?.atMs],
      ["member", "warning", "server is likely overloaded", "1s", Date.UTC(2026, 11, 20, 10, 0, 0, 250)],
    );
  });

test("a replica that a relay cannot reach is not blamed on its host", () => {
  const error = "no connection within 1 s from a to c at 127.0.0.1:7103";
  const [down] = examine(
    [reading("a"), reading("b"), { ...dead("c"), endpoint: "replica://c", error }],
    3,
    0,
  ).findings;
  assert.equal(down?.remedy[0], "check that c is running");
});

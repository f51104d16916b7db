import assert from "node:assert/strict";
import { test } from "node:test";
import { fallenCounters, readScrape } from "../src/workloads/observer/metrics-text.ts";

const valid = `# HELP calls Calls.
# TYPE calls counter
calls{path="a \\"b\\"",code="OK"} 5
# TYPE queue gauge
queue 7
# TYPE wait histogram
wait_bucket{le="1"} 2
wait_bucket{le="+Inf"} 3
wait_sum 2.5
wait_count 3
`;

test("invalid metrics are rejected", () => {
  assert.deepEqual(readScrape(valid).problems, []);
  for (const [from, to, problem] of [
    ["queue 7", "queue NaN", /^malformed/],
    ['\\"b\\"', '"b"', /^malformed/],
    ["queue 7", "queue 7\nqueue 8", /^listed twice/],
    ["queue 7", "other 7", /^no matching TYPE/],
    ["} 5", "} -5", /^negative/],
    ['"1"} 2', '"1"} 4', /^not cumulative/],
    ["wait_count 3", "wait_count 4", /^not cumulative/],
  ] as const)
    assert.match(readScrape(valid.replace(from, to)).problems[0] ?? "", problem);
});

test("a gauge may fall, and a counter may not", () => {
  const fallen = (from: string, to: string) =>
    fallenCounters(readScrape(valid), readScrape(valid.replace(from, to)));
  assert.deepEqual(fallen("queue 7", "queue 1"), []);
  assert.deepEqual(fallen("wait_sum 2.5", "wait_sum 1"), ["wait_sum fell from 2.5 to 1"]);
});

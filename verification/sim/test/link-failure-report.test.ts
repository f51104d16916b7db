/** The link failure report counts every link subset that was run, and is deterministic. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { linkFailureReport } from "../src/study/link-failure-study.ts";

const isShort = process.env["QUORATE_LONG_TESTS"] === undefined && "it runs 64 clusters: npm run test:drills";

test("link failure report: counts the runs", async () => {
  const options = { seeds: [], drawn: 3, hubs: 1 };
  const page = await linkFailureReport(options);
  assert.match(page, /## Five members: 4 of the 1,048,576 sets/);
  const runs = [...page.matchAll(/^\| (?:majority|hub|nothing) \| (\d+) \|/gm)].map(([, count]) =>
    Number(count),
  );
  assert.equal(
    runs.reduce((sum, count) => sum + count, 0),
    4,
  );
  if (isShort === false) assert.equal(await linkFailureReport(options), page);
});

test("link failure report: lists every link subset of three members", { skip: isShort }, async () => {
  const page = await linkFailureReport({ seeds: [1], drawn: 0, hubs: 0 });
  const sets = [...page.matchAll(/^\| (none|`.*?`) \| (?:majority|nothing) \|/gm)].map(([, cut]) => cut);
  assert.equal(new Set(sets).size, 64);
});

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { test } from "node:test";
import { adapters } from "../src/sim/line-coverage/adapters.ts";
import { coverageReport, coverageTable, uncoveredListing } from "../src/sim/line-coverage/coverage-report.ts";
import {
  type Block,
  classifyLines,
  type LineCoverage,
  mergeCoverage,
} from "../src/sim/line-coverage/source-lines.ts";

const code = `import {
  other,
} from "./other.ts";
/**
 * A comment.
 */
const limit = 1;
export function clamp(value) {
  if (value > limit) {
    other();
    // A comment.
    return limit;
  }
  return value;
}
`;

function block(first: string, last: string, count: number): Block {
  return { startOffset: code.indexOf(first), endOffset: code.lastIndexOf(last) + last.length, count };
}

const loading = [block("import", "}\n", 1), block("function", "}", 0)];
const belowLimit = [block("function", "}", 1), block("{\n    other()", "  }", 0)];
const coverageOf = (running: readonly Block[]): LineCoverage =>
  new Map([
    ["store/src/clamp.ts", classifyLines(code, loading, running)],
    ["store/src/backend/lmdb-map.ts", classifyLines(code, [], [])],
  ]);

test("line coverage counts only code, and lists module loading and adapters separately", () => {
  const coverage = coverageOf(belowLimit);
  assert.match(coverageTable(coverage)[2] ?? "", /^store \* +6 +4 +66\.6 % +1 +60\.0 % +6$/);
  assert.deepEqual(uncoveredListing(coverage), ["packages/store/src/clamp.ts: 2 of 6 not executed: 10-12"]);
  assert.match(uncoveredListing(coverageOf([]))[0] ?? "", /5 of 6 not executed: 8-14$/);
});

test("a line is executed if any worker executed it", () => {
  const total = coverageOf(belowLimit);
  mergeCoverage(total, coverageOf([block("function", "}", 1), block("return value", "value;", 0)]));
  assert.deepEqual(uncoveredListing(total), []);
});

test("the report warns if workers exited without reporting their coverage", () => {
  const coverage = coverageOf(belowLimit);
  assert.deepEqual(coverageReport(coverage, 0), coverageTable(coverage));
  assert.match(coverageReport(coverage, 1).at(-1) ?? "", /^line coverage is incomplete: 1 worker process /);
  assert.deepEqual(coverageReport(new Map(), 2), [
    "production lines executed: not counted",
    "line coverage is incomplete: 2 worker processes ended before reporting the executed lines",
  ]);
});

test("the excluded adapters exist", () => {
  for (const path of Object.values(adapters).flat())
    assert.ok(existsSync(new URL(`../../../packages/${path}`, import.meta.url)), path);
});

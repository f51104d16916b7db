import assert from "node:assert/strict";
import { test } from "node:test";
import { judgeHistory } from "../../src/lab/clients/checks.ts";

const write = (key: string, value: number, calledAt: number) =>
  ({
    client: 0,
    input: { kind: "write", key, value },
    output: { kind: "write" },
    calledAt,
    returnedAt: calledAt + 1,
  }) as const;
const read = (key: string, value: number, calledAt: number) =>
  ({
    client: 1,
    input: { kind: "read", key },
    output: { kind: "read", value },
    calledAt,
    returnedAt: calledAt + 1,
  }) as const;

test("a stale read is a violation with an HTML report, and keys are checked independently", () => {
  const { verdict, page } = judgeHistory("run", [write("a", 1, 0), write("a", 2, 2), read("a", 1, 4)]);
  assert.match(verdict.kind === "violation" ? verdict.text : "", /^no linearization explains read → 1 of a$/);
  assert.match(page ?? "", /culprit/);
  assert.deepEqual(judgeHistory("run", [write("a", 1, 0), write("b", 2, 2), read("a", 1, 4)]), {
    verdict: { kind: "pass" },
    page: null,
  });
});

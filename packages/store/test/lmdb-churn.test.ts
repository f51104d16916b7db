import assert from "node:assert/strict";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { churn, churnAndKill } from "@quorate/testkit/fixtures/store/lmdb-churn";

function fileOf(t: TestContext): string {
  const folder = scratch(t);
  return join(folder, "state");
}

test("lmdb: churn of values of all sizes loses nothing across pinned views, defragments and restarts", async (t) => {
  assert.equal(await churn(fileOf(t), 250, () => undefined), 250);
});

test("lmdb: kill -9 during churn leaves the last durable round, or the next, intact", async (t) => {
  const path = fileOf(t);
  let durable = 0;
  for (const rounds of [7, 30, 55]) {
    const found = await churnAndKill(path, durable, rounds);
    assert.ok(found >= durable + rounds);
    durable = found;
  }
});

/** The times that a member derives for the keys of locks and elections. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { RevisionTimes } from "../src/server/revision-times.ts";
import { createdAfterMs } from "../src/view.ts";

test("revision times: stay few, and bound a key's age within a tenth", () => {
  const times = new RevisionTimes();
  const [stepMs, last] = [5_000, 17_280];
  for (let revision = 1; revision <= last; revision++) times.note(revision, revision * stepMs);
  const view = { keys: [], isComplete: true, revisionTimes: times.samples };
  assert.ok(times.samples.length <= 256);
  assert.equal(createdAfterMs(view, 1), null);
  for (let revision = 2; revision <= last; revision += 7) {
    const errorMs = (revision - 1) * stepMs - (createdAfterMs(view, revision) ?? Number.NaN);
    assert.ok(errorMs >= 0 && errorMs <= ((last - revision) * stepMs) / 10, `${revision}: ${errorMs}`);
  }
});

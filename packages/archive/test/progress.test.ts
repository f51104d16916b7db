/** What a member knows to be archived. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Marks } from "../src/writer/marks.ts";
import { Progress } from "../src/writer/progress.ts";
import { scenario } from "./site.ts";

scenario("progress: a late report of an earlier state does not lower what is archived", async (site) => {
  const machine = site.add("a");
  machine.archive = null;
  await machine.start();
  const progress = new Progress(new Marks(site.nowMs), machine.running.storeMember.member.logAccess);
  const latest = { index: 20, revision: 10, atMs: 2000, skipped: [], freeKeys: ["old"] };
  progress.note(latest);
  progress.note({ index: 19, revision: 9, atMs: 1000, skipped: [], freeKeys: [] });
  assert.deepEqual(progress.archived, latest);
  assert.ok(progress.covers({ index: 20, revision: 10 }));
});

test("marks: the lag counts from the last check before the oldest entry that is not archived", () => {
  const marks = new Marks(0);
  const note = (index: number, atMs: number): void =>
    marks.note({ index, revision: index, digest: 0, atMs }, atMs, index);
  note(0, 60_000);
  note(1, 61_000);
  note(2, 62_000);
  const lags = [0, 1, 2].map((index) => {
    marks.noteArchived(index, 62_000);
    return marks.lagMs(62_500);
  });
  assert.deepEqual(lags, [2500, 1500, 0]);
});

test("marks: a long outage thins them, and those that stay cover all times", () => {
  const marks = new Marks(0);
  for (let index = 1; index <= 10_000; index++) {
    marks.note({ index, revision: index, digest: 0, atMs: index }, index, index);
    assert.equal(marks.lagMs(index), index);
  }
  const kept = marks.between(1, 10_000);
  assert.ok(kept.length < 10_000);
  for (const [at, { atMs, fromMs = atMs }] of kept.entries())
    assert.equal(fromMs, (kept[at - 1]?.atMs ?? 0) + 1);
});

test("marks: a member with a slow clock dates no entry before the latest archived one", () => {
  const marks = new Marks(0);
  marks.noteArchived(5, 30_000);
  marks.noteArchived(4, 20_000);
  marks.note({ index: 6, revision: 6, digest: 0, atMs: 10_000 }, 0, 6);
  assert.equal(marks.latest.atMs, 30_000);
});

/** Every member writes the whole history at each change, so its size must not grow with the cluster's. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { emptyConfState } from "@quorate/raft";
import { Roster } from "../src/replica/roster.ts";

function rosterAfterManyChanges(size: number): Roster {
  const ids = Array.from({ length: size }, (_, at) => at + 1);
  const config = { ...emptyConfState, voters: ids.slice(0, 3), learners: ids.slice(3) };
  const members = ids.map((id) => ({ id, addresses: [`10.0.0.${id}:2380`] }));
  const roster = new Roster();
  roster.begin(config, members, { index: 1, term: 1 });
  for (let index = 2; index <= 1100; index++) roster.change(index, 1, config, null);
  return roster;
}

test("roster: 7 members keep 1,000 configurations, and the history of 30 is no larger", () => {
  const [small, large] = [rosterAfterManyChanges(7), rosterAfterManyChanges(30)];
  assert.equal(small.history().length, 1000);
  assert.ok(large.history().length >= 200);
  assert.ok(large.encode().length <= small.encode().length);
});

/** The proof that a data directory is from a member's last run. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { departureIndex, isDepartureProven } from "../src/identity/departure-proof.ts";
import { judgeClaim, nextClaim } from "../src/life-cycle/identity-verdicts.ts";
import { lineageAt } from "../src/peer-discovery/affiliation.ts";
import type { MemberStatusResponse } from "../src/peer-discovery/messages.ts";
import { Roster } from "../src/replica/roster.ts";

const self = { id: 1, name: "m1" };
const config = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const placement = { zone: "", leaderPriority: 0 };
const origin = { member: 2, nonce: 0, serial: 0 };

type Change = "stops" | "returns" | "other";

/** The changes are at the indexes 10, 20 and so on. */
function stateAfter(changes: readonly Change[]) {
  const entry = (id: number) => ({ id, name: `m${id}`, addresses: [`10.0.0.${id}:2380`], placement });
  const roster = new Roster();
  roster.begin(config, config.voters.map(entry), { index: 1, term: 1 });
  const members = {
    stops: [{ ...entry(1), placement: { ...placement, departure: "restart" as const } }],
    returns: [entry(1)],
    other: [],
  };
  for (const [at, change] of changes.entries())
    roster.change(10 * (at + 1), 1, config, { members: members[change], by: "test", atMs: 0, origin });
  return { roster, applied: 10 * changes.length + 5 };
}

function responseOf(id: number, changes: readonly Change[]): MemberStatusResponse {
  const { roster, applied } = stateAfter(changes);
  const departedAt = departureIndex(roster, self.id);
  return {
    ...{ stage: "member", node: { id, addresses: [] }, founding: null, isRemoved: false, contacts: [] },
    lineage: lineageAt(applied, roster),
    requester: { name: self.name, addresses: [], acknowledged: 0, departedAt },
  };
}

const cases: readonly [own: Change[], theirs: Change[], isProven: boolean][] = [
  [["stops"], ["stops"], true],
  [["other", "stops"], ["other"], true],
  [["stops", "other"], ["stops"], true],
  [["stops"], ["stops", "other"], true],
  [["stops"], ["stops", "returns"], false],
  [["stops"], ["stops", "returns", "stops"], false],
  [["stops", "returns"], ["stops", "returns"], false],
  [[], ["stops"], false],
];

for (const [own, theirs, expected] of cases)
  test(`departure proof: data with [${own.join()}] beside peers with [${theirs.join()}]`, () => {
    const responses = [2, 3].map((id) => responseOf(id, theirs));
    assert.equal(isDepartureProven(self, stateAfter(own), responses), expected);
  });

test("departure proof: fails under another name, and while the silent voters are a majority", () => {
  const responses = [2, 3].map((id) => responseOf(id, ["stops"]));
  assert.equal(isDepartureProven({ ...self, name: "clone" }, stateAfter(["stops"]), responses), false);
  assert.equal(isDepartureProven(self, stateAfter(["stops"]), responses.slice(1)), false);
});

test("a process that holds its ID becomes a copy when another holder outranks it", () => {
  const evidence = { isRestoredTwice: false, twins: ["held"], members: 2, remainingMs: 0 } as const;
  assert.deepEqual(
    [true, false].map((isOutranked) => nextClaim("held", judgeClaim({ ...evidence, isOutranked }))),
    ["copy", "held"],
  );
});

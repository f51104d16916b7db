/** The parts of the search, and the scripts in `explored/`, which it has printed for bugs that are fixed. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fingerprint } from "../explore/fingerprint.ts";
import { Member } from "../explore/member.ts";
import { type Facts, findViolation } from "../explore/properties.ts";
import { runScript } from "../explore/script.ts";
import { search } from "../explore/search.ts";
import { StateTable } from "../explore/state-table.ts";
import { emptyConfState, makeEntry, noData } from "../src/index.ts";

const folder = join(import.meta.dirname, "explored");
const settings = { preVote: false, hasSmallAppends: false, hasOneFaulty: false };

for (const name of readdirSync(folder))
  test(`explored: ${name} violates no property`, () => {
    assert.equal(runScript(readFileSync(join(folder, name), "utf8")).violation, null);
  });

test("a script names the steps that cannot happen, and needs a start", () => {
  const arrival = "2 receive MsgVote to=2 from=1 term=2 logTerm=1 index=1 commit=1 rejectHint=1";
  assert.deepEqual(runScript(`start\n1 campaign\n${arrival}`).impossible, [arrival]);
  assert.deepEqual(runScript(`start\n1 campaign\n1 sync # the requests leave\n${arrival}`).impossible, []);
  assert.throws(() => runScript("start hasleader"), /begins with "start" and any of hasLeader, /);
});

test("a search ends, and a further input adds states", () => {
  const [none, one, two] = [{}, { campaign: 1 }, { campaign: 1, crash: 1 }].map((limits) =>
    search({ ...settings, hasLeader: false, losesOldMessages: false, limits }),
  );
  assert.deepEqual([none?.states, one?.failure, two?.failure], [1, null, null]);
  assert.ok(one !== undefined && two !== undefined && one.states > 100 && two.states > 3 * one.states);
});

test("members have the same fingerprint only while their states are equal", () => {
  const [one, other] = [new Member(1, settings), new Member(1, settings)];
  one.perform({ kind: "campaign" });
  assert.notEqual(fingerprint(one), fingerprint(other));
  other.perform({ kind: "campaign" });
  assert.equal(fingerprint(one), fingerprint(other));
  assert.notEqual(fingerprint([[1], 2]), fingerprint([1, [2]]));
});

test("the table of states keeps each row and its parent as it grows", () => {
  const table = new StateTable(2);
  const numbers = Array.from({ length: 10_000 }, (_, at) => at);
  const rowOf = (at: number) => Int32Array.of(at % 100, Math.floor(at / 100));
  assert.ok(numbers.every((at) => table.add(rowOf(at), at >> 1)));
  assert.ok(!numbers.some((at) => table.add(rowOf(at), 0)));
  assert.deepEqual([table.size, table.row(9876), table.parent(9876)], [10_000, rowOf(9876), 4938]);
});

const logOf = (...terms: number[]) => ({
  start: { index: 1, term: 1 },
  entries: terms.map((term, at) => makeEntry(0, term, at + 2, noData)),
});
const commits = [
  { entry: makeEntry(0, 2, 2, noData), term: 2, config: { ...emptyConfState, voters: [1, 2, 3] } },
];

/** Member 1 has committed an entry of term 2, which member 2 has too. */
function group(second: Partial<Facts>, third: Partial<Facts>): Facts[] {
  const follower = {
    failure: null,
    log: logOf(2),
    disk: logOf(2),
    commit: 1,
    leads: 0,
    ledTerms: [],
    commits: [],
  };
  return [
    { ...follower, id: 1, commit: 2, leads: 2, ledTerms: [2], commits },
    { ...follower, id: 2, ...second },
    { ...follower, id: 3, log: logOf(), disk: logOf(), ...third },
  ];
}

for (const [property, members] of [
  ["election safety", group({}, { ledTerms: [2] })],
  ["log matching", group({ log: logOf(2, 3) }, { log: logOf(1, 3) })],
  ["leader completeness", group({}, { leads: 3 })],
  ["state machine safety", group({}, { log: logOf(1), commit: 2 })],
  ["state machine safety", group({ log: logOf(2, 2), commit: 3 }, {})],
  ["durability", group({ disk: logOf() }, {})],
] as const)
  test(`the properties report a violation of ${property}`, () => {
    assert.equal(findViolation(group({}, {})), null);
    assert.match(findViolation(members) ?? "", new RegExp(`^${property}: `));
  });

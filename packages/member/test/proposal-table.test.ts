/** Pending proposals: which outcomes are definite, for any order of responses, entries and snapshots. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberError } from "@quorate/foundation/member-error";
import { ProposalTable } from "../src/loop/proposals.ts";
import type { Applied } from "../src/replica/replica.ts";

function tableWith(serial: number): {
  readonly table: ProposalTable;
  readonly ends: (MemberError | "resolved")[];
} {
  const table = new ProposalTable({ proposalsMax: 10, bytesMax: 1000 });
  const ends: (MemberError | "resolved")[] = [];
  table.add(serial, 10, 5000, {
    resolve: () => ends.push("resolved"),
    reject: (error) => ends.push(error),
  });
  return { table, ends };
}

function foreign(index: number, term: number): Applied {
  return { index, term, origin: null, result: undefined, error: null };
}

test("a proposal's outcome is unknown if the leader responds after a snapshot that may contain it", () => {
  const { table, ends } = tableWith(7);
  table.noteSent(7, 10);
  table.skipTo(696);
  table.place(7, 696, 10);
  table.settle(foreign(697, 11), false);
  assert.equal(ends.length, 1);
  assert.ok(ends[0] !== "resolved" && ends[0]?.definite === false, "it may have been committed");
  assert.match(String(ends[0]), /snapshot/);
  assert.equal(table.size, 0);
});

test("a proposal with an index after the snapshot is settled by the applied entry", () => {
  const { table, ends } = tableWith(7);
  table.noteSent(7, 10);
  table.skipTo(696);
  table.place(7, 697, 10);
  table.settle(foreign(697, 11), false);
  assert.ok(ends[0] !== "resolved" && ends[0]?.definite === true, "another entry is in its place");
});

test("a later term does not settle an unacknowledged proposal that overlapped a snapshot", () => {
  const { table, ends } = tableWith(7);
  table.noteSent(7, 10);
  table.skipTo(696);
  table.settle(foreign(697, 11), false);
  assert.equal(ends.length, 0);
  table.expire(5000);
  assert.ok(ends[0] !== "resolved" && ends[0]?.definite === false);
});

test("pending proposals may reach the byte limit but not exceed it", () => {
  const table = new ProposalTable({ proposalsMax: 10, bytesMax: 100 });
  table.add(1, 60, 1000, { resolve: () => undefined, reject: () => undefined });
  assert.deepEqual([table.refusal(40), table.refusal(41)?.code], [null, "too-many-requests"]);
});

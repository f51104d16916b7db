/** The rules for a lost majority, explored exhaustively within bounds. exploration/README.md describes the model. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Counted } from "../src/lost-majority/member-roll.ts";
import { ServingLease } from "../src/lost-majority/serving-lease.ts";
import { SurvivorPoll } from "../src/lost-majority/survivor-poll.ts";
import { addressesPolledMax, type Status } from "../src/peer-discovery/messages.ts";
import { Processes } from "./exploration/processes.ts";
import { type Bounds, explore } from "./exploration/search.ts";

const more = process.env["QUORATE_LONG_TESTS"] === undefined ? 0 : 1;
/** The README's assumptions about the name. */
const assumed = { staleMs: 25_000, except: /relist/ };
const evicted = ["partition A-B", "list B"];
const evictedLate = ["partition A-B", "list B, late at A"];

const safe: Readonly<Record<string, Bounds>> = {
  "a voter and a standby": { ...assumed, layout: "Ab", events: 2 },
  "by default, a voter that has crashed and is then cut off": {
    ...assumed,
    layout: "Ab",
    given: ["crash A", "partition A-B"],
    events: 2,
    isDefault: true,
  },
  "by default, a crash beside a standby that is cut off": {
    ...assumed,
    layout: "Acb",
    given: ["crash A", "partition A-B", "partition B-C", "list B", "DNS failing at C"],
    events: 1,
    staleMs: 0,
    isDefault: true,
  },
  "a partition": { ...assumed, layout: "Ab", given: ["partition A-B"], events: 2 },
  "a majority that learns late of its eviction": { ...assumed, layout: "AAB", given: evictedLate, events: 2 },
  "an evicted voter that is listed again": {
    layout: "Ab",
    given: evicted,
    events: 2,
    staleMs: 0,
    except: /DNS.*B|list A$/,
  },
  "standbys that outnumber the voter": { ...assumed, layout: "Abb", given: ["partition A-B"], events: 1 },
  "a listed voter that refuses connections": {
    ...assumed,
    layout: "Abb",
    given: ["crash A"],
    events: 2,
    staleMs: 0,
  },
  "two survivors": {
    ...assumed,
    layout: "ABc",
    given: ["partition A-B", "partition A-C", "list BC"],
    events: 1,
    staleMs: 0,
  },
  "a standby that reaches both sides": {
    ...assumed,
    layout: "Acb",
    given: ["partition A-B", "list BC"],
    events: 1,
    staleMs: 0,
  },
  "a voter that returns, and reaches a node without data": {
    ...assumed,
    layout: "Acb",
    given: ["partition A-B", "list BC", "wipe C", "crash A"],
    events: 1,
    staleMs: 0,
  },
};

for (const [title, bounds] of Object.entries(safe))
  test(`no two clusters grant at once: ${title}`, (context) => {
    for (const forgetsRenewal of [false, true]) {
      const { states, recovered, splits } = explore({
        ...bounds,
        forgetsRenewal,
        events: bounds.events + more,
      });
      context.diagnostic(`${states} states, ${recovered} with a successor that grants`);
      assert.deepEqual(splits, []);
      assert.ok(recovered > 0);
    }
  });

test("a partition whose sides resolve the name to themselves is safe by default, and only then", () => {
  const bounds = { layout: "Ab", given: ["partition A-B"], staleMs: 0, hasSplitName: true };
  assert.deepEqual(explore({ ...bounds, events: 2, isDefault: true }).splits, []);
  assert.equal(explore({ ...bounds, events: 0 }).splits.length, 1);
});

test("a voter that returns keeps waiting while the name lists only a node without data", () => {
  const given = ["partition A-B", "list C", "wipe C", "crash A"];
  assert.deepEqual(
    explore({ layout: "Acb", given, events: 1, staleMs: 0, except: /^(?!restart A)/ }).splits,
    [],
  );
});

test("responses that are 30 s old are safe only if the evicted side gets the next one", () => {
  const bounds = { ...assumed, layout: "Ab", given: evictedLate, staleMs: 30_000 };
  assert.deepEqual(explore({ ...bounds, events: 0 }).splits, []);
  assert.match(explore({ ...bounds, events: 1 }).splits.join(), /DNS failing at A/);
  assert.equal(explore({ ...bounds, events: 0, staleMs: 35_000 }).splits.length, 1);
});

test("two clusters grant if the name changes sides, and the successor cannot resolve it", () => {
  const { splits } = explore({
    layout: "Ab",
    given: evicted,
    events: 2,
    staleMs: 0,
    except: /^(?!DNS failing|relist)/,
  });
  assert.match(splits.join(), /relist A/);
});

test("a survivor poll that is restarted does not count the time in which another node has heard a leader", () => {
  const observe = (survivors: SurvivorPoll, nowMs: number, heard: Status["heard"]): boolean =>
    survivors.observe({
      ...{ atMs: nowMs, nowMs, graceMs: 35_000, self: { id: 2, addresses: ["b"] } },
      members: [{ id: 1, addresses: ["a"], loss: "name" }],
      listing: { atMs: nowMs, addresses: ["b", "c"], isComplete: true },
      responses: new Map([
        ["c", { stage: "newcomer", node: { id: 3, addresses: ["c"] }, heard } as unknown as Status],
      ]),
    });
  const times = Array.from({ length: 40 }, (_, second) => 1000 * second);
  const first = new SurvivorPoll();
  for (const nowMs of times) assert.equal(observe(first, nowMs, [{ id: 0, ageMs: 0 }]), false);
  const second = new SurvivorPoll(first.waited);
  assert.equal(
    times.find((nowMs) => observe(second, nowMs, [])),
    35_000,
  );
});

test("a lapsed serving lease is not renewed by another cluster at a member's address", () => {
  const leases = (["other", "ours"] as const).map((contact) => {
    const lease = new ServingLease(35_000);
    lease.observe({
      ...{ atMs: 0, hasLeader: true, isBound: true, self: ["a"], members: ["b"], linked: [] },
      ...{ isExcused: () => false, givenUp: new Set(), contacts: new Map([["b", contact]]) },
      listing: { atMs: 0, addresses: [], isComplete: false },
    });
    return lease.untilMs;
  });
  assert.deepEqual(leases, [Number.NEGATIVE_INFINITY, 20_000]);
});

test("a response from before a deploy does not keep the new replicas waiting for a dead one", () => {
  const resumes = [true, false].map((isListingOutdated) => {
    const lease = new ServingLease(35_000);
    for (let atMs = 0; atMs <= 60_000; atMs += 1000)
      lease.observe({
        ...{ atMs, hasLeader: true, isBound: true, self: ["new"], members: [], linked: [] },
        ...{ isExcused: (address) => address === "old", givenUp: new Set(), contacts: new Map() },
        listing: { atMs, addresses: [atMs < 20_000 ? "old" : "new", "dead"], isComplete: true },
        isListingOutdated: isListingOutdated && atMs < 20_000,
      });
    return lease.untilMs > 60_000;
  });
  assert.deepEqual(resumes, [true, false]);
});

test("a survivor poll that is restarted does not count the time before a missing member last responded", () => {
  const observe = (survivors: SurvivorPoll, nowMs: number, responses = new Map<string, Status>()): boolean =>
    survivors.observe({
      ...{ atMs: nowMs, nowMs, graceMs: 35_000, self: { id: 2, addresses: ["b"] }, responses },
      members: [{ id: 1, addresses: ["a"], loss: "name" }],
      listing: { atMs: nowMs, addresses: ["b"], isComplete: true },
    });
  const returned: Status = {
    stage: "member",
    ...{ node: { id: 1, addresses: ["a"] }, contacts: [], founding: null, isRemoved: false, heard: [] },
  };
  const times = Array.from({ length: 40 }, (_, second) => 1000 * second);
  const first = new SurvivorPoll();
  for (const nowMs of times.slice(0, 30)) observe(first, nowMs);
  observe(first, 30_000, new Map([["a", returned]]));
  const second = new SurvivorPoll(first.waited);
  assert.equal(
    times.find((nowMs) => observe(second, nowMs)),
    35_000,
  );
});

test("an omitted voter grants nothing once a later, listed cluster has a leader, even before that one serves", () => {
  for (const hasLeader of [false, true]) {
    const processes = new Processes(true, false);
    const cluster = processes.table.constant({
      incarnation: 1,
      members: [0],
      voters: [0],
      predecessor: null,
    });
    const sight = { hasLeader: true, linked: [], ended: [], listed: [1], isComplete: true };
    const [polling] = processes.check(processes.start(0, cluster), sight);
    const later = processes.table.constant<Status>({
      ...{ stage: "member", node: { id: 1, addresses: ["1"] }, founding: null, contacts: [] },
      ...{ incarnation: 2, hasLeader, tenureMs: 0, isRemoved: false },
    });
    const [informed] = processes.observe(polling, [1], [later]);
    assert.equal(processes.isOpen(informed), !hasLeader);
  }
});

/** When the only listed node, at the address `b`, gives a missing member up; otherwise what prevents that. */
function givenUpAt(missing: Counted): number | string | null {
  const survivors = new SurvivorPoll();
  for (let nowMs = 0; nowMs <= 70_000; nowMs += 1000) {
    const isGone = survivors.observe({
      ...{ atMs: nowMs, nowMs, graceMs: 35_000, self: { id: 2, addresses: ["b"] } },
      ...{ responses: new Map(), members: [missing] },
      listing: { atMs: nowMs, addresses: ["b"], isComplete: true },
    });
    if (isGone) return nowMs;
  }
  return survivors.obstacle;
}

test("a member with a data directory is never given up, even by the node that has its address", () => {
  assert.equal(givenUpAt({ id: 1, addresses: ["a"], loss: "name" }), 35_000);
  for (const address of ["a", "b"])
    assert.match(String(givenUpAt({ id: 1, addresses: [address], loss: "never" })), /has a dataDir/);
});

test("a temporary member at a fixed address is given up by the node that has replaced it there", () => {
  assert.equal(givenUpAt({ id: 1, addresses: ["b"], loss: "address" }), 35_000);
  assert.match(
    String(givenUpAt({ id: 1, addresses: ["a"], loss: "address" })),
    /no replica has started at a/,
  );
});

test("a survivor poll reports a bounded number of members, and drops the one that has been silent longest", () => {
  const survivors = new SurvivorPoll();
  const ids = Array.from({ length: addressesPolledMax + 1 }, (_, at) => at + 1);
  for (const id of ids) survivors.hear(id, false, id);
  assert.deepEqual(
    survivors.report(ids.length).map(({ id }) => id),
    ids.slice(1),
  );
});

test("without a name server, a restarted voter grants nothing beside a later cluster with the same names", () => {
  for (const names of ["app", "another app"]) {
    const processes = new Processes(true, false);
    const cluster = processes.table.constant({
      incarnation: 1,
      members: [0],
      voters: [0],
      predecessor: null,
    });
    const sight = { hasLeader: true, linked: [], ended: [], listed: [], isComplete: false };
    const [polling] = processes.check(processes.start(0, cluster), sight);
    const later = processes.table.constant<Status>({
      ...{ stage: "member", node: { id: 1, addresses: ["1"] }, founding: null, contacts: [] },
      ...{ incarnation: 2, hasLeader: false, isRemoved: false, scope: { names, addresses: [] } },
    });
    const [informed] = processes.observe(polling, [1], [later]);
    assert.equal(processes.isOpen(informed), names !== "app");
  }
});

test("the name can show that a standby is gone before it has listed it, but not that a voter is", () => {
  const losses = [[1], [1, 2]].map((voters) => {
    const processes = new Processes(true, false);
    const { table } = processes;
    const cluster = table.constant({
      incarnation: 1,
      members: [1, 2],
      voters,
      unlisted: [2],
      predecessor: null,
    });
    const question = table.constant({ ask: "status", id: 3, at: [] } as const);
    const [, status] = processes.answer(processes.start(1, cluster), question);
    return status.stage === "member" && status.terms?.loss;
  });
  assert.deepEqual(losses, ["name", "address"]);
});

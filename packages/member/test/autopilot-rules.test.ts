import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type ClusterView, decide, type Observed } from "../src/autopilot/decide.ts";
import { autopilotTimingDefault } from "../src/peer-discovery/settings.ts";

const conditions = {
  stable: { healthyMs: 60_000, silentMs: null, failingMs: null },
  new: { healthyMs: 100, silentMs: null },
  behind: { healthyMs: null, silentMs: null },
  silent: { healthyMs: null, silentMs: 1000 },
  dead: { healthyMs: null, silentMs: 60_000 },
  flapping: { healthyMs: 15_000, silentMs: null, failingMs: 60_000 },
} as const;

const members = fc.array(
  fc.record({
    isVoter: fc.boolean(),
    condition: fc.constantFrom("stable", "stable", "stable", "new", "behind", "silent", "dead", "flapping"),
    placement: fc.option(fc.record({ zone: fc.constantFrom("", "x", "y", "z"), leaderPriority: fc.nat(2) }), {
      freq: 8,
    }),
  }),
  { minLength: 1, maxLength: 9 },
);

/** The first member is the leader. */
const views = fc.tuple(members, fc.integer({ min: 1, max: 5 })).map(
  ([drawn, wantedVoters]): ClusterView => ({
    leader: 1,
    wantedVoters,
    hasClients: false,
    timing: autopilotTimingDefault,
    members: drawn.map(({ isVoter, condition, placement }, at) => ({
      ...{
        id: at + 1,
        label: `m${at + 1}`,
        isVoter: isVoter || at === 0,
        placement,
        failingMs: null,
        departedMs: null,
      },
      ...conditions[at === 0 ? "stable" : condition],
    })),
  }),
);

const votersOf = ({ members: all }: ClusterView): readonly Observed[] => all.filter(({ isVoter }) => isVoter);

/** Applies decisions until there are none, and checks each. */
function settle(start: ClusterView): ClusterView {
  let view = start;
  for (let steps = 0; steps < 50; steps++) {
    const decision = decide(view);
    if (decision === null) return view;
    const { promote, demote = [], remove, transferTo = view.leader } = decision;
    const named = (id: number | undefined) => view.members.find((member) => member.id === id);
    assert.ok(![...demote, remove].includes(view.leader), decision.reason);
    for (const id of [promote, ...demote, remove])
      assert.notEqual(named(id)?.placement, null, decision.reason);
    if (promote !== undefined) assert.equal(named(promote)?.healthyMs, conditions.stable.healthyMs);
    const next = {
      ...view,
      leader: transferTo,
      members: view.members
        .filter(({ id }) => id !== remove)
        .map((member) => ({
          ...member,
          isVoter: member.id === promote || (member.isVoter && !demote.includes(member.id)),
        })),
    };
    assert.ok(votersOf(next).length >= Math.min(votersOf(view).length, view.wantedVoters), decision.reason);
    assert.ok(votersOf(next).length <= Math.max(votersOf(view).length, view.wantedVoters), decision.reason);
    view = next;
  }
  return assert.fail("the decisions do not end");
}

test("autopilot terminates, keeps the voter count, and replaces dead voters with standbys", async () => {
  await fc.assert(
    fc.property(views, (start) => {
      const view = settle(start);
      const voters = votersOf(view);
      const hasStandby = view.members.some(
        ({ isVoter, placement, healthyMs }) =>
          !isVoter && placement !== null && healthyMs === conditions.stable.healthyMs,
      );
      const hasDead = voters.some(
        ({ placement, silentMs, failingMs }) =>
          placement !== null && (silentMs === conditions.dead.silentMs || failingMs !== null),
      );
      assert.ok(!hasStandby || (!hasDead && voters.length >= view.wantedVoters));
    }),
    { numRuns: 3000 },
  );
});

test("autopilot maximizes the voters' zones and makes the highest-priority voter leader", async () => {
  await fc.assert(
    fc.property(views, (start) => {
      const healthy = start.members.map((member) => ({
        ...member,
        ...conditions.stable,
        placement: {
          zone: member.placement?.zone || "x",
          leaderPriority: member.placement?.leaderPriority ?? 0,
        },
      }));
      const view = settle({ ...start, members: healthy });
      const voters = votersOf(view);
      const zones = (some: readonly Observed[]): number =>
        new Set(some.map(({ placement }) => placement?.zone)).size;
      assert.equal(zones(voters), Math.min(voters.length, zones(healthy)));
      const priorities = voters.map(({ placement }) => placement?.leaderPriority ?? 0);
      assert.equal(
        voters.find(({ id }) => id === view.leader)?.placement?.leaderPriority,
        Math.max(...priorities),
      );
    }),
    { numRuns: 3000 },
  );
});

const temporary = { zone: "", leaderPriority: 0, isTemporary: true };
const states: Readonly<Record<string, Partial<Observed>>> = {
  ...conditions,
  leaving: { healthyMs: null, departedMs: 0, placement: { ...temporary, departure: "permanent" } },
  restarting: {
    healthyMs: null,
    departedMs: 0,
    placement: { ...temporary, isTemporary: false, departure: "restart" },
  },
};

/** Temporary members, numbered from 1, of which the first is the leader. */
function viewOf(voters: readonly string[], standbys: readonly string[] = []): ClusterView {
  const observe = (state: string, at: number): Observed => ({
    ...{
      id: at + 1,
      label: `m${at + 1}`,
      isVoter: at < voters.length,
      placement: temporary,
      departedMs: null,
    },
    ...{ ...conditions.stable, ...states[state] },
  });
  const all = [...voters, ...standbys].map(observe);
  return { leader: 1, wantedVoters: 3, hasClients: false, timing: autopilotTimingDefault, members: all };
}

const departures: readonly [string, ClusterView, object | null][] = [
  [
    "a standby that has just caught up takes the vote",
    viewOf(["stable", "stable", "leaving"], ["new"]),
    { promote: 4, demote: [3] },
  ],
  [
    "a standby that leaves gets no vote",
    viewOf(["stable", "stable", "leaving"], ["leaving"]),
    { demote: [3] },
  ],
  ["the leadership skips a voter that leaves", viewOf(["leaving", "leaving", "stable"]), { transferTo: 3 }],
  ["voters that leave together shrink to one", viewOf(["stable", "leaving", "leaving"]), { demote: [2, 3] }],
  ["a dead voter does not block the rest", viewOf(["stable", "leaving", "silent"]), { demote: [2, 3] }],
  [
    "the voters wait for a standby that is catching up",
    viewOf(["stable", "stable", "leaving"], ["behind"]),
    null,
  ],
  ["a member that will return keeps its vote", viewOf(["stable", "stable", "restarting"]), null],
  ["the voters never shrink on silence", viewOf(["stable", "stable", "dead"]), null],
  ["the only voter promotes its successor first", viewOf(["leaving"], ["new"]), { promote: 2 }],
];

for (const [title, view, expected] of departures) {
  test(`departure: ${title}`, () => {
    const decision = decide(view);
    assert.deepEqual(decision, expected && { ...expected, reason: decision?.reason });
  });
}

test("with visitors, the decisions end, and the listed voters are a majority", async () => {
  const replica = fc.record({
    ...{
      isVoter: fc.boolean(),
      isListed: fc.boolean(),
      isTemporary: fc.constantFrom(true, true, true, false),
    },
    ...{ zone: fc.constantFrom("", "", "x", "y"), leaderPriority: fc.constantFrom(0, 0, 1) },
    condition: fc.constantFrom("stable", "stable", "stable", "stable", "new", "silent", "dead", "flapping"),
  });
  const replicas = fc.array(replica, { minLength: 1, maxLength: 7 });
  const listings = fc.constantFrom("replicas", "hosts");
  const property = fc.property(
    replicas,
    fc.integer({ min: 1, max: 5 }),
    listings,
    (drawn, wantedVoters, listing) => {
      const all = drawn.map(({ isVoter, condition, ...placement }, id) => ({
        ...{ id, label: `m${id}`, isVoter: isVoter || id === 0, failingMs: null, departedMs: null },
        ...conditions[id === 0 ? "stable" : condition],
        placement: { ...placement, names: "app" },
      }));
      const view = {
        leader: 0,
        wantedVoters,
        listing,
        hasClients: false,
        timing: autopilotTimingDefault,
        members: all,
      };
      for (let steps = 0, decision = decide(view); decision !== null; decision = decide(view)) {
        const { promote, demote = [], remove, transferTo = view.leader, reason } = decision;
        assert.ok(++steps < 50 && !demote.includes(view.leader), reason);
        for (const one of all) one.isVoter = one.id === promote || (one.isVoter && !demote.includes(one.id));
        Object.assign(view, { leader: transferTo, members: view.members.filter(({ id }) => id !== remove) });
      }
      const isPlain = drawn.every(({ condition, isTemporary }) => condition === "stable" && isTemporary);
      if (listing === "hosts" || !isPlain || !drawn.some(({ isListed }) => isListed)) return;
      const voters = votersOf(view);
      assert.ok(2 * voters.filter(({ placement }) => placement?.isListed).length > voters.length);
    },
  );
  await fc.assert(property, {
    seed: 1,
    numRuns: process.env["QUORATE_LONG_TESTS"] === undefined ? 3000 : 60_000,
  });
});

test("a standby with the highest priority in the leader's zone becomes the leader", () => {
  for (const formerPriority of [0, 5]) {
    const places = [
      ["x", formerPriority],
      ["y", 0],
      ["z", 0],
      ["x", 10],
    ] as const;
    const all = places.map(([zone, leaderPriority], at) => ({
      ...{ id: at + 1, label: `m${at + 1}`, isVoter: at < 3, departedMs: null, ...conditions.stable },
      placement: { zone, leaderPriority },
    }));
    const view = settle({
      leader: 1,
      wantedVoters: 3,
      hasClients: false,
      timing: autopilotTimingDefault,
      members: all,
    });
    assert.deepEqual([view.leader, votersOf(view).map(({ id }) => id)], [4, [2, 3, 4]]);
  }
});

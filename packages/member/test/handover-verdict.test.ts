/** The leader's verdict on a departure, for every leaver beside every pair of other members. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type ClusterView,
  decide,
  decideHandover,
  type HandoverVerdict,
  type Observed,
} from "../src/autopilot/decide.ts";
import { autopilotTimingDefault } from "../src/peer-discovery/settings.ts";
import type { Departure } from "../src/replica/roster.ts";

const conditions = {
  old: { link: "up", healthyMs: 60_000, silentMs: null },
  young: { link: "up", healthyMs: 100, silentMs: null },
  starting: { link: "new", healthyMs: null, silentMs: 1000 },
  neverStarted: { link: "new", healthyMs: null, silentMs: 60_000 },
  silent: { link: "down", healthyMs: null, silentMs: 1000 },
  gone: { link: "down", healthyMs: null, silentMs: 60_000 },
  isolated: { link: "down", healthyMs: null, silentMs: null },
} as const;

type Traits = {
  readonly isVoter?: boolean;
  readonly condition?: keyof typeof conditions;
  readonly departure?: Departure | undefined;
  readonly isTemporary?: boolean;
  readonly isListed?: boolean;
};

function member(id: number, traits: Traits): Observed {
  const { isVoter = false, condition = "old", departure, isTemporary = false, isListed = true } = traits;
  const placement = { zone: "", leaderPriority: 0, names: "app", isTemporary, isListed };
  const common = { id, label: `m${id}`, isVoter, failingMs: null, ...conditions[condition] };
  if (departure === undefined) return { ...common, placement, departedMs: null };
  return { ...common, placement: { ...placement, departure }, departedMs: 100, healthyMs: null };
}

function viewOf(members: readonly Observed[], wantedVoters: number): ClusterView {
  const leader = members.findLast(({ isVoter }) => isVoter)?.id ?? 1;
  return {
    leader,
    wantedVoters,
    hasClients: false,
    listing: "replicas",
    members,
    timing: autopilotTimingDefault,
  };
}

function product<Shape>(choices: { [Key in keyof Shape]: readonly Shape[Key][] }): Shape[] {
  return Object.entries<readonly unknown[]>(choices).reduce(
    (rows, [key, values]) => rows.flatMap((row) => values.map((value) => ({ ...row, [key]: value }))),
    [{} as Shape],
  );
}

const both = [false, true];
const departures = ["restart", "permanent"] as const;

test("handover verdict: every combination of inputs keeps the invariants", () => {
  const leavers = product({ isVoter: both, departure: departures, isTemporary: both, isListed: both });
  const peers = product({
    isVoter: both,
    condition: Object.keys(conditions) as (keyof typeof conditions)[],
    departure: [undefined, ...departures],
    isListed: both,
  }).map((traits) => ({ ...traits, isTemporary: !traits.isListed }));
  const pairs = peers.flatMap((one, at) =>
    peers.slice(at).map((other) => [member(2, one), member(3, other)]),
  );
  const settings = product({ isExiting: both, isPaused: both, wanted: [1, 3] });
  const seen = new Set<HandoverVerdict>();
  for (const leaver of leavers)
    for (const others of pairs)
      for (const setting of settings) {
        const { isExiting, isPaused, wanted } = setting;
        const view = viewOf([member(1, leaver), ...others], wanted);
        const verdict = decideHandover(view, 1, setting);
        seen.add(verdict);
        const check = (holds: boolean, rule: string): void => {
          if (!holds) assert.fail(`${rule}: ${JSON.stringify({ verdict, leaver, others, setting })}`);
        };
        if (!leaver.isVoter) {
          check(verdict === "go", "a standby goes");
          continue;
        }
        const isPermanent = leaver.departure === "permanent";
        const staying = others.filter(({ departedMs }) => departedMs === null);
        const isNeeded =
          staying.some(({ link, silentMs }) => link === "up" || silentMs === 1000) ||
          others.some(({ isVoter, placement }) => isVoter && placement?.departure !== "permanent");
        const isBlocked = isPaused && !(isPermanent && leaver.isTemporary);
        if (verdict === "go")
          check(isPermanent && !isExiting && !isNeeded, "only the last member goes with a vote");
        if (isBlocked) check(verdict !== "wait", "nobody waits for a paused autopilot");
        if (isPermanent && !isExiting && isNeeded && !isBlocked)
          check(verdict === "wait", "a needed vote is passed on");
        if ((!isPermanent || isExiting) && staying.every(({ link }) => link === "down"))
          check(verdict === "keep-vote", "a member that may return keeps its vote if nobody stays");
        if (!isPermanent && !leaver.isTemporary && !isPaused && decide(view)?.demote?.includes(1) === true)
          if (others.every(({ departedMs }) => departedMs === null) && decide(view)?.promote !== undefined)
            check(verdict === "wait", "a member waits for a swap that the autopilot has decided");
      }
  assert.deepEqual([...seen].sort(), ["go", "keep-vote", "wait"]);
});

const restarts = { departure: "restart" } as const;
const leaves = { departure: "permanent", isTemporary: true } as const;
const exits = { departure: "restart", isTemporary: true } as const;
const visitor = { isListed: false, isTemporary: true };

const examples: readonly [string, Traits, Traits, HandoverVerdict][] = [
  ["a restarting voter waits for a standby", restarts, {}, "wait"],
  [
    "a restarting voter does not wait for a standby that is starting",
    restarts,
    { condition: "starting" },
    "keep-vote",
  ],
  ["a restarting voter keeps its vote beside another voter", restarts, { isVoter: true }, "keep-vote"],
  ["a restarting voter keeps the only vote from a visitor", restarts, visitor, "keep-vote"],
  ["a leaving voter waits for a standby that is starting", leaves, { condition: "starting" }, "wait"],
  ["a leaving voter does not wait for a standby that is gone", leaves, { condition: "gone" }, "go"],
  ["a leaving voter does not wait for an isolated standby", leaves, { condition: "isolated" }, "go"],
  ["a leaving voter does not wait for a standby that has exited", leaves, exits, "go"],
  ["a leaving visitor waits for a standby that has exited", { ...leaves, ...visitor }, exits, "wait"],
  ["an exiting voter waits for another voter", exits, { isVoter: true }, "wait"],
  ["an exiting voter waits for a standby that is starting", exits, { condition: "starting" }, "wait"],
  [
    "an exiting voter does not wait for one that never started",
    exits,
    { condition: "neverStarted" },
    "keep-vote",
  ],
  [
    "an exiting voter waits for a replica that DNS may yet list",
    exits,
    { ...visitor, condition: "young" },
    "wait",
  ],
  ["an exiting voter keeps its vote from a visitor", exits, visitor, "keep-vote"],
];

for (const [title, leaver, other, verdict] of examples)
  test(`handover verdict: ${title}`, () => {
    const view = viewOf([member(1, { ...leaver, isVoter: true }), member(2, other)], 3);
    assert.equal(decideHandover(view, 1, { isExiting: leaver === exits, isPaused: false }), verdict);
  });

/**
 * Flavours that direct a plan at a pair: faults that repeatedly produce a state, and a fault that waits for that state.
 */

import type { RandomStream } from "@quorate/testkit/random";
import { type MemberEvent, type MemberState, memberStates, pairNamed, possiblePairs } from "../pairs.ts";
import type { FaultKind, Plan, Selector } from "../plan.ts";
import { joinSettings } from "../settings.ts";
import { type Flavour, inOrder, moments, type Timed } from "./flavour.ts";

/** One fault of a recipe, without its time. */
type Step = { readonly selector: Selector; readonly durationMs: number } & FaultKind;

/** What a state or an event needs. */
type Recipe = {
  readonly settings?: Plan["settings"];
  readonly parameters?: Readonly<Record<string, unknown>>;
  /** Brings it about; none: it comes by itself, or with what the settings and parameters say. */
  readonly step?: (random: RandomStream) => Step;
};

const one = { mode: "one" } as const;
const met = { mode: "x-met" } as const;
const leader = { mode: "x-role", value: "leader" } as const;
const follower = { mode: "x-role", value: "follower" } as const;

const kill =
  (selector: Selector, losesPower: boolean) =>
  (random: RandomStream): Step => ({
    ...{ selector, durationMs: random.between(20, 1000) },
    ...{ kind: "pod-kill", losesPower, keepsUnsyncedPercent: random.pick([0, 0, 50, 90]) },
  });
const cut =
  (selector: Selector, leastMs: number, mostMs: number) =>
  (random: RandomStream): Step => ({
    ...{ selector, durationMs: random.between(leastMs, mostMs) },
    ...{ kind: "network-partition", direction: random.pick(["both", "both", "to", "from"] as const) },
  });
const pause =
  (selector: Selector, mostMs: number) =>
  (random: RandomStream): Step => ({
    ...{ selector, durationMs: random.between(5, mostMs) },
    kind: "x-event-loop-pause",
  });
const change =
  (...changes: readonly Extract<FaultKind, { kind: "x-membership" }>["change"][]) =>
  (random: RandomStream): Step => ({
    ...{ selector: one, durationMs: 1 },
    ...{ kind: "x-membership", change: random.pick(changes) },
  });
const transfer = (): Step => ({ selector: one, durationMs: 1, kind: "x-transfer-leadership" });
const isolate =
  (selector: Selector) =>
  (random: RandomStream): Step => ({
    ...{ selector, durationMs: random.between(300, 2000) },
    kind: "x-isolate",
  });
const stall =
  (selector: Selector) =>
  (random: RandomStream): Step => ({
    ...{ selector, durationMs: random.between(600, 2000) },
    kind: "x-io-stall",
  });

/** A log that is compacted immediately, so that any briefly absent member needs a snapshot. */
const shortLog: Plan["settings"] = {
  limits: {
    ...{ snapshotEntries: 10, catchUpEntries: 0, catchUpBytes: 0 },
    ...{ laggardBytesMax: 1000, flushEntries: 10 },
  },
};
const leftBehind: Recipe = { settings: shortLog, step: cut(follower, 1200, 2500) };
const stalls: Plan["settings"] = { limits: { diskStallMs: 500 } };
const impatient: Plan["settings"] = { limits: { quorumLossMs: 300 } };
const withUsers = { auth: 1, readers: 1 };

const recipeOfState: Readonly<Record<MemberState, Recipe>> = {
  leading: {},
  transferring: { step: transfer },
  "lease-reads": { settings: { leaseReads: true } },
  "changing-members": { step: change("add", "remove", "replace", "update") },
  refusing: { settings: { limits: { uncommittedBytesMax: 300 } }, parameters: { bursts: 2 }, step: transfer },
  following: {},
  campaigning: { step: pause(leader, 1000) },
  learning: { step: change("add", "replace") },
  "awaiting-snapshot": leftBehind,
  "taking-snapshot": leftBehind,
  "loading-snapshot": leftBehind,
  removed: { step: change("remove", "replace") },
  "long-tail": { parameters: { bursts: 2 }, step: cut(leader, 200, 800) },
  joint: { step: change("replace", "replace", "add", "remove") },
  "making-snapshot": { settings: shortLog, step: change("add", "replace") },
  writing: {},
  "new-segment": { settings: { segmentBytes: 1024 } },
  stalled: { settings: stalls, step: stall(one) },
  "without-quorum": { settings: impatient, step: cut({ mode: "x-target", value: "majority" }, 800, 2500) },
  isolated: { step: isolate(one) },
  "cut-off": { step: cut(one, 300, 2000) },
  restarted: { step: kill(one, false) },
  "users-unchecked": { parameters: withUsers },
  "sessions-full": { settings: { limits: { sessionsMax: 4 } }, parameters: { sessionsPercent: 100 } },
  watched: { parameters: { watchers: 4 } },
  paused: { step: pause(one, 1500) },
  starting: { step: kill(one, true) },
};

const recipeOfEvent: Readonly<Record<MemberEvent, Recipe>> = {
  killed: { step: kill(met, false) },
  "power-lost": { step: kill(met, true) },
  paused: { step: pause(met, 1500) },
  resumed: { step: pause(met, 200) },
  "cut-off": { step: cut(met, 300, 2000) },
  failed: {
    step: (random) => ({
      ...{ selector: met, durationMs: random.between(200, 1000), kind: "io-fault" },
      ...{ errno: random.pick(["EIO", "ENOSPC"] as const), methods: [] },
    }),
  },
  elected: { step: pause(leader, 1000) },
  deposed: { step: cut(met, 600, 1500) },
  "transfer-asked": { step: transfer },
  "snapshot-arrived": { settings: shortLog, step: cut(met, 1200, 2500) },
  "snapshot-loaded": { settings: shortLog, step: cut(met, 1200, 2500) },
  "log-cut": { settings: shortLog },
  "tail-replaced": { parameters: { bursts: 2 }, step: cut(leader, 400, 1200) },
  "members-changed": { step: change("add", "remove", "replace", "update") },
  "lease-ended": { parameters: { leases: 6 } },
  compacted: { settings: { autoCompaction: { mode: "periodic", retentionMs: 100 } } },
  "users-changed": { parameters: withUsers },
  "watch-told": { parameters: { watchers: 4 } },
  "watch-overtaken": {
    settings: {
      ...{ autoCompaction: { mode: "periodic", retentionMs: 100 } },
      watchLimits: { bufferEventsMax: 1, catchUpRevisionsMax: 1 },
    },
    parameters: { watchers: 6 },
  },
  stalled: { settings: stalls, step: stall(met) },
  "quorum-lost": { settings: impatient, step: cut(met, 800, 2000) },
  isolated: { step: isolate(met) },
};

/** The state comes about every so often. */
const everyMs = 1200;

/** Directs a plan at a state, and at events that happen to members there: another one each time. */
function direct(plan: Plan, state: MemberState, events: readonly MemberEvent[], random: RandomStream): Plan {
  const ofState = recipeOfState[state];
  const ofEvents = events.map((event) => recipeOfEvent[event]);
  const faults = moments(plan, random, 800, everyMs).flatMap((atMs, place): readonly Timed[] => {
    const step = ofEvents[place % ofEvents.length]?.step;
    return [
      ...(step === undefined ? [] : [{ atMs, when: state, ...step(random) }]),
      ...(ofState.step === undefined ? [] : [{ atMs: atMs + 1, ...ofState.step(random) }]),
    ];
  });
  const { workload } = plan;
  const recipes = [ofState, ...ofEvents];
  return {
    ...plan,
    members: Math.max(3, plan.members),
    settings: recipes.reduce((joined, { settings = {} }) => joinSettings(joined, settings), plan.settings),
    workload: {
      ...workload,
      thinkMs: Math.ceil((workload.clients * 1000) / random.pick([30, 100])),
      parameters: Object.assign(
        { ...workload.parameters },
        ...recipes.map(({ parameters }) => parameters),
      ) as Plan["workload"]["parameters"],
    },
    // What else goes wrong helps as often as it disturbs.
    faults: [...(random.chance(500_000) ? plan.faults : []), ...inOrder(faults)],
  };
}

/** So many events a plan is directed at that draws them. */
const eventsMax = 8;

/** A state for each seed, all of them alike, and some of what can happen to a member there. */
export const rarePairs: Flavour = {
  name: "pairs",
  lengthMs: [6000, 12_000],
  weight: 3,
  direct(plan, random) {
    const state = random.pick(memberStates);
    const events = possiblePairs.filter((pair) => pair[0] === state).map((pair) => pair[1]);
    return direct(plan, state, random.sample(events, eventsMax), random);
  },
};

/** The flavour of one pair by its name (`transferring/killed`), or null. */
export function pairFlavour(name: string): Flavour | null {
  const pair = pairNamed(name);
  if (pair === null) return null;
  const [state, event] = pair;
  return { name, direct: (plan, random) => direct(plan, state, [event], random) };
}

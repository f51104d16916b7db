/**
 * Guided tours of classic failures: a plan and timed captions. Each has a section of docs/what-happens-when.md under its title.
 */

import type { Plan, Selector } from "../../index.ts";
import { call, named, type UntimedFault } from "./run.ts";

export type Tour = {
  /** In URLs: `#tour=election`. */
  readonly name: string;
  readonly title: string;
  readonly plan: Plan;
  /** Playback starts at the first caption and stops at the last. */
  readonly captions: readonly { readonly atUs: number; readonly text: string }[];
};

/** Five members without clients, with enough latency for their messages to be visible. */
export const freePlan: Plan = {
  ...{ format: 1, name: "playground", seed: 1, members: 5, topology: "mesh", contract: "safe" },
  // A user's action may hit nothing.
  generated: true,
  latency: { minUs: 12_000, meanUs: 15_000 },
  diskUs: { minUs: 3000, meanUs: 4000 },
  settings: { timing: { adaptionMax: 1 } },
  workload: { kind: "kv", clients: 0, thinkMs: 50, keys: 1, parameters: {} },
  ...{ safetyMs: 600_000, livenessMs: 60_000, faults: [] },
};

const leader: Selector = { mode: "x-role", value: "leader" };
const kill: UntimedFault = { kind: "pod-failure", selector: leader, durationMs: null };
const cutOff = (selector: Selector, durationMs: number): UntimedFault => ({
  kind: "network-partition",
  direction: "both",
  selector,
  durationMs,
});
const write = call("write", leader);

/** A script lists actions and captions by millisecond. */
function tour(
  title: string,
  more: Partial<Plan>,
  script: Readonly<Record<number, UntimedFault | string>>,
): Tour {
  const name = title.toLowerCase().replaceAll(" ", "-");
  const steps = Object.entries(script).map(([atMs, step]) => ({ atMs: Number(atMs), step }));
  const faults = steps.flatMap(({ atMs, step }) =>
    typeof step === "string" ? [] : [{ ...step, atMs, id: `at-${atMs}` }],
  );
  const captions = steps.flatMap(({ atMs, step }) =>
    typeof step === "string" ? [{ atUs: atMs * 1000, text: step }] : [],
  );
  return { name, title, plan: { ...freePlan, name, ...more, faults }, captions };
}

/** The tour of this name; null if there is none. */
export function tourNamed(name: string | null): Tour | null {
  return tours.find((one) => one.name === name) ?? null;
}

/** The first leader with this seed, and one of its followers. */
const [first, firstWithLeases, second] = ["e", "b", "a"];

export const tours: readonly Tour[] = [
  tour(
    "Election",
    {},
    {
      800: "The leader's heartbeats reset each follower's election timer, shown as the ring around it.",
      1000: kill,
      1001: "The leader is killed, and the timers run down. The first follower to time out starts a pre-vote and then requests votes.",
      1500: "Three of five votes elect a leader. Its first entry, in the colour of the new term, is committed.",
    },
  ),
  tour(
    "Split vote",
    { members: 4, seed: 5 },
    {
      850: "A majority of four members is three. The leader is about to be killed.",
      1000: kill,
      1001: "Two timers expire almost together. Both candidates vote for themselves, so neither gets three votes.",
      1600: "Each election timeout is random, so one candidate eventually started early enough. The term in between has no leader and no entry.",
    },
  ),
  tour(
    "Log repair",
    {},
    {
      950: "The leader is partitioned, and accepts three writes that reach no other member.",
      1000: cutOff(leader, 700),
      1010: write,
      1030: write,
      1050: write,
      1250: "The others elect a new leader and commit different entries at the same indexes.",
      1550: write,
      1701: "The partition heals. The new leader finds where the logs diverge, and its entries replace the three writes.",
      2000: "All logs are identical. The three writes were never acknowledged, and their clients learn that they had no effect.",
    },
  ),
  tour(
    "Minority",
    {},
    {
      950: "The leader and one follower are partitioned. A write reaches both disks, but two of five members cannot commit it.",
      1000: cutOff(named(first, second), 1500),
      1020: write,
      1300: "The leader loses contact with the majority and steps down. The other three members continue.",
      1650: write,
      1900: "Only the majority has committed anything. The pre-votes of the other two fail, so their term does not increase.",
    },
  ),
  tour(
    "Old leader returns",
    {},
    {
      950: "The leader's process stalls, as in a long pause of its machine. The others continue without it.",
      1000: { kind: "x-event-loop-pause", selector: leader, durationMs: 700 },
      1500: write,
      1690: call("read", named(first)),
      1691: "The old leader resumes, unaware that it was replaced, and a client reads the value from it.",
      2000: "A majority must confirm every read, so the old leader learned of the newer term and returned the new value.",
    },
  ),
  tour(
    "Membership change",
    { members: 3 },
    {
      950: "A follower is replaced. The new member starts as a learner, without a vote; then old and new voters briefly decide by joint consensus.",
      1000: {
        kind: "x-membership",
        change: "replace",
        selector: { mode: "x-role", value: "follower" },
        durationMs: 1,
      },
      1500: "The cluster has left the joint configuration. At no point could two majorities have decided independently.",
    },
  ),
  tour(
    "Bad clock",
    { settings: { ...freePlan.settings, leaseReads: true } },
    {
      950: "With lease reads, a leader serves reads alone until its lease expires by its own clock. This leader's clock almost stops, and it is partitioned.",
      1030: cutOff(leader, 2000),
      1031: { kind: "x-clock-drift", ppm: -900_000, selector: leader, durationMs: null },
      1400: write,
      1401: "The others have a new leader and a new value. The old leader still trusts its lease and serves a stale read. That is why lease reads are off by default.",
      1500: call("read", named(firstWithLeases)),
      1600: "A lease is only as reliable as the clocks.",
    },
  ),
];

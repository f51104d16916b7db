/**
 * Flavours about diverging logs and their repair.
 */

import type { RandomStream } from "@quorate/testkit/random";
import type { Selector } from "../plan.ts";
import {
  type Flavour,
  inOrder,
  moments,
  nearby,
  plainCalls,
  type Timed,
  withCalls,
  withLimits,
} from "./flavour.ts";

/**
 * Entries that are sent again to a follower that has them already, and more: its acknowledgements are lost or late, then it is
 * gone for a moment or misses something, and its leader begins anew where it last heard of it, in small messages, while the
 * others commit.
 */
export const resentEntries: Flavour = {
  name: "resent-entries",
  direct: (plan, random) => {
    const members = random.pick([3, 3, 5]);
    // Far enough apart that a follower has much that it does not know to be committed.
    const minUs = 1000 * random.between(10, 40);
    const faults: Timed[] = [];
    for (const atMs of moments(plan, random, 500, 350)) {
      const name = random.pick(["a", "b", "c", "d", "e"].slice(0, members));
      faults.push(...forgotten(atMs, { mode: "x-names", value: [name] }, random));
    }
    const settings = withLimits(plan, {
      messageBytesMax: random.pick([100, 300]),
      inflightMessagesMax: random.pick([16, 256]),
      catchUpEntries: 1000,
      catchUpBytes: 1_000_000,
      laggardBytesMax: 1_000_000,
    });
    const workload = {
      ...plan.workload,
      parameters: { ...plan.workload.parameters, ...plainCalls, bursts: 2 },
    };
    const thinkMs = Math.ceil((workload.clients * 1000) / random.pick([100, 200]));
    return {
      ...plan,
      members,
      topology: "mesh",
      latency: { minUs, meanUs: minUs + 10_000 },
      settings,
      workload: { ...workload, thinkMs },
      faults: inOrder(faults),
    };
  },
};

/** Nothing that a follower says gets through for about a round trip, and its leader finds that it has to begin anew. */
function forgotten(atMs: number, selector: Selector, random: RandomStream): readonly Timed[] {
  const durationMs = random.between(30, 200);
  const unheard: Timed = {
    atMs,
    durationMs,
    selector,
    kind: "network-loss",
    percent: random.between(70, 100),
    direction: "from",
  };
  const gone: Timed = {
    atMs: atMs + durationMs - random.below(30),
    durationMs: random.between(20, 300),
    selector,
    kind: "pod-kill",
    losesPower: false,
    keepsUnsyncedPercent: 0,
  };
  const missing: Timed = { ...unheard, percent: random.between(5, 40), direction: "to" };
  return [unheard, random.chance(750_000) ? gone : missing];
}

/**
 * Followers with watching clients are unreachable for a while, in a cluster that compacts its log immediately. They need a
 * snapshot, whose transfer may fail. The leader does not change, and must retry by itself.
 */
export const leftBehind: Flavour = {
  name: "left-behind",
  direct: (plan, random) => {
    const members = random.pick([3, 3, 5]);
    const faults: Timed[] = [];
    for (const atMs of moments(plan, random, 1200, 3000))
      faults.push({
        atMs,
        durationMs: random.between(800, 3000),
        selector: { mode: "x-role", value: "follower" },
        kind: "network-partition",
        direction: "both",
      });
    if (random.chance(700_000)) {
      // The last of them comes back when no snapshot gets through, and so it is until everything is healed.
      const lastsMs = random.between(1500, 3000);
      const cutMs = random.between(500, 1500);
      faults.push(
        {
          atMs: plan.safetyMs - cutMs - lastsMs,
          durationMs: lastsMs,
          selector: { mode: "x-role", value: "follower" },
          kind: "network-partition",
          direction: "both",
        },
        {
          atMs: plan.safetyMs - cutMs - lastsMs,
          durationMs: null,
          selector: { mode: "all" },
          kind: "x-snapshot-cut",
          atBytes: random.between(100, 1000),
        },
      );
    }
    const { workload } = plan;
    const { parameters } = workload;
    return {
      ...plan,
      members,
      settings: withLimits(plan, {
        snapshotEntries: random.pick([20, 40]),
        catchUpEntries: random.pick([0, 0, 10]),
        catchUpBytes: 0,
        laggardBytesMax: 4000,
        flushEntries: random.pick([10, 40]),
      }),
      workload: {
        ...workload,
        thinkMs: Math.ceil((workload.clients * 1000) / random.pick([50, 100])),
        parameters: {
          ...parameters,
          shares: { get: 10, put: 60, cas: 15, delete: 10, scan: 2 },
          watchers: random.between(4, 10),
          compacts: random.chance(200_000),
        },
      },
      faults: inOrder(faults),
    };
  },
};

/**
 * Snapshots that take long, while their receiver turns out to need none: its acknowledgements were late, and the leader,
 * which keeps little of its log, thought that it lagged. It goes on by the log, and then the snapshot comes.
 */
export const lateSnapshots: Flavour = {
  name: "late-snapshots",
  direct: (plan, random) => {
    const members = random.pick([3, 3, 5]);
    const faults: Timed[] = [
      {
        atMs: 0,
        durationMs: null,
        selector: { mode: "all" },
        kind: "x-slow-snapshots",
        byMs: random.between(300, 2000),
      },
    ];
    for (const atMs of moments(plan, random, 500, 900)) {
      const name = random.pick(["a", "b", "c", "d", "e"].slice(0, members));
      const selector = { mode: "x-names", value: [name] } as const;
      const lateMs = random.between(400, 900);
      faults.push(
        {
          atMs,
          durationMs: lateMs,
          selector,
          kind: "network-delay",
          direction: "from",
          latencyMs: random.between(300, 700),
          jitterMs: random.below(300),
        },
        // Its leader notices, and begins anew behind what it last heard of.
        {
          atMs: atMs + random.between(200, lateMs),
          durationMs: random.between(5, 150),
          selector,
          kind: "pod-kill",
          losesPower: false,
          keepsUnsyncedPercent: 90,
        },
      );
    }
    const settings = withLimits(plan, {
      snapshotEntries: random.pick([5, 20]),
      flushEntries: 10,
      catchUpEntries: 0,
      catchUpBytes: 0,
      laggardBytesMax: random.pick([200, 500]),
    });
    const workload = { ...plan.workload, clients: 20 };
    const thinkMs = 150;
    return {
      ...plan,
      members,
      topology: "mesh",
      latency: { minUs: 200, meanUs: 700 },
      settings,
      diskUs: { minUs: 100, meanUs: 500 },
      workload: { ...workload, thinkMs, parameters: { ...workload.parameters, ...plainCalls } },
      faults: inOrder(faults),
    };
  },
};

/** Appends that come twice, the second time behind later ones, and before their entries are known to be committed. */
export const overtakenAppends: Flavour = {
  name: "overtaken-appends",
  lengthMs: [3000, 4000],
  direct: (plan, random) => {
    const always = { atMs: 800, durationMs: null, selector: { mode: "all" } } as const;
    const minUs = 1000 * random.between(10, 30);
    const faults = inOrder([
      { ...always, kind: "network-duplicate", percent: random.between(20, 50) },
      { ...always, kind: "network-reorder", percent: random.between(3, 20), byMs: random.between(5, 30) },
    ]);
    return {
      ...{ ...plan, ...nearby, members: 3 },
      latency: { minUs, meanUs: minUs + 500 },
      settings: withLimits(plan, { inflightMessagesMax: 256 }),
      workload: withCalls(plan, 200, { shares: { get: 10, put: 80, cas: 10, delete: 0, scan: 0 } }),
      faults: [...plan.faults, ...faults],
    };
  },
};

/**
 * Flavours about disks that fail.
 */

import type { RandomStream } from "@quorate/testkit/random";
import type { Plan, PowerLossMoment, Selector } from "../plan.ts";
import {
  type Flavour,
  inOrder,
  moments,
  nearby,
  plainCalls,
  type Timed,
  transferAt,
  withCalls,
  withLimits,
} from "./flavour.ts";

/**
 * Syncs that fail, and soon after that the power, of those who went on as of those who did not: what was acknowledged must
 * have been on disks, and not in what every reader of a page cache is shown.
 */
export const failingSyncs: Flavour = {
  name: "failing-syncs",
  direct: (plan, random) => {
    const members = random.pick([1, 3, 3, 5]);
    const faults = moments(plan, random, 800, 1500).flatMap((atMs): readonly Timed[] => {
      const selector = random.pick<Selector>([
        { mode: "one" },
        { mode: "x-role", value: "leader" },
        { mode: "x-target", value: "majority" },
        { mode: "all" },
      ]);
      const lastsMs = random.between(200, 1500);
      const errno = random.pick(["EIO", "EIO", "ENOSPC"] as const);
      const methods = random.pick([["datasync"], ["datasync"], ["sync-directory"], ["write"]]);
      return [
        { atMs, durationMs: lastsMs, selector, kind: "io-fault", errno, methods },
        {
          atMs: atMs + random.below(lastsMs + 100),
          durationMs: random.between(20, 300),
          selector: random.pick<Selector>([
            selector,
            { mode: "x-target", value: "majority" },
            { mode: "all" },
          ]),
          kind: "pod-kill",
          losesPower: random.chance(700_000),
          keepsUnsyncedPercent: random.pick([0, 0, 50]),
        },
      ];
    });
    // Short segments: each new one has a name, and names have to be synced as well.
    const settings = { ...plan.settings, segmentBytes: random.pick([4, 16, 64]) * 1024 };
    return { ...plan, members, settings, workload: withWrites(plan), faults: inOrder(faults) };
  },
};

function withWrites({ workload }: Plan): Plan["workload"] {
  const shares = { get: 20, put: 55, cas: 15, delete: 5, scan: 2 };
  return { ...workload, parameters: { ...workload.parameters, shares } };
}

/**
 * Disks that rot under members who are started again a moment later, while writes go on: what a recovery makes of bits
 * that flipped in entries that count, before anything proves that they were durable.
 */
export const rotAndRestart: Flavour = {
  name: "rot-and-restart",
  // The first damage that a member detects stops it, so many short runs find more.
  lengthMs: [1000, 2000],
  weight: 3,
  direct: (plan, random) => {
    const members = random.pick([3, 5, 5]);
    // The atlas allows corruption on a minority. Each such member is corrupted and restarted several times, or until it
    // detects the damage.
    const names = random.sample(["a", "b", "c", "d", "e"].slice(0, members), Math.floor(members / 2));
    const faults = moments(plan, random, 500, 200).flatMap((atMs) =>
      rotten(atMs, random.pick(names), random),
    );
    return {
      ...plan,
      ...nearby,
      members,
      settings: withLimits(plan, {
        snapshotEntries: random.pick([200, 1000, 10_000]),
        catchUpEntries: random.pick([100, 1000]),
      }),
      workload: busy(plan, random),
      faults: inOrder(faults),
    };
  },
};

function rotten(atMs: number, name: string, random: RandomStream): readonly Timed[] {
  const selector: Selector = { mode: "x-names", value: [name] };
  return [
    { atMs, durationMs: 1, selector, kind: "x-bit-rot", flips: random.pick([1, 1, 3]) },
    {
      // At once: nothing must be written in between that says how far the log is durable.
      atMs,
      durationMs: random.between(20, 400),
      selector,
      kind: "pod-kill",
      losesPower: random.chance(300_000),
      keepsUnsyncedPercent: 0,
    },
  ];
}

/** So many writes that the log is never at rest. */
function busy(plan: Plan, random: RandomStream): Plan["workload"] {
  return withCalls(plan, random.pick([100, 300]), plainCalls);
}

/**
 * Power that fails just while several writes are out: where short segments of the log end, which is often, and wherever two
 * writes were issued together. Any of them may be lost, and power may fail again while the log is put right.
 */
export const untimelyPowerLoss: Flavour = {
  name: "untimely-power-loss",
  lengthMs: [3000, 5000],
  weight: 2,
  direct: (plan, random) => {
    const members = random.pick([1, 3, 3]);
    const names = ["a", "b", "c", "d", "e"].slice(0, members);
    const faults = moments(plan, random, 300, 400).flatMap((atMs): readonly Timed[] => {
      if (random.chance(400_000)) return failingReturn(atMs, random.pick(names), random);
      const selector = random.pick<Selector>([
        { mode: "one" },
        { mode: "x-role", value: "leader" },
        { mode: "x-target", value: "majority" },
        { mode: "all" },
      ]);
      const moment = random.pick(["segment-border", "segment-border", "writes-together"] as const);
      return [aimedLoss(atMs, random.between(300, 1200), selector, moment, random), transferAt(atMs + 20)];
    });
    const limited = withLimits(plan, { snapshotEntries: random.pick([20, 60, 200]), flushEntries: 10 });
    return {
      ...plan,
      ...nearby,
      members,
      settings: { ...limited, segmentBytes: random.pick([1, 1, 2, 8]) * 1024 },
      diskUs: random.pick([
        { minUs: 500, meanUs: 1500 },
        { minUs: 1000, meanUs: 8000 },
      ]),
      workload: withBursts(withWrites({ ...plan, workload: busy(plan, random) }), random),
      faults: inOrder(faults),
    };
  },
};

/**
 * A leader is cut off, and then its disk hangs. While it does the member hears of a later term, of entries that replace its own, and
 * that they are committed: all that is one write to two files, in which the power fails.
 */
export const gatheredWrites: Flavour = {
  name: "gathered-writes",
  lengthMs: [5000, 7000],
  weight: 2,
  direct: (plan, random) => {
    const selector: Selector = { mode: "x-role", value: "leader" };
    const faults: Timed[] = [];
    for (let atMs = 1000; atMs + 1000 < plan.safetyMs; atMs += random.between(1300, 1600)) {
      const cutMs = random.between(400, 600);
      const stallMs = cutMs + random.between(100, 200);
      faults.push(
        { atMs, durationMs: cutMs, selector, kind: "network-partition", direction: "both" },
        { atMs, durationMs: 100, selector, kind: "x-write-load", perSecond: random.pick([100, 500]) },
        { atMs: atMs + 50, durationMs: stallMs, selector, kind: "x-io-stall" },
        aimedLoss(atMs, stallMs + 100, selector, "writes-together", random),
      );
    }
    return {
      ...{ ...plan, ...nearby, members: 3 },
      settings: withLimits(plan, { snapshotEntries: 1000, catchUpEntries: 1000, laggardBytesMax: 1_000_000 }),
      workload: withWrites({ ...plan, workload: withCalls(plan, 100, plainCalls) }),
      faults: inOrder(faults),
    };
  },
};

/** The power of all fails in a write of many sectors, and again when little has been written over what is left of it. */
export const tornBatches: Flavour = {
  name: "torn-batches",
  weight: 2,
  lengthMs: [4000, 6000],
  direct: (plan, random) => {
    const selector: Selector = { mode: "all" };
    const loss = {
      selector,
      durationMs: 20,
      kind: "pod-kill",
      losesPower: true,
      keepsUnsyncedPercent: 70,
    } as const;
    const faults: Timed[] = [];
    for (let atMs = 1000; atMs + 500 < plan.safetyMs; atMs += random.between(900, 1200))
      faults.push(
        { atMs, durationMs: 5, selector, kind: "x-write-load", perSecond: random.pick([3000, 6000]) },
        { ...loss, atMs: atMs + random.between(1, 4) },
        { ...loss, atMs: atMs + 10, when: "leading" },
      );
    return {
      ...{ ...plan, ...nearby, members: random.pick([1, 1, 3]) },
      diskUs: { minUs: 3000, meanUs: 5000 },
      workload: withCalls(plan, 10, plainCalls),
      faults: inOrder(faults),
    };
  },
};

/**
 * A partitioned member, possibly the leader, learns at once of a later term, of entries that replace its own, and that they
 * are committed. It writes all of this together, to two files.
 */
function failingReturn(atMs: number, name: string, random: RandomStream): readonly Timed[] {
  const selector: Selector = { mode: "x-names", value: [name] };
  const lastsMs = random.between(300, 1200);
  return [
    { atMs, durationMs: lastsMs, selector, kind: "network-partition", direction: "both" },
    aimedLoss(atMs + lastsMs - 5, random.between(50, 500), selector, "writes-together", random),
  ];
}

function aimedLoss(
  atMs: number,
  durationMs: number,
  selector: Selector,
  moment: PowerLossMoment,
  random: RandomStream,
): Timed {
  const keepsUnsyncedPercent = random.pick([20, 50, 50, 80]);
  return { atMs, durationMs, selector, kind: "x-aimed-power-loss", moment, keepsUnsyncedPercent };
}

/** Every member that considers itself the leader gets many writes. */
function withBursts(workload: Plan["workload"], random: RandomStream): Plan["workload"] {
  return { ...workload, parameters: { ...workload.parameters, bursts: random.between(0, 2) } };
}

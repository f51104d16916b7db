/**
 * A registry flavour with short, busy runs. Scripts register and deregister at any member, processes are replaced and
 * updated, primaries change, and members crash just after an acknowledgement, on slow links and slow disks.
 */

import type { RandomStream } from "@quorate/testkit/random";
import type { Plan } from "../plan.ts";
import { type Flavour, inOrder, moments, someOf, type Timed } from "./flavour.ts";
import { drawClocks, instances, ofMembers } from "./registry-flavour.ts";

/** All members are well for this long at the end, so that what they agree on can be judged. */
const calmMs = 6000;

const ofInstances: readonly string[] = [
  ...[
    "instances-replaced",
    "instances-replaced",
    "instances-updated",
    "instances-updated",
    "instances-drained",
  ],
  ...["instances-crashed", "instances-leaving", "instances-stopped", "connections-reset"],
];

export const registryMoves: Flavour = {
  name: "registry-moves",
  lengthMs: [20_000, 32_000],
  weight: 3,
  direct: (plan, random) => {
    const directed = { ...plan, members: random.pick([1, 2, 3, 3, 3, 3, 3, 5]) };
    const services = drawServices(random);
    const endMs = plan.safetyMs - calmMs;
    const faults = random.chance(400_000) ? drawClocks(directed, random) : [];
    for (const atMs of moments(plan, random, 1000, random.pick([1500, 3000, 6000]))) {
      for (const fault of drawTrouble(directed, random, atMs)) {
        const durationMs = Math.min(fault.durationMs ?? 0, endMs - fault.atMs);
        if (durationMs > 0) faults.push({ ...fault, durationMs });
      }
    }
    for (const atMs of moments(plan, random, 2000, 1500)) {
      const victims = instances(random.pick(ofInstances), {
        service: random.pick(Object.keys(services)),
        count: 1,
      });
      faults.push({ atMs, durationMs: random.between(1500, 7000), selector: { mode: "one" }, ...victims });
    }
    const contenders = random.pick([0, 2, 2, 3, 4]);
    const hasStandby = contenders > 0 && random.chance(500_000);
    return {
      ...directed,
      topology: "mesh",
      latency: random.pick([
        { minUs: 50, meanUs: 200 },
        { minUs: 200, meanUs: 700 },
        { minUs: 5000, meanUs: 10_000 },
        { minUs: 30_000, meanUs: 40_000 },
      ]),
      settings: {},
      workload: {
        kind: "registry",
        clients: random.below(3),
        thinkMs: 0,
        keys: 1,
        parameters: { services, contenders, hasStandby, callers: random.between(1, 2) },
      },
      faults: inOrder(faults),
    };
  },
};

/** What goes wrong with members at one moment. */
function drawTrouble(plan: Plan, random: RandomStream, atMs: number): readonly Timed[] {
  const selector = someOf(plan.members, 1, random);
  const durationMs = random.pick([300, 2000, 7000]) + random.below(2000);
  const kill = {
    selector,
    kind: "pod-kill",
    losesPower: random.chance(500_000),
    keepsUnsyncedPercent: 50,
  } as const;
  const at = { atMs, durationMs, selector };
  switch (
    random.pick([
      "acknowledgement",
      "acknowledgement",
      "partition",
      "partition",
      "kill",
      "disk",
      "alarm",
      "any",
      "any",
      "any",
    ] as const)
  ) {
    case "acknowledgement":
      return [{ ...at, ...instances("crash-after-acknowledgement", null) }];
    case "partition":
      return [{ ...at, kind: "network-partition", direction: "both" }];
    case "kill":
      return [{ ...at, ...kill, durationMs: durationMs + 4000 }];
    case "disk":
      return random.chance(700_000)
        ? [{ ...at, kind: "io-latency", delayMs: random.pick([20, 100, 500]), percent: 50 }]
        : [{ ...at, kind: "io-fault", errno: random.pick(["EIO", "ENOSPC"] as const), methods: [] }];
    case "alarm":
      return [
        { ...at, durationMs: random.between(1500, 4000), ...instances("corrupt-alarm", null) },
        { ...kill, atMs: atMs + 700, durationMs: 100 },
      ];
    case "any":
      return [{ ...random.pick(ofMembers)(random, plan), atMs } as Timed];
  }
}

function drawServices(random: RandomStream): Readonly<Record<string, unknown>> {
  const all = {
    web: {
      instances: random.between(1, 3),
      ttlMs: random.pick([3000, 6000]),
      callsAny: random.chance(500_000),
    },
    queue: { instances: random.between(1, 2), ttlMs: 6000, isConsistent: true, callsAny: true },
    db: {
      instances: random.between(1, 3),
      isHostBound: true,
      ...random.pick([
        { ttlMs: 0, lookMs: 0 },
        { ttlMs: 0, lookMs: 1000 },
        { ttlMs: 3000, lookMs: 0 },
      ]),
      removeAfterMs: random.pick([null, 2000]),
    },
  };
  return Object.fromEntries(random.sample(Object.entries(all), random.between(2, 3)));
}

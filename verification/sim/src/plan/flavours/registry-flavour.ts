/**
 * The registry's main flavour: the members serve registered instances instead of store clients.
 *
 * Runs last minutes, which expiry, protection and takeover by another member need. They alternate between periods with
 * several concurrent faults and calm periods in which the registry must recover.
 */

import type { RandomStream } from "@quorate/testkit/random";
import { type FaultKind, memberName, type Plan, type Selector } from "../plan.ts";
import { type Flavour, inOrder, type Timed } from "./flavour.ts";

type Maker = (random: RandomStream, plan: Plan) => Omit<Timed, "atMs">;

const someone = (random: RandomStream): Selector =>
  random.pick<Selector>([
    { mode: "one" },
    { mode: "one" },
    { mode: "x-target", value: "minority" },
    { mode: "random-max-percent", value: 100 },
  ]);

/** Long enough that others take over, or not. */
const lasting = (random: RandomStream): number =>
  random.pick([200, 1500, 4500, 8000, 20_000]) + random.below(3000);

/** What happens to instances, or is done to them. */
export const instances = (name: string, parameters: unknown): FaultKind => ({
  kind: "x-custom",
  name,
  parameters,
});

/** What goes wrong between members, and with them. */
export const ofMembers: readonly Maker[] = [
  (random) => ({
    durationMs: lasting(random),
    selector: random.pick<Selector>([
      { mode: "one" },
      { mode: "x-target", value: "minority" },
      { mode: "x-target", value: "bridge" },
      { mode: "x-target", value: "majorities-ring" },
    ]),
    kind: "network-partition",
    direction: random.pick(["both", "both", "to", "from"] as const),
  }),
  (random, { members }) => {
    const [from = 0, to = 0] = random.sample([...Array(members).keys()], 2);
    const [one, other] = random.chance(500_000) ? [from, to] : [to, from];
    return {
      durationMs: lasting(random),
      selector: { mode: "one" },
      kind: "x-link-cut",
      links: members === 1 ? [] : [`${memberName(one)}>${memberName(other)}`],
    };
  },
  (random) => ({
    durationMs: lasting(random),
    selector: someone(random),
    kind: "network-loss",
    percent: random.between(5, 60),
  }),
  (random) => ({
    durationMs: lasting(random),
    selector: someone(random),
    kind: "network-delay",
    latencyMs: random.pick([20, 200, 700]),
    jitterMs: random.below(300),
  }),
  (random) => ({ durationMs: lasting(random), selector: someone(random), kind: "x-clog" }),
  (random) => ({
    durationMs: lasting(random),
    selector: someone(random),
    kind: "pod-kill",
    losesPower: random.chance(500_000),
    keepsUnsyncedPercent: 0,
  }),
  (random) => ({
    durationMs: lasting(random),
    selector: someone(random),
    kind: "pod-kill",
    losesPower: random.chance(500_000),
    keepsUnsyncedPercent: 0,
  }),
  (random) => ({ durationMs: lasting(random), selector: someone(random), kind: "x-event-loop-pause" }),
  (random) => ({ durationMs: lasting(random), selector: someone(random), kind: "x-event-loop-pause" }),
  (random) => ({
    durationMs: random.between(500, 5000),
    selector: { mode: "one" },
    kind: "x-restart-storm",
    everyMs: random.between(300, 3000),
  }),
  (random) => ({
    durationMs: lasting(random),
    selector: someone(random),
    kind: "x-late-timers",
    upToMs: random.between(10, 300),
  }),
  (random) => ({
    durationMs: lasting(random),
    selector: { mode: "one" },
    kind: "x-client-cut",
    direction: random.pick(["to", "from", "both"] as const),
  }),
  (random) => ({
    durationMs: lasting(random),
    selector: { mode: "one" },
    ...instances("journal-lost", null),
  }),
];

/** What happens to instances, and what people do. */
const ofInstances: readonly string[] = [
  ...["instances-killed", "instances-crashed", "instances-stopped", "instances-stopped"],
  ...["instances-cut", "instances-sick", "instances-restless", "instances-leaving", "instances-leaving"],
  ...["instances-drained", "instances-removed", "instances-removed", "service-released"],
  "connections-reset",
];

/** How many instances a service has, and how many of them something happens to. */
const sizes = [1, 2, 3, 3, 5, 8, 12, 20];
/** In the end everything is well for so long, but for clocks: that members agree takes a moment, that the dead go a minute. */
const calmsMs = [12_000, 12_000, 12_000, 80_000];

export const registryFlavour: Flavour = {
  name: "registry",
  lengthMs: [50_000, 120_000],
  weight: 1.5,
  direct: (plan, random) => {
    const members = random.pick([1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
    const directed = { ...plan, members };
    const services = drawServices(random);
    const faults: Timed[] = drawClocks(directed, random);
    const endMs = plan.safetyMs - random.pick(calmsMs);
    for (let atMs = 2000 + random.below(6000); atMs < endMs;) {
      const troubledMs = random.between(2000, 15_000);
      for (let count = random.between(1, 4); count > 0; count--) {
        const beginsMs = atMs + random.below(troubledMs);
        const fault = random.pick(ofMembers)(random, directed);
        const durationMs = Math.min(fault.durationMs ?? 0, endMs - beginsMs);
        if (durationMs > 0) faults.push({ ...fault, atMs: beginsMs, durationMs } as Timed);
      }
      atMs += troubledMs + random.between(1000, 10_000);
    }
    for (let atMs = 3000 + random.below(5000); atMs < plan.safetyMs; atMs += random.between(300, 4000)) {
      const service = random.pick(Object.keys(services));
      const count = random.pick([1, 1, 1, 2, 3, 20]);
      faults.push({
        atMs,
        durationMs: lasting(random),
        selector: random.pick<Selector>([{ mode: "one" }, { mode: "one" }, { mode: "all" }]),
        ...instances(random.pick(ofInstances), { service, count }),
      });
    }
    const latency = random.pick([
      { minUs: 50, meanUs: 200 },
      { minUs: 200, meanUs: 700 },
      { minUs: 5000, meanUs: 10_000 },
    ]);
    const clients = random.between(1, 4);
    const contenders = random.pick([0, 0, 2, 3, 4]);
    return {
      ...directed,
      topology: "mesh",
      latency,
      settings: {},
      workload: {
        kind: "registry",
        clients,
        thinkMs: 0,
        keys: 1,
        parameters: { services, contenders, offersFailing: clients % 2 === 0 },
      },
      faults: inOrder(faults),
    };
  },
};

function drawServices(random: RandomStream): Readonly<Record<string, unknown>> {
  const names = ["web", "db", "mail"].slice(0, random.between(1, 3));
  return Object.fromEntries(
    names.map((name) => {
      const care = random.pick(["reports", "reports", "reports", "looks", "both", "nobody"] as const);
      return [
        name,
        {
          instances: random.pick(sizes),
          ttlMs: care === "reports" || care === "both" ? 1000 * random.pick([3, 6, 15]) : 0,
          lookMs: care === "looks" || care === "both" ? random.pick([500, 1000, 5000]) : 0,
          removeAfterMs: random.pick(care === "reports" ? [0, 0, 0, 10_000, null] : [5000, 15_000, null]),
          isPlain: random.chance(250_000),
        },
      ];
    }),
  );
}

/** Wall clocks that are wrong by up to ten minutes, most of them for good. */
export function drawClocks({ members, safetyMs }: Plan, random: RandomStream): Timed[] {
  const wrong = random.pick([0, 0, 1, 1, members]);
  return random.sample([...Array(members).keys()], wrong).map(
    (place): Timed => ({
      atMs: random.pick([0, random.below(safetyMs)]),
      durationMs: random.pick([null, null, random.between(1000, 60_000)]),
      selector: { mode: "x-names", value: [memberName(place)] },
      kind: "time-offset",
      offsetMs: random.between(-600_000, 600_000),
    }),
  );
}

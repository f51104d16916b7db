/**
 * A registry flavour in which a member expires instances whose heartbeats reach only other members, and its decision then
 * reaches those members.
 *
 * Repeatedly, one member receives nothing while instances restart. Its clients fail over, so two members each hold a
 * different incarnation of the same instance. That member is then partitioned for longer than the instance's TTL, and
 * returns while the others are receiving heartbeats.
 */

import type { RandomStream } from "@quorate/testkit/random";
import { memberName, type Selector } from "../plan.ts";
import { type Flavour, inOrder, type Timed } from "./flavour.ts";
import { instances } from "./registry-flavour.ts";

/** Three attempts by a client, plus time to register at another member. */
const deafMs = 5000;
/** The paused member has resumed by then. */
const wakesMs = 6500;
/** The minimum time without faults at the end. */
const calmMs = 4000;
/** The largest wall clock offset that makes a delayed incarnation appear to be the newest. */
const aheadMsMax = 120_000;

export const registryPartitions: Flavour = {
  name: "registry-cuts",
  lengthMs: [50_000, 90_000],
  direct: (plan, random) => {
    const members = random.pick([3, 3, 3, 4, 5]);
    // The longer the TTL, the longer an instance takes to notice that it was removed.
    const ttlMs = 1000 * random.pick([6, 6, 10, 10, 15]);
    const services = drawServices(ttlMs, random);
    const faults: Timed[] = [];
    const someone = (): string => memberName(random.below(members));
    const ahead = random.chance(300_000) ? someone() : null;
    if (ahead !== null) {
      const offsetMs = random.between(deafMs, aheadMsMax);
      const selector = { mode: "x-names", value: [ahead] } as const;
      faults.push({ atMs: 0, durationMs: null, selector, kind: "time-offset", offsetMs });
    }
    for (let atMs = 3000 + random.below(3000); ;) {
      // A member that receives no heartbeats at all waits twice as long.
      const untilMs = atMs + wakesMs + 2 * ttlMs + random.between(1000, 5000);
      if (untilMs + calmMs > plan.safetyMs) break;
      const selector = { mode: "x-names", value: [ahead ?? someone()] } as const;
      faults.push(
        ...(ahead === null
          ? sleepAndCut(atMs, untilMs, selector, random)
          : [speechless(atMs, untilMs, selector)]),
        ...whatHappens(atMs, untilMs, { selector, names: Object.keys(services) }, random),
      );
      atMs = untilMs + random.between(calmMs, 9000);
    }
    return {
      ...plan,
      members,
      topology: "mesh",
      latency: { minUs: 200, meanUs: 700 },
      settings: {},
      workload: {
        kind: "registry",
        clients: random.below(2),
        thinkMs: 0,
        keys: 1,
        parameters: { services },
      },
      faults: inOrder(faults),
    };
  },
};

/**
 * The member handles its queued requests when it resumes, and is partitioned by then, so a delayed incarnation becomes the
 * newest.
 */
function sleepAndCut(atMs: number, untilMs: number, selector: Selector, random: RandomStream): Timed[] {
  const cutMs = atMs + random.between(1000, deafMs);
  return [
    { atMs, durationMs: random.between(deafMs, wakesMs), selector, kind: "x-event-loop-pause" },
    { atMs: cutMs, durationMs: untilMs - cutMs, selector, kind: "network-partition", direction: "both" },
  ];
}

/** The member receives but cannot send. Its clock is ahead, so its incarnations appear newer than the others. */
function speechless(atMs: number, untilMs: number, selector: Selector): Timed {
  return { atMs, durationMs: untilMs - atMs, selector, kind: "network-partition", direction: "from" };
}

/** Instances restart at once, some become unhealthy, and an operator may act too early after the faults end. */
function whatHappens(
  atMs: number,
  untilMs: number,
  { selector, names }: { readonly selector: Selector; readonly names: readonly string[] },
  random: RandomStream,
): Timed[] {
  const faults = names.map((service): Timed => {
    const count = random.pick([1, 3, 20, 20]);
    const beginsMs = atMs + 1 + random.below(500);
    return { atMs: beginsMs, durationMs: 1, selector, ...instances("instances-killed", { service, count }) };
  });
  const service = random.pick(names);
  if (random.chance(300_000)) {
    const sick = instances("instances-sick", { service, count: random.between(1, 4) });
    faults.push({ atMs: atMs + wakesMs, durationMs: 60_000, selector, ...sick });
  }
  if (random.chance(300_000)) {
    const beginsMs = untilMs + random.between(100, 1500);
    faults.push({ atMs: beginsMs, durationMs: 1, selector, ...instances("service-released", { service }) });
  }
  return faults;
}

function drawServices(ttlMs: number, random: RandomStream): Readonly<Record<string, unknown>> {
  const names = ["web", "db", "mail"].slice(0, random.between(1, 3));
  return Object.fromEntries(
    names.map((name) => [
      name,
      {
        instances: random.pick([1, 2, 3, 4, 6]),
        ttlMs,
        lookMs: random.chance(250_000) ? 1000 : 0,
        removeAfterMs: random.pick([0, 0, 0, 5000]),
        callsAny: random.chance(800_000),
      },
    ]),
  );
}

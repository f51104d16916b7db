/**
 * Flavours about elections and cluster bootstrap.
 */

import { type FaultKind, memberName } from "../plan.ts";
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

/** What makes the others elect. */
const falls: readonly FaultKind[] = [
  { kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 },
  { kind: "x-event-loop-pause" },
  { kind: "network-partition", direction: "both" },
  { kind: "network-partition", direction: "from" },
];

/**
 * Late or duplicated responses during leader changes: a vote from the previous election, or the same vote twice. A response
 * is delayed by about the length of an election, and later messages overtake it.
 */
export const lateAnswers: Flavour = {
  name: "late-answers",
  direct: (plan, random) => {
    const faults: Timed[] = [];
    for (const atMs of moments(plan, random, 300, 1200)) {
      const percent = random.between(10, 60);
      const durationMs = random.between(1000, 4000);
      const selector = { mode: "all" } as const;
      const byMs = random.pick([150, 300, 600, 1200]);
      faults.push({ atMs, durationMs, selector, kind: "network-reorder", percent, byMs });
      if (random.chance(500_000))
        faults.push({ atMs, durationMs, selector, kind: "network-duplicate", percent });
    }
    for (const atMs of moments(plan, random, 1000, 2000)) {
      faults.push({
        atMs,
        durationMs: random.between(200, 1500),
        selector: { mode: "x-role", value: "leader" },
        ...random.pick(falls),
      });
    }
    // A transfer skips the pre-vote, and a slow disk keeps a candidate waiting for votes.
    faults.push(...moments(plan, random, 500, 80).map(transferAt));
    return {
      ...plan,
      ...nearby,
      diskUs: { minUs: 5000, meanUs: 15_000 },
      members: random.pick([3, 4, 5]),
      workload: withCalls(plan, 10, plainCalls),
      faults: inOrder(faults),
    };
  },
};

/**
 * A member with a stalled disk is the only one that reaches the others, and then loses its power. For some seconds, its next process
 * receives only what was sent to the former one.
 */
export const lateForRestarted: Flavour = {
  name: "late-for-restarted",
  lengthMs: [6000, 10_000],
  direct: (plan, random) => {
    const members = random.pick([3, 5, 5, 5]);
    const names = Array.from({ length: members }, (_, place) => memberName(place));
    const faults: Timed[] = [];
    for (let atMs = 1000; atMs + 4500 < plan.safetyMs; atMs += 4500) {
      const [name = "", ...others] = random.sample(names, members);
      const selector = { mode: "x-names", value: [name] } as const;
      const links = others.flatMap((from) => others.flatMap((to) => (from === to ? [] : `${from}>${to}`)));
      const [stallMs, byMs] = [random.between(600, 900), random.between(3000, 3400)];
      const late = { atMs: atMs + 50, durationMs: stallMs - 50, selector, direction: "to" } as const;
      const crash = { atMs: atMs + stallMs - 1, selector };
      faults.push(
        { atMs, durationMs: stallMs, selector, kind: "x-io-stall" },
        {
          atMs,
          durationMs: 30,
          selector: { mode: "x-role", value: "leader" },
          kind: "x-write-load",
          perSecond: 300,
        },
        { atMs, durationMs: stallMs, selector: { mode: "all" }, kind: "x-link-cut", links },
        { ...late, kind: "network-duplicate", percent: 100 },
        { ...late, kind: "network-reorder", percent: 50, byMs },
        { ...crash, durationMs: byMs, kind: "network-loss", direction: "to", percent: 100 },
        {
          ...crash,
          durationMs: random.between(10, 100),
          kind: "pod-kill",
          losesPower: true,
          keepsUnsyncedPercent: 0,
        },
      );
    }
    return {
      ...plan,
      ...nearby,
      members,
      workload: withCalls(plan, 10, plainCalls),
      faults: inOrder(faults),
    };
  },
};

/**
 * A leader that is deposed and elected again before all acknowledgements of its first term have come: what they acknowledge
 * was replaced meanwhile. It and one follower are ahead of the others when a majority cannot hear it any more.
 */
export const reinstatedLeader: Flavour = {
  name: "reinstated-leader",
  direct: (plan, random) => {
    const members = random.pick([4, 5, 5]);
    const selector = { mode: "x-role", value: "leader" } as const;
    const faults: Timed[] = [];
    for (const atMs of moments(plan, random, 500, 1500)) {
      const lateMs = random.between(100, 600);
      const cutMs = atMs + random.below(lateMs);
      const cutForMs = random.between(300, 1000);
      faults.push(
        // The acknowledgements in flight when the leader is partitioned arrive much later.
        {
          atMs,
          durationMs: lateMs + random.below(300),
          selector,
          kind: "network-reorder",
          percent: random.between(30, 90),
          byMs: random.between(800, 3000),
          direction: "to",
        },
        {
          atMs: cutMs,
          durationMs: cutForMs,
          selector,
          kind: "network-partition",
          direction: "both",
          target: { mode: "fixed", value: Math.floor(members / 2) + 1 },
        },
        ...[100, 200, 300, 400].map((laterMs) => transferAt(cutMs + cutForMs + 900 + laterMs)),
        // Its successor has replaced what they had, and goes.
        {
          atMs: cutMs + cutForMs + random.below(200),
          durationMs: random.between(300, 900),
          selector,
          ...random.pick([
            { kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 } as const,
            { kind: "x-event-loop-pause" } as const,
            { kind: "network-partition", direction: "both" } as const,
          ]),
        },
      );
    }
    const settings = withLimits(plan, {
      messageBytesMax: random.pick([200, 2000]),
      inflightMessagesMax: 256,
    });
    const parameters = { ...plan.workload.parameters, ...plainCalls, bursts: 2 };
    return {
      ...plan,
      members,
      topology: "mesh",
      settings,
      latency: { minUs: 200, meanUs: 700 },
      workload: { ...plan.workload, parameters },
      faults: inOrder(faults),
    };
  },
};

/**
 * Followers that receive nothing from the leader, and may or may not reach it, while the leader remains. Their campaigns
 * fail, and they must follow it again when they reconnect, the last of them in the liveness phase.
 */
export const deafFollowers: Flavour = {
  name: "deaf-followers",
  direct: (plan, random) => {
    const members = random.pick([3, 3, 5]);
    const deaf = (atMs: number, durationMs: number | null): Timed => ({
      atMs,
      durationMs,
      selector: { mode: "x-role", value: "follower" },
      kind: "network-partition",
      direction: random.pick(["both", "to", "to"] as const),
    });
    const faults = moments(plan, random, 1000, 2500).map((atMs) => deaf(atMs, random.between(200, 2000)));
    // As long as it takes some members to time out, and others not.
    faults.push(deaf(plan.safetyMs - random.between(400, 2000), null));
    return { ...plan, members, faults: inOrder(faults) };
  },
};

/**
 * The members of a new cluster start one after another and die during the bootstrap, so some join only after the others
 * have committed entries.
 */
export const scatteredBirths: Flavour = {
  name: "scattered-births",
  direct: (plan, random) => {
    const members = random.pick([3, 3, 5]);
    const late = random.between(0, Math.floor(members / 2));
    const faults: Timed[] = [];
    for (let place = 0; place < members; place++) {
      const selector = { mode: "x-names", value: [memberName(random.below(members))] } as const;
      const isLate = place < late;
      faults.push({
        atMs: isLate ? 0 : random.between(10, random.pick([120, 4000])),
        durationMs: isLate ? random.between(1000, 8000) : random.between(10, 1500),
        selector,
        ...(random.chance(500_000)
          ? ({ kind: "pod-failure" } as const)
          : ({ kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: random.pick([0, 50]) } as const)),
      });
    }
    for (const atMs of moments(plan, random, 5000, 4000)) {
      faults.push({
        atMs,
        durationMs: random.between(20, 800),
        selector: random.pick([{ mode: "one" }, { mode: "all" }] as const),
        kind: "pod-kill",
        losesPower: random.chance(500_000),
        keepsUnsyncedPercent: 0,
      });
    }
    return { ...plan, members, faults: inOrder(faults) };
  },
};

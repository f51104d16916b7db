/**
 * Flavours about what no healing makes quicker: round trips and writes that take as long as the configured election timeout, or longer.
 */

import type { Plan } from "../plan.ts";
import { type Flavour, nearby, withLimits } from "./flavour.ts";

/** Each profile with the longest way, in milliseconds, for which its widest window leaves room besides heartbeats and disks. */
const reaches = [
  { profile: "lan", oneWayMs: 120 },
  { profile: "default", oneWayMs: 200 },
  { profile: "default", oneWayMs: 200 },
  { profile: "wan", oneWayMs: 200 },
] as const;

/** What somebody sets who knows how slow everything is: no short timeouts, and more than a single entry on its way, or waiting for the disk. */
function patient(plan: Plan, profile: string): Plan["settings"] {
  const limits = {
    ...{ requestTimeoutMs: 5000, quorumLossMs: 3000, changeTimeoutMs: 30_000 },
    ...{ inflightMessagesMax: 256, inflightBytesMax: 0, bufferedBytesMax: 1024 * 1024 },
  };
  return { ...withLimits(plan, limits), profile, timing: {} };
}

/**
 * Besides all that the swarm drew: members on different continents. Whatever waits for an answer has to follow what is measured, or
 * it never gets one; and it has to do so from the start, when nothing is measured yet.
 */
export const farApart: Flavour = {
  name: "far-apart",
  lengthMs: [8000, 20_000],
  direct: (plan, random) => {
    const { profile, oneWayMs } = random.pick(reaches);
    const minUs = 1000 * random.between(40, oneWayMs);
    const latency = { minUs, meanUs: minUs + random.pick([0, 500, 5000]) };
    return {
      ...plan,
      members: Math.max(plan.members, 2),
      topology: "mesh",
      latency,
      healedLatency: latency,
      settings: patient(plan, profile),
    };
  },
};

/**
 * Besides all that the swarm drew: disks that are throttled from the first moment. What is over in milliseconds elsewhere, a birth
 * or a start, takes seconds, and faults fall into the middle of it.
 */
export const lameDisks: Flavour = {
  name: "lame-disks",
  lengthMs: [8000, 20_000],
  direct: (plan, random) => {
    const minUs = 1000 * random.between(30, 150);
    return {
      ...plan,
      ...nearby,
      members: Math.max(plan.members, 2),
      diskUs: { minUs, meanUs: minUs + minUs / 5 },
      // A vote may have to wait for a new segment, which is several syncs, and has to fit into the widest window.
      settings: patient(plan, minUs > 70_000 ? "wan" : "default"),
    };
  },
};

/**
 * A flavour about distance: round trips longer than the configured election timeout, which no healing makes shorter.
 */

import { type Flavour, withLimits } from "./flavour.ts";

/** Each profile with the longest way, in milliseconds, for which its widest window leaves room besides heartbeats and disks. */
const reaches = [
  { profile: "lan", oneWayMs: 120 },
  { profile: "default", oneWayMs: 200 },
  { profile: "default", oneWayMs: 200 },
  { profile: "wan", oneWayMs: 200 },
] as const;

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
    // Nobody who lives so far apart sets these short, or lets a single entry travel in a round trip.
    const limits = {
      ...{ requestTimeoutMs: 5000, quorumLossMs: 3000, changeTimeoutMs: 30_000 },
      ...{ inflightMessagesMax: 256, inflightBytesMax: 0 },
    };
    return {
      ...plan,
      members: Math.max(plan.members, 2),
      topology: "mesh",
      latency,
      healedLatency: latency,
      settings: { ...withLimits(plan, limits), profile, timing: {} },
    };
  },
};

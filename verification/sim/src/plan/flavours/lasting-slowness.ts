/**
 * Flavours about slowness that remains after healing: round trips and writes that take at least the configured election
 * timeout.
 */

import type { Plan } from "../plan.ts";
import { type Flavour, inOrder, moments, nearby, type Timed, withLimits } from "./flavour.ts";

/** Each profile with the longest way, in milliseconds, for which its widest window leaves room besides heartbeats and disks. */
const reaches = [
  { profile: "lan", oneWayMs: 120 },
  { profile: "default", oneWayMs: 200 },
  { profile: "default", oneWayMs: 200 },
  { profile: "wan", oneWayMs: 200 },
] as const;

/** Settings suited to a slow cluster: no short timeouts, and more than one entry in flight or waiting for the disk. */
function patient(plan: Plan, profile: string): Plan["settings"] {
  const limits = {
    ...{ requestTimeoutMs: 5000, quorumLossMs: 3000, changeTimeoutMs: 30_000 },
    ...{ inflightMessagesMax: 256, inflightBytesMax: 0, bufferedBytesMax: 1024 * 1024 },
  };
  // With checkpoints more often than they can be committed a cluster is never at rest.
  const leaseCheckpointMs = plan.settings["leaseCheckpointMs"] === 0 ? 0 : 2000;
  return { ...withLimits(plan, limits), profile, timing: {}, leaseCheckpointMs };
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
 * Adds to the swarm's plan: disks that are throttled from the start. A bootstrap or restart takes seconds instead of
 * milliseconds, so faults occur in the middle of it.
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

/**
 * Members that are killed among the syncs of a snapshot or a segment, and again among those of the recovery, with and without
 * their power: what a start finds in the page cache is not on the disk for that.
 */
export const interruptedRecoveries: Flavour = {
  name: "interrupted-recoveries",
  direct: (plan, random) => {
    const syncMs = random.between(5, 30);
    const storm = (): Pick<Timed, "durationMs"> & { kind: "x-restart-storm"; everyMs: number } => {
      const everyMs = random.between(syncMs, 6 * syncMs);
      return { kind: "x-restart-storm", everyMs, durationMs: everyMs * random.between(2, 4) };
    };
    // A first start takes about fifteen syncs.
    const faults: Timed[] = [
      { atMs: random.between(10, 18) * syncMs, selector: { mode: "all" }, ...storm() },
    ];
    for (const atMs of moments(plan, random, 1000, 700)) {
      const durationMs = random.between(400, 1200);
      const when = random.pick([
        "awaiting-snapshot",
        "taking-snapshot",
        "making-snapshot",
        "new-segment",
      ] as const);
      faults.push(
        {
          atMs,
          durationMs,
          selector: { mode: "x-role", value: "follower" },
          kind: "network-partition",
          direction: "both",
        },
        { atMs: atMs + durationMs, when, selector: { mode: "x-met" }, ...storm() },
      );
    }
    const limits = { snapshotEntries: 10, catchUpEntries: 0, catchUpBytes: 0, laggardBytesMax: 500 };
    const settings = { ...withLimits(plan, limits), segmentBytes: 4096 };
    return {
      ...plan,
      ...nearby,
      members: random.pick([3, 3, 5]),
      diskUs: { minUs: 1000 * syncMs, meanUs: 1300 * syncMs },
      settings: patient({ ...plan, settings }, "default"),
      faults: inOrder(faults),
    };
  },
};

/**
 * Member settings beyond those that every swarm plan sets. Most plans keep most defaults. Drawn values favour small and
 * extreme ones, which make tables fill up, chunks end and timeouts expire.
 *
 * Three settings are never drawn, because they are meant to stop a cluster or would keep it from starting: `quotaBytes`
 * (all writes are rejected, including the final probes), the log's `queueBytesMax` (a member that exceeds it exits), and
 * `encryption` (it needs key files).
 */

import type { StorageTuning } from "@quorate/store";
import type { RandomStream } from "@quorate/testkit/random";
import type { Plan } from "./plan.ts";

type Values = Readonly<Record<string, readonly unknown[]>>;

/** Of members, their stores, and their upkeep. */
const settings: Values = {
  profile: ["lan", "wan"],
  timing: [
    { heartbeatMs: 20, electionMinMs: 60, electionMaxMs: 120 },
    { heartbeatMs: 100, electionMinMs: 1000, electionMaxMs: 2000 },
    { adaptionMax: 1 },
    { adaptionMax: 10 },
  ],
  strictReconfig: [false],
  flushEntriesMax: [1, 10, 100],
  rangePageRows: [1, 3],
  watchLimits: [
    { bufferEventsMax: 1, catchUpRevisionsMax: 1 },
    { bufferBytesMax: 100, catchUpBytesMax: 1 },
    { catchUpRevisionsMax: 10 },
    { totalBytesMax: 1000 },
  ],
  autoCompaction: [
    { mode: "periodic", retentionMs: 100 },
    { mode: "periodic", retentionMs: 2000 },
  ],
  corruptCheckMs: [400, 400, 3000],
  compactHashCheck: [true],
  initialCorruptCheck: [true],
  leaseCheckpointMs: [100, 2000],
  segmentBytes: [1024, 1024, 4096, 1024 * 1024],
  log: [
    { cacheEntriesMax: 1, snapshotsKept: 1 },
    { cacheBytesMax: 0, batchBytesMax: 1 },
    { cacheEntriesMax: 10, batchBytesMax: 500 },
  ],
};

/** Of their limits. */
const limits: Values = {
  proposalsMax: [1, 5, 50],
  proposalBytesMax: [300, 3000],
  commandBytesMax: [1000],
  readsMax: [1, 5],
  inboxMax: [10, 100],
  uncommittedBytesMax: [300, 3000],
  messageBytesMax: [1],
  inflightBytesMax: [0, 1],
  sessionsMax: [1, 4, 4, 20],
  snapshotEntries: [1, 5],
  snapshotAgeMs: [100, 2000],
  flushBytes: [1, 2000],
  bufferedBytesMax: [1, 20_000],
  requestTimeoutMs: [100, 1000],
  quorumLossMs: [100, 500],
  diskStallMs: [500, 5000],
  changeTimeoutMs: [300, 3000],
  promotionLagMax: [0, 10],
  stepDownLagMax: [0, 10],
  flushIntervalMs: [1000, 5000],
};

const messageBytesMaxDefault = 1024 * 1024;

/** In so many of a million cases a plan says something of a setting; which of these is drawn for each plan. */
const sharesPerMillion = [0, 40_000, 100_000, 300_000] as const;

/** A plan with settings that are seldom touched. */
export function withOddSettings(plan: Plan, random: RandomStream): Plan {
  const perMillion = random.pick(sharesPerMillion);
  const draw = (all: Values): Readonly<Record<string, unknown>> =>
    Object.fromEntries(
      Object.entries(all).flatMap(([name, values]) =>
        random.chance(perMillion) ? [[name, random.pick(values)]] : [],
      ),
    );
  const others = { ...draw(settings), limits: draw(limits) };
  return { ...plan, settings: joinSettings(plan.settings, others) };
}

/** Lets the members of a third of the plans rest. In half of those, the clients leave them idle periods. */
export function withRest(plan: Plan, random: RandomStream): Plan {
  if (!random.chance(333_000)) return plan;
  const { settings, workload } = plan;
  const lulls = random.chance(500_000) && { lullMs: random.between(1000, 2500) };
  return {
    ...plan,
    settings: { ...settings, restWhenIdle: true },
    workload: { ...workload, parameters: { ...workload.parameters, ...lulls } },
  };
}

/** Sizes of the store's blocks, mostly so small that a few keys cause splits, merges and separately stored values. */
export function drawStorageTuning(random: RandomStream): Partial<StorageTuning> {
  if (random.below(4) === 0) return {};
  return {
    blockBytes: random.pick([100, 300, 1000]),
    pageRows: random.pick([2, 5, 128]),
    inlineValueBytes: random.pick([1, 20, 1000]),
    blockDeltaEntries: random.pick([1, 4, 64]),
    deltaEntries: random.pick([1, 10, 1000]),
    compactionBatch: random.pick([1, 10, 1000]),
    cachedBlocks: random.pick([1, 3, 100]),
    migratedRecords: random.pick([10, 1000]),
    replayedVersions: random.pick([5, 1000]),
  };
}

/** Settings with others in their place, and limits that fit together. */
export function joinSettings(before: Plan["settings"], others: Plan["settings"]): Plan["settings"] {
  const joined: Record<string, number> = { ...limitsOf(before), ...limitsOf(others) };
  // A whole message has to fit into what may be under way.
  const { inflightBytesMax = 0, messageBytesMax = messageBytesMaxDefault } = joined;
  if (inflightBytesMax > 0) joined["inflightBytesMax"] = Math.max(inflightBytesMax, messageBytesMax);
  return { ...before, ...others, limits: joined };
}

/**
 * Gives a plan more time to respond if it replicates only one entry per round trip. On slow disks that is about 40 a second,
 * and bursts leave thousands of entries ahead of the probes (seed 9429).
 */
export function withTimeForBacklog(plan: Plan): Plan {
  const { messageBytesMax, inflightMessagesMax } = limitsOf(plan.settings);
  return messageBytesMax === 1 && inflightMessagesMax === 1
    ? { ...plan, livenessMs: Math.max(plan.livenessMs, 180_000) }
    : plan;
}

function limitsOf({ limits: found }: Plan["settings"]): Readonly<Record<string, number>> {
  return typeof found === "object" && found !== null ? (found as Readonly<Record<string, number>>) : {};
}

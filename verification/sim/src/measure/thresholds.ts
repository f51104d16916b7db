/**
 * Thresholds: upper limits on a scenario's measurements. A run fails if it exceeds one, or lacks the measurement.
 */

import { percentile, type RunMeasurement } from "./measurement.ts";

/** A value, or why there is none. */
type Reading = number | { readonly missing: string };

type Threshold = {
  /** In a few words, for people. */
  readonly title: string;
  readonly unit: string;
  readonly measure: (measured: RunMeasurement) => Reading;
};

/** An outage that never ended ranks above all others. */
function recovery({ outages }: RunMeasurement, percent: number): Reading {
  if (outages.length === 0)
    return { missing: "no leader was lost; add a fault that stops the leader, or remove the threshold" };
  const times = outages.map(({ lostAtMs, recoveredAtMs }) => (recoveredAtMs ?? Infinity) - lostAtMs);
  const timeMs = percentile(times, percent);
  if (Number.isFinite(timeMs)) return timeMs;
  const lostAt = `${rounded(outages[times.indexOf(timeMs)]?.lostAtMs ?? 0)} ms`;
  return {
    missing: `the cluster did not recover from the loss of its leader at ${lostAt} before safetyMs ended`,
  };
}

const percentOf = (part: number, whole: number, what: string): Reading =>
  whole === 0 ? { missing: `no client sent a ${what}` } : (100 * part) / whole;

/** Without a leader these values are 0, which says nothing about the cluster. */
const ifLed = ({ elections }: RunMeasurement, value: number): Reading =>
  elections.leaders === 0 ? { missing: "no leader was elected" } : value;

/** All that can be set, by the names that scenario files use. */
const thresholdTable = {
  recoveryP50Ms: {
    title: "recovery time, median",
    unit: "ms",
    measure: (measured) => recovery(measured, 50),
  },
  recoveryP90Ms: {
    title: "recovery time, 90th percentile",
    unit: "ms",
    measure: (measured) => recovery(measured, 90),
  },
  recoveryP99Ms: {
    title: "recovery time, 99th percentile",
    unit: "ms",
    measure: (measured) => recovery(measured, 99),
  },
  recoveryMaxMs: {
    title: "recovery time, longest",
    unit: "ms",
    measure: (measured) => recovery(measured, 100),
  },
  unrecovered: {
    title: "lost leaders after which no write was acknowledged",
    unit: "",
    measure: (measured) =>
      ifLed(measured, measured.outages.filter(({ recoveredAtMs }) => recoveredAtMs === null).length),
  },
  failedPercent: {
    title: "requests without a response",
    unit: "%",
    measure: ({ requests: { writes, reads, answered } }) =>
      percentOf(writes + reads - answered, writes + reads, "request"),
  },
  unknownPercent: {
    title: "writes that may or may not have had an effect",
    unit: "%",
    measure: ({ requests }) => percentOf(requests.unknown, requests.writes, "write"),
  },
  writeP99Ms: {
    title: "acknowledged writes, 99th percentile",
    unit: "ms",
    measure: ({ requests }) => requests.writeMs.p99 ?? { missing: "no write was acknowledged" },
  },
  lagMaxEntries: {
    title: "replica lag, largest",
    unit: "entries",
    measure: (measured) => ifLed(measured, measured.lag.maxEntries),
  },
  lagMaxMs: {
    title: "replica lag, longest",
    unit: "ms",
    measure: (measured) => ifLed(measured, measured.lag.maxMs),
  },
  leaderChanges: {
    title: "leader changes",
    unit: "",
    measure: (measured) => ifLed(measured, measured.elections.leaderChanges),
  },
  candidaciesInTerm: {
    title: "candidacies in one term",
    unit: "",
    measure: (measured) => ifLed(measured, measured.elections.mostInTerm),
  },
} as const satisfies Readonly<Record<string, Threshold>>;

export type ThresholdName = keyof typeof thresholdTable;

/** Upper limits by name. */
export type Thresholds = Partial<Readonly<Record<ThresholdName, number>>>;

/** A threshold and what was measured. */
export type ThresholdResult = {
  readonly name: ThresholdName;
  readonly title: string;
  readonly unit: string;
  readonly limit: number;
  /** Null if the measurement is missing, which breaks the threshold. */
  readonly measured: number | null;
  /** Why the measurement is missing; null if it is not. */
  readonly missing: string | null;
  readonly isBroken: boolean;
};

export const thresholdNames = Object.keys(thresholdTable) as readonly ThresholdName[];

const unmeasured = { missing: "runs of this workload are not measured; remove the threshold" };

/** Compares a run with its thresholds, in the order of their definitions. `measured` is null for an unmeasured run. */
export function compareWithThresholds(
  thresholds: Thresholds,
  measured: RunMeasurement | null,
): readonly ThresholdResult[] {
  return thresholdNames.flatMap((name): ThresholdResult[] => {
    const limit = thresholds[name];
    if (limit === undefined) return [];
    const { title, unit, measure }: Threshold = thresholdTable[name];
    const value = measured === null ? unmeasured : measure(measured);
    return typeof value === "number"
      ? [{ name, title, unit, limit, measured: value, missing: null, isBroken: value > limit }]
      : [{ name, title, unit, limit, measured: null, missing: value.missing, isBroken: true }];
  });
}

/** The thresholds that are broken, in one line; null: none is. */
export function describeBroken(results: readonly ThresholdResult[]): string | null {
  const above = results.flatMap(({ name, title, unit, limit, measured, isBroken }) =>
    isBroken && measured !== null
      ? [`${title}: ${`${rounded(measured)} ${unit}`.trim()}, limit ${limit} (${name})`]
      : [],
  );
  const texts = [
    ...(above.length === 0 ? [] : [`above its threshold: ${above.join("; ")}`]),
    ...results.flatMap(({ name, missing }) =>
      missing === null ? [] : [`no measurement for the threshold ${name}: ${missing}`],
    ),
  ];
  return texts.length === 0 ? null : texts.join("; ");
}

function rounded(value: number): string {
  return Number.isInteger(value) ? String(value) : value.toFixed(value < 10 ? 2 : 1);
}

/**
 * Collects the measurements of all rounds, and prints their medians as one Markdown table.
 */

import { median } from "@quorate/foundation";
import { format, printHeader, printRow } from "../coordination/sides.ts";

export type SystemName = "this build" | "other build" | "Redis";

/** One system's result for one row in one round. `cost` is CPU time per call, or memory. */
export type Sample = {
  readonly title: string;
  readonly size: string;
  readonly cost: number;
  readonly unit: "µs" | "MiB";
  /** Log entries per call, where the load has a log. */
  readonly entries: number | null;
};

export type Round = readonly (Sample & { readonly system: SystemName })[];

function costCell(samples: readonly Sample[]): string {
  const [first] = samples;
  if (first === undefined) return "";
  const cost = median(samples.map((sample) => sample.cost));
  return first.unit === "µs" && cost >= 10_000
    ? `${format(cost / 1_000)} ms`
    : `${format(cost)} ${first.unit}`;
}

function medianCell(values: readonly number[]): string {
  const value = median(values);
  return value > 0 && value < 0.01 ? "< 0.01" : value.toFixed(value < 10 ? 2 : 0);
}

function entriesCell(samples: readonly Sample[]): string {
  const entries = samples.flatMap((sample) => sample.entries ?? []);
  return entries.length === 0 ? "" : medianCell(entries);
}

/** Divides round by round, because only the values of one round come from the same state of the machine. */
function ratioCell(own: readonly Sample[], others: readonly Sample[]): string {
  const ratios = own.flatMap(({ cost }, round) => (others[round] ? [cost / others[round].cost] : []));
  return ratios.length === 0 ? "" : medianCell(ratios);
}

/** `otherName` is the version of the other build, if there is one. */
export function printReport(rounds: readonly Round[], otherName: string | null): void {
  const all = rounds.flat();
  const hasRedis = all.some(({ system }) => system === "Redis");
  printHeader(
    ...["load", "size", "CPU time per call", "log entries per call"],
    ...(otherName === null ? [] : [`share of ${otherName}`, `log entries of ${otherName}`]),
    ...(hasRedis ? ["one Redis", "times Redis"] : []),
  );
  for (const [title, samples] of Map.groupBy(all, (sample) => sample.title)) {
    const of = (system: SystemName): Sample[] => samples.filter((sample) => sample.system === system);
    const [own, other, redis] = [of("this build"), of("other build"), of("Redis")];
    const share = other.length === 0 ? `not in ${otherName}` : ratioCell(own, other);
    printRow(
      ...[title, samples[0]?.size ?? "", costCell(own), entriesCell(own)],
      ...(otherName === null ? [] : [share, entriesCell(other)]),
      ...(hasRedis ? [costCell(redis), ratioCell(own, redis)] : []),
    );
  }
}

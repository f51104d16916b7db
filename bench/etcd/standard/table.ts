/**
 * Runs the selected scenarios in rounds, and prints their rows as a Markdown table.
 */

import { median } from "@quorate/foundation";
import { UsageError } from "../../command-line.ts";
import { formatNumber } from "../../table.ts";
import { isGrowth, isSelected, rounds, size } from "../options.ts";
import type { Server } from "../servers.ts";
import { kubernetes } from "./kubernetes.ts";
import { largeReads } from "./large-reads.ts";
import { requests } from "./requests.ts";
import { type Row, type Sample, type Scenario, Trial } from "./trial.ts";

/** One server at one size. */
type Column = { readonly server: Server; readonly size: number };

const growthFactor = 10;

/** The scenarios with only the rows that the options select. @throws UsageError if there are none */
export function selectScenarios(): Scenario[] {
  const isWanted = ({ name, growsWith }: Row): boolean =>
    isSelected(name) && (!isGrowth || growsWith !== undefined);
  const selected = [kubernetes, ...requests, ...largeReads]
    .map((scenario) => ({ ...scenario, rows: scenario.rows.filter(isWanted) }))
    .filter(({ rows }) => rows.length > 0);
  if (selected.length === 0) throw new UsageError("--only selects no row; --list prints their names");
  return selected;
}

/** Returns each column's trials. Only one cluster runs at a time, and every other round reverses the order. */
async function runRounds(scenario: Scenario, columns: readonly Column[]): Promise<Trial[][]> {
  const runs = columns.map((column) => ({ ...column, trials: [] as Trial[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { server, size, trials } of round % 2 === 0 ? runs : runs.toReversed()) {
      try {
        await using cluster = await server.startCluster();
        const trial = new Trial(cluster, scenario.rows, size);
        await scenario.run(trial);
        trials.push(trial);
      } catch (error) {
        // The other rounds and rows are still worth having.
        console.error(`${scenario.rows[0]?.name}: round ${round + 1} failed on ${server.name}:`, error);
        process.exitCode = 1;
      }
    }
  }
  return runs.map(({ trials }) => trials);
}

function formatUs(us: number): string {
  return us < 10_000 ? `${formatNumber(us)} µs` : `${formatNumber(us / 1000)} ms`;
}

function formatCell({ unit }: Row, samples: readonly Sample[]): string {
  if (samples.length === 0) return "no result";
  const of = (read: (sample: Sample) => number | null | undefined): number =>
    median(samples.map((sample) => read(sample) ?? 0));
  const value = of(({ value }) => value);
  if (unit !== "µs") return `${formatNumber(value)} ${unit}`;
  if (samples[0]?.load === null)
    return `${formatUs(value)} (${formatNumber(of(({ elapsedMs }) => elapsedMs))} ms)`;
  const [rate, p50, p99] = (["perSecond", "p50Ms", "p99Ms"] as const).map((field) =>
    formatNumber(of(({ load }) => load?.[field])),
  );
  return `${formatUs(value)} (${rate}/s, ${p50} / ${p99} ms)`;
}

/** The ratio of the medians, and the range of the rounds' ratios. */
function formatRatio(dividends: readonly Sample[] = [], divisors: readonly Sample[] = []): string {
  if (dividends.length === 0 || divisors.length === 0) return "";
  const ratio = median(dividends.map(({ value }) => value)) / median(divisors.map(({ value }) => value));
  if (dividends.length < rounds || divisors.length < rounds) return `${formatNumber(ratio)} (rounds failed)`;
  if (rounds === 1) return formatNumber(ratio);
  const ratios = dividends.map(({ value }, round) => value / (divisors[round]?.value ?? Number.NaN));
  return `${formatNumber(ratio)} (${formatNumber(Math.min(...ratios))} to ${formatNumber(Math.max(...ratios))})`;
}

function printLine(cells: readonly string[]): void {
  console.log(`| ${cells.join(" | ")} |`);
}

function printHeader(cells: readonly string[]): void {
  console.log();
  printLine(cells);
  console.log(`${"|---".repeat(cells.length)}|`);
}

function samplesOf(row: Row, trials: readonly Trial[]): Sample[] {
  return trials.flatMap(({ samples }) => samples.get(row) ?? []);
}

async function printComparison(scenarios: readonly Scenario[], servers: readonly Server[]): Promise<void> {
  const ratioTitles = servers.slice(1).map(({ name }) => `ratio to ${name}`);
  printHeader(["load", ...servers.map(({ name }) => name), ...ratioTitles]);
  for (const scenario of scenarios) {
    const columns = await runRounds(
      scenario,
      servers.map((server) => ({ server, size })),
    );
    for (const row of scenario.rows) {
      const samples = columns.map((trials) => samplesOf(row, trials));
      const cells = samples.map((each) => formatCell(row, each));
      printLine([row.name, ...cells, ...samples.slice(1).map((other) => formatRatio(samples[0], other))]);
    }
  }
}

async function printGrowth(scenarios: readonly Scenario[], servers: readonly Server[]): Promise<void> {
  printHeader(["load", "sizes", ...servers.flatMap(({ name }) => [`${name}, small`, "large", "growth"])]);
  for (const scenario of scenarios) {
    const sizes = [1, growthFactor].map((factor) => factor * size * (scenario.growthStart ?? 1));
    const results: Trial[][][] = [];
    for (const server of servers)
      results.push(
        await runRounds(
          scenario,
          sizes.map((size) => ({ server, size })),
        ),
      );
    for (const row of scenario.rows) {
      const counts = sizes.map((each) => Math.round(each * (row.growsWith?.count ?? 0)).toLocaleString("en"));
      const cells = results.flatMap((columns) => {
        const [small = [], large = []] = columns.map((trials) => samplesOf(row, trials));
        return [formatCell(row, small), formatCell(row, large), formatRatio(large, small)];
      });
      printLine([row.name, `${counts.join(" and ")} ${row.growsWith?.noun}`, ...cells]);
    }
  }
}

export async function printTable(scenarios: readonly Scenario[], servers: readonly Server[]): Promise<void> {
  console.log(`${rounds === 1 ? "One round" : `Medians of ${rounds} rounds`} on new clusters${size === 1 ? "" : `, at ${size} times the stated sizes`}.
A cell gives the CPU time per call, summed over the members. In parentheses are the calls per second and the p50 / p99 latency, or the wall-clock time per call.
Idle is the share of a core per member. Memory is the anonymous memory of the largest member.`);
  const available = scenarios.filter((scenario) => {
    const missing = scenario.prepare?.() ?? false;
    if (missing !== false)
      console.log(`Skipped ${scenario.rows.map(({ name }) => `"${name}"`).join(", ")}: ${missing}.`);
    return missing === false;
  });
  await (isGrowth ? printGrowth : printComparison)(available, servers);
  console.log(`\nThe run took ${(process.uptime() / 60).toFixed(1)} minutes.`);
}

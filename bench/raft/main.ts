/**
 * `npm run bench -- raft`: commits per second of the core alone, and what a commit costs.
 */

import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { readNumber, readPath, UsageError } from "../command-line.ts";
import { describeMachine } from "../environment.ts";
import { percentilesOf } from "../percentiles.ts";
import { printProfile, startProfile } from "../profile.ts";
import { formatCount, formatNumber, startTable } from "../table.ts";
import {
  type Effort,
  fullEffort,
  type Measurement,
  type Mode,
  measure,
  modes,
  quickEffort,
  type Scenario,
  Workload,
} from "./measure.ts";

const help = `Measures the Raft core in one thread: members in memory, no encoding, no disk, no network.

  npm run bench -- raft [options]

  --members LIST    group sizes, such as 1,3,5 (default)
  --payload LIST    bytes per entry, such as 64,1024 (default)
  --mode LIST       ${modes.map(({ name }) => `"${name}"`).join(", ")} (default: all)
  --quick           shorter and fewer runs
  --json FILE       also writes the results as JSON
  --profile FILE    instead of measuring, profiles one scenario (3 members, 64 bytes, batch 1000 unless chosen
                    otherwise), writes FILE for a profile viewer, prints where the time goes
  --help            this text
`;

const columns = {
  members: 7,
  payload: 7,
  mode: -12,
  "commits/s": 9,
  "min – max": 15,
  "µs/commit": 9,
  "B/commit": 8,
  "p50 µs": 8,
  "p99 µs": 8,
};

const footnotes = `commits/s: entries applied by every member; median of the runs. All members share one thread.
B/commit: JavaScript heap allocated by the whole group: growth of the used heap plus what each collection freed.
p50, p99: from the proposal until the leader has applied the last entry of the batch (single: of the one entry).
`;

const profileMs = 3000;

type Options = {
  readonly members: readonly number[] | null;
  readonly payloads: readonly number[] | null;
  readonly modes: readonly Mode[] | null;
  readonly effort: Effort;
  readonly jsonFile: string | null;
  readonly profileFile: string | null;
  readonly wantsHelp: boolean;
};

function readOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      members: { type: "string" },
      payload: { type: "string" },
      mode: { type: "string" },
      quick: { type: "boolean" },
      json: { type: "string" },
      profile: { type: "string" },
      help: { type: "boolean", short: "h" },
    },
  });
  return {
    members: readNumbers("--members", values.members, 1),
    payloads: readNumbers("--payload", values.payload, 0),
    modes: readModes(values.mode),
    effort: values.quick === true ? quickEffort : fullEffort,
    jsonFile: readPath(values.json),
    profileFile: readPath(values.profile),
    wantsHelp: values.help === true,
  };
}

function readNumbers(option: string, text: string | undefined, lowest: number): readonly number[] | null {
  return text?.split(",").map((part) => readNumber(option, part, lowest)) ?? null;
}

function readModes(text: string | undefined): readonly Mode[] | null {
  if (text === undefined) return null;
  return text.split(",").map((part) => {
    const wanted = part.trim().replaceAll("-", " ");
    const mode = modes.find(({ name }) => name === wanted);
    if (mode !== undefined) return mode;
    throw new UsageError(`--mode takes ${modes.map(({ name }) => `"${name}"`).join(", ")}, not "${part}"`);
  });
}

function runBenchmark(options: Options, machine: string): void {
  const printRow = startTable(columns);
  const results: Measurement[] = [];
  for (const members of options.members ?? [1, 3, 5]) {
    for (const payloadBytes of options.payloads ?? [64, 1024]) {
      for (const mode of options.modes ?? modes) {
        const result = measure({ members, payloadBytes, mode }, options.effort);
        results.push(result);
        printRow(cellsOf(result));
      }
    }
  }
  console.log(`\n${footnotes}`);
  if (options.jsonFile === null) return;
  const report = { machine, effort: options.effort, results };
  writeFileSync(options.jsonFile, `${JSON.stringify(report, null, 2)}\n`);
}

function cellsOf(result: Measurement): readonly string[] {
  const { commitsPerSecond, latencyMicros } = result;
  const middle = percentilesOf(commitsPerSecond).p50;
  const lowest = commitsPerSecond[0] ?? Number.NaN;
  const highest = commitsPerSecond[commitsPerSecond.length - 1] ?? Number.NaN;
  return [
    String(result.members),
    `${result.payloadBytes} B`,
    result.mode,
    formatCount(middle),
    `${formatCount(lowest)} – ${formatCount(highest)}`,
    formatNumber(1e6 / middle),
    result.bytesPerCommit.toFixed(0),
    formatNumber(latencyMicros.p50),
    formatNumber(latencyMicros.p99),
  ];
}

async function runProfile(options: Options, file: string): Promise<void> {
  const scenario: Scenario = {
    members: options.members?.[0] ?? 3,
    payloadBytes: options.payloads?.[0] ?? 64,
    mode: options.modes?.[0] ?? (modes[0] as Mode),
  };
  const { members, payloadBytes, mode } = scenario;
  console.log(`profile of ${members} members, ${payloadBytes} B, ${mode.name}: ${profileMs / 1000} s\n`);
  const workload = new Workload(scenario);
  workload.runFor(500);
  globalThis.gc?.();
  const stopProfile = await startProfile();
  workload.runFor(profileMs);
  printProfile(await stopProfile(file));
}

async function main(): Promise<void> {
  const options = readOptions(process.argv.slice(2));
  if (options.wantsHelp) {
    process.stdout.write(help);
    return;
  }
  const machine = describeMachine();
  console.log(`${machine}; one thread, in memory, by reference\n`);
  if (options.profileFile === null) runBenchmark(options, machine);
  else await runProfile(options, options.profileFile);
}

await main();

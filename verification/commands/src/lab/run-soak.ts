/**
 * `quorate lab soak`: prints a row for each round, and then a summary or the failure.
 */

import { randomInt } from "node:crypto";
import { rmSync } from "node:fs";
import { resolve } from "node:path";
import { childMemberEnvironment } from "@quorate/daemon/node-settings";
import { formatDuration } from "@quorate/foundation";
import { describeVerdict } from "@quorate/sim";
import { stackInvariants } from "@quorate/stack-sim";
import { LabError } from "@quorate/stack-sim/lab";
import {
  runSoak,
  type SoakPlan,
  type SoakProgress,
  type SoakResult,
  soakPlan,
} from "@quorate/stack-sim/soak";
import { failure, usageError } from "@quorate/terminal/command-error";
import { ProgressLine, progressBar } from "@quorate/terminal/progress";
import { alignColumns } from "@quorate/terminal/table";
import { Interruption, print } from "../sim/sim-session.ts";
import { memberCommand } from "./member-command.ts";
import { makeRunDirectory } from "./run-directory.ts";

/** Options as the parser gives them. Durations are in milliseconds. */
export type SoakCommandOptions = {
  /** The script of the `quorate` command. */
  readonly mainFile: string;
  readonly duration: number;
  readonly round: number;
  readonly members: number;
  readonly tls: boolean;
  readonly seed?: number;
  readonly workload?: readonly string[];
  readonly out?: string;
  readonly program?: string;
};

const columns = ["round", "elapsed", "calls", "failed", "faults", "events", "peak memory"];
/** Rows are printed as the rounds finish, so these cells reserve the width of each column. */
const widestCells = ["9999", "10h10m10s", "999999", "100.0 %"];
const redrawMs = 500;

/** Runs the soak test, and returns the exit code. */
export async function runSoakCommand(options: SoakCommandOptions): Promise<number> {
  const plan = planOf(options);
  const directory = resolve(makeRunDirectory(options.out));
  const { auth, encryption } = plan.features;
  print([
    `seed ${plan.seed}: members ${options.members}, TLS ${options.tls ? "on" : "off"}, authentication ${auth}, encryption ${encryption}`,
    `workloads: ${plan.workloads.map(({ name }) => name).join(", ")}`,
    `directory: ${directory}`,
  ]);
  const interruption = new Interruption();
  let isKept = false;
  try {
    const result = await runWithProgress(plan, options, directory, interruption.signal);
    isKept = result.verdict.kind !== "pass";
    print(isKept ? failureLines(result, directory) : countLines(result));
    print([
      `${isKept ? "FAILED" : interruption.signal.aborted ? "interrupted" : "passed"}: ${summaryOf(result)}`,
    ]);
    return interruption.exitCode([result.verdict.kind]);
  } catch (error) {
    throw error instanceof LabError ? failure(error.message, { cause: error }) : error;
  } finally {
    interruption.end();
    if (!isKept) rmSync(directory, { recursive: true, force: true });
  }
}

function planOf({ seed = randomInt(1, 1_000_000), workload }: SoakCommandOptions): SoakPlan {
  try {
    return soakPlan(
      seed,
      workload?.flatMap((names) => names.split(",")),
    );
  } catch (error) {
    throw error instanceof LabError ? usageError(`--workload: ${error.message}`) : error;
  }
}

async function runWithProgress(
  plan: SoakPlan,
  { duration: durationMs, round: roundMs, members, tls: hasTls, program, mainFile }: SoakCommandOptions,
  directory: string,
  signal: AbortSignal,
): Promise<SoakResult> {
  const line = new ProgressLine(process.stderr, process.env);
  const row = (cells: readonly string[]): string =>
    alignColumns(
      [cells, columns, widestCells],
      columns.map(() => true),
    )[0] ?? "";
  let before: SoakProgress | null = null;
  const onRound = (progress: SoakProgress): void => {
    line.clear();
    print([...(before === null ? [row(columns)] : []), row(cellsOf(progress, before))]);
    before = progress;
  };
  const beganMs = performance.now();
  const timer = setInterval(() => {
    const elapsedMs = performance.now() - beganMs;
    line.show(
      () =>
        `${progressBar(elapsedMs / durationMs)} round ${(before?.rounds ?? 0) + 1}, ${timeText(elapsedMs)}`,
    );
  }, redrawMs);
  try {
    const launch = {
      command: memberCommand(program, mainFile),
      environment: childMemberEnvironment(),
      directory,
    };
    return await runSoak(plan, { ...launch, members, hasTls, durationMs, roundMs, signal, onRound });
  } finally {
    clearInterval(timer);
    line.clear();
  }
}

function cellsOf(now: SoakProgress, before: SoakProgress | null): readonly string[] {
  const gain = (count: (progress: SoakProgress) => number): number =>
    count(now) - (before === null ? 0 : count(before));
  const calls = gain(callsOf);
  const failedPercent = (100 * (calls - gain((one) => one.calls.ok))) / Math.max(1, calls);
  return [
    ...[`${now.rounds}`, timeText(now.elapsedMs), `${calls}`, `${failedPercent.toFixed(1)} %`],
    ...[`${gain(({ faults }) => sum(faults))}`, `${gain(({ marks }) => sum(marks))}`, memoryText(now)],
  ];
}

/** The faults by kind, and what each workload and operator has done. */
function countLines({ faults, marks }: SoakResult): readonly string[] {
  const rows = [...[...faults].map(([kind, count]) => [`fault: ${kind}`, count] as const), ...marks]
    .toSorted(([left], [right]) => left.localeCompare(right))
    .map(([name, count]) => [`${count}`, name]);
  return ["", ...alignColumns(rows, [true, false])];
}

function failureLines({ verdict, recentLines }: SoakResult, directory: string): readonly string[] {
  const title =
    verdict.kind === "violation" ? [`${verdict.invariant}: ${stackInvariants.get(verdict.invariant)}`] : [];
  return [
    ...["", "end of the trace:", ...recentLines.map((line) => `  ${line}`), ""],
    ...[...title, ...describeVerdict(verdict).split("\n")],
    `kept: ${directory} (trace.log, and each member's log and data)`,
  ];
}

function summaryOf(result: SoakResult): string {
  const { rounds, elapsedMs, calls, faults, marks } = result;
  const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;
  return [
    `${counted(rounds, "round")} in ${timeText(elapsedMs)}`,
    `${callsOf(result)} calls (${calls.refused} refused, ${calls.unknown} unknown)`,
    `${counted(sum(faults), "fault")}, ${counted(sum(marks), "event")}, peak memory of a member ${memoryText(result)}`,
  ].join(", ");
}

function callsOf({ calls }: SoakProgress): number {
  return calls.ok + calls.refused + calls.unknown;
}

function sum(counts: ReadonlyMap<string, number>): number {
  return [...counts.values()].reduce((total, count) => total + count, 0);
}

function timeText(ms: number): string {
  return formatDuration(Math.round(ms / 1000) * 1e9);
}

function memoryText({ peakMemoryBytes }: SoakProgress): string {
  return peakMemoryBytes === 0 ? "unknown" : `${Math.round(peakMemoryBytes / 2 ** 20)} MiB`;
}

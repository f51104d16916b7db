/**
 * `quorate lab`: runs the scenarios in turn, prints a row for each, and writes the report.
 */

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ClientError } from "@quorate/client";
import { childMemberEnvironment } from "@quorate/daemon/node-settings";
import { errorMessage } from "@quorate/foundation";
import { readBoundedSync } from "@quorate/foundation/bounded-read";
import {
  makeExperiment,
  type ReportInput,
  type RunRecord,
  recoveriesMs,
  type Scenario,
  summarize,
  type Unfinished,
  unfinishedRecord,
} from "@quorate/sim";
import {
  checkRunnable,
  LabError,
  type LiveRun,
  type LocalTarget,
  remarksOn,
  runLive,
  splitApplicable,
  splitCheckable,
  type Target,
} from "@quorate/stack-sim/lab";
import { failure, usageError } from "@quorate/terminal/command-error";
import { ProgressLine, progressBar } from "@quorate/terminal/progress";
import { alignColumns } from "@quorate/terminal/table";
import { commit } from "../sim/commit.ts";
import { isBuiltIn, loadScenarios } from "../sim/run-scenarios.ts";
import { commandText } from "../sim/sim-options.ts";
import { Interruption, prepareReport, print, removeReport, writeReport } from "../sim/sim-session.ts";
import { memberCommand } from "./member-command.ts";
import { makeRunDirectory } from "./run-directory.ts";

/** Options as the parser gives them. */
export type LabOptions = Partial<
  Readonly<Record<"report" | "out" | "program" | "endpoints" | "cacert" | "cert" | "key" | "user", string>>
> & {
  /** The script of the `quorate` command. */
  readonly mainFile: string;
  readonly scenario?: readonly string[];
  readonly target: LocalTarget["kind"];
  readonly network: LocalTarget["network"];
  readonly flag?: readonly string[];
  readonly members?: number;
};

const suite = [
  ...["leader-lost", "minority-partition", "one-way-links", "restart-storm"],
  ...["slow-disk", "full-disk", "paused-leader", "delay-and-partition"],
];
const columns = ["result", "calls", "failed", "recovery", "outage", "lag", "SHA-256"];
/** Rows are printed as the runs finish, so these cells reserve the width of each column. */
const widestCells = ["FAILED", "99999", "99.9 %", "99999 ms", "9999 ms", "9999 ms", "ffffffff"];

/** A scenario as the lab runs it, and how that differs from a simulated run. */
type LabScenario = Scenario & { readonly remarks: readonly string[] };

/** Runs the lab, and returns the exit code. */
export async function runLab(options: LabOptions): Promise<number> {
  if (options.report !== undefined) removeReport(options.report);
  const target = targetOf(options);
  const scenarios = await scenariosOf(options);
  const interruption = new Interruption();
  try {
    for (const scenario of scenarios) checkRunnable(scenario, target);
    if (options.report !== undefined) prepareReport(options.report);
    const records = await runAll(scenarios, target, options, interruption.signal);
    return interruption.exitCode(records.map(({ verdict }) => verdict.kind));
  } catch (error) {
    throw error instanceof LabError || error instanceof ClientError
      ? failure(error.message, { cause: error })
      : error;
  } finally {
    interruption.end();
  }
}

async function scenariosOf(options: LabOptions): Promise<readonly LabScenario[]> {
  const members = options.members ?? (options.scenario === undefined ? 3 : undefined);
  const scenarios: LabScenario[] = [];
  for (const source of options.scenario ?? suite)
    for (const read of await loadScenarios(source, makeExperiment())) {
      // Users cannot remove what only the simulator can check or apply from a built-in scenario.
      const { checkable, unchecked } = isBuiltIn(source)
        ? splitCheckable(read)
        : { checkable: read, unchecked: [] };
      const plan = isBuiltIn(source) ? splitApplicable(read.plan).applicable : read.plan;
      scenarios.push({
        ...checkable,
        plan: { ...plan, members: members ?? plan.members },
        remarks: [...remarksOn(read), ...unchecked.map((text) => `only the simulator checks ${text}`)],
      });
    }
  return scenarios;
}

/** Returns a record for each scenario, finished or not. An error is rethrown after the report is written. */
async function runAll(
  scenarios: readonly LabScenario[],
  target: Target,
  { out, report }: LabOptions,
  signal: AbortSignal,
): Promise<readonly RunRecord[]> {
  const startedAt = new Date();
  const records: RunRecord[] = [];
  const leaveRest = ({ kind, text }: Unfinished): void => {
    for (const [place, { plan }] of scenarios.slice(records.length).entries())
      records.push(unfinishedRecord(plan, { kind, text: place === 0 ? text : "not started" }, commandText()));
  };
  try {
    for await (const record of runInTurn(scenarios, target, out, signal)) records.push(record);
  } catch (error) {
    if (!signal.aborted) {
      leaveRest({ kind: "aborted", text: errorMessage(error) });
      await writeLabReport(report, target, { records, startedAt, isInterrupted: false });
      throw error;
    }
    leaveRest({ kind: "interrupted", text: "a signal stopped the run" });
  }
  const { checks, verdicts } = summarize(records, new Map());
  if (checks.length > 0) print(["", ...alignColumns([["check", "result"], ...checks], [false, false]), ""]);
  print([`${signal.aborted ? "interrupted: " : ""}${verdicts.pass} of ${records.length} passed`]);
  await writeLabReport(report, target, { records, startedAt, isInterrupted: signal.aborted });
  return records;
}

/** Runs the scenarios, and prints a row for each. */
async function* runInTurn(
  scenarios: readonly LabScenario[],
  target: Target,
  out: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<RunRecord> {
  const progress = new ProgressLine(process.stderr, process.env);
  const sizingRows = [["scenario", ...widestCells], ...scenarios.map(({ plan }) => [plan.name])];
  const isNumber = [false, ...columns.map(() => true)];
  const row = (name: string, cells: readonly string[]): string =>
    alignColumns([[name, ...cells], ...sizingRows], isNumber)[0] ?? "";
  for (const [place, scenario] of scenarios.entries()) {
    progress.show(() => `${progressBar(place / scenarios.length)} ${scenario.plan.name}`);
    const directory = makeRunDirectory(out);
    let run: LiveRun | null = null;
    try {
      run = await runLive(scenario, { target, directory, signal });
    } finally {
      progress.clear();
      if (run === null || run.record.problem === null) rmSync(directory, { recursive: true, force: true });
    }
    const { record, historyPage } = run;
    if (place === 0) print([row("scenario", columns)]);
    print([row(record.name, cellsOf(run)), ...scenario.remarks.map((remark) => `  note: ${remark}`)]);
    if (record.problem !== null) {
      if (historyPage !== null) writeFileSync(join(directory, "history.html"), historyPage);
      print([`  ${record.problem}`, `  kept: ${directory}`]);
    }
    yield { ...record, replay: commandText() };
  }
}

async function writeLabReport(
  directory: string | undefined,
  { kind }: Target,
  {
    records,
    startedAt,
    isInterrupted,
  }: Pick<ReportInput, "records" | "isInterrupted"> & { readonly startedAt: Date },
): Promise<void> {
  if (directory === undefined) return;
  const title = `${{ quorate: "Quorate", etcd: "etcd", remote: "A running cluster" }[kind]} under real faults`;
  const line = await writeReport(directory, {
    ...{ title, command: commandText(), commit: commit(), isLive: true, jobs: 1, isInterrupted },
    ...{ startedAt: startedAt.toISOString(), wallMs: Date.now() - startedAt.getTime() },
    ...{ records, coverage: new Map(), titles: makeExperiment().titles },
  });
  print([line]);
}

function cellsOf({ record: { problem, figures, measurement }, sha256 }: LiveRun): readonly string[] {
  const { calls, answered, unansweredMs } = figures;
  const time = (ms: number | null = null): string => (ms === null || ms < 0 ? "–" : `${ms.toFixed(0)} ms`);
  return [
    ...[
      problem === null ? "pass" : "FAILED",
      `${calls}`,
      `${((100 * (calls - answered)) / Math.max(1, calls)).toFixed(1)} %`,
    ],
    measurement?.outages.some(({ recoveredAtMs }) => recoveredAtMs === null)
      ? "never"
      : time(Math.max(-1, ...(measurement === null ? [] : recoveriesMs(measurement)))),
    ...[time(unansweredMs), time(measurement?.lag.maxMs), sha256?.slice(0, 8) ?? "–"],
  ];
}

function targetOf(options: LabOptions): Target {
  const { target: kind, network, program, flag: flags = [], endpoints, user } = options;
  if (endpoints === undefined) {
    const idle = (["cacert", "cert", "key", "user"] as const).find((name) => options[name] !== undefined);
    if (idle !== undefined)
      throw usageError(`--${idle} applies to an existing cluster: use it with --endpoints`);
    const command = kind === "etcd" ? [program ?? "etcd"] : memberCommand(program, options.mainFile);
    return { kind, command, flags, network, environment: kind === "etcd" ? {} : childMemberEnvironment() };
  }
  const password = process.env["QUORATE_PASSWORD"] ?? "";
  if (user !== undefined && (password === "" || user.includes(":")))
    throw usageError(
      "--user takes only a name, because reports include the command line: put the password in QUORATE_PASSWORD",
    );
  const files = (
    [
      ["ca", "cacert"],
      ["certificate", "cert"],
      ["key", "key"],
    ] as const
  ).flatMap(([name, flag]) => {
    const path = options[flag];
    return path === undefined
      ? []
      : [[name, attempt(`--${flag} ${path}`, () => readBoundedSync(path))] as const];
  });
  return {
    kind: "remote",
    endpoints: endpoints.split(",").map((endpoint) => endpoint.trim()),
    ...(files.length === 0 ? {} : { tls: Object.fromEntries(files) }),
    ...(user === undefined ? {} : { credentials: { username: user, password } }),
  };
}

function attempt<Value>(given: string, act: () => Value): Value {
  try {
    return act();
  } catch (error) {
    throw failure(`${given} cannot be used: ${(error as Error).message}; name another`, { cause: error });
  }
}

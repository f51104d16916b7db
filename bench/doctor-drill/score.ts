/**
 * Gives the doctor the recorded logs in four ways, and prints how it did.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { diagnose, LogReader } from "@quorate/doctor";
import { fileStemOf, type Grade, grade, grades, type Result, type Verdict } from "./grade.ts";
import { quorateCommand } from "./products.ts";
import type { Scenario, Truth } from "./scenario.ts";

const tailLines = 20;
const namedShareMin = 0.9;
/** The library is graded, because it is faster. For these scenarios, the command must agree with it. */
const spotChecks = new Set(["follower-down", "corrupt-wal", "rolling-restart"]);

const views = [
  { name: "all logs", isSingle: false, isTail: false },
  { name: "one log", isSingle: true, isTail: false },
  { name: `last ${tailLines} lines of all logs`, isSingle: false, isTail: true },
  { name: `last ${tailLines} lines of one log`, isSingle: true, isTail: true },
] as const;

type View = (typeof views)[number];
type Log = { readonly member: string; readonly file: string; readonly lines: readonly string[] };
type Trial = Result & { readonly scenario: Scenario; readonly view: View; readonly witness: string | null };

/**
 * Prints a table and the misses for each product that has recordings. Returns whether the doctor passed.
 * @throws Error if there is no recording
 */
export function score(
  directory: string,
  products: readonly string[],
  scenarios: readonly Scenario[],
  isVerbose: boolean,
): boolean {
  const passes = products.flatMap((product) => {
    const trials = scenarios.flatMap((scenario) =>
      trialsOf(scenario, join(directory, product, scenario.name)),
    );
    return trials.length === 0 ? [] : [report(product, trials, isVerbose)];
  });
  if (passes.length === 0) throw new Error(`there is no recording in ${directory}; run record first`);
  return passes.every(Boolean);
}

function trialsOf(scenario: Scenario, folder: string): readonly Trial[] {
  if (!existsSync(join(folder, "truth.json"))) return [];
  const read = (file: string): string => readFileSync(join(folder, file), "utf8");
  if (spotChecks.has(scenario.name)) checkCommand(logsOf(read).whole, folder);
  return gradeRecording(scenario, read);
}

function logsOf(read: (file: string) => string): { readonly truth: Truth; readonly whole: readonly Log[] } {
  const truth = JSON.parse(read("truth.json")) as Truth;
  const whole = truth.members.map(
    ({ name }, place): Log => ({
      member: name,
      file: `${fileStemOf(place)}.log`,
      lines: read(`${name}.log`).trimEnd().split("\n"),
    }),
  );
  return { truth, whole };
}

/** Grades the doctor on each view of one recording. `read` returns the content of one of its files. */
export function gradeRecording(scenario: Scenario, read: (file: string) => string): readonly Trial[] {
  const { truth, whole } = logsOf(read);
  return views.flatMap((view) => {
    const logs = view.isTail ? whole.map((log) => ({ ...log, lines: log.lines.slice(-tailLines) })) : whole;
    const inputs = view.isSingle
      ? logs.map((log) => ({ witness: log.member, logs: [log] }))
      : [{ witness: null, logs }];
    return inputs.map(({ witness, logs: given }) => ({
      scenario,
      view,
      witness,
      ...grade(askLibrary(given), { expectation: scenario, truth, witness }),
    }));
  });
}

function askLibrary(logs: readonly Log[]): Verdict {
  const reader = new LogReader();
  for (const { file, lines } of logs) {
    const take = reader.file(file);
    for (const line of lines) take(line);
  }
  const read = reader.finish();
  if (read.members.length === 0) return { outcome: "unknown", findings: [] };
  return diagnose(read);
}

/** @throws Error if `quorate doctor` and the library disagree */
function checkCommand(logs: readonly Log[], folder: string): void {
  const cwd = mkdtempSync(join(tmpdir(), "doctor-drill-"));
  for (const { file, lines } of logs) writeFileSync(join(cwd, file), `${lines.join("\n")}\n`);
  const [program = "", ...args] = [
    ...quorateCommand(),
    "doctor",
    "-w",
    "json",
    "--logs",
    ...logs.map(({ file }) => file),
  ];
  const { stdout, stderr, status } = spawnSync(program, args, { cwd, encoding: "utf8", timeout: 60_000 });
  rmSync(cwd, { recursive: true });
  const titlesOf = ({ findings }: Verdict): string => findings.map(({ title }) => title).join("\n");
  const expected = askLibrary(logs);
  const exitCodes = { healthy: [0], problem: [1, 2], unknown: [3] }[expected.outcome];
  if (
    stdout === "" ||
    !exitCodes.includes(status ?? -1) ||
    titlesOf(JSON.parse(stdout) as Verdict) !== titlesOf(expected)
  )
    throw new Error(
      `quorate doctor (exit code ${status}) and the library disagree about ${folder}\n${stderr}`,
    );
}

function report(product: string, trials: readonly Trial[], isVerbose: boolean): boolean {
  const isIncident = ({ scenario }: Trial): boolean => scenario.rules.length > 0;
  const count = (some: readonly Trial[], wanted: Grade): number =>
    some.filter((trial) => trial.grade === wanted).length;
  const row = (cells: readonly (string | number)[]): void => console.log(`| ${cells.join(" | ")} |`);
  console.log(`\n### ${product}\n`);
  row(["input", "cases", ...grades]);
  row(["---", "---:", ...grades.map(() => "---:")]);
  for (const kind of ["incidents", "operations"])
    for (const view of views) {
      const some = trials.filter(
        (trial) => trial.view === view && isIncident(trial) === (kind === "incidents"),
      );
      if (some.length > 0)
        row([`${kind}, ${view.name}`, some.length, ...grades.map((each) => count(some, each))]);
    }
  const isFailure = (trial: Trial): boolean => trial.grade === "wrong" || trial.grade === "false healthy";
  const withAllLogs = trials.filter((trial) => trial.view === views[0] && isIncident(trial));
  const named = count(withAllLogs, "named");
  const isPassed = !trials.some(isFailure) && named >= namedShareMin * withAllLogs.length;
  console.log(
    `\n${isPassed ? "Passed" : "Failed"}. With all logs, ${named} of ${withAllLogs.length} incidents are named.\n`,
  );
  for (const trial of trials) {
    const { scenario, view, witness, reason } = trial;
    const isMiss = trial.grade !== "named" && trial.grade !== "healthy" && (isVerbose || view === views[0]);
    if (isFailure(trial) || isMiss)
      console.log(
        `- ${trial.grade}: ${product}/${scenario.name}, ${view.name}${witness === null ? "" : ` (${witness})`}${reason === "" ? "" : `: ${reason}`}`,
      );
  }
  return isPassed;
}

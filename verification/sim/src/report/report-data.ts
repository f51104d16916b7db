/**
 * `report.json`: the machine-readable report. Its format:
 *
 *   { "format": 2, "kind": "quorate-sim-report",
 *     "title", "command", "commit", "startedAt", "wallMs", "jobs", "isInterrupted",
 *     "verdict": the kind of the worst verdict, which the exit code shows too,
 *     "summary": ReportSummary,
 *     "runs": [ RunRecord, … ] }
 *
 * `summary` and `runs` have the types in `report-summary.ts` and `run-record.ts`, which document every field. Names of
 * times end in Ms, and of sizes in Bytes. `format` increases when a field is removed or changes its meaning; new fields may
 * be added at any time. A run's `measurement` is null if it was not measured, and its `timeline` is null unless the HTML
 * report shows it. Each run is on one line.
 */

import { decideVerdict } from "../campaign/final-verdict.ts";
import { summarize } from "./report-summary.ts";
import { type ReportInput, type RunRecord, verdictOf } from "./run-record.ts";
import { type Markup, markup } from "./web-page.ts";

/** Of this file. */
export const reportFormat = 2;

/** Makes the file. */
export function reportJson(input: ReportInput): string {
  const { records, coverage, titles: _, ...about } = input;
  const head = { format: reportFormat, kind: "quorate-sim-report", ...about, verdict: verdictOf(input) };
  const fields = Object.entries({ ...head, summary: summarize(records, coverage) })
    .map(([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`)
    .join(",\n");
  const runs = records.map((record) => JSON.stringify(record)).join(",\n");
  return `{\n${fields},\n"runs": [\n${runs}\n]\n}\n`;
}

const errors: ReadonlySet<string> = new Set(["nondeterminism", "unknown", "aborted", "interrupted"]);

/**
 * `junit.xml`: a report for the machines that gather tests, a testcase per run. A problem of the cluster is a failure.
 * A problem of the test (a run that was not the same twice, an unfinished check or run) is an error. Both name the replay
 * command. Times are seconds of virtual time.
 */
export function junitText(input: ReportInput): string {
  const { records, title, startedAt, commit, command } = input;
  const cases = [...records, ...remainingRuns(input)];
  const failed = cases.filter(({ problem }) => problem !== null);
  const erring = failed.filter(({ verdict }) => errors.has(verdict.kind));
  const seconds = records.reduce((sum, { virtualMs }) => sum + virtualMs, 0) / 1000;
  const suite = markup`<testsuite name="${title}" tests="${cases.length}" failures="${failed.length - erring.length}" errors="${erring.length}" skipped="0" time="${seconds.toFixed(3)}" timestamp="${startedAt}">
<properties>
<property name="commit" value="${commit}"/>
<property name="command" value="${command}"/>
<property name="wallSeconds" value="${(input.wallMs / 1000).toFixed(1)}"/>${input.isInterrupted ? markup`\n<property name="interrupted" value="true"/>` : ""}
</properties>
${cases.map(testcase)}</testsuite>`;
  return `<?xml version="1.0" encoding="UTF-8"?>\n<testsuites name="quorate ${input.isLive === true ? "lab" : "sim"}">\n${suite.text}\n</testsuites>\n`;
}

type Testcase = Pick<RunRecord, "name" | "flavour" | "virtualMs" | "problem" | "replay" | "verdict">;

/** An interrupted campaign has no records of the runs that it left out, so one testcase stands for them. */
function remainingRuns({ records, isInterrupted, command }: ReportInput): readonly Testcase[] {
  if (!isInterrupted || records.some(({ verdict }) => verdict.kind === "interrupted")) return [];
  const decision = decideVerdict({ kind: "interrupted", text: "a signal stopped the command" }, null);
  return [{ name: "remaining runs", flavour: "", virtualMs: 0, replay: command, ...decision }];
}

function testcase({ name, flavour, virtualMs, problem, replay, verdict }: Testcase): Markup {
  const group = flavour === "" ? "quorate.sim" : `quorate.sim.${flavour}`;
  const head = markup`<testcase classname="${group}" name="${name}" time="${(virtualMs / 1000).toFixed(3)}"`;
  if (problem === null) return markup`${head}/>\n`;
  const message = problem.split("\n")[0] ?? "";
  const kind = verdict.kind === "unmet" ? "not as expected" : verdict.kind;
  const what = markup`message="${message}" type="${kind}">${problem}\nreplay: ${replay}`;
  const body = errors.has(verdict.kind) ? markup`<error ${what}</error>` : markup`<failure ${what}</failure>`;
  return markup`${head}>\n${body}\n</testcase>\n`;
}

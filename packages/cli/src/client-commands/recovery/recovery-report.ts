/**
 * The report of `recover-check`, as a self-contained HTML page and as JSON.
 */

import type { RecoveryCheck } from "@quorate/operations";
import { framePage, type Markup, markup } from "@quorate/sim";
import type { GoJson } from "../output/go-json.ts";
import { comparisonJson, conclusion } from "./verify-command.ts";

/** Everything that was found. */
export type RecoveryReport = RecoveryCheck & {
  readonly takenAt: string;
  readonly endpoints: readonly string[];
  /** When the baseline was taken; empty without one. */
  readonly baselineAt: string;
};

/** The problems found, one per line; empty if the cluster is healthy. */
export function findingsOf({
  states,
  paths,
  load,
  ramp,
  compared,
  baselineAt,
}: RecoveryReport): readonly string[] {
  return [
    ...(states.isConsistent ? [] : [conclusion(states)]),
    ...paths
      .filter(({ problem }) => problem !== "")
      .map(({ name, problem }) => `Failed check "${name}": ${problem}`),
    ...ramp
      .filter(({ errors }) => errors > 0)
      .map(
        ({ workers, problem }) =>
          `The ramp stopped at ${workers} of ${load.workers} writers, because writes failed: ${problem}`,
      ),
    ...compared
      .filter(({ isWorse }) => isWorse)
      .map(({ title, now, before }) =>
        baselineAt === ""
          ? `${title}: ${now}`
          : `Worse than the baseline: ${title}, ${now} instead of ${before}`,
      ),
  ];
}

/** The ramp as a table: the headings, and a row for each second. */
export function rampCells({ ramp }: RecoveryReport): readonly (readonly string[])[] {
  return [
    ["writers", "writes/s", "median", "p99", "failed"],
    ...ramp.map(({ workers, writesPerSecond, medianMs, p99Ms, errors }) => [
      String(workers),
      writesPerSecond.toFixed(0),
      ...[medianMs, p99Ms].map((ms) => (writesPerSecond === 0 ? "-" : `${ms.toFixed(1)} ms`)),
      String(errors),
    ]),
  ];
}

/** The report as JSON. */
export function reportJson(report: RecoveryReport): GoJson {
  const { takenAt, endpoints, states, paths, load, ramp, metrics, compared, baselineAt } = report;
  return {
    format: 1,
    takenAt,
    endpoints: [...endpoints],
    findings: [...findingsOf(report)],
    states: comparisonJson(states),
    corePaths: paths.map((path): GoJson => ({ ...path })),
    load: { ...load },
    ramp: ramp.map((step): GoJson => ({ ...step })),
    figures: { ...metrics },
    baselineAt,
    worse: compared.filter(({ isWorse }) => isWorse).map(({ title }) => title),
  };
}

/** The report as an HTML page. */
export function reportHtml(report: RecoveryReport): string {
  const { takenAt, endpoints, states, paths } = report;
  const findings = findingsOf(report);
  const badge =
    findings.length === 0
      ? markup`<span class="badge good">healthy</span>`
      : markup`<span class="badge bad">${findings.length} ${findings.length === 1 ? "finding" : "findings"}</span>`;
  const found =
    findings.length === 0
      ? null
      : markup`<section><h2>Findings</h2><ul>${findings.map((text) => markup`<li>${text}</li>`)}</ul></section>`;
  return framePage(
    "Recovery check",
    markup`<header><h1>Recovery check</h1>${badge}</header>
<p class="about">${endpoints.join(", ")} · ${takenAt.replace("T", " ").replace(/\.\d+Z$/, " UTC")}</p>
${found}
<section><h2>Data</h2><p class="note">SHA-256 over the keys at revision ${states.revision}. ${conclusion(states)}</p>
<div class="scroll"><table><tr><th>member</th><th>SHA-256</th><th></th></tr>${states.members.map(
      ({ name, id, sha256, verdict, problem }) =>
        markup`<tr><td>${name || id}</td><td class="text"><code>${sha256 || "–"}</code></td>${mark(verdict === "same", problem || verdict)}</tr>`,
    )}</table></div></section>
<section><h2>Core features</h2><div class="scroll"><table>${paths.map(
      ({ name, problem, tookMs }) =>
        markup`<tr><td class="text">${name}</td><td class="number">${tookMs.toFixed(0)} ms</td>${mark(problem === "", problem || "works")}</tr>`,
    )}</table></div></section>
${rampSection(report)}
${loadSection(report)}`,
  );
}

function rampSection(report: RecoveryReport): Markup | null {
  if (report.ramp.length === 0) return null;
  const [headings = [], ...rows] = rampCells(report);
  return markup`<section><h2>Ramp</h2><p class="note">Each row is one second.</p>
<div class="scroll"><table><tr>${headings.map((text) => markup`<th class="number">${text}</th>`)}</tr>${rows.map(
    (cells) => markup`<tr>${cells.map((text) => markup`<td class="number">${text}</td>`)}</tr>`,
  )}</table></div></section>`;
}

function loadSection({ load, compared, baselineAt }: RecoveryReport): Markup | null {
  if (compared.length === 0) return null;
  return markup`<section><h2>Under load</h2><p class="note">Up to ${load.workers} writers for ${load.seconds} s, values of ${load.valueBytes} bytes. ${
    baselineAt === ""
      ? "There was no baseline to compare with."
      : `The baseline was recorded at ${baselineAt}.`
  }</p>
<div class="scroll"><table><tr><th></th><th class="number">now</th><th class="number">before</th><th></th></tr>${compared.map(
    ({ title, now, before, isWorse }) =>
      markup`<tr><td class="text">${title}</td><td class="number">${now}</td><td class="number">${before || "–"}</td>${mark(!isWorse, isWorse ? "worse" : "")}</tr>`,
  )}</table></div></section>`;
}

function mark(isGood: boolean, text: string): Markup {
  return isGood ? markup`<td class="good">${text}</td>` : markup`<td class="bad">${text}</td>`;
}

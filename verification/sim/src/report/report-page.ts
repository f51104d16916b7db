/**
 * `report.html`: the human-readable report. It is one self-contained file that works from disk or from a server.
 */

import { bytesText } from "@quorate/foundation";
import {
  type Outage,
  type RunMeasurement,
  recoveriesMs,
  type Spread,
  spreadOf,
} from "../measure/measurement.ts";
import { type CoverageCounts, expectedMarks } from "../observe/coverage.ts";
import { isPairMark, memberEvents, memberStates, pairMark, pairName } from "../plan/pairs.ts";
import { countText, percentText, timeText } from "./number-format.ts";
import { recoveryPicture } from "./recovery-picture.ts";
import {
  type GroupCount,
  pairsIn,
  type ReportSummary,
  type SummaryMeasured,
  summarize,
} from "./report-summary.ts";
import { type ReportInput, type RunRecord, verdictOf } from "./run-record.ts";
import { timelinePicture } from "./timeline-picture.ts";
import { Markup, markup, pageStyle } from "./web-page.ts";

/** Makes the page. */
export function reportPage(input: ReportInput): string {
  const summary = summarize(input.records, input.coverage);
  const { isLive = false } = input;
  const runs = runSections(input.records, isLive);
  const recovery = recoverySection(summary, input.records);
  const body = markup`<header><h1>${input.title}</h1>${badge(summary, input)}</header>
${about(input)}
${tiles(summary, input)}
${allowedOutagesNote(input.records)}
${failuresSection(input.records, input.titles)}
${checksSection(summary)}
${thresholdsSection(input.records)}
${summary.runs === 1 ? [runs, recovery] : [recovery, runs]}
${measuredSections(summary)}
${isLive ? null : [verdictsSection(summary), coverageSection(summary), pairsSection(summary, input.coverage)]}`;
  return framePage(`${input.title} · quorate ${isLive ? "lab" : "sim"}`, body);
}

/** A page around a body. */
export function framePage(title: string, body: Markup): string {
  return markup`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<style>
${new Markup(pageStyle)}
</style></head><body><main>
${body}
</main></body></html>
`.text;
}

function badge({ runs, failed, verdicts }: ReportSummary, input: ReportInput): Markup {
  const verdict = verdictOf(input);
  const bad = (text: string): Markup => markup`<span class="badge bad">${text}</span>`;
  const share = (count: number): string => `${countText(count)} of ${countText(runs)}`;
  if (verdict === "aborted" || verdict === "interrupted") return bad(verdict);
  if (verdict !== "pass")
    return bad(`${share(failed - verdicts.interrupted)} failed${input.isInterrupted ? ", interrupted" : ""}`);
  if (runs === 0) return bad("nothing was run");
  return markup`<span class="badge good">${runs === 1 ? "passed" : `all ${countText(runs)} passed`}</span>`;
}

/** Explains a pass next to "not recovered"; null if there is none. */
function allowedOutagesNote(records: readonly RunRecord[]): Markup | null {
  const { length } = records.filter(
    ({ problem, measurement }) =>
      problem === null && measurement?.outages.some(({ recoveredAtMs }) => recoveredAtMs === null),
  );
  return length === 0
    ? null
    : markup`<p class="note">${counted(length, "run")} passed although the cluster had not recovered when the clients stopped. That is allowed if the faults are random, if the scenario's contract, expectations or thresholds permit the outage, or if no write failed.</p>`;
}

function about({ command, commit, startedAt, wallMs, jobs, isLive }: ReportInput): Markup {
  const when = startedAt.replace("T", " ").replace(/\.\d+Z$/, " UTC");
  const processes = jobs === 1 ? "one process" : `${jobs} processes`;
  return markup`<p class="about"><code>${command}</code> · commit ${commit} · ${when} · ${timeText(wallMs)} on ${isLive === true ? "real members" : processes}</p>`;
}

function counted(count: number, singular: string, plural = `${singular}s`): string {
  return `${countText(count)} ${count === 1 ? singular : plural}`;
}

function tile(value: string, name: string, isBad = false): Markup {
  return markup`<div class="tile"><b${isBad ? markup` class="bad"` : null}>${value}</b><span>${name}</span></div>`;
}

function tiles(
  { runs, failed, verdicts, virtualMs, measured }: ReportSummary,
  { wallMs, isLive }: ReportInput,
): Markup {
  const unfinished = verdicts.aborted + verdicts.interrupted;
  const all = [
    tile(countText(runs), runs === 1 ? "run" : "runs"),
    tile(countText(failed - unfinished), "failed", failed > unfinished),
    ...(unfinished === 0 ? [] : [tile(countText(unfinished), "not finished", true)]),
    tile(timeText(virtualMs), isLive === true ? "real time" : "virtual time"),
  ];
  if (isLive !== true)
    all.push(tile(`${countText(virtualMs / Math.max(wallMs, 1))} ×`, "speed-up over real time"));
  if (measured !== null) {
    const { recoveryMs, requests, lagMaxMs, lost } = measured;
    const unrecovered = lost.reduce((sum, cause) => sum + cause.failed, 0);
    const asked = requests.writes + requests.reads;
    all.push(
      ...(unrecovered === 0 ? [] : [tile(countText(unrecovered), "not recovered", true)]),
      ...recoveryRows(recoveryMs)
        .slice(0, 2)
        .map(([name, value]) => tile(value, name)),
      tile(percentText(asked - requests.answered, asked), "requests without a response"),
      tile(timeText(lagMaxMs.max), "largest replica lag"),
    );
  }
  return markup`<div class="tiles">${all}</div>`;
}

// --- single runs

/** More failures than these are told in the other files. */
const failuresMax = 50;
const outagesMax = 40;
const linesMax = 12;

/** What failed, and how to see it again; null: nothing did. */
function failuresSection(records: readonly RunRecord[], titles: ReadonlyMap<string, string>): Markup | null {
  const failed = records.filter(({ problem }) => problem !== null);
  if (failed.length === 0) return null;
  const left = failed.length - failuresMax;
  const shown = failed.slice(0, failuresMax).map(({ name, problem, replay, verdict, contract }) => {
    const invariant = "invariant" in verdict ? verdict.invariant : "";
    const title = titles.get(invariant);
    const meaning = title === undefined ? null : markup`<p class="note">${invariant}: ${title}</p>`;
    const lines = (problem ?? "").split("\n");
    const text = lines.slice(0, linesMax).join("\n") + (lines.length > linesMax ? "\n…" : "");
    return markup`<div class="failed"><b>${name}</b> <span class="note">contract ${contract}</span><pre>${text}</pre>${meaning}<code>${replay}</code></div>`;
  });
  const more =
    left > 0 ? markup`<p class="note">and ${countText(left)} more, in report.json and junit.xml</p>` : null;
  return markup`<section><h2>Failures</h2>${shown}${more}</section>`;
}

/** What the lab checked; null for simulated runs. */
function checksSection({ checks }: ReportSummary): Markup | null {
  return checks.length === 0
    ? null
    : markup`<section><h2>Checks</h2><table>${rowsOf(checks)}</table></section>`;
}

/** Thresholds against what was measured; null: there were none. */
function thresholdsSection(records: readonly RunRecord[]): Markup | null {
  const rows = records.flatMap(({ name, thresholds }) =>
    thresholds.map(({ title, unit, limit, measured, isBroken }) => {
      const value =
        measured === null
          ? "–"
          : `${Number.isInteger(measured) ? measured : measured.toFixed(measured < 10 ? 2 : 1)} ${unit}`;
      const verdict = isBroken
        ? markup`<td class="bad">${measured === null ? "missing" : "above"}</td>`
        : markup`<td class="good">within</td>`;
      return markup`<tr><td>${name}</td><td>${title}</td><td class="number">${value}</td><td class="number">${limit} ${unit}</td>${verdict}</tr>`;
    }),
  );
  if (rows.length === 0) return null;
  return markup`<section><h2>Thresholds</h2><div class="scroll"><table><tr><th>run</th><th>metric</th><th class="number">measured</th><th class="number">limit</th><th></th></tr>${rows}</table></div></section>`;
}

/** A picture of every run that has a time line. */
function runSections(records: readonly RunRecord[], isLive: boolean): Markup {
  const shown = records.filter(({ measurement }) => (measurement?.timeline ?? null) !== null);
  const isOnly = records.length === 1;
  return markup`${shown.map((record) => runSection(record, isOnly, isLive))}`;
}

function runSection(record: RunRecord, isOnly: boolean, isLive: boolean): Markup | null {
  const { measurement, name, problem, replay, finding, members, figures, hash } = record;
  if (measurement === null || measurement.timeline === null) return null;
  const { outages, timeline } = measurement;
  const failedAtMs = finding !== null && "atUs" in finding ? finding.atUs / 1000 : null;
  const why = problem !== null ? "failed" : isLive ? "passed" : "the slowest recovery";
  const heading = isOnly ? "Timeline" : `${name}: ${why}`;
  const seen = isLive
    ? "roles as reported by the members, excluding candidacies"
    : `${countText(figures.observations)} observations, hash ${hash}`;
  const facts = `${counted(members, "member")}, ${counted(timeline.committed, "entry", "entries")} committed, ${seen}`;
  return markup`<section><h2>${heading}</h2><p class="note">${facts}${isOnly ? null : markup` · <code>${replay}</code>`}</p>
${legend}
<div class="scroll">${timelinePicture(timeline, { outages, failedAtMs })}</div>
${runStatistics(measurement)}
${outageTable(outages)}</section>`;
}

const swatches: readonly (readonly [className: string, name: string])[] = [
  ["leader", "leader"],
  ["follower", "follower"],
  ["pre-candidate", "pre-candidate"],
  ["candidate", "candidate"],
  ["starting", "starting"],
  ["down", "down"],
  ["striped", "paused"],
  ["lag", "lag behind the commit index"],
  ["outage", "no write acknowledged since a leader was lost"],
];
const families = ["network", "process", "disk", "clock", "membership"].map(
  (family) => [family, `fault: ${family}`] as const,
);
const legend = markup`<div class="legend">${[...swatches, ...families].map(
  ([className, name]) => markup`<span><i class="${className}"></i>${name}</span>`,
)}</div>`;

function runStatistics({ requests, lag, elections, outages }: RunMeasurement): Markup {
  const asked = requests.writes + requests.reads;
  const recoveries = recoveriesMs({ outages });
  const longest = recoveries.length < outages.length ? "not recovered" : timeText(spreadOf(recoveries).max);
  const facts: readonly Row[] = [
    ["requests", `${countText(asked)}, ${percentText(asked - requests.answered, asked)} without a response`],
    ["writes rejected, unknown", `${countText(requests.refused)}, ${countText(requests.unknown)}`],
    ["acknowledged writes p50, p99", `${timeText(requests.writeMs.p50)}, ${timeText(requests.writeMs.p99)}`],
    ["successful reads p50, p99", `${timeText(requests.readMs.p50)}, ${timeText(requests.readMs.p99)}`],
    // The lab cannot observe candidacies.
    elections.terms === 0
      ? ["leaders", `${elections.leaders}`]
      : [
          "leaders, candidacies",
          `${elections.leaders}, ${elections.candidacies} in ${counted(elections.terms, "term")}`,
        ],
    ["leaders lost, longest recovery", `${outages.length}, ${longest}`],
    ["lag, mean", `${lag.meanEntries.toFixed(1)} entries, ${timeText(lag.meanMs)}`],
    [
      "lag, largest",
      `${counted(lag.maxEntries, "entry", "entries")}, ${timeText(lag.maxMs)}${lag.worst === "" ? "" : ` (${lag.worst})`}`,
    ],
  ];
  const half = facts.length / 2;
  const table = (rows: readonly Row[]): Markup => markup`<table>${rowsOf(rows)}</table>`;
  return markup`<div class="columns">${table(facts.slice(0, half))}${table(facts.slice(half))}</div>`;
}

function outageTable(outages: readonly Outage[]): Markup | null {
  if (outages.length === 0) return null;
  const rows = outages.slice(0, outagesMax).map(({ lostAtMs, cause, leader, ledAtMs, recoveredAtMs }) => {
    const led = ledAtMs === null ? "–" : timeText(Math.max(0, ledAtMs - lostAtMs));
    const recovered = recoveredAtMs === null ? "not in this phase" : timeText(recoveredAtMs - lostAtMs);
    return markup`<tr><td class="number">${(lostAtMs / 1000).toFixed(3)} s</td><td>${leader} ${cause}</td><td class="number">${led}</td><td class="number">${recovered}</td></tr>`;
  });
  const left = outages.length - outagesMax;
  const more = left > 0 ? markup`<p class="note">and ${left} more, in report.json</p>` : null;
  return markup`<details><summary>Leaders lost (${outages.length})</summary><div class="scroll"><table><tr><th class="number">at</th><th>leader and cause</th><th class="number">until a new leader was elected</th><th class="number">until a write was acknowledged</th></tr>${rows}</table></div>${more}</details>`;
}

/** How many runs ended how, by verdict, contract and flavour. */
function verdictsSection(summary: ReportSummary): Markup | null {
  if (summary.runs < 2) return null;
  const ended = Object.entries(summary.verdicts)
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => markup`<tr><td>${kind}</td><td class="number">${countText(count)}</td></tr>`);
  const flavours = summary.flavours.map((group) => ({
    ...group,
    name: group.name === "" ? "undirected" : group.name,
  }));
  return markup`<section><h2>Runs by kind</h2><div class="columns">
<div><h3>By verdict</h3><table><tr><th>verdict</th><th class="number">runs</th></tr>${ended}</table></div>
${groupTable("By invariant", "invariant", summary.invariants)}
${groupTable("By contract", "contract", summary.contracts)}
${groupTable("By flavour", "flavour", flavours)}
</div></section>`;
}

function groupTable(title: string, what: string, groups: readonly GroupCount[]): Markup | null {
  if (groups.length === 0) return null;
  const rows = groups.map(({ name, runs, failed }) => {
    const bad = failed > 0 ? markup`<td class="number bad">` : markup`<td class="number">`;
    return markup`<tr><td>${name}</td><td class="number">${countText(runs)}</td>${bad}${countText(failed)}</td></tr>`;
  });
  return markup`<div><h3>${title}</h3><table><tr><th>${what}</th><th class="number">runs</th><th class="number">failed</th></tr>${rows}</table></div>`;
}

// --- all runs together

type Row = readonly [name: string, value: string];

const rowsOf = (rows: readonly Row[]): readonly Markup[] =>
  rows.map(([name, value]) => markup`<tr><td>${name}</td><td class="number">${value}</td></tr>`);

/** The statistics that the sample is large enough for: below 100 values, for example, the p99 is just the maximum. */
function recoveryRows({ count, p50, p90, p99, max, mean }: Spread): readonly Row[] {
  if (count === 1) return [["recovery", timeText(max)]];
  const statistics = [
    ["median", p50, 3],
    ["longest", max, 2],
    ["p90", p90, 10],
    ["p99", p99, 100],
    ["mean", mean, 2],
  ] as const;
  return statistics
    .filter(([, , countMin]) => count >= countMin)
    .map(([name, ms]) => [`recovery, ${name}`, timeText(ms)]);
}

/** Recovery times over all runs; null if no leader was lost, or nothing was measured. */
function recoverySection({ measured }: ReportSummary, records: readonly RunRecord[]): Markup | null {
  if (measured === null || measured.lost.length === 0) return null;
  const times = records.flatMap(({ measurement }) => (measurement === null ? [] : recoveriesMs(measurement)));
  const { recoveryMs, lost } = measured;
  const total = lost.reduce((sum, { runs }) => sum + runs, 0);
  const open = total - recoveryMs.count;
  const rest =
    open === 0 ? "" : ` For ${counted(open, "loss", "losses")}, the fault phase or the run ended first.`;
  const causes = lost.map(
    ({ name, runs, failed }) =>
      markup`<tr><td>${name}</td><td class="number">${countText(runs)}</td><td class="number">${countText(failed)}</td></tr>`,
  );
  const picture = recoveryPicture(times);
  return markup`<section><h2>Recovery</h2>
<p class="note">From the loss of a leader to the next acknowledged write: ${counted(total, "loss", "losses")}, ${counted(recoveryMs.count, "recovery", "recoveries")}.${rest}</p>
${picture === null ? null : markup`<div class="scroll">${picture}</div>`}
<div class="columns"><table>${rowsOf(recoveryRows(recoveryMs))}</table>
<table><tr><th>how the leader was lost</th><th class="number">times</th><th class="number">not recovered</th></tr>${causes}</table></div></section>`;
}

/** Requests, elections, lag and messages over all runs; null if nothing was measured. */
function measuredSections({ measured, runs }: ReportSummary): Markup | null {
  if (measured === null) return null;
  // Of one run its time line has told these already.
  if (runs === 1) return messagesSection(measured);
  return markup`<section><h2>Requests, elections, lag</h2><div class="columns">
<div><h3>Client requests</h3><table>${rowsOf(requestRows(measured))}</table></div>
<div><h3>Elections</h3><table>${rowsOf(electionRows(measured))}</table>
<h3>Replica lag of running members</h3><table>${rowsOf(lagRows(measured))}</table></div>
</div></section>
${messagesSection(measured)}`;
}

function requestRows({ requests }: SummaryMeasured): readonly Row[] {
  const { writes, reads, answered, refused, unknown, readsFailed } = requests;
  const all = writes + reads;
  const share = (count: number): string => `${countText(count)} (${percentText(count, all)})`;
  return [
    ["writes, reads", `${countText(writes)}, ${countText(reads)}`],
    ["answered", share(answered)],
    ["writes rejected, with no effect", share(refused)],
    ["writes with an unknown outcome", share(unknown)],
    ["reads without a response", share(readsFailed)],
  ];
}

function electionRows(measured: SummaryMeasured): readonly Row[] {
  const { candidacies, electionTerms, leaders, mostInTerm } = measured;
  if (electionTerms === 0) return [["leaders", countText(leaders)]];
  const mean = (candidacies / electionTerms).toFixed(2);
  return [
    ["leaders", countText(leaders)],
    ["candidacies, in terms", `${countText(candidacies)}, ${countText(electionTerms)}`],
    ["candidacies per term: mean, max", `${mean}, ${mostInTerm}`],
  ];
}

function lagRows({ lagMeanEntries, lagMaxEntries, lagMaxMs }: SummaryMeasured): readonly Row[] {
  const entries = (value: number | null): string => (value === null ? "–" : countText(value));
  return [
    ["mean", `${lagMeanEntries.toFixed(1)} entries`],
    ["largest per run: median, max", `${entries(lagMaxEntries.p50)}, ${entries(lagMaxEntries.max)} entries`],
    ["longest per run: median, max", `${timeText(lagMaxMs.p50)}, ${timeText(lagMaxMs.max)}`],
  ];
}

function messagesSection({ messages }: SummaryMeasured): Markup | null {
  if (messages.length === 0) return null;
  const most = Math.max(...messages.map(({ sentBytes }) => sentBytes));
  const rows = messages.map(({ type, sent, received, sentBytes }) => {
    const wide = ((100 * sentBytes) / Math.max(most, 1)).toFixed(1);
    return markup`<tr><td><code>${type}</code></td><td class="number">${countText(sent)}</td><td class="number">${countText(received)}</td><td class="number">${bytesText(sentBytes)}</td><td class="meter"><div class="fill" style="width:${wide}%"></div></td></tr>`;
  });
  const total = messages.reduce((sum, { sentBytes }) => sum + sentBytes, 0);
  return markup`<section><h2>Messages between members</h2><p class="note">${bytesText(total)} in total. Received messages include duplicates; snapshot data are sent separately from their message.</p>
<div class="scroll"><table><tr><th>type</th><th class="number">sent</th><th class="number">received</th><th class="number">size sent</th><th></th></tr>${rows}</table></div></section>`;
}

/** What happened how often, and what never did. */
function coverageSection({ coverage, neverSeen, runs }: ReportSummary): Markup {
  const most = Math.max(1, ...Object.values(coverage));
  const row = (name: string, count: number): Markup => {
    // The range is so wide that only its logarithm can be seen.
    const wide = Math.max(1, (100 * Math.log1p(count)) / Math.log1p(most));
    const fill = count === 0 ? null : markup`<div class="fill" style="width:${wide.toFixed(1)}%"></div>`;
    const bad =
      count === 0 && runs > 1
        ? markup`<td class="number bad">never</td>`
        : markup`<td class="number">${countText(count)}</td>`;
    return markup`<tr><td>${name}</td>${bad}<td class="meter">${fill}</td></tr>`;
  };
  const half = Math.ceil(expectedMarks.length / 2);
  const expected = expectedMarks.map((mark) => row(mark, coverage[mark] ?? 0));
  const others = Object.entries(coverage).filter(
    ([name]) => !expectedMarks.includes(name) && !isPairMark(name),
  );
  const otherRows = others.map(([name, count]) => row(name, count));
  const otherHalf = Math.ceil(others.length / 2);
  const missing = neverSeen.length === 0 ? "all of them happened" : `${neverSeen.length} never happened`;
  const note =
    runs === 1
      ? "The situations that a campaign should cover; a single run covers only some."
      : `A campaign should cover ${expectedMarks.length} situations; ${missing}.`;
  return markup`<section><h2>Coverage</h2><p class="note">${note} Bars are logarithmic.</p>
<div class="columns"><table>${expected.slice(0, half)}</table><table>${expected.slice(half)}</table></div>
<details><summary>Other events (${others.length} kinds)</summary><div class="columns"><table>${otherRows.slice(0, otherHalf)}</table><table>${otherRows.slice(otherHalf)}</table></div></details></section>`;
}

/** Which states of members met what: a row for each state. */
function pairsSection({ pairs: { possible, neverSeen } }: ReportSummary, coverage: CoverageCounts): Markup {
  const names = new Set(pairsIn(coverage).map(pairName));
  const most = Math.log1p(
    Math.max(1, ...[...coverage].filter(([name]) => isPairMark(name)).map(([, count]) => count)),
  );
  const cell = (state: (typeof memberStates)[number], event: (typeof memberEvents)[number]): Markup => {
    if (!names.has(pairName([state, event]))) return markup`<td></td>`;
    const count = coverage.get(pairMark([state, event])) ?? 0;
    const title = `${event} while ${state}: ${count === 0 ? "never" : countText(count)}`;
    if (count === 0) return markup`<td class="unmet" title="${title}"></td>`;
    const strength = (0.15 + (0.85 * Math.log1p(count)) / most).toFixed(2);
    return markup`<td title="${title}"><div class="met" style="opacity:${strength}"></div></td>`;
  };
  const rows = memberStates.map(
    (state) => markup`<tr><th>${state}</th>${memberEvents.map((event) => cell(state, event))}</tr>`,
  );
  const heads = memberEvents.map((event) => markup`<th>${event}</th>`);
  const note = `${possible - neverSeen.length} of ${possible} pairs of a member state and an event in that state.`;
  return markup`<section><h2>Pairs</h2><p class="note">${note} Darker cells occurred more often, cells outlined in red never occurred, and empty cells are impossible.</p>
<div class="scroll"><table class="pairs"><tr><th></th>${heads}</tr>${rows}</table></div></section>`;
}

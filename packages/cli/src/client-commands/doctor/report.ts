/**
 * The doctor's report for people, wrapped to the width of the terminal.
 */

import type { Diagnosis, Evidence, Finding, Judgement } from "@quorate/doctor";
import { type Column, columnTable, paint, styleOf, type TableStyle } from "@quorate/terminal/table";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { CommandIo } from "../command-io.ts";
import { replicaScheme } from "../connection-flags.ts";
import { byteSize } from "../output/go-text.ts";
import type { MemberReading } from "./collect-readings.ts";
import type { ClusterExamination } from "./query-members.ts";
import { termLines, timelineLines, timeText } from "./timeline.ts";

const colours = { critical: "bad", warning: "warn", info: "dim" } as const;
const headings = { critical: "CRITICAL", warning: "WARNING", info: "NORMAL" } as const;
const headlines = { healthy: ["HEALTHY", "good"], unknown: ["CANNOT TELL", "warn"] } as const;
const widthMax = 120;
const widthWithoutTerminal = 100;

/** The lines of the report on logs. */
export function diagnosisLines(diagnosis: Diagnosis, io: CommandIo): readonly string[] {
  const { style, width } = page(io);
  return [
    ...verdictLines(diagnosis, width, style),
    ...(diagnosis.outcome === "healthy" ? [...wrap(basisOf(diagnosis), width, "  ", 2), ""] : []),
    ...timelineLines(diagnosis, width, style),
    ...termLines(diagnosis, style),
    ...findingsLines(diagnosis, width, style),
    ...endpointsHint(diagnosis, width),
  ];
}

/** The lines of the report on a running cluster. */
export function examinationLines(
  examination: ClusterExamination,
  io: CommandIo,
  needsCredentials: boolean,
): readonly string[] {
  const { style, width } = page(io);
  const { readings } = examination;
  const nameOf = (id: string): string => readings.find(({ status }) => status?.id === id)?.name ?? id;
  const columns: readonly Column<MemberReading>[] = [
    { title: "member", cell: ({ name }) => name },
    { title: "leader", cell: ({ status }) => (status === null ? "-" : nameOf(status.leader) || "none") },
    { title: "term", isNumber: true, cell: ({ status }) => String(status?.term ?? "-") },
    { title: "index", isNumber: true, cell: ({ status }) => String(status?.index ?? "-") },
    {
      title: "read",
      isNumber: true,
      cell: ({ readMs }) => (readMs === null ? "-" : `${readMs.toFixed(1)} ms`),
    },
    {
      title: "db",
      isNumber: true,
      isExtra: true,
      cell: ({ status }) => (status === null ? "-" : byteSize(status.dbBytes)),
    },
    {
      title: "hash",
      isNumber: true,
      isExtra: true,
      cell: ({ hash }) => (hash === null ? "not known" : String(hash.hash)),
    },
    { title: "version", isExtra: true, cell: versionOf },
    ...(readings.some(({ endpoint, process }) => endpoint.startsWith(replicaScheme) && process !== undefined)
      ? [{ title: "process", cell: ({ process }: MemberReading) => process ?? "-" }]
      : []),
  ];
  const table = columnTable(columns, readings, style, ({ status }) => (status === null ? "bad" : null));
  return [
    ...verdictLines(examination, width, style),
    ...table.map((line) => `  ${line}`),
    "",
    ...findingsLines(examination, width, style),
    ...(needsCredentials && examination.findings.some(({ remedy }) => remedy.length > 0)
      ? [...wrap("Give these commands the same --user and TLS flags as the doctor.", width, "", 0), ""]
      : []),
  ];
}

/** A member of Quorate reports the version of etcd's API in its status, which would mislead here. */
function versionOf({ status, metrics, release }: MemberReading): string {
  if (status === null) return "-";
  if (metrics?.has("go_goroutines") === true) return `etcd ${status.version}`;
  return release ?? "not known";
}

/** Logs do not show at which address the reader can reach a member. */
function endpointsHint({ findings, members }: Diagnosis, width: number): readonly string[] {
  if (!findings.some(({ remedy }) => remedy.some((step) => /\b(?:quorate|etcdctl) [a-z]/.test(step))))
    return [];
  const replicas = members.some(({ product }) => product === "quorate")
    ? `, or --endpoints ${replicaScheme} where a replica of join() runs`
    : "";
  const hint = `For a command that connects to the cluster, add --endpoints with the address of a running member${replicas}.`;
  return [...wrap(hint, width, "", 0), ""];
}

/** The evidence on which logs are called healthy. */
function basisOf({ members, terms }: Diagnosis): string {
  const last = terms.at(-1);
  const state =
    last?.leaders[0] === undefined
      ? "all of them applied changes"
      : `${last.leaders[0]} was the last leader, in term ${last.term}`;
  const logs = members.length === 1 ? "the only member" : `all ${members.length} members`;
  return `The logs of ${logs} were read: ${state}, and no warning, error or election is unexplained.`;
}

function page(io: CommandIo): { readonly style: TableStyle; readonly width: number } {
  const style = styleOf(io);
  const columns = Number.isFinite(style.columns) ? style.columns : widthWithoutTerminal;
  return { style, width: Math.min(columns, widthMax) };
}

function verdictLines(
  { outcome, severity, verdict }: Judgement,
  width: number,
  style: TableStyle,
): readonly string[] {
  const [sign, colour] = outcome === "problem" ? [headings[severity], colours[severity]] : headlines[outcome];
  const text = verdict.replace(/^cannot tell: /, "");
  return [
    ...(outcome === "problem" ? wrapLines : wrap)(
      text,
      width,
      `${paint(sign, colour, style)}  `,
      sign.length + 2,
    ),
    "",
  ];
}

function findingsLines(judgement: Judgement, width: number, style: TableStyle): readonly string[] {
  return [
    ...judgement.findings.flatMap((finding, at) => findingLines(finding, at + 1, width, style)),
    ...doubtLines(judgement, width, style),
  ];
}

function doubtLines(
  { doubts, unexplained, collect }: Judgement,
  width: number,
  style: TableStyle,
): readonly string[] {
  if (doubts.length === 0) return [];
  const first = (label: string, at: number): string => (at === 0 ? label : "");
  return [
    paint("Not explained", "warn", style),
    ...doubts.flatMap((doubt, at) => labelled(first("open", at), doubt, width, style)),
    ...unexplained.flatMap((line, at) => evidenceLines(line, first("evidence", at), width, style)),
    ...collect.map((step, at) => labelText(first("collect", at), style) + escapeText(step)),
    "",
  ];
}

/** Wraps a text: the first line follows a mark, the others are indented. A word that is longer than a line is split. */
function wrap(text: string, width: number, mark: string, indent: number): readonly string[] {
  const room = Math.max(textWidthMin, width - indent);
  const lines: string[] = [];
  for (const word of escapeText(text).match(new RegExp(`[^ ]{1,${room}}`, "gu")) ?? [""]) {
    const last = lines.at(-1);
    if (last === undefined || last.length + 1 + word.length > room) lines.push(word);
    else lines[lines.length - 1] = `${last} ${word}`;
  }
  return lines.map((line, at) => (at === 0 ? mark : " ".repeat(indent)) + line);
}

/** Wraps a text that may have several lines, such as an error. Further lines are indented, so none can pass for a line of the report. */
function wrapLines(text: string, width: number, mark: string, indent: number): readonly string[] {
  const [first = "", ...rest] = text.trimEnd().replaceAll("\t", " ").split(/\r?\n/);
  return [
    ...wrap(first, width, mark, indent),
    ...rest.flatMap((line) => wrap(line, width, " ".repeat(indent + 2), indent + 2)),
  ];
}

function findingLines(
  { severity, confidence, title, members, rule, cause, remedy, evidence, fromMs }: Finding,
  number: number,
  width: number,
  style: TableStyle,
): readonly string[] {
  const mark = `${number}. ${headings[severity]}`;
  return [
    ...wrapLines(
      title,
      width,
      `${number}. ${paint(headings[severity], colours[severity], style)}  `,
      mark.length + 2,
    ),
    ...labelled(
      severity === "info" ? "member" : "at fault",
      `${members.join(", ") || "not known"} (${[rule, ...timeOf(fromMs), `${confidence} confidence`].join(", ")})`,
      width,
      style,
    ),
    ...wrapLines(cause, width, labelText("cause", style), labelWidth),
    ...evidence.flatMap((each, at) => evidenceLines(each, at === 0 ? "evidence" : "", width, style)),
    // A command is not wrapped, so that it can be copied.
    ...remedy
      .flatMap((step) => step.split(/\r?\n/))
      .map((line, at) => labelText(at === 0 ? "do" : "", style) + line),
    "",
  ];
}

const labelWidth = 13;
const textWidthMin = 20;

function labelText(label: string, style: TableStyle): string {
  return paint(`   ${label}`.padEnd(labelWidth), "dim", style);
}

function labelled(label: string, text: string, width: number, style: TableStyle): readonly string[] {
  return wrap(text, width, labelText(label, style), labelWidth);
}

/** The time of a line, if it has one. */
function timeOf(atMs: number | null): readonly string[] {
  return atMs === null || atMs === 0 || !Number.isFinite(atMs) ? [] : [timeText(atMs, 0)];
}

/** The place, time and member, then the whole text: the end of an error often names its cause. */
function evidenceLines(
  { place, member, atMs, text }: Evidence,
  label: string,
  width: number,
  style: TableStyle,
): readonly string[] {
  const head = escapeText(`${place}  ${[...timeOf(atMs), member].join(" ")}:`);
  const shown = text.trimEnd().replaceAll(/\t+/g, " ");
  const start = labelText(label, style) + paint(head, "dim", style);
  if (!shown.includes("\n") && labelWidth + head.length + 1 + escapeText(shown).length <= width)
    return [`${start} ${escapeText(shown)}`];
  return [start, ...wrapLines(shown, width, " ".repeat(labelWidth + 2), labelWidth + 2)];
}

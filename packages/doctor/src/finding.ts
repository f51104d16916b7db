/**
 * Findings, and the text helpers that rules use to write them.
 */

import type { LogEvent } from "./event.ts";

/** `info` marks normal behavior that could be mistaken for a fault. */
export type Severity = "info" | "warning" | "critical";

/**
 * How well the evidence supports a finding. `high`: a member states the cause itself, or several members agree.
 * `medium`: the symptom is certain, but one side's view leaves the cause or the member at fault open. `low`: an ordinary
 * operation could look the same.
 */
export type Confidence = "high" | "medium" | "low";

/** A log line or a response that supports a finding. */
export type Evidence = {
  /** `file:line`, or the endpoint and the request. */
  readonly place: string;
  /** The member that reported it. */
  readonly member: string;
  /** Milliseconds since 1970, corrected for clock offsets; null for a live response. */
  readonly atMs: number | null;
  readonly text: string;
};

/** One problem, with its cause and remedy. */
export type Finding = {
  /** The stable name of the rule. */
  readonly rule: string;
  readonly severity: Severity;
  readonly confidence: Confidence;
  /** One sentence. */
  readonly title: string;
  /** The members at fault, which need not be those that report the problem. */
  readonly members: readonly string[];
  readonly cause: string;
  /** The code that the member has logged for a step of its life cycle; see docs/reference/log-events.md. */
  readonly reason?: string;
  /** What to do, in order. Commands are ready to be typed, except for upper-case placeholders. */
  readonly remedy: readonly string[];
  readonly evidence: readonly Evidence[];
  readonly fromMs: number;
  readonly toMs: number;
};

/** A finding together with every event that it explains, of which `evidence` shows a few. */
export type LogFinding = Finding & { readonly events: readonly LogEvent[] };

/** What a rule supplies. The time span defaults to that of the evidence. */
export type FindingFields = Omit<Finding, "rule" | "fromMs" | "toMs" | "evidence"> & {
  readonly evidence: readonly LogEvent[];
  readonly fromMs?: number;
  readonly toMs?: number;
};

const evidenceMax = 4;

/** Makes a finding, or returns null if there is no evidence. */
export function makeFinding(rule: string, { evidence, ...fields }: FindingFields): LogFinding | null {
  if (evidence.length === 0) return null;
  return {
    fromMs: minOf(evidence, ({ atMs }) => atMs),
    toMs: maxOf(evidence, ({ atMs, repeatsForMs }) => atMs + repeatsForMs),
    ...fields,
    rule,
    evidence: mostVaried(evidence).map(evidenceOf),
    events: evidence,
  };
}

/** An event as it is shown. */
export function evidenceOf({ place, member, atMs, text, count }: LogEvent): Evidence {
  return {
    place: `${place.file}:${place.line}`,
    member,
    atMs,
    text: count > 1 ? `${text}  (${count} times)` : text,
  };
}

/** A few lines: of different kinds and members first, and no wording twice from one member. */
function mostVaried(evidence: readonly LogEvent[]): readonly LogEvent[] {
  const groups = [...Map.groupBy(evidence, ({ kind, member }) => `${kind} ${member}`).values()];
  const firsts = groups.flatMap((alike) => alike.slice(0, 1));
  const others = groups.flatMap((alike) => alike.slice(1, 2 * evidenceMax));
  const lines = new Map<string, LogEvent>();
  for (const event of [...firsts, ...others]) {
    const wording = `${event.member} ${event.peer} ${event.text.slice(0, 40)}`;
    if (!lines.has(wording)) lines.set(wording, event);
  }
  return [...lines.values()].slice(0, evidenceMax).sort((one, other) => one.atMs - other.atMs);
}

/** The largest value; -Infinity of none. Unlike a spread into `Math.max`, it takes any number of items. */
export function maxOf<Item>(items: readonly Item[], value: (item: Item) => number): number {
  return items.reduce((most, item) => Math.max(most, value(item)), Number.NEGATIVE_INFINITY);
}

/** The smallest value; Infinity of none. */
export function minOf<Item>(items: readonly Item[], value: (item: Item) => number): number {
  return -maxOf(items, (item) => -value(item));
}

/** The number of log lines that events stand for. */
export function countOf(events: readonly LogEvent[]): number {
  return events.reduce((sum, { count }) => sum + count, 0);
}

/** `a`, `a and b`, `a, b and c`. */
export function listOf(names: readonly string[]): string {
  if (names.length < 2) return names[0] ?? "nobody";
  return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** The end of a title that says how often the problem recurred; empty if it did not. */
export function andAgain(times: number): string {
  if (times === 0) return "";
  return times === 1 ? ", and once more" : `, and ${times} more times`;
}

/** Merges findings of the same rule, severity and members into the first of them, so that a recurring problem is one. */
export function mergeRepeats(findings: readonly (LogFinding | null)[]): readonly LogFinding[] {
  const found = findings.filter((finding) => finding !== null);
  const groups = Map.groupBy(
    found,
    ({ rule, severity, members }) => `${rule} ${severity} ${members.join(" ")}`,
  );
  return Array.from(groups.values(), (alike) => {
    const first = alike[0] as LogFinding;
    return {
      ...first,
      title: `${first.title}${andAgain(alike.length - 1)}`,
      toMs: maxOf(alike, ({ toMs }) => toMs),
      events: alike.flatMap(({ events }) => events),
    };
  });
}

/** Formats milliseconds for a reader: `40 ms`, `1.5 s`, `12 min`, `3 h`. */
export function formatDurationMs(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 100_000) return `${Number((ms / 1000).toFixed(1))} s`;
  return ms < 6_000_000 ? `${Math.round(ms / 60_000)} min` : `${Number((ms / 3_600_000).toFixed(1))} h`;
}

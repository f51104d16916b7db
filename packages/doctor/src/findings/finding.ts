/**
 * What the doctor finds, and what a rule is that finds it.
 */

import type { LogEvent } from "../event.ts";
import { shellWord } from "../shell-word.ts";

/** `info`: normal, and told so that nobody takes it for a fault. */
export type Severity = "info" | "warning" | "critical";

/** Something that anybody can look up. */
export type Evidence = {
  /** `file:line`, or what was asked. */
  readonly place: string;
  /** Who says it. */
  readonly member: string;
  /** By the common clock; null: now. */
  readonly atMs: number | null;
  readonly text: string;
};

/** A finding. */
export type Finding = {
  /** The rule's name. */
  readonly rule: string;
  readonly severity: Severity;
  /** One sentence. */
  readonly title: string;
  /** Those at fault, who need not be those that complain. */
  readonly members: readonly string[];
  readonly cause: string;
  /** What to do, in order; commands as they are typed. */
  readonly remedy: readonly string[];
  readonly evidence: readonly Evidence[];
  readonly fromMs: number;
  readonly toMs: number;
};

/** What a rule says of a finding; the time is that of the evidence unless it is given. */
export type FindingParts = Omit<Finding, "rule" | "fromMs" | "toMs" | "evidence"> & {
  readonly evidence: readonly LogEvent[];
  readonly fromMs?: number;
  readonly toMs?: number;
};

/** More lines than these convince nobody. */
const evidenceMax = 4;

/** Makes a finding; null without evidence. */
export function makeFinding(rule: string, { evidence, ...parts }: FindingParts): Finding | null {
  const [first] = evidence;
  if (first === undefined) return null;
  const times = evidence.map(({ atMs }) => atMs);
  return {
    fromMs: Math.min(...times),
    toMs: Math.max(...times),
    ...parts,
    rule,
    evidence: independent(evidence).map(({ place, member, atMs, text, count }) => ({
      place: `${place.file}:${place.line}`,
      member,
      atMs,
      text: count > 1 ? `${text}  (${count} times)` : text,
    })),
  };
}

/** Those that say something different, or are said by somebody else, come first. */
function independent(evidence: readonly LogEvent[]): readonly LogEvent[] {
  const chosen: LogEvent[] = [];
  const rest: LogEvent[] = [];
  for (const event of evidence) {
    const isNew = !chosen.some(({ kind, member }) => kind === event.kind && member === event.member);
    (isNew ? chosen : rest).push(event);
  }
  const lines = new Set<string>();
  return [...chosen, ...rest]
    .filter(({ place, kind }) => {
      const line = `${place.file}:${place.line} ${kind === "clock" ? "clock" : ""}`;
      const isNew = !lines.has(line);
      lines.add(line);
      return isNew;
    })
    .slice(0, evidenceMax)
    .sort((one, other) => one.atMs - other.atMs);
}

/** `a`, `a and b`, `a, b and c`. */
export function listOf(names: readonly string[]): string {
  if (names.length < 2) return names[0] ?? "nobody";
  return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** Behind a title: how often the same happened again; nothing if it did not. */
export function andAgain(times: number): string {
  if (times === 0) return "";
  return times === 1 ? ", and once more" : `, and ${times} times more`;
}

/** `40 ms`, `1.5 s`, `12 min`, `3 h`. */
export function spanOf(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 100_000) return `${Number((ms / 1000).toFixed(1))} s`;
  return ms < 6_000_000 ? `${Math.round(ms / 60_000)} min` : `${Number((ms / 3_600_000).toFixed(1))} h`;
}

/** How a member gets fresh data: its own cannot be trusted. */
export function replaceMember(name: string): readonly string[] {
  return [
    "quorate endpoint hashkv --cluster",
    "quorate member list",
    `quorate member remove ID   # the ID of ${name}`,
    `quorate member add ${shellWord(name)} --peer-urls URL   # then start it with an empty data directory`,
  ];
}

/**
 * A vocabulary maps log lines to events. Each row has a pattern for the message, and says which named groups and which
 * fields of the line supply the parts of the event.
 */

import { parseDurationMs } from "@quorate/foundation";
import type { EventKind, LogEvent } from "../event.ts";
import type { Line } from "../lines/line.ts";
import { ownText } from "../own-text.ts";
import { anyOf, bothEnds } from "../patterns.ts";

/** The parts of an event that a line supplies. `self` is the ID of the member that wrote it. */
export type EventParts = Partial<Pick<LogEvent, "term" | "index" | "peer" | "ms" | "detail">> & {
  readonly self?: string;
};

type Part = keyof EventParts;

/** The named groups of a match. */
export type Groups = Readonly<Record<string, string | undefined>>;

/** One kind of line. */
export type Row = {
  /** `routine`: a warning or error that healthy members write too; it yields no event. */
  readonly kind: EventKind | "routine";
  /** The key of the known problem that the line names, or a function that returns it (empty: none). */
  readonly problem?: string | ((line: Line) => string);
  /** Patterns that begin with `^` are much faster than others. Back references are not supported. */
  readonly pattern: RegExp;
  /** The field that supplies a part, if no group does. */
  readonly fields?: Readonly<Partial<Record<Part, string>>>;
  /** Computes parts that no group or field has as they are. */
  readonly derive?: (line: Line, groups: Groups) => EventParts;
  /** A further condition for the row to apply. */
  readonly when?: (line: Line) => boolean;
};

/** An event without its member, time and position. */
export type Meaning = { readonly kind: Row["kind"]; readonly problem: string; readonly told: EventParts };

type Match = readonly [Row, Groups];

/** Consecutive rows, and one pattern that matches whenever any of them does. */
type Block = { readonly gate: RegExp; readonly rows: readonly Row[] };

const rowsPerBlock = 16;
const cachedMax = 4096;

/** Rows, in the order in which they are tried. */
export class Vocabulary {
  private readonly blocks: Block[] = [];
  /** The matches of messages without digits, which are constants in the program that wrote them. */
  private readonly cached = new Map<string, readonly Match[]>();

  constructor(rows: readonly Row[]) {
    for (let at = 0; at < rows.length; at += rowsPerBlock) {
      const block = rows.slice(at, at + rowsPerBlock);
      this.blocks.push({ gate: anyOf(block.map(({ pattern }) => pattern)), rows: block });
    }
  }

  /** Applies the first row that fits; null if none does. */
  meaningOf(line: Line): Meaning | null {
    const found = this.matchesOf(line.message).find(([{ when }]) => when?.(line) !== false);
    if (found === undefined) return null;
    const [row, groups] = found;
    const problem = typeof row.problem === "function" ? row.problem(line) : (row.problem ?? "");
    return { kind: row.kind, problem, told: partsOf(row, groups, line) };
  }

  private matchesOf(message: string): readonly Match[] {
    const text = bothEnds(message);
    if (/\d/.test(text)) return this.match(text);
    const known = this.cached.get(text);
    if (known !== undefined) return known;
    if (this.cached.size >= cachedMax) this.cached.clear();
    const own = ownText(text);
    const found = this.match(own);
    this.cached.set(own, found);
    return found;
  }

  /** The rows that match, up to the first that has no further condition. */
  private match(text: string): readonly Match[] {
    const found: Match[] = [];
    for (const { gate, rows } of this.blocks) {
      if (!gate.test(text)) continue;
      for (const row of rows) {
        const match = row.pattern.exec(text);
        if (match === null) continue;
        found.push([row, match.groups ?? {}]);
        if (row.when === undefined) return found;
      }
    }
    return found;
  }
}

function partsOf({ fields, derive }: Row, groups: Groups, line: Line): EventParts {
  const read = (part: Part): unknown => {
    const name = fields?.[part];
    return groups[part] ?? (name === undefined ? undefined : line.fields[name]);
  };
  const told: { -readonly [Name in Part]?: Required<EventParts>[Name] } = {};
  for (const part of ["self", "peer", "detail"] as const) {
    const value = read(part);
    if (value !== undefined) told[part] = textOf(value);
  }
  for (const part of ["term", "index"] as const) {
    const value = read(part);
    if (value !== undefined) told[part] = Number(value) || 0;
  }
  const duration = read("ms");
  if (duration !== undefined) told.ms = toMs(duration);
  return derive === undefined ? told : { ...told, ...derive(line, groups) };
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}

/** Converts a Go duration such as `1m2.5s` to milliseconds, without its sign. A number is returned as it is. */
function toMs(value: unknown): number {
  if (typeof value === "number") return value;
  return parseDurationMs(textOf(value).trim().replace(/^-/, "")) ?? 0;
}

/**
 * The unit in which logs are read: a run of lines in one file that one member wrote. Which sections are the same member is decided
 * when all files have been read.
 */

import type { LogEvent, Place, Product } from "../event.ts";

/** A time without any line. */
export type Gap = { readonly fromMs: number; readonly toMs: number };

/** An event whose member has no name yet. */
export type Draft = { -readonly [Name in Exclude<keyof LogEvent, "member">]: LogEvent[Name] } & {
  /** Whether the line has its writer's ID or name. */
  readonly isSigned: boolean;
  /** Equal for repeats, which may be folded; 0 for a change of state, which may not. */
  repeatKey: number;
};

/** Where a section's lines come from. */
export type Source = {
  readonly file: string;
  /** The host, pod or container; empty if the lines name none. */
  readonly stream: string;
  /** Whether several members wrote here at the same time, without a prefix that tells them apart. */
  isInterleaved: boolean;
  /** Whether the order of the lines says nothing, as in an export with the newest line first. */
  isUnordered: boolean;
};

/** A section. Unknown strings are empty. */
export type Section = {
  readonly source: Source;
  /** `first` in its source, or begun by the `start` of a process, a `step-back` in time, or another `id`. */
  readonly cause: "first" | "start" | "step-back" | "id";
  readonly previous: Section | null;
  product: Product;
  id: string;
  name: string;
  clusterId: string;
  version: string;
  /** False while it has only errors that any program may have written. */
  isMember: boolean;
  hasZone: boolean;
  /** The number of lines, and the sum of their messages' lengths: they identify a copy. */
  lines: number;
  characters: number;
  firstMs: number;
  lastMs: number;
  last: Place;
  /** The last line with the ID. */
  signed: { readonly atMs: number; readonly place: Place } | null;
  /** Whether another ID followed without a visible boundary, so that the lines after `signed` may be any member's. */
  endsUnclearly: boolean;
  gaps: Gap[];
  drafts: Draft[];
  /** A summary of the events that did not fit in memory: see `summarize`. */
  summary: Draft[];
};

/** The name of sections with the errors of other programs. */
export const otherProgramsName = "other programs";

/** A section without lines. */
export function emptySection(source: Source, cause: Section["cause"], previous: Section | null): Section {
  return {
    source,
    cause,
    previous,
    product: previous?.product ?? "etcd",
    id: "",
    name: "",
    clusterId: "",
    version: "",
    isMember: false,
    hasZone: true,
    lines: 0,
    characters: 0,
    firstMs: Number.POSITIVE_INFINITY,
    lastMs: Number.NEGATIVE_INFINITY,
    last: { file: source.file, line: 0 },
    signed: null,
    endsUnclearly: false,
    gaps: [],
    drafts: [],
    summary: [],
  };
}

/** Moves a section in time. */
export function shiftSection(section: Section, byMs: number): void {
  section.firstMs += byMs;
  section.lastMs += byMs;
  if (section.signed !== null) section.signed = { ...section.signed, atMs: section.signed.atMs + byMs };
  section.gaps = section.gaps.map(({ fromMs, toMs }) => ({ fromMs: fromMs + byMs, toMs: toMs + byMs }));
  for (const draft of section.drafts) draft.atMs += byMs;
  for (const draft of section.summary) draft.atMs += byMs;
}

/** Appends `later` to `section`. */
export function appendSection(section: Section, later: Section): void {
  section.name = later.name || section.name;
  section.version = later.version || section.version;
  section.hasZone &&= later.hasZone;
  section.isMember ||= later.isMember;
  if (later.lines === 0) return;
  section.lines += later.lines;
  section.characters += later.characters;
  section.firstMs = Math.min(section.firstMs, later.firstMs);
  section.lastMs = later.lastMs;
  section.last = later.last;
  for (const gap of later.gaps) section.gaps.push(gap);
  for (const draft of later.drafts) section.drafts.push(draft);
  for (const draft of later.summary) section.summary.push(draft);
}

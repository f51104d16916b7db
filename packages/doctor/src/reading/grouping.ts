/**
 * Decides which sections one member wrote: by ID, then by name, and only then by file names and times.
 */

import { unnumbered, unrotated } from "./file-names.ts";
import type { Section } from "./section.ts";

/** The sections of one member. */
export type Group = { readonly id: string; readonly sections: Section[]; firstMs: number; lastMs: number };

/** Groups sections, including those that have no lines in the requested time span but contain an ID or a name. */
export function groupSections(all: readonly Section[]): readonly Group[] {
  const sections = withoutCopies(all);
  const groups = new Map<Section, Group>();
  const index = new Map<string, Set<Group>>();
  const find = (key: string): readonly Group[] => [...(index.get(key) ?? [])];
  const place = (section: Section, known: Group | undefined): void => {
    const { id, firstMs, lastMs } = section;
    const group = known ?? { id, sections: [], firstMs, lastMs };
    group.sections.push(section);
    group.firstMs = Math.min(group.firstMs, firstMs);
    group.lastMs = Math.max(group.lastMs, lastMs);
    groups.set(section, group);
    for (const key of [`id ${id}`, `name ${section.name}`, originOf(section), familyOf(section)])
      index.set(key, (index.get(key) ?? new Set()).add(group));
  };
  for (const section of sections) if (section.id !== "") place(section, find(`id ${section.id}`)[0]);
  for (const section of sections) {
    if (groups.has(section) || section.name === "" || section.name === "default") continue;
    place(section, closest(find(`name ${section.name}`), section));
  }
  const numberedMembers = familiesOfMembers(sections);
  for (const section of sections) {
    if (groups.has(section) || section.lines === 0) continue;
    const { cause, previous, source } = section;
    const isContinuation = cause === "start" || source.isUnordered;
    const before = isContinuation && previous !== null ? groups.get(previous) : undefined;
    const family = numberedMembers.has(familyOf(section)) ? [] : find(familyOf(section));
    const related = [...find(originOf(section)), ...family].filter((group) => mayContinue(group, section));
    const sameSource = source.isUnordered ? find(originOf(section)) : [];
    place(
      section,
      before ?? closest(related, section) ?? (sameSource.length === 1 ? sameSource[0] : undefined),
    );
  }
  return [...new Set(groups.values())];
}

/** A file that was given twice, or under two names, counts once. */
function withoutCopies(sections: readonly Section[]): readonly Section[] {
  const seen = new Set<string>();
  return sections.filter(({ id, name, source, lines, characters, firstMs, lastMs, drafts }) => {
    const key = [
      id,
      name,
      source.stream,
      lines,
      characters,
      firstMs,
      lastMs,
      drafts[0]?.text,
      drafts.at(-1)?.text,
    ];
    return seen.size < seen.add(key.join("\n")).size;
  });
}

/** Equal for the same host or pod, and for files that are certainly rotations of one log. */
function originOf({ source: { file, stream } }: Section): string {
  return stream === "" ? `file ${unrotated(file)}` : `stream ${stream}`;
}

/** Equal for files that differ only in a number. */
function familyOf({ source: { file, stream } }: Section): string {
  return `family ${unnumbered(file)}\n${stream}`;
}

/** The families whose numbers count members, not rotations: two of their files have the same times or different IDs. */
function familiesOfMembers(sections: readonly Section[]): ReadonlySet<string> {
  const found = new Set<string>();
  const written = sections.filter(({ lines }) => lines > 0).sort((one, other) => one.firstMs - other.firstMs);
  for (const [family, own] of Map.groupBy(written, familyOf)) {
    const ids = new Set(own.map(({ id }) => id).filter((id) => id !== ""));
    const isConcurrent = own.some((section, at) => overlap(section, own[at + 1]));
    if (ids.size > 1 || isConcurrent) found.add(family);
  }
  return found;
}

type Span = Pick<Section, "firstMs" | "lastMs">;

/** One file may end at the very time at which the next one begins. */
function overlap(one: Span, other: Span | undefined): boolean {
  if (other === undefined) return false;
  return one.firstMs === other.firstMs || (one.firstMs < other.lastMs && other.firstMs < one.lastMs);
}

/** A member writes one log at a time, and does not report a lost connection to itself. */
function mayContinue({ id, sections }: Group, section: Section): boolean {
  if (sections.some((other) => other.isMember && section.isMember && overlap(other, section))) return false;
  return (
    id === "" || !section.drafts.some(({ kind, peer }) => peer === id && /heard|unreachable|clock/.test(kind))
  );
}

function closest(groups: readonly Group[], { firstMs, lastMs }: Section): Group | undefined {
  const distanceOf = (group: Group): number => Math.max(0, group.firstMs - lastMs, firstMs - group.lastMs);
  return groups.reduce<Group | undefined>(
    (best, group) => (best === undefined || distanceOf(group) < distanceOf(best) ? group : best),
    undefined,
  );
}

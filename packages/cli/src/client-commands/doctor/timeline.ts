/**
 * The part of the doctor's report that shows roles over time, and the votes of each term.
 */

import type { Diagnosis, Stretch, TermRow } from "@quorate/doctor";
import { type Column, columnTable, paint, type TableStyle } from "@quorate/terminal/table";
import { escapeText } from "@quorate/terminal/terminal-text";

const termsShown = 12;
/** Lines without a date are counted from 1970. */
const datedFromMs = Date.UTC(1980, 0);

const signs: Readonly<Record<Stretch["state"], string>> = {
  leader: "█",
  candidate: "▒",
  follower: "─",
  down: " ",
  paused: "·",
};
/** A column shows the first of these states that occurs in its time. */
const order: readonly Stretch["state"][] = ["leader", "paused", "candidate", "down", "follower"];

/** One row per member, with its state over time. Empty if the logs show no election. */
export function timelineLines(
  { members, stretches, terms, fromMs, toMs }: Diagnosis,
  width: number,
  style: TableStyle,
): readonly string[] {
  if (terms.length === 0 || toMs <= fromMs) return [];
  const nameWidth = Math.max(...members.map(({ name }) => escapeText(name).length), 4);
  const columns = Math.max(20, width - nameWidth - 4);
  const stepMs = Math.max(1, toMs - fromMs) / columns;
  const rows = members.map(({ name }) => {
    const own = stretches.get(name) ?? [];
    const cells = Array.from({ length: columns }, (_, column) =>
      cellOf(own, fromMs + column * stepMs, stepMs),
    );
    return `  ${escapeText(name).padEnd(nameWidth)}  ${withTerms(cells, own, fromMs, stepMs)}`;
  });
  const from = timeText(fromMs, toMs - fromMs);
  const to = timeText(toMs, toMs - fromMs);
  const scale = from + " ".repeat(Math.max(1, columns - from.length - to.length)) + to;
  const legend = "█ leader, with its term   ▒ candidate   ─ follower   · stalled   blank: down or no log";
  return [
    ...(fromMs < datedFromMs
      ? []
      : [paint(`${new Date(fromMs).toISOString().slice(0, 10)}, UTC`, "dim", style)]),
    ...rows,
    `  ${" ".repeat(nameWidth)}  ${paint(scale, "dim", style)}`,
    ...(legend.length + 2 <= width ? [paint(`  ${legend}`, "dim", style)] : []),
    "",
  ];
}

function cellOf(stretches: readonly Stretch[], fromMs: number, stepMs: number): string {
  const states = new Set(
    stretches
      .filter((stretch) => stretch.fromMs < fromMs + stepMs && stretch.toMs >= fromMs)
      .map(({ state }) => state),
  );
  const state = order.find((each) => states.has(each));
  return state === undefined ? " " : signs[state];
}

/** Writes the term into the beginning of each time of leadership, where it has room. */
function withTerms(
  cells: readonly string[],
  stretches: readonly Stretch[],
  fromMs: number,
  stepMs: number,
): string {
  const line = [...cells];
  for (const { state, term, fromMs: beginMs } of stretches) {
    if (state !== "leader") continue;
    const at = Math.floor((beginMs - fromMs) / stepMs) + 1;
    const digits = String(term);
    const room = line.slice(at, at + digits.length + 1);
    if (room.length > digits.length && room.every((cell) => cell === signs.leader))
      line.splice(at, digits.length, ...digits.split(""));
  }
  return line.join("").trimEnd();
}

/** The table of the latest terms, with each member's vote. */
export function termLines({ terms, members }: Diagnosis, style: TableStyle): readonly string[] {
  if (terms.length === 0) return [];
  const spanMs = (terms.at(-1)?.atMs ?? 0) - (terms[0]?.atMs ?? 0);
  const columns: readonly Column<TermRow>[] = [
    { title: "term", isNumber: true, cell: ({ term }) => String(term) },
    { title: "began", cell: ({ atMs }) => timeText(atMs, spanMs) },
    { title: "leader", cell: ({ leaders }) => (leaders.length === 0 ? "none" : leaders.join(" AND ")) },
    ...members.map(
      ({ name }): Column<TermRow> => ({
        title: `vote of ${name}`,
        isExtra: true,
        cell: ({ votes }) => votes.get(name)?.join(" AND ") ?? "-",
      }),
    ),
  ];
  const shown = terms.slice(-termsShown);
  const left = terms.length - shown.length;
  return [
    ...columnTable(columns, shown, style, ({ leaders }) =>
      leaders.length > 1 ? "bad" : leaders.length === 0 ? "dim" : null,
    ).map((line) => `  ${line}`),
    ...(left > 0 ? [paint(`  and ${left} earlier terms (-w json has all)`, "dim", style)] : []),
    "",
  ];
}

/** The time of day in UTC; with milliseconds if the span that is shown is short. */
export function timeText(ms: number, spanMs: number): string {
  const iso = new Date(ms).toISOString();
  if (spanMs > 86_400_000 && ms >= datedFromMs) return iso.slice(5, 19).replace("T", " ");
  return iso.slice(11, spanMs < 600_000 ? 23 : 19);
}

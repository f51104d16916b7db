/**
 * Tables for people: columns side by side under their headings, without a frame. On a terminal rows may have a colour, and one that
 * is too narrow gets fewer columns instead of broken lines.
 */

import { escapeText, colour as inColour } from "../../terminal-text.ts";
import type { CommandIo } from "../command-io.ts";

/** One column; `cell` gives one line. */
export type Column<Row> = {
  readonly title: string;
  readonly isNumber?: boolean;
  /** Whether a narrow terminal may do without it: the last such column goes first. */
  readonly isExtra?: boolean;
  cell(row: Row): string;
};

/** How a row stands out. */
export type RowColour = "good" | "bad" | "warn" | "dim" | null;

/** Where a table goes. */
export type TableStyle = { readonly columns: number; readonly isColoured: boolean };

const colours = { good: 32, bad: 31, warn: 33, dim: 90, title: 1 } as const;

/** What the stream is: a terminal has a width, and colours unless `NO_COLOR` (no-color.org) is set. */
export function styleOf(io: CommandIo, stream: "stdout" | "stderr" = "stdout"): TableStyle {
  const { isTTY = false, columns = 80 } = io[stream];
  const isColoured = isTTY && io.env["TERM"] !== "dumb" && (io.env["NO_COLOR"] ?? "") === "";
  return { columns: isTTY ? columns : Number.POSITIVE_INFINITY, isColoured };
}

/** A text in a colour, if there are any. Print it with `Output.line` or on `io.stderr`. */
export function paint(text: string, colour: keyof typeof colours | null, { isColoured }: TableStyle): string {
  return isColoured && colour !== null && text !== "" ? inColour(text, colours[colour]) : text;
}

/** The lines of a table. */
export function columnTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  style: TableStyle,
  colourOf: (row: Row) => RowColour = () => null,
): readonly string[] {
  let shown = columns;
  let lines = linesOf(shown, rows);
  while (lines.some((line) => widthOf(line) > style.columns)) {
    const extra = shown.findLastIndex(({ isExtra }) => isExtra === true);
    if (extra < 0) break;
    shown = shown.filter((_column, at) => at !== extra);
    lines = linesOf(shown, rows);
  }
  return lines.map((line, at) => {
    const row = rows[at - 1];
    return paint(line, row === undefined ? "title" : colourOf(row), style);
  });
}

function linesOf<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): readonly string[] {
  const cells = rows.map((row) => columns.map((column) => escapeText(column.cell(row))));
  return alignColumns(
    [columns.map(({ title }) => escapeText(title)), ...cells],
    columns.map(({ isNumber }) => isNumber === true),
  );
}

/** All columns for {@link Output.show}, which draws them in etcdctl's frame. */
export function framed<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
): { readonly headings: readonly string[]; readonly rows: readonly (readonly string[])[] } {
  return {
    headings: columns.map(({ title }) => title),
    rows: rows.map((row) => columns.map((column) => column.cell(row))),
  };
}

/** Cells side by side, each column as wide as its longest; numbers stand to the right. */
export function alignColumns(
  rows: readonly (readonly string[])[],
  isNumber: readonly boolean[],
): readonly string[] {
  const widths = isNumber.map((_, at) =>
    rows.reduce((width, row) => Math.max(width, widthOf(row[at] ?? "")), 0),
  );
  return rows.map((row) =>
    row
      .map((text, at) => {
        const gap = " ".repeat((widths[at] ?? 0) - widthOf(text));
        return isNumber[at] === true ? gap + text : text + gap;
      })
      .join("  ")
      .trimEnd(),
  );
}

function widthOf(text: string): number {
  return Array.from(text).length;
}

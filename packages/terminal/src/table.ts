/**
 * The table printer. It has two layouts: plain columns, which can be coloured and drop optional columns on a narrow terminal, and
 * etcdctl's framed table for `-w table`, which must match etcdctl byte for byte.
 */

import { isColoured, type TerminalIo } from "./capabilities.ts";
import { escapeText, colour as inColour } from "./terminal-text.ts";

/** One column; `cell` gives one line. */
export type Column<Row> = {
  readonly title: string;
  readonly isNumber?: boolean;
  /** Whether the column may be dropped on a narrow terminal, starting from the right. */
  readonly isExtra?: boolean;
  cell(row: Row): string;
};

/** The colour of a row. */
export type RowColour = "good" | "bad" | "warn" | "dim" | null;

/** The width of the output, and whether it supports colour. */
export type TableStyle = { readonly columns: number; readonly isColoured: boolean };

const colours = { good: 32, bad: 31, warn: 33, dim: 90, title: 1 } as const;

/** The width and colour support of an output stream. */
export function styleOf(io: TerminalIo, stream: "stdout" | "stderr" = "stdout"): TableStyle {
  const { isTTY = false, columns = 80 } = io[stream];
  return { columns: isTTY ? columns : Number.POSITIVE_INFINITY, isColoured: isColoured(io[stream], io.env) };
}

/** Colours a text if the output supports it. Print it with `Output.line` or on `io.stderr`. */
export function paint(text: string, colour: keyof typeof colours | null, style: TableStyle): string {
  return style.isColoured && colour !== null && text !== "" ? inColour(text, colours[colour]) : text;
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

/** Pads each column to its widest cell. Numbers are right-aligned. */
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

/** etcdctl wraps cells that are wider than this. */
const cellColumnsMax = 30;

/** Draws etcdctl's table: a frame, centred upper-case headings and right-aligned cells. There is no final newline. */
export function drawTable(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = rows.map((row) => row.map((cell) => wrap(escapeText(cell))));
  const widths = headings.map((heading, column) => {
    return Math.max(widthOf(heading), ...cells.map((row) => row[column]?.columns ?? 0));
  });
  const rule = `+${widths.map((width) => "-".repeat(width + 2)).join("+")}+`;
  const head = `|${widths.map((width, column) => ` ${centre(headings[column] ?? "", width)} `).join("|")}|`;
  const body = cells.flatMap((row) => {
    const height = Math.max(1, ...row.map((cell) => cell.lines.length));
    return Array.from({ length: height }, (_unused, line) => {
      const parts = widths.map((width, column) => ` ${right(row[column]?.lines[line] ?? "", width)} `);
      return `|${parts.join("|")}|`;
    });
  });
  const parts = [rule, head.toUpperCase(), rule, ...body];
  return (rows.length === 0 ? parts : [...parts, rule]).join("\n");
}

/** Wraps a cell at spaces, and returns its lines and its width. */
function wrap(text: string): { readonly lines: readonly string[]; readonly columns: number } {
  if (widthOf(text) <= cellColumnsMax) return { lines: [text], columns: widthOf(text) };
  const words = text.split(" ");
  const limit = Math.max(cellColumnsMax, ...words.map(widthOf));
  const lines: string[] = [];
  let line = words[0] ?? "";
  for (const word of words.slice(1)) {
    if (widthOf(line) + 1 + widthOf(word) <= limit) line += ` ${word}`;
    else {
      lines.push(line);
      line = word;
    }
  }
  lines.push(line);
  return { lines, columns: limit };
}

function right(text: string, width: number): string {
  return " ".repeat(Math.max(0, width - widthOf(text))) + text;
}

function centre(text: string, width: number): string {
  const gap = Math.max(0, width - widthOf(text));
  const left = Math.floor(gap / 2);
  return " ".repeat(left) + text + " ".repeat(gap - left);
}

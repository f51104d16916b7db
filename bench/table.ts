/**
 * Tables on a terminal.
 */

import { styleText } from "node:util";

/**
 * Prints a table's header, and returns a function that prints one row. `columns` maps each heading to its width. As in
 * printf, a negative width aligns the column to the left.
 */
export function startTable(columns: Readonly<Record<string, number>>): (cells: readonly string[]) => void {
  const widths = Object.values(columns);
  const pad = (cell: string, width = 0): string => (width < 0 ? cell.padEnd(-width) : cell.padStart(width));
  const line = (cells: readonly string[]): string =>
    cells.map((cell, at) => pad(cell, widths[at])).join("  ");
  console.log(styleText("bold", line(Object.keys(columns))));
  console.log(styleText("dim", line(widths.map((width) => "─".repeat(Math.abs(width))))));
  return (cells) => console.log(line(cells).trimEnd());
}

/** Like `formatNumber`, with a suffix from 10,000 on: `812 k`, `1.24 M`. */
export function formatCount(value: number): string {
  if (value >= 1e6) return `${formatNumber(value / 1e6)} M`;
  if (value >= 1e4) return `${formatNumber(value / 1e3)} k`;
  return formatNumber(value);
}

/** Rounds to three significant digits, but keeps all digits before the decimal point. */
export function formatNumber(value: number): string {
  if (value >= 100) return value.toFixed(0);
  return value >= 10 ? value.toFixed(1) : value.toFixed(2);
}

/**
 * What a benchmark's reader sees: where and on what it ran, since figures mean nothing without it, and tables that are printed line
 * by line while the figures come in.
 */

import { execFileSync } from "node:child_process";
import { cpus, loadavg } from "node:os";
import { styleText } from "node:util";

/** The machine and the state of the source. */
export type Machine = {
  readonly cpu: string;
  readonly cores: number;
  /** Load average of the last minute, before the benchmark began. */
  readonly load: number;
  readonly node: string;
  readonly v8: string;
  /** Short hash, or why there is none. */
  readonly commit: string;
  /** Whether files differ from the commit. */
  readonly isDirty: boolean;
};

/** Looks at the machine and asks git about the source. */
export function describeMachine(): Machine {
  const processors = cpus();
  const head = git("rev-parse", "--short=12", "--verify", "--quiet", "HEAD");
  return {
    cpu: processors[0]?.model.trim() ?? "unknown CPU",
    cores: processors.length,
    load: loadavg()[0] ?? 0,
    node: process.version,
    v8: process.versions.v8,
    commit: head ?? "no commit",
    isDirty: (git("status", "--porcelain") ?? "") !== "",
  };
}

/** What git answers, or null if it cannot (no repository, no git, no commit yet). */
function git(...args: readonly string[]): string | null {
  try {
    const stdio: ["ignore", "pipe", "ignore"] = ["ignore", "pipe", "ignore"];
    return execFileSync("git", args, { cwd: import.meta.dirname, encoding: "utf8", stdio }).trim();
  } catch {
    return null;
  }
}

/** A column: its head, the width of its widest cell, and the side that its cells lean on. */
export type Column = { readonly head: string; readonly width: number; readonly align: "left" | "right" };

/** The head and the rule below it; bold on a terminal that wants colours. */
export function tableHead(columns: readonly Column[]): string {
  const heads = tableRow(
    columns,
    columns.map((column) => column.head),
  );
  const rule = columns.map((column) => "─".repeat(column.width)).join("  ");
  return `${styleText("bold", heads)}\n${styleText("dim", rule)}`;
}

/** One line of cells. */
export function tableRow(columns: readonly Column[], cells: readonly string[]): string {
  const padded = columns.map(({ width, align }, position) => {
    const cell = cells[position] ?? "";
    return align === "left" ? cell.padEnd(width) : cell.padStart(width);
  });
  return padded.join("  ").trimEnd();
}

/** A count in thousands or millions with three digits that matter: `812 k`, `1.24 M`. */
export function formatCount(value: number): string {
  if (value >= 1e6) return `${significant(value / 1e6)} M`;
  if (value >= 1e3) return `${significant(value / 1e3)} k`;
  return significant(value);
}

/** A number with three digits that matter, or all of its whole digits. */
export function significant(value: number): string {
  if (value >= 100) return value.toFixed(0);
  return value >= 10 ? value.toFixed(1) : value.toFixed(2);
}

/**
 * The progress printer: one line that is redrawn in place on a terminal. Other outputs get nothing.
 */

import { formatDuration } from "@quorate/foundation";
import {
  type Environment,
  isColoured,
  isLive,
  type TerminalIo,
  type TerminalOutput,
} from "./capabilities.ts";
import { escapeText } from "./terminal-text.ts";

/** The minimum time between two redraws. */
const redrawMs = 100;
const barColumns = 24;
const green = 32;
const red = 31;

/** A bar such as `[======      ]`, for a `share` in [0, 1]. */
export function progressBar(share: number): string {
  const filled = Math.floor(Math.min(1, Math.max(0, share)) * barColumns);
  return `[${"=".repeat(filled).padEnd(barColumns)}]`;
}

/** A line of any text. A {@link progressBar} in it is coloured. */
export class ProgressLine {
  private readonly output: TerminalOutput;
  private readonly isLive: boolean;
  private readonly isColoured: boolean;
  private drawnAtMs = Number.NEGATIVE_INFINITY;

  constructor(output: TerminalOutput, env: Environment) {
    this.output = output;
    this.isLive = isLive(output, env);
    this.isColoured = isColoured(output, env);
  }

  /** Replaces the line, unless it was drawn a moment ago. The bar is red if `hasFailures`. */
  show(text: () => string, hasFailures = false): void {
    const nowMs = performance.now();
    if (!this.isLive || nowMs - this.drawnAtMs < redrawMs) return;
    this.drawnAtMs = nowMs;
    const plain = escapeText(text()).slice(0, Math.max(10, (this.output.columns ?? 80) - 1));
    const line = this.isColoured
      ? plain.replace(/\[(=+)/, `[\u001b[${hasFailures ? red : green}m$1\u001b[0m`)
      : plain;
    this.output.write(Buffer.from(`\r${line}\u001b[K`));
  }

  /** Erases the line. */
  clear(): void {
    if (this.isLive) this.output.write(Buffer.from("\r\u001b[K"));
    this.drawnAtMs = Number.NEGATIVE_INFINITY;
  }
}

/** A {@link ProgressLine} on standard error that counts towards a total and estimates the remaining time. */
export class ProgressBar {
  private readonly line: ProgressLine;
  private readonly label: string;
  private readonly format: (amount: number) => string;
  private readonly startMs = performance.now();
  /** 0 if unknown. It may be changed at any time. */
  total: number;
  private done = 0;

  /** `format` prints an amount, such as `1.3 MB`. */
  constructor(io: TerminalIo, label: string, total: number, format: (amount: number) => string = String) {
    this.line = new ProgressLine(io.stderr, io.env);
    this.label = label;
    this.total = total;
    this.format = format;
  }

  /** Counts more work as done. */
  add(amount: number): void {
    this.done += amount;
    this.line.show(() => this.text());
  }

  /** Erases the bar, before the results are printed. */
  finish(): void {
    this.line.clear();
  }

  private text(): string {
    const { label, format, done, total } = this;
    if (total <= 0) return `${label} ${format(done)}`;
    const share = Math.min(1, done / total);
    return `${label} ${progressBar(share)} ${Math.floor(share * 100)}% ${format(done)} / ${format(total)}${this.remaining(share)}`;
  }

  private remaining(share: number): string {
    const tookMs = performance.now() - this.startMs;
    if (share <= 0 || share >= 1 || tookMs < 1000) return "";
    const leftSeconds = Math.ceil((tookMs / share - tookMs) / 1000);
    return ` ${formatDuration(leftSeconds * 1e9)} left`;
  }
}

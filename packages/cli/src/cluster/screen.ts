/**
 * The output of `quorate cluster`. On a terminal, events scroll above a status area that is redrawn in place.
 * Other outputs get only the events.
 */

import { stripVTControlCharacters } from "node:util";
import { isColoured, isLive, type TerminalOutput } from "@quorate/terminal/capabilities";
import { escapeText } from "@quorate/terminal/terminal-text";

const hideCursor = "\u001b[?25l";
const showCursor = "\u001b[?25h";

/** One terminal. */
export class Screen {
  readonly isLive: boolean;
  readonly isColoured: boolean;
  private readonly output: TerminalOutput;
  private drawn: readonly string[] = [];

  constructor(output: TerminalOutput, environment: NodeJS.ProcessEnv) {
    this.output = output;
    this.isLive = isLive(output, environment);
    this.isColoured = isColoured(output, environment);
    if (this.isLive) output.write(hideCursor);
  }

  get columns(): number {
    return this.output.columns ?? 80;
  }

  /** Prints a permanent line. */
  print(text: string): void {
    const line = text.split("\n").map(escapeText).join("\n");
    if (this.drawn.length === 0) {
      this.output.write(`${line}\n`);
      return;
    }
    const { drawn } = this;
    this.output.write(`${this.home()}\u001b[0J${line}\n${drawn.join("\n")}\n`);
  }

  /** Redraws the status area, on a terminal only. Lines must fit the terminal's width. */
  draw(lines: readonly string[]): void {
    if (!this.isLive || lines.join("\n") === this.drawn.join("\n")) return;
    const home = this.home();
    this.drawn = lines;
    // Overwriting the old lines and erasing the rest avoids flicker.
    this.output.write(`${home}${lines.map((line) => `${line}\u001b[K`).join("\n")}\n\u001b[0J`);
  }

  /** Erases the status area, which is the only safe way to redraw after the terminal's width has changed. */
  erase(): void {
    if (this.drawn.length === 0) return;
    this.output.write(`${this.home()}\u001b[0J`);
    this.drawn = [];
  }

  /** Restores the terminal. */
  end(): void {
    this.erase();
    if (this.isLive) this.output.write(showCursor);
  }

  /** Moves the cursor to the start of the status area, which a narrower terminal may have wrapped. */
  private home(): string {
    const { columns } = this;
    const widths = this.drawn.map((line) => stripVTControlCharacters(line).length);
    const rows = widths.reduce((sum, width) => sum + Math.max(1, Math.ceil(width / columns)), 0);
    return rows === 0 ? "" : `\u001b[${rows}A\r`;
  }
}

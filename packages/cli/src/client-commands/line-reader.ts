/**
 * Reads numbered lines of standard input as byte strings.
 */

import { createInterface, type Interface } from "node:readline";
import { notUtf8Text } from "@quorate/foundation/bounded-read";
import { inputBytesMax } from "@quorate/foundation/input-limits";
import { guardLines } from "../input-guard.ts";
import { badInput } from "./command-failure.ts";
import type { CommandIo } from "./command-io.ts";

/** Reads one line at a time, and leaves line editing to the terminal. */
export class LineReader {
  private readonly interface: Interface;
  private readonly lines: AsyncIterator<string>;
  private readonly removeGuard: () => void;
  private excess: string | null = null;
  /** Number of the line that was read last, from 1. */
  number = 0;
  /** The size of those lines, with one byte for each line ending. */
  bytes = 0;

  constructor(io: CommandIo) {
    io.stdin.setEncoding("latin1");
    this.interface = createInterface({ input: io.stdin, terminal: false });
    this.lines = this.interface[Symbol.asyncIterator]();
    this.removeGuard = guardLines(io.stdin, inputBytesMax.script, (text) => {
      this.excess = text;
      this.close();
    });
  }

  /** The next line without the spaces around it; null at the end. @throws CommandFailure if a line is too long, or in UTF-16 */
  async next(): Promise<string | null> {
    const result = await this.lines.next();
    if (this.excess !== null) throw badInput(this.excess);
    if (result.done === true) return null;
    this.number += 1;
    this.bytes += result.value.length + 1;
    // Keys and values may hold any byte, but a line begins with a word in ASCII.
    if (/^(?:.?\0|\xff\xfe|\xfe\xff)/.test(result.value)) throw badInput(`standard input: ${notUtf8Text}`);
    const line = this.number === 1 ? result.value.replace(/^\xef\xbb\xbf/, "") : result.value;
    // Not trim(), which takes the byte 0xa0 for a space: it ends "à" in UTF-8.
    const start = line.search(/[^ \t]/);
    let end = line.length;
    while (end > start && (line[end - 1] === " " || line[end - 1] === "\t")) end -= 1;
    return start < 0 ? "" : line.slice(start, end);
  }

  close(): void {
    this.removeGuard();
    this.interface.close();
  }
}

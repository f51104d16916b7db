/**
 * Limits the lines of standard input for `node:readline`, which would collect a line of any length.
 */

import type { Readable } from "node:stream";
import { errorMessage } from "@quorate/foundation";
import { lineLimiter } from "@quorate/foundation/input-limits";

/** Calls `onExcess` before readline sees the chunk, and closes the input. Returns a function that removes the guard. */
export function guardLines(stdin: Readable, bytesMax: number, onExcess: (text: string) => void): () => void {
  const check = lineLimiter(bytesMax);
  const onData = (chunk: Buffer | string): void => {
    try {
      check(typeof chunk === "string" ? chunk : chunk.toString("latin1"));
    } catch (error) {
      stdin.destroy();
      onExcess(`standard input: ${errorMessage(error)}`);
    }
  };
  stdin.prependListener("data", onData);
  return () => void stdin.off("data", onData);
}

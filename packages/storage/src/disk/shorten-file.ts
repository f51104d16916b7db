/**
 * Gives back the room that a failed write has taken at the end of a file.
 */

import fs from "node:fs";

/** Truncates a file that is longer than `bytes`. It is synchronous, so that no write comes in between, and never throws. @internal */
export function shortenFile(path: string, bytes: number): void {
  try {
    if (fs.statSync(path).size > bytes) fs.truncateSync(path, bytes);
  } catch {
    // Windows cannot truncate a mapped file. Its owner writes over the rest later.
  }
}

/**
 * A file without a name, for data that do not fit in memory and need not outlive the process.
 */

import fs from "node:fs";

/** Creates the file at `path` and unlinks it, so that even a crash frees its space. Every call may throw Node's errors. @internal */
export function openScratchFile(path: string): {
  append(bytes: Uint8Array): void;
  read(bytes: Uint8Array, position: number): void;
  close(): void;
} {
  const descriptor = fs.openSync(path, "w+", 0o600);
  try {
    fs.unlinkSync(path);
  } catch (error) {
    fs.closeSync(descriptor);
    throw error;
  }
  return {
    append: (bytes) => fs.writeFileSync(descriptor, bytes),
    read: (bytes, position) => void fs.readSync(descriptor, bytes, 0, bytes.length, position),
    // In the background, because the last close frees the file's blocks.
    close: () => fs.close(descriptor, () => undefined),
  };
}

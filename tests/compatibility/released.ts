/** Reads the fixtures in `releases/`. */

import { globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { zstdDecompressSync } from "node:zlib";

/** The folder of each release. */
export const releases: readonly string[] = globSync("releases/*/data.tgz", { cwd: import.meta.dirname }).map(
  (file) => join(import.meta.dirname, dirname(file)),
);

/** The content of a release's file `NAME.zst`. */
export function unpack(release: string, name: string): Buffer {
  return zstdDecompressSync(readFileSync(join(release, `${name}.zst`)));
}

/**
 * One recording of the drill in a single file, which the tests grade without running any cluster.
 */

import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";

const packedPath = join(import.meta.dirname, "recordings.json.br");
/** Command lines and stack traces name folders of the machine that recorded them. */
const localFolders = /\/(?:tmp|home|root|work|build)\/[\w@./+~-]*\//g;

/** Packs the recordings in a directory in place of those of the same products. @throws Error if it has none */
export function packRecordings(directory: string): void {
  const paths = globSync("*/*/{*.log,truth.json}", { cwd: directory }).sort();
  if (paths.length === 0) throw new Error(`there is no recording in ${directory}; run record first`);
  const files = Object.fromEntries(
    paths.map((path) => [
      path,
      readFileSync(join(directory, path), "utf8").replaceAll(localFolders, "/src/"),
    ]),
  );
  const products = new Set(paths.map((path) => path.split("/")[0]));
  for (const [path, text] of Object.entries(readPackedRecordings()))
    if (!products.has(path.split("/")[0])) files[path] = text;
  const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
  writeFileSync(packedPath, brotliCompressSync(JSON.stringify(files), { params }));
}

/** The packed files by their path, `PRODUCT/SCENARIO/FILE`. */
export function readPackedRecordings(): Readonly<Record<string, string>> {
  return JSON.parse(brotliDecompressSync(readFileSync(packedPath)).toString()) as Record<string, string>;
}

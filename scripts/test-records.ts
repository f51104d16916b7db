/** What runs of the tests leave for later ones: each file's time, and the files that have not passed. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

const root = resolve(import.meta.dirname, "..");

/** What one file took, including its loading and clean-up. */
export type FileTime = { readonly file: string; readonly wallMs: number; readonly cpuMs: number };

/** The wall and CPU seconds of each test file, on two cores. It is committed, so that a fresh clone has an order too. */
const timesFile = join(import.meta.dirname, "test-times.json");
/** A file for each test file that has run here, so that concurrent runs do not overwrite each other. It is empty until that has passed. */
const resultsFolder = process.env["TEST_RESULTS"] ?? join(root, "node_modules/.cache/test-results");

type Seconds = readonly [wall: number, cpu: number];

const resultOf = (file: string): string => join(resultsFolder, encodeURIComponent(file));

/** The recorded seconds, by file. */
export function recordedTimes(): Readonly<Record<string, Seconds>> {
  return JSON.parse(readFileSync(timesFile, "utf8")) as Record<string, Seconds>;
}

/** Marks files as failed until {@link notePassed}, which also covers a run that crashes or is interrupted. */
export function noteUnfinished(files: readonly string[]): void {
  mkdirSync(resultsFolder, { recursive: true });
  for (const file of files) writeFileSync(resultOf(file), "");
}

export function notePassed({ file, wallMs, cpuMs }: FileTime): void {
  writeFileSync(resultOf(file), JSON.stringify([wallMs, cpuMs].map((ms) => Math.round(ms / 100) / 10)));
}

/** Whether the file's last run here did not pass. */
export function hasFailed(file: string): boolean {
  return existsSync(resultOf(file)) && readFileSync(resultOf(file), "utf8") === "";
}

/** Records the times of the files that have passed here, and forgets the files that are not in `all`. */
export function recordTimes(all: readonly string[]): void {
  const known = recordedTimes();
  const lines = all.toSorted().flatMap((file) => {
    const measured = existsSync(resultOf(file)) ? readFileSync(resultOf(file), "utf8") : "";
    const seconds = measured === "" ? known[file] : (JSON.parse(measured) as Seconds);
    return seconds === undefined ? [] : `  "${file}": [${seconds.join(", ")}]`;
  });
  writeFileSync(timesFile, `{\n${lines.join(",\n")}\n}\n`);
}

/** Runs one test file of a release in a process of its own. */

import { join } from "node:path";
import { run } from "node:test";
import { inspect } from "node:util";

/** A test file of a release. `titles` restricts it to some of its tests. */
export type TestFile = {
  readonly release: string;
  readonly checkout: string;
  readonly file: string;
  readonly titles?: RegExp;
};

/** The result of one test. `error` is empty unless it failed. */
export type Result = {
  readonly release: string;
  readonly file: string;
  readonly title: string;
  readonly outcome: "passed" | "failed" | "skipped";
  readonly error: string;
};

/** The releases' timeout for a test that sets none. */
const testTimeoutMs = 180_000;
const fileTimeoutMs = 600_000;

/** Runs all tests but those with a title in `skipped`. A file that cannot be loaded, crashes or times out yields a failed test. */
export async function runFile(
  { release, checkout, file, titles }: TestFile,
  skipped: readonly string[],
): Promise<Result[]> {
  const path = join(checkout, file);
  const results: Result[] = [];
  let output = "";
  const events = run({
    files: [path],
    cwd: checkout,
    // A test that fails may leave its servers running.
    execArgv: [`--test-timeout=${testTimeoutMs}`, "--test-force-exit"],
    signal: AbortSignal.timeout(fileTimeoutMs),
    testNamePatterns: titles,
    testSkipPatterns: skipped.map((title) => new RegExp(`^${title.replaceAll(/[^\w ]/g, "\\$&")}$`)),
  });
  events.on("test:stderr", ({ message }) => (output += message));
  events.on("test:diagnostic", ({ message }) => (output += `${message}\n`));
  events.on("test:pass", ({ name, skip, details }) => {
    const outcome = skip === undefined ? "passed" : "skipped";
    if (name !== path && (details.type !== "suite" || outcome === "skipped"))
      results.push({ release, file, title: name, outcome, error: "" });
  });
  events.on("test:fail", ({ name, details: { error } }) => {
    if ("failureType" in error && error.failureType === "subtestsFailed") return;
    const [title, text] =
      name === path ? ["the file", `${error.message}\n${output}`] : [name, inspect(error.cause)];
    results.push({ release, file, title, outcome: "failed", error: text });
  });
  await events.toArray();
  return results.length > 0
    ? results
    : [{ release, file, title: "the file", outcome: "failed", error: "no test ran" }];
}

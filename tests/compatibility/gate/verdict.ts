/** Compares the results of the releases' tests with the list of exceptions. */

import type { Result } from "./run-file.ts";

/** Tests of a release that are expected to fail for one reason. */
export type Exception = {
  /** For each file, as `RELEASE:PATH`, the titles of its tests. */
  readonly tests: Readonly<Record<string, readonly string[]>>;
  /** Matches the error with its stack, so that a test that fails in another way still fails the gate. A test that would hang, is slow, or fails only sometimes is `not run`. */
  readonly error: RegExp | "not run";
} & (
  | { readonly correctedResult: string }
  | { readonly internalDetail: string }
  | { readonly conflictOfReleases: string }
);

/** The name of a test file, in the form that `git show` accepts. */
export function nameOf({ release, file }: Pick<Result, "release" | "file">): string {
  return `${release}:${file}`;
}

/** Whether a test in `source` has this title. A placeholder in a template stands for one word. */
function declares(source: string, title: string): boolean {
  const words = title.split(" ");
  return [...source.matchAll(/\btest\(\s*(["`])(.*?)\1/g)].some(([, , declared = ""]) => {
    const parts = declared.split(" ");
    return (
      parts.length === words.length && parts.every((part, at) => part === words[at] || part.startsWith("${"))
    );
  });
}

/**
 * Returns a message for each failure that has no exception, and for each exception that has no failure.
 * @param sources the text of each selected file, by name. A test that is not run must have its title there.
 */
export function judge(
  results: readonly Result[],
  exceptions: readonly Exception[],
  sources: ReadonlyMap<string, string>,
): string[] {
  const failures = new Set(results.filter(({ outcome }) => outcome === "failed"));
  const problems: string[] = [];
  for (const { tests, error } of exceptions)
    for (const [name, titles] of Object.entries(tests)) {
      const ofFile = results.filter((result) => nameOf(result) === name);
      // The file was left out of this run, or needs a program that is missing.
      if (error !== "not run" && sources.has(name) && ofFile.every(({ outcome }) => outcome === "skipped"))
        continue;
      for (const title of titles) {
        if (error === "not run" && declares(sources.get(name) ?? "", title)) continue;
        const matches = ofFile.filter((result) => result.title === title);
        for (const result of matches)
          if (error !== "not run" && error.test(result.error)) failures.delete(result);
        if (matches.some(({ outcome }) => outcome !== "passed")) continue;
        const problem = matches.length === 0 ? "matches no test" : "is for a test that passes";
        problems.push(`${name}: the exception "${title}" ${problem}. Correct or remove it in exceptions.ts.`);
      }
    }
  return [
    ...Array.from(
      failures,
      (result) => `${nameOf(result)}: ${result.title}\n${result.error.slice(0, 4_000)}`,
    ),
    ...problems,
  ];
}

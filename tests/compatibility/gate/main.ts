/**
 * Runs the tests of the releases since 0.3.0 against the built package: `npm run test:releases`. README.md has the options and rules.
 */

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, realpathSync, symlinkSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { scratch } from "@quorate/testkit";
import { checkOut, lastReleases } from "../../support/previous-release.ts";
import { exceptions } from "./exceptions.ts";
import { readRedirects, redirect } from "./redirect.ts";
import { type Result, runFile, type TestFile } from "./run-file.ts";
import { changedTitles, selectTests } from "./selection.ts";
import { judge, nameOf } from "./verdict.ts";

const root = resolve(import.meta.dirname, "../../..");
const place = realpathSync(scratch());
const repeatedFilesMax = 3;
const unpacked = join(place, "package");
/** The tests of a release's package.test.ts that use its guides and examples. The others check how that release was packed. */
const guideTitles = /snippet|guide's state machine|strict TypeScript program|programs embed|runs alone/;

/** The tests of what applications call: the client, the root export, the adapters and discovery. */
const applicationPattern =
  /^\w+\/(?:client|quorate|adapters|discovery)\/|\/cli\/test\/(?:client|join|library)/;
const examplePattern = /(?:\/package|examples|readme-snippets)\.test\.ts$/;

async function prepare(
  release: string,
  isWhole: boolean,
): Promise<(TestFile & { readonly isDefault: boolean })[]> {
  const checkout = join(place, release);
  const redirects = await readRedirects(checkout);
  const tests = selectTests(checkout, redirects);
  redirect(checkout, redirects, unpacked);
  // Nearly every test uses the testkit, so a change to it would select them all. The browser's driver knows nothing of the product,
  // and the list of releases changes with each release.
  const isChanged = (file: string): boolean =>
    !/^packages\/testkit\/(?!test\/)|^tests\/support\/(?:browser|previous-release)\.ts$/.test(file) &&
    !(
      existsSync(join(root, file)) &&
      readFileSync(join(root, file)).equals(readFileSync(join(checkout, file)))
    );
  const changesOf = (file: string): string[] | null =>
    existsSync(join(root, file))
      ? changedTitles(readFileSync(join(checkout, file), "utf8"), readFileSync(join(root, file), "utf8"))
      : null;
  return Array.from(tests, ([file, used]) => {
    const one = {
      release,
      checkout,
      file,
      ...(file.endsWith("/package.test.ts") && { titles: guideTitles }),
    };
    const excepted = (isRun: boolean): string[] =>
      exceptions.flatMap(({ error, tests: listed }) =>
        (error !== "not run") === isRun ? (listed[nameOf(one)] ?? []) : [],
      );
    if (isWhole || examplePattern.test(file)) return { ...one, isDefault: true };
    if (!lastReleases.slice(-2).some((recent) => recent === release) && !applicationPattern.test(file))
      return { ...one, isDefault: excepted(true).length > 0 };
    const titles = [...used.filter(isChanged).flatMap(changesOf), ...excepted(true)];
    if (!titles.every((title) => title !== null)) return { ...one, isDefault: true };
    const pattern = titles.map((title) => title.replaceAll(/\W/g, ".")).join("|");
    const isDefault = titles.some((title) => !excepted(false).includes(title));
    return { ...one, titles: new RegExp(pattern), isDefault };
  });
}

function pack(): string {
  const output = execFileSync("npm", ["pack", "--silent", "--pack-destination", place], {
    cwd: root,
    encoding: "utf8",
  });
  // The output of the build comes before the name of the file.
  return join(place, output.trim().split("\n").at(-1) ?? "");
}

/** Unpacks the package, and sets the variables through which the releases' tests find it. */
function install(tarball: string): void {
  execFileSync("tar", ["-xzf", tarball, "-C", place]);
  symlinkSync(join(root, "node_modules"), join(unpacked, "node_modules"));
  process.env["QUORATE_TARBALL"] = tarball;
  process.env["TESTED_QUORATE"] = join(unpacked, "packages/cli/bin/quorate.js");
  process.env["NODE_COMPILE_CACHE"] = join(place, "compile-cache");
}

function summarize(results: readonly Result[]): string {
  return Array.from(
    Map.groupBy(results, ({ outcome }) => outcome),
    ([outcome, { length }]) => `${length} ${outcome}`,
  ).join(", ");
}

async function runFiles(files: readonly TestFile[], jobs: number): Promise<Result[]> {
  const all: Result[] = [];
  const queue = files.values();
  const work = async (): Promise<void> => {
    for (const file of queue) {
      const startMs = performance.now();
      const results = await runFile(
        file,
        exceptions.flatMap(({ tests, error }) => (error === "not run" ? (tests[nameOf(file)] ?? []) : [])),
      );
      const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
      console.log(`${seconds.padStart(6)} s  ${nameOf(file)}: ${summarize(results)}`);
      all.push(...results);
      for (const { outcome, title } of results)
        if (outcome === "failed") console.log(`          failed: ${title}`);
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return all;
}

async function main(): Promise<number> {
  const flag = { type: "boolean", default: false } as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { all: flag, list: flag, package: { type: "string" }, jobs: { type: "string" } },
  });
  const { jobs = String(Math.min(availableParallelism() + 1, 6)) } = values;
  if (!/^[1-9]\d?$/.test(jobs)) throw new Error(`--jobs ${jobs} is not a number from 1 to 99`);
  for (const release of lastReleases) checkOut(release, join(place, release));
  install(resolve(values.package ?? pack()));
  // The examples and the last release have the longest files. They start first, so that none runs alone at the end.
  const selected = (
    await Promise.all(
      lastReleases.toReversed().map((release) => prepare(release, values.all || positionals.length > 0)),
    )
  )
    .flat()
    .toSorted(
      (one, other) => Number(examplePattern.test(other.file)) - Number(examplePattern.test(one.file)),
    );
  const named = positionals.flatMap((part) => {
    const matches = selected.filter((file) => nameOf(file).includes(part));
    if (matches.length === 0)
      throw new Error(`no selected test file has "${part}" in its name; --all --list prints the names`);
    return matches;
  });
  const files =
    named.length > 0 ? [...new Set(named)] : selected.filter(({ isDefault }) => values.all || isDefault);
  if (values.list) {
    console.log(files.map(nameOf).join("\n"));
    return 0;
  }
  let results = await runFiles(files, Number(jobs));
  const sources = selected.map(
    (one) => [nameOf(one), readFileSync(join(one.checkout, one.file), "utf8")] as const,
  );
  // A released test cannot be repaired, and some fail on a busy machine. Many failures have another cause.
  const problemsOf = (file: TestFile): string[] =>
    judge(
      results.filter((result) => nameOf(result) === nameOf(file)),
      exceptions,
      new Map(sources),
    ).filter((problem) => problem.startsWith(nameOf(file)));
  const failed = files.filter((file) => problemsOf(file).length > 0);
  for (const file of values.all || failed.length > repeatedFilesMax ? [] : failed) {
    console.log(`\nRepeating ${nameOf(file)} alone, after:\n${problemsOf(file).join("\n")}`);
    results = [
      ...results.filter((result) => nameOf(result) !== nameOf(file)),
      ...(await runFiles([file], 1)),
    ];
  }
  const problems = judge(results, exceptions, new Map(sources));
  for (const problem of problems) console.log(`\n✖ ${problem}`);
  console.log(`\n${files.length} of ${selected.length} files: ${summarize(results)}.`);
  console.log(
    problems.length === 0
      ? "The gate passed: every failure is a listed exception."
      : `The gate failed. Problems: ${problems.length}. See tests/compatibility/gate/README.md.`,
  );
  return problems.length === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 2;
}

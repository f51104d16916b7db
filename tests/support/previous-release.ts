/**
 * Builds of past releases, from the Git history. Each is made once, and kept in `node_modules/.cache`.
 * `node tests/support/previous-release.ts [COMMIT…]` builds them ahead of the tests, by default all, and prints their folders.
 */

import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type * as current from "@quorate/quorate";

const root = resolve(import.meta.dirname, "../..");
const cache = join(root, "node_modules/.cache/quorate-releases");
const launchers = "packages/cli/bin";
const buildMsMax = 600_000;

/** The commits of the releases that tests run: the last one, and the newest whose members this checkout rejects. */
export const commits = { "0.8.0": "b15e442c", "0.7.0": "a444b5a4" } as const;

/** The last release, which is the only one that can share a cluster with this checkout. */
export const release: string = commits["0.8.0"];

/** The part of a release's own build that makes JavaScript. The rest needs its development tools. */
const bundling = `
import { readApi } from "./scripts/package/api.ts";
import { bundle } from "./scripts/package/bundle.ts";
import { bundledModules, writeEntries } from "./scripts/package/entries.ts";
const root = process.cwd();
const { subpaths } = readApi(root);
await bundle(root + "/dist", bundledModules(root, subpaths));
writeEntries(root + "/dist", subpaths);
`;

/**
 * Writes the files of a commit into `dir`: all, or those that match Git's `pathspecs`.
 * @throws Error if this clone does not have the commit
 */
export function extractCommit(commit: string, dir: string, pathspecs: readonly string[] = []): void {
  execFileSync("tar", ["-x", "-C", dir], { input: readHistory(commit, ["archive", commit, ...pathspecs]) });
}

/**
 * Returns the folder of a release's package, which tests must not change: `dist/index.js` is the library. Its dependencies are those of
 * its own lockfile. The first call builds it, and blocks; so do the calls of other processes meanwhile.
 * @throws Error if this clone does not have the commit, or the build fails
 */
export function builtRelease(commit: string = release): string {
  const hash = String(readHistory(commit, ["rev-parse", "--verify", `${commit}^{commit}`])).trim();
  const kept = join(cache, hash);
  if (existsSync(kept)) return kept;
  mkdirSync(cache, { recursive: true });
  // SQLite's lock is the kernel's, so it ends with a process that is killed.
  using lock = new DatabaseSync(`${kept}.lock`, { timeout: buildMsMax });
  lock.exec("BEGIN EXCLUSIVE");
  if (!existsSync(kept)) build(hash, kept);
  return kept;
}

/** The launcher of a release's command. */
export function releasedProgram(commit: string = release): string {
  return join(builtRelease(commit), launchers, "quorate.js");
}

/** The root export of a release. */
export async function releasedLibrary(commit: string = release): Promise<typeof current> {
  return (await import(join(builtRelease(commit), "dist/index.js"))) as typeof current;
}

function readHistory(commit: string, args: readonly string[]): Buffer {
  const { status, stdout, stderr, error } = spawnSync("git", args, { cwd: root, maxBuffer: Infinity });
  if (status === 0) return stdout;
  throw new Error(
    `cannot read release ${commit} from the Git history (${error?.message ?? String(stderr).trim()}). ` +
      'The compatibility tests need a full clone: run "git fetch --unshallow", or set "fetch-depth: 0" in a GitHub workflow.',
  );
}

function build(commit: string, kept: string): void {
  // Node strips no types below node_modules, so the sources cannot be in the cache.
  const sources = mkdtempSync(join(tmpdir(), "quorate-release-"));
  const made = `${kept}.new`;
  // A mutant in NODE_OPTIONS is meant for this checkout.
  const options = { cwd: sources, env: { ...process.env, NODE_OPTIONS: "" }, stdio: "pipe" } as const;
  try {
    extractCommit(commit, sources, [":!tests", ":!packages/*/test/*"]);
    const flags = ["--omit=dev", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
    execFileSync("npm", ["ci", ...flags], options);
    execFileSync(process.execPath, ["--input-type=module", "--eval", bundling], options);
    rmSync(join(sources, "node_modules/@quorate"), { recursive: true });
    rmSync(made, { recursive: true, force: true });
    for (const path of ["package.json", "dist", launchers, "node_modules"])
      cpSync(join(sources, path), join(made, path), { recursive: true, verbatimSymlinks: true });
    renameSync(made, kept);
  } finally {
    rmSync(sources, { recursive: true, force: true });
  }
}

if (import.meta.main) {
  const named = process.argv.slice(2);
  for (const commit of named.length > 0 ? named : Object.values(commits)) console.log(builtRelease(commit));
}

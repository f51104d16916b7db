/** Checkouts of past releases, from the Git history. */

import { execFileSync, spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import type { TestContext } from "node:test";
import type * as current from "@quorate/quorate";
import { scratch } from "@quorate/testkit";

const root = resolve(import.meta.dirname, "../..");

/** The commit of 0.6.0, the oldest release that can share a cluster with this checkout. */
export const release: string = "202f1600";

/**
 * Writes the files of a commit into `dir`: all, or those that match Git's `pathspecs`.
 * @throws Error if this clone does not have the commit
 */
export function extractCommit(commit: string, dir: string, pathspecs: readonly string[] = []): void {
  const archive = spawnSync("git", ["archive", commit, ...pathspecs], { cwd: root, maxBuffer: Infinity });
  if (archive.status !== 0)
    throw new Error(
      `cannot read release ${commit} from the Git history (${archive.error?.message ?? String(archive.stderr).trim()}). ` +
        'The compatibility tests need a full clone: run "git fetch --unshallow", or set "fetch-depth: 0" in a GitHub workflow.',
    );
  execFileSync("tar", ["-x", "-C", dir], { input: archive.stdout });
}

/** Checks a commit out into `dir`. Its third-party packages are links to those of this checkout, so nothing is downloaded. */
function checkOut(commit: string, dir: string): void {
  extractCommit(commit, dir);
  const modules = join(dir, "node_modules");
  mkdirSync(join(modules, "@quorate"), { recursive: true });
  for (const name of readdirSync(join(root, "node_modules")))
    if (!["@quorate", ".cache"].includes(name))
      symlinkSync(join(root, "node_modules", name), join(modules, name));
  for (const name of readdirSync(join(dir, "packages")))
    symlinkSync(join(dir, "packages", name), join(modules, "@quorate", name));
}

/** Returns a checkout of a release, which runs from its sources and is removed after the test. */
export function previousRelease(context: TestContext, commit: string = release): string {
  const dir = realpathSync(scratch(context));
  checkOut(commit, dir);
  // The variable names this checkout's thread, and the release's `join()` must run its own.
  const file = join(dir, "packages/quorate/src/join/thread-file.ts");
  if (existsSync(file))
    writeFileSync(file, readFileSync(file, "utf8").replace("TESTED_QUORATE_THREAD", "RELEASED_THREAD"));
  return dir;
}

/** The root export of 0.6.0. Its `join` drops the options that the upgrade adds to a program. */
export async function releasedLibrary(context: TestContext): Promise<typeof current> {
  const library = (await import(
    join(previousRelease(context), "packages/quorate/src/index.ts")
  )) as typeof current;
  const isKnown = ([name]: [string, unknown]): boolean => name !== "bootstrap" && name !== "temporary";
  return {
    ...library,
    join: (options) => library.join(Object.fromEntries(Object.entries(options ?? {}).filter(isKnown))),
  };
}

/** Like {@link previousRelease}, and builds the package: `dist/index.js` is the library, and `dist/main.js` the command. */
export function builtRelease(context: TestContext, commit: string = release): string {
  const dir = previousRelease(context, commit);
  execFileSync(process.execPath, ["scripts/package/build.ts"], { cwd: dir, stdio: "pipe" });
  return dir;
}

/** A checkout of the last release, for drills. */

import { execFileSync } from "node:child_process";
import { join, resolve } from "node:path";
import type { TestContext } from "node:test";
import { scratch } from "@quorate/testkit";

export const release = "557648e";

/** Returns the folder in `QUORATE_PREVIOUS_RELEASE`, or installs one for this test. */
export function previousRelease(context: TestContext): string {
  const given = process.env["QUORATE_PREVIOUS_RELEASE"];
  if (given !== undefined) return resolve(given);
  const dir = scratch(context);
  const archive = join(dir, "release.tar");
  execFileSync("git", ["archive", "--output", archive, release], {
    cwd: resolve(import.meta.dirname, "../.."),
  });
  execFileSync("tar", ["-xf", archive], { cwd: dir });
  execFileSync("npm", ["ci", "--omit=dev", "--ignore-scripts", "--no-audit"], { cwd: dir });
  return dir;
}

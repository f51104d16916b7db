/**
 * The command for tests that start it as a process. It is bundled as in the published package, which halves its start-up time.
 */

import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { readApi } from "./api.ts";
import { bundle, readCommit } from "./bundle.ts";
import { bundledModules, writeEntries } from "./entries.ts";

const root = resolve(import.meta.dirname, "../..");
/** Where programs find the dependencies, and nobody minds files. */
const place = join(root, "node_modules/.cache/quorate-tests");
const launchers = "packages/cli/bin";
/** Former programs are kept for so long. */
const keptMs = 24 * 60 * 60 * 1000;

/** Covers everything that the bundle can depend on, but not the tests. */
function hashSources(): string {
  const hash = createHash("sha256").update(`${process.version} ${readCommit()}`);
  const files = globSync(["{packages,verification,api,docs,examples,scripts/package}/**", "*.json"], {
    cwd: root,
    exclude: ["**/node_modules", "{packages,verification}/*/test"],
  });
  for (const file of files.toSorted())
    if (statSync(join(root, file)).isFile()) hash.update(file).update(readFileSync(join(root, file)));
  return hash.digest("hex").slice(0, 16);
}

async function buildInto(kept: string): Promise<void> {
  mkdirSync(place, { recursive: true });
  const made = mkdtempSync(join(place, "new-"));
  // `quorate sim` gives a user's module these entries.
  const { subpaths } = readApi(root);
  await bundle(join(made, "dist"), bundledModules(root, subpaths));
  writeEntries(join(made, "dist"), subpaths);
  cpSync(join(root, launchers), join(made, launchers), { recursive: true });
  cpSync(join(root, "package.json"), join(made, "package.json"));
  if (join(place, hashSources()) !== kept)
    throw new Error("the sources changed while they were bundled; run the tests again");
  try {
    renameSync(made, kept);
  } catch (error) {
    // The directory already exists, perhaps from a concurrent run.
    if (!existsSync(kept)) throw error;
    rmSync(made, { recursive: true });
  }
}

/** Returns the path of the bundled program. It is built only if these sources have not been bundled before. */
export async function bundleTestedProgram(): Promise<string> {
  const kept = join(place, hashSources());
  if (!existsSync(kept)) await buildInto(kept);
  // Update the timestamp, so that the bundle is kept for another day.
  utimesSync(kept, new Date(), new Date());
  for (const name of readdirSync(place))
    if (Date.now() - statSync(join(place, name)).mtimeMs > keptMs)
      rmSync(join(place, name), { recursive: true, force: true });
  return join(kept, launchers, "quorate.js");
}

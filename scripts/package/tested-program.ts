/**
 * The command for tests that start it as a process: bundled as in the published package, for it then starts in half the time
 * that it takes from hundreds of sources.
 */

import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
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
import { bundle } from "./bundle.ts";

const root = resolve(import.meta.dirname, "../..");
/** Where programs find the dependencies, and nobody minds files. */
const place = join(root, "node_modules/.cache/quorate-tests");
const launchers = "packages/cli/bin";
/** Former programs are kept for so long. */
const keptMs = 24 * 60 * 60 * 1000;

/**
 * Bundles the sources as they are; gives the program's path. The same sources have the same path, so what Node has compiled of them
 * is found again, and runs side by side do not disturb each other.
 */
export async function bundleTestedProgram(): Promise<string> {
  mkdirSync(place, { recursive: true });
  const made = mkdtempSync(join(place, "new-"));
  await bundle(join(made, "dist"), {});
  cpSync(join(root, launchers), join(made, launchers), { recursive: true });
  cpSync(join(root, "package.json"), join(made, "package.json"));
  const hash = createHash("sha256");
  for (const file of readdirSync(made, { recursive: true, encoding: "utf8" }).toSorted())
    if (statSync(join(made, file)).isFile()) hash.update(file).update(readFileSync(join(made, file)));
  const kept = join(place, hash.digest("hex").slice(0, 16));
  try {
    renameSync(made, kept);
  } catch (error) {
    // The directory already exists, perhaps from a concurrent run.
    if (!existsSync(kept)) throw error;
    rmSync(made, { recursive: true });
  }
  // Update the timestamp, so that the bundle is kept for another day.
  utimesSync(kept, new Date(), new Date());
  for (const name of readdirSync(place))
    if (Date.now() - statSync(join(place, name)).mtimeMs > keptMs)
      rmSync(join(place, name), { recursive: true, force: true });
  return join(kept, launchers, "quorate.js");
}

/**
 * Builds the package `quorate` into `dist`, and `quorate-client` into `dist-client`: `npm run build`.
 *
 * The list in `api/` determines the entries and their type declarations. As `npm run prepare`, the script builds only when the
 * repository is installed as a dependency; the workspace itself runs from its sources, and needs only the playground
 * and the examples' link.
 */

import { spawnSync } from "node:child_process";
import { join, relative, resolve, sep } from "node:path";
import { readApi } from "./api.ts";
import { bundle } from "./bundle.ts";
import { buildClientPackage } from "./client-package.ts";
import { writeCommonJs } from "./commonjs.ts";
import { writeDeclarations } from "./declarations.ts";
import { bundledModules, writeEntries } from "./entries.ts";
import { linkExamples } from "./examples-link.ts";
import { readModules } from "./workspace.ts";

const root = resolve(import.meta.dirname, "../..");
const outputDir = join(root, "dist");
const isForDependents = process.argv.includes("--for-dependents");

function isWanted(): boolean {
  if (!isForDependents) return true;
  // INIT_CWD is where npm was called: the workspace, or a project that depends on Quorate.
  const caller = process.env["INIT_CWD"] ?? root;
  return relative(root, caller).startsWith("..") || resolve(caller).split(sep).includes("node_modules");
}

async function buildPackage(): Promise<void> {
  const { subpaths, problems } = readApi(root);
  if (problems.length > 0) throw new Error(`the API list has problems:\n${problems.join("\n")}`);
  await bundle(outputDir, bundledModules(root, subpaths));
  writeEntries(outputDir, subpaths);
  // On Windows, node_modules/.bin holds only shell wrappers.
  const compiler = join(root, "node_modules/typescript/bin/tsc");
  const args = [compiler, "-p", join(import.meta.dirname, "tsconfig.json")];
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: "utf8" });
  if (status !== 0) throw new Error(`the declarations could not be made:\n${stdout}`);
  writeDeclarations(join(outputDir, "types"), subpaths, readModules(root));
  await writeCommonJs(outputDir, subpaths);
  if (!isForDependents)
    await buildClientPackage(root, join(root, "dist-client"), subpaths, join(outputDir, "types"));
}

if (isWanted()) await buildPackage();
else {
  linkExamples(root);
  spawnSync(process.execPath, ["verification/sim/scripts/build-playground.ts"], {
    cwd: root,
    stdio: "inherit",
  });
}

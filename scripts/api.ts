/**
 * Checks the API list in `api/` against the sources and package.json: `npm run api -- [--reference]`.
 *
 * Prints one line per problem and exits with status 1 if there is one. A stale api.md or options.md in docs/reference is a problem,
 * and `--reference` regenerates both.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { readApi } from "./package/api.ts";
import { renderOptions } from "./package/options-reference.ts";
import { renderReference } from "./package/reference.ts";

const root = resolve(import.meta.dirname, "..");
const { values } = parseArgs({ options: { reference: { type: "boolean" } } });
const { subpaths, problems } = readApi(root);
const names = subpaths.flatMap((subpath) => subpath.names);
const documented = names.filter(({ declaration }) => declaration.doc !== "");
console.log(`${subpaths.length} subpaths: ${names.length} names (${documented.length} with a docstring)`);
if (problems.length > 0) {
  fail(`${problems.join("\n")}\nSee api/README.md for the format of the list.`);
} else {
  const options = renderOptions(root);
  for (const problem of options.problems) fail(problem);
  updatePage("docs/reference/api.md", renderReference(subpaths));
  updatePage("docs/reference/options.md", options.text);
}

function updatePage(page: string, text: string): void {
  const file = join(root, page);
  if (values.reference === true) writeFileSync(file, text);
  else if (readFileSync(file, "utf8").replaceAll("\r\n", "\n") !== text)
    fail(`${page} is out of date. Run: npm run api -- --reference`);
}

function fail(problem: string): void {
  console.log(problem);
  process.exitCode = 1;
}

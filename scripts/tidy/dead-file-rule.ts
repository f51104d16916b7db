/**
 * The rule about dead files: every source file is reached from something that runs.
 */

import { posix } from "node:path";
import type { Finding } from "./finding.ts";
import { placeOf, type Tree } from "./tree.ts";

/** Findings about source files that nothing reaches. */
export function checkDeadFiles(tree: Tree): Finding[] {
  const alive = new Set<string>();
  const waiting = [...tree.sources.keys()].filter(isEntry);
  waiting.push(...entriesOfManifests(tree));
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (alive.has(file)) continue;
    alive.add(file);
    for (const { specifier } of tree.sources.get(file)?.imports ?? []) {
      if (specifier.startsWith(".")) waiting.push(posix.join(posix.dirname(file), specifier));
      else if (specifier.startsWith("@quorate/testkit/fixtures/"))
        waiting.push(`${specifier.replace("@quorate", "verification")}.ts`);
    }
  }
  const remedy =
    "delete it, or import it from the package's index, a test, or an entry named in a package.json.";
  return [...tree.sources.keys()]
    .filter((file) => !alive.has(file))
    .map((file) => ({ file, line: 1, rule: "dead-file", message: "nothing reaches this file.", remedy }));
}

/** Whether a file is used by its place or name: a test, ambient declarations, an example, a benchmark, the conformance runner. */
function isEntry(file: string): boolean {
  const { area } = placeOf(file);
  if (/\.(?:test|d)\.ts$/.test(file) || area === "examples") return true;
  return (area === "bench" || area === "conformance") && posix.basename(file) === "main.ts";
}

/** Files that a package exports, installs as a command or substitutes in a browser, and those that an npm script runs. */
function entriesOfManifests(tree: Tree): string[] {
  const manifests = [{ base: "", manifest: tree.manifest }];
  for (const { path, manifest } of tree.packages) manifests.push({ base: path, manifest });
  return manifests.flatMap(({ base, manifest }) => [
    ...Object.values({ ...manifest.exports, ...manifest.bin, ...manifest.browser })
      .filter((path) => typeof path === "string")
      .map((path) => posix.join(base, path)),
    ...Object.values(manifest.scripts ?? {}).flatMap((script) =>
      [...script.matchAll(/[\w./-]+\.ts\b/g)].map(([path]) => posix.join(base, path)),
    ),
  ]);
}

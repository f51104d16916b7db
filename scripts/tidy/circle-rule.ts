/**
 * The rules against import cycles between files and between packages. Type imports and lazy imports count.
 */

import { posix } from "node:path";
import type { Finding } from "./finding.ts";
import { dependenciesOf } from "./import-rules.ts";
import { scope } from "./layering.ts";
import type { ImportFact } from "./source.ts";
import { placeOf, type Tree } from "./tree.ts";

const remedy =
  "give the lower file a small context instead of its owner, or move what both need into a file of its own.";

/** One finding for each group of files that import each other, with a shortest cycle. */
export function checkCircles(tree: Tree): Finding[] {
  const neighbours = new Map<string, ReadonlyMap<string, number>>();
  for (const [file, { imports }] of tree.sources) neighbours.set(file, importedFiles(tree, file, imports));
  const findings: Finding[] = [];
  const seen = new Set<string>();
  for (const file of [...neighbours.keys()].toSorted()) {
    if (seen.has(file)) continue;
    const path = shortestCycle(neighbours, file);
    if (path === null) continue;
    for (const member of circleOf(neighbours, file)) seen.add(member);
    const names = path.map((one) =>
      one === file ? posix.basename(one) : posix.relative(posix.dirname(file), one),
    );
    findings.push({
      file,
      line: neighbours.get(file)?.get(path[1] as string) ?? 1,
      rule: "circle",
      message: `files import each other in a cycle: ${names.join(" → ")}.`,
      remedy,
    });
  }
  return findings;
}

/** One finding for each package whose sources or dependencies lead back to it, whatever the layering allows. */
export function checkPackageCycles(tree: Tree): Finding[] {
  const neighbours = new Map(tree.packages.map(({ folder }) => [folder, new Map<string, number>()]));
  const add = (folder: string, specifier: string): void => {
    if (specifier.startsWith(scope)) neighbours.get(folder)?.set(specifier.split("/")[1] ?? "", 1);
  };
  for (const { folder, manifest } of tree.packages)
    for (const name of Object.keys(dependenciesOf(manifest))) add(folder, name);
  for (const [file, { imports }] of tree.sources) {
    const { folder, area } = placeOf(file);
    if (folder !== null && area === "src") for (const { specifier } of imports) add(folder, specifier);
  }
  return tree.packages.flatMap(({ folder, path }) => {
    const cycle = shortestCycle(neighbours, folder);
    if (cycle === null) return [];
    return {
      file: `${path}/package.json`,
      line: 1,
      rule: "package-cycle",
      message: `packages depend on each other in a cycle: ${cycle.join(" → ")}.`,
      remedy: "move the shared code into the lower package.",
    };
  });
}

/** The tree's own files that a file imports, each with the line. A module started by its address is not imported. */
export function importedFiles(tree: Tree, file: string, imports: readonly ImportFact[]): Map<string, number> {
  const found = new Map<string, number>();
  for (const { specifier, line, isAddress } of imports) {
    const target = posix.join(posix.dirname(file), specifier);
    if (specifier.startsWith(".") && !isAddress && tree.sources.has(target) && !found.has(target)) {
      found.set(target, line);
    }
  }
  return found;
}

type Neighbours = ReadonlyMap<string, ReadonlyMap<string, number>>;

/** The shortest path from a file back to itself, both ends included; null when there is none. */
function shortestCycle(neighbours: Neighbours, start: string): readonly string[] | null {
  const before = new Map<string, string>();
  const waiting = [start];
  for (const file of waiting) {
    for (const next of neighbours.get(file)?.keys() ?? []) {
      if (next === start) {
        const path = [start];
        for (let at = file; at !== start; at = before.get(at) as string) path.unshift(at);
        return [start, ...path];
      }
      if (before.has(next)) continue;
      before.set(next, file);
      waiting.push(next);
    }
  }
  return null;
}

/** Every file that `start` reaches and that reaches it. */
function circleOf(neighbours: Neighbours, start: string): ReadonlySet<string> {
  const forward = reachable(start, (file) => [...(neighbours.get(file)?.keys() ?? [])]);
  const importers = Map.groupBy(
    [...neighbours].flatMap(([file, targets]) => [...targets.keys()].map((target) => ({ file, target }))),
    ({ target }) => target,
  );
  const backward = reachable(start, (file) => importers.get(file)?.map((one) => one.file) ?? []);
  return new Set([...forward].filter((file) => backward.has(file)));
}

/** `start` and every node that can be reached from it. */
export function reachable(start: string, next: (file: string) => readonly string[]): Set<string> {
  const found = new Set([start]);
  for (const file of found) for (const one of next(file)) found.add(one);
  return found;
}

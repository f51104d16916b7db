/**
 * Turns the compiler's declarations of the workspace into those of the published package: adds one entry for each subpath,
 * rewrites workspace imports as relative ones, and removes the files that no entry reaches.
 */

import { cpSync, globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";
import type { PublishedName, PublishedSubpath } from "./api.ts";

const importPattern = /(\bfrom |\bimport\(|^import )"([^"]+)"/gm;

/**
 * Rewrites the declarations below `folder` in place.
 * @param modules the source file of each workspace module, by specifier
 * @throws Error for an import of an unknown workspace module
 */
export function writeDeclarations(
  folder: string,
  subpaths: readonly PublishedSubpath[],
  modules: ReadonlyMap<string, string>,
): void {
  for (const { output, names } of subpaths)
    writeFileSync(join(folder, `${output}.d.ts`), entryDeclarations(names));
  const reached = new Set<string>();
  const waiting = subpaths.map(({ output }) => `${output}.d.ts`);
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (reached.has(file)) continue;
    reached.add(file);
    const here = file;
    const text = readFileSync(join(folder, here), "utf8");
    const moved = text.replaceAll(importPattern, (_, before: string, specifier: string) => {
      const target = findTarget(here, specifier, modules);
      if (target === null) return `${before}"${specifier}"`;
      waiting.push(target);
      return `${before}"${relativeSpecifier(here, target)}"`;
    });
    writeFileSync(join(folder, here), moved);
  }
  for (const file of globSync("**/*.d.ts", { cwd: folder }))
    if (!reached.has(file.replaceAll("\\", "/"))) rmSync(join(folder, file));
}

/**
 * Copies the finished declarations that `entries` reach from one folder to another.
 * @returns the modules of Node and npm that the copies import
 */
export function copyDeclarations(from: string, to: string, entries: readonly string[]): string[] {
  const external = new Set<string>();
  const reached = new Set(entries);
  for (const file of reached) {
    for (const [, , specifier = ""] of readFileSync(join(from, file), "utf8").matchAll(importPattern)) {
      const target = findTarget(file, specifier, new Map());
      if (target === null) external.add(specifier);
      else reached.add(target);
    }
    cpSync(join(from, file), join(to, file));
  }
  return [...external];
}

function relativeSpecifier(file: string, target: string): string {
  const path = posix.relative(posix.dirname(file), target).replace(/\.d\.ts$/, ".js");
  return path.startsWith(".") ? path : `./${path}`;
}

function entryDeclarations(names: readonly PublishedName[]): string {
  const statements = [...Map.groupBy(names, ({ module }) => module)].map(([module, group]) => {
    const items = group.map(
      ({ name, kind }) => `  ${kind === "type" ? "type " : ""}${name},
`,
    );
    return `export {\n${items.join("")}} from "${module}";\n`;
  });
  return statements.join("");
}

/** The declaration file that an import refers to; null for a module of Node or npm. */
function findTarget(file: string, specifier: string, modules: ReadonlyMap<string, string>): string | null {
  if (specifier.startsWith("."))
    return posix.join(posix.dirname(file), specifier.replace(/\.(?:ts|js)$/, ".d.ts"));
  if (!specifier.startsWith("@quorate/")) return null;
  const source = modules.get(specifier);
  if (source === undefined)
    throw new Error(`${file} imports ${specifier}, which no workspace package exports`);
  return declarationFileOf(source);
}

/** The path of a source file's declarations below `dist/types`. */
function declarationFileOf(source: string): string {
  return source.replace(/\.ts$/, ".d.ts");
}

/**
 * The tree under examination: its text files, its packages, and the facts about each source file.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { readSources, type SourceFacts } from "./source.ts";

/** The parts of a package.json that rules read. */
export type Manifest = {
  readonly name: string;
  /** Files by subpath; of the published package, which is built, conditions by subpath. */
  readonly exports?: Readonly<Record<string, unknown>>;
  readonly bin?: Readonly<Record<string, string>>;
  readonly browser?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly scripts?: Readonly<Record<string, string>>;
};

/** One workspace package; `folder` is its name below `packages/` or `verification/`, and `path` includes that. */
export type Package = { readonly folder: string; readonly path: string; readonly manifest: Manifest };

/** The input of the rules. Paths are relative to the root, with forward slashes. */
export type Tree = {
  readonly root: string;
  readonly files: readonly string[];
  readonly manifest: Manifest;
  readonly packages: readonly Package[];
  readonly sources: ReadonlyMap<string, SourceFacts>;
  readonly textOf: (file: string) => string;
};

/** A file's location: its package (null: the workspace's own) and the package's subfolder (`src`, `test`, …). */
export type Place = { readonly folder: string | null; readonly area: string };

/** Names that are excluded from the tree. In a worktree, `.git` is a file. */
const namesLeftOut = new Set([
  "node_modules",
  ".git",
  "dist",
  "dist-client",
  "dist-docs",
  "coverage",
  "gen",
  "quorate-data",
  "tmp",
]);
const binaryEnding = /\.(?:png|jpe?g|gif|ico|woff2?|wasm|br|gz|tgz|zip|pdf|node)$/;

/** Reads the tree under `root`. */
export function readTree(root: string): Tree {
  const files = listFiles(root, "").toSorted();
  const texts = new Map<string, string>();
  const textOf = (file: string): string => {
    const known = texts.get(file);
    if (known !== undefined) return known;
    const text = readFileSync(join(root, file), "utf8");
    texts.set(file, text);
    return text;
  };
  const packages = files.flatMap((file) => {
    const { folder, area } = placeOf(file);
    if (folder === null || area !== "package.json") return [];
    return [{ folder, path: posix.dirname(file), manifest: JSON.parse(textOf(file)) as Manifest }];
  });
  const sourceFiles = files.filter(
    (file) => file.endsWith(".ts") && /^(?:packages|verification|tests|bench|scripts|examples)\//.test(file),
  );
  return {
    root,
    files,
    manifest: JSON.parse(textOf("package.json")) as Manifest,
    packages,
    sources: readSources(root, sourceFiles),
    textOf,
  };
}

/** Returns a file's package and subfolder. */
export function placeOf(file: string): Place {
  const match = /^(?:packages|verification)\/([^/]+)\/([^/]+)/.exec(file);
  if (match !== null) return { folder: match[1] as string, area: match[2] as string };
  return { folder: null, area: file.split("/")[0] as string };
}

function listFiles(root: string, folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (namesLeftOut.has(entry.name)) return [];
    const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
    if (entry.isDirectory()) return listFiles(root, path);
    return entry.isFile() && !binaryEnding.test(entry.name) ? [path] : [];
  });
}

/**
 * The published API: the list in `api/` joined with the declarations in the sources, and checked against them and package.json.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { type ApiName, packageExports, readApiList, type Subpath } from "./api-list.ts";
import { createExportFinder, type Declaration } from "./source-exports.ts";
import { readModules } from "./workspace.ts";

/** A listed name with the source file of its module, and its declaration. */
export type PublishedName = ApiName & { readonly source: string; readonly declaration: Declaration };

/** A subpath with those of its names that the sources export. */
export type PublishedSubpath = Omit<Subpath, "names"> & { readonly names: readonly PublishedName[] };

/** The published API. It can be built only if there are no problems. */
export type Api = {
  readonly subpaths: readonly PublishedSubpath[];
  /** One line for each disagreement, with its remedy. */
  readonly problems: readonly string[];
};

/**
 * Reads and checks the API of the repository at `root`.
 * @throws Error for a malformed row in the list
 */
export function readApi(root: string): Api {
  const list = readApiList(root);
  const modules = readModules(root);
  const find = createExportFinder(root, modules);
  const problems: string[] = [];
  const subpaths = list.map((subpath) => ({
    ...subpath,
    names: subpath.names.flatMap((row): PublishedName[] => {
      const source = modules.get(row.module);
      const declaration = source === undefined ? null : find(source, row.name);
      const problem = checkRow(subpath, row, declaration);
      if (problem !== null) problems.push(`${subpath.file}: ${row.name} ${problem}`);
      return source === undefined || declaration === null ? [] : [{ ...row, source, declaration }];
    }),
  }));
  return { subpaths, problems: [...problems, ...checkManifest(root, list)] };
}

function checkRow({ names }: Subpath, row: ApiName, declaration: Declaration | null): string | null {
  if (names.find(({ name }) => name === row.name) !== row) return "is listed twice. Remove one row.";
  if (declaration === null)
    return `is not exported by ${row.module}. Export it, name its module in a third column, or remove the row.`;
  if (declaration.kind !== row.kind)
    return `is listed as a ${row.kind}, but ${row.module} exports a ${declaration.kind}. Correct the export or the row.`;
  return null;
}

function checkManifest(root: string, list: readonly Subpath[]): string[] {
  const { exports = {} } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    readonly exports?: Readonly<Record<string, unknown>>;
  };
  const expected = packageExports(list);
  return Object.keys({ ...expected, ...exports })
    .filter((key) => !isDeepStrictEqual(exports[key], expected[key]))
    .map((key) =>
      key in expected
        ? `package.json: set exports["${key}"] to ${JSON.stringify(expected[key])}.`
        : `package.json: exports["${key}"] has no list in api/. Remove the entry, or add a list to publish it.`,
    );
}

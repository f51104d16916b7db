/**
 * Reads the API list in `api/`, which names everything that the package `quorate` exports. See api/README.md for the format.
 */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** One row of the list. */
export type ApiName = {
  readonly name: string;
  readonly kind: "value" | "type";
  /** The workspace module that exports the name, such as `@quorate/member/node`. */
  readonly module: string;
};

/** One file of the list: `api/member/node.tsv` is `quorate/member/node`, built as `dist/member-node.js`. */
export type Subpath = {
  /** The list file, relative to the repository root. */
  readonly file: string;
  /** What a user imports: `quorate`, `quorate/member/node`. */
  readonly specifier: string;
  /** The name of the built files, without an extension. */
  readonly output: string;
  readonly names: readonly ApiName[];
};

const rowPattern = /^([\w$]+)\s+(value|type)(?:\s+(@quorate\/\S+))?\s*$/;

/**
 * Reads all subpaths, sorted by specifier.
 * @throws Error for a malformed row
 */
export function readApiList(root: string): readonly Subpath[] {
  return globSync("api/**/*.tsv", { cwd: root })
    .map((file) => readSubpath(root, file.replaceAll("\\", "/")))
    .toSorted((one, other) => (one.specifier < other.specifier ? -1 : 1));
}

/** The `exports` field that the root package.json must have. */
export function packageExports(subpaths: readonly Subpath[]): Readonly<Record<string, unknown>> {
  const built = subpaths.map(({ specifier, output }) => [
    specifier.replace("quorate", "."),
    {
      types: `./dist/types/${output}.d.ts`,
      // Node and bundlers match these two for `require` as well.
      "module-sync": `./dist/${output}.js`,
      module: `./dist/${output}.js`,
      require: `./dist/${output}.cjs`,
      default: `./dist/${output}.js`,
    },
  ]);
  return { ...(Object.fromEntries(built) as object), "./package.json": "./package.json" };
}

/** The fields of package.json for TypeScript's `node10` resolution, which `module: commonjs` implies and which ignores `exports`. */
export function packageTypes(exports: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const typesOf = (key: string): string | undefined =>
    (exports[key] as { readonly types?: string } | undefined)?.types;
  const subpaths = Object.keys(exports).filter((key) => key !== "." && typesOf(key) !== undefined);
  return {
    types: typesOf("."),
    typesVersions: { "*": Object.fromEntries(subpaths.map((key) => [key.slice(2), [typesOf(key)]])) },
  };
}

function readSubpath(root: string, file: string): Subpath {
  const path = file.slice("api/".length, -".tsv".length);
  const isRoot = path === "index";
  const lines = readFileSync(join(root, file), "utf8").split(/\r?\n/);
  const names = lines.flatMap((line, index) => {
    if (line === "") return [];
    const [, name, kind, module = `@quorate/${isRoot ? "quorate" : path}`] = rowPattern.exec(line) ?? [];
    if (name === undefined)
      throw new Error(`${file}:${index + 1}: expected "NAME value|type [@quorate/MODULE]", found "${line}"`);
    return [{ name, kind, module } as ApiName];
  });
  return {
    file,
    specifier: isRoot ? "quorate" : `quorate/${path}`,
    output: path.replaceAll("/", "-"),
    names,
  };
}

/** Makes a checkout of a release use the package under test. Its tests, fixtures, guides and examples stay as they are. */

import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type * as api from "../../../scripts/package/api.ts";
import { type Declaration, declarationPattern } from "../../../scripts/package/source-exports.ts";

/** A value that a release declares, and the module and name of its replacement. */
export type Redirect = {
  readonly declaration: Pick<Declaration, "file" | "name">;
  readonly specifier: string;
  readonly name: string;
};

/** Unpublished functions through which the releases' fixtures reach `startServer` and the command. */
const entryPoints: readonly Redirect[] = [
  {
    declaration: { file: "packages/daemon/src/embedded.ts", name: "startEmbeddedServer" },
    specifier: "quorate",
    name: "startServer",
  },
  {
    declaration: {
      file: "packages/cli/src/client-commands/register-client-commands.ts",
      name: "registerClientCommands",
    },
    specifier: new URL("./built-commands.ts", import.meta.url).href,
    name: "registerClientCommands",
  },
];

/** Every value that the release in `checkout` published, and the entry points of its fixtures. */
export async function readRedirects(checkout: string): Promise<Redirect[]> {
  const { readApi } = (await import(join(checkout, "scripts/package/api.ts"))) as typeof api;
  const published = readApi(checkout).subpaths.flatMap(({ specifier, names }) =>
    names
      .filter(({ kind }) => kind === "value")
      .map(({ name, declaration }) => ({ declaration, specifier, name })),
  );
  return [...published, ...entryPoints];
}

/**
 * Replaces each value where it is declared, so that every import path leads to the replacement, also in child processes and threads.
 * @param unpacked the folder of the package under test
 */
export function redirect(checkout: string, redirects: readonly Redirect[], unpacked: string): void {
  symlinkSync(unpacked, join(checkout, "node_modules/quorate"));
  // Tests compare the command's version with this manifest.
  const manifestOf = (dir: string) =>
    JSON.parse(readFileSync(join(dir, "package.json"), "utf8")) as { readonly version: string };
  writeFileSync(
    join(checkout, "package.json"),
    JSON.stringify({ ...manifestOf(checkout), version: manifestOf(unpacked).version }),
  );
  // A value that several subpaths publish comes from the first.
  const distinct = new Map(
    redirects.toReversed().map((one) => [`${one.declaration.file} ${one.declaration.name}`, one]),
  );
  for (const { declaration, specifier, name } of distinct.values()) {
    const [path, local] = [join(checkout, declaration.file), declaration.name];
    const source = readFileSync(path, "utf8");
    const isExported = source.matchAll(declarationPattern(local)).some((match) => match[3] !== undefined);
    const renamed = source.replaceAll(declarationPattern(local), "$&Replaced");
    assert.notEqual(renamed, source, `${declaration.file} does not declare ${local}`);
    const link = `import { ${name} as ${local} } from "${specifier}";\n`;
    writeFileSync(path, renamed + link + (isExported ? `export { ${local} };\n` : ""));
  }
  writeFileSync(
    join(checkout, "packages/cli/src/main.ts"),
    `import ${JSON.stringify(join(unpacked, "dist/main.js"))};\n`,
  );
}

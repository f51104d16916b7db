/** Makes a checkout of a release use the package under test. Its tests, fixtures, guides and examples stay as they are. */

import assert from "node:assert/strict";
import { globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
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
  alignManifest(checkout, unpacked);
  // A value that several subpaths publish comes from that of its own package, which is sorted last.
  const isOwn = ({ declaration, specifier }: Redirect): boolean =>
    specifier === `quorate/${declaration.file.split("/")[1]}`;
  const sorted = redirects.toSorted((one, other) => Number(isOwn(one)) - Number(isOwn(other)));
  const distinct = new Map(sorted.map((one) => [`${one.declaration.file} ${one.declaration.name}`, one]));
  for (const { declaration, specifier, name } of distinct.values()) {
    const [path, local] = [join(checkout, declaration.file), declaration.name];
    const source = readFileSync(path, "utf8");
    const isExported = [...source.matchAll(declarationPattern(local))].some(
      (match) => match[3] !== undefined,
    );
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

/** Tests read the package's version, and the peers that a project must add to it, from the checkout's manifest. */
function alignManifest(checkout: string, unpacked: string): void {
  type Manifest = { version: string; dependencies?: object; peerDependencies: object };
  const read = (dir: string) => JSON.parse(readFileSync(join(dir, "package.json"), "utf8")) as Manifest;
  const [manifest, { version, dependencies = {} }] = [read(checkout), read(unpacked)];
  const peers = Object.entries(manifest.peerDependencies).filter(([name]) => !(name in dependencies));
  writeFileSync(
    join(checkout, "package.json"),
    JSON.stringify({ ...manifest, version, peerDependencies: Object.fromEntries(peers) }),
  );
  // Tests also compare that version with the one in these files, except before 0.4.0, when every release was numbered 0.1.0.
  if (manifest.version === "0.1.0") return;
  const files = ["{README,CHANGELOG}.md", "deploy/README.md", "deploy/{container,kubernetes}/*"];
  for (const file of globSync(files, { cwd: checkout }).map((name) => join(checkout, name)))
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(manifest.version, version));
}

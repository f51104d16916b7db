/**
 * The package as CommonJS, for loaders that cannot `require` an ES module, such as Jest's. Node and bundlers never select it, so
 * a program gets one copy of each class whether it uses `import`, `require` or both.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import type { PublishedSubpath } from "./api.ts";
import { linkJestLibraries } from "./inlined-libraries.ts";

/** Inside Jest's sandbox, Node's own errors are not instances of `Error`, so the code would miss an ENOENT. */
const banner = `"use strict";
const moduleUrl = require("node:url").pathToFileURL(__filename).href;
const ErrorOfAnyRealm = {
  [Symbol.hasInstance]: (value) =>
    Error.prototype.isPrototypeOf(value) || /Error|DOMException/.test(Object.prototype.toString.call(value)),
};`;

/** @throws Error if the text has no such test, or if the bundler has renamed `Error` in one */
export function withErrorsOfAnyRealm(text: string): string {
  const changed = text.replaceAll(/\binstanceof\s+Error\b/g, "instanceof ErrorOfAnyRealm");
  if (changed === text || /\binstanceof[\s(]+(?:globalThis\.)?Error\d*\b/.test(changed))
    throw new Error("the CommonJS build spells `instanceof Error` in an unknown way; adapt the rewrite");
  return changed;
}

/**
 * Converts the finished ES modules in `folder` to one file, in which each is evaluated on first use, and adds an entry for each
 * subpath. Worker threads still run the ES modules.
 */
export async function writeCommonJs(folder: string, subpaths: readonly PublishedSubpath[]): Promise<void> {
  const loaders = subpaths.map(({ output }) => `exports["${output}"] = () => require("./${output}.js");`);
  const outfile = join(folder, "commonjs.cjs");
  await build({
    stdin: { contents: loaders.join("\n"), resolveDir: folder },
    outfile,
    absWorkingDir: folder,
    bundle: true,
    format: "cjs",
    platform: "node",
    packages: "external",
    external: ["*.cjs"],
    // The repository's tsconfig.json and the package's `sideEffects` do not apply to finished chunks.
    tsconfigRaw: {},
    ignoreAnnotations: true,
    // Jest rejects `import()` unless Node runs with --experimental-vm-modules.
    supported: { "dynamic-import": false },
    define: { "import.meta.url": "moduleUrl" },
    banner: { js: banner },
    minifyWhitespace: true,
    lineLimit: 120,
    plugins: [linkJestLibraries],
    logLevel: "warning",
  });
  writeFileSync(outfile, withErrorsOfAnyRealm(readFileSync(outfile, "utf8")));
  for (const { output } of subpaths)
    writeFileSync(
      join(folder, `${output}.cjs`),
      `module.exports = require("./commonjs.cjs")["${output}"]();\n`,
    );
  // TypeScript lets both kinds of module import CommonJS declarations, but in `node16` mode not the reverse.
  writeFileSync(join(folder, "types/package.json"), '{ "type": "commonjs" }\n');
}

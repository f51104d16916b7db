/**
 * Builds the server of `quorate serve` and of `join()` as one CommonJS script, `serve.cjs`, with its loader and two entries.
 *
 * The chunks of the other entries contain whatever any entry uses, and V8's code for an ES module can be cached only before the
 * module has run. This script holds only the server, and [its loader](./script-loader.ts) caches every function that a start runs.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build, type Metafile } from "esbuild";
import { lazyImports } from "./lazy-imports.ts";

/** The modules that the script exports, by the name of their entry, and the functions that others import from them. */
export const serverEntries = {
  serve: { source: "packages/cli/src/serve/run-serve.ts", functions: ["runServe", "runServeCommand"] },
  "serve-member": { source: "packages/quorate/src/join/thread/run-member.ts", functions: ["runMember"] },
} as const;

/** `options` are those of the other bundles. Returns what the script was built from. */
export async function writeServerScript(
  root: string,
  folder: string,
  options: BuildOptions,
): Promise<Metafile> {
  const entries = Object.entries(serverEntries);
  const loaders = entries.map(([name, { source }]) => `exports["${name}"] = () => require("./${source}");`);
  const { metafile, outputFiles } = await build({
    ...options,
    stdin: { contents: loaders.join("\n"), resolveDir: root },
    write: false,
    metafile: true,
    splitting: false,
    format: "cjs",
    // Code from a cache cannot use `import()`.
    supported: { "dynamic-import": false },
    define: { ...options.define, "import.meta.url": "moduleUrl" },
    banner: { js: '"use strict";const moduleUrl = require("node:url").pathToFileURL(__filename).href;' },
    plugins: [...(options.plugins ?? []), lazyImports(["bcryptjs", "lmdb"])],
  });
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "serve.cjs"), toAscii(outputFiles[0]?.text ?? ""));
  await build({
    entryPoints: [fileURLToPath(new URL("./script-loader.ts", import.meta.url))],
    outdir: folder,
  });
  for (const [name, { functions }] of entries)
    writeFileSync(
      join(folder, `${name}.js`),
      `import { loadScript } from "./script-loader.js";
export const { ${functions.join(", ")} } = loadScript(new URL("./serve.cjs", import.meta.url))["${name}"]();
`,
    );
  return metafile;
}

/** esbuild leaves other characters only in regular expressions and comments. One of them would double the source's size in memory. */
function toAscii(text: string): string {
  return text.replaceAll(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

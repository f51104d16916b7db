/**
 * Builds the programs whose start matters as CommonJS scripts, with their loader and entries: `serve.cjs` is the server of
 * `quorate serve` and of `join()`, and `command.cjs` has the client commands.
 *
 * The chunks of the other entries contain whatever any entry uses, and V8's code for an ES module can be cached only before the
 * module has run. A script holds one program, and [its loader](./script-loader.ts) caches every function that a start runs.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build, type Metafile, type Plugin } from "esbuild";
import { bundledGrpc, grpcPackage } from "./bundled-grpc.ts";
import { lazyImports } from "./lazy-imports.ts";

type StartScript = {
  readonly file: string;
  /** The modules that the script exports, by the name of their entry, and the functions that others import from them. */
  readonly entries: Readonly<
    Record<string, { readonly source: string; readonly functions: readonly string[] }>
  >;
  /** They take precedence over the plugins of all bundles. */
  readonly plugins: readonly Plugin[];
  /** An expression for the loader's `variant`. */
  readonly variant: string;
};

/** Includes gRPC, so that its code is cached too, and leaves out what runs members, which `main.ts` never asks of this script. */
const clientsOnly: Plugin = {
  name: "clients-only",
  setup(setup) {
    setup.onResolve({ filter: new RegExp(`^${grpcPackage}$`) }, () => ({
      path: createRequire(import.meta.url).resolve(grpcPackage),
    }));
    setup.onLoad(
      { filter: /(?:cli|commands)[\\/]src[\\/]\w+[\\/]run-(?:serve|cluster|sim|lab|soak)\.ts$/ },
      () => ({
        contents: 'throw new Error("this script has only the client commands");',
      }),
    );
  },
};

const scripts: readonly StartScript[] = [
  {
    file: "serve.cjs",
    entries: {
      serve: { source: "packages/cli/src/serve/run-serve.ts", functions: ["runServe", "runServeCommand"] },
      "serve-member": { source: "packages/quorate/src/join/thread/run-member.ts", functions: ["runMember"] },
    },
    plugins: [lazyImports(["bcryptjs", "lmdb"])],
    variant: '""',
  },
  {
    file: "command.cjs",
    entries: {
      command: { source: "packages/cli/src/run-client-command.ts", functions: ["runClientCommand"] },
    },
    plugins: [lazyImports(["bcryptjs", "lmdb", "croner", "valibot", grpcPackage]), clientsOnly, bundledGrpc],
    // Each command runs other functions. A leading flag may hold a password.
    variant: '/^[a-z][a-z-]*$|^--help$/.exec(process.argv[2] ?? "")?.[0] ?? ""',
  },
];

/** The sources of the scripts' entries, relative to the repository root. */
export const scriptSources: readonly string[] = scripts.flatMap(({ entries }) =>
  Object.values(entries).map(({ source }) => source),
);

/** `options` are those of the other bundles. Returns what the scripts were built from. */
export async function writeStartScripts(
  root: string,
  folder: string,
  options: BuildOptions,
): Promise<Metafile[]> {
  mkdirSync(folder, { recursive: true });
  await build({
    entryPoints: [fileURLToPath(new URL("./script-loader.ts", import.meta.url))],
    outdir: folder,
  });
  return Promise.all(scripts.map((script) => writeScript(root, folder, options, script)));
}

async function writeScript(
  root: string,
  folder: string,
  options: BuildOptions,
  script: StartScript,
): Promise<Metafile> {
  const entries = Object.entries(script.entries);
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
    plugins: [...script.plugins, ...(options.plugins ?? [])],
  });
  writeFileSync(join(folder, script.file), toAscii(outputFiles[0]?.text ?? ""));
  for (const [name, { functions }] of entries)
    writeFileSync(
      join(folder, `${name}.js`),
      `import { loadScript } from "./script-loader.js";
export const { ${functions.join(", ")} } = loadScript(new URL("./${script.file}", import.meta.url), ${script.variant})["${name}"]();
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

/**
 * The workspace's packages as plain JavaScript in a few files: one for each entry, and the parts that several of them
 * share. Dependencies from npm stay dependencies, except for those that `workspace.ts` lists.
 *
 * `quorate serve`, the client commands and the member of `join()` are bundled separately, by `start-scripts.ts`.
 */

import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import {
  type BuildOptions,
  build,
  type Metafile,
  type OnLoadArgs,
  type OnLoadResult,
  type Plugin,
} from "esbuild";
import { requiredBuiltins } from "./bundled-grpc.ts";
import { linkLibraries, writeLibraries } from "./inlined-libraries.ts";
import { scriptSources, writeStartScripts } from "./start-scripts.ts";
import { tracedFiles, tracedImport, writeTracedFiles } from "./traced-files.ts";
import { readDependencies, readPeers } from "./workspace.ts";

const root = resolve(import.meta.dirname, "../..");
const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
/** The oldest Node that the package runs on. */
export const target = "node26";
/** The module that identifies the build. In a checkout it exports null. */
const buildModule = join(root, "packages/foundation/src/packaged-build.ts");
/** The modules that build a web page from its sources; the package gets the finished HTML instead. */
const pageModules = new Map([
  [join(root, "packages/dashboard/src/built-page.ts"), "./page-dashboard.cjs"],
  [join(root, "verification/sim/src/playground/built-page.ts"), "./page-playground.cjs"],
]);

/** All bundles share one file for each page. */
const linkPages: Plugin = {
  name: "pages",
  setup(setup) {
    setup.onResolve({ filter: /\/playground-asset\.ts$/ }, () => ({
      path: "./page-playground.cjs",
      external: true,
    }));
    setup.onResolve({ filter: /\/built-page\.ts$/ }, ({ path, resolveDir }) => {
      const file = pageModules.get(resolve(resolveDir, path));
      return file === undefined ? null : { path: file, external: true };
    });
  },
};

/** Every entry that needs the traced files reaches this module. */
const lmdbModule = join(root, "packages/store/src/backend/lmdb-file.ts");

/** Makes the command and the thread of `join()` import the separate scripts. */
const linkScripts: Plugin = {
  name: "scripts",
  setup(setup) {
    setup.onResolve({ filter: /\/run-serve\.ts$/ }, () => ({ path: "./serve.js", external: true }));
    setup.onResolve({ filter: /\/run-client-command\.ts$/ }, () => ({
      path: "./command.js",
      external: true,
    }));
    setup.onResolve({ filter: /^\.\/run-member\.ts$/ }, () => ({
      path: "./serve-member.js",
      external: true,
    }));
  },
};

/** Files that run in a thread or process of their own, and folders that are read, as sources name them. */
const urlPattern = /new URL\("([^"]+(?:\.ts|\/))", import\.meta\.url\)/g;

/**
 * Programs beside the code become entries of their own, and folders are copied; either is then found next to every built
 * file, for all of them are in one folder.
 * @param isScan only collect `programs` and `folders`. Each program is then imported, so that one pass also finds those that it starts.
 */
function placeUrls(programs: Map<string, string>, folders: Set<string>, isScan: boolean): Plugin {
  const load = ({ path }: OnLoadArgs): OnLoadResult | undefined => {
    if (path === buildModule) return { contents: buildFacts(), loader: "ts" };
    const text = readFileSync(path, "utf8");
    if (path === lmdbModule) return { contents: text + tracedImport, loader: "ts" };
    if (!text.includes("import.meta.")) return undefined;
    let imports = "";
    const contents = text.replaceAll(urlPattern, (_, url: string) => {
      const there = resolve(dirname(path), url);
      if (url.endsWith("/")) folders.add(there);
      else programs.set(basename(there, ".ts"), there);
      if (isScan && !url.endsWith("/")) imports += `import(${JSON.stringify(there)});`;
      return `new URL("./${basename(there, ".ts")}${url.endsWith("/") ? "/" : ".js"}", import.meta.url)`;
    });
    if (/import\.meta\.(?:dirname|filename)/.test(contents)) {
      const text = `${relative(root, path)} looks for files by import.meta.dirname, which the package cannot follow`;
      return { errors: [{ text, notes: [{ text: 'write new URL("…", import.meta.url)' }] }] };
    }
    return { contents: contents + imports, loader: "ts" };
  };
  return {
    name: "urls",
    setup(setup) {
      setup.onLoad({ filter: /(?:packages|verification)[\\/][^\\/]+[\\/]src[\\/].*\.ts$/ }, load);
    },
  };
}

function buildFacts(): string {
  return `export const packagedBuild = ${JSON.stringify({ version, commit: readCommit() })};`;
}

/** A module that returns the finished HTML of a page. */
async function builtPage(pageModule: string): Promise<string> {
  const { readPage } = (await import(pathToFileURL(pageModule).href)) as {
    readonly readPage: () => Promise<string>;
  };
  return `exports.readPage = async () => ${JSON.stringify(await readPage())};`;
}

/** What the scripts of the pages are built from. */
async function scanPages(): Promise<Metafile> {
  const { metafile } = await build({
    entryPoints: [...pageModules.keys()].map((module) => join(dirname(module), "page/main.ts")),
    outdir: "unused",
    absWorkingDir: root,
    bundle: true,
    external: ["node:*"],
    write: false,
    metafile: true,
    logLevel: "error",
  });
  return metafile;
}

/** The checked-out commit, or null outside a Git checkout. */
export function readCommit(): string | null {
  try {
    return execFileSync("git", ["rev-parse", "--short=12", "HEAD"], { cwd: root, encoding: "utf8" }).trim();
  } catch {
    return null;
  }
}

/**
 * Writes the command, as `main.js`, and further entries into a folder, replacing its contents.
 * @param entries sources by the names of their output, without an extension
 */
export async function bundle(outputDir: string, entries: Readonly<Record<string, string>>): Promise<void> {
  const programs = new Map([
    ["main", join(root, "packages/cli/src/main.ts")],
    ["compile-cache", join(root, "packages/daemon/src/compile-cache.ts")],
  ]);
  const folders = new Set<string>();
  const external = [
    ...Object.keys(readDependencies(root, "dependencies")),
    ...Object.keys(readDependencies(root, "optionalDependencies")),
    ...readPeers(root),
  ];
  const links = [linkLibraries, linkPages];
  const options: BuildOptions = {
    outdir: outputDir,
    absWorkingDir: root,
    bundle: true,
    splitting: true,
    format: "esm",
    platform: "node",
    target,
    // The file tracer of Next.js with webpack cannot parse `using`, and would leave out what such a file imports.
    supported: { using: false },
    external: [...external, tracedFiles],
    define: { packageVersion: JSON.stringify(version) },
    // Node decodes and hashes the whole text at each start. Names stay, for stack traces and profiles.
    minifyWhitespace: true,
    lineLimit: 120,
    chunkNames: "shared-[hash]",
    logLevel: "warning",
  };
  const scripted = scriptSources.map((source) => join(root, source));
  const sources = [...Object.values(entries), ...programs.values(), ...scripted];
  await build({
    ...options,
    stdin: { contents: sources.map((path) => `import(${JSON.stringify(path)});`).join(""), resolveDir: root },
    splitting: false,
    write: false,
    plugins: [...links, placeUrls(programs, folders, true)],
  });
  const urls = placeUrls(programs, folders, false);
  rmSync(outputDir, { recursive: true, force: true });
  const [{ metafile }, scripts] = await Promise.all([
    build({
      ...options,
      metafile: true,
      entryPoints: { ...entries, ...Object.fromEntries(programs) },
      plugins: [...links, urls, linkScripts, requiredBuiltins],
    }),
    writeStartScripts(root, outputDir, { ...options, plugins: [...links, urls] }),
  ]);
  await writeLibraries(root, outputDir, external, [metafile, ...scripts, await scanPages()]);
  writeTracedFiles(root, outputDir);
  for (const [module, file] of pageModules) writeFileSync(join(outputDir, file), await builtPage(module));
  for (const folder of folders) cpSync(folder, join(outputDir, basename(folder)), { recursive: true });
}

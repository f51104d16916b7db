/**
 * Loads the user's modules for `quorate sim`, as `tsc` projects write them.
 *
 * Node itself only strips types, and resolves only exact file names. So esbuild bundles the project's files in memory, according to
 * their tsconfig.json. All named modules go into one bundle, so that they share what they import. Installed packages stay outside.
 * esbuild is an optional peer. Without it, Node loads the files.
 */

import { existsSync, readFileSync } from "node:fs";
import {
  createRequire,
  findPackageJSON,
  type LoadHookSync,
  type ResolveHookSync,
  registerHooks,
} from "node:module";
import { dirname, extname, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { errorMessage } from "@quorate/foundation";
import { packagedBuild } from "@quorate/foundation/packaged-build";
import { failure, usageError } from "@quorate/terminal/command-error";
import type * as Esbuild from "esbuild";
import type { Loader, Message, OnResolveArgs, OnResolveResult, Plugin, PluginBuild } from "esbuild";

export type Exports = Readonly<Record<string, unknown>>;

const esbuildRemedy =
  "TypeScript that Node cannot run by itself, such as enums, path aliases or a CommonJS project, needs esbuild: npm install --save-dev esbuild";

let bundleCount = 0;

/** Returns each module's exports by its path. @throws CommandError if one is missing or cannot be loaded */
export async function loadUserModules(paths: readonly string[]): Promise<ReadonlyMap<string, Exports>> {
  for (const path of paths) if (!existsSync(path)) throw usageError(`there is no file ${path}`);
  if (paths.length === 0) return new Map();
  const esbuild = await import("esbuild").catch(() => esbuildBeside(paths[0] ?? ""));
  const hooks = registerHooks({ resolve: resolveOwnPackage });
  try {
    const modules: Exports[] = [];
    if (esbuild !== null)
      modules.push(
        ...(await importBundled(
          esbuild,
          paths.map((path) => resolve(path)),
        )),
      );
    else for (const path of paths) modules.push((await import(pathToFileURL(path).href)) as Exports);
    return new Map(paths.map((path, at) => [path, modules[at] ?? {}]));
  } catch (error) {
    const remedy = esbuild === null ? `\n${esbuildRemedy}` : "";
    throw failure(`${paths.join(" or ")} cannot be loaded: ${describe(error)}${remedy}`, { cause: error });
  } finally {
    hooks.deregister();
  }
}

/** The project's own esbuild, which a global installation or npx does not find by its name. */
function esbuildBeside(path: string): typeof Esbuild | null {
  try {
    return createRequire(resolve(path))("esbuild") as typeof Esbuild;
  } catch {
    return null;
  }
}

async function importBundled(esbuild: typeof Esbuild, files: readonly string[]): Promise<readonly Exports[]> {
  // The bundle takes the place of the first file, from which it finds what it imports by name.
  const url = `${pathToFileURL(files[0] ?? "").href}?bundle=${++bundleCount}`;
  const imports = files.map((file, at) => `import * as module${at} from ${JSON.stringify(file)};`);
  const { outputFiles } = await esbuild
    .build({
      stdin: {
        contents: `${imports.join("\n")}\nexport default [${files.map((_, at) => `module${at}`).join()}];`,
        resolveDir: process.cwd(),
      },
      banner: {
        js: 'const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);',
      },
      bundle: true,
      write: false,
      format: "esm",
      platform: "node",
      target: `node${process.versions.node}`,
      // As Node resolves packages, without the condition "module".
      conditions: [],
      keepNames: true,
      sourcemap: "inline",
      outdir: dirname(files[0] ?? ""),
      logLevel: "silent",
      plugins: [projectFiles],
    })
    .finally(() => void esbuild.stop());
  const source = outputFiles[0]?.text ?? "";
  const load: LoadHookSync = (wanted, context, next) =>
    wanted === url ? { format: "module", source, shortCircuit: true } : next(wanted, context);
  const hooks = registerHooks({
    resolve: (specifier, context, next) =>
      specifier === url ? { url, shortCircuit: true } : next(specifier, context),
    load,
  });
  try {
    return ((await import(url)) as { readonly default: readonly Exports[] }).default;
  } finally {
    hooks.deregister();
  }
}

const projectFiles: Plugin = {
  name: "project files",
  setup(build) {
    build.onResolve({ filter: /^[^./]/ }, (args) => resolvePackage(build, args));
    build.onLoad({ filter: /./, namespace: "commonjs" }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
    build.onResolve({ filter: /./, namespace: "commonjs" }, ({ path }) => ({ path, external: true }));
    build.onLoad({ filter: /\.[cm]?[jt]sx?$/, namespace: "file" }, ({ path }) => withOwnLocation(path));
  },
};

/** Leaves Quorate and installed JavaScript to Node. Everything else is the project's own, such as a path alias or a workspace. */
async function resolvePackage(
  build: PluginBuild,
  { path: specifier, pluginData, namespace, kind, importer, resolveDir }: OnResolveArgs,
): Promise<OnResolveResult | undefined> {
  if (isOwnPackage(specifier) || namespace === "commonjs") return { path: specifier, external: true };
  if (pluginData === "nested") return undefined;
  const { path, external, errors } = await build.resolve(specifier, {
    kind,
    importer,
    resolveDir,
    pluginData: "nested",
  });
  if (external || errors.length > 0) return undefined;
  const isInstalled = /[\\/]node_modules[\\/]/.test(path) && /\.(?:[cm]?js|node)$/.test(path);
  if (!isInstalled && !specifier.startsWith("@quorate/")) return undefined;
  if (kind === "require-call" || kind === "require-resolve") return { path, external: true };
  // Through require, every export of a CommonJS package can be imported by name, not only those that Node detects.
  return isEsModule(path)
    ? { path: pathToFileURL(path).href, external: true }
    : { path, namespace: "commonjs" };
}

function isEsModule(path: string): boolean {
  if (/\.[cm]js$|\.node$/.test(path)) return path.endsWith(".mjs");
  const manifest = findPackageJSON(pathToFileURL(path));
  return (
    manifest !== undefined && (JSON.parse(readFileSync(manifest, "utf8")) as Exports)["type"] === "module"
  );
}

/** In a bundle, a file would otherwise take the bundle's location for its own. */
function withOwnLocation(path: string): { readonly contents: string; readonly loader: Loader } | undefined {
  const text = readFileSync(path, "utf8");
  const contents = text.replaceAll(
    /(?<![\w$.'"`])import\.meta\.(url|dirname|filename)\b/g,
    (_, name: string) =>
      JSON.stringify(name === "url" ? pathToFileURL(path).href : name === "dirname" ? dirname(path) : path),
  );
  const globals = Object.entries({ __dirname: dirname(path), __filename: path })
    .filter(([name]) => text.includes(name) && !new RegExp(`(?:const|let|var) ${name}\\b`).test(text))
    .map(([name, value]) => `var ${name} = ${JSON.stringify(value)};`);
  if (contents === text && globals.length === 0) return undefined;
  const loader = extname(path).replace(/^\.[cm]?/, "") as Loader;
  return { contents: globals.join("") + contents.replace(/^#!/, "//"), loader };
}

function describe(error: unknown): string {
  const [first] = (error as { readonly errors?: readonly Message[] } | null)?.errors ?? [];
  if (first?.text === undefined) return errorMessage(error);
  return first.location === null
    ? first.text
    : `${first.location.file}:${first.location.line}: ${first.text}`;
}

function isOwnPackage(specifier: string): boolean {
  return specifier === "quorate" || specifier.startsWith("quorate/");
}

/**
 * Gives a module that imports `quorate` or a subpath the copy that is running. So it also works with a global installation, with
 * npx, and in a checkout, whose packages have other names.
 */
const resolveOwnPackage: ResolveHookSync = (specifier, context, next) => {
  if (!isOwnPackage(specifier)) return next(specifier, context);
  const inCheckout = specifier === "quorate" ? "@quorate/quorate" : `@${specifier}`;
  return next(packagedBuild === null ? inCheckout : specifier, { ...context, parentURL: import.meta.url });
};

/**
 * Builds the package `quorate-client`: the subpaths of `quorate` that need no server, without native modules or install scripts.
 */

import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { join } from "node:path";
import { build } from "esbuild";
import type { PublishedSubpath } from "./api.ts";
import { packageExports, packageTypes } from "./api-list.ts";
import { target } from "./bundle.ts";
import { bundledGrpc, grpcPackages } from "./bundled-grpc.ts";
import { bundledPackages, licenceNotices, writeBill } from "./bundled-packages.ts";
import { writeCommonJs } from "./commonjs.ts";
import { copyDeclarations } from "./declarations.ts";
import { bundledModules, writeEntries } from "./entries.ts";
import { inlinedLibraries } from "./inlined-libraries.ts";

export const clientPackageName = "quorate-client";

/** The subpaths of `quorate` that the package has, each with its own subpath here. Dependencies and peers follow from the imports. */
export const clientSubpaths: ReadonlyMap<string, string> = new Map([
  ["quorate/client", "."],
  ["quorate/discovery", "./discovery"],
  ["quorate/express-rate-limit", "./express-rate-limit"],
  ["quorate/nestjs", "./nestjs"],
  ["quorate/node-cron", "./node-cron"],
]);

type Ranges = Readonly<Record<string, string>>;
type RootManifest = Readonly<Record<string, unknown>> & {
  readonly dependencies: Ranges;
  readonly peerDependencies?: Ranges;
};

/**
 * Writes the whole package into `folder`, replacing what is there.
 * @param typesFolder the finished declarations of `quorate`
 * @throws Error if the code or its types import a package that the root package.json does not declare
 */
export async function buildClientPackage(
  root: string,
  folder: string,
  allSubpaths: readonly PublishedSubpath[],
  typesFolder: string,
): Promise<void> {
  const subpaths = allSubpaths.filter(({ specifier }) => clientSubpaths.has(specifier));
  const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as RootManifest;
  const { dependencies, peerDependencies = {} } = manifest;
  const declared = { ...dependencies, ...peerDependencies };
  const outdir = join(folder, "dist");
  rmSync(folder, { recursive: true, force: true });
  const { metafile } = await build({
    entryPoints: bundledModules(root, subpaths),
    outdir,
    absWorkingDir: root,
    bundle: true,
    splitting: true,
    format: "esm",
    platform: "node",
    target,
    external: Object.keys(declared).filter((name) => !inlinedLibraries.includes(name)),
    plugins: [bundledGrpc],
    chunkNames: "shared-[hash]",
    metafile: true,
    logLevel: "warning",
  });
  writeEntries(outdir, subpaths);
  const typeImports = copyDeclarations(
    typesFolder,
    join(outdir, "types"),
    subpaths.map(({ output }) => `${output}.d.ts`),
  );
  await writeCommonJs(outdir, subpaths);
  const codeImports = Object.values(metafile.outputs).flatMap(({ imports }) =>
    imports.filter(({ external }) => external === true).map(({ path }) => path),
  );
  const imported = [...codeImports, ...typeImports].filter((name) => !isBuiltin(name));
  const bundled = bundledPackages(root, metafile);
  const unexpected = [
    ...imported.filter((one) => !Object.keys(declared).some((name) => isIn(one, name))),
    ...bundled
      .map(({ name }) => name)
      .filter((name) => ![...grpcPackages, ...inlinedLibraries].includes(name)),
  ];
  if (unexpected.length > 0)
    throw new Error(
      `${clientPackageName} imports ${unexpected.join(", ")}. Declare each as a dependency or an optional peer in the root package.json.`,
    );
  const { version, license, engines, keywords } = manifest;
  const peers = importedRanges(peerDependencies, imported);
  const exports = packageExports(subpaths);
  const clientExports = Object.fromEntries(
    [...clientSubpaths].map(([specifier, key]) => [key, exports[specifier.replace("quorate", ".")]]),
  );
  const clientManifest = {
    name: clientPackageName,
    version,
    description: "A TypeScript client for Quorate and etcd v3, without native modules or install scripts.",
    keywords,
    license,
    type: "module",
    exports: { ...clientExports, "./package.json": "./package.json" },
    ...packageTypes(clientExports),
    sideEffects: false,
    engines,
    dependencies: importedRanges(dependencies, imported),
    peerDependencies: peers,
    peerDependenciesMeta: Object.fromEntries(Object.keys(peers).map((name) => [name, { optional: true }])),
    // npm ignores this field.
    inlinedDependencies: Object.fromEntries(bundled.map((one) => [one.name, one.version])),
  };
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(clientManifest, null, 2)}\n`);
  writeFileSync(join(folder, "THIRD-PARTY-NOTICES.txt"), licenceNotices(bundled));
  writeBill(outdir, bundled);
  cpSync(join(root, "LICENSE"), join(folder, "LICENSE"));
  cpSync(join(import.meta.dirname, "client-readme.md"), join(folder, "README.md"));
}

function importedRanges(ranges: Ranges, specifiers: readonly string[]): Ranges {
  return Object.fromEntries(
    Object.entries(ranges).filter(([name]) => specifiers.some((one) => isIn(one, name))),
  );
}

function isIn(specifier: string, packageName: string): boolean {
  return `${specifier}/`.startsWith(`${packageName}/`);
}

/**
 * Third-party libraries of which the package has copies, each in one CommonJS file, `dist/library-NAME.cjs`. Two of them run outside
 * Jest: gRPC, whose original stalls under fake timers, and the OpenTelemetry SDK. Only the others are also dependencies.
 */

import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { build, type Metafile, type Plugin } from "esbuild";
import { bundledGrpc, grpcPackage } from "./bundled-grpc.ts";
import { bundledPackages, licenceNotices, writeBill } from "./bundled-packages.ts";
import { tracingLibraries } from "./workspace.ts";

/** These are ES modules, or call `import()`. Jest supports neither by default, so the CommonJS build uses copies. */
const jestLibraries: readonly string[] = [
  "@peculiar/asn1-schema",
  "@peculiar/asn1-x509",
  "asn1js",
  "cockatiel",
  "jose",
];

export const inlinedLibraries: readonly string[] = [grpcPackage, ...tracingLibraries, ...jestLibraries];

/** A name resolver must be registered in the application's own copy of gRPC. Without one, the subpath stays importable. */
const applicationGrpc = {
  file: "./library-application-grpc.cjs",
  importer: /discovery[\\/]src[\\/]grpc\.ts$/,
  text: `let grpc;
try {
  grpc = require("${grpcPackage}");
} catch (error) {
  if (error.code !== "MODULE_NOT_FOUND") throw error;
  grpc = require("${fileOf(grpcPackage)}");
}
exports.experimental = grpc.experimental;
exports.Metadata = grpc.Metadata;
exports.status = grpc.status;
`,
};

/** A library's file, relative to the other files of `dist`. */
function fileOf(library: string): string {
  return `./library-${library.replace("@", "").replace("/", "-")}.cjs`;
}

/** Redirects the imports of the libraries to their files. */
function link(libraries: readonly string[]): Plugin {
  return {
    name: "inlined-libraries",
    setup(setup) {
      setup.onResolve({ filter: new RegExp(`^(?:${libraries.join("|")})$`) }, ({ path, importer }) => {
        if (importer === "<stdin>") return null;
        const isForApplication = path === grpcPackage && applicationGrpc.importer.test(importer);
        return { path: isForApplication ? applicationGrpc.file : fileOf(path), external: true };
      });
    },
  };
}

export const linkLibraries: Plugin = link([grpcPackage, ...tracingLibraries]);
export const linkJestLibraries: Plugin = link(jestLibraries);

/**
 * Writes the libraries, their licences and their list into `folder`. `external` names the packages that stay dependencies. The
 * licences and the list also cover any package in `bundles`.
 */
export async function writeLibraries(
  root: string,
  folder: string,
  external: readonly string[],
  bundles: readonly Metafile[],
): Promise<void> {
  const require = createRequire(join(root, "package.json"));
  const results = await Promise.all(
    inlinedLibraries.map((library) => {
      // With an explicit list, esbuild marks the names so that Node lets ES modules import them.
      const names = Object.keys(require(library) as object).filter((name) => name !== "__esModule");
      return build({
        stdin: { contents: `export { ${names.join(", ")} } from "${library}";`, resolveDir: root },
        outfile: join(folder, fileOf(library)),
        absWorkingDir: root,
        bundle: true,
        format: "cjs",
        platform: "node",
        // ES modules leave less unused code, but those of the gRPC exporter call `createRequire`, which cannot be bundled.
        mainFields: ["module", "main"],
        conditions: library.endsWith("otlp-grpc") ? ["require"] : [],
        logOverride: { "empty-import-meta": "error" },
        supported: { "dynamic-import": false },
        external: external.filter((name) => name !== library),
        minifyWhitespace: true,
        lineLimit: 120,
        metafile: true,
        plugins: [link(inlinedLibraries), bundledGrpc],
        logLevel: "warning",
      });
    }),
  );
  const metafiles = [...bundles, ...results.map(({ metafile }) => metafile)];
  const inputs = Object.fromEntries(metafiles.flatMap((metafile) => Object.entries(metafile.inputs)));
  const packages = bundledPackages(root, { inputs, outputs: {} });
  const list = packages.map(({ name, version }) => ({ name, version }));
  writeFileSync(join(folder, applicationGrpc.file), applicationGrpc.text);
  writeFileSync(join(folder, "THIRD-PARTY-NOTICES.txt"), licenceNotices(packages));
  writeFileSync(join(folder, "inlined-dependencies.json"), `${JSON.stringify(list, null, 2)}\n`);
  writeBill(folder, packages);
}

/**
 * Third-party libraries of which the package uses its own copies, so that they load in Jest and work under fake timers. They are
 * dependencies too, because applications import them without declaring them.
 *
 * Each becomes one CommonJS file, `dist/library-NAME.cjs`, which all bundles share and load when they would have loaded the library.
 */

import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { build, type Metafile, type Plugin } from "esbuild";
import { bundledGrpc, bundledPackages, grpcPackage, licenceNotices } from "./bundled-grpc.ts";

export const inlinedLibraries: readonly string[] = [
  grpcPackage,
  "@opentelemetry/exporter-trace-otlp-grpc",
  "@opentelemetry/exporter-trace-otlp-http",
  "@opentelemetry/exporter-trace-otlp-proto",
  "@opentelemetry/resources",
  "@opentelemetry/sdk-trace",
  "cockatiel",
  "jose",
  "pprof-format",
  "re2js",
  "yaml",
];

/** Lists the name and version of each package whose code is included, for the bill of materials. */
export const inlinedListFile = "inlined-dependencies.json";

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
export function fileOf(library: string): string {
  return `./library-${library.replace("@", "").replace("/", "-")}.cjs`;
}

/** Redirects the imports of the libraries to their files. */
export const linkLibraries: Plugin = {
  name: "inlined-libraries",
  setup(setup) {
    setup.onResolve({ filter: new RegExp(`^(?:${inlinedLibraries.join("|")})$`) }, ({ path, importer }) => {
      if (importer === "<stdin>") return null;
      const isForApplication = path === grpcPackage && applicationGrpc.importer.test(importer);
      return { path: isForApplication ? applicationGrpc.file : fileOf(path), external: true };
    });
  },
};

/**
 * Writes the libraries, their licences and their list into `folder`. `external` names the packages that stay dependencies. The
 * licences and the list also cover the packages in `script`.
 */
export async function writeLibraries(
  root: string,
  folder: string,
  external: readonly string[],
  script: Metafile,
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
        external: [...external],
        minifyWhitespace: true,
        lineLimit: 120,
        metafile: true,
        plugins: [linkLibraries, bundledGrpc],
        logLevel: "warning",
      });
    }),
  );
  const metafiles = [script, ...results.map(({ metafile }) => metafile)];
  const inputs = Object.fromEntries(metafiles.flatMap((metafile) => Object.entries(metafile.inputs)));
  const packages = bundledPackages(root, { inputs, outputs: {} });
  const list = packages.map(({ name, version }) => ({ name, version }));
  writeFileSync(join(folder, applicationGrpc.file), applicationGrpc.text);
  writeFileSync(join(folder, "THIRD-PARTY-NOTICES.txt"), licenceNotices(packages));
  writeFileSync(join(folder, inlinedListFile), `${JSON.stringify(list, null, 2)}\n`);
}

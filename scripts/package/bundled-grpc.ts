/**
 * Includes `@grpc/grpc-js` in a bundle, so that `quorate-client` does not install protobufjs, which has an install script.
 */

import { readdirSync, readFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { join } from "node:path";
import type { Metafile, Plugin } from "esbuild";

export const grpcPackage = "@grpc/grpc-js";

/** The library and the one dependency that is bundled with it. */
export const grpcPackages: readonly string[] = [grpcPackage, "@js-sdsl/ordered-map"];

/** Declares `Metadata`, the only name of the library in the client's types. Relative to the repository root. */
export const grpcTypesFile = `node_modules/${grpcPackage}/build/src/metadata.d.ts`;

const protoLoader = "@grpc/proto-loader";
const namespace = "stand-in";

/**
 * Leaves out the `.proto` loader, which only channelz and ORCA load reports use; the client enables neither. Replaces each
 * `require` of a Node module, so that the bundle needs neither `require` nor `import.meta` and can be bundled again in any format.
 */
export const bundledGrpc: Plugin = {
  name: "bundled-grpc",
  setup(setup) {
    setup.onResolve({ filter: /^[^.]/ }, ({ path, kind }) =>
      kind === "require-call" && (path === protoLoader || isBuiltin(path)) ? { path, namespace } : null,
    );
    setup.onLoad({ filter: /@grpc[\\/]grpc-js[\\/].*\.js$/, namespace: "file" }, ({ path }) => ({
      contents: withSystemClock(readFileSync(path, "utf8")),
    }));
    setup.onLoad({ filter: /^/, namespace }, ({ path }) => ({
      contents:
        path === protoLoader
          ? `throw new Error("${protoLoader} is not part of this package");`
          : `module.exports = process.getBuiltinModule(${JSON.stringify(path)});`,
    }));
  },
};

/** Defers the library's callbacks through the system clock, so that fake timers do not stall calls. */
function withSystemClock(source: string): string {
  const changed = source
    .replaceAll(/^( *)process\.nextTick\(/gm, "$1afterTask(")
    .replaceAll(/^( *)setImmediate\(/gm, "$1systemClock.defer(");
  if (changed === source) return source;
  return `${changed}
var { systemClock } = require("@quorate/foundation/system-clock");
function afterTask(callback, ...args) { systemClock.afterTask(() => callback(...args)); }`;
}

/** A third-party package whose code is in a bundle. */
export type BundledPackage = {
  readonly name: string;
  readonly version: string;
  /** The text of its licence and notice files. */
  readonly notices: string;
};

/**
 * The third-party packages that a build read.
 * @throws Error for one without a licence file
 */
export function bundledPackages(root: string, { inputs }: Metafile): BundledPackage[] {
  const folders = Object.keys(inputs).flatMap(
    (file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? [],
  );
  return [...new Set(folders)].toSorted().map((folder) => {
    const read = (file: string): string => readFileSync(join(root, folder, file), "utf8").trim();
    const { name, version } = JSON.parse(read("package.json")) as BundledPackage;
    const files = readdirSync(join(root, folder)).filter((file) => /^(?:licen[cs]e|notice)/i.test(file));
    if (files.length === 0) throw new Error(`${name} has no licence file, so it cannot be bundled`);
    const copyrights = Object.keys(inputs)
      .filter((file) => file.startsWith(`${folder}/`))
      .flatMap((file) => /^ \* (Copyright .+)$/m.exec(read(file.slice(folder.length)))?.[1] ?? []);
    const header = [...new Set(copyrights)].toSorted().join("\n");
    return { name, version, notices: [header, ...files.map(read)].join("\n\n").trim() };
  });
}

/** The text of THIRD-PARTY-NOTICES.txt. */
export function licenceNotices(packages: readonly BundledPackage[]): string {
  const introduction =
    "The files in dist include the packages below, converted by a bundler. " +
    `${grpcPackage} is included without ${protoLoader}, and with its calls of process.nextTick and setImmediate redirected.`;
  const sections = packages.map(({ name, version, notices }) => `== ${name} ${version} ==\n\n${notices}`);
  return `${[introduction, ...sections].join("\n\n")}\n`;
}

/**
 * What the manifests of the workspace packages declare: their modules and their dependencies.
 */

import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join, posix, sep } from "node:path";

type Manifest = {
  readonly name: string;
  readonly exports?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
};

/**
 * The source file of each workspace module, relative to the root, by specifier (`@quorate/member/node`). Modules outside `src`
 * are omitted.
 */
export function readModules(root: string): ReadonlyMap<string, string> {
  return new Map(
    readManifests(root).flatMap(({ folder, manifest }) =>
      Object.entries(manifest.exports ?? {})
        .filter(([, path]) => path.startsWith("./src/") && existsSync(join(root, folder, path)))
        .map(([key, path]) => [`${manifest.name}${key.slice(1)}`, posix.join(folder, path)]),
    ),
  );
}

/** The OpenTelemetry SDK takes 18 MB when installed, so the published package has a copy instead of these dependencies. */
export const tracingLibraries: readonly string[] = [
  "@opentelemetry/exporter-trace-otlp-grpc",
  "@opentelemetry/exporter-trace-otlp-http",
  "@opentelemetry/exporter-trace-otlp-proto",
  "@opentelemetry/resources",
  "@opentelemetry/sdk-trace",
];

/** The published package has a copy of what it uses of these, and does not install them. */
const copiedLibraries: ReadonlySet<string> = new Set([
  // It takes 13 MB with its dependencies.
  "@grpc/grpc-js",
  // 6 kB of its 1 MB are used.
  "@noble/hashes",
  // The server imports its private files, which any release may move.
  "@prometheus-io/client",
  ...tracingLibraries,
]);

/** The third-party dependencies of all workspace packages that are installed with the published one, with their version ranges. */
export function readDependencies(
  root: string,
  kind: "dependencies" | "optionalDependencies",
): Readonly<Record<string, string>> {
  const all = readManifests(root).flatMap(({ manifest }) => Object.entries(manifest[kind] ?? {}));
  return Object.fromEntries(
    all
      .filter(([name]) => !name.startsWith("@quorate/") && !copiedLibraries.has(name))
      .toSorted(([one], [other]) => (one < other ? -1 : 1)),
  );
}

/** The names of the published package's optional peers: the libraries that it integrates with, AWS's credential provider and esbuild. */
export function readPeers(root: string): readonly string[] {
  const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    readonly peerDependencies: object;
  };
  return Object.keys(manifest.peerDependencies);
}

function readManifests(root: string): { readonly folder: string; readonly manifest: Manifest }[] {
  return globSync("{packages,verification}/*/package.json", { cwd: root })
    .sort()
    .map((file) => ({
      folder: dirname(file).replaceAll(sep, "/"),
      manifest: JSON.parse(readFileSync(join(root, file), "utf8")) as Manifest,
    }));
}

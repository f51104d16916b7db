/**
 * Names the files that the package loads in ways that a file tracer cannot follow. Next.js uses one to fill its standalone output.
 *
 * The code imports `#traced-files` in a branch that never runs. package.json resolves it to the list for Node and for tracers, and
 * to an empty file for bundlers, which cannot include worker threads or native modules.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const tracedFiles = "#traced-files";

/** A statement that makes a tracer read the list. */
export const tracedImport = `if (globalThis.quorateTracesFiles) import("${tracedFiles}");`;

/** Writes the list and its empty counterpart into `folder`. */
export function writeTracedFiles(root: string, folder: string): void {
  const { optionalDependencies } = JSON.parse(
    readFileSync(join(root, "node_modules/lmdb/package.json"), "utf8"),
  ) as {
    readonly optionalDependencies: object;
  };
  const binaries = Object.keys(optionalDependencies).flatMap((name) => [
    name,
    ...(name.includes("linux") ? [".glibc", ".musl"] : [""]).map((libc) => `${name}/node.napi${libc}.node`),
  ]);
  const files = [
    "./member-thread.js",
    "./password-worker.js",
    "./serve.cjs",
    ...[
      "@aws-sdk/credential-provider-node",
      "@peculiar/asn1-x509",
      "aws4fetch",
      "bcryptjs",
      "lmdb",
      "re2js",
      "ws",
      "yaml",
    ],
    ...binaries,
  ];
  const lines = files.map((file) => `try { require("${file}"); } catch {}\n`);
  writeFileSync(join(folder, "traced-files.cjs"), lines.join(""));
  writeFileSync(join(folder, "traced-files-none.cjs"), "");
}

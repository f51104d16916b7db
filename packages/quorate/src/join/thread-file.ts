/**
 * Finds the program of the member's thread. It loads a native module, so it runs from the installed package even if the
 * application is bundled.
 */

import { JoinError } from "./protocol/join-error.ts";

/** The package's build defines it. */
declare const packageVersion: string | undefined;

/** @throws JoinError `bad-configuration` if this version of the package is not installed */
export function findThreadFile(): string | URL {
  // In a checkout, tests may use the built thread, which starts several times faster.
  if (typeof packageVersion === "undefined")
    return process.env["TESTED_QUORATE_THREAD"] ?? new URL("./thread/member-thread.ts", import.meta.url);
  const path = process.getBuiltinModule("node:path");
  // In a bundle, `import.meta.url` can be missing, or name a file of the machine that built it.
  for (const from of [import.meta.url, path.resolve(process.argv[1] ?? "main.js"), path.resolve("main.js")]) {
    const file = threadFileNear(from, packageVersion);
    if (file !== null) return file;
  }
  throw new JoinError(
    "bad-configuration",
    `join() runs its member from the installed package, which cannot be bundled. Install quorate@${packageVersion} in a node_modules ` +
      'folder next to the bundle. In Next.js, set serverExternalPackages: ["quorate"]',
  );
}

function threadFileNear(from: string, version: string): string | null {
  // If these were imported, bundlers would rewrite the calls, and file tracers would guess at their paths.
  const { createRequire } = process.getBuiltinModule("node:module");
  const { existsSync, readFileSync } = process.getBuiltinModule("node:fs");
  const path = process.getBuiltinModule("node:path");
  try {
    const manifest = createRequire(from).resolve("quorate/package.json");
    const installed = JSON.parse(readFileSync(manifest, "utf8")) as { readonly version: string };
    const file = path.join(path.dirname(manifest), "dist/member-thread.js");
    return installed.version === version && existsSync(file) ? file : null;
  } catch {
    return null;
  }
}

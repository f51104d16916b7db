#!/usr/bin/env node
// Starts the command: the bundle in the published package, or the sources in a checkout. Before the version check, this
// file uses only features of every Node that has ES modules.

// An import would also load what these modules defer, which takes 8 ms.
const builtin = (name) => process.getBuiltinModule?.(name) ?? import(name);
const { existsSync } = await builtin("node:fs");
const { fileURLToPath } = await builtin("node:url");

if (
  process.permission?.has("fs.read", fileURLToPath(new URL("../../../package.json", import.meta.url))) ===
  false
) {
  process.stderr.write(
    "quorate: Node's permission model denies reading its files. Add --allow-fs-read for node_modules.\n",
  );
  process.exit(1);
}

await import("./require-node.js");

const source = new URL("../src/main.ts", import.meta.url);
const isCheckout = existsSync(source);
// The compile cache halves the start-up time. The command works without it.
const cache = isCheckout ? "../../daemon/src/compile-cache.ts" : "../../../dist/compile-cache.js";
(await import(cache).catch(() => null))?.enablePrivateCompileCache();
await import(isCheckout ? source.href : new URL("../../../dist/main.js", import.meta.url).href);

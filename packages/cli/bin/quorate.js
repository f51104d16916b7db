#!/usr/bin/env node
// Starts the command: the bundle in the published package, or the sources in a checkout, where an older Node is
// replaced by the one that npm installed. Before the version check, this file uses only features of every Node that has
// ES modules.

// An import would also load what these modules defer, which takes 8 ms.
const builtin = (name) => process.getBuiltinModule?.(name) ?? import(name);
const { existsSync } = await builtin("node:fs");
const module = await builtin("node:module");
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

const source = new URL("../src/main.ts", import.meta.url);
const isCheckout = existsSync(source);
// The same as `engines` in package.json.
const majorMin = 26;

if (Number.parseInt(process.versions.node, 10) >= majorMin) {
  // The compile cache halves the start-up time. The command works without it.
  const cache = isCheckout ? "../../daemon/src/compile-cache.ts" : "../../../dist/compile-cache.js";
  (await import(cache).catch(() => null))?.enablePrivateCompileCache();
  await import(isCheckout ? source.href : new URL("../../../dist/main.js", import.meta.url).href);
} else {
  let node = null;
  try {
    const binary = process.platform === "win32" ? "node/bin/node.exe" : "node/bin/node";
    if (isCheckout) node = module.createRequire(import.meta.url).resolve(binary);
  } catch {
    // Its install script may have been blocked.
  }
  if (node === null) {
    process.stderr.write(
      `quorate needs Node ${majorMin} or newer; this is v${process.versions.node}. Install it, or add the npm package "node" to your project.\n`,
    );
    process.exit(1);
  }
  const { replaceProcess } = await import("./replace-process.js");
  replaceProcess(node, [...process.execArgv, fileURLToPath(import.meta.url), ...process.argv.slice(2)]);
}

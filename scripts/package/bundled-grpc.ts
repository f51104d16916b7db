/**
 * Includes `@grpc/grpc-js` in a bundle, so that `quorate-client` does not install protobufjs, which has an install script.
 */

import { readFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import type { Plugin } from "esbuild";

export const grpcPackage = "@grpc/grpc-js";

/** The library and the one dependency that is bundled with it. */
export const grpcPackages: readonly string[] = [grpcPackage, "@js-sdsl/ordered-map"];

export const protoLoader = "@grpc/proto-loader";
const namespace = "stand-in";

/** Replaces each `require` of a Node module, so that a bundle needs neither `require` nor `import.meta` and can be bundled again in any format. */
export const requiredBuiltins: Plugin = {
  name: "required-builtins",
  setup(setup) {
    setup.onResolve({ filter: /^[^.]/ }, ({ path, kind }) =>
      kind === "require-call" && isBuiltin(path) ? { path, namespace: "builtin" } : null,
    );
    setup.onLoad({ filter: /^/, namespace: "builtin" }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule(${JSON.stringify(path)});`,
    }));
  },
};

/** Leaves out the `.proto` loader, which only channelz and ORCA load reports use; the client enables neither. */
export const bundledGrpc: Plugin = {
  name: "bundled-grpc",
  setup(setup) {
    void requiredBuiltins.setup(setup);
    setup.onResolve({ filter: new RegExp(`^${protoLoader}$`) }, ({ path }) => ({ path, namespace }));
    setup.onLoad({ filter: /@grpc[\\/]grpc-js[\\/].*\.js$/, namespace: "file" }, ({ path }) => ({
      contents: withSystemClock(path, readFileSync(path, "utf8")),
    }));
    setup.onLoad({ filter: /^/, namespace }, () => ({
      contents: `throw new Error("${protoLoader} is not part of this package");`,
    }));
  },
};

/**
 * Defers the library's callbacks through the system clock, so that fake timers do not stall calls.
 * @throws Error if the file uses one of the two functions in a form that is not replaced
 */
export function withSystemClock(path: string, source: string): string {
  const changed = source
    .replaceAll(/^( *)process\.nextTick\(/gm, "$1afterTask(")
    .replaceAll(/^( *)setImmediate\(/gm, "$1systemClock.defer(");
  const missed = /^(?! *(?:\/?\*|\/\/)).*\b(?:nextTick|setImmediate)\b.*/m.exec(changed)?.[0];
  if (missed !== undefined)
    throw new Error(`${path} would stall under fake timers; adapt the rewrite to: ${missed.trim()}`);
  if (changed === source) return source;
  return `${changed}
var { systemClock } = require("@quorate/foundation/system-clock");
function afterTask(callback, ...args) { systemClock.afterTask(() => callback(...args)); }`;
}

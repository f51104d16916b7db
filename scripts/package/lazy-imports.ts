/**
 * A bundler plugin that loads Node's modules, and some dependencies, on first use.
 *
 * An import statement loads its module at start-up, and for one of Node's modules also everything that the module itself defers.
 * A server uses few of them (HTTP/2, zlib, workers, the inspector) before it serves, and many never.
 */

import { createRequire } from "node:module";
import type { Plugin } from "esbuild";

const namespace = "lazy";

/**
 * Replaces each module by an object whose getters `require` it. esbuild compiles a named import of such an object to a property
 * access at each use.
 * @param dependencies packages with a CommonJS build that is needed only on first use, or that loads faster than their ES modules
 */
export function lazyImports(dependencies: readonly string[]): Plugin {
  const filter = new RegExp(`^(?:node:.*|${dependencies.join("|")})$`);
  return {
    name: "lazy-imports",
    setup(setup) {
      setup.onResolve({ filter }, ({ path, kind }) =>
        kind === "import-statement" ? { path, namespace } : null,
      );
      setup.onLoad({ filter: /^/, namespace }, ({ path }) => ({ contents: standIn(path) }));
    },
  };
}

function standIn(specifier: string): string {
  const names = Object.keys(createRequire(import.meta.url)(specifier) as object);
  // esbuild copies an object's own properties for each importer, but keeps its prototype.
  return `let loaded;
const getters = {};
module.exports = Object.create(getters);
for (const name of ${JSON.stringify(names)})
  Object.defineProperty(getters, name, {
    enumerable: true,
    get: () => (loaded ??= require(${JSON.stringify(specifier)}))[name],
  });`;
}

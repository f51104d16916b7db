/**
 * Saves compiled code for the next start.
 */

import module from "node:module";

/** Defined by the loader of the package's server script (`scripts/package/script-loader.ts`), if that has no valid cache. */
declare const saveScriptCache: (() => void) | undefined;

/** Whether the server was compiled from its source although a cache is enabled. */
export const isCodeCacheMissing: boolean = typeof saveScriptCache === "function";

/**
 * Writes the code that this thread has compiled to the compile cache, if that is enabled and lacks it. Node writes its cache only
 * on exit, so a member that is only ever killed would compile everything at every start. Ignores errors.
 */
export function saveCodeCache(): void {
  // Other runtimes may lack it.
  module.flushCompileCache?.();
  if (typeof saveScriptCache === "function") saveScriptCache();
}

/**
 * Resolves imports between the workspace's sources without the file system. Node looks up the real path and the package of every
 * import, which is a third of the time that a test process needs to load the server.
 */

import { type ResolveFnOutput, registerHooks } from "node:module";

/** Applies to this thread's later imports in TypeScript files below `rootUrl`, the URL of a real path that ends with a slash. */
export function resolveSourcesDirectly(rootUrl: string): void {
  const packages = new Map<string, ResolveFnOutput>();
  registerHooks({
    resolve(specifier, context, next) {
      const { parentURL = "" } = context;
      if (!parentURL.startsWith(rootUrl) || !parentURL.endsWith(".ts")) return next(specifier, context);
      if (specifier.startsWith(".") && specifier.endsWith(".ts"))
        return { url: new URL(specifier, parentURL).href, format: "module-typescript", shortCircuit: true };
      if (!specifier.startsWith("@quorate/")) return next(specifier, context);
      return packages.getOrInsertComputed(specifier, () => ({
        ...next(specifier, context),
        shortCircuit: true,
      }));
    },
  });
}

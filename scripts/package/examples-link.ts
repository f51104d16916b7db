/**
 * Lets the examples import `quorate` inside a checkout, without a build: their `node_modules` gets a package of that name, whose
 * subpaths forward to the workspace's sources. The packaging tests compile them against the real package.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readApiList } from "./api-list.ts";

/** Writes `examples/node_modules/quorate` below `root`. */
export function linkExamples(root: string): void {
  const folder = join(root, "examples/node_modules/quorate");
  mkdirSync(folder, { recursive: true });
  const exports: Record<string, string> = {};
  for (const { specifier, output, names } of readApiList(root)) {
    const modules = new Set(names.map(({ module }) => module));
    // Two modules may export one name. The list says which of them is published, and a named export takes precedence.
    const text = [
      ...Array.from(modules, (module) => `export * from "${module}";\n`),
      ...names.flatMap(({ name, module, kind }) =>
        kind === "type" ? [] : `export { ${name} } from "${module}";\n`,
      ),
    ].join("");
    for (const ending of ["js", "d.ts"]) writeFileSync(join(folder, `${output}.${ending}`), text);
    exports[specifier.replace("quorate", ".")] = `./${output}.js`;
  }
  writeFileSync(join(folder, "package.json"), JSON.stringify({ name: "quorate", type: "module", exports }));
}

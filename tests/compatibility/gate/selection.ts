/**
 * Finds the public-API tests of a release, by the rule in README.md. The sources are formatted, so a top-level statement begins
 * wherever a line begins with a letter.
 */

import { existsSync, globSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative } from "node:path";
import { createExportFinder } from "../../../scripts/package/source-exports.ts";
import { readModules } from "../../../scripts/package/workspace.ts";
import type { Redirect } from "./redirect.ts";

/** Unpublished values with which fixtures prepare settings, certificates, clocks and old data. They remain the release's own. */
const setUpNames = new Set([
  ...["memberEnvironment", "memberNodeFlags", "untilCurrent", "toError"],
  ...["hasData", "prepareDirectories", "readConfigText", "readGiven", "readSettings", "startFailure"],
  ...["makeCertificate", "makeKeys", "makeRevocationList", "systemClock", "writeEarlierFormat"],
]);
/** Tests of a checkout rather than of a package: they read its Git history, or bundle its source folders. */
const checkoutPattern = /^tests\/compatibility\/|\/browser\.test\.ts$/;
const productPattern = /^packages\/(?!testkit\/)[^/]+\/src\//;
const importPattern = /^(?:import|export) (?:\{([^}]*)\}|\* as (\w+)) from "((?:\.|@quorate\/)[^"]*)"/;
const declaredPattern = /^(?:export )?(?:async )?(?:function\*?|const|let|class|type|interface) (\w+)/;

/** A top-level name of a file, or `*` for all of them. */
type Use = { readonly file: string; readonly name: string };

/** The imported values of a file, and its other statements by the name that they declare. */
function parse(checkout: string, file: string) {
  const path = join(checkout, file);
  const imports = new Map<string, Use>();
  const statements = new Map<string, string>();
  const source = readFileSync(path, "utf8").replaceAll(/^ *(?:\/\/|\/?\*).*\n/gm, "");
  for (const statement of source.split(/^(?=[a-z])/m)) {
    const [, list, namespace, specifier] = importPattern.exec(statement) ?? [];
    if (specifier === undefined) {
      const name = declaredPattern.exec(statement)?.[1] ?? "";
      if (!/^(?:import|(?:export )?type) /.test(statement))
        statements.set(name, (statements.get(name) ?? "") + statement);
      continue;
    }
    // The pattern also matches the text of a program that a test writes elsewhere.
    if (specifier.startsWith(".") && !existsSync(join(path, "..", specifier))) continue;
    const target = relative(checkout, createRequire(path).resolve(specifier));
    for (const [, type, name = "", alias = name] of (list ?? `* as ${namespace}`).matchAll(
      /(type )?([\w*]+)(?: as (\w+))?/g,
    ))
      if (type === undefined) imports.set(alias, { file: target, name });
  }
  return { imports, statements };
}

/** The release's public-API test files, each with the test code that it uses. Call it before the checkout is redirected. */
export function selectTests(checkout: string, redirects: readonly Redirect[]): Map<string, string[]> {
  const find = createExportFinder(checkout, readModules(checkout));
  const keyOf = ({ file, name }: Use): string => `${file} ${name}`;
  const published = new Set(redirects.map(({ declaration }) => keyOf(declaration)));
  const parsed = new Map<string, ReturnType<typeof parse>>();

  /** Null unless it is a public-API test. */
  function filesOf(test: string): string[] | null {
    const uses = new Map([["", { file: test, name: "*" }]]);
    const add = (use: Use): unknown => uses.set(keyOf(use), use);
    let usesPackage = false;
    for (const use of uses.values()) {
      const { file, name } = use;
      if (file.includes("/src/") && /^\w+$/.test(name) && published.has(keyOf(find(file, name) ?? use))) {
        usesPackage = true;
      } else if (productPattern.test(file)) {
        if (!setUpNames.has(name)) return null;
      } else {
        const { imports, statements } = parsed.get(file) ?? parse(checkout, file);
        parsed.set(file, { imports, statements });
        const text =
          name === "*"
            ? [...statements.values()].join("")
            : `${name} ${statements.get(name) ?? ""} ${statements.get("") ?? ""}`;
        // These start the command, an example or a program that imports the library.
        usesPackage ||= /TESTED_QUORATE|examples\/|src\/index\.ts/.test(text);
        for (const word of new Set(text.match(/\w+/g)))
          if (imports.has(word) || statements.has(word)) add(imports.get(word) ?? { file, name: word });
      }
    }
    const files = new Set([...uses.values()].map(({ file }) => file));
    return usesPackage ? [...files].filter((file) => !productPattern.test(file)) : null;
  }

  const glob = (pattern: string): string[] => globSync(pattern, { cwd: checkout }).toSorted();
  const selected = new Map(glob("{scripts,tests}/*/package.test.ts").map((test) => [test, [test]]));
  for (const test of glob("{packages,tests}/**/*.test.ts").filter((path) => !checkoutPattern.test(path))) {
    const files = filesOf(test);
    if (files !== null) selected.set(test, files);
  }
  return selected;
}

/** A call of `test`, or a loop whose whole body is one, with the lines that are indented further or that close it. */
const testPattern = /^( *)(?:for \(.*(?:\[(?:\n\1 .*)+\n\1\].*)?\)\n\1 {2})?test\(.*(?:\n+\1[ })].*)*/gm;
const namedImportPattern = /^import \{([^}]*)\} from (.*)/gm;
const commentLinePattern = /^ *(?:\/\/.*|\/\*\*[^*\n]*\*\/)\n/gm;

/** Splits a source into its imports, its tests and the rest. A test's key includes its position in the rest, and so its suite. */
function splitTests(source: string) {
  const body = source.replaceAll(namedImportPattern, "").replaceAll(commentLinePattern, "");
  const restOf = (text: string): string => text.replaceAll(testPattern, "").replaceAll(/^\n/gm, "");
  const tests = Array.from(body.matchAll(testPattern), ({ 0: text, index }) => ({
    key: `${restOf(body.slice(0, index)).length} ${text}`,
    title: /^ *test\("([^"\\]+)"/.exec(text)?.[1],
  }));
  const imports = [...source.matchAll(namedImportPattern)].flatMap(([, names = "", path]) =>
    (names.match(/[^\s,][^,\n]*/g) ?? []).map((name) => `${name.trim()} from ${path}`),
  );
  return { imports, tests, rest: restOf(body) };
}

/** The tests of a released file that today's lacks, or has changed or moved. Null if anything else differs, except comments, added tests and added imports. */
export function changedTitles(released: string, current: string): string[] | null {
  const [before, after] = [splitTests(released), splitTests(current)];
  const kept = new Set(after.tests.map(({ key }) => key));
  const titles = before.tests.filter(({ key }) => !kept.has(key)).map(({ title }) => title);
  const isRestSame = before.rest === after.rest && before.imports.every((one) => after.imports.includes(one));
  return isRestSame && titles.every((title) => title !== undefined) ? titles : null;
}

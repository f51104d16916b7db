/**
 * The API list: this repository's list is consistent, and each kind of disagreement is reported.
 */

import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { test } from "node:test";
import { type Api, readApi } from "../package/api.ts";
import { renderReference } from "../package/reference.ts";

const rows = "Term\ttype\nelect\tvalue\n";
const workspace: Readonly<Record<string, string>> = {
  "package.json": JSON.stringify({
    exports: {
      "./raft": {
        types: "./dist/types/raft.d.ts",
        "module-sync": "./dist/raft.js",
        module: "./dist/raft.js",
        require: "./dist/raft.cjs",
        default: "./dist/raft.js",
      },
      "./package.json": "./package.json",
    },
  }),
  "api/raft.tsv": rows,
  "packages/raft/package.json": `{ "name": "@quorate/raft", "exports": { ".": "./src/index.ts" } }`,
  "packages/raft/src/index.ts": `export { elect, shared, type Term } from "./term.ts";\n`,
  "packages/raft/src/term.ts": [
    "export type Term = number;",
    "/**\n * Starts an election (see e.g. §5.2). Returns at once.\n * @throws Error\n */",
    "export function elect(): void {}",
    "export const shared = 1;",
  ].join("\n"),
  "packages/log/package.json": `{ "name": "@quorate/log", "exports": { ".": "./src/index.ts" } }`,
  "packages/log/src/index.ts": "export class Log {}\n",
};

function apiWith(changes: Readonly<Record<string, string>>): Api {
  const root = mkdtempSync(join(tmpdir(), "quorate-api-"));
  try {
    for (const [file, text] of Object.entries({ ...workspace, ...changes })) {
      mkdirSync(dirname(join(root, file)), { recursive: true });
      writeFileSync(join(root, file), text);
    }
    return readApi(root);
  } finally {
    rmSync(root, { recursive: true });
  }
}

test("the API list agrees with the sources and package.json", () => {
  assert.deepEqual(readApi(resolve(import.meta.dirname, "../..")).problems, []);
});

test("unlisted exports and packages are not published", () => {
  const { subpaths, problems } = apiWith({});
  assert.deepEqual(problems, []);
  assert.deepEqual(
    subpaths.map(({ specifier, names }) => [specifier, ...names.map(({ name }) => name)]),
    [["quorate/raft", "Term", "elect"]],
  );
});

test("a row can name another module as the source of a name", () => {
  const { subpaths, problems } = apiWith({ "api/raft.tsv": `Log\tvalue\t@quorate/log\n${rows}` });
  assert.deepEqual(problems, []);
  assert.equal(subpaths[0]?.names[0]?.source, "packages/log/src/index.ts");
});

for (const [what, list, expected] of [
  ["a name that is not exported", `${rows}gone\tvalue\n`, /gone is not exported by @quorate\/raft/],
  ["a wrong kind", rows.replace("Term\ttype", "Term\tvalue"), /Term is listed as a value/],
  ["a duplicate row", `${rows}elect\tvalue\n`, /elect is listed twice/],
] as const) {
  test(`the API check reports ${what}`, () => {
    const { problems } = apiWith({ "api/raft.tsv": list });
    assert.equal(problems.length, 1);
    assert.match(problems.join(), expected);
  });
}

test("the API check reports differences between the subpaths and package.json", () => {
  const { problems } = apiWith({ "package.json": `{ "exports": { "./log": "./dist/log.js" } }` });
  assert.match(problems.join("\n"), /set exports\["\.\/raft"\] to .*exports\["\.\/log"\] has no list/s);
});

test("a malformed row of the API list is reported with its line number", () => {
  assert.throws(() => apiWith({ "api/raft.tsv": `${rows}elect public\n` }), /api\/raft\.tsv:3: expected/);
});

test("the reference has the first sentence of each listed name", () => {
  const text = renderReference(apiWith({}).subpaths);
  assert.match(text, /^\| `elect` \| Starts an election \(see e\.g\. §5\.2\)\. \|$/m);
  assert.doesNotMatch(text, /shared/);
});

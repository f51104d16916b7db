/**
 * Every rule fires on a tree that breaks it, and none on the real one.
 */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { describe, test } from "node:test";
import { formatFinding } from "../tidy/finding.ts";
import { exceptionsFile } from "../tidy/folder-cycle-rule.ts";
import { checkTree } from "../tidy/rules.ts";
import { readTree } from "../tidy/tree.ts";
import { type Changes, findIn, withTree } from "./tree-fixture.ts";

/** A file of the core that the index reaches. */
const core = "packages/raft/src/term.ts";
const store = { manifest: "packages/store/package.json", readme: "packages/store/README.md" };

function coreSays(text: string): Changes {
  return { [core]: `export const term = 1;\n${text}\n` };
}

const isChecked =
  process.env["QUORATE_LONG_TESTS"] === undefined && "npm run check looks at it: npm run test:drills";

test("the real tree breaks no rule", { skip: isChecked }, () => {
  const root = resolve(import.meta.dirname, "../..");
  assert.equal(checkTree(readTree(root)).map(formatFinding).join("\n"), "");
});

test("a good tree breaks no rule", () => {
  assert.deepEqual(findIn({}), []);
});

test("the tree of a worktree, whose .git is a file, breaks no rule either", () => {
  assert.deepEqual(findIn({ ".git": `gitdir: ${["", "home", "me", "w"].join("/")}\n` }), []);
});

test("a finding is one line with location, problem and remedy", () => {
  const texts = withTree(coreSays(`import "node:fs";`), (tree) => checkTree(tree).map(formatFinding));
  assert.equal(texts.length, 2);
  for (const text of texts) assert.match(text, /^packages\/raft\/src\/term\.ts:2 [a-z-]+ .+ Remedy: .+\.$/);
});

describe("import cycles", () => {
  const one = "packages/raft/src/one.ts";
  const two = "packages/raft/src/two.ts";
  const three = "packages/raft/src/three.ts";

  test("reports each import cycle once with its path, including type imports", () => {
    const changes = {
      [core]: 'import "./one.ts";\nexport const term = 1;\n',
      [one]: 'export type { Three } from "./three.ts";\nexport const one = 1;\n',
      [two]: 'import { one } from "./one.ts";\nexport const two = one;\n',
      [three]: 'import { two } from "./two.ts";\nexport type Three = typeof two;\n',
    };
    assert.deepEqual(findIn(changes), [`${one}:1 circle`]);
    const texts = withTree(changes, (tree) => checkTree(tree).map(formatFinding));
    assert.match(texts.join(""), /one\.ts → three\.ts → two\.ts → one\.ts\./);
  });

  test("lets a worker import from the file that starts it", () => {
    const changes = {
      [core]: 'export type Task = 1;\nexport const worker = new URL("./one.ts", import.meta.url);\n',
      [one]: 'import type { Task } from "./term.ts";\nexport const one: Task = 1;\n',
    };
    assert.deepEqual(findIn(changes), []);
  });
});

describe("folder-cycle", () => {
  const src = "packages/raft/src";
  /** Three folders in a cycle, although no files are: a → b → c → a. */
  const cycle = {
    [core]: 'import "./a/top.ts";\nexport const term = 1;\n',
    [`${src}/a/top.ts`]: 'import "../b/deep/middle.ts";\n',
    [`${src}/b/deep/middle.ts`]: 'import "../../c/low.ts";\nimport "../../d/leaf.ts";\n',
    [`${src}/c/low.ts`]: 'import type { Base } from "../a/base.ts";\nexport type Low = Base;\n',
    [`${src}/a/base.ts`]: "export type Base = 1;\n",
    [`${src}/d/leaf.ts`]: "export const leaf = 1;\n",
  };

  test("reports unlisted imports on a cycle, including types and subfolders, and stale exceptions", () => {
    const exceptions = `# A comment.\n${src}: a -> b\n${src}: b -> d\n`;
    assert.deepEqual(findIn({ ...cycle, [exceptionsFile]: exceptions }), [
      `${src}/b/deep/middle.ts:1 folder-cycle`,
      `${src}/c/low.ts:1 folder-cycle`,
      `${exceptionsFile}:3 folder-cycle`,
    ]);
  });

  test("compares nested folders, but not a folder with the files beside it", () => {
    const changes = {
      [core]: 'import "./a/x/top.ts";\nexport const term = 1;\n',
      [`${src}/a/x/top.ts`]: 'import "../y/low.ts";\n',
      [`${src}/a/y/low.ts`]: 'import "../x/base.ts";\n',
      [`${src}/a/x/base.ts`]: 'import "../../ids.ts";\n',
      [`${src}/ids.ts`]: "export const id = 1;\n",
    };
    assert.deepEqual(findIn(changes), [
      `${src}/a/x/top.ts:1 folder-cycle`,
      `${src}/a/y/low.ts:1 folder-cycle`,
    ]);
  });
});

describe("layering", () => {
  /** `storage` imports `raft`, so each import in the other direction also closes a cycle. */
  const [raftCycle, storageCycle] = ["raft", "storage"].map(
    (name) => `packages/${name}/package.json:1 package-cycle`,
  );
  const forbidden = [
    `import { last } from "@quorate/storage";`,
    `import type { last } from "@quorate/storage";`,
    `export { last } from "@quorate/storage";`,
    `export type Last = import("@quorate/storage").last;`,
    `export const later = () => import("@quorate/storage");`,
  ];
  for (const text of forbidden) {
    test(`forbids in the core: ${text}`, () => {
      assert.deepEqual(findIn(coreSays(text)), [raftCycle, `${core}:2 layering`, storageCycle]);
    });
  }

  test("applies to tests too", () => {
    const file = "packages/raft/test/term.test.ts";
    assert.deepEqual(findIn({ [file]: `import "@quorate/storage";` }), [`${file}:1 layering`]);
  });

  test("lets a package's tests import it by name", () => {
    assert.deepEqual(findIn({ "packages/raft/test/term.test.ts": `import "@quorate/raft";` }), []);
  });

  test("ignores what only looks like an import", () => {
    const text = "// import '@quorate/storage'\nexport const text = `import \"@quorate/storage\"`;";
    assert.deepEqual(findIn(coreSays(text)), []);
  });

  test("forbids a dependency in the manifest", () => {
    const manifest = `{
  "name": "@quorate/raft",
  "exports": { ".": "./src/index.ts" },
  "dependencies": {
    "@quorate/storage": "0.1.0",
    "left-pad": "1.0.0"
  }
}`;
    const file = "packages/raft/package.json";
    assert.deepEqual(findIn({ [file]: manifest }), [
      raftCycle,
      `${file}:5 layering`,
      `${file}:6 layering`,
      storageCycle,
    ]);
  });

  test("names the packages of a cycle that a lazy import of a subpath closes", () => {
    const changes = coreSays('export const load = () => import("@quorate/storage/node");');
    const texts = withTree(changes, (tree) => checkTree(tree).map(formatFinding));
    assert.match(texts.join(""), /in a cycle: raft → storage → raft\./);
  });

  test("rejects a package that is not in the layer table", () => {
    const found = findIn({ "packages/cellar/package.json": "{}", "packages/cellar/README.md": "# Cellar\n" });
    assert.deepEqual(found, ["packages/cellar/package.json:1 layering"]);
  });

  test("keeps the member and other packages out of the plug-in for a lost majority", () => {
    const found = findIn({
      "packages/member/src/lost-majority/plug-in.ts": `import "./poll.ts";`,
      "packages/member/src/lost-majority/poll.ts": "",
      "packages/member/src/start.ts": `import "./lost-majority/poll.ts";`,
      "packages/daemon/src/server.ts": `import "@quorate/member/lost-majority";`,
    });
    assert.deepEqual(
      found.filter((one) => one.endsWith(" layering")),
      ["packages/daemon/src/server.ts:1 layering", "packages/member/src/start.ts:1 layering"],
    );
  });

  test("forbids imports of packages in scripts", () => {
    const found = findIn({ "scripts/count.test.ts": `import "@quorate/raft";` });
    assert.deepEqual(found, ["scripts/count.test.ts:1 layering"]);
  });
});

describe("the import rule reports an import", () => {
  const cases: readonly [name: string, text: string, rules: readonly string[]][] = [
    ["into another package's folder", `import "../../storage/src/index.ts";`, ["relative-import"]],
    ["from src into a test", `import "../test/term.test.ts";`, ["circle", "relative-import"]],
    ["of a package that no manifest names", `import "left-pad";`, ["undeclared"]],
    ["of a Node module in the core", `import "node:path";`, ["node-import"]],
    ["of a Node module without its prefix", `import "path";`, ["node-import"]],
  ];
  for (const [name, text, rules] of cases) {
    test(name, () =>
      assert.deepEqual(
        findIn(coreSays(text)),
        rules.map((rule) => `${core}:2 ${rule}`),
      ),
    );
  }

  test("of a sibling that the manifest does not declare", () => {
    const manifest = `{ "name": "@quorate/storage", "exports": { ".": "./src/index.ts" } }`;
    const found = findIn({ "packages/storage/package.json": manifest });
    assert.deepEqual(found, ["packages/storage/src/index.ts:2 undeclared"]);
  });
});

describe("the rule against direct I/O, clocks and randomness", () => {
  const past = [
    "export const now = Date.now();",
    `export const now = Date["now"]();`,
    "export const now = new Date();",
    "export const today = Date();",
    "export const date = Date;",
    "export const draw = Math.random;",
    "export const draw = crypto.randomUUID();",
    "export const wait = () => setTimeout(wait, 1);",
    "export const wait = () => globalThis.setTimeout(wait, 1);",
    "export const wait = () => setImmediate(wait);",
  ];
  for (const text of past) {
    test(`rejects: ${text}`, () => assert.deepEqual(findIn(coreSays(text)), [`${core}:2 seam`]));
  }

  for (const module of ["fs", "fs/promises", "net", "crypto", "timers/promises"]) {
    test(`rejects node:${module} in the store`, () => {
      const found = findIn({
        [store.manifest]: `{ "name": "@quorate/store", "exports": { ".": "./src/index.ts" } }`,
        [store.readme]: "# Store\n",
        "packages/store/src/index.ts": `import "node:${module}";\nexport const one = 1;\n`,
      });
      assert.deepEqual(found, ["packages/store/src/index.ts:1 seam"]);
    });
  }

  const within = [
    "export type Timers = { setTimeout(): void };\nexport const arm = (timers: Timers) => timers.setTimeout();",
    "export const floor = Math.floor(1.5);",
    "export const text = 'Date.now()'; // Math.random()",
    "export type Stamp = Date;",
    "export const of = (timestampMs: number) => new Date(timestampMs).toISOString();",
  ];
  for (const text of within) {
    test(`accepts: ${text.split("\n").at(-1)}`, () => assert.deepEqual(findIn(coreSays(text)), []));
  }

  test("exempts tests and the packages that implement those interfaces", () => {
    const text = "export const now = Date.now();\n";
    const found = findIn({
      "packages/raft/test/term.test.ts": text,
      "packages/storage/src/index.ts": text,
    });
    assert.deepEqual(found, []);
  });
});

describe("dead files", () => {
  test("are reported, even if they import each other", () => {
    const found = findIn({
      "packages/raft/src/alone.ts": "export const one = 1;\n",
      "packages/raft/src/ring-one.ts": `import "./ring-two.ts";\n`,
      "packages/raft/src/ring-two.ts": `import "./ring-one.ts";\n`,
      "packages/raft/test/stray.ts": "export const one = 1;\n",
    });
    const files = ["src/alone.ts", "src/ring-one.ts", "src/ring-two.ts", "test/stray.ts"];
    assert.deepEqual(
      found.filter((one) => one.endsWith("dead-file")),
      files.map((file) => `packages/raft/${file}:1 dead-file`),
    );
  });

  test("exclude files that a script, an export, a test or a worker URL refers to", () => {
    const found = findIn({
      "package.json": `{ "name": "w", "scripts": { "count": "node scripts/count.ts" } }`,
      "scripts/count.ts": "export const one = 1;\n",
      "bench/raft/main.ts": `new Worker(new URL("./worker.ts", import.meta.url));\n`,
      "bench/raft/worker.ts": "export const one = 1;\n",
      "packages/raft/test/term.test.ts": `import "./oracle.ts";\n`,
      "packages/raft/test/oracle.ts": "export const one = 1;\n",
    });
    assert.deepEqual(found, []);
  });
});

describe("style", () => {
  const cases: readonly [text: string, rule: string][] = [
    ["export const one = (value: any) => value;", "any"],
    ["export const one = 1 as any;", "any"],
    ["export enum Colour { red }", "enum"],
    ["export namespace Inner { export const one = 1; }", "namespace"],
    ["export class Box { constructor(readonly one: number) {} }", "parameter-property"],
    ["export class Box extends Map<string, string> {}", "inheritance"],
    ["// TODO: later", "comment"],
    ["/* FIXME */", "comment"],
    ["// @ts-ignore", "comment"],
    ["/** See the top of this file. Its calls throw. */", "comment"],
    ["/** The term; see the header. */", "comment"],
    ["// See above", "comment"],
    ["// oxlint-disable-next-line no-eval", "comment"],
  ];
  for (const [text, rule] of cases) {
    test(`rejects: ${text}`, () => assert.deepEqual(findIn(coreSays(text)), [`${core}:2 ${rule}`]));
  }

  test("accepts Error subclasses, banned words in strings, and justified lint exceptions", () => {
    const text = [
      "export class TermError extends Error {}",
      'export const word = "TODO any enum";',
      "// oxlint-disable-next-line no-eval -- the console evaluates what the operator types",
      "export const many = 1; // in any case",
      "// A reader may see the header before the body.",
    ].join("\n");
    assert.deepEqual(findIn(coreSays(text)), []);
  });

  test("rejects file names that are generic or not kebab-case", () => {
    const text = "export const one = 1;\n";
    const found = findIn({
      "packages/raft/test/utils/one.test.ts": text,
      "packages/raft/test/helpers.test.ts": text,
      "packages/raft/test/TermTest.test.ts": text,
    });
    assert.deepEqual(found.toSorted(), [
      "packages/raft/test/TermTest.test.ts:1 name",
      "packages/raft/test/helpers.test.ts:1 name",
      "packages/raft/test/utils/one.test.ts:1 name",
    ]);
  });

  test("rejects barrel files other than index.ts, and export *", () => {
    const found = findIn({
      "packages/raft/src/index.ts": `export { term } from "./door.ts";\nexport * from "./term.ts";\n`,
      "packages/raft/src/door.ts": `export { term } from "./term.ts";\n`,
    });
    assert.deepEqual(found, [
      "packages/raft/src/door.ts:1 barrel",
      "packages/raft/src/index.ts:2 export-star",
    ]);
  });

  test("requires a README in every package", () => {
    const found = findIn({ "packages/raft/README.md": null, "README.md": "# Quorate\n" });
    assert.deepEqual(found, ["packages/raft/package.json:1 readme"]);
  });
});

describe("tests that do not run", () => {
  const file = "packages/raft/test/term.test.ts";
  const marks = [
    `test.only("one", () => {});`,
    `describe.skip("one", () => {});`,
    `test.todo("one");`,
    `test("one", { skip: true }, () => {});`,
    `test("one", { only: true }, () => {});`,
    `test("one", (t) => t.skip());`,
  ];
  for (const mark of marks) {
    test(`are reported: ${mark}`, () => {
      const found = findIn({ [file]: `import { describe, test } from "node:test";\n${mark}\n` });
      assert.deepEqual(found, [`${file}:2 test-mark`]);
    });
  }

  test("are accepted if they give a reason", () => {
    const text = `test("one", { skip: "no disk" }, () => {});\ntest("two", (t) => t.skip("no browser"));\n`;
    assert.deepEqual(findIn({ [file]: `import { test } from "node:test";\n${text}` }), []);
  });
});

describe("file content", () => {
  const here = (...parts: string[]): string => ["", ...parts].join("/");
  const cases: readonly [name: string, text: string][] = [
    ["a home folder", here("home", "somebody", "quorate")],
    ["a machine-specific path", `cd ${here("work", "main")}`],
    ["a path of another OS", "C:\\Users\\somebody"],
    ["a registry", ["https://registry", "npmjs", "org/raft"].join(".")],
  ];
  for (const [name, text] of cases) {
    test(`must not contain ${name}`, () => {
      assert.deepEqual(findIn({ "docs/notes.md": `# Notes\n\n${text}\n` }), ["docs/notes.md:3 content"]);
    });
  }

  test("may contain relative paths and web links", () => {
    const folder = "work";
    const text = `../shared/${folder}/one, https://example.org/home/two and packages/${folder}/three\n`;
    assert.deepEqual(findIn({ "docs/notes.md": text }), []);
  });

  test("must not have broken links", () => {
    const text =
      "[a](../packages/raft/README.md#the-core) [c](../packages/raft/) [d](https://example.org)\n[e](gone.md)\n";
    assert.deepEqual(findIn({ "docs/notes.md": text }), ["docs/notes.md:2 link"]);
  });

  test("must not link to a missing heading", () => {
    const headings = "# A `b()`, c\n## D\n## D\n```\n# code\n```\n";
    const text = `${headings}[a](#a-b-c) [b](notes.md#d-1)\n[c](#code)\n[d](../packages/raft/README.md#gone)\n`;
    assert.deepEqual(findIn({ "docs/notes.md": text }), ["docs/notes.md:8 link", "docs/notes.md:9 link"]);
  });

  test("must include a lockfile that npm ci accepts", () => {
    const lock = { packages: { "node_modules/a": { optionalDependencies: { "a-linux-x64": "1.0.0" } } } };
    assert.deepEqual(findIn({ "package-lock.json": JSON.stringify(lock) }), ["package-lock.json:1 lockfile"]);
  });
});

describe("regexp", () => {
  test("reports patterns with super-linear matching time", () => {
    for (const pattern of [/^[^]*?Bearer,\s*([^]*?)\s*$/, /\s+$/, /^(?:a+)+$/])
      assert.deepEqual(findIn(coreSays(`${String(pattern)}.test("");`)), [`${core}:2 regexp`]);
  });

  test("accepts their linear forms", () => {
    assert.deepEqual(findIn(coreSays(String.raw`/(?<!\s)\s+$/.test("");`)), []);
  });
});

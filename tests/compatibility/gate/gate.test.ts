/** The gate selects tests by their imports, runs them against the given package, and accepts only the listed failures. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { onlyInDrills } from "../../support/drill.ts";
import { checkOut, previousRelease, release } from "../../support/previous-release.ts";
import { readRedirects } from "./redirect.ts";
import type { Result } from "./run-file.ts";
import { changedTitles, selectTests } from "./selection.ts";
import { type Exception, judge } from "./verdict.ts";

test("a release that is not in the history is reported with the remedy", (context) => {
  assert.throws(() => checkOut("0000000", scratch(context)), /release 0000000 .*git fetch --unshallow/s);
});

test("a file is selected only if it and the fixtures that it calls use published values", async (context) => {
  const checkout = previousRelease(context);
  const files = {
    "fixture.ts": [
      'import { connect } from "@quorate/client";',
      'import { RpcServer } from "@quorate/rpc";',
      "export const open = () => connect();",
      "export const listen = () => RpcServer.start();",
    ],
    "public.test.ts": ['import { open } from "./fixture.ts";', "open();"],
    "internal.test.ts": ['import { listen, open } from "./fixture.ts";', "open(listen());"],
    "unrelated.test.ts": ["console.log();"],
  };
  mkdirSync(join(checkout, "tests/new"));
  for (const [name, lines] of Object.entries(files))
    writeFileSync(join(checkout, "tests/new", name), lines.join("\n"));
  const selected = selectTests(checkout, await readRedirects(checkout));
  assert.deepEqual(
    [...selected].filter(([file]) => file.startsWith("tests/new/")),
    [["tests/new/public.test.ts", ["tests/new/public.test.ts", "tests/new/fixture.ts"]]],
  );
  for (const file of ["client/lock", "quorate/join", "cli/command-kv", "packaging/package"])
    assert.ok(selected.has(`tests/${file}.test.ts`), file);
});

test("a release's test fails the gate when the package returns a wrong result", {
  skip: onlyInDrills("the gate's expected failures show that it tests the package"),
}, (context) => {
  const cwd = scratch(context);
  mkdirSync(join(cwd, "package"));
  writeFileSync(
    join(cwd, "package/package.json"),
    JSON.stringify({ type: "module", exports: { "./*": "./index.js" } }),
  );
  const reexports = ["bytes", "foundation"].map(
    (name) => `export * from "${import.meta.resolve(`@quorate/${name}`)}";`,
  );
  writeFileSync(join(cwd, "package/index.js"), `${reexports.join("")} export const crc32 = () => 424242;`);
  execFileSync("tar", ["-czf", "wrong.tgz", "package"], { cwd });
  const args = [
    join(import.meta.dirname, "main.ts"),
    "--package",
    "wrong.tgz",
    `${release}:packages/bytes/test/checksum`,
  ];
  // With this variable, Node's test runner would take the gate for one of its own test files.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd, env, encoding: "utf8" });
  assert.match(stdout + stderr, /424242.*The gate failed/s);
  assert.equal(status, 1);
});

test("an exception excuses only its own failure, and must match a test that fails", () => {
  const failed: Result = { release: "r", file: "f", title: "one", outcome: "failed", error: "3 !== 4" };
  const passed: Result = { ...failed, outcome: "passed", error: "" };
  const problems = (results: Result[], changes: Partial<Pick<Exception, "tests" | "error">> = {}): string =>
    judge(
      results,
      [{ internalDetail: "a count", tests: { "r:f": ["one"] }, error: /3 !== 4/, ...changes }],
      new Map([["r:f", 'test("one")']]),
    ).join();
  assert.equal(problems([failed]), "");
  assert.equal(problems([]), "");
  assert.equal(problems([{ ...passed, title: "two" }], { error: "not run" }), "");
  assert.match(problems([{ ...failed, error: "timeout" }]), /^r:f: one\ntimeout$/);
  assert.match(problems([failed, { ...failed, title: "two" }]), /^r:f: two/);
  assert.match(problems([failed, { ...failed, release: "s" }]), /^s:f: one/);
  assert.match(problems([passed]), /a test that passes/);
  assert.match(problems([{ ...passed, title: "two" }]), /matches no test/);
  assert.match(problems([passed], { tests: { "r:g": ["one"] } }), /matches no test/);
  assert.match(problems([passed], { tests: { "r:f": ["two"] }, error: "not run" }), /matches no test/);
});

test("only the changed tests of a file are selected, unless anything else has changed", () => {
  const released = 'const one = 1;\ntest("a", () => one);\ntest("b", () => 2);\n';
  assert.deepEqual(changedTitles(released, `${released}test("c", () => 3);`), []);
  assert.deepEqual(changedTitles(released, released.replace("2", "3")), ["b"]);
  assert.equal(changedTitles(released, released.replace("1", "3")), null);
  assert.equal(changedTitles(released, `${released}before(() => 3);`), null);
});

test("a test in a suite is selected if it has changed, or has moved to another suite", () => {
  const [a = "", b = ""] = ["a", "b"].map(
    (title) => `  test("${title}", () => {\n    run();\n\n    ${title}();\n  });\n`,
  );
  const file = (run: string, skipped = ""): string =>
    `suite("run", () => {\n  before(start);\n${run}});\nsuite("other", { skip }, () => {\n${skipped}});\n`;
  assert.deepEqual(changedTitles(file(a), file(`${b}\n${a}`)), []);
  assert.deepEqual(changedTitles(file(a + b), file(a + b.replace("b()", "c()"))), ["b"]);
  assert.deepEqual(changedTitles(file(a + b), file(a, b)), ["b"]);
  assert.equal(changedTitles(file(a), file(a).replace("start", "stop")), null);
  assert.equal(changedTitles(file(a), file(a).replace('"run",', '"run", { skip },')), null);
});

test("an added import or comment selects nothing, and a name from another module selects the file", () => {
  const released = 'import { a, b } from "one";\ntest("a", () => a(b));\n';
  assert.deepEqual(changedTitles(released, released.replace(" a, b ", "\n  a,\n  b,\n  c,\n")), []);
  assert.deepEqual(changedTitles(released, `/** Why. */\n// How.\n${released}`), []);
  assert.deepEqual(changedTitles(released, released.replace("test", "// test")), ["a"]);
  assert.equal(changedTitles(released, released.replace("one", "other")), null);
  assert.equal(changedTitles(released, released.replace("b }", "c as b }")), null);
});

test("an added loop of tests selects nothing, and a changed one selects the file", () => {
  const released = 'test("a", () => 1);\n';
  for (const cases of ["[2, 3]", "[\n  2,\n  3,\n] as const"]) {
    const loop = `for (const one of ${cases})\n  test(String(one), () => {\n    run(one);\n  });\n`;
    assert.deepEqual(changedTitles(released, loop + released), []);
    assert.equal(changedTitles(loop, loop.replace("3", "4")), null);
    assert.equal(changedTitles(released, loop.replace("test", "before") + released), null);
  }
});

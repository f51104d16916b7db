/**
 * The commands of the introductory documents work. The documents' TypeScript snippets run against the packed package, in
 * `tests/packaging/package.test.ts`.
 */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { transform } from "esbuild";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const root = resolve(import.meta.dirname, "../..");

test("the examples of the README and the guides use no syntax that Node 26 lacks", async () => {
  const pages = globSync(["README.md", "docs/{coordination,client,guide-*}.md"], { cwd: root });
  assert.ok(pages.length >= 10);
  for (const page of pages) {
    const blocks = [...readFileSync(join(root, page), "utf8").matchAll(/^```[jt]s\n(.*?)\n```$/gms)];
    for (const [at, [, code = ""]] of blocks.entries()) {
      // Readers paste these into `app.mjs`, where types are errors. `quorate sim` compiles the files of its guide, and
      // the pages introduce a machine, whose inputs need types, as TypeScript.
      const isFirst = page === "README.md" || (at === 0 && !page.includes("simulating"));
      const isPasted = isFirst && !code.includes("defineMachine(");
      const options = { loader: isPasted ? "js" : "ts", sourcefile: `${page}#${at + 1}` } as const;
      // esbuild rewrites only the syntax that its target lacks.
      const rewritten = await transform(code, { ...options, target: "node26" });
      const unchanged = await transform(code, { ...options, target: "esnext" });
      assert.ok(rewritten.code === unchanged.code, `${options.sourcefile} needs a later Node than 26`);
    }
  }
});

test("the README installs the file that npm packs", () => {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  assert.ok(readFileSync(join(root, "README.md"), "utf8").includes(`/quorate-${version}.tgz`));
});

/** The commands for `quorate` in a document's blocks. */
function commandsOf(document: string): string[] {
  const text = readFileSync(join(root, document), "utf8");
  // Blocks of every language are matched, so that a closing fence is never taken for an opening one.
  const blocks = [...text.matchAll(/^```(\w*)\n(.*?)\n```$/gms)]
    .filter(([, language]) => language === "" || language === "sh")
    .flatMap(([, , block = ""]) => block.split("\n"));
  return blocks.flatMap((line) => /^(?:npx )?quorate (.*?)(?: {2,}#.*)?$/.exec(line)?.[1]?.trim() ?? []);
}

/** Splits a command into words as a shell does. */
function words(command: string): string[] {
  return [...command.matchAll(/"([^"]*)"|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? "");
}

test("the README's commands work", async (context) => {
  const { flags, client } = await onlyMember(scratch(context));
  await serveHere(context, flags);
  const commands = commandsOf("README.md");
  assert.ok(commands.length >= 3);
  const printed: string[] = [];
  for (const command of commands) {
    const { code, stdout, stderr } = await runCommand(words(command), { env: { QUORATE_ENDPOINTS: client } });
    assert.equal(code, 0, `${command}: ${stderr}`);
    printed.push(stdout);
  }
  assert.deepEqual(printed, ["OK\n", "greeting\nhello\n", "OK\n"]);
});

test("the commands of the security guide set up users", async (context) => {
  const { flags, client } = await onlyMember(scratch(context));
  await serveHere(context, flags);
  const commands = commandsOf("docs/security.md");
  assert.ok(commands.some((command) => command === "auth enable"));
  for (const command of commands) {
    // There is no terminal to type a password at.
    const args = [...words(command), ...(command.startsWith("user add") ? ["--interactive=false"] : [])];
    const options = { env: { QUORATE_ENDPOINTS: client }, stdin: "secret\n" };
    const { code, stderr } = await runCommand(args, options);
    assert.equal(code, 0, `${command}: ${stderr}`);
  }
  const stranger = await runCommand(["get", "app/x"], { env: { QUORATE_ENDPOINTS: client } });
  assert.equal(stranger.code, 1);
});

/**
 * What the documents show works: every TypeScript snippet is checked by the compiler, all but fragments are run and print
 * what their comments say, and the commands that a newcomer is told to type do what they should. The commands of the examples
 * and of the guide have tests of their own. What was written against exported names of the first public state compiles as well.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after, test } from "node:test";
import { freePorts } from "@quorate/member/test/free-ports";
import { rows, skip } from "./released.ts";
import { runCommand } from "./run-client-command.ts";
import { serveHere } from "./serve-here.ts";
import { onlyMember, quorate, scratch } from "./serve-process.ts";

const root = resolve(import.meta.dirname, "../../..");
const documents = globSync(["*.md", "docs/*.md", "packages/*/README.md", "examples/**/README.md"], {
  cwd: root,
});

/** What stands around a fragment, by the document and the snippet's number in it. */
const surroundings: Readonly<Record<string, string>> = {
  "examples/scheduler/README.md#1": `
    import type { Leadership, Member } from "@quorate/member";
    declare const member: Member<unknown>, stop: AbortSignal;
    declare const worker: { lead(leadership: Leadership): Promise<void> };`,
  "packages/discovery/README.md#1": `
    declare const server: { close(): void };
    declare const ask: (host: string, signal: AbortSignal) => Promise<unknown>;`,
  "docs/registry.md#1": `
    import type { Registry } from "@quorate/discovery";
    declare const registry: Registry, stopWork: () => void;`,
  "packages/doctor/README.md#1": "declare const text: string;",
  "packages/tracing/README.md#1": `
    import type { ServerSettings } from "@quorate/server";
    declare const settings: ServerSettings;`,
  "packages/store/README.md#1": "declare const key: Uint8Array, value: Uint8Array;",
  "packages/storage/README.md#1": `
    import type { ConfState, Entry } from "@quorate/raft";
    declare const confState: ConfState, entries: readonly Entry[];`,
  "packages/raft/README.md#2": `
    declare const log: Record<"info" | "warn" | "debug", (event: object, text: string) => void>;
    declare const leaderChanges: { inc(): void }, elections: { inc(): void };
    export { events };`,
};

/** A snippet of a document, as a module. */
type Snippet = { readonly name: string; readonly file: string; readonly text: string };

function snippetsOf(document: string): Snippet[] {
  const text = readFileSync(join(root, document), "utf8");
  return [...text.matchAll(/^```ts\n(.*?)\n```$/gms)].map(([, block = ""], at) => {
    const name = `${document}#${at + 1}`;
    // The names under which the workspace has what is published as one package.
    const known = block
      .replaceAll(/from "quorate"/g, 'from "@quorate/cli"')
      .replaceAll(/from "quorate\//g, 'from "@quorate/');
    const module = `${surroundings[name] ?? ""}\n${known}\nexport {};\n`;
    return { name, file: `${name.replaceAll(/[^a-z0-9]+/gi, "-")}.ts`, text: module };
  });
}

const folder = mkdtempSync(join(tmpdir(), "quorate-snippets-"));
after(() => rmSync(folder, { recursive: true, force: true }));
symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
writeFileSync(join(folder, "package.json"), '{ "type": "module" }\n');
const snippets = documents.flatMap(snippetsOf);

/** All names that were ever exported, taken from where they were. */
const exported = "released-names.ts";

let complaints: readonly string[] | null = null;

/** What the compiler finds in the snippets and in the use of exported names: at once, for it reads all packages for either. */
function compiled(): readonly string[] {
  complaints ??= compile();
  return complaints;
}

function compile(): readonly string[] {
  for (const { file, text } of snippets) writeFileSync(join(folder, file), text);
  const names = skip === false ? rows("exports.tsv") : [];
  const uses = names.map(
    ([module, name, kind], at) =>
      `export ${kind === "type" ? "type " : ""}{ ${name} as n${at} } from "${module}";`,
  );
  writeFileSync(join(folder, exported), `${uses.join("\n")}\nexport {};\n`);
  const compilerOptions = { noUnusedLocals: false, noUnusedParameters: false };
  const settings = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["*.ts"] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(settings));
  const compiler = join(root, "node_modules/typescript/bin/tsc");
  const { status, stdout, stderr } = spawnSync(process.execPath, [compiler, "-p", folder], {
    encoding: "utf8",
  });
  const lines = `${stdout}${stderr}`.split("\n").filter((line) => line !== "");
  assert.ok(status === 0 || lines.length > 0, `the compiler ended with ${status} and said nothing`);
  return lines;
}

test("every TypeScript snippet of the documents is accepted by the compiler", () => {
  assert.ok(snippets.length >= 10);
  assert.deepEqual(
    compiled().filter((line) => !line.includes(exported)),
    [],
  );
});

test("every exported name is still there, as a value or as a type", { skip }, () => {
  assert.ok(rows("exports.tsv").length > 700);
  assert.deepEqual(
    compiled().filter((line) => line.includes(exported)),
    [],
  );
});

/** Runs modules in one process, for it takes longest to load the packages, and says which begins. */
const oneAfterTheOther = `
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
for (const file of process.argv.slice(2)) {
  // What one writes must not be found by the next.
  process.chdir(mkdtempSync(join(import.meta.dirname, "run-")));
  console.log("\\0" + file);
  await import(join(import.meta.dirname, file));
}
`;

test("every TypeScript snippet that is whole runs, and prints what its comments say", async (context) => {
  const [first, second, third, fourth] = await freePorts(4);
  const member = await onlyMember(scratch(context));
  await quorate(context, ["serve", ...member.flags]).line(/ready to serve client requests/);
  const [clientUrl, peerUrl] = [`http://127.0.0.1:${first}`, `http://127.0.0.1:${second}`];
  /** Addresses of this run in the place of those that are written. */
  const places: readonly (readonly [string | RegExp, string])[] = [
    ['"http://127.0.0.1:2379", "http://127.0.0.1:22379"', `"${member.client}"`],
    [
      "startServer({",
      `startServer({ listenClientUrls: ["${clientUrl}"], advertiseClientUrls: ["${clientUrl}"], listenPeerUrls: ["${peerUrl}"], advertisePeerUrls: ["${peerUrl}"],`,
    ],
    ["127.0.0.1:7001", `127.0.0.1:${third}`],
    ["127.0.0.1:7002", `127.0.0.1:${fourth}`],
  ];
  // The guide's machine is simulated by the guide's own test.
  const whole = snippets.filter(
    ({ name }) => surroundings[name] === undefined && !name.startsWith("docs/guide"),
  );
  for (const { file, text } of whole) {
    const here = places.reduce((all, [written, real]) => all.replaceAll(written, real), text);
    writeFileSync(join(folder, file), here);
  }
  writeFileSync(join(folder, "run.js"), oneAfterTheOther);
  const args = [join(folder, "run.js"), ...whole.map(({ file }) => file)];
  const ran = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 60_000 });
  assert.equal(ran.status, 0, `${ran.stdout}${ran.stderr}`);
  const printed = new Map(
    ran.stdout.split("\0").map((part) => [part.slice(0, part.indexOf("\n")), part] as const),
  );
  for (const { name, file, text } of whole) {
    const stdout = printed.get(file) ?? "";
    assert.notEqual(stdout, "", `${name} was not run`);
    for (const [, comment = ""] of text.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)) {
      if (comment.startsWith("the ")) continue;
      const expected = comment.replaceAll("http://127.0.0.1:2379", clientUrl).replaceAll(/[[\]"' ]/g, "");
      assert.ok(stdout.replaceAll(/[[\]"' ]/g, "").includes(expected), `${name}: ${comment}\n${stdout}`);
    }
  }
});

/** The commands for `quorate` in a document's blocks. */
function commandsOf(document: string): string[] {
  const text = readFileSync(join(root, document), "utf8");
  const blocks = [...text.matchAll(/^```(?:sh)?\n(.*?)\n```$/gms)].flatMap(([, block = ""]) =>
    block.split("\n"),
  );
  return blocks.flatMap((line) => /^(?:npx )?quorate (.*?)(?: {2,}#.*)?$/.exec(line)?.[1]?.trim() ?? []);
}

/** The words of a command as a shell has them. */
function words(command: string): string[] {
  return [...command.matchAll(/"([^"]*)"|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? "");
}

test("what the first page lets one type works", async (context) => {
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

test("users are set up by the commands of the page on security", async (context) => {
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

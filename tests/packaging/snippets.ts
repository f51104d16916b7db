/**
 * The documents' TypeScript snippets and the examples, tried in a project that has installed the packed package.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import { Subprocess } from "@quorate/testkit";
import { API, formatDiagnostics } from "typescript/async";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);

/** A project with the package in its `node_modules`, and the environment of its owner. */
export type Project = { readonly folder: string; readonly env: NodeJS.ProcessEnv };

/** The documents that users read, in a checkout. */
export function documentsIn(cwd: string): string[] {
  return globSync(
    [
      "*.md",
      "{docs,deploy}/**/*.md",
      "{packages,verification}/*/README.md",
      "{packages,verification}/*/src/*/README.md",
      "examples/**/README.md",
    ],
    {
      cwd,
    },
  );
}

/** The documents of this checkout. */
export const documents: readonly string[] = documentsIn(root);

/** A TypeScript block of a document, as a module. */
export type Snippet = {
  readonly name: string;
  readonly file: string;
  readonly text: string;
  /** A fragment is only compiled. A program runs to its end, and a service until it gets SIGINT. */
  readonly kind: "fragment" | "program" | "service";
};

/** A block, and the comment on the line before it. */
const blockPattern = /^(?:<!-- (given|not run): ((?:(?!-->).)*) -->\n)?```ts\n(.*?)\n```$/gms;

/**
 * Reads the snippets of some documents. A block after `<!-- given: DECLARATIONS -->` or `<!-- not run: REASON -->` is a fragment. Any
 * other block runs. If it uses `cluster` without declaring it, it gets the result of `join()`.
 */
export function snippetsOf(pages: readonly string[], checkout = root): Snippet[] {
  return pages.flatMap((page) =>
    [...readFileSync(join(checkout, page), "utf8").matchAll(blockPattern)].map(
      ([, mark, note = "", block = ""], at) => {
        const name = `${page}#${at + 1}`;
        const kind = mark !== undefined ? "fragment" : block.includes('"SIGINT"') ? "service" : "program";
        const declared = `${mark === "given" ? note : ""}\n${block}`;
        const needsCluster = /\bcluster\./.test(block) && !/\b(?:const|let|using) cluster\b/.test(declared);
        const opening = needsCluster ? 'const cluster = await (await import("quorate")).join();' : "";
        const hasJoined = needsCluster || /^const cluster = await /m.test(block);
        const ending = kind === "program" && hasJoined ? "await cluster.close();" : "";
        const text = `${opening}${declared}\n${ending}\nexport {};\n`;
        return { name, file: `${name.replaceAll(/[^a-z0-9]+/gi, "-")}.ts`, text, kind };
      },
    ),
  );
}

/** Applies `edit` to a document's snippet with this number, counted from 1, and to the comment before it. */
export function editSnippet(page: string, number: number, edit: (block: string) => string): string {
  let count = 0;
  return page.replace(blockPattern, (block) => (++count === number ? edit(block) : block));
}

const all: readonly Snippet[] = snippetsOf(documents);

/** The code of the snippet that a document has under a name, such as `docs/embedding.md#1`. */
export function snippetText(name: string): string {
  const found = all.find((snippet) => snippet.name === name);
  assert.ok(found !== undefined, name);
  return found.text;
}

/** Creates a folder for snippets. The README of an internal package imports it by its workspace name. */
function makeSnippetFolder(place: string): void {
  mkdirSync(join(place, "node_modules"), { recursive: true });
  symlinkSync(join(root, "node_modules/@quorate"), join(place, "node_modules/@quorate"));
}

/** The compiler's errors in the snippets, and in the examples of a checkout. */
export async function compileSnippets({ folder }: Project, snippets = all, checkout = root): Promise<string> {
  assert.ok(all.length >= 10);
  const place = join(folder, "documents");
  // The certificate tool runs only in a checkout.
  const examples = globSync("examples/**/*.ts", {
    cwd: checkout,
    exclude: ["examples/tls/**", "**/node_modules"],
  }).map((file) => ({
    file,
    text: readFileSync(join(checkout, file), "utf8"),
  }));
  makeSnippetFolder(join(place, "snippets"));
  for (const { file, text } of snippets) writeFileSync(join(place, "snippets", file), text);
  for (const { file, text } of examples) {
    mkdirSync(dirname(join(place, file)), { recursive: true });
    writeFileSync(join(place, file), text);
  }
  mkdirSync(join(place, "node_modules"));
  for (const name of ["fastify", "@grpc", "@verrou", "@types"])
    symlinkSync(join(root, "node_modules", name), join(place, "node_modules", name));
  const typeRoots = [join(root, "node_modules/@types")];
  const compilerOptions = {
    noUnusedLocals: false,
    noUnusedParameters: false,
    experimentalDecorators: true,
    typeRoots,
  };
  const settings = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["**/*.ts"] };
  writeFileSync(join(place, "tsconfig.json"), JSON.stringify(settings));
  const files = [...snippets.map(({ file }) => join("snippets", file)), ...examples.map(({ file }) => file)];
  return typeErrors(place, files);
}

/** Checks only these files of a project. `tsc` would also check the workspace's sources, which some snippets import. */
async function typeErrors(place: string, files: readonly string[]): Promise<string> {
  const api = new API({ cwd: place });
  try {
    const path = join(place, "tsconfig.json");
    const snapshot = await api.createSnapshot({ openProjects: [path] });
    const { program } = snapshot.getConfiguredProject(path) ?? assert.fail(`TypeScript did not read ${path}`);
    const paths = files.map((file) => join(place, file));
    const diagnostics = [
      ...(await program.getConfigFileParsingDiagnostics()),
      ...(await program.getProgramDiagnostics()),
      ...(await program.getSyntacticDiagnostics(paths)),
      ...(await program.getSemanticDiagnostics(paths)),
    ];
    return formatDiagnostics(diagnostics, program);
  } finally {
    await api.close();
  }
}

/** Runs each service as `app.mjs`, and interrupts it when it has printed the text of its first `console.log`. */
export async function runServices({ folder, env }: Project, node: string, snippets = all): Promise<void> {
  assert.ok(all.filter(({ kind }) => kind === "service").length >= 3);
  for (const { name, text } of snippets.filter(({ kind }) => kind === "service")) {
    const line = /console\.log\(["`]([^"`$]+)/.exec(text)?.[1] ?? assert.fail(`${name} prints no fixed text`);
    writeFileSync(join(folder, "app.mjs"), text);
    await using app = new Subprocess([node, "app.mjs"], { cwd: folder, env });
    await app.line(line);
    app.child.kill("SIGINT");
    await app.ended;
    assert.equal(app.child.exitCode, 0, name);
  }
}

/** Runs modules in one process, because loading the package takes longest, and prints which one starts. */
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

/** Runs every program, and compares what it prints with its comments. `ports`: six free ones. */
export async function runSnippets(
  { folder, env }: Project,
  ports: readonly number[],
  snippets = all,
): Promise<void> {
  const [memberUrl, memberPeerUrl, clientUrl = "", peerUrl] = ports.map((port) => `http://127.0.0.1:${port}`);
  /** Replace the documents' addresses with those of this run. */
  const places: readonly (readonly [string, string])[] = [
    ['"http://127.0.0.1:2379", "http://127.0.0.1:22379"', `"${memberUrl}"`],
    [
      "startServer({",
      `startServer({ listenClientUrls: ["${clientUrl}"], advertiseClientUrls: ["${clientUrl}"], listenPeerUrls: ["${peerUrl}"], advertisePeerUrls: ["${peerUrl}"],`,
    ],
    ["127.0.0.1:7001", `127.0.0.1:${ports[4]}`],
    ["127.0.0.1:7002", `127.0.0.1:${ports[5]}`],
  ];
  const whole = snippets.filter(({ kind }) => kind === "program");
  const place = join(folder, "running");
  makeSnippetFolder(place);
  for (const { file, text } of whole) {
    const here = places.reduce((code, [written, real]) => code.replaceAll(written, real), text);
    writeFileSync(join(place, file), here);
  }
  writeFileSync(join(place, "run.js"), oneAfterTheOther);
  const flags = [
    ...[`--listen-client-urls=${memberUrl}`, `--advertise-client-urls=${memberUrl}`],
    ...[`--listen-peer-urls=${memberPeerUrl}`, `--initial-advertise-peer-urls=${memberPeerUrl}`],
  ];
  await using member = new Subprocess([join(folder, "node_modules/.bin/quorate"), "serve", ...flags], {
    cwd: place,
    env,
  });
  await member.line("ready to serve client requests");
  const args = ["run.js", ...whole.map(({ file }) => file)];
  const { stdout } = await exec(process.execPath, args, { cwd: place, env, timeout: 100_000 });
  const printed = new Map(
    stdout.split("\0").map((part) => [part.slice(0, part.indexOf("\n")), part] as const),
  );
  for (const { name, file, text } of whole) {
    const output = printed.get(file) ?? "";
    assert.notEqual(output, "", `${name} was not run`);
    for (const [, comment = ""] of text.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)) {
      if (comment.startsWith("the ")) continue;
      const expected = comment.replaceAll("http://127.0.0.1:2379", clientUrl).replaceAll(/[[\]"' ]/g, "");
      assert.ok(output.replaceAll(/[[\]"' ]/g, "").includes(expected), `${name}: ${comment}\n${output}`);
    }
  }
}

/**
 * The documents' TypeScript snippets and the examples, tried in a project that has installed the packed package.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import { Subprocess } from "@quorate/testkit";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);

/** A project with the package in its `node_modules`, and the environment of its owner. */
export type Project = { readonly folder: string; readonly env: NodeJS.ProcessEnv };

/** The documents that users read. */
export const documents: readonly string[] = globSync(
  ["*.md", "{docs,deploy}/**/*.md", "packages/*/README.md", "examples/**/README.md"],
  { cwd: root },
);

const cluster = `declare const cluster: import("quorate").Client;`;

/** The code that surrounds a fragment, by document and snippet number. */
const surroundings: Readonly<Record<string, string>> = {
  "README.md#1": "// It runs until it gets a signal.",
  "docs/guide-leader-election.md#1": "// It runs until it gets a signal.",
  "docs/guide-cron.md#1": "// It runs until it gets a signal.",
  "docs/guide-rate-limit.md#2": cluster,
  "docs/guide-deploying-replicas.md#1": "// It waits for other replicas.",
  "docs/guide-deploying-replicas.md#2": `import { join } from "quorate";`,
  "examples/scheduler/README.md#1": `
    import type { Leadership, Member } from "quorate/member";
    declare const member: Member<unknown>, stop: AbortSignal;
    declare const worker: { lead(leadership: Leadership): Promise<void> };`,
  "docs/adapters.md#1": `declare const cluster: import("quorate").Client, sendReport: () => void;`,
  "docs/adapters.md#2": "declare const consumeQueue: (signal: AbortSignal) => Promise<void>;",
  "docs/adapters.md#3": `declare const cluster: import("quorate").Client, app: { use(handler: unknown): void };`,
  "docs/discovery.md#1": `
    declare const server: { close(): void };
    declare const ask: (host: string, signal: AbortSignal) => Promise<unknown>;`,
  "docs/discovery.md#2": `
    import type { Registry } from "quorate/discovery";
    declare const registry: Registry, startWork: (fence: number) => void, stopWork: () => void;`,
  "docs/registry.md#1": `
    import type { Registry } from "quorate/discovery";
    declare const registry: Registry, stopWork: () => void;`,
  "packages/doctor/README.md#1": "declare const text: string;",
  "packages/tracing/README.md#1": `
    import type { ServerSettings } from "quorate/server";
    declare const settings: ServerSettings;`,
  "packages/store/README.md#1": "declare const key: Uint8Array, value: Uint8Array;",
  "packages/storage/README.md#1": `
    import type { ConfState, Entry } from "quorate/raft";
    declare const confState: ConfState, entries: readonly Entry[];`,
  "packages/raft/README.md#2": `
    declare const log: Record<"info" | "warn" | "debug", (event: object, text: string) => void>;
    declare const leaderChanges: { inc(): void }, elections: { inc(): void };
    export { events };`,
};

/** The snippets that run until they get a signal, and a line that each prints. */
const services: Readonly<Record<string, string>> = {
  "README.md#1": "one replica runs",
  "docs/guide-leader-election.md#1": "consuming a batch",
  "docs/guide-cron.md#1": "sending the report",
};

/** The snippets that leave their client open, for the reader's own code. */
const unclosed = new Set(["docs/coordination.md#2", "docs/guide-cron.md#2"]);

/** A snippet of a document, as a module. */
type Snippet = { readonly name: string; readonly file: string; readonly text: string };

const snippets: readonly Snippet[] = documents.flatMap((document) => {
  const text = readFileSync(join(root, document), "utf8");
  return [...text.matchAll(/^```ts\n(.*?)\n```$/gms)].map(([, block = ""], at) => {
    const name = `${document}#${at + 1}`;
    const ending = unclosed.has(name) ? "await cluster.close();" : "";
    const module = `${surroundings[name] ?? ""}\n${block}\n${ending}\nexport {};\n`;
    return { name, file: `${name.replaceAll(/[^a-z0-9]+/gi, "-")}.ts`, text: module };
  });
});

/** The code of the snippet that a document has under a name, such as `docs/embedding.md#1`. */
export function snippetText(name: string): string {
  const found = snippets.find((snippet) => snippet.name === name);
  assert.ok(found !== undefined, name);
  return found.text;
}

/** The compiler's errors in the snippets, and in the examples with the changes that their README describes. */
export async function compileSnippets({ folder, env }: Project): Promise<string> {
  assert.ok(snippets.length >= 10);
  const place = join(folder, "documents");
  // The certificate tool runs only in a checkout.
  const examples = globSync("examples/**/*.ts", { cwd: root, exclude: ["examples/tls/**"] }).map((file) => ({
    file,
    text: readFileSync(join(root, file), "utf8")
      .replaceAll('"@quorate/quorate"', '"quorate"')
      .replaceAll('"@quorate/', '"quorate/'),
  }));
  for (const { file, text } of [...snippets, ...examples]) {
    mkdirSync(dirname(join(place, file)), { recursive: true });
    writeFileSync(join(place, file), text);
  }
  mkdirSync(join(place, "node_modules"));
  symlinkSync(join(root, "node_modules/fastify"), join(place, "node_modules/fastify"));
  const typeRoots = [join(root, "node_modules/@types")];
  const compilerOptions = {
    noUnusedLocals: false,
    noUnusedParameters: false,
    experimentalDecorators: true,
    typeRoots,
  };
  const settings = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["**/*.ts"] };
  writeFileSync(join(place, "tsconfig.json"), JSON.stringify(settings));
  return exec(join(root, "node_modules/.bin/tsc"), ["-p", place], { env }).then(
    ({ stdout }) => stdout,
    (error: unknown) => (error as { readonly stdout?: string }).stdout || String(error),
  );
}

/** Runs each snippet that waits for a signal as `app.mjs`, and interrupts it when it has printed its line. */
export async function runServices({ folder, env }: Project, node: string): Promise<void> {
  for (const [name, line] of Object.entries(services)) {
    writeFileSync(join(folder, "app.mjs"), snippetText(name));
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

/** Runs every snippet that is not a fragment, and compares what it prints with its comments. `ports`: six free ones. */
export async function runSnippets({ folder, env }: Project, ports: readonly number[]): Promise<void> {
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
  const whole = snippets.filter(({ name }) => surroundings[name] === undefined);
  const place = join(folder, "running");
  mkdirSync(place);
  for (const { file, text } of whole) {
    const here = places.reduce((all, [written, real]) => all.replaceAll(written, real), text);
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
  const { stdout } = await exec(process.execPath, args, { cwd: place, env, timeout: 60_000 });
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

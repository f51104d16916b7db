/**
 * The package as users get it: packed, installed into an empty folder by each of three methods, and used from the
 * command line and from programs.
 */

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { before, describe, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { runInNewContext } from "node:vm";
import { freePorts, Subprocess } from "@quorate/testkit";
import { readApiList } from "../../scripts/package/api-list.ts";
import { describeArchive } from "./archive.ts";
import { describeClientPackage } from "./client-package.ts";
import { describeCommonJsProject } from "./commonjs-project.ts";
import { describeLeanInstallation } from "./lean-installation.ts";
import { describeOtherPlatforms } from "./other-platforms.ts";
import { adapterHosts, context, findTarball, linkPeers, packedPaths, unpack } from "./projects.ts";
import { describeReplicatedApp } from "./replicated-app.ts";
import { compileSnippets, documents, runServices, runSnippets, snippetText } from "./snippets.ts";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Record<string, unknown> & {
  readonly version: string;
};
const { project, env, isShort, fullTarball } = context;

before(findTarball);

/** The oldest supported Node version. */
const oldest = "26.0.0";

const counter = `
import { startMember, startServer, connect } from "quorate";

let total = 0;
const member = await startMember({
  name: "a",
  dataDir: "counter",
  peers: { a: "127.0.0.1:" + process.argv[2] },
  stateMachine: {
    apply: (commands) => commands.map(({ data }) => (total += data[0])),
    snapshot: () => new TextEncoder().encode(String(total)),
    restore() {
      let text = "";
      return {
        write: (chunk) => void (text += new TextDecoder().decode(chunk)),
        finish: () => void (total = Number(text)),
        abort: () => undefined,
      };
    },
  },
});
await member.propose(new Uint8Array([40]));
const result = await member.propose(new Uint8Array([2]));
await member.stop();

const url = (port) => "http://127.0.0.1:" + port;
const server = await startServer({
  dataDir: "store",
  listenClientUrls: [url(process.argv[3])],
  advertiseClientUrls: [url(process.argv[3])],
  listenPeerUrls: [url(process.argv[4])],
  advertisePeerUrls: [url(process.argv[4])],
});
const client = await connect({ endpoints: server.urls });
await client.put("greeting", "hello");
const found = await client.get("greeting");
await client.close();
await server.stop();
console.log(JSON.stringify({ result, greeting: found.text() }));
`;

/** Uses an installed package as its users do: from the command line, and in a program. */
async function useInstalled(folder: string): Promise<void> {
  const quorate = [join(folder, "node_modules/.bin/quorate")];
  await useCommand(folder, quorate, quorate);
  writeFileSync(join(folder, "program.js"), counter);
  const ports = (await freePorts(3)).map(String);
  const { stdout } = await exec(process.execPath, ["program.js", ...ports], { cwd: folder, env });
  assert.deepEqual(JSON.parse(stdout), { result: 42, greeting: "hello" });
}

/** One command line serves a cluster, and another, which may be the same, is its client. */
async function useCommand(
  folder: string,
  [server = "", ...words]: readonly string[],
  [client = "", ...clientWords]: readonly string[],
): Promise<void> {
  const { stdout: version } = await exec(server, [...words, "version"], { cwd: folder, env });
  assert.match(version, new RegExp(`^Quorate Version: ${manifest.version}$`, "m"));
  const args = ["cluster", "--members", "3", "--base-port", "0", "--data-dir", "data"];
  const cluster = new Subprocess([server, ...words, ...args], { cwd: folder, env });
  try {
    const endpoints = /QUORATE_ENDPOINTS=(\S+)/.exec(await cluster.line("QUORATE_ENDPOINTS="))?.[1];
    const options = { cwd: folder, env: { ...env, QUORATE_ENDPOINTS: endpoints } };
    await exec(client, [...clientWords, "put", "greeting", "hello"], options);
    const get = [...clientWords, "get", "greeting", "--print-value-only"];
    const { stdout } = await exec(client, get, options);
    assert.equal(stdout, "hello\n");
  } finally {
    cluster.child.stdin?.end("quit\n");
    await cluster.ended;
  }
}

/** All tests of the packed file share one installation. */
const folder = project("packed");

describe("installed from the packed file", () => {
  before(() => exec("npm", ["install", fullTarball()], { cwd: folder, env }));

  describeCommonJsProject(context, join(folder, "node_modules"));
  describe("with the adapters' hosts", describeWithHosts);
});

function describeWithHosts(): void {
  const nodeProject = project("oldest-node");
  const oldestNode = join(nodeProject, "node_modules/oldest-node/bin/node");
  before(async () => {
    linkPeers(folder, adapterHosts);
    // The npm package `node` installs these packages, which hold the binaries.
    const platform = `node-${process.platform === "win32" ? "win" : process.platform}-${process.arch}`;
    await exec("npm", ["install", `oldest-node@npm:${platform}@${oldest}`], { cwd: nodeProject, env });
  });

  /** Adds a peer for one test. */
  function addPeer(running: TestContext, name: string): void {
    linkPeers(folder, [name]);
    running.after(() => rmSync(join(folder, "node_modules", name)));
  }

  test("each subpath exports exactly the listed values", async () => {
    const list = readApiList(root);
    const text = `
      const specifiers = ${JSON.stringify(list.map(({ specifier }) => specifier))};
      console.log(JSON.stringify(await Promise.all(specifiers.map(async (name) => Object.keys(await import(name))))));
    `;
    writeFileSync(join(folder, "values.js"), text);
    const { stdout } = await exec(process.execPath, ["values.js"], { cwd: folder, env });
    const values = list.map(({ names }) => names.filter(({ kind }) => kind === "value"));
    assert.deepEqual(
      JSON.parse(stdout),
      values.map((rows) => rows.map(({ name }) => name).toSorted()),
    );
  });

  test("the documents' snippets and the examples compile", { timeout: 120_000 }, async () => {
    const withWorkspaceNames = documents.filter(
      (file) =>
        !/^(?:packages|verification)\//.test(file) &&
        readFileSync(join(root, file), "utf8").includes('"@quorate/'),
    );
    assert.deepEqual(withWorkspaceNames, []);
    assert.equal(await compileSnippets({ folder, env }), "");
  });

  test("every complete snippet runs, and prints the output in its comments", { timeout: 120_000 }, async () =>
    runSnippets({ folder, env }, await freePorts(6)),
  );

  test("the snippets that run until a signal do their work, and exit at SIGINT", async () => {
    for (const runtime of [process.execPath, oldestNode]) await runServices({ folder, env }, runtime);
  });

  test("the simulator's workers load a project that only tsc accepts", {
    skip: isShort,
    timeout: 180_000,
  }, async (running) => {
    addPeer(running, "esbuild");
    const cwd = project("typescript", {
      "tickets.ts": snippetText("docs/guide-simulating-your-machine.md#1"),
      "parts.ts":
        "export enum Kind { One } export namespace Parts { export class Limit { constructor(readonly most: number) {} } }",
      "main.ts": 'export { machine, workload } from "./tickets.js"; export { Kind, Parts } from "./parts";',
    });
    const flags = "--state-machine main.ts --members 1 --no-faults --seeds 1..2 --jobs 2".split(" ");
    const args = [join(folder, "node_modules/.bin/quorate"), "sim", ...flags];
    const { stdout } = await exec(oldestNode, args, { cwd, env });
    assert.match(stdout, /2 runs, all passed/);
  });

  for (const [module, moduleResolution] of [
    ["nodenext", "nodenext"],
    ["preserve", "bundler"],
  ]) {
    test(`a strict TypeScript program type-checks with ${moduleResolution} resolution, without gRPC`, async () => {
      const compilerOptions = {
        ...{ strict: true, noEmit: true, target: "es2024", lib: ["es2024"], module, moduleResolution },
        ...{ types: ["node"], typeRoots: [join(root, "node_modules/@types")] },
      };
      writeFileSync(join(folder, "program.ts"), typedProgram);
      writeFileSync(join(folder, "names.ts"), importOfEveryName());
      const config = `tsconfig.${moduleResolution}.json`;
      const files = ["program.ts", "names.ts"];
      writeFileSync(join(folder, config), JSON.stringify({ compilerOptions, files }));
      const compiler = join(root, "node_modules/.bin/tsc");
      // It reports its findings on standard output.
      const { stdout } = spawnSync(compiler, ["-p", config, "--checkers", "1"], {
        cwd: folder,
        env,
        encoding: "utf8",
      });
      assert.equal(stdout, "");
    });
  }

  test("esbuild and Vite bundle the core for browsers without Node built-ins", {
    skip: isShort,
  }, async () => {
    writeFileSync(join(folder, "page.js"), page);
    const { build } = await import("esbuild");
    await build({
      ...{ absWorkingDir: folder, entryPoints: ["page.js"], outfile: "by-esbuild.js" },
      ...{ bundle: true, platform: "browser", format: "iife", logLevel: "silent" },
    });
    const vite = await import("vite");
    await vite.build({
      ...{ root: folder, configFile: false, logLevel: "silent" },
      build: {
        ...{ outDir: "by-vite", minify: false },
        lib: { entry: "page.js", formats: ["iife"], name: "page", fileName: () => "page.js" },
      },
    });
    for (const file of ["by-esbuild.js", "by-vite/page.js"]) {
      const said: string[] = [];
      runInNewContext(readFileSync(join(folder, file), "utf8"), { say: (text: string) => said.push(text) });
      assert.deepEqual(said, ["leader of term 2"], file);
    }
  });

  test("the gRPC resolver is registered in the application's copy of the library", async (running) => {
    addPeer(running, "@grpc/grpc-js");
    const text = `
      import { Client, credentials } from "@grpc/grpc-js";
      import { resolveGrpc } from "quorate/discovery/grpc";
      resolveGrpc({});
      console.log(new Client("quorate:///web", credentials.createInsecure()).getChannel().getTarget());
    `;
    writeFileSync(join(folder, "resolver.js"), text);
    const { stdout } = await exec(process.execPath, ["resolver.js"], { cwd: folder, env, timeout: 60_000 });
    assert.equal(stdout, "quorate:///web\n");
  });

  test("the script of the client commands, which each of them reads, has no simulator", () => {
    const script = readFileSync(join(folder, "node_modules/quorate/dist/command.cjs"), "utf8");
    const modules = new Set(
      script.replaceAll("\\\n", "").match(/(?:packages|verification)\/[\w-]+(?=\/src\/)/g),
    );
    assert.ok(modules.has("packages/cli"));
    assert.ok(!modules.has("verification/stack-sim"));
  });

  test("outside Jest, only gRPC and OpenTelemetry run from library files, and the bill of materials lists every copy", () => {
    const read = (path: string): string => readFileSync(join(folder, "node_modules/quorate", path), "utf8");
    const code = packedPaths()
      .filter((path) => /^dist\/(?:[\w-]+\.js|serve\.cjs)$/.test(path))
      .map(read)
      .join("")
      .replaceAll("\\\n", "");
    assert.deepEqual(
      new Set(code.match(/library-[\w-]+(?=\.cjs)/g)),
      new Set([
        "library-application-grpc",
        "library-grpc-grpc-js",
        ...[
          "exporter-trace-otlp-grpc",
          "exporter-trace-otlp-http",
          "exporter-trace-otlp-proto",
          "resources",
          "sdk-trace",
        ].map((name) => `library-opentelemetry-${name}`),
      ]),
    );
    const { components } = JSON.parse(read("dist/embedded.cdx.json")) as { components: { name: string }[] };
    assert.deepEqual(
      components.map(({ name }) => name),
      [
        "@grpc/grpc-js",
        "@js-sdsl/ordered-map",
        "@noble/hashes",
        ...[
          "core",
          "exporter-trace-otlp-grpc",
          "exporter-trace-otlp-http",
          "exporter-trace-otlp-proto",
          "otlp-exporter-base",
          "otlp-grpc-exporter-base",
          "otlp-transformer",
          "resources",
          "sdk-metrics",
          "sdk-trace",
          "semantic-conventions",
        ].map((name) => `@opentelemetry/${name}`),
        "@peculiar/asn1-schema",
        "@peculiar/asn1-x509",
        "@peculiar/utils",
        "@prometheus-io/client",
        "asn1js",
        "cockatiel",
        "croner",
        "jose",
        "valibot",
      ],
    );
  });

  test("a program that only uses the client loads nothing of the server", async () => {
    const text = `
      import { registerHooks } from "node:module";
      const seen = [];
      registerHooks({ load(url, context, next) { seen.push(url); return next(url, context); } });
      await import("quorate/client");
      await import("quorate");
      console.log(seen.filter((url) => /node_modules.(lmdb|pino|commander|jose|yaml)./.test(url)).join());
    `;
    writeFileSync(join(folder, "light.js"), text);
    const { stdout } = await exec(process.execPath, ["light.js"], { cwd: folder, env });
    assert.equal(stdout, "\n");
  });

  for (const version of [oldest, process.versions.node])
    test(`on Node ${version}, the command serves a cluster, programs run without a warning, and every subpath loads`, async () => {
      writeFileSync(join(folder, "program.js"), counter);
      const runtime = version === oldest ? oldestNode : process.execPath;
      assert.ok((await exec(runtime, ["--version"])).stdout.startsWith(`v${version}`));
      // Each run gets its own directory, so that it cannot see an earlier run's files.
      const cwd = mkdtempSync(join(folder, "run-"));
      const command = [runtime, join(folder, "node_modules/.bin/quorate")];
      await useCommand(cwd, command, command);
      const ports = (await freePorts(3)).map(String);
      const { stdout, stderr } = await exec(runtime, [join(folder, "program.js"), ...ports], { cwd, env });
      assert.deepEqual(JSON.parse(stdout), { result: 42, greeting: "hello" });
      assert.equal(stderr, "");
      const imports = readApiList(root).map(({ specifier }) => `await import("${specifier}");`);
      await exec(runtime, ["--input-type=module", "--eval", imports.join("")], { cwd, env });
    });

  test("npx runs the packed file without an installation", { skip: isShort }, () => {
    const npx = ["npx", "--yes", `--package=${fullTarball()}`, "quorate"];
    return useCommand(project("npx"), npx, [join(folder, "node_modules/.bin/quorate")]);
  });
}

describeClientPackage(context);
describeArchive(context, unpack);
describeReplicatedApp(context, unpack);
describeOtherPlatforms(context, unpack);

function importOfEveryName(): string {
  const statements = readApiList(root).map(({ specifier, names }, index) => {
    const items = names.map(({ name }) => `${name} as ${name}_${index}`);
    return `import type { ${items.join(", ")} } from "${specifier}";`;
  });
  return statements.join("\n");
}

const typedProgram = `
import { startMember, type StateMachine } from "quorate";
import { connect, type WatchEvent } from "quorate/client";
import { type Member, MemberError } from "quorate/member";
import { RawNode } from "quorate/raft";
import { runPlan } from "quorate/sim";

const machine: StateMachine<number> = {
  apply: (commands) => commands.map(({ index }) => index),
  snapshot: () => new Uint8Array(),
  restore: () => ({ write: () => undefined, finish: () => undefined, abort: () => undefined }),
};
export async function run(): Promise<number> {
  const member: Member<number> = await startMember({ name: "a", dataDir: "a", peers: { a: "127.0.0.1:1" }, stateMachine: machine });
  const client = await connect({ endpoints: ["127.0.0.1:1"] });
  const first: WatchEvent | null = null;
  console.log(first, client, RawNode, runPlan, MemberError);
  return member.propose(new Uint8Array());
}
// @ts-expect-error A member's result has the machine's type: were everything "any", this line would be an error.
export const wrong: Promise<string> = run();
`;

const page = `
import { MemoryStorage, noData, RawNode, Role } from "quorate/raft";

const storage = new MemoryStorage();
const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
storage.applySnapshot({ metadata: { index: 1, term: 1, confState }, data: noData });
storage.setHardState({ term: 1, vote: 0, commit: 1 });
const node = new RawNode({ id: 1, electionTicks: 10, heartbeatTicks: 1, storage, random: { below: () => 0 } });
while (node.status().role !== Role.leader) {
  node.tick();
  while (node.hasReady()) {
    const ready = node.ready();
    if (ready.hardState !== null) storage.setHardState(ready.hardState);
    storage.append(ready.entries);
    node.advance();
  }
}
say("leader of term " + node.status().term);
`;

describe("installed from the repository's git address", { skip: isShort }, () => {
  const fromGit = project("git");
  before(() => exec("npm", ["install", `git+file://${root}`], { cwd: fromGit, env }));

  describeLeanInstallation(fromGit);
  test("the command serves a cluster, and programs embed members, servers and clients", () =>
    useInstalled(fromGit));
});

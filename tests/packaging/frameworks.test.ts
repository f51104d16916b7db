/** The recipes of docs/installation.md for Next.js and for hot reload, run by the real tools with the packed package. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { before, describe, test } from "node:test";
import { promisify } from "node:util";
import { freePort, Subprocess, until } from "@quorate/testkit";
import { context, findTarball, linkPeers, unpack } from "./projects.ts";

const exec = promisify(execFile);
const { env } = context;
/** Each tool sets the variable itself, unless it is set already. */
const withoutMode = { ...env, NODE_ENV: undefined };
const page = readFileSync(join(import.meta.dirname, "../../docs/installation.md"), "utf8");
const fixture = (name: string): string => readFileSync(join(import.meta.dirname, "hosts", name), "utf8");

/** The page's block that begins with this file's name. */
function recipe(file: string): string {
  const blocks = page.matchAll(/^```js\n\/\/ (\S+)\n(.*?)^```/gms);
  return blocks.find(([, name]) => name === file)?.[2] ?? assert.fail(`the page has no ${file}`);
}

function edit(text: string, search: string, replacement: string): string {
  assert.ok(text.includes(search), search);
  return text.replaceAll(search, replacement);
}

/** A watcher never sees a part of the text. */
function save(folder: string, file: string, text: string): void {
  const path = join(folder, file);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${folder}.saving`, text);
  renameSync(`${folder}.saving`, path);
}

before(findTarball);

test("Vite's SSR: after each edit, only the new task, job and commands run", async () => {
  let code = recipe("jobs.js");
  const cwd = context.project("vite", { "jobs.js": code, "server.js": fixture("vite-server.mjs") });
  await unpack(cwd);
  linkPeers(cwd, ["vite"]);
  await using server = new Subprocess([process.execPath, "server.js"], { cwd, env: withoutMode });
  const call = (name: string): Promise<string> => {
    server.write(name);
    return server.line(new RegExp(`^${name}: `));
  };
  await server.line("consumer started");
  await server.line("report sent");
  assert.equal(await call("pay"), "pay: 5");

  code = edit(edit(code, "consumer started", "consumer 2"), "report sent", "report 2");
  code = edit(edit(code, "* * * * * *", "*/2 * * * * *"), "pay:", "tip:");
  save(cwd, "jobs.js", code);
  await server.line("consumer 2");
  await server.line("report 2");
  assert.equal(await call("tip"), "tip: 10");

  // Without the close, as in a program that does not follow the page.
  code = edit(edit(code, " 2", " 3"), "await globalThis.till?.close();", "");
  const upgrade =
    "{ migrate: ({ cents }) => ({ paid: cents }), commands: { refund: (s, n) => (s.paid -= n) } }";
  save(cwd, "jobs.js", edit(code, '"till", definition', `"till", definition.upgrade(${upgrade})`));
  await server.line("consumer 3");
  assert.equal(await call("activate"), "activate: undefined");
  assert.equal(await call("refund"), "refund: 5");

  const printed = (pattern: RegExp): string[] => server.output.match(pattern) ?? [];
  await until(() => printed(/^report 3$/gm).length >= 2);
  assert.match(printed(/^report .*/gm).join(), /^(?:report sent,)+(?:report 2,)+(?:report 3,?)+$/);
  assert.deepEqual(printed(/^consumer .*/gm), ["consumer started", "consumer 2", "consumer 3"]);
});

test("Vite's production build: a module that runs twice fails, and its first job goes on", async () => {
  const cwd = context.project("vite-build", {
    "jobs.js": recipe("jobs.js"),
    "server.js": fixture("vite-build.mjs"),
  });
  await unpack(cwd);
  linkPeers(cwd, ["vite"]);
  await using server = new Subprocess([process.execPath, "server.js"], { cwd, env: withoutMode });
  await server.line('rejected: singleton "consumer" is already declared');
  await until(() => /rejected:.*report sent/s.test(server.output));
  assert.deepEqual(server.output.match(/^consumer .*/gm), ["consumer started"]);
});

describe("Next.js", { skip: context.isShort, timeout: 1_800_000 }, () => {
  const next = "node_modules/next/dist/bin/next";
  // The added setting turns off the check for updates.
  const config = edit(recipe("next.config.mjs"), "output:", "experimental: { agentUpgrade: false }, output:");
  let cwd = "";
  before(async () => {
    cwd = context.project("next", { "package.json": "{}" });
    const packages = [context.fullTarball(), "next@16", "react@19", "react-dom@19"];
    await exec("npm", ["install", ...packages], { cwd, env, timeout: 300_000 });
    for (const file of ["instrumentation.js", "app/visits/route.js"]) save(cwd, file, recipe(file));
    const options = "join({ ...JSON.parse(process.env.JOIN_OPTIONS),";
    save(cwd, "start-cluster.js", edit(recipe("start-cluster.js"), "join({", options));
    save(cwd, "app/api/route.js", fixture("next-route.mjs"));
    save(cwd, "app/again/route.js", fixture("next-second-schedule.mjs"));
  });

  /** Returns the standalone output, in a folder where the project's `node_modules` is out of reach. */
  async function build(name: string, bundler: string, settings: string): Promise<string> {
    save(cwd, "next.config.mjs", settings);
    rmSync(join(cwd, ".next"), { recursive: true, force: true });
    const dataDir = join(cwd, "data-of-build");
    const buildEnv = { ...env, JOIN_OPTIONS: JSON.stringify({ dataDir }) };
    // Beside other drills, webpack needs minutes.
    await exec(process.execPath, [next, "build", `--${bundler}`], { cwd, env: buildEnv, timeout: 420_000 });
    assert.ok(!existsSync(dataDir), "the build has joined");
    const output = context.project(name);
    cpSync(join(cwd, ".next/standalone"), output, { recursive: true, verbatimSymlinks: true });
    return output;
  }

  async function start(folder: string, args: readonly string[], options: object = { clientPort: 0 }) {
    const PORT = String(await freePort());
    const variables = { HOSTNAME: "127.0.0.1", PORT, NEXT_MANUAL_SIG_HANDLE: "true" };
    const server = new Subprocess([process.execPath, ...args], {
      cwd: folder,
      env: { ...withoutMode, ...variables, JOIN_OPTIONS: JSON.stringify(options) },
    });
    const request = async (path: string, method = "GET"): Promise<unknown> =>
      (await fetch(`http://127.0.0.1:${PORT}${path}`, { method })).json();
    return Object.assign(server, { request });
  }

  async function checkServer(folder: string, args: readonly string[]): Promise<void> {
    await using server = await start(folder, args);
    await server.line("report sent");
    assert.equal(await server.request("/visits"), 1);
    assert.deepEqual(await server.request("/api"), { statuses: [200, 200], schedules: ["report"] });
    assert.equal(await server.request("/again"), "already-exists");
    const reports = (): number => server.output.split("report sent").length;
    const earlier = reports();
    await until(() => reports() > earlier);
    const late = server.request("/api", "POST");
    await server.line("task started");
    const exit = server.stop("SIGTERM");
    assert.equal(await late, 2, server.output);
    assert.equal((await exit).code, 0, server.output);
    assert.match(server.output, /task ended, held: true/);
  }

  for (const bundler of ["turbopack", "webpack"])
    describe(`built by ${bundler}`, () => {
      let output = "";
      before(async () => (output = await build(bundler, bundler, config)));

      test("the standalone server joins without a request, and SIGTERM ends requests, then tasks", () =>
        checkServer(output, ["server.js"]));

      test("next start does the same", () => checkServer(cwd, [next, "start", "--hostname=127.0.0.1"]));

      test("a server that waits for its peers serves no request, and exits on SIGTERM", async () => {
        const [port = 0, absent] = await context.freePorts(2);
        const dataDir = join(output, "data");
        const peers = [`127.0.0.1:${port}`, `127.0.0.1:${absent}`];
        const options = { peers, host: "127.0.0.1", port, expect: 3, dataDir, secret: "s".repeat(32) };
        await using server = await start(output, ["server.js"], options);
        await until(() => existsSync(dataDir));
        const request = assert.rejects(server.request("/visits"));
        await server.line("quorate init");
        assert.equal((await server.stop("SIGTERM")).code, 0, server.output);
        await request;
      });

      test("a server whose join fails exits with the error", async () => {
        await using server = await start(output, ["server.js"], { expect: "three" });
        await until(() => server.pid === null);
        assert.equal((await server.ended).code, 1, server.output);
        assert.match(server.output, /expect/);
      });
    });

  test("without serverExternalPackages, the error names that setting", async () => {
    const output = await build("bundled", "turbopack", edit(config, '"quorate"', ""));
    await using server = await start(output, ["server.js"]);
    await server.line('serverExternalPackages: ["quorate"]');
  });

  test("next dev joins at its start, an edited route has the same cluster, and a schedule can be replaced", async () => {
    save(cwd, "next.config.mjs", config);
    await using server = await start(cwd, [next, "dev", "--hostname=127.0.0.1"]);
    try {
      await server.line("report sent");
      assert.equal(await server.request("/visits"), 1);
      save(cwd, "app/visits/route.js", edit(recipe("app/visits/route.js"), "add()", "get().then(String)"));
      await until(async () => typeof (await server.request("/visits")) === "string");
      assert.ok(Number(await server.request("/visits")) >= 1);
      assert.equal(await server.request("/again"), "replaced");
      await server.line("second report");
    } finally {
      // Unlike SIGKILL, this also stops the child process.
      await server.stop("SIGTERM");
    }
  });
});

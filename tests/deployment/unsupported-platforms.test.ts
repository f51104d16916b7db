import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";

const root = resolve(import.meta.dirname, "../..");
const launcher = join(root, "packages/cli/bin/quorate.js");
const lmdbModule = join(root, `node_modules/@lmdb/lmdb-linux-${process.arch}/node.napi.glibc.node`);

/** Everything that Node prints. */
function node(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
  const options = { env: { ...process.env, ...env }, timeout: 100_000 };
  return new Promise((done) =>
    execFile(process.execPath, args, options, (_, out, errors) => done(out + errors)),
  );
}

/** A program that prints how each function ends. */
function calling(t: TestContext, ...names: readonly ("join" | "startMember")[]): string {
  const folder = scratch(t);
  const dataDir = join(folder, "data");
  const settings = {
    join: { dataDir },
    startMember: { name: "a", dataDir, peers: { a: "127.0.0.1:0" }, stateMachine: {} },
  };
  writeFileSync(
    join(folder, "app.mjs"),
    `import * as quorate from ${JSON.stringify(import.meta.resolve("@quorate/quorate"))};
for (const name of ${JSON.stringify(names)})
  console.log(name, await quorate[name](${JSON.stringify(settings)}[name]).then((one) => one.close()).then(() => "works", String));`,
  );
  return join(folder, "app.mjs");
}

async function serving(t: TestContext): Promise<string[]> {
  return [launcher, "serve", ...(await onlyMember(scratch(t))).flags];
}

test("under Deno, join(), startMember() and serve name Deno", async (t) => {
  const claim = '--import=data:text/javascript,process.versions.deno="2.9.6"';
  const printed = await node([claim, calling(t, "join", "startMember")]);
  assert.match(printed, /join JoinError: .*under Deno.*with Node.*\nstartMember Error: .*under Deno/);
  assert.match(await node([claim, ...(await serving(t))]), /^quorate: .*under Deno/);
});

test("under the permission model, join() names each missing flag, and works with all", async (t) => {
  const base = ["--permission", "--allow-fs-read=*"];
  const needed = ["--allow-worker", "--allow-addons", "--allow-net", "--allow-fs-write=*"];
  const missing = /JoinError: .*--allow-worker --allow-addons --allow-net .*--allow-fs-write=\S+data/;
  assert.match(await node([...base, calling(t, "join")]), missing);
  const printed = await node([...base, ...needed, calling(t, "join", "startMember")]);
  assert.match(printed, /join works\nstartMember Error: .*disables fsync.*Remove --permission/);
  const env = { NODE_OPTIONS: [...base, ...needed].join(" ") };
  assert.match(await node([calling(t, "join")], env), /JoinError: .*not in NODE_OPTIONS/);
  assert.match(await node(await serving(t), env), /quorate: .*disables fsync/);
  assert.match(
    await node(["--permission", `--allow-fs-read=${launcher}`, launcher]),
    /quorate: .*--allow-fs-read/,
  );
});

test("with a glibc that is too old, join() and serve name the version that the manual states", {
  skip: !existsSync(lmdbModule) && "there is no module for glibc",
}, async (t) => {
  const module = readFileSync(lmdbModule, "latin1");
  const minor = Math.max(...[...module.matchAll(/GLIBC_2\.(\d+)/g)].map(([, text]) => Number(text)));
  assert.match(
    readFileSync(join(root, "docs/platforms.md"), "utf8"),
    new RegExp(`glibc 2\\.${minor} or newer`),
  );
  // The system's loader rejects a module that asks for a future glibc.
  const env = { LMDB_PREBUILD: scratch(t) };
  const folder = join(env.LMDB_PREBUILD, "build/Release");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "lmdb.node"), module.replaceAll(`GLIBC_2.${minor}`, "GLIBC_9.99"), "latin1");
  const remedy = `.*too old.*GLIBC_9.99.*glibc 2\\.${minor}`;
  assert.match(await node([calling(t, "join")], env), new RegExp(`JoinError: ${remedy}`));
  assert.match(await node(await serving(t), env), new RegExp(remedy));
});

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { nodeVersionProblem } from "@quorate/foundation";
import { scratch } from "@quorate/testkit";
import { onlyMember, quorate, run } from "@quorate/testkit/fixtures/processes";
import type { CommandIo } from "../../packages/cli/src/client-commands/command-io.ts";
import { runChild } from "../../packages/cli/src/client-commands/processes/child-command.ts";
import { runCommand } from "../support/run-client-command.ts";
import { emulate } from "./emulated-platform.ts";

const root = resolve(import.meta.dirname, "../..");
const emulation = { skip: process.platform !== "linux" && "the emulation needs /proc" };
const ready = /ready to serve client requests/;

/** Arguments of a Node that claims to be another release. */
function claiming(version: string): string[] {
  return [
    `--import=data:text/javascript,Object.defineProperty(process.versions,"node",{value:"${version}"})`,
  ];
}

test("engines, launcher and library agree on the supported Node versions", {
  timeout: 60_000,
}, (t) => {
  const { engines } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { engines: unknown };
  assert.deepEqual(engines, { node: ">=26" });
  const installed = scratch(t);
  cpSync(join(root, "packages/cli/bin"), join(installed, "packages/cli/bin"), { recursive: true });
  mkdirSync(join(installed, "dist"));
  writeFileSync(join(installed, "package.json"), '{ "type": "module" }');
  writeFileSync(join(installed, "dist/main.js"), "");
  const needed = { "20.19.0": "26", "24.21.0": "26", "25.9.0": "26", "26.0.0": null, "27.0.0": null };
  for (const [version, minimum] of Object.entries(needed)) {
    const launcher = join(installed, "packages/cli/bin/quorate.js");
    const { status, stderr } = spawnSync(process.execPath, [...claiming(version), launcher], {
      encoding: "utf8",
    });
    assert.equal(status, minimum === null ? 0 : 1, version);
    assert.equal(/needs Node (\S+)/.exec(stderr)?.[1] ?? null, minimum);
    assert.equal(stderr.trim(), nodeVersionProblem(version) ?? "");
  }
});

test("in a checkout, npm start and npm test name the needed version on an older Node", () => {
  const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    scripts: Record<"start" | "test" | "prepare", string>;
  };
  const node = `node() { "${process.execPath}" '${claiming("24.21.0").join()}' "$@" --help; }`;
  for (const script of [scripts.start, scripts.test, scripts.prepare]) {
    const { status, stderr } = spawnSync("sh", ["-c", `${node}; ${script}`], { cwd: root, encoding: "utf8" });
    assert.deepEqual({ status, stderr }, { status: 1, stderr: `${nodeVersionProblem("24.21.0")}\n` }, script);
  }
});

test("on an older Node, starting a member fails and a client warns, both with the version", {
  timeout: 60_000,
}, (t) => {
  const dir = scratch(t);
  const program = `
    import { startMember, startServer } from "./packages/quorate/src/index.ts";
    import { createClient } from "./packages/client/src/index.ts";
    const place = { name: "a", dataDir: ${JSON.stringify(join(dir, "a"))} };
    const report = (error) => console.log(error.message);
    await startMember({ ...place, peers: { a: "127.0.0.1:1" }, stateMachine: {} }).catch(report);
    await startServer(place).catch(report);
    await createClient({ endpoints: ["127.0.0.1:1"] }).close();`;
  const args = [...claiming("24.21.0"), "--input-type=module", "--eval", program];
  const { stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    encoding: "utf8",
    timeout: 50_000,
  });
  const message = nodeVersionProblem("24.21.0");
  assert.equal(stdout, `${message}\n${message}\n`, stderr);
  assert.match(stderr, /QUORATE_NODE_VERSION.*needs Node 26/);
  assert.deepEqual(readdirSync(dir), []);
});

test(
  "on emulated Windows, a member serves, backs up, restarts, and is restored and rescued",
  emulation,
  async (t) => {
    const env = emulate("win32");
    const dir = scratch(t);
    const { flags, client } = await onlyMember(dir);
    const succeeds = async (...args: string[]): Promise<void> => {
      const { code, stderr } = await run(t, args, env);
      assert.equal(code, 0, stderr.join("\n"));
    };
    const keys = join(dir, "keys");
    await succeeds("encryption", "new-key", "--file", keys);
    const serve = ["serve", ...flags, "--encryption-keys-file", keys, "--snapshot-count", "1"];
    const backups = ["--backup-dir", join(dir, "backups"), "--backup-interval", "1s"];
    const first = quorate(t, [...serve, ...backups], env);
    await first.line(ready);
    const atMember = (...args: string[]) => runCommand(["--endpoints", client, ...args]);
    assert.equal((await atMember("put", "greeting", "hello")).code, 0);
    assert.match(await first.line(/"msg":"[^"]*backup/), /"level":"info"/);

    const defragmented = await atMember("defrag");
    assert.equal(defragmented.code, 1);
    assert.match(defragmented.stderr, /Windows cannot replace the database file/);
    assert.equal((await atMember("put", "after", "defrag")).code, 0);

    const snapshot = join(dir, "snapshot.db");
    await succeeds("snapshot", "save", snapshot, "--endpoints", client);
    await succeeds("export", join(dir, "export.jsonl"), "--endpoints", client);
    await first.stop("SIGKILL");
    assert.deepEqual(
      first.stderr.filter((line) => /emulated/.test(line)),
      [],
    );
    assert.deepEqual(readdirSync(join(dir, "a/registry")), ["journal"]);
    await succeeds("snapshot", "restore", snapshot, "--data-dir", join(dir, "restored"));
    await succeeds("snapshot", "convert", snapshot, join(dir, "etcd.db"));
    await succeeds("rescue", join(dir, "a"), "--yes");

    await quorate(t, serve, env).line(ready);
    assert.equal((await atMember("get", "greeting")).stdout, "greeting\nhello\n");
  },
);

test("on Windows, a local cluster stops its members gracefully", emulation, async (t) => {
  const dir = join(scratch(t), "data");
  const cluster = quorate(
    t,
    ["cluster", "--data-dir", dir, "--base-port", "0", "--members", "1"],
    emulate("win32"),
  );
  await cluster.line(/^m1 is the leader/);
  cluster.write("quit");
  assert.deepEqual(await cluster.ended, { code: 0, signal: null });
  assert.match(readFileSync(join(dir, "m1.log"), "utf8"), /"msg":"stopped"/);
});

test("on Windows, a Unix socket is rejected with the reason", emulation, async (t) => {
  const dir = scratch(t);
  const { flags } = await onlyMember(dir);
  const { code, stderr } = await run(
    t,
    ["serve", ...flags, "--listen-client-urls", `unix://${dir}/socket`],
    emulate("win32"),
  );
  assert.equal(code, 1);
  assert.match(stderr.join("\n"), /no Unix sockets on Windows/);
});

test(
  "on emulated macOS, a member ignores Finder files and reports metrics without /proc",
  emulation,
  async (t) => {
    const dir = scratch(t);
    const { flags, client } = await onlyMember(dir);
    mkdirSync(join(dir, "a/log"), { recursive: true });
    for (const name of ["a/.DS_Store", "a/log/.DS_Store", "a/log/._identity"])
      writeFileSync(join(dir, name), "");
    await quorate(t, ["serve", ...flags], emulate("darwin")).line(ready);
    assert.equal((await runCommand(["--endpoints", client, "put", "greeting", "hello"])).code, 0);
    const metrics = await (await fetch(`${client}/metrics`)).text();
    assert.match(metrics, /^process_resident_memory_bytes [1-9]/m);
    assert.doesNotMatch(metrics, /^process_\w+ NaN/m);
  },
);

test("a command that spawn rejects at once, as it does a batch file on Windows, counts as not started", async () => {
  const io: Partial<CommandIo> = { stdout: process.stdout, env: {} };
  const result = await runChild(io as CommandIo, [join(import.meta.filename, "program")], {
    env: {},
    stdin: "ignore",
  });
  assert.deepEqual(result, { ok: false, reason: "spawn ENOTDIR", exitCode: 127 });
});

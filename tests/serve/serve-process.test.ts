import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { get, type IncomingMessage } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import type { FailureReason } from "@quorate/foundation/log-events";
import { freePorts, type Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, quorate, run } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";
import { breakSyncVariable } from "./serve-broken-disk.ts";

const ready = /ready to serve client requests/;
const because = (reason: FailureReason): string => ` (event=start-failed reason=${reason})`;

test("a member stores a key, stops gracefully, and has the key after a restart", async (context) => {
  const { flags, client } = await onlyMember(scratch(context));
  const endpoints = ["--endpoints", client];
  const first = quorate(context, ["serve", ...flags, "--max-wals", "3"], { ETCD_NAME: "shadowed" });
  const line = JSON.parse(await first.line(ready)) as Record<string, unknown>;
  assert.equal(line["service"], "quorate");
  assert.equal(line["node"], "a");
  assert.equal(line["level"], "info");
  assert.ok(Number(line["term"]) > 0, "it has a leader when it is ready");
  assert.match(String(line["ts"]), /^\d{4}-\d\d-\d\dT/);
  assert.match(
    await first.line(/--max-wals/),
    /accepted for compatibility with etcd, but ignored: --max-wals"/,
  );
  assert.match(await first.line(/ETCD_NAME/), /ETCD_NAME has no effect: --name takes precedence/);
  const put = await run(context, ["put", ...endpoints, "greeting", "hello"]);
  assert.deepEqual(put, { code: 0, stdout: ["OK"], stderr: [] });
  assert.deepEqual(await first.stop("SIGTERM"), { code: 0, signal: null });
  assert.match(first.stderr.at(-1) ?? "", /"msg":"stopped"/);
  assert.deepEqual(first.stdout, []);

  const second = quorate(context, ["serve", ...flags, "--log-outputs", "stdout", "--log-format", "console"]);
  await second.line(ready);
  assert.match(second.stdout[0] ?? "", /^\d\d:\d\d:\d\d\.\d{3} INFO {2}a t0 i0 {4}starting {2}/);
  const get = await run(context, ["get", ...endpoints, "greeting"]);
  assert.deepEqual(get.stdout, ["greeting", "hello"]);
  // As npx does with a Ctrl-C that the terminal sent to both.
  second.signal("SIGINT");
  assert.deepEqual(await second.stop("SIGINT"), { code: 0, signal: null });
});

test("a member runs with tuned memory settings, unless the user has set others", {
  skip: process.platform === "linux" ? false : "needs /proc",
}, async (context) => {
  const dir = scratch(context);
  for (const [chosen, expected] of [
    ["", /--max-semi-space-size=16\0.*quorate\.js\0serve\0/],
    ["--max-semi-space-size=8", /^[^\0]*\0[^\0]*quorate\.js\0serve\0/],
  ] as const) {
    const { flags } = await onlyMember(dir);
    const started = quorate(context, ["serve", ...flags], { NODE_OPTIONS: chosen });
    await started.line(/ready to serve client requests/);
    assert.match(readFileSync(`/proc/${started.child.pid}/cmdline`, "utf8"), expected);
    const environment = readFileSync(`/proc/${started.child.pid}/environ`, "utf8");
    assert.equal(environment.includes("MALLOC_ARENA_MAX=2"), chosen === "");
    await started.stop("SIGTERM");
  }
});

test("a member that is killed leaves its compiled code to the next start, which replaces it only if it is damaged", async (context) => {
  const dir = scratch(context);
  const cache = join(dir, "cache");
  const { flags, client } = await onlyMember(dir);
  /** Returns the file of the server's code. */
  const runOnce = async (): Promise<string> => {
    const member = quorate(context, ["serve", ...flags], { NODE_COMPILE_CACHE: cache });
    await member.line(ready);
    // The cache is written in the event-loop iteration of that line.
    assert.equal((await fetch(`${client}/version`)).status, 200);
    await member.stop("SIGKILL");
    const names = readdirSync(cache, { recursive: true, encoding: "utf8" });
    assert.ok(names.length > 10);
    return join(cache, names.find((name) => name.includes("quorate-")) ?? "missing");
  };
  const file = await runOnce();
  const writtenAtMs = lstatSync(file).mtimeMs;
  await runOnce();
  assert.equal(lstatSync(file).mtimeMs, writtenAtMs);
  const damaged = readFileSync(file).fill(0xff, 1000, 100_000);
  writeFileSync(file, damaged);
  await runOnce();
  assert.ok(!readFileSync(file).equals(damaged));
});

test("a member that is waiting for its peers exits immediately on a stop signal", async (context) => {
  const { flags, peer } = await onlyMember(scratch(context));
  const alone = quorate(context, ["serve", ...flags, "--initial-cluster", `a=${peer},b=http://127.0.0.1:1`]);
  await alone.line(/"event":"bootstrap-waiting"/);
  assert.deepEqual(await alone.stop("SIGTERM"), { code: 0, signal: null });
});

test("a startup failure is reported in one line, with a remedy", async (context) => {
  const dir = scratch(context);
  const { flags, client, peer } = await onlyMember(dir);
  const place = (url: string): string => url.replace("http://", "");
  const refusal = async (args: readonly string[], code = 1): Promise<string> => {
    const ended = await run(context, ["serve", ...flags, ...args, "--log-outputs", join(dir, "log")]);
    assert.equal(ended.stderr.length, 1, ended.stderr.join("\n"));
    assert.equal(ended.code, code, ended.stderr[0]);
    return ended.stderr[0] ?? "";
  };

  for (const [url, flag] of [
    [client, "--listen-client-urls"],
    [peer, "--listen-peer-urls"],
  ] as const) {
    const blocker = createServer().listen(Number(new URL(url).port), "127.0.0.1");
    context.after(() => blocker.close());
    await once(blocker, "listening");
    assert.equal(
      await refusal([]),
      `quorate: cannot listen on ${place(url)}: the port is in use. Stop the process that uses it, or choose another port with ${flag}${because("address-in-use")}`,
    );
    blocker.close();
    await once(blocker, "close");
  }

  mkdirSync(join(dir, "etcd/member/wal"), { recursive: true });
  assert.equal(
    await refusal(["--data-dir", join(dir, "etcd")]),
    `quorate: ${dir}/etcd holds data of etcd, which Quorate cannot use directly: choose another --data-dir, and copy the keys of a running etcd with quorate import, or restore a snapshot of that etcd, or its member/snap/db, with quorate snapshot restore${because("wrong-data")}`,
  );
  writeFileSync(join(dir, "file"), "");
  assert.equal(
    await refusal(["--data-dir", join(dir, "file")]),
    `quorate: --data-dir ${dir}/file cannot be used: a file is in the way; choose another directory${because("other")}`,
  );
  mkdirSync(join(dir, "occupied"));
  writeFileSync(join(dir, "occupied", "log"), "");
  const occupied = await refusal(["--data-dir", join(dir, "occupied")]);
  assert.match(
    occupied,
    new RegExp(`^quorate: ${dir}/occupied/log.*: .*choose another --data-dir \\(event=`),
  );
  assert.equal(
    await refusal(["--config-file", join(dir, "none")], 2),
    `quorate: --config-file ${dir}/none: there is no such file${because("bad-configuration")}`,
  );
  assert.equal(
    await refusal(["--log-level", "loud"], 2),
    `quorate: --log-level loud: the value must be debug, info, warn, error, dpanic, panic or fatal${because("bad-configuration")}`,
  );

  const running = quorate(context, ["serve", ...flags]);
  await running.line(ready);
  const other = await onlyMember(dir);
  const elsewhere = other.flags.filter((flag) => flag !== "--name" && flag !== "a");
  const second = await run(context, [
    "serve",
    "--name",
    "a",
    ...elsewhere,
    "--log-outputs",
    join(dir, "log"),
  ]);
  assert.deepEqual(second, {
    code: 1,
    stdout: [],
    stderr: [
      `quorate: ${dir}/a is in use by another running member; stop that one, or choose another --data-dir${because("data-locked")}`,
    ],
  });
  await running.stop("SIGTERM");
  const foreign = await refusal(["--name", "b", "--initial-cluster", `a=${peer},b=http://127.0.0.1:1`]);
  assert.ok(foreign.startsWith(`quorate: ${dir}/a belongs to another member or another cluster: `), foreign);
});

test("an unwritable data directory is rejected", {
  skip: process.getuid?.() === 0 ? "root may write everywhere" : false,
}, async (context) => {
  const dir = scratch(context);
  mkdirSync(join(dir, "closed"));
  chmodSync(join(dir, "closed"), 0o500);
  const ended = await run(context, ["serve", "--data-dir", join(dir, "closed", "a")]);
  assert.deepEqual(ended.stderr, [
    `quorate: --data-dir ${dir}/closed/a cannot be used: this user may not write there; change its owner (chown) or choose another directory${because("permission-denied")}`,
  ]);
});

test("a member whose disk fails exits with code 70 and one clear line", async (context) => {
  const dir = scratch(context);
  const { flags, client } = await onlyMember(dir);
  const trigger = join(dir, "broken");
  const preload = pathToFileURL(join(import.meta.dirname, "serve-broken-disk.ts")).href;
  const env = { NODE_OPTIONS: `--import ${preload}`, [breakSyncVariable]: trigger };
  const member = quorate(context, ["serve", ...flags, "--log-outputs", "stdout"], env);
  await member.line(ready);
  writeFileSync(trigger, "");
  await runCommand(["put", "--endpoints", client, "a", "b"]);
  assert.deepEqual(await member.ended, { code: 70, signal: null });
  const last = JSON.parse(member.stdout.at(-1) ?? "{}") as Record<string, unknown>;
  assert.equal(last["level"], "fatal");
  assert.deepEqual([last["event"], last["reason"]], ["member-failed", "io-error"]);
  assert.match(String(last["error"]), /EIO/);
  assert.deepEqual(member.stderr, [`quorate: ${String(last["msg"])} (event=member-failed reason=io-error)`]);
});

test("SIGHUP reopens the log file", async (context) => {
  const dir = scratch(context);
  const { flags } = await onlyMember(dir);
  const file = join(dir, "log", "a.log");
  const member = quorate(context, ["serve", ...flags, "--log-outputs", `${file},stdout`]);
  await member.line(ready);
  renameSync(file, `${file}.1`);
  member.signal("SIGHUP");
  await member.line(/log-reopened/);
  await member.stop("SIGTERM");
  assert.match(readFileSync(`${file}.1`, "utf8"), ready);
  assert.match(readFileSync(file, "utf8"), /"msg":"stopped"/);
});

test("SIGHUP before a member is ready reloads its encryption keys", {
  skip: process.platform === "win32",
  timeout: 30_000,
}, async (context) => {
  const dir = scratch(context);
  const [a, b] = [await onlyMember(dir), await onlyMember(join(dir, "other"))];
  const keys = join(dir, "keys");
  const addKey = (name: string): void =>
    writeFileSync(keys, `${name} ${Buffer.alloc(32, name).toString("base64")}\n`, { flag: "a" });
  addKey("first");
  const shared = ["--initial-cluster", `a=${a.peer},b=${b.peer}`, "--encryption-keys-command", `cat ${keys}`];
  const member = quorate(context, ["serve", ...a.flags, ...shared]);
  await member.line(/"event":"identity"/);
  addKey("second");
  member.signal("SIGHUP");
  await member.line(/log-reopened/);
  quorate(context, ["serve", ...b.flags.with(1, "b"), ...shared]);
  assert.match(await member.line(/encryption-keys-loaded/), /"second"/);
});

test("SIGHUP does not kill a member that is starting", {
  skip: process.platform === "win32",
}, async (context) => {
  const pipe = join(scratch(context), "config.yaml");
  execFileSync("mkfifo", [pipe]);
  const member = quorate(context, ["serve", "--config-file", pipe]);
  // Opening resolves when the member begins to read its configuration.
  await using file = await open(pipe, "w");
  member.signal("SIGHUP");
  await file.write("initial-cluster-state: sideways\n");
  await file.close();
  assert.equal((await member.ended).signal, null);
  assert.match(member.stderr.join("\n"), /sideways/);
});

test("the version is printed in the format that etcd's test harness expects", async (context) => {
  for (const args of [["--version"], ["version"], ["serve", "--version"], ["serve", "-version"]]) {
    const { code, stdout } = await run(context, args);
    assert.equal(code, 0);
    assert.match(stdout[0] ?? "", /^etcd Version: 3\.\d+\.\d+$/);
    assert.match(stdout[1] ?? "", /^Quorate Version: \d+\.\d+\.\d+$/);
    assert.match(stdout.join("\n"), /^Git SHA: .+\nNode Version: v\d+.+\nPlatform: \w+\/\w+/m);
  }
});

test("--help lists commands, and a wrong command or misplaced flag gets a hint", async (context) => {
  const help = await run(context, ["--help"]);
  assert.equal(help.code, 0);
  for (const command of ["serve", "cluster", "put", "completion", "version"])
    assert.match(help.stdout.join("\n"), new RegExp(`^ {2}${command} `, "m"));
  const wrong = await run(context, ["clustr"]);
  assert.deepEqual(
    [wrong.code, wrong.stderr],
    [2, ["quorate: unknown command 'clustr'", "(Did you mean cluster?)"]],
  );
  const misplaced = await run(context, ["--data-dir", "x"]);
  assert.deepEqual(
    [misplaced.code, misplaced.stderr.at(-1)],
    [2, "--data-dir is a flag of a member: quorate serve --data-dir …"],
  );
});

test("--initial-cluster is ignored once the member has data", async (context) => {
  const { flags } = await onlyMember(scratch(context));
  const wrong = ["--initial-cluster", "b=http://127.0.0.1:1"];
  const refused = await run(context, ["serve", ...flags, ...wrong]);
  assert.equal(refused.code, 2);
  const first = quorate(context, ["serve", ...flags]);
  await first.line(ready);
  await first.stop("SIGTERM");
  const second = quorate(context, ["serve", ...flags, ...wrong]);
  await second.line(ready);
});

test("responses carry the stored cluster ID, even after the token changes", async (context) => {
  const { flags, client } = await onlyMember(scratch(context));
  const clusterId = async (token: string): Promise<string> => {
    const member = quorate(context, ["serve", ...flags, "--initial-cluster-token", token]);
    await member.line(ready);
    const answer = await fetch(`${client}/v3/kv/range`, { method: "POST", body: '{"key":"aw=="}' });
    const { header } = (await answer.json()) as { readonly header: { readonly cluster_id: string } };
    await member.stop("SIGTERM");
    return header.cluster_id;
  };
  const first = await clusterId("one");
  assert.match(first, /^\d+$/);
  assert.equal(await clusterId("two"), first);
});

test("with port 0, the assigned port is advertised to clients", async (context) => {
  const { flags } = await onlyMember(scratch(context));
  const anyPort = [
    "--listen-client-urls",
    "http://127.0.0.1:0",
    "--advertise-client-urls",
    "http://localhost:0",
  ];
  const member = quorate(context, ["serve", ...flags, ...anyPort]);
  const { clientUrls } = JSON.parse(await member.line(ready)) as { readonly clientUrls: readonly string[] };
  const [url = ""] = clientUrls;
  assert.match(url, /^http:\/\/127\.0\.0\.1:[1-9]\d*$/);
  // A member publishes its client URLs only after it has started serving.
  let told: string | undefined;
  while (told === undefined) {
    const { code, stdout, stderr } = await runCommand(["member", "list", "--endpoints", url]);
    assert.equal(code, 0, stderr);
    told = /http:\/\/localhost:\d+/.exec(stdout)?.[0];
  }
  assert.equal(told, url.replace("127.0.0.1", "localhost"));
});

test("a stale Unix socket file is replaced, and one in use is not", async (context) => {
  const dir = scratch(context);
  const path = join(dir, "client.sock");
  const socket = ["--listen-client-urls", `unix://${path}`];
  const { flags } = await onlyMember(join(dir, "one"));
  const first = quorate(context, ["serve", ...flags, ...socket]);
  await first.line(ready);
  await first.stop("SIGKILL");
  assert.ok(lstatSync(path).isSocket());
  await quorate(context, ["serve", ...flags, ...socket]).line(ready);

  const { flags: others } = await onlyMember(join(dir, "two"));
  const refused = await run(context, ["serve", ...others, ...socket]);
  assert.equal(refused.code, 1);
  assert.match(refused.stderr.at(-1) ?? "", /cannot listen on unix:.*the file exists, and is in use/);
  const health = get({ socketPath: path, path: "/health" });
  const [answer] = (await once(health, "response")) as [IncomingMessage];
  answer.resume();
  assert.equal(answer.statusCode, 200);
});

test("a regular file at the socket path is reported with a remedy", async (context) => {
  const dir = scratch(context);
  const { flags } = await onlyMember(dir);
  const url = `unix://${join(dir, "file")}`;
  writeFileSync(join(dir, "file"), "");
  const { code, stderr } = await run(context, ["serve", ...flags, "--listen-client-urls", url]);
  assert.equal(code, 1);
  assert.equal(
    stderr.at(-1),
    `quorate: cannot listen on ${url}: the file exists, and is in use or is not a socket; stop the program that uses it, or choose another path${because("address-in-use")}`,
  );
});

test("with separate HTTP URLs, the other client URLs serve only gRPC", async (context) => {
  const { flags, client } = await onlyMember(scratch(context));
  const [port] = await freePorts(1);
  const http = `http://127.0.0.1:${port}`;
  await quorate(context, ["serve", ...flags, "--listen-client-http-urls", http]).line(ready);
  assert.equal((await fetch(`${http}/health`)).status, 200);
  assert.equal((await fetch(`${client}/health`)).status, 404);
  assert.equal((await runCommand(["put", "--endpoints", client, "k", "v"])).code, 0);
});

test("a member rejoins its cluster after its token changes", async (context) => {
  const dir = scratch(context);
  const members = [await onlyMember(join(dir, "a")), await onlyMember(join(dir, "b"))] as const;
  const cluster = `a=${members[0].peer},b=${members[1].peer}`;
  const startAll = (tokens: readonly (readonly string[])[]): readonly Subprocess[] =>
    members.map(({ flags }, at) =>
      quorate(context, [
        ...["serve", ...flags, "--name", at === 0 ? "a" : "b", "--initial-cluster", cluster],
        ...(tokens[at] ?? []),
      ]),
    );
  const endpoints = ["--endpoints", members.map(({ client }) => client).join(",")];
  const one = ["--initial-cluster-token", "one"];
  const first = startAll([one, one]);
  await Promise.all(first.map((member) => member.line(ready)));
  assert.equal((await runCommand(["put", ...endpoints, "kept", "yes"])).code, 0);
  for (const { child } of first) child.kill("SIGTERM");
  await Promise.all(first.map(({ ended }) => ended));

  const second = startAll([["--initial-cluster-token", "two"], []]);
  await Promise.all(second.map((member) => member.line(ready)));
  assert.equal((await runCommand(["get", ...endpoints, "kept"])).stdout, "kept\nyes\n");
});

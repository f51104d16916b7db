/**
 * The remedies in messages work: the commands and flags that they name exist, and each suggested command is run after
 * the failure that suggests it.
 */

import assert from "node:assert/strict";
import { globSync, mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { findFlag } from "@quorate/daemon/config";
import { freePorts, type Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, quorate, run } from "@quorate/testkit/fixtures/processes";
import type { Command } from "commander";
import { registerClientCommands } from "../../packages/cli/src/client-commands/register-client-commands.ts";
import { registerCluster } from "../../packages/cli/src/cluster/register-cluster.ts";
import { registerCompletion } from "../../packages/cli/src/completion/register-completion.ts";
import { makeProgram, registerVersion } from "../../packages/cli/src/program.ts";
import { registerLab } from "../../packages/cli/src/register-lab.ts";
import { registerServe } from "../../packages/cli/src/serve/register-serve.ts";
import { registerSim } from "../../verification/commands/src/sim/register-sim.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const packages = resolve(import.meta.dirname, "../../packages");
const ready = /ready to serve client requests/;

function wholeProgram(): Command {
  const program = makeProgram();
  for (const register of [registerServe, registerCluster, registerClientCommands, registerSim, registerLab])
    register(program);
  registerCompletion(program);
  registerVersion(program);
  return program;
}

function allFlags(command: Command): string[] {
  return [...command.options.map(({ long }) => long ?? ""), ...command.commands.flatMap(allFlags)];
}

test("every command and flag that a message mentions exists", () => {
  const program = wholeProgram();
  const flags = new Set(allFlags(program));
  const isFlag = (name: string): boolean =>
    flags.has(`--${name}`) ||
    findFlag(name) !== undefined ||
    (name === "max-old-space-size" && process.allowedNodeEnvironmentFlags.has(name)) ||
    ["help", "version", "flag", "some-flag"].includes(name);
  const wrong: string[] = [];
  let commands = 0;
  for (const file of globSync(
    "{cli,terminal,../verification/commands,client,coordination,etcd-client,daemon,doctor,server,member,machine-member,storage,store,transport}/src/**/*.ts",
    {
      cwd: packages,
    },
  )) {
    // Their flags are those of git and of Node.
    if (
      [
        "../verification/commands/src/sim/commit.ts",
        "../verification/commands/src/sim/worker-pool.ts",
        "daemon/src/node-settings.ts",
        "cli/src/serve/v8-settings.ts",
        "daemon/src/assembly/memory-gauge.ts",
        "cli/src/client-commands/doctor/read-logs.ts",
      ].includes(file)
    )
      continue;
    for (const [at, line] of readFileSync(join(packages, file), "utf8").split("\n").entries()) {
      if (/^\s*(?:\*|\/\/|\/\*)/.test(line) || !/["'`]|^\S|^ {2}/.test(line)) continue;
      const place = `${file}:${at + 1}`;
      for (const [, before, first = "", second = ""] of line.matchAll(
        /(^|.)\bquorate ([a-z][a-z-]+)(?: ([a-z][a-z-]+|\$\{))?/g,
      )) {
        const command = program.commands.find((each) => each.name() === first);
        if (command === undefined) {
          // Without a quotation mark it may be prose about the program.
          if (first !== "help" && before === "'") wrong.push(`${place}: quorate ${first}`);
        } else if (
          command.commands.length > 0 &&
          second !== "${" &&
          !(first === "lab" && second === "") &&
          !command.commands.some((each) => each.name() === second)
        ) {
          wrong.push(`${place}: quorate ${first} ${second}`);
        }
        commands++;
      }
      // The doctor's remedies name the flags of other programs too.
      if (file.includes("doctor/") && /\b(?:etcd|etcdctl|etcdutl|kubectl|kubeadm|k3s|fio)\b/.test(line))
        continue;
      for (const [, name = ""] of line.matchAll(/(?<=[\s"'`])--([a-z][a-z0-9-]*[a-z0-9])(?![a-z-])/g))
        if (!isFlag(name) && !line.includes(`npm install --${name} `)) wrong.push(`${place}: --${name}`);
    }
  }
  assert.deepEqual(wrong, []);
  assert.ok(commands > 50, `${commands} found`);
});

/** A failure, the remedy in its message, and the expected result of applying it. */
type Walk = {
  readonly fails: readonly string[];
  readonly message: RegExp;
  /** The arguments that the message describes. */
  readonly remedy: (words: RegExpExecArray) => readonly string[];
  readonly stdin?: string;
  readonly shows: RegExp;
};

const words = (text = ""): string[] => text.split(" ");

test("every remedy that a client command suggests works", async (context) => {
  const dir = scratch(context);
  const { flags, client } = await onlyMember(dir);
  await serveHere(context, flags);
  const there = ["--endpoints", client];
  const file = join(dir, "export.jsonl");
  const call = (args: readonly string[], stdin = "") => runCommand([...args, ...there], { stdin });
  const prepared = [
    ["put", "load/x", "1"],
    ["put", "k", "old"],
    ["export", file],
    ["put", "k", "new"],
  ];
  for (const args of prepared) assert.equal((await call(args)).code, 0);

  const walks: readonly Walk[] = [
    {
      fails: ["check", "perf", "--prefix", "load/"],
      message: /Delete them with 'quorate (.+)' first/,
      remedy: ([, command]) => words(command),
      shows: /^1\n$/,
    },
    {
      fails: ["lease", "revoke", "zz"],
      message: /as 'quorate (.+)' prints it/,
      remedy: ([, command]) => words(command),
      shows: /^found 0 leases\n/,
    },
    {
      fails: ["lease", "keep-alive", "77", "--once"],
      message: /'quorate (.+)' shows the existing leases/,
      remedy: ([, command]) => words(command),
      shows: /^found 0 leases\n/,
    },
    {
      fails: ["member", "remove", "zz"],
      message: /as 'quorate (.+)' prints it/,
      remedy: ([, command]) => words(command),
      shows: /, started, a, /,
    },
    {
      fails: ["import", "--file", file],
      message: /use (--on-conflict keep|--on-conflict \w+) or (--on-conflict keep)/,
      remedy: ([, , flag]) => ["import", "--file", file, ...words(flag)],
      shows: /^conflicts kept: 1$/m,
    },
    {
      fails: ["import", "--file", file],
      message: /use (--on-conflict overwrite) or/,
      remedy: ([, flag]) => ["import", "--file", file, ...words(flag)],
      shows: /^different: 0$/m,
    },
    {
      fails: ["user", "add", "ann"],
      message: /give (--interactive=false) and the password on standard input/,
      remedy: ([, flag = ""]) => ["user", "add", "ann", flag],
      stdin: "secret\n",
      shows: /^User ann created\n$/,
    },
    {
      fails: ["get", "k", "--user", "ann"],
      message: /give --user name:password or (--password)/,
      remedy: ([, flag = ""]) => ["get", "k", "--user", "ann", flag, "secret"],
      shows: /^k\n/,
    },
    {
      fails: ["get", "k", "--discovery-srv", "x"],
      message: /name the members with (--endpoints) host:2379/,
      remedy: ([, flag = ""]) => ["get", "k", flag, client],
      shows: /^k\n/,
    },
    {
      fails: ["snapshot", "save", file, "--endpoints", `${client},127.0.0.1:1`],
      message: /exactly one endpoint, but (--endpoints)/,
      remedy: () => ["snapshot", "save", join(dir, "snapshot")],
      shows: /^Snapshot saved at /,
    },
    {
      fails: ["member", "add", "b"],
      message: /give (--peer-urls) http:\/\/host:port/,
      remedy: ([, flag = ""]) => ["member", "add", "b", "--learner", flag, "http://127.0.0.1:1"],
      shows: / added to cluster /,
    },
  ];
  for (const { fails, message, remedy, stdin, shows } of walks) {
    const hasEndpoints = fails.includes("--endpoints");
    const failed = await (hasEndpoints ? runCommand(fails) : call(fails));
    const named = message.exec(failed.stderr);
    assert.ok(failed.code !== 0 && named !== null, `${fails.join(" ")}: ${failed.code} ${failed.stderr}`);
    const args = remedy(named);
    const done = await call(args, stdin);
    assert.equal(done.code, 0, `${args.join(" ")}: ${done.stderr}`);
    assert.match(done.stdout, shows, args.join(" "));
  }
});

test("every remedy that a failed start suggests works", async (context) => {
  const dir = scratch(context);
  const { flags, client } = await onlyMember(dir);
  const etcdDir = join(dir, "etcd");
  mkdirSync(join(etcdDir, "member", "wal"), { recursive: true });
  writeFileSync(join(dir, "plain"), "");

  const unknown = await run(context, ["serve", "--frob"]);
  const help = /quorate (serve --help) lists all/.exec(unknown.stderr.join("\n"));
  assert.ok(help !== null);
  assert.match((await run(context, words(help[1]))).stdout.join("\n"), /--force-new-cluster/);

  const forced = quorate(context, ["serve", ...flags, "--force-new-cluster"]);
  await forced.line(/no new cluster was created: the data directory is empty.*Remove --force-new-cluster/);
  await forced.line(ready);
  await forced.stop("SIGTERM");

  const ofEtcd = await run(context, ["serve", ...flags, "--data-dir", etcdDir]);
  assert.match(
    ofEtcd.stderr.join("\n"),
    /choose another --data-dir, and copy the keys of a running etcd with quorate import/,
  );
  const member = quorate(context, ["serve", ...flags]);
  await member.line(ready);
  assert.equal((await runCommand(["put", "a", "b", "--endpoints", client])).code, 0);
  await member.stop("SIGTERM");

  const rescued = join(dir, "rescued");
  const args = ["member", "rescue", "--data-dir", join(dir, "a"), "--new-data-dir", rescued, "--yes"];
  const made = await run(context, [...args, "--initial-cluster-token", "t2"]);
  assert.equal(made.code, 0, made.stderr.join("\n"));
  await quorate(context, ["serve", ...flags, "--data-dir", rescued, "--initial-cluster-token", "t2"]).line(
    ready,
  );
  assert.equal((await runCommand(["get", "a", "--print-value-only", "--endpoints", client])).stdout, "b\n");

  const taken = await run(context, [
    "cluster",
    "--data-dir",
    join(dir, "local"),
    "--base-port",
    new URL(client).port,
  ]);
  assert.match(taken.stderr.join("\n"), /choose free ports with --base-port 0/);
  const local = quorate(context, [
    "cluster",
    "--data-dir",
    join(dir, "local"),
    "--base-port",
    "0",
    "--members",
    "1",
  ]);
  await local.line(/^m1 is the leader/);
});

test("with repair disabled, a damaged member can be replaced by following its message", async (context) => {
  const dir = scratch(context);
  const ports = await freePorts(6);
  const names = ["a", "b", "c"];
  const url = (at: number): string => `http://127.0.0.1:${ports[at]}`;
  const start = (at: number, ...more: string[]): Subprocess =>
    quorate(context, [
      ...[
        "serve",
        "--name",
        names[at] ?? "",
        "--listen-client-urls",
        url(at),
        "--advertise-client-urls",
        url(at),
      ],
      ...["--listen-peer-urls", url(at + 3), "--initial-advertise-peer-urls", url(at + 3), ...more],
    ]);
  const cluster = names.map((name, at) => `${name}=${url(at + 3)}`).join(",");
  const dataDir = (at: number): string => join(dir, names[at] ?? "");
  const flags = (at: number): string[] => ["--initial-cluster", cluster, "--data-dir", dataDir(at)];
  const members = names.map((_name, at) => start(at, ...flags(at)));
  await Promise.all(members.map((member) => member.line(ready)));
  const there = ["--endpoints", `${url(0)},${url(1)}`];
  assert.equal((await runCommand(["put", "k", "v", ...there])).code, 0);
  members[2]?.signal("SIGKILL");
  await members[2]?.ended;
  const logDir = join(dataDir(2), "log");
  const segment = readdirSync(logDir).find((name) => /^log-\d+$/.test(name));
  assert.ok(segment, readdirSync(logDir).join(" "));
  truncateSync(join(logDir, segment), 100);

  const damaged = await run(context, [
    "serve",
    ...["--name", "c", "--auto-repair=false"],
    ...flags(2),
    ...[
      "--listen-client-urls",
      url(2),
      "--advertise-client-urls",
      url(2),
      "--listen-peer-urls",
      url(5),
      "--initial-advertise-peer-urls",
      url(5),
    ],
  ]);
  assert.equal(damaged.code, 70);
  assert.match(
    damaged.stderr.join("\n"),
    /remove it from the cluster, and add a new member with a new ID and an empty directory/,
  );
  const list = (await runCommand(["member", "list", ...there])).stdout;
  const id = /^(\w+), started, c,/m.exec(list)?.[1] ?? "";
  assert.equal((await runCommand(["member", "remove", id, ...there])).code, 0);
  const added = await runCommand(["member", "add", "c", "--peer-urls", url(5), ...there]);
  assert.equal(added.code, 0, added.stderr);
  const initial = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added.stdout)?.[1] ?? "";
  const empty = [
    "--data-dir",
    join(dir, "new"),
    "--initial-cluster",
    initial,
    "--initial-cluster-state",
    "existing",
  ];
  await start(2, ...empty).line(ready);
  const read = await runCommand(["get", "k", "--print-value-only", "--endpoints", url(2)]);
  assert.equal(read.stdout, "v\n", read.stderr);
});

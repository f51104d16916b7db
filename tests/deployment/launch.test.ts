import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { pathToFileURL } from "node:url";
import { scratch } from "@quorate/testkit";
import { onlyMember, program } from "@quorate/testkit/fixtures/processes";

const root = resolve(import.meta.dirname, "../..");
const replacer = join(root, "packages/cli/bin/replace-process.js");

/** The output lines of a process and its descendants. They end when the last process exits. */
type Started = { readonly child: ChildProcess; readonly lines: AsyncIterator<string> };

function start(context: TestContext, command: string, args: readonly string[]): Started {
  const child = spawn(command, args, {
    cwd: root,
    env: { PATH: process.env["PATH"], HOME: process.env["HOME"] },
    stdio: ["ignore", "pipe", "ignore"],
  });
  context.after(() => child.kill("SIGKILL"));
  return { child, lines: createInterface({ input: child.stdout })[Symbol.asyncIterator]() };
}

async function rest(lines: AsyncIterator<string>): Promise<readonly string[]> {
  const read: string[] = [];
  for (let next = await lines.next(); next.done !== true; next = await lines.next()) read.push(next.value);
  return read;
}

/** Reads lines until the member reports that it is ready. */
async function untilReady(lines: AsyncIterator<string>): Promise<readonly string[]> {
  const read: string[] = [];
  for (let next = await lines.next(); next.done !== true; next = await lines.next()) {
    read.push(next.value);
    if (next.value.includes("ready to serve client requests")) return read;
  }
  throw new Error(`it ended before it was ready:\n${read.join("\n")}`);
}

/** A script that runs before `replaceProcess(path, args)` of the module. */
function replacing(module: string, before: string, path: string, args: readonly string[]): string[] {
  const call = `replaceProcess(${JSON.stringify(path)}, ${JSON.stringify(args)})`;
  return [
    "-e",
    `${before}; import(${JSON.stringify(pathToFileURL(module))}).then(({ replaceProcess }) => ${call})`,
  ];
}

test("a member stops when its parent npx or npm is terminated or killed", async (context) => {
  const dir = scratch(context);
  for (const [signal, command, ...args] of [
    ["SIGTERM", "npx", "quorate"],
    ["SIGKILL", "npm", "run", "--silent", "quorate", "--"],
  ] as const) {
    const { flags } = await onlyMember(dir);
    const { child, lines } = start(context, command, [...args, "serve", ...flags, "--log-outputs", "stdout"]);
    await untilReady(lines);
    child.kill(signal);
    assert.match((await rest(lines)).at(-1) ?? "", /"msg":"stopped"/, signal);
  }
});

test("replaceProcess keeps the process ID, and passes arguments and environment", {
  skip: process.platform === "win32" ? "Windows cannot replace a process" : false,
}, async (context) => {
  const told = "console.log(process.pid, process.argv[1], process.env.GIVEN)";
  for (const before of ["", "process.execve = undefined"]) {
    const args = replacing(replacer, `process.env.GIVEN = "ü 1"; ${before}`, process.execPath, [
      "-e",
      told,
      "a b",
    ]);
    const { child, lines } = start(context, process.execPath, args);
    assert.deepEqual(await rest(lines), [`${child.pid} a b ü 1`], before);
  }
});

test("without exec, a child process receives the parent's signals and exits with it", async (context) => {
  const dir = scratch(context);
  // No library for exec can be resolved from here.
  const module = join(dir, "replace-process.mjs");
  copyFileSync(replacer, module);
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    const { flags } = await onlyMember(dir);
    const member = [program, "serve", ...flags, "--log-outputs", "stdout"];
    const args = replacing(module, "process.execve = undefined", process.execPath, member);
    const { child, lines } = start(context, process.execPath, args);
    await untilReady(lines);
    const ended = once(child, "exit");
    child.kill(signal);
    assert.match((await rest(lines)).at(-1) ?? "", /"msg":"stopped"/, signal);
    assert.deepEqual(await ended, signal === "SIGTERM" ? [0, null] : [null, signal]);
  }
});

const isolated = ["--user", "--map-root-user", "--pid", "--fork", "--mount-proc"];
const cannotIsolate =
  spawnSync("unshare", [...isolated, "true"]).status === 0
    ? false
    : "it takes unshare and the right to use it to be the first process of anything";

test("as PID 1 a member stops gracefully, and under a shell that is PID 1 it warns", {
  skip: cannotIsolate,
}, async (context) => {
  const dir = scratch(context);
  const { flags } = await onlyMember(dir);
  const command = [process.execPath, program, "serve", ...flags, "--log-outputs", "stdout"].join(" ");
  const shell = start(context, "unshare", [...isolated, "--kill-child", "sh", "-c", `${command}; true`]);
  const before = await untilReady(shell.lines);
  assert.match(before.join("\n"), /a shell is the first process of this container/);
  shell.child.kill("SIGKILL");
  await rest(shell.lines);
  // The signal is sent from inside, because the outer PID is unknown. PID 1 receives only signals that it handles.
  const stopper = `(while ! test -e ${dir}/stop; do sleep 0.05; done; kill -TERM 1) &`;
  const first = start(context, "unshare", [...isolated, "sh", "-c", `${stopper} exec ${command}`]);
  const told = await untilReady(first.lines);
  assert.doesNotMatch(told.join("\n"), /a shell is the first process/);
  writeFileSync(join(dir, "stop"), "");
  assert.match((await rest(first.lines)).at(-1) ?? "", /"msg":"stopped"/);
});

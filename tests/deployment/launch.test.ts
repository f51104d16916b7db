import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, program } from "@quorate/testkit/fixtures/processes";

const root = resolve(import.meta.dirname, "../..");
const ready = "ready to serve client requests";

function start(context: TestContext, command: string, args: readonly string[]): Subprocess {
  return new Subprocess([command, ...args], {
    cwd: root,
    env: { PATH: process.env["PATH"], HOME: process.env["HOME"] },
    stdio: ["ignore", "pipe", "ignore"],
    test: context,
  });
}

/** Waits until the process and all descendants that share its output have exited. */
async function lastLine({ ended, lines }: Subprocess): Promise<string> {
  await ended;
  return lines.at(-1) ?? "";
}

test("a member stops when its parent npx or npm is terminated or killed", async (context) => {
  const dir = scratch(context);
  for (const [signal, command, ...args] of [
    ["SIGTERM", "npx", "quorate"],
    ["SIGKILL", "npm", "run", "--silent", "quorate", "--"],
  ] as const) {
    const { flags } = await onlyMember(dir);
    const child = start(context, command, [...args, "serve", ...flags, "--log-outputs", "stdout"]);
    await child.line(ready);
    child.signal(signal);
    assert.match(await lastLine(child), /"msg":"stopped"/, signal);
  }
});

const isolated = ["--user", "--map-root-user", "--pid", "--fork", "--mount-proc"];
const cannotIsolate =
  spawnSync("unshare", [...isolated, "true"]).status === 0
    ? false
    : "needs unshare and the permission to create a PID namespace";

test("as PID 1 a member stops gracefully, and under a shell that is PID 1 it warns", {
  skip: cannotIsolate,
}, async (context) => {
  const dir = scratch(context);
  const { flags } = await onlyMember(dir);
  const command = [process.execPath, program, "serve", ...flags, "--log-outputs", "stdout"].join(" ");
  const shell = start(context, "unshare", [...isolated, "--kill-child", "sh", "-c", `${command}; true`]);
  await shell.line(ready);
  assert.match(shell.output, /a shell is the first process of this container/);
  await shell.stop();
  // The signal is sent from inside, because the outer PID is unknown. PID 1 receives only signals that it handles.
  const stopper = `(while ! test -e ${dir}/stop; do sleep 0.05; done; kill -TERM 1) &`;
  const first = start(context, "unshare", [...isolated, "sh", "-c", `${stopper} exec ${command}`]);
  await first.line(ready);
  assert.doesNotMatch(first.output, /a shell is the first process/);
  writeFileSync(join(dir, "stop"), "");
  assert.match(await lastLine(first), /"msg":"stopped"/);
});

/** What works in a project in which npm has installed only the package, by any method. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { globSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { freePorts, Subprocess } from "@quorate/testkit";
import { context, linkPeers, node } from "./projects.ts";
import { snippetText } from "./snippets.ts";

const exec = promisify(execFile);
const { project, env } = context;

/** The size of `node_modules`, as `du -sm` gives it. */
const installedMebibytesMax = 72;

const joiningProgram = `
import { join } from "quorate";

await using cluster = await join();
console.log(await cluster.withLock("lock", () => cluster.counter("visits").add()));
`;

/** Registers the tests of a project in which npm has installed only the package. */
export function describeLeanInstallation(folder: string): void {
  const quorate = join(folder, "node_modules/.bin/quorate");

  test(`it takes at most ${installedMebibytesMax} MB, has the libraries that released programs import, and no optional peer or copied library`, async (running) => {
    const { stdout } = await exec("du", ["-sm", "node_modules"], { cwd: folder });
    running.diagnostic(stdout.trim());
    assert.ok(Number.parseInt(stdout, 10) <= installedMebibytesMax, stdout);
    const absent = ["@aws-sdk", "@grpc", "@nestjs", "@prometheus-io", "esbuild", "protobufjs"];
    assert.deepEqual(globSync([...absent, "@opentelemetry/*"], { cwd: join(folder, "node_modules") }), [
      "@opentelemetry/api",
    ]);
    await node(folder, "--eval", `for (const name of ["@opentelemetry/api", "yaml"]) require(name);`);
  });

  test("join() runs", async () => {
    assert.equal(await node(folder, "--input-type=module", "--eval", joiningProgram), "1");
  });

  test("quorate serve takes a write, and exports the process's metrics", async () => {
    const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const flags = [
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
    ];
    await using member = new Subprocess([quorate, "serve", ...flags], { cwd: folder, env });
    await member.line("ready to serve client requests");
    const { stdout } = await exec(quorate, ["put", "greeting", "hello", `--endpoints=${client}`], { env });
    assert.equal(stdout, "OK\n");
    assert.match(await (await fetch(`${client}/metrics`)).text(), /^nodejs_heap_size_used_bytes [1-9]/m);
  });

  const simulate = (cwd: string): Promise<{ readonly stdout: string }> =>
    exec(quorate, "sim --state-machine ./my-machine.ts --seed 1 --members 1 --no-faults".split(" "), {
      cwd,
      env,
    });
  const machine = snippetText("docs/guide-simulating-your-machine.md#2");

  test("the guide's state machine is simulated, also where the package is not installed beside it", async () => {
    const cwd = project(`${basename(folder)}-machine`, { "my-machine.ts": machine });
    assert.match((await simulate(cwd)).stdout, /1 run, all passed/);
  });

  test("a state machine with an enum fails with an error that names esbuild, and runs with the project's copy", async () => {
    const cwd = project(`${basename(folder)}-enum`, {
      "my-machine.ts": `${machine}export enum Kind { One }`,
    });
    await assert.rejects(simulate(cwd), { stderr: /enum.+npm install --save-dev esbuild/s });
    linkPeers(cwd, ["esbuild"]);
    assert.match((await simulate(cwd)).stdout, /1 run, all passed/);
  });
}

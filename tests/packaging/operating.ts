/**
 * Follows docs/guide-operating.md with the installed package, on three temporary replicas that keep writing.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { isInstalled, Subprocess, until } from "@quorate/testkit";
import type { PackageTestContext } from "./client-package.ts";

const guide = readFileSync(resolve(import.meta.dirname, "../../docs/guide-operating.md"), "utf8");

/** The guide's commands, in order. */
const commands = [...guide.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, block = ""]) => block.split("\n"));

const app = `
import { once } from "node:events";
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { join } from "quorate";

const { PEERS, PORT, NAME, CLUSTER_SECRET } = process.env;
const cluster = await join({ peers: PEERS, expect: 3, temporary: true, secret: CLUSTER_SECRET, port: Number(PORT), host: "127.0.0.1", name: NAME });
cluster.schedule("report", "*/2 * * * * *", () => {
  if (!existsSync("repaired")) throw new Error("cannot send the report", { cause: new Error("connect ECONNREFUSED") });
});
cluster.singleton("consumer", ({ signal }) => once(signal, "abort"));
const flags = await cluster.map("flags");
flags.onChange(({ key, value }) => console.log("flag", key, value));
await flags.update("beta", (value = false) => value);
let isStopping = false;
process.once("SIGTERM", () => (isStopping = true));
console.log("ready");
for (let count = 0; !isStopping; count++) {
  const key = "written/" + NAME + "/" + count;
  await cluster.put(key, "").then(() => console.log(key), (error) => console.log("failed", error.message));
  await sleep(20);
}
await cluster.close();
`;

/** Registers the test. `install` puts the package into a project. */
export function describeOperating(
  { project, env: userEnv, freePorts, isShort }: PackageTestContext,
  install: (folder: string) => Promise<void>,
): void {
  const skip = isShort || (!isInstalled("openssl") && "needs openssl");
  test("the guide to operating join() works as written", { timeout: 300_000, skip }, async (context) => {
    const cwd = project("operating", { "app.js": app });
    await install(cwd);
    mkdirSync(join(cwd, "tmp"));
    const ports = await freePorts(4);
    const dashboardPort = ports.pop();
    const PEERS = ports.map((port) => `127.0.0.1:${port}`).join();
    const firstSecret = "7c1e9a40b35d48f2a6c08e17d92b5f63";
    // Other tests run applications on this machine, so the shell names a member of this one.
    const env = { ...userEnv, TMPDIR: join(cwd, "tmp"), QUORATE_ENDPOINTS: `replica://app-${ports[0]}-0` };
    const everyReplica: Subprocess[] = [];
    const start = async (PORT: number, deploy: number, CLUSTER_SECRET: string): Promise<Subprocess> => {
      const settings = { PEERS, PORT: String(PORT), NAME: `app-${PORT}-${deploy}`, CLUSTER_SECRET };
      const options = { cwd, env: { ...env, ...settings }, test: context };
      const replica = new Subprocess([process.execPath, "app.js"], options);
      everyReplica.push(replica);
      await replica.line(/^written\//);
      return replica;
    };
    const shell = (script: string): Promise<{ code: unknown; text: string }> =>
      new Promise((done) =>
        execFile(
          "sh",
          ["-c", script],
          { cwd, env, timeout: 60_000, maxBuffer: 2 ** 26 },
          (error, stdout, stderr) => done({ code: error?.code ?? 0, text: stdout + stderr }),
        ),
      );
    const remaining = [...commands];
    /** Runs the guide's next command. */
    const next = async (expected: RegExp, code = 0): Promise<void> => {
      const command = remaining.shift() ?? "";
      const result = await shell(command);
      assert.match(result.text, expected, command);
      assert.equal(result.code, code, `${command}\n${result.text}`);
    };
    const replicas = await Promise.all(ports.map((port) => start(port, 0, firstSecret)));
    const runs = async (): Promise<string> => (await shell("npx quorate schedule list report")).text;
    await until(async () => /failed/.test(await runs()));

    await next(
      /(?:\n {2}app-\d+-0 +app-.*){3}[^]*WARNING +the schedule report is failing[^]*quorate schedule list/,
      1,
    );
    await next(/^report .* cannot send the report: connect ECONNREFUSED$/m);
    await next(/ app-\d+-0 +failed +[\d.]+ m?s +cannot send the report: connect ECONNREFUSED$/m);
    await next(/^Paused report$/m);
    writeFileSync(join(cwd, "repaired"), "");
    await next(/^One replica will run report$/m);
    await until(async () => /succeeded/.test(await runs()));
    await next(/^Resumed report$/m);
    await next(/^singleton +consumer +app-\d+-0 +2 /m);
    await next(/^beta +false$/m);
    await next(/^OK$/m);
    await next(/^OK$/m);
    for (const replica of replicas)
      for (const line of ["flag beta true", "flag banner Back at noon"]) await replica.line(line);

    const serve = `exec ${remaining.shift()?.replace("npx ", "node_modules/.bin/")} --port ${dashboardPort}`;
    const dashboard = new Subprocess(["sh", "-c", serve], { cwd, env, test: context });
    const url = await dashboard.line(/^http:.*\/dashboard#token=\w+$/);
    assert.match(await (await fetch(url)).text(), /<title>/);
    const headers = { "quorate-dashboard-token": url.replace(/.*=/, "") };
    assert.match(
      await (await fetch(new URL("/metrics", url), { headers })).text(),
      /^etcd_server_has_leader\S* 1$/m,
    );
    await dashboard.stop("SIGINT");

    const steps = remaining.map((line) =>
      line.includes("# deploy") ? `${line}\nprintf '%s,' "$CLUSTER_SECRET"` : line,
    );
    const secrets = (await shell(`CLUSTER_SECRET=${firstSecret}\n${steps.join("\n")}`)).text
      .split(",")
      .slice(0, -1);
    assert.equal(secrets.length, 3);
    for (const [deploy, secret] of secrets.entries())
      for (const [at, port] of ports.entries()) {
        await replicas[at]?.stop("SIGTERM");
        replicas[at] = await start(port, deploy + 1, secret);
      }

    const lines = everyReplica.flatMap(({ stdout }) => stdout);
    env.QUORATE_ENDPOINTS = `replica://app-${ports[0]}-3`;
    const stored = new Set((await shell("npx quorate get written/ --prefix --keys-only")).text.split("\n"));
    assert.deepEqual(
      lines.filter((line) => line.startsWith("failed") || (line.startsWith("written/") && !stored.has(line))),
      [],
    );
    assert.equal((await shell("npx quorate map get flags beta")).text, "true\n");
  });
}

/**
 * Continuous backup from the installed package.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { Subprocess } from "@quorate/testkit";
import type { PackageTestContext } from "./client-package.ts";

const exec = promisify(execFile);

/** A temporary replica writes an archive, from which an empty server recovers. */
const program = `
const { connect, join, startServer } = require("quorate");
const { verifyArchive } = require("quorate/operations");

(async () => {
  require("node:fs").mkdirSync("embedded");
  const archive = { url: "embedded", autoRecover: true, encrypt: false };
  const cluster = await join({ archive, bootstrap: "auto" });
  await cluster.put("by", "join");
  await cluster.close();
  const urls = ["http://127.0.0.1:0"];
  const server = await startServer({ archive, dataDir: "restored", listenClientUrls: urls, listenPeerUrls: urls });
  const client = await connect({ endpoints: server.urls });
  const found = await client.get("by");
  await client.maintenance.waitForArchive((await client.put("also", "server")).revision);
  console.log(found.text(), (await verifyArchive("embedded")).keys);
  await client.close();
  await server.stop();
})();
`;

/**
 * Reports the archive's dependency, and the archive's chunk of the ES modules. The two start scripts contain the archive's code,
 * and load the dependency when that code first runs.
 */
const spy = `
require("node:module").registerHooks({
  load(url, context, next) {
    const result = next(url, context);
    const isArchive = !/(serve|command)\\.cjs$/.test(url) && String(result.source).includes("If-None-Match");
    if (isArchive || url.includes("aws4fetch")) require("node:fs").appendFileSync("loaded.txt", url + "\\n");
    return result;
  },
});
`;

/** Registers the tests. `install` puts the package into a project. */
export function describeArchive(
  { project, env, freePorts }: PackageTestContext,
  install: (folder: string) => Promise<void>,
): void {
  describe("the archive", { timeout: 120_000 }, () => {
    const cwd = project("archive", { "program.cjs": program, "spy.cjs": spy, "loaded.txt": "" });
    const command = ["--require", "./spy.cjs", join(cwd, "node_modules/.bin/quorate")];
    const node = async (...args: string[]): Promise<string> =>
      (await exec(process.execPath, args, { cwd, env, timeout: 60_000 })).stdout;
    const loaded = (): string => readFileSync(join(cwd, "loaded.txt"), "utf8");

    async function serveOneWrite(...flags: string[]): Promise<void> {
      const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
      const urls = [
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
      ];
      await using member = new Subprocess([process.execPath, ...command, "serve", ...urls, ...flags], {
        cwd,
        env,
      });
      await member.line("ready to serve client requests");
      await node(...command, "put", "greeting", "hello", `--endpoints=${client}`);
      member.child.kill("SIGTERM");
      await member.ended;
    }

    test("is loaded neither by the help nor by a server that has none", async () => {
      await install(cwd);
      await node(...command, "--help");
      await node(...command, "archive", "restore", "--help");
      await serveOneWrite();
      assert.equal(loaded(), "");
    });

    test("is written by quorate serve, with the package's version, and read by the commands and the library", async () => {
      await serveOneWrite("--archive=served", "--archive-encrypt=false");
      assert.match(loaded(), /aws4fetch/);
      writeFileSync(join(cwd, "loaded.txt"), "");
      const { version } = JSON.parse(
        readFileSync(join(cwd, "node_modules/quorate/package.json"), "utf8"),
      ) as { readonly version: string };
      assert.ok(readFileSync(join(cwd, "served/head"), "latin1").includes(`"release":"${version}"`));
      const exported = await node(...command, "archive", "restore", "served", "--export", "-");
      assert.ok(exported.includes(btoa("hello")), exported);
      assert.match(loaded(), /aws4fetch/);
      const verify = 'await (await import("quorate/operations")).verifyArchive("served")';
      await node("--require", "./spy.cjs", "--input-type=module", "--eval", verify);
      assert.match(loaded(), /quorate\/dist\//);
    });

    test("is continued by join() and startServer(), also in the CommonJS build", async () => {
      assert.equal(await node("--no-experimental-require-module", "program.cjs"), "join 2\n");
    });
  });
}

/** Deploys of an application that uses the packed package, with a real name server and a real process manager. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { isInstalled, Subprocess, scratch } from "@quorate/testkit";
import { onlyInDrills } from "../support/drill.ts";
import { builtRelease } from "../support/previous-release.ts";

const isolated = ["--user", "--map-root-user", "--net", "--mount"];
const skip =
  onlyInDrills("the simulator's orchestrator deploys too") ||
  (!(
    isInstalled("dnsmasq") &&
    isInstalled("ip") &&
    spawnSync("unshare", [...isolated, "true"]).status === 0
  ) &&
    "needs dnsmasq, ip, and the permission to create a network namespace");

async function runDrill(context: TestContext, ...args: string[]): Promise<void> {
  const program = fileURLToPath(new URL("./deploy-drills.ts", import.meta.url));
  const drill = new Subprocess(["unshare", ...isolated, process.execPath, program, ...args], {
    detached: true,
    test: context,
  });
  assert.equal((await drill.ended).code, 0, drill.output);
  for (const line of drill.stdout) context.diagnostic(line);
}

test("deploys of the installed package", { skip, timeout: 1_800_000 }, async (context) => {
  const project = scratch(context);
  execFileSync("npm", ["pack", "--silent", "--pack-destination", project], {
    cwd: resolve(import.meta.dirname, "../.."),
  });
  const packages = [...readdirSync(project).map((name) => `./${name}`), "pm2@6"];
  writeFileSync(join(project, "package.json"), '{ "private": true }');
  execFileSync("npm", ["install", "--no-audit", "--no-fund", "--ignore-scripts", ...packages], {
    cwd: project,
  });

  await context.test(
    "30 deploys and scaling from 3 to 1, 40 and 2 lose no write and run each slot once",
    (inner) => runDrill(inner, "deploys", project),
  );
  await context.test("pm2 reload keeps one singleton running, and fails no write", (inner) =>
    runDrill(inner, "pm2", project),
  );
  await context.test("replicas of 0.8.0 are replaced in place and by temporary ones", (inner) =>
    runDrill(inner, "upgrade", project, join(builtRelease(), "dist/index.js")),
  );
});

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { scratch } from "@quorate/testkit";

const launcher = resolve(import.meta.dirname, "../../packages/cli/bin/quorate.js");

/** Hides /proc from this process. Its name makes the member's thread load it too. */
const hider = `const fs = require("node:fs");
for (const name of ["existsSync", "readFileSync"]) {
  const real = fs[name];
  fs[name] = (path, ...rest) => real(String(path).startsWith("/proc/self/fd") || path === "/proc/net/unix" ? "/proc/missing" : path, ...rest);
}
require("node:module").syncBuiltinESMExports();`;

for (const hasProc of [true, false]) {
  test(`a command finds the replica in a long folder, ${hasProc ? "with" : "without"} /proc`, async (t) => {
    const base = scratch(t);
    const [cwd, temporary] = [join(base, "projects-".repeat(12)), join(base, "t")];
    for (const folder of [cwd, temporary]) mkdirSync(folder);
    writeFileSync(join(base, "hide.pnp.cjs"), hider);
    const env = {
      ...process.env,
      TMPDIR: temporary,
      NODE_OPTIONS: hasProc ? "" : `--require=${base}/hide.pnp.cjs`,
    };
    const program = `const { join } = await import(${JSON.stringify(import.meta.resolve("@quorate/quorate"))});
await (await join({ name: "long-folder", dataDir: "data/7101" })).put("greeting", "hello");
console.log("ready");`;
    writeFileSync(join(cwd, "app.mjs"), program);
    const app = spawn(process.execPath, ["app.mjs"], { cwd, env, stdio: ["ignore", "pipe", "inherit"] });
    const exited = once(app, "exit");
    try {
      await Promise.race([once(app.stdout, "data"), exited]);
      // A cleaner of the temporary directory may remove the links.
      rmSync(join(temporary, `quorate-links-${process.geteuid?.()}`), { recursive: true, force: hasProc });
      const args = [
        launcher,
        "get",
        "greeting",
        "--endpoints",
        "replica://long-folder",
        "--command-timeout",
        "60s",
      ];
      assert.equal(
        (await promisify(execFile)(process.execPath, args, { cwd, env })).stdout,
        "greeting\nhello\n",
      );
    } finally {
      app.kill("SIGKILL");
      await exited;
    }
  });
}

/** `quorate sim --open` with runs that the playground cannot play: it writes no page, and names a command for the same run. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { makeExperiment } from "@quorate/sim";
import { scratch } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { runRejected } from "../support/rejected-command.ts";

const folder = scratch();
const out = join(folder, "pages");
const isLong = process.env["QUORATE_LONG_TESTS"] !== undefined;

function file(name: string, fields: object): string {
  const path = join(folder, `${name}.json`);
  writeFileSync(path, JSON.stringify({ name, safetyMs: 500, ...fields }));
  return path;
}

async function adviceFor(...args: readonly string[]): Promise<string> {
  const { code, stderr } = await runRejected("sim", "--out", out, "--open", ...args);
  assert.equal(code, 2);
  assert.ok(!existsSync(out));
  return /quorate (?:-- )?sim (.*)\n$/.exec(stderr)?.[1] ?? assert.fail(stderr);
}

const { plan } = makeExperiment();
const registrySeed = Array.from({ length: 200 }, (_, half) => 2 * half + 1).find(
  (seed) => (seed + 1) % 30 !== 0 && plan(seed).workload.kind === "registry",
);
const machine = join(import.meta.dirname, "../../examples/simulated-machine/right.ts");
const [stack, typed, registry] = ["stack", "typed", "registry"].map((kind) =>
  file(kind, { workload: { kind } }),
);
const cases: Readonly<Record<string, readonly [open: string, advice: string]>> = {
  "a registry seed": [`${registrySeed}`, `--seed ${registrySeed} --report report`],
  "a registry flavour": ["1 --flavour registry", "--seed 1 --flavour registry --report report"],
  "a whole-stack seed": ["8 --members 3", "--seed 8 --members 3 --trace"],
  "a whole-stack flavour": ["1 --flavour coordination", "--seed 1 --flavour coordination --trace"],
  "a typed-machine seed": ["29", "--seed 29 --report report"],
  "a registry scenario": ["registry-flapping", "--scenario registry-flapping --report report"],
  "a registry file": [`${registry}`, `--scenario ${registry} --report report`],
  "a whole-stack file": [`${stack}`, `--scenario ${stack} --trace`],
  "a typed-machine file": [`${typed}`, `--scenario ${typed} --report report`],
  "a user's machine": [`1 --state-machine ${machine}`, `--seed 1 --state-machine ${machine} --report report`],
};

for (const [name, [open, advice]] of Object.entries(cases)) {
  test(`--open of ${name} names the command that shows the run`, async () => {
    assert.equal(await adviceFor(...open.split(" ")), advice);
    if (!isLong && name !== "a registry file") return;
    const cwd = scratch();
    const ran = spawnSync(process.execPath, [program, "sim", ...advice.split(" ")], {
      cwd,
      encoding: "utf8",
    });
    assert.equal(ran.status, 0, ran.stdout + ran.stderr);
    if (advice.endsWith("--trace")) assert.match(ran.stdout, /^ +\d+\.\d{3} /m);
    else assert.ok(existsSync(join(cwd, "report/report.html")));
  });
}

test("--open of a file with a plugin's fault asks for the plugin", async () => {
  const path = file("custom", { faults: [{ kind: "x-custom", name: "flood", atMs: 100 }] });
  assert.equal(await adviceFor(path), `--scenario ${path} --plugin FILE`);
});

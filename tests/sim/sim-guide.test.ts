/**
 * The guide to simulating a custom state machine works, and its examples fail with the documented seeds and invariants.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { scratch } from "@quorate/testkit";
import { isDrill } from "../support/drill.ts";
import { runRejected } from "../support/rejected-command.ts";

const root = resolve(import.meta.dirname, "../..");
const main = fileURLToPath(new URL("../../packages/cli/src/main.ts", import.meta.url));
const guide = readFileSync(join(root, "docs/guide-simulating-your-machine.md"), "utf8");
const folder = scratch();

function run(args: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, ...args], {
    cwd: root,
    encoding: "utf8",
  });
  return { status, stdout, stderr };
}

/** Whether the expected lines appear in order. `…` is a wildcard. */
function assertPrinted(stdout: string, expected: string): void {
  const lines = stdout.split("\n");
  let at = 0;
  for (const line of expected.split("\n")) {
    const escaped = line.split("…").map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"));
    const pattern = new RegExp(`^${escaped.join(".*")}$`);
    const found = lines.findIndex((printed, position) => position >= at && pattern.test(printed));
    assert.ok(found >= 0, `not printed: ${line}\n\n${stdout}`);
    at = found + 1;
  }
}

for (const [, name = "", source = ""] of guide.matchAll(/^```ts\n\/\/ (\S+)\n(.*?)\n```$/gms))
  writeFileSync(join(folder, name), source);

const steps = [...guide.matchAll(/^```sh\n(.*?)\n```\n```text\n(.*?)\n```$/gms)];

test("the guide's commands print what it shows", () => {
  assert.equal(steps.length, 8);
  for (const [, command = "", expected = ""] of steps) {
    // Outside drills, one passing campaign and one failure of each host are enough.
    if (!isDrill && /--seeds 1\.\.2|forgetful|restart-storm/.test(command)) continue;
    const [, words = ""] = /^npx quorate (.*)$/.exec(command) ?? [];
    const args = words.replaceAll("./", `${folder}/`).split(" ");
    const { status, stdout, stderr } = run(args);
    assertPrinted(stdout, expected);
    assert.equal(status, expected.includes("violation") ? 4 : 0, `${command}\n${stdout}${stderr}`);
  }
});

test("an invalid user module is reported in one line", async () => {
  const example = (name: string): string => join(root, "examples/simulated-machine", name);
  const complains = async (args: readonly string[], expected: RegExp, code = 2): Promise<void> => {
    const refused = await runRejected("sim", ...args);
    assert.equal(refused.code, code, refused.stderr);
    assert.match(refused.stderr, expected);
  };
  await complains(
    ["--seed", "1", "--state-machine", "nowhere.ts"],
    /^quorate: there is no file nowhere\.ts\n$/,
  );
  await complains(
    ["--seed", "1", "--state-machine", example("inventory.ts")],
    /inventory\.ts: it does not export machine \(it exports Inventory, .*\); export const machine = defineSimulatedMachine/,
  );
  await complains(
    ["--seed", "1", "--workload", example("inventory-workload.ts")],
    /name (?:it|that) with --state-machine FILE/,
  );
  const idle = join(folder, "idle.ts");
  const machine = "{ apply: (commands) => commands, snapshot: () => new Uint8Array(1), restore() {} }";
  writeFileSync(idle, `export const machine = { name: "idle", create: () => (${machine}) };\n`);
  await complains(
    ["--seeds", "1..2", "--state-machine", idle],
    /^quorate: the machine idle: it has no workload; give it a workload, or name a module .*\n$/,
  );
  const broken = join(folder, "broken.ts");
  writeFileSync(broken, "export default {{\n");
  await complains(["--seed", "1", "--plugin", broken], /broken\.ts cannot be loaded: /, 1);
  const scenario = join(folder, "theirs.json");
  writeFileSync(scenario, JSON.stringify({ name: "theirs", workload: { kind: "machine" } }));
  await complains(["--scenario", scenario], /workload\.kind is "machine": .*--state-machine FILE/);
});

test("what --host cluster cannot run is rejected with a remedy", async () => {
  const example = (name: string): string => join(root, "examples/simulated-machine", name);
  const lottery = ["--state-machine", example("lottery.ts")];
  const hosted = [...lottery, "--host", "cluster"];
  const saved = join(folder, "hosted.json");
  const workload = { kind: "stack", parameters: { host: "cluster" } };
  writeFileSync(saved, JSON.stringify({ name: "hosted", workload }));
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [["--seed", "1", "--host", "cluster"], /--host needs a state machine/],
    [["--seed", "1", ...lottery, "--host", "join"], /must be cluster or member/],
    [
      ["--seed", "1", "--state-machine", example("right.ts"), "--host", "cluster"],
      /it handles bytes.*use --host member/,
    ],
    [["--seed", "1", ...hosted, "--workload", example("inventory-workload.ts")], /defineMachineWorkload/],
    [
      ["--seed", "1", ...hosted, "--plugin", example("plugin.ts")],
      /--plugin does not work with --host cluster/,
    ],
    [["--seed", "1", ...hosted, "--flavour", "core"], /--flavour does not work with --host cluster/],
    [["--scenario", "restart-storm", ...hosted], /only the scenarios that its own failures have saved/],
    [["--scenario", saved], /run it with --state-machine FILE --host cluster/],
    [["--scenario", saved, ...lottery], /run it with --state-machine FILE --host cluster/],
  ];
  for (const [args, expected] of cases) {
    const { code, stderr } = await runRejected("sim", ...args);
    assert.equal(code, 2, stderr);
    assert.match(stderr, expected);
  }
});

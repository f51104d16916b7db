/** The CLI builds only the requested command at startup. It must match the same command in the full program. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { test } from "node:test";
import type { Command } from "commander";
import { makeSingleCommand } from "../src/single-command.ts";
import { makeWholeProgram } from "../src/whole-program.ts";

/** Help and options of a command and of those under it. */
function described(command: Command): readonly unknown[] {
  const options = command.options.map(({ flags, defaultValue }) => [flags, defaultValue as unknown]);
  return [command.name(), command.helpInformation(), options, command.commands.map(described)];
}

const whole = makeWholeProgram();

for (const command of whole.commands) {
  const name = command.name();
  if (name === "completion" || name === "version") continue;
  test(`${name} built alone matches the same command in the full program`, async () => {
    const program = await makeSingleCommand([name]);
    const single = program?.commands.find((each) => each.name() === name);
    assert.ok(single);
    assert.deepEqual(described(single), described(command));
  });
}

test("connection flags may precede the command", async () => {
  const ways = [
    ["--endpoints", "get", "--hex", "put", "key"],
    ["--endpoints=get", "--command-timeout=1s", "--debug=true", "put"],
  ];
  for (const args of ways) {
    const program = await makeSingleCommand(args);
    assert.ok(program?.commands.some((each) => each.name() === "put"));
  }
});

test("help, completion and unrecognized arguments need the full program", async () => {
  const ways = [[], ["help", "put"], ["--help"], ["pt"], ["--no-such-flag", "put"], ["-w", "json", "put"]];
  for (const args of [...ways, ["completion", "bash"], ["--", "put"], ["--endpoints"], ["constructor"]])
    assert.equal(await makeSingleCommand(args), null);
});

test("startup does not load Node's fetch, which is slow to import", () => {
  const modules = ["serve/serve", "cluster/register-cluster", "client-commands/register-client-commands"];
  const program = `
    for (const module of ${JSON.stringify(modules)}) await import("./packages/cli/src/" + module + ".ts");
    process.stdout.write(process.moduleLoadList.filter((name) => /undici\\/undici/.test(name)).join());
    process.exit();`;
  const { stdout, stderr, status } = spawnSync(process.execPath, ["--input-type=module", "--eval", program], {
    cwd: resolve(import.meta.dirname, "../../.."),
    encoding: "utf8",
  });
  assert.deepEqual({ stdout, stderr, status }, { stdout: "", stderr: "", status: 0 });
});

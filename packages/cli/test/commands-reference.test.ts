/** The help of the commands, and the reference page that is generated from it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { assertFileHolds } from "@quorate/testkit";
import type { Command } from "commander";
import { makeWholeProgram } from "../src/whole-program.ts";
import { referencePage, testCommand } from "./reference-page.ts";

function helpOf(name: string): string {
  const command = makeWholeProgram().commands.find((each) => each.name() === name);
  return command?.helpInformation() ?? "";
}

test("command reference: the page matches the commands", () => {
  assertFileHolds(
    new URL("../../../docs/reference/commands.md", import.meta.url),
    referencePage(),
    testCommand,
  );
});

test("command reference: has every command and flag, and the connection flags once", () => {
  const page = referencePage();
  const check = (command: Command, path: string): void => {
    assert.ok(page.includes(`# ${path}\n`), path);
    for (const { flags, hidden } of command.options)
      assert.ok(hidden || page.includes(`| \`${flags}\` |`), `${path} ${flags}`);
    for (const each of command.commands) check(each, `${path} ${each.name()}`);
  };
  for (const command of makeWholeProgram().commands) check(command, `quorate ${command.name()}`);
  assert.equal(page.split("`--dial-timeout <duration>`").length, 2);
});

test("help: keeps indented lines of a description apart", () => {
  assert.match(helpOf("txn"), /^ {2}put key "a value" /m);
});

test("help: a group lists its commands without the connection flags", () => {
  assert.match(helpOf("schedule"), /^ {2}pause /m);
  assert.doesNotMatch(helpOf("schedule"), /--dial-timeout/);
});

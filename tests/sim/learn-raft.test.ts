/** The commands of docs/learn-raft.md print the lines that it quotes. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { program } from "@quorate/testkit/fixtures/processes";

const root = resolve(import.meta.dirname, "../..");
const page = readFileSync(join(root, "docs/learn-raft.md"), "utf8");
const steps = [...page.matchAll(/^```sh\nnpx quorate (.*)\n```\n```text\n([^`]*)\n```$/gm)];

test("the page on learning Raft quotes the real output of its commands, in order", () => {
  assert.equal(steps.length, 4);
  for (const [, words = "", quoted = ""] of steps) {
    const { stdout, stderr } = spawnSync(process.execPath, [program, ...words.split(" ")], {
      cwd: root,
      encoding: "utf8",
    });
    const lines = quoted.split("\n");
    const printed = `${stderr}${stdout}`.split("\n").filter((line) => lines.includes(line));
    assert.deepEqual(printed, lines, `${words}\n${stderr}${stdout}`);
  }
});

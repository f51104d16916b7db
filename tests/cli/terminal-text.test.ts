/** Untrusted text is never interpreted by a terminal or a shell. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { shellWord } from "@quorate/foundation";
import { isInstalled, scratch } from "@quorate/testkit";
import { run } from "@quorate/testkit/fixtures/processes";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { textOfBytes } from "../../packages/terminal/src/raw-arguments.ts";
import { type CommandResult, type RunOptions, runCommand } from "../support/run-client-command.ts";

/** Sets the window's title, turns red, starts a sequence in 8 bits, and reverses the line. */
const hostile = "x\u001b]0;title\u0007\u001b[31m\u009b2J\u202ey";
const escaped = String.raw`x\u001b]0;title\u0007\u001b[31m\u009b2J\u202ey`;
const control = /[^\P{Cc}\n\t]|\u202e/u;

function textOf({ stdout, stderr }: CommandResult): string {
  return Buffer.from(stdout, "latin1").toString() + stderr;
}

describe("untrusted text", { timeout: 60_000 }, () => {
  let call: (args: readonly string[], options?: RunOptions) => Promise<CommandResult>;
  before(async () => {
    const [settings] = await clusterSettings([hostile]);
    assert.ok(settings !== undefined);
    const { urls } = await startTestServer(settings);
    call = (args, options) => runCommand(["--endpoints", urls.join(), ...args], options);
    for (const args of [
      ["user", "add", hostile, "--no-password"],
      ["user", "add", "two\nlines", "--no-password"],
      ["role", "add", hostile],
      ["user", "grant-role", hostile, hostile],
    ])
      assert.equal((await call(args)).code, 0);
  });

  test("is escaped in every command and format, on a terminal and in a pipe", async () => {
    const commands = [
      ["member", "list"],
      ["member", "list", "-w", "table"],
      ["member", "list", "-w", "json"],
      ["member", "isolate", "nobody"],
      ["member", "isolate", hostile, "--dry-run"],
      ["verify"],
      ["doctor"],
      ["why-slow"],
      ["user", "list"],
      ["user", "get", hostile, "--detail"],
      ["role", "list"],
      ["registry", "list"],
      ["registry", "diff"],
      ["lease", "revoke", hostile],
      ["get", `--${hostile}`],
    ];
    for (const args of commands) {
      for (const isTerminal of [false, true]) {
        const options = { isTerminal, isOutputTerminal: isTerminal, env: { NO_COLOR: "1" } };
        const text = textOf(await call(args, options));
        assert.doesNotMatch(text, control, args.join(" "));
        assert.ok(text.includes(escaped), `${args.join(" ")}: ${text}`);
      }
    }
  });

  test("cannot add a line, colour the output or break a table, and JSON keeps it exactly", async () => {
    assert.equal((await call(["user", "list"])).stdout, `two\\u000alines\n${escaped}\n`);
    const { users } = JSON.parse(textOf(await call(["user", "list", "-w", "json"]))) as { users: string[] };
    assert.deepEqual(users, ["two\nlines", hostile]);
    const { stdout } = await call(["verify"], { isOutputTerminal: true });
    assert.ok(stdout.includes("\u001b[32m") && !stdout.includes("\u001b[31m"), stdout);
    const table = (await call(["member", "list", "-w", "table"])).stdout.trimEnd().split("\n");
    assert.equal(new Set(table.map(({ length }) => length)).size, 1);
  });

  test("in keys and values stays as it is in a pipe, and is escaped on a terminal", async () => {
    const value = Buffer.concat([Buffer.from(`${hostile}\n\tü`), Buffer.of(0xff)]);
    await call(["put", hostile], { stdin: value });
    const key = Buffer.from(hostile).toString("latin1");
    assert.equal((await call(["get", hostile])).stdout, `${key}\n${value.toString("latin1")}\n`);
    const shown = await call(["get", hostile], { isOutputTerminal: true });
    assert.equal(textOf(shown), `${escaped}\n${escaped}\n\tü\\xff\n`);
  });

  test("in logs is escaped by the doctor", async (context) => {
    const file = join(scratch(context), "member.log");
    const line = { level: "info", ts: "2026-01-01T00:00:00.000Z", service: "quorate", node: hostile };
    writeFileSync(
      file,
      `${JSON.stringify({ ...line, term: 1, index: 1, msg: "ready to serve client requests" })}\n`,
    );
    const text = textOf(await runCommand(["doctor", "--logs", file]));
    assert.doesNotMatch(text, control);
    assert.ok(text.includes(escaped), text);
  });

  test("is escaped by the installed program, for a client command and for a member", async (context) => {
    for (const args of [
      ["lease", "revoke", hostile],
      ["serve", "--initial-cluster", hostile],
    ]) {
      const text = (await run(context, args)).stderr.join("\n");
      assert.doesNotMatch(text, control);
      assert.ok(text.includes(escaped), text);
    }
  });
});

test("a shell reads a quoted word as the original text", { skip: !isInstalled("bash") && "no bash" }, () => {
  const texts = ["m1", "", "a b", "it's", "$(echo no)`echo no`", "*;&|<>~!#{a,b}", "\\'\n1", "ü", hostile];
  const words = [...texts.map((text) => Buffer.from(text)), Buffer.of(0x6b, 0xff)];
  const line = words.map((word) => shellWord(textOfBytes(word))).join(" ");
  assert.doesNotMatch(line, /\p{Cc}/u);
  const printed = execFileSync("bash", ["--norc", "-c", `printf '%s\\0' ${line}`], { timeout: 20_000 });
  assert.deepEqual(printed, Buffer.concat(words.flatMap((word) => [word, Buffer.of(0)])));
});

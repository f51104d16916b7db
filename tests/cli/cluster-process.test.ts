import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, openSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { quorate, run } from "@quorate/testkit/fixtures/processes";
import { runRejected } from "../support/rejected-command.ts";
import { runCommand } from "../support/run-client-command.ts";

const leads = /^(m\d) is the leader in term (\d+)/;

test("a local cluster survives a leader crash and a full restart", async (context) => {
  const dir = join(scratch(context), "data");
  const args = ["cluster", "--data-dir", dir, "--base-port", "0"];
  const first = quorate(context, args);
  const leader = leads.exec(await first.line(leads))?.[1] ?? "";
  const endpoints = /QUORATE_ENDPOINTS=(.+)/.exec(await first.line(/QUORATE_ENDPOINTS=/))?.[1] ?? "";
  assert.equal(endpoints.split(",").length, 3);
  const consul = /CONSUL_HTTP_ADDR=(.+)/.exec(await first.line(/CONSUL_HTTP_ADDR=/))?.[1] ?? "";
  assert.equal((await fetch(`http://${consul}/v1/agent/self`)).status, 200);
  await first.line(/^ {2}NAME +PID +CLIENTS +ROLE/);
  const put = await run(context, ["put", "--endpoints", endpoints, "greeting", "hello"]);
  assert.deepEqual(put.stdout, ["OK"], put.stderr.join("\n"));

  const before = first.lines.length;
  first.write("kill");
  await first.line(new RegExp(`^kill -9 \\d+: ${leader}, the leader$`));
  await first.line(
    new RegExp(
      `^${leader} was killed by SIGKILL\\. It stays down until you send the line "restart ${leader}"\\.$`,
    ),
  );
  const [, successor = "", term = ""] =
    leads.exec(await first.line(/^m\d is the leader in term \d+, \d+ ms later\.$/, before)) ?? [];
  assert.notEqual(successor, leader);
  assert.ok(Number(term) > 2);
  const rest = endpoints
    .split(",")
    .filter((_, at) => `m${at + 1}` !== leader)
    .join(",");
  const get = await runCommand(["get", "--endpoints", rest, "greeting"]);
  assert.equal(get.stdout, "greeting\nhello\n", get.stderr);

  first.write("dance");
  await first.line(/^the commands are: kill \[NAME\], stop \[NAME\], restart \[NAME\], quit$/);
  first.write(`restart ${leader}`);
  await first.line(new RegExp(`^Restarting ${leader}\\.$`));
  first.write("quit");
  assert.deepEqual(await first.ended, { code: 0, signal: null });
  assert.match(first.stdout.at(-1) ?? "", /^All members have stopped\./);
  assert.deepEqual(first.stderr, []);
  assert.deepEqual(readdirSync(dir).toSorted(), [
    "cluster.json",
    "m1",
    "m1.log",
    "m2",
    "m2.log",
    "m3",
    "m3.log",
  ]);

  // A member whose log is a named pipe does not start until the pipe has a reader. The other two elect a leader meanwhile.
  const pipe = join(dir, "m1.log");
  rmSync(pipe);
  execFileSync("mkfifo", [pipe]);
  const second = quorate(context, ["cluster", "--data-dir", dir]);
  await second.line(leads);
  second.write("dance");
  await second.line(/^the commands are: /);
  const beforeStart = second.stdout.join("\n");
  const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
  context.after(() => closeSync(reader));
  assert.doesNotMatch(beforeStart, /127\.0\.0\.1/, "an address was printed before its member had started");
  const consulAgain = /CONSUL_HTTP_ADDR=(.+)/.exec(await second.line(/CONSUL_HTTP_ADDR=/))?.[1] ?? "";
  const self = (await (await fetch(`http://${consulAgain}/v1/agent/self`)).json()) as {
    readonly Config: { readonly NodeName: string };
  };
  assert.equal(self.Config.NodeName, "m1");
  const again = await runCommand(["get", "--endpoints", endpoints, "greeting"]);
  assert.equal(again.stdout, "greeting\nhello\n", again.stderr);
  assert.deepEqual(await second.stop("SIGINT"), { code: 0, signal: null });
});

test("members stop when their supervisor is killed", async (context) => {
  const dir = join(scratch(context), "data");
  const cluster = quorate(context, ["cluster", "--data-dir", dir, "--base-port", "0", "--members", "1"]);
  await cluster.line(leads);
  const { members } = JSON.parse(readFileSync(join(dir, "cluster.json"), "utf8")) as {
    readonly members: readonly { readonly clientPort: number }[];
  };
  const socket = connect(members[0]?.clientPort ?? 0, "127.0.0.1");
  socket.on("error", () => undefined);
  await once(socket, "connect");
  const closed = once(socket, "close");
  cluster.signal("SIGKILL");
  await closed;
  assert.match(readFileSync(join(dir, "m1.log"), "utf8"), /parent-exited/);
});

test("quorate cluster rejects invalid arguments", async (context) => {
  const dir = scratch(context);
  const cases: readonly (readonly [readonly string[], string])[] = [
    [
      ["--members", "x"],
      "quorate: option '--members <n>' argument 'x' is invalid. It must be a whole number.",
    ],
    [["--members", "20"], "quorate: --members 20: it must be from 1 to 9; 3 and 5 are usual"],
    [["--", "--name", "x"], "quorate: --name differs between members; quorate cluster sets it itself"],
    [["--", "--frob"], "quorate: unknown flag --frob; quorate serve --help lists all flags"],
    [["--", "--snapshot-count", "many"], "quorate: --snapshot-count many: the value must be a whole number"],
  ];
  for (const [args, expected] of cases) {
    const { code, stderr } = await runRejected("cluster", "--data-dir", join(dir, "data"), ...args);
    assert.deepEqual([code, stderr], [2, `${expected}\n`]);
  }
});

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, quorate, run } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";

const ready = /ready to serve client requests/;

/** Reports each message's sender from kernel credentials, as systemd does. */
const receiver = `
import socket, struct, sys
name = sys.argv[1]
end = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
end.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
end.bind("\\0" + name[1:] if name[0] == "@" else name)
print("open", flush=True)
while True:
    text, parts, _, _ = end.recvmsg(4096, 256)
    print(struct.unpack("3i", parts[0][2][:12])[0], text.decode().replace("\\n", " "), flush=True)
`;

const cannotHear =
  process.platform !== "linux" || spawnSync("python3", ["--version"]).status !== 0
    ? "it takes Linux and python3 to receive such messages"
    : false;

/** Returns a function that reads the socket's next message, prefixed with its sender's process ID. */
async function listen(context: TestContext, address: string): Promise<() => Promise<string>> {
  const child = new Subprocess(["python3", "-c", receiver, address], { test: context });
  let linesRead = 0;
  const next = () => child.line("", linesRead++);
  assert.equal(await next(), "open");
  return next;
}

/** Reads messages up to the expected one, and asserts that the given process sent them all. */
async function until(next: () => Promise<string>, { child }: Subprocess, wanted: RegExp): Promise<string[]> {
  const texts: string[] = [];
  for (;;) {
    const line = await next();
    const [sender = "", ...words] = line.split(" ");
    assert.equal(Number(sender), child.pid, line);
    texts.push(words.join(" "));
    if (wanted.test(words.join(" "))) return texts;
  }
}

test("the member process notifies systemd that it is ready, alive, reloading and stopping", {
  skip: cannotHear,
}, async (context) => {
  const dir = scratch(context);
  for (const address of [join(dir, "notify"), `@quorate-test-${process.pid}`]) {
    const messages = await listen(context, address);
    const { flags } = await onlyMember(dir);
    const environment = { NOTIFY_SOCKET: address, WATCHDOG_USEC: "100000" };
    const member = quorate(context, ["serve", ...flags], environment);
    const before = await until(messages, member, /^READY=1$/);
    assert.ok(before.includes("STATUS=the leader is a"), before.join("\n"));
    await member.line(ready);
    await until(messages, member, /^WATCHDOG=1$/);
    member.signal("SIGHUP");
    await until(messages, member, /^RELOADING=1 MONOTONIC_USEC=\d+$/);
    await until(messages, member, /^READY=1$/);
    member.signal("SIGTERM");
    await until(messages, member, /^STOPPING=1$/);
    assert.deepEqual(await member.ended, { code: 0, signal: null });
  }
});

test("a member that cannot notify systemd logs that and keeps serving", async (context) => {
  const { flags } = await onlyMember(scratch(context));
  const member = quorate(context, ["serve", ...flags], { NOTIFY_SOCKET: "vsock:2:1" });
  await member.line(ready);
  if (process.platform === "linux") await member.line(/cannot notify systemd that this member is ready/);
});

test("a removed member exits gracefully with the reason, also after a restart", async (context) => {
  const dir = scratch(context);
  const [first, second] = [await onlyMember(join(dir, "1")), await onlyMember(join(dir, "2"))];
  const a = quorate(context, ["serve", ...first.flags]);
  await a.line(ready);
  const endpoints = ["--endpoints", first.client];
  const added = await runCommand(["member", "add", "b", "--peer-urls", second.peer, ...endpoints]);
  assert.equal(added.code, 0, added.stderr);
  const joining = [
    "serve",
    ...second.flags.map((flag, at) => (second.flags[at - 1] === "--name" ? "b" : flag)),
    ...["--initial-cluster", `a=${first.peer},b=${second.peer}`, "--initial-cluster-state", "existing"],
  ];
  const b = quorate(context, joining);
  await b.line(ready);
  const get = await runCommand(["endpoint", "status", "--endpoints", second.client, "-w", "fields"]);
  assert.match(get.stdout, /"IsLearner" : false/, "it votes once it says that it is ready");
  const list = await runCommand(["member", "list", ...endpoints]);
  const id = /^(\w+),.*, b, /m.exec(list.stdout)?.[1] ?? "";
  const removed = await runCommand(["member", "remove", id, ...endpoints]);
  assert.equal(removed.code, 0, removed.stderr);
  assert.deepEqual(await b.ended, { code: 0, signal: null });
  assert.match(b.stderr.join("\n"), /"event":"removed"/);
  const again = await run(context, joining);
  assert.equal(again.code, 0, again.stderr.join("\n"));
  assert.match(again.stderr.join("\n"), /"event":"removed"/);
});

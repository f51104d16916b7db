import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect } from "node:net";
import { test } from "node:test";
import { Subprocess, SupervisedProcess, until } from "../src/index.ts";

const node = (source: string): string[] => [process.execPath, "--input-type=module", "-e", source];

const server = `const server = process.getBuiltinModule("net").createServer();
  server.listen(0, "127.0.0.1", () => console.log(String(server.address().port)));`;
const parent = `import { scratch, Subprocess } from ${JSON.stringify(import.meta.resolve("../src/index.ts"))};
  process.on("SIGUSR2", () => { throw new Error("failed"); });
  const child = new Subprocess(${JSON.stringify(node(server))}, { detached: true });
  const port = Number(await child.line(""));
  child.signal("SIGSTOP");
  console.log(JSON.stringify([port, scratch()]));`;

for (const signal of ["SIGUSR2", "SIGINT", "SIGKILL"] as const) {
  const cause = signal === "SIGUSR2" ? "an uncaught error" : signal;
  test(`clean-up: a paused child and a temporary directory are gone after ${cause} ends their owner`, async () => {
    await using owner = new Subprocess(node(parent), { detached: true });
    const [port, directory] = JSON.parse(await owner.line(/^\[/)) as [number, string];
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    await once(socket, "connect");
    assert.ok(existsSync(directory));
    await owner.stop(signal);
    await until(() => socket.closed && !existsSync(directory));
  });
}

test("subprocess: waiting for a line fails with the output after an exit, a failed start or a timeout", async () => {
  await assert.rejects(
    new Subprocess(["sh", "-c", "echo bad flag; exit 3"]).line("ready"),
    /exited with 3.*\nbad flag/,
  );
  await assert.rejects(new Subprocess(["quorate-missing-program"]).line("ready"), /ENOENT/);
  await using silent = new Subprocess(["cat"]);
  await assert.rejects(silent.line("ready", 0, 1), /cat ran for 1 ms without printing ready/);
});

test("supervisor: reports why a process exited, and restarts it", async () => {
  const events: string[] = [];
  const launch = {
    command: ["sh", "-c", "echo broken; exit 3"],
    environment: {},
    logPath: null,
    restartMs: 1,
  };
  const supervised = new SupervisedProcess(launch, (event, detail) => events.push(`${event} ${detail}`));
  supervised.start();
  await until(() => events.length >= 3);
  await supervised.stop();
  assert.deepEqual(events.slice(0, 3), ["started ", "ended exit code 3: broken", "started "]);
});

/**
 * The default log of `join()`.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { standardErrorLog } from "../src/join/standard-error-log.ts";

test("join()'s default logger writes each warning once, with its fields", { timeout: 10_000 }, (context) => {
  const write = context.mock.method(process.stderr, "write", () => true);
  const log = standardErrorLog();
  log.write("info", "the leader is a", { event: "leader-changed", peer: "a" });
  for (const durationMs of [350, 420])
    log.write("warn", "slow write to the write-ahead log", { event: "disk-slow", durationMs });
  log.write("warn", "a snapshot failed", {
    event: "snapshot-failed",
    upTo: 7n,
    error: "no space\n\u001b[2J",
  });
  log.write("error", "the member cannot continue: EIO", { event: "member-failing", error: "EIO" });
  write.mock.restore();
  assert.deepEqual(
    write.mock.calls.map((call) => call.arguments[0]),
    [
      "quorate: slow write to the write-ahead log event=disk-slow durationMs=350\n",
      'quorate: a snapshot failed event=snapshot-failed upTo=7 error="no space\\n\\u001b[2J"\n',
      "quorate: the member cannot continue: EIO event=member-failing\n",
    ],
  );
});

test("a warning does not end an application whose standard error has lost its reader", async () => {
  const program = `
    const { standardErrorLog } = await import(${JSON.stringify(import.meta.resolve("../src/join/standard-error-log.ts"))});
    const { join } = await import(${JSON.stringify(import.meta.resolve("../src/index.ts"))});
    await using cluster = await join();
    await process.stdin.toArray();
    for (const message of "abc") {
      standardErrorLog().write("warn", message);
      standardErrorLog().write("warn", message);
      await new Promise(setImmediate);
    }`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program], { timeout: 60_000 });
  await once(child.stderr.destroy(), "close");
  child.stdin.end();
  assert.deepEqual(await once(child, "exit"), [0, null]);
});

test("the errors of listeners do not end an application whose standard error has lost its reader", async () => {
  const program = `
    const { join } = await import(${JSON.stringify(import.meta.resolve("../src/index.ts"))});
    await using cluster = await join();
    const map = await cluster.map("flags");
    map.onChange(({ key }) => {
      throw new Error(key);
    });
    await process.stdin.toArray();
    for (const key of "abc") await map.set(key, true);`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program], { timeout: 60_000 });
  await once(child.stderr.destroy(), "close");
  child.stdin.end();
  assert.deepEqual(await once(child, "exit"), [0, null]);
});

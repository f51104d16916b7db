/** The lock of a real directory, against other processes and threads. */

import assert from "node:assert/strict";
import { execFile, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";
import { scratch, until } from "@quorate/testkit";
import { NodeDisk } from "../src/index.ts";

const disk = new NodeDisk();
const linux = { skip: process.platform !== "linux" && "needs /proc" };
const container = ["--pid", "--net", "--fork", "--mount-proc"];
const namespaces = { skip: spawnSync("unshare", [...container, "true"]).status !== 0 && "needs namespaces" };

/** A program that prints whether it got the lock, and never releases it. */
function contender(directory: string, onLocked = 'console.log("acquired")'): string {
  return `import("${new URL("../src/disk/node-disk.ts", import.meta.url).href}")
    .then(({ NodeDisk }) => (globalThis.disk = new NodeDisk()).lock(${JSON.stringify(directory)}))
    .then(() => { ${onLocked} }, ({ code }) => console.log(code))`;
}

/** The same with only the kernel lock, as in release 0.4. */
function kernelContender(directory: string): string {
  return `try {
    new (require("node:sqlite").DatabaseSync)(${JSON.stringify(join(directory, "lock"))}).exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    console.log("acquired");
  } catch { console.log("locked"); }`;
}

/** Blocks this thread, so that it renews no lock. */
function run(program: string): string {
  return execFileSync(process.execPath, ["--no-warnings", "-e", program], { encoding: "utf8" }).trim();
}

async function runInContainer(program: string): Promise<string> {
  return (
    await promisify(execFile)("unshare", [...container, process.execPath, "-e", program])
  ).stdout.trim();
}

async function lockedDirectory(context: TestContext): Promise<string> {
  const directory = scratch(context);
  const lock = await disk.lock(directory);
  context.after(() => lock.release());
  return directory;
}

test(
  "a directory stays locked when its holder copies it, and the copy is not locked",
  linux,
  async (context) => {
    const [directory, copy] = [await lockedDirectory(context), scratch(context)];
    cpSync(directory, copy, { recursive: true });
    assert.equal(run(contender(directory)), "locked");
    await (await disk.lock(copy)).release();
    assert.deepEqual(readdirSync(copy), ["lock"]);
    await until(() => run(kernelContender(directory)) === "locked");
  },
);

test(
  "a holder that keeps reading its directory excludes a process in another container",
  namespaces,
  async (context) => {
    const directory = await lockedDirectory(context);
    const reading = setInterval(() => readFileSync(join(directory, "lock")), 1);
    const outcome = await runInContainer(contender(directory)).finally(() => clearInterval(reading));
    assert.equal(outcome, "locked");
    await until(() => run(kernelContender(directory)) === "locked");
  },
);

test("a process that exits in another container leaves no stale lock", namespaces, async (context) => {
  const directory = scratch(context);
  assert.equal(await runInContainer(contender(directory)), "acquired");
  await (await disk.lock(directory)).release();
  assert.deepEqual(readdirSync(directory), ["lock"]);
});

test("a killed process and a terminated thread leave no stale lock", async (context) => {
  const directory = scratch(context);
  assert.throws(() => run(contender(directory, 'process.kill(process.pid, "SIGKILL")')));
  const names = readdirSync(directory);
  await (await disk.lockToRead(directory)).release();
  assert.deepEqual(readdirSync(directory), names);
  // The lock's first renewal is due before this timer.
  const report = 'setInterval(() => require("node:worker_threads").parentPort.postMessage(0), 250)';
  const worker = new Worker(contender(directory, report), { eval: true, execArgv: [] });
  await once(worker, "message");
  await assert.rejects(disk.lock(directory), { code: "locked" });
  await worker.terminate();
  await (await disk.lock(directory)).release();
  assert.deepEqual(readdirSync(directory), ["lock"]);
});

test("a holder that was stalled while another container took its directory exits", {
  ...namespaces,
  timeout: 30_000,
}, async (context) => {
  const directory = scratch(context);
  const stall = `fs.readFileSync(${JSON.stringify(join(directory, "lock"))}); fs.writeSync(1, "read"); fs.readFileSync(0); setTimeout(() => {}, 5000)`;
  const holder = spawn("unshare", [...container, process.execPath, "-e", contender(directory, stall)]);
  await once(holder.stdout, "data");
  const lock = await disk.lock(directory).finally(() => holder.stdin.end());
  context.after(() => lock.release());
  assert.deepEqual(await once(holder, "exit"), [70, null]);
});

test("a stalled holder writes nothing after another container has used its directory", {
  ...namespaces,
  timeout: 30_000,
}, async (context) => {
  const directory = scratch(context);
  const stall = `disk.open("data", "create").then((file) => {
    fs.readFileSync("lock"); fs.writeSync(1, "read"); fs.readFileSync(0); file.write(Buffer.from("stale"), 0);
  })`;
  const holder = spawn("unshare", [...container, process.execPath, "-e", contender(directory, stall)], {
    cwd: directory,
  });
  await once(holder.stdout, "data");
  await disk
    .lock(directory)
    .then((lock) => lock.release())
    .finally(() => holder.stdin.end());
  assert.deepEqual(
    [await once(holder, "exit"), readFileSync(join(directory, "data"), "utf8")],
    [[70, null], ""],
  );
});

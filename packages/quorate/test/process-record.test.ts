/**
 * What proves that a process has ended, and which leases are that process's.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Subprocess, scratch, until } from "@quorate/testkit";
import { SharedDirectory } from "../src/join/directory/shared-directory.ts";
import { leaseRange, ProcessLeases, tagsMax } from "../src/join/holds/process-leases.ts";
import { ProcessRecord, RecordWatch } from "../src/join/holds/process-record.ts";
import { findRecordsOfFormat1 } from "../src/join/holds/record-migration.ts";

const endedTags = async (folder: string): Promise<unknown[]> =>
  (await new RecordWatch(folder, () => undefined).findEnded()).map((record) => "tag" in record && record.tag);

/** Starts a process with the tag 7. */
async function start(context: TestContext, folder: string): Promise<Subprocess> {
  const program = `const { ProcessRecord } = await import(${JSON.stringify(import.meta.resolve("../src/join/holds/process-record.ts"))});
    await new ProcessRecord(7).open(${JSON.stringify(folder)});
    process.stdin.resume();
    console.log("ready");`;
  const child = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
    test: context,
  });
  await child.line("ready");
  return child;
}

test("a record proves the end of a killed process, but not of a paused one", async (context) => {
  // The path is too long for the address of a socket.
  const folder = join(scratch(context), "long".repeat(30));
  fs.mkdirSync(folder);
  const child = await start(context, folder);
  assert.deepEqual(await endedTags(folder), []);
  child.signal("SIGSTOP");
  // More connections than the backlog takes.
  for (let tries = 0; tries < 600; tries++) assert.deepEqual(await endedTags(folder), []);
  await child.stop();
  assert.deepEqual(await endedTags(folder), [7]);
});

test("the record of a worker thread proves nothing when the thread ends, and the end of its process", async (context) => {
  const folder = scratch(context);
  const thread = `import(${JSON.stringify(import.meta.resolve("../src/join/holds/process-record.ts"))})
    .then(({ ProcessRecord }) => new ProcessRecord(7).open(${JSON.stringify(folder)}))`;
  const program = `new worker_threads.Worker(${JSON.stringify(thread)}, { eval: true }).on("exit", () => console.log("ended"));
    process.stdin.resume()`;
  const child = new Subprocess([process.execPath, "--eval", program], { test: context });
  await child.line("ended");
  assert.deepEqual(await endedTags(folder), []);
  await child.stop();
  assert.deepEqual(await endedTags(folder), [7]);
});

test("a watch reports the end of a process that it has found running", async (context) => {
  const folder = scratch(context);
  const child = await start(context, folder);
  const ended: unknown[] = [];
  const watch: RecordWatch = new RecordWatch(
    folder,
    () => void watch.findEnded().then((found) => ended.push(...found)),
  );
  assert.deepEqual(await watch.findEnded(), []);
  await child.stop();
  await until(() => ended.length === 1);
});

test("a copy of a running process's record proves nothing, and is removed", async (context) => {
  const [folder, copy] = [scratch(context), join(scratch(context), "copy")];
  const child = await start(context, folder);
  execFileSync("cp", ["-a", folder, copy]);
  assert.equal(fs.readdirSync(copy).length, 1);
  assert.deepEqual(await endedTags(copy), []);
  assert.deepEqual(fs.readdirSync(copy), []);
  await child.stop();
  assert.deepEqual(await endedTags(folder), [7]);
});

test("a process proves its own end also in a copy, and a removed record proves nothing", async (context) => {
  const [folder, copy] = [scratch(context), scratch(context)];
  const [ended, removed] = [new ProcessRecord(1), new ProcessRecord(2)];
  await Promise.all([ended.open(folder), removed.open(folder)]);
  ended.markEnded();
  removed.remove();
  fs.cpSync(folder, copy, { recursive: true });
  assert.deepEqual([await endedTags(folder), await endedTags(copy)], [[1], [1]]);
});

test("records of format 2 are read, and one from another machine proves nothing", async (context) => {
  const folder = scratch(context);
  fs.cpSync(join(import.meta.dirname, "fixtures/holds-format-2"), folder, { recursive: true });
  assert.deepEqual(await endedTags(folder), [0x1f2e3d4c5b]);
});

test("a new owner does not get the holds of a guest that still runs", async (context) => {
  const dataDir = scratch(context);
  const guest = new SharedDirectory(join(dataDir, "guest-1"));
  context.after(() => guest.release());
  fs.mkdirSync(guest.folder, { recursive: true });
  assert.equal(await guest.listen((socket) => socket.destroy()), null);
  for (const [folder, lease] of [
    [guest.dataDir, "1"],
    [dataDir, "2"],
  ] as const)
    fs.writeFileSync(join(folder, "holds.json"), JSON.stringify({ format: 1, atMs: 1, holds: [[lease]] }));
  const leases = async (): Promise<unknown[]> =>
    (await findRecordsOfFormat1(dataDir)).flatMap((record) => ("leaseIds" in record ? record.leaseIds : []));
  assert.deepEqual(await leases(), [2n]);
  await guest.release();
  assert.deepEqual(await leases(), [2n, 1n]);
});

test("the lease IDs of processes are positive, apart from each other, and above those of members", () => {
  assert.equal(leaseRange(0, "hold").low, 2n ** 62n);
  assert.equal(leaseRange(tagsMax - 1, "lock").high, 2n ** 63n);
  assert.equal(leaseRange(5, "hold").high, leaseRange(5, "lock").low);
  assert.equal(leaseRange(5, "lock").high, leaseRange(6, "hold").low);
  const [leases, { low }] = [new ProcessLeases(5), leaseRange(5, "lock")];
  assert.equal(leases.hasUsed(), false);
  assert.deepEqual([leases.next("lock"), leases.next("lock")], [low, low + 1n]);
  assert.equal(leases.hasUsed(), true);
});

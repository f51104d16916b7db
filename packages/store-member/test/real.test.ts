/** A store member on a real disk: LMDB, the log, and what a restart finds. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { putRequest, rangeRequest } from "@quorate/store";
import { freePort, scratch } from "@quorate/testkit";
import { responseOf } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";
import { startStoreMember } from "../src/node.ts";
import { allowNewCluster, forceNewCluster } from "../src/rescue.ts";

test("a store member restarts with its keys, leases and revision", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-store-member-"));
  const start = async (): Promise<StoreMember> =>
    startStoreMember({ name: "a", dataDir, peers: { a: `127.0.0.1:${await freePort()}` } });
  let member = await start();
  try {
    const granted = responseOf(await member.grantLease(0n, 60));
    assert.equal(granted.kind, "lease-grant");
    const lease = granted.kind === "lease-grant" ? granted.id : 0n;
    for (let count = 0; count < 20; count++) {
      responseOf(
        await member.execute(putRequest({ key: bytesOf(`key ${count}`), value: bytesOf("old"), lease })),
      );
    }
    responseOf(await member.compact(10, true));
    const hash = await member.hashKv(0);
    await member.stop();
    assert.ok(existsSync(join(dataDir, "state", "data.mdb")) && existsSync(join(dataDir, "log")));
    member = await start();
    assert.deepEqual(await member.hashKv(0), hash);
    const read = await member.range(rangeRequest({ key: bytesOf("key 7") }), "linearizable");
    assert.ok(read.ok && read.response.revision === 21);
    assert.equal(textOf(read.response.kvs[0]?.value ?? bytesOf("")), "old");
    const kept = await member.keepLeaseAlive(lease);
    assert.equal(kept.ttlSeconds, 60);
    await member.defragment();
    const { dbSizeBytes, dbInUseBytes, leases, isLeader } = member.status();
    assert.ok(dbSizeBytes >= dbInUseBytes && dbInUseBytes > 0);
    assert.ok(leases === 1 && isLeader);
  } finally {
    await member.stop();
    rmSync(dataDir, { recursive: true, force: true });
  }
});

const canTrace = spawnSync("strace", ["-e", "trace=none", "true"]).status === 0;

test("startup syncs the state's directory", {
  skip: !canTrace && "it takes strace",
}, async (t) => {
  const dataDir = realpathSync(mkdtempSync(join(tmpdir(), "quorate-store-member-")));
  t.after(() => rmSync(dataDir, { recursive: true, force: true }));
  const settings = { name: "a", dataDir, peers: { a: `127.0.0.1:${await freePort()}` } };
  const program = `
    const { startStoreMember } = await import(${JSON.stringify(import.meta.resolve("../src/node.ts"))});
    await (await startStoreMember(${JSON.stringify(settings)})).stop();`;
  const tracing = ["-f", "--seccomp-bpf", "-y", "-e", "trace=fsync,openat"];
  const { status, stderr } = spawnSync("strace", [...tracing, process.execPath, "-e", program], {
    encoding: "utf8",
    maxBuffer: 64 << 20,
  });
  assert.equal(status, 0, stderr.slice(-2000));
  const calls = stderr.split("\n");
  const made = calls.findIndex((call) => call.includes("/state/data.mdb") && call.includes("O_CREAT"));
  const synced = calls.findLastIndex(
    (call) => call.includes("fsync(") && call.includes(`<${dataDir}/state>`),
  );
  assert.ok(made >= 0 && synced > made, `made by call ${made}, synced by ${synced}`);
});

test("forcing a new cluster clears the marks about the member's former cluster", async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-store-member-"));
  t.after(() => rmSync(dataDir, { recursive: true, force: true }));
  const member = await startStoreMember({
    name: "a",
    dataDir,
    peers: { a: `127.0.0.1:${await freePort()}` },
  });
  await member.stop();
  const marks = ["outdated", "copy", "replaced", "survivor"].map((name) => join(dataDir, "log", name));
  for (const mark of marks) writeFileSync(mark, "");
  assert.notEqual(await forceNewCluster({ dataDir }), null);
  assert.deepEqual(
    marks.filter((mark) => existsSync(mark)),
    [],
  );
});

test("a new cluster is forced only once, until that is allowed again", async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-store-member-"));
  t.after(() => rmSync(dataDir, { recursive: true, force: true }));
  const peers = { a: `127.0.0.1:${await freePort()}` };
  await (await startStoreMember({ name: "a", dataDir, peers })).stop();
  assert.notEqual(await forceNewCluster({ dataDir }), null);
  assert.equal(await forceNewCluster({ dataDir }), null);
  await allowNewCluster(dataDir);
  assert.notEqual(await forceNewCluster({ dataDir }), null);
});

test("stop() resolves in an otherwise idle process, although a compaction has left records to commit", async (t) => {
  const settings = { name: "a", dataDir: scratch(t), peers: { a: `127.0.0.1:${await freePort()}` } };
  const program = `
    const { startStoreMember } = await import(${JSON.stringify(import.meta.resolve("../src/node.ts"))});
    const { putRequest } = await import(${JSON.stringify(import.meta.resolve("@quorate/store"))});
    for (let start = 0; start < 3; start++) {
      const member = await startStoreMember(${JSON.stringify(settings)});
      const put = (_, at) => member.execute(putRequest({ key: Buffer.from(String(at % 10)) }));
      const { store } = member;
      const hasRecordsLeft = () =>
        !store.flushing && store.pendingEntries > 0 && store.durableIndex() >= store.appliedIndex;
      // One commit can take a compaction's entry and all its records. Another compaction then follows.
      do {
        for (let round = 0; round < 3; round++) await Promise.all(Array.from({ length: 1000 }, put));
        await member.compact(store.revision, false);
        for (const endMs = performance.now() + 2000; !hasRecordsLeft() && performance.now() < endMs;) {
          if (!store.flushing && store.durableIndex() < store.appliedIndex) store.flush();
          await new Promise(setImmediate);
        }
      } while (!hasRecordsLeft());
      await member.stop();
    }
    console.log("stopped");`;
  const { stdout, stderr } = spawnSync(process.execPath, ["-e", program], {
    encoding: "utf8",
    timeout: 60_000,
  });
  assert.equal(stdout, "stopped\n", stderr);
});

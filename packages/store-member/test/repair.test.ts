/** Members that repair their damaged files from each other. */

import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { test } from "node:test";
import { until } from "@quorate/testkit";
import { replaceStoredText } from "@quorate/testkit/fixtures/store/stored-state";
import { makeNodeStoreHost, type StoreHost } from "../src/node.ts";
import { DamagedCluster } from "./damaged-cluster.ts";

function lastSegment(cluster: DamagedCluster, name: string): string {
  const segments = readdirSync(cluster.path(name, "log")).filter((file) => /^log-\d+$/.test(file));
  return cluster.path(name, "log", segments.toSorted().at(-1) ?? "");
}

/** A real host, except that the timer of `manualMs` fires when the test calls `expire`. */
function hostWithManualTimer(manualMs: number): { host: StoreHost; expire: () => void } {
  const real = makeNodeStoreHost();
  let fire = (): void => assert.fail(`no timer of ${manualMs} ms was set`);
  const setTimer: StoreHost["clock"]["setTimer"] = (callback, delayMs) => {
    if (delayMs === manualMs) fire = callback;
    return real.clock.setTimer(callback, delayMs);
  };
  return { host: { ...real, clock: { ...real.clock, setTimer } }, expire: () => fire() };
}

test("members whose logs are damaged at different entries repair each other without state transfer", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await cluster.stop("abc");
  await cluster.damage("a", "log", 43);
  await cluster.damage("b", "log", 44);
  await cluster.damage("c", "log", 49);
  await cluster.start("abc");
  await cluster.write(1);
  await cluster.verify();
  for (const name of "abc") {
    const { kept, from } = cluster.eventsOf(name, "repaired")[0] ?? assert.fail();
    assert.equal(from, "own");
    assert.ok(kept.length === 1 && /damaged-1\.log-\d+$/.test(kept[0] ?? "") && existsSync(kept[0] ?? ""));
    assert.equal(cluster.member(name).member.repairCount, 1);
  }
});

test("a record that every database has lost is replayed from the logs, though those are damaged too", async (context) => {
  const cluster = await DamagedCluster.started(context, {}, false);
  await cluster.stop("abc");
  for (const [at, name] of ["a", "b", "c"].entries()) {
    await cluster.damage(name, "state", 40);
    await cluster.damage(name, "log", 5 + 10 * at);
  }
  await cluster.start("abc");
  await cluster.verify();
});

test("a member that reads a damaged record stops, and its next start fetches a snapshot", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await cluster.stop("a");
  await cluster.damage("a", "state", 7);
  await cluster.start("a");
  const { member } = cluster.member("a");
  await member.ready();
  await assert.rejects(cluster.read("a", 7), { code: "corrupt" });
  assert.match((await member.failed).message, /repaired at its next start/);
  await cluster.stop("a");
  await cluster.write(3);
  await cluster.start("a");
  await cluster.verify();
  assert.equal(cluster.eventsOf("a", "repaired")[0]?.from, "peer");
  assert.ok(existsSync(cluster.path("a", "state", "damaged-1.data.mdb")));
  await cluster.stop("a");
  await cluster.start("a");
  assert.equal(cluster.member("a").member.repairCount, 1);
});

test("repair fetches a lost database from a peer without a quorum, and gives up on a failing disk", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await cluster.stop("c");
  await cluster.stop("a");
  await until(() => cluster.member("b").member.lead === 0);
  rmSync(cluster.path("a", "state"), { recursive: true });
  await cluster.start("a");
  assert.equal(cluster.eventsOf("a", "repaired")[0]?.from, "peer");
  await cluster.verify();
  // A member without any snapshot learns the cluster incarnation only from a leader.
  await cluster.start("c");
  for (let repairs = 1; repairs <= 4; repairs++) {
    await cluster.stop("a");
    rmSync(cluster.path("a", "state"), { recursive: true });
    for (const file of readdirSync(cluster.path("a", "log")).filter((name) => name.startsWith("snapshot-")))
      writeFileSync(cluster.path("a", "log", file), "lost");
    if (repairs === 4) break;
    await cluster.start("a");
    await cluster.verify();
  }
  await assert.rejects(cluster.start("a"), /repaired its data 4 times within a day.*Replace the disk/);
});

test("a member that has lost the end of its log waits for a leader, and reports it", async (context) => {
  const cluster = await DamagedCluster.started(context);
  const marks = ["state-a", "state-b"].map((name) => cluster.path("a", "log", name));
  const beforeStop = marks.map((path) => [path, readFileSync(path)] as const);
  await cluster.stop("abc");
  // As after a crash: a clean stop records where the log ends.
  for (const [path, bytes] of beforeStop) writeFileSync(path, bytes);
  rmSync(lastSegment(cluster, "a"));
  await cluster.start("b");
  const starting = cluster.start("a");
  const { reason } = await until(() => cluster.eventsOf("a", "repair-waiting")[0]);
  assert.match(reason, /the end of its log is damaged.*; c .* is not found at/);
  // It may have acknowledged entries that b lacks, so it must not elect b.
  assert.equal(cluster.member("b").member.lead, 0);
  await cluster.start("c");
  await starting;
  await cluster.stop("c");
  await cluster.write(1);
  await cluster.verify();
});

test("a repair ends with the start's timeout, and continues at the next start", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await cluster.stop("abc");
  rmSync(cluster.path("a", "state"), { recursive: true });
  const timeout = { code: "timeout", message: /it is repairing its data: no peer has an intact state/ };
  const startTimeoutMs = 3_600_001;
  const { host, expire } = hostWithManualTimer(startTimeoutMs);
  const rejected = assert.rejects(cluster.start("a", { startTimeoutMs }, host), timeout);
  // The first poll of the peers begins with this event, and a timeout lets it finish.
  await until(() => cluster.eventsOf("a", "repair-started")[0]);
  expire();
  await rejected;
  await cluster.start("abc");
  await cluster.verify();
});

test("a member whose data differs from the majority's repairs itself, and no alarm is raised", async (context) => {
  const cluster = await DamagedCluster.started(context);
  const { leader } = cluster;
  const [name = ""] = [...cluster.members].find(([, member]) => member !== leader) ?? [];
  await cluster.stop(name);
  await replaceStoredText(cluster.path(name, "state", "data.mdb"), "value-7-", "VALUE-7-");
  await cluster.start(name);
  await cluster.member(name).member.ready();
  assert.match(await cluster.read(name, 7), /^VALUE-7-/);
  await leader.checkCorruption();
  assert.match((await cluster.member(name).member.failed).message, /differs from that of the majority/);
  await cluster.stop(name);
  await cluster.start(name);
  await cluster.verify();
  assert.deepEqual(leader.store.alarms, []);
});

test("without autoRepair, a damaged log fails startup and nothing is changed", async (context) => {
  const cluster = await DamagedCluster.started(context, { autoRepair: false });
  await cluster.stop("a");
  await cluster.damage("a", "log", 43);
  const before = readdirSync(cluster.path("a", "log"));
  await assert.rejects(cluster.start("a"), { name: "StorageError", code: "corrupt" });
  assert.deepEqual(readdirSync(cluster.path("a", "log")), before);
});

test("two of three logs that were shortened after a clean stop are repaired", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await cluster.stop("abc");
  truncateSync(lastSegment(cluster, "a"), statSync(lastSegment(cluster, "a")).size - 512);
  truncateSync(lastSegment(cluster, "b"), 700);
  await cluster.start("abc");
  await cluster.verify();
});

test("garbled lock files do not stop a start", async (context) => {
  const cluster = await DamagedCluster.started(context, {}, false);
  await cluster.stop("a");
  for (const file of ["log/lock", "state/data.mdb-lock"])
    writeFileSync(cluster.path("a", file), "garbage".repeat(999));
  await cluster.start("a");
  await cluster.verify();
});

test("one of two voters that has lost its log is repaired from the other", async (context) => {
  const cluster = await DamagedCluster.started(context, {}, false);
  await cluster.member("a").member.removeMember(cluster.member("c").member.id);
  await cluster.stop("c");
  await cluster.write(1);
  await cluster.stop("a");
  rmSync(cluster.path("a", "log"), { recursive: true });
  await cluster.start("a");
  await cluster.verify();
});

test("a member whose log is older than its state votes for no candidate that lacks the lost entries", async (context) => {
  const cluster = await DamagedCluster.started(context, {}, false);
  await cluster.stop("ac");
  cpSync(cluster.path("a", "log"), cluster.path("copy"), { recursive: true });
  await cluster.start("a");
  await cluster.write(3);
  await cluster.stop("ab");
  rmSync(cluster.path("a", "log"), { recursive: true });
  cpSync(cluster.path("copy"), cluster.path("a", "log"), { recursive: true });
  const starting = cluster.start("ac");
  await until(() => cluster.eventsOf("a", "repair-waiting")[0] && cluster.eventsOf("c", "quorum-lost")[0]);
  await cluster.start("b");
  await starting;
  await cluster.verify();
});

test("a repair starts again if salvaged entries are damaged while it waits for its peers", async (context) => {
  const cluster = await DamagedCluster.started(context, {}, false);
  await cluster.stop("a");
  cpSync(cluster.path("a", "state"), cluster.path("copy"), { recursive: true });
  await cluster.start("a");
  await cluster.write(10);
  await cluster.verify();
  await cluster.stop("abc");
  // As after a crash, the state lacks the last entries. Otherwise the repair would need no peer, and would end at once.
  cpSync(cluster.path("copy"), cluster.path("a", "state"), { recursive: true });
  await cluster.damage("a", "log", 53);
  const starting = cluster.start("a");
  const { reason } = await until(() => cluster.eventsOf("a", "repair-waiting")[0]);
  assert.match(reason, /no peer has entry \d+ of its log/);
  await cluster.damage("a", "log", 57);
  await Promise.all([cluster.start("bc"), starting]);
  await cluster.verify();
  assert.equal(cluster.eventsOf("a", "repair-started").length, 2);
  assert.equal(cluster.member("a").member.repairCount, 1);
});

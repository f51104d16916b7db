/** Snapshots of a durable state machine on small volumes: the sender stores no copy, and the receiver claims its room. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreTally } from "@quorate/testkit/fixtures/member/store-tally";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { logDirectory, type VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";

const mebibyte = 1024 * 1024;
const limits = { snapshotEntries: 20, catchUpEntries: 5, catchUpBytes: 0 };

type Scene = { readonly cluster: VirtualCluster; readonly lead: VirtualHost; readonly away: VirtualHost };

/** A leader with 4 MB of state and a compacted log, and a follower that is down and needs a snapshot. */
async function leaveBehind(): Promise<Scene> {
  const cluster = await VirtualCluster.started({ seed: 1, hasStateDisks: true, settings: { limits } });
  const lead = await cluster.leader();
  const [away] = cluster.followers();
  assert.ok(away);
  await cluster.propose(lead.name, "first");
  await cluster.converged();
  await cluster.advance(1200);
  away.crash();
  for (let round = 0; round < 4; round++) {
    const calls = Array.from({ length: 25 }, () => lead.running.propose(text("x".repeat(40_000))));
    await cluster.run(Promise.all(calls));
    await cluster.advance(1200);
  }
  return { cluster, lead, away };
}

function openViews({ machine }: VirtualHost): number {
  assert.ok(machine instanceof StoreTally);
  return machine.store.figures().openReads;
}

/** The bytes of each file of a snapshot, complete or not. */
async function snapshotFiles({ cluster }: Scene, { disk }: VirtualHost): Promise<number[]> {
  const sizes: number[] = [];
  for (const name of await cluster.run(disk.list(logDirectory))) {
    if (!/^(snapshot|incoming|draft)-/.test(name)) continue;
    const file = await cluster.run(disk.open(`${logDirectory}/${name}`, "read"));
    sizes.push(await cluster.run(file.size()));
    await cluster.run(file.close());
  }
  return sizes;
}

test("a leader without room for a copy sends a snapshot, and releases its view afterwards", async () => {
  const { cluster, lead, away } = await leaveBehind();
  lead.disk.quotaBytes = lead.disk.usedBytes + mebibyte;
  away.start();
  assert.equal((await cluster.converged()).length, 101);
  assert.equal(cluster.events.of("snapshot-restored", away.name).length, 1);
  assert.equal(cluster.events.of("snapshot-failed", lead.name).length, 0);
  await cluster.advance(500);
  assert.equal(openViews(lead), 0);
});

test("a receiver replaces the restored snapshot with a light one, keeps no other, and restarts from it", async () => {
  const scene = await leaveBehind();
  const { cluster, away } = scene;
  away.start();
  await cluster.converged();
  await cluster.advance(500);
  const [only, ...others] = await snapshotFiles(scene, away);
  assert.ok(only !== undefined && only < 8192, `${only} bytes`);
  assert.deepEqual(others, []);
  away.crash();
  away.start();
  await cluster.ready();
  assert.equal((await cluster.converged()).length, 101);
  assert.equal(cluster.events.of("snapshot-restored", away.name).length, 1);
});

test("a receiver without room takes no byte, keeps its data, costs the leader one pass, and catches up once it has room", async () => {
  const scene = await leaveBehind();
  const { cluster, lead, away } = scene;
  away.disk.quotaBytes = away.disk.usedBytes + 2 * mebibyte;
  away.start();
  await cluster.advance(5000);
  const compactions = cluster.events.of("log-compacted", lead.name).length;
  for (let count = 0; count < 60; count++) {
    await cluster.propose(lead.name, "more");
    await cluster.advance(1000);
    assert.equal(openViews(lead), 0);
  }
  assert.equal(cluster.events.of("snapshot-begun", lead.name).length, 1);
  assert.ok(cluster.events.of("log-compacted", lead.name).length > compactions);
  assert.deepEqual(away.machine.texts, ["first"]);
  assert.ok((await snapshotFiles(scene, away)).every((bytes) => bytes < 8192));
  away.disk.quotaBytes += 8 * mebibyte;
  await cluster.advance(7000);
  assert.equal(away.machine.texts.length, 161);
});

test("transfers that keep failing halfway cost the leader ever fewer passes", async () => {
  const { cluster, lead, away } = await leaveBehind();
  away.hasAccount = false;
  away.disk.quotaBytes = away.disk.usedBytes + 2 * mebibyte;
  away.start();
  await cluster.advance(30_000);
  const passes = cluster.events.of("snapshot-begun", lead.name).length;
  assert.ok(passes > 1 && passes < 12, `${passes} passes`);
  away.disk.quotaBytes += 8 * mebibyte;
  await cluster.advance(10_000);
  assert.equal(away.machine.texts.length, 101);
});

test("a transfer that breaks resumes from the same view, although the state has changed", async () => {
  const { cluster, lead, away } = await leaveBehind();
  let writes = 0;
  away.start();
  await cluster.clock.until(() => away.member !== null, 5000);
  away.failDisk(({ kind, path }) =>
    kind === "write" && path.includes("incoming-") && ++writes === 10
      ? { kind: "error", code: "full" }
      : null,
  );
  await cluster.clock.until(() => writes >= 10, 5000);
  await cluster.propose(lead.name, "meanwhile");
  assert.equal((await cluster.converged()).length, 102);
  assert.ok(writes > 10);
  assert.equal(cluster.events.of("snapshot-begun", lead.name).length, 1);
});

test("a light snapshot that finds no room deletes the older one, and is repeated within a second", async () => {
  const scene = await leaveBehind();
  const { cluster, lead } = scene;
  assert.equal((await snapshotFiles(scene, lead)).length, 2);
  lead.failDisk(({ kind, path }) =>
    kind === "write" && path.includes("draft-") ? { kind: "error", code: "full" } : null,
  );
  for (let count = 0; count < 50; count++) await cluster.propose(lead.name, "more");
  await cluster.advance(3000);
  assert.equal((await snapshotFiles(scene, lead)).length, 1);
  assert.equal(cluster.events.of("snapshot-failed", lead.name).length, 1);
  const taken = cluster.events.of("light-snapshot", lead.name).length;
  lead.unstallDisk();
  await cluster.advance(1000);
  assert.equal(cluster.events.of("light-snapshot", lead.name).length, taken + 1);
});

test("a follower that is too slow for a view gets the next snapshot from a copy", async () => {
  const scene = await leaveBehind();
  const { cluster, lead, away } = scene;
  const { machine } = lead;
  assert.ok(machine instanceof StoreTally);
  const snapshot = machine.snapshot.bind(machine);
  // A machine that revokes every view after its first pass.
  machine.snapshot = (purpose) => {
    const view = snapshot(purpose);
    const firstPass = [view.reread()];
    const revoked = Object.assign(view.reread(), {
      next(): never {
        throw Object.assign(new Error("revoked"), { code: "busy" });
      },
    });
    return Object.assign(view, { reread: () => firstPass.pop() ?? revoked });
  };
  away.start();
  assert.equal((await cluster.converged()).length, 101);
  assert.equal(cluster.events.of("snapshot-failed", lead.name).length, 1);
  assert.ok((await snapshotFiles(scene, lead)).some((bytes) => bytes > 3 * mebibyte));
});

test("a receiver that crashes during the restore replaces the file after its restart", async () => {
  const scene = await leaveBehind();
  const { cluster, away } = scene;
  away.start();
  away.flushMs = 500;
  assert.ok(
    await cluster.clock.until(() => cluster.events.of("snapshot-restoring", away.name).length > 0, 5000),
  );
  await cluster.advance(100);
  assert.equal(cluster.events.of("snapshot-restored", away.name).length, 0);
  away.crash();
  away.flushMs = 5;
  away.start();
  await cluster.ready();
  assert.equal((await cluster.converged()).length, 101);
  await cluster.advance(500);
  assert.ok((await snapshotFiles(scene, away)).every((bytes) => bytes < 8192));
});

test("a stored snapshot gives way when room is short, and a backup never reads the light one in its place", async () => {
  const scene = await leaveBehind();
  const { cluster, lead } = scene;
  const taken = await cluster.run(lead.running.logAccess.snapshot());
  assert.ok(taken);
  await cluster.run(lead.running.spaceGate.shrink(() => false));
  assert.ok((await snapshotFiles(scene, lead)).every((bytes) => bytes < 8192));
  await assert.rejects(cluster.run(taken.chunks[Symbol.asyncIterator]().next()), /deleted to make room/);
});

/** Members restored from a backup bootstrap a cluster only with members restored from the same backup. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreTally } from "@quorate/testkit/fixtures/member/store-tally";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { StateDisk } from "@quorate/testkit/machine";
import { ProcessGate } from "@quorate/testkit/process-gate";

const index = 7;

/** A machine's disk with texts on it, as a restore leaves it. */
function backupOf(...texts: readonly string[]): StateDisk {
  const disk = new StateDisk();
  const machine = new StoreTally(disk.attach(new ProcessGate()));
  machine.apply(texts.map((value, at) => ({ index: at + 1, term: 1, data: text(value) })));
  machine.store.advance(index, 3);
  machine.store.flush();
  return disk.copy();
}

/** Three machines that are down; those that are named have the backup. */
function restored(names: readonly string[], options: { readonly seed?: number } = {}): VirtualCluster {
  const cluster = new VirtualCluster({ ...options, hasStateDisks: true });
  for (const name of names) restore(cluster.host(name), "one", "two");
  return cluster;
}

function restore(host: VirtualHost, ...texts: readonly string[]): void {
  host.stateDisk = backupOf(...texts);
  host.settings = { ...host.settings, origin: { index, content: texts.join() } };
}

test("restored members bootstrap together with the backup's data, and keep it across a restart", async () => {
  const cluster = restored(["a", "b", "c"]);
  cluster.startAll();
  await cluster.ready();
  assert.equal(await cluster.propose("b", "three"), 3);
  assert.deepEqual(await cluster.converged(), ["one", "two", "three"]);
  for (const host of cluster.hosts.values()) host.crash();
  cluster.startAll();
  await cluster.ready();
  await cluster.propose("a", "four");
  assert.deepEqual(await cluster.converged(), ["one", "two", "three", "four"]);
});

test("a late member without the backup gets all data from its peers", async () => {
  const cluster = restored(["a", "b"]);
  cluster.host("a").start();
  cluster.host("b").start();
  await cluster.ready();
  await cluster.propose("a", "three");
  cluster.host("c").start();
  await cluster.ready();
  assert.deepEqual(await cluster.converged(), ["one", "two", "three"]);
  assert.deepEqual(cluster.host("c").machine.texts, ["one", "two", "three"]);
});

test("a member restored from a different backup waits, and reports the mismatching peers", async () => {
  for (const isLate of [false, true]) {
    const cluster = restored(["a", "b"]);
    restore(cluster.host("c"), "something", "else");
    cluster.host("a").start();
    cluster.host("b").start();
    if (isLate) await cluster.ready();
    cluster.host("c").start();
    await cluster.advance(10_000);
    assert.equal(cluster.host("c").member, null);
    assert.deepEqual(cluster.events.of("bootstrap-waiting", "c").at(-1)?.event.otherList, ["a", "b"]);
    await cluster.propose("a", "three");
    assert.deepEqual(cluster.host("b").machine.texts.slice(0, 2), ["one", "two"]);
  }
});

test("a restored member and two unrestored members do not form a cluster together", async () => {
  const cluster = restored(["a"]);
  cluster.startAll();
  await cluster.advance(10_000);
  assert.equal(cluster.host("a").member, null);
  assert.deepEqual(cluster.events.of("bootstrap-waiting", "a").at(-1)?.event.otherList, ["b", "c"]);
  for (const name of ["b", "c"]) assert.equal(cluster.host(name).member, null, name);
});

test("a member from an earlier restore of the same backup cannot join the new incarnation", async () => {
  const cluster = restored(["a", "b", "c"]);
  cluster.startAll();
  await cluster.ready();
  await cluster.propose("a", "first life");
  await cluster.converged();
  for (const host of cluster.hosts.values()) host.crash();
  // The new cluster uses the terms and indexes of the earlier one, whose entries are lost.
  cluster.waive("S1", "S2", "S5", "S8", "S12", "N1");
  for (const name of ["a", "b"]) {
    const host = cluster.host(name);
    host.wipe();
    restore(host, "one", "two");
    host.start();
  }
  await cluster.ready();
  await cluster.propose("a", "second life");
  const third = cluster.host("c");
  third.start();
  assert.ok(await cluster.clock.until(() => third.failure !== null, 10_000), cluster.describe());
  assert.match(String(third.failure), /an earlier cluster with the same token/);
  assert.deepEqual(await cluster.converged(), ["one", "two", "second life"]);
});

test("a restored member is rejected while its original cluster is running", async () => {
  const cluster = await VirtualCluster.started({ hasStateDisks: true });
  await cluster.propose("a", "old");
  await cluster.advance(500);
  const host = cluster.host("c");
  host.crash();
  host.wipe();
  restore(host, "one", "two");
  cluster.waive("N1");
  host.start();
  assert.ok(await cluster.clock.until(() => host.failure !== null, 10_000), cluster.describe());
  assert.match(String(host.failure), /restored from a backup .*Stop its members/);
});

test("a restored state whose log was lost later is rejected", async () => {
  const cluster = restored(["a", "b", "c"]);
  cluster.startAll();
  await cluster.ready();
  await cluster.propose("a", "three");
  await cluster.advance(500);
  const host = cluster.host("c");
  const { stateDisk } = host;
  host.crash();
  host.wipe();
  host.stateDisk = stateDisk;
  host.start();
  assert.ok(await cluster.clock.until(() => host.failure !== null, 10_000), cluster.describe());
  assert.match(String(host.failure), /the log was lost/);
});

test("restored members bootstrap from the backup, for any start order and crashes", async () => {
  for (let seed = 1; seed <= 12; seed++) {
    const cluster = restored(["a", "b", "c"], { seed });
    const { random, clock } = cluster;
    for (const host of cluster.hosts.values()) {
      host.syncMs = 1 + random.below(30);
      host.landsCommits = () => random.oneIn(2);
      const atMs = random.below(random.pick([20, 200, 6000]));
      const start = (): void => {
        if (!host.isUp) host.start();
      };
      clock.setTimer(start, atMs);
      clock.setTimer(
        () => {
          if (host.isUp) host.crash();
        },
        atMs + random.below(random.pick([100, 4000])),
      );
      clock.setTimer(start, atMs + 4000 + random.below(4000));
    }
    await cluster.advance(14_000);
    await cluster.ready(30_000);
    await cluster.propose("a", "three");
    assert.deepEqual(await cluster.converged(), ["one", "two", "three"], `seed ${seed}`);
    assert.equal(cluster.up().length, 3, `seed ${seed}`);
  }
});

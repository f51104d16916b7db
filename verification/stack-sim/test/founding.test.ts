/** The founding of a cluster of servers: by the order of `quorate init`, and only if every listed address is empty. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { InitReport } from "@quorate/daemon/assembly";
import { SelfFormingCluster, scenario } from "./self-forming-cluster.ts";

function useExpect(cluster: SelfFormingCluster, names: string): void {
  for (const { flags } of cluster.machines(names)) flags.set("expect", "3").delete("bootstrap-expect");
}

function addressOf(cluster: SelfFormingCluster, name: string): string {
  return (cluster.machines(name)[0]?.flags.get("listen-peer-urls") ?? "").slice("http://".length);
}

/** Runs `quorate init` at a machine, with `--without` for each of the machines in `without`. */
function init(
  cluster: SelfFormingCluster,
  name: string,
  without = "",
  signal?: AbortSignal,
): Promise<InitReport> {
  const handler = cluster.machines(name)[0]?.init ?? assert.fail(`${name} has not started`);
  const addresses = without.split("").map((one) => addressOf(cluster, one));
  return handler.order({ without: addresses, patienceMs: 5000 }, signal);
}

/** A scenario whose title has no seed, so that tests/guarantees/checks.json can name it. */
function guarantee(title: string, run: (cluster: SelfFormingCluster) => Promise<void>): void {
  test(title, () => new SelfFormingCluster(Number(process.env["SEED"] ?? 1)).run(run));
}

/** Starts machines with `--expect 3`, and shows that they found no cluster for a while. */
async function startWaiting(cluster: SelfFormingCluster, names: string, listed = names): Promise<void> {
  useExpect(cluster, names);
  cluster.publish(listed);
  cluster.start(names);
  await assertNoCluster(cluster);
}

async function assertNoCluster(cluster: SelfFormingCluster): Promise<void> {
  await cluster.sleep(90_000);
  assert.equal(cluster.running.length, 0);
}

guarantee("a lone empty server with --expect 1 waits for an order", async (cluster) => {
  cluster.machines("a")[0]?.flags.set("expect", "1").delete("bootstrap-expect");
  cluster.publish("a");
  cluster.start("a");
  await assertNoCluster(cluster);
  assert.equal((await init(cluster, "a")).outcome, "founded");
});

for (const name of "ad")
  scenario(`empty servers wait until one order, at ${name}, founds their cluster`, async (cluster) => {
    await startWaiting(cluster, "abcd");
    assert.ok(cluster.logged(/b: join-waiting: .*first start, run "quorate init".*volumes.*: awaits-init/));
    const orderedAtMs = cluster.nowMs;
    const { outcome, addresses } = await init(cluster, name);
    assert.equal(outcome, "founded");
    assert.deepEqual(addresses.map(({ state, detail }) => `${detail} ${state}`).toSorted(), [
      "a empty",
      "b empty",
      "c empty",
      "d empty",
    ]);
    assert.ok(cluster.nowMs - orderedAtMs < 10_000);
    await cluster.until(() => cluster.running.length === 4);
    assert.equal((await init(cluster, "b")).outcome, "exists");
  });

scenario(
  "servers that change to --expect keep their cluster, and found no other without their volumes",
  async (cluster) => {
    await cluster.form("abc");
    for (const name of "abc") {
      await cluster.stop(name, "gracefully");
      useExpect(cluster, name);
      cluster.start(name);
      await cluster.until(() => cluster.running.length === 3 && cluster.roles === "abc+");
    }
    await cluster.stop("abc");
    await startWaiting(cluster, "def");
    cluster.publish("abcdef");
    cluster.start("abc");
    await cluster.until(() => cluster.running.length === 6);
  },
);

scenario("an order is rejected beside a cluster that has lost its majority", async (cluster) => {
  await cluster.form("abc");
  await cluster.stop("bc");
  useExpect(cluster, "def");
  cluster.publish("adef");
  cluster.start("def");
  await cluster.sleep(8000);
  const { outcome, addresses } = await init(cluster, "d", "a");
  assert.equal(outcome, "exists");
  assert.equal(addresses.find(({ address }) => address === addressOf(cluster, "a"))?.state, "member");
  cluster.publish("abcdef");
  cluster.start("bc");
  await cluster.until(() => cluster.running.length === 6);
});

guarantee(
  "servers with --bootstrap-expect wait for a silent address until an order passes over it",
  async (cluster) => {
    cluster.publish("abcde");
    cluster.partition("d");
    cluster.start("abc");
    await assertNoCluster(cluster);
    assert.ok(
      cluster.logged(new RegExp(`a: join-waiting: .*quorate init --without ${addressOf(cluster, "d")}`)),
    );
    const blocked = await init(cluster, "a", "d");
    assert.equal(blocked.outcome, "blocked");
    assert.ok(blocked.message.includes(`--without ${addressOf(cluster, "e")}`));
    assert.equal((await init(cluster, "a", "def")).outcome, "invalid");
    assert.equal(cluster.running.length, 0);
    assert.equal((await init(cluster, "a", "de")).outcome, "founded");
  },
);

guarantee("two groups that pass over each other found no cluster", async (cluster) => {
  const heal = cluster.partition("abc");
  await startWaiting(cluster, "abcdef");
  for (const { outcome, message } of await Promise.all([
    init(cluster, "a", "def"),
    init(cluster, "d", "abc"),
  ])) {
    assert.equal(outcome, "blocked");
    assert.match(message, /only 3 of the 6 addresses to join respond/);
  }
  heal();
  await cluster.sleep(5000);
  await Promise.all([init(cluster, "a"), init(cluster, "d")]);
  await cluster.until(() => cluster.running.length === 6);
});

guarantee("an order that has failed, or whose command has gone, founds nothing later", async (cluster) => {
  await startWaiting(cluster, "ab", "abc");
  assert.match((await init(cluster, "a")).message, /found 2 of 3 founders/);
  const command = new AbortController();
  const report = init(cluster, "b", "", command.signal);
  await cluster.sleep(1000);
  command.abort();
  assert.equal((await report).outcome, "blocked");
  await startWaiting(cluster, "c", "abc");
  assert.equal((await init(cluster, "c")).outcome, "founded");
});

scenario(
  "servers with --bootstrap-expect found no cluster beside one that awaits an order",
  async (cluster) => {
    useExpect(cluster, "d");
    cluster.publish("abcd");
    cluster.start("abcd");
    await assertNoCluster(cluster);
    assert.ok(cluster.logged(/a: join-waiting: d founds a cluster only on an order/));
    assert.equal((await init(cluster, "a")).outcome, "founded");
  },
);

scenario("an order reports that a name of eight addresses may be truncated", async (cluster) => {
  const unused = ["10.99.0.1:2380", "10.99.0.2:2380"];
  const listed = "abcdef".split("").map((name) => addressOf(cluster, name));
  cluster.testbed.publish("peers", [...listed, ...unused]);
  cluster.start("abcdef");
  await assertNoCluster(cluster);
  const report = await cluster.machines("a")[0]?.init?.order({ without: unused, patienceMs: 5000 });
  assert.deepEqual([report?.outcome, report?.mayBeTruncated], ["founded", true]);
});

for (const crashAfterMs of [300, 900, 1500, 2100])
  scenario(
    `a founding finishes, or can be ordered again, if its node crashes after ${crashAfterMs} ms`,
    async (cluster) => {
      useExpect(cluster, "abc");
      cluster.publish("abc");
      cluster.start("abc");
      await cluster.sleep(10_000);
      const command = new AbortController();
      const report = init(cluster, "a", "", command.signal);
      await cluster.sleep(crashAfterMs);
      await cluster.stop("a");
      command.abort();
      await report;
      cluster.start("a");
      await cluster.sleep(20_000);
      if (cluster.running.length === 0) assert.equal((await init(cluster, "b")).outcome, "founded");
      await cluster.until(() => cluster.running.length === 3 && cluster.roles === "abc+");
    },
  );

/** Gives the machines `--expect 3`, and a `--bootstrap-until` that is so far ahead. */
function useUntil(cluster: SelfFormingCluster, names: string, aheadMs: number): void {
  useExpect(cluster, names);
  const until = new Date(cluster.testbed.wallTime().nowMs + aheadMs).toISOString();
  for (const { flags } of cluster.machines(names)) flags.set("bootstrap-until", until);
}

guarantee("empty servers found a cluster without an order before --bootstrap-until", async (cluster) => {
  useUntil(cluster, "abc", 3_600_000);
  cluster.publish("abc");
  cluster.start("abc");
  await cluster.until(() => cluster.running.length === 3);
});

guarantee("servers that started before --bootstrap-until found no cluster after it", async (cluster) => {
  useUntil(cluster, "ab", 60_000);
  await startWaiting(cluster, "ab", "abc");
  // The time of the last server has not passed, but the others decide for themselves.
  useUntil(cluster, "c", 3_600_000);
  await startWaiting(cluster, "c", "abc");
  assert.ok(cluster.logged(/a: join-waiting: .*--bootstrap-until is .*, which has passed: awaits-init/));
  assert.equal((await init(cluster, "a")).outcome, "founded");
});

guarantee(
  "a --bootstrap-until of more than two days ahead founds no cluster when it comes nearer",
  async (cluster) => {
    useUntil(cluster, "abc", 2 * 24 * 3_600_000 + 30_000);
    await startWaiting(cluster, "abc");
    assert.ok(cluster.logged(/a: join-waiting: .*more than two days ahead/));
    assert.equal((await init(cluster, "a")).outcome, "founded");
  },
);

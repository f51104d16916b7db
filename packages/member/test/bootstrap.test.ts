/** All listed members bootstrap a new cluster, or a majority on an order. Later members join it, or report why they cannot. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import type { MemberSeams } from "../src/index.ts";

const names = ["a", "b", "c"] as const;

/** A cluster that began, has committed something, and then lost the disks of two of its three members; all are down. */
async function lostMajority(): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "old");
  await cluster.converged();
  // Until it stands in the log who has taken part.
  await cluster.advance(500);
  for (const host of cluster.hosts.values()) host.kill();
  for (const name of ["a", "b"]) cluster.host(name).wipe();
  cluster.waive("S12");
  return cluster;
}

for (const late of names) {
  test(`a new cluster of three serves with two on an order, and the third joins later: ${late}`, async () => {
    const cluster = new VirtualCluster();
    const present = names.filter((name) => name !== late);
    cluster.host(present[0] as string).start();
    cluster.host(present[1] as string).startWithout(`${late}:7000`);
    await cluster.ready();
    await cluster.propose(present[0] as string, "one");
    assert.deepEqual(cluster.events.of("bootstrap-waiting", present[0])[0]?.event.unheard, [late]);
    cluster.host(late).start();
    await cluster.ready();
    cluster.host(present[0] as string).kill();
    await cluster.propose(late, "two");
    assert.deepEqual(await cluster.converged(), ["one", "two"]);
  });
}

test("one member of three never bootstraps alone, even on an order", async () => {
  const cluster = new VirtualCluster();
  cluster.host("a").startWithout("b:7000", "c:7000");
  await cluster.advance(60_000);
  assert.equal(cluster.host("a").member, null);
  assert.equal(cluster.host("a").failure, null);
});

test("a majority without its volumes waits for the silent member, and the data serve when the volumes return", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "old");
  await cluster.converged();
  for (const host of cluster.hosts.values()) host.kill();
  const volumes = ["a", "b"].map((name) => [cluster.host(name), cluster.host(name).disk] as const);
  for (const [host] of volumes) {
    host.wipe();
    host.start();
  }
  await cluster.advance(60_000);
  for (const [host, disk] of volumes) {
    assert.equal(host.member, null);
    assert.deepEqual(cluster.events.of("bootstrap-waiting", host.name).at(-1)?.event.silent, ["c:7000"]);
    host.kill();
    host.disk = disk;
  }
  cluster.startAll();
  await cluster.ready();
  assert.deepEqual(await cluster.converged(), ["old"]);
});

test("a start that times out names the silent addresses and the remedy", async () => {
  const cluster = new VirtualCluster({ settings: { startTimeoutMs: 10_000 } });
  for (const name of ["a", "b"]) cluster.host(name).start();
  await cluster.advance(11_000);
  assert.match(
    String(cluster.host("a").failure),
    /from c:7000: start these members or.* off every member's list/,
  );
});

test("an order must name every silent address, and counts only until it is withdrawn", async () => {
  const cluster = new VirtualCluster({ names: ["a", "b", "c", "d", "e"] });
  const life = cluster.host("a").startWithout("d:7000", "e:7000");
  cluster.host("b").start();
  await cluster.advance(10_000);
  assert.deepEqual(life.silentAddresses, ["c:7000", "d:7000", "e:7000"]);
  life.noteFoundingOrder(null);
  cluster.host("c").start();
  for (const without of [null, [], ["d:7000"], ["c:7000", "e:7000"]]) {
    life.noteFoundingOrder(without && { without });
    await cluster.advance(10_000);
    assert.ok(
      cluster.up().every(({ member }) => member === null),
      cluster.describe(),
    );
  }
  assert.deepEqual(life.silentAddresses, ["d:7000", "e:7000"]);
  life.noteFoundingOrder({ without: life.silentAddresses });
  await cluster.ready();
  assert.deepEqual(life.silentAddresses, ["d:7000", "e:7000"]);
});

test("a member that was passed over reports the cluster while one founder is down, and founds nothing on an order", async () => {
  const cluster = new VirtualCluster();
  cluster.host("a").startWithout("c:7000");
  cluster.host("b").start();
  await cluster.ready();
  cluster.host("b").kill();
  const life = cluster.host("c").startWithout("a:7000", "b:7000");
  await cluster.advance(10_000);
  assert.deepEqual([cluster.host("c").member, life.peers], [null, "no-quorum"]);
  assert.deepEqual(cluster.events.of("bootstrap-waiting", "c").at(-1)?.event.silent, []);
  cluster.host("b").start();
  await cluster.ready();
});

test("orders at several members at once found one cluster", async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const cluster = new VirtualCluster({ seed, names: ["a", "b", "c", "d", "e"] });
    cluster.delayMs = () => 1 + cluster.random.below(40);
    for (const name of ["a", "b", "c"]) cluster.host(name).startWithout("e:7000");
    cluster.host("d").start();
    await cluster.ready(20_000);
    await cluster.propose("d", "one");
    assert.deepEqual(await cluster.converged(), ["one"], `seed ${seed}`);
  }
});

test("a member that was empty earlier, and is silent now, is waited for", async () => {
  const cluster = new VirtualCluster();
  for (const name of ["a", "c"]) cluster.host(name).start();
  await cluster.advance(1000);
  cluster.host("c").kill();
  cluster.host("b").start();
  await cluster.advance(20_000);
  assert.ok(
    cluster.up().every(({ member }) => member === null),
    cluster.describe(),
  );
  assert.deepEqual(cluster.events.of("bootstrap-waiting", "a").at(-1)?.event.silent, ["c:7000"]);
});

test("a bootstrap completes without a founder that crashes before every other one has polled it", async () => {
  const cluster = new VirtualCluster();
  const [a, b, c] = names.map((name) => cluster.host(name)) as [VirtualHost, VirtualHost, VirtualHost];
  cluster.loses = ({ kind, from, to }) => kind === "request" && from === b.id && to === c.id;
  cluster.startAll();
  assert.ok(await cluster.clock.until(() => a.member !== null, 10_000));
  c.crash();
  assert.equal(b.member, null);
  await cluster.ready();
  await cluster.propose("b", "one");
});

test("a majority without data does not bootstrap again beside a member with data, even on an order", async () => {
  const cluster = await lostMajority();
  cluster.host("a").startWithout("c:7000");
  cluster.host("b").start();
  await cluster.advance(1000);
  cluster.host("c").start();
  await cluster.advance(20_000);
  for (const name of ["a", "b"]) assert.equal(cluster.host(name).member, null, name);
  assert.deepEqual(cluster.host("c").running.members().length, 3);
});

test("a member with an earlier cluster's data is rejected harmlessly, and joins once wiped", async () => {
  const cluster = await lostMajority();
  // The new cluster uses the terms and indexes of the earlier one.
  cluster.waive("S1", "S2", "S5", "S8");
  cluster.host("a").startWithout("c:7000");
  cluster.host("b").start();
  await cluster.ready();
  await cluster.propose("a", "new");
  const third = cluster.host("c");
  third.start();
  assert.ok(await cluster.clock.until(() => third.failure !== null, 10_000), cluster.describe());
  assert.match(
    String(third.failure),
    /an earlier cluster with the same token: .*a .*b .*move this member's data directory away/,
  );
  const told = cluster.events.of("membership", "a").find(({ event }) => event.step === "other-birth");
  assert.match(told?.event.message ?? "", /^c .*another bootstrap/);
  assert.deepEqual(await cluster.converged(), ["new"]);
  third.wipe();
  third.start();
  await cluster.ready();
  await cluster.propose("c", "again");
  assert.deepEqual(await cluster.converged(), ["new", "again"]);
});

/** Two members with one list, and a third with another. */
function withOtherList(peers: Readonly<Record<string, string>>): VirtualCluster {
  const cluster = new VirtualCluster({ names: ["a", "b"] });
  cluster.addHost("c", { peers });
  return cluster;
}

test("a member configured alone serves alone, sharing no incarnation or vote with the others", async () => {
  const cluster = withOtherList({ c: "c:1" });
  // These are two clusters, each with its own leader, log and configuration.
  cluster.waive("S1", "S2", "C1", "N1");
  const [a, b, c] = names.map((name) => cluster.host(name)) as [VirtualHost, VirtualHost, VirtualHost];
  c.start();
  assert.ok(await cluster.clock.until(() => c.member?.status().role === "leader", 10_000));
  a.startWithout("c:7000");
  b.start();
  assert.ok(await cluster.clock.until(() => a.member !== null && b.member !== null, 10_000));
  await cluster.advance(2000);
  assert.deepEqual(cluster.events.of("bootstrap-waiting", "a")[0]?.event.otherList, ["c"]);
  const told = cluster.events.of("membership", "c").find(({ event }) => event.step === "other-birth");
  assert.match(told?.event.message ?? "", /another bootstrap/);
});

test("a member configured with an extra peer waits, and reports whose member list differs", async () => {
  const cluster = withOtherList({ a: "a:1", b: "b:1", c: "c:1", d: "d:1" });
  for (const name of names) cluster.host(name).start();
  await cluster.advance(10_000);
  assert.ok(
    cluster.up().every(({ member }) => member === null),
    cluster.describe(),
  );
  cluster.host("a").kill();
  cluster.host("a").startWithout("c:7000");
  await cluster.advance(10_000);
  assert.deepEqual(
    names.map((name) => cluster.host(name).member !== null),
    [true, true, false],
  );
  const [waiting] = cluster.events.of("bootstrap-waiting", "c");
  assert.deepEqual(waiting?.event.otherList, ["a", "b"]);
  assert.deepEqual(waiting?.event.unheard, ["d"]);
});

test("initial learners have the same member list as the voters", async () => {
  const roles = { a: "voter", b: "voter", c: "learner", d: "learner" } as const;
  const peers = Object.entries(roles).map(([name, role]) => ({ name, addresses: [`${name}:7000`], role }));
  const cluster = new VirtualCluster({ names: Object.keys(roles), settings: { peers } });
  cluster.startAll();
  await cluster.ready();
  assert.deepEqual(cluster.events.of("bootstrap-waiting", "c"), []);
});

test("the voters wait for a listed learner, which may have the only copy of the data", async () => {
  const peers = names.map(
    (name) => ({ name, addresses: [`${name}:7000`], role: name === "c" ? "learner" : "voter" }) as const,
  );
  const cluster = new VirtualCluster({ settings: { peers } });
  for (const name of ["a", "b"]) cluster.host(name).start();
  await cluster.advance(20_000);
  assert.deepEqual(cluster.events.of("bootstrap-waiting", "a").at(-1)?.event.silent, ["c:7000"]);
  assert.equal(cluster.host("a").member, null);
  cluster.host("c").start();
  await cluster.ready();
});

/** Starts members one after the other, some of them twice, and waits until all take part. */
async function startInAnyOrder(cluster: VirtualCluster): Promise<void> {
  const { random, clock } = cluster;
  const start = (host: VirtualHost): void => {
    if (!host.isUp) host.start();
  };
  for (const host of cluster.hosts.values()) {
    host.syncMs = 1 + random.below(30);
    const atMs = random.below(random.pick([20, 200, 6000]));
    clock.setTimer(() => start(host), atMs);
    if (!random.oneIn(3)) continue;
    clock.setTimer(() => {
      if (host.isUp) host.crash();
    }, atMs + random.below(4000));
    clock.setTimer(() => start(host), atMs + 4000 + random.below(4000));
  }
  await cluster.advance(14_000);
  await cluster.ready(30_000);
}

test("bootstrap yields one cluster incarnation, for any start order and crashes", async () => {
  for (let seed = 1; seed <= 12; seed++) {
    const size = seed % 2 === 0 ? 3 : 5;
    const cluster = new VirtualCluster({
      seed,
      names: ["a", "b", "c", "d", "e"].slice(0, size),
      keepsEvents: false,
    });
    await startInAnyOrder(cluster);
    await cluster.propose("a", "one");
    assert.deepEqual(await cluster.converged(), ["one"], `seed ${seed}`);
    assert.equal(cluster.up().length, size, `seed ${seed}`);
  }
});

test("a member reports its bootstrap to peers at once, even with a slow disk", async () => {
  const cluster = new VirtualCluster();
  const slow = cluster.host("c");
  for (const name of ["a", "b"]) cluster.host(name).start();
  await cluster.advance(1000);
  // The last to come finds all there, and begins. From then on its disk is slow, and soon nobody hears it.
  cluster.onEnvelope = ({ kind, from }) => {
    if (kind === "request" && from === slow.id) slow.syncMs = 500;
  };
  slow.start();
  await cluster.advance(300);
  cluster.cutOff(slow);
  await cluster.advance(10_000);
  cluster.heal();
  await cluster.ready(20_000);
  await cluster.propose("a", "one");
  assert.deepEqual(await cluster.converged(), ["one"]);
  assert.equal(cluster.up().length, 3);
});

test("a custom transport that predates the field clusterIncarnation still carries the incarnation", async () => {
  const cluster = new VirtualCluster();
  for (const host of cluster.hosts.values()) {
    const { program } = host;
    host.program = (settings, seams) =>
      program(settings, { ...seams, transport: olderTransport(seams.transport) });
  }
  cluster.startAll();
  await cluster.ready();
  await cluster.propose("a", "one");
  assert.deepEqual(await cluster.converged(), ["one"]);
});

/** A custom transport that delivers `vote`, and does not know `clusterIncarnation`. */
function olderTransport(inner: MemberSeams["transport"]): MemberSeams["transport"] {
  return {
    start: (handlers) =>
      inner.start({
        ...handlers,
        onMessage: (message) =>
          handlers.onMessage({ ...message, vote: message.clusterIncarnation ?? 0, clusterIncarnation: 0 }),
      }),
    send: (messages) =>
      inner.send(messages.map((message) => ({ ...message, clusterIncarnation: message.vote, vote: 0 }))),
    note: (peer, type, bytes) => inner.note(peer, type, bytes),
    setPeers: (peers) => inner.setPeers(peers),
    tombstone: (peer) => inner.tombstone(peer),
    request: (peer, kind, bytes, options) => inner.request(peer, kind, bytes, options),
    peers: () => inner.peers(),
    stats: (peer) => inner.stats(peer),
    isolate: (on) => inner.isolate(on),
    close: () => inner.close(),
  };
}

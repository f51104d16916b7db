/** Which combinations of state and log a member starts from or rejects, and rescue from such a member. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { LogStore, MemoryDisk } from "@quorate/storage";
import { MemoryBackend } from "@quorate/store";
import { StoreTally } from "@quorate/testkit/fixtures/member/store-tally";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { logDirectory, type VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { StateDisk } from "@quorate/testkit/machine";
import { ProcessGate } from "@quorate/testkit/process-gate";
import { clusterIdOf, memberIdOf, rescue, survey } from "../src/index.ts";
import { Replica } from "../src/replica/replica.ts";
import { loadReplica } from "../src/replica/state-loading.ts";

const limits = { snapshotEntries: 50, catchUpEntries: 10, catchUpBytes: 0 };

async function grown(seed = 1): Promise<{ cluster: VirtualCluster; host: VirtualHost }> {
  const cluster = await VirtualCluster.started({ seed, hasStateDisks: true, settings: { limits } });
  for (let round = 0; round < 3; round++) {
    const member = cluster.member("a");
    await cluster.run(
      Promise.all(Array.from({ length: 80 }, (_, at) => member.propose(text(`${round} ${at}`)))),
    );
    await cluster.advance(1200);
  }
  const [host] = cluster.followers();
  assert.ok(host);
  assert.ok(cluster.events.of("log-compacted", host.name).length > 0);
  return { cluster, host };
}

/** Starts a host whose files do not fit together; returns why it refused. */
async function refusal(cluster: VirtualCluster, host: VirtualHost): Promise<string> {
  host.start();
  await cluster.advance(3000);
  assert.equal(host.isUp, false);
  assert.ok(host.failure);
  assert.ok("code" in host.failure && host.failure.code === "refused", host.failure.message);
  return host.failure.message;
}

test("a member that lost its state, but not its log, does not start", async () => {
  const { cluster, host } = await grown();
  host.crash();
  host.stateDisk = new StateDisk();
  assert.match(await refusal(cluster, host), /state's file was lost/);
});

test("a member that lost its log, but not its state, does not start", async () => {
  const { cluster, host } = await grown();
  const { stateDisk } = host;
  host.crash();
  host.wipe();
  host.stateDisk = stateDisk;
  assert.match(await refusal(cluster, host), /there is no log, but a state on disk/);
});

test("a restored state that predates the log's compaction is rejected", async () => {
  const cluster = await VirtualCluster.started({ hasStateDisks: true, settings: { limits } });
  await cluster.propose("a", "one");
  await cluster.advance(500);
  const [host] = cluster.followers();
  assert.ok(host?.stateDisk);
  const backup = host.stateDisk.copy();
  const member = cluster.member("a");
  await cluster.run(Promise.all(Array.from({ length: 200 }, (_, at) => member.propose(text(`${at}`)))));
  await cluster.advance(1500);
  assert.ok(cluster.events.of("light-snapshot", host.name).length > 0);
  host.crash();
  host.stateDisk = backup;
  cluster.waive("N2");
  assert.match(await refusal(cluster, host), /state's file was lost, or replaced by an older one/);
});

test("a state that is ahead of the log is rejected, since the log lost acknowledged entries", async () => {
  const { cluster, host } = await grown();
  const backup = host.disk.fork();
  await cluster.run(cluster.member("a").propose(text("later")));
  await cluster.advance(500);
  host.crash();
  host.disk = backup;
  assert.match(await refusal(cluster, host), /the log ends at \d+: acknowledged entries were lost/);
});

test("a state from a different log history is rejected", async () => {
  const { cluster, host } = await grown();
  const other = new StateDisk();
  const { applied } = host.running.status();
  const machine = new StoreTally(other.attach(new ProcessGate()));
  machine.store.advance(applied, 77);
  machine.store.flush();
  host.crash();
  host.stateDisk = other;
  cluster.waive("S5", "N1");
  assert.match(await refusal(cluster, host), /they do not belong together/);
});

test("an older version's state without member metadata is rebuilt from the full snapshot", async () => {
  const cluster = await VirtualCluster.started({ hasStateDisks: true });
  const member = cluster.member("a");
  await cluster.run(Promise.all(Array.from({ length: 80 }, (_, at) => member.propose(text(`${at}`)))));
  const [host] = cluster.followers();
  assert.ok(host);
  const old = new StateDisk();
  const machine = new StoreTally(old.attach(new ProcessGate()));
  machine.apply([{ index: 3, term: 1, data: text("whatever it was") }]);
  machine.store.flush();
  host.crash();
  host.stateDisk = old;
  host.start();
  await cluster.ready();
  assert.equal((await cluster.converged()).length, 80);
  assert.deepEqual(host.machine.texts, cluster.host("a").machine.texts);
});

test("a rescue survey finds a member whose addition and name are only in the log", async () => {
  const { cluster, host } = await grown();
  await cluster.converged();
  host.flushMs = 1e6;
  const added = { id: memberIdOf("quorate", "d"), addresses: ["d:7000"] };
  await cluster.run(cluster.member("a").addMember(added, { as: "learner" }));
  cluster.addHost("d", { join: true, peers: cluster.addresses(), clientUrls: ["http://d:2379"] }).start();
  assert.ok(await cluster.clock.until(() => host.running.members().some(({ name }) => name === "d"), 5000));
  await cluster.advance(200);
  for (const one of cluster.hosts.values()) one.crash();
  const identity = { clusterId: clusterIdOf("quorate"), memberId: host.id };
  const log = await cluster.run(
    LogStore.open(host.disk, logDirectory, { identity, segmentBytes: 256 * 1024 }),
  );
  const state = new StoreTally(host.stateDisk?.attach(new ProcessGate()) ?? assert.fail());
  const { members } = await cluster.run(survey(log, state));
  assert.deepEqual(members.map(({ name }) => name).sort(), ["a", "b", "c", "d"]);
});

test("rescue starts from a copy of the survivor's state, and the survey changes nothing", async () => {
  const { cluster, host } = await grown();
  const texts = await cluster.converged();
  host.flushMs = 1e6;
  await cluster.run(cluster.member("a").propose(text("only in the log")));
  await cluster.advance(200);
  for (const one of cluster.hosts.values()) one.crash();
  const identity = { clusterId: clusterIdOf("quorate"), memberId: host.id };
  const source = await cluster.run(
    LogStore.open(host.disk, logDirectory, { identity, segmentBytes: 256 * 1024 }),
  );
  assert.ok(host.stateDisk);
  const state = new StoreTally(host.stateDisk.attach(new ProcessGate()));
  const before = state.store.appliedIndex;
  const found = await cluster.run(survey(source, state));
  assert.deepEqual(found.members.map(({ name }) => name).sort(), ["a", "b", "c"]);
  assert.equal(state.store.appliedIndex, before);
  assert.equal(state.store.durableIndex(), before);

  const self = { id: memberIdOf("second", "n"), name: "n", addresses: ["n:7000"] };
  const target = await newLog(self.id);
  const report = await cluster.run(rescue(source, target, state, self, 100));
  assert.deepEqual(state.texts, [...texts, "only in the log"]);
  assert.equal(state.store.appliedIndex, report.index);
  assert.equal(state.store.appliedTerm, report.newTerm);
  assert.equal(state.store.durableIndex(), report.index);

  // With the copy, and without it: the snapshot that was made is a full one.
  for (const machine of [state, new StoreTally(new MemoryBackend({ isPersistent: true }))]) {
    const replica = new Replica<number>(machine, 100);
    assert.equal(await cluster.run(loadReplica(replica, target)), true);
    assert.deepEqual(replica.config.voters, [self.id]);
    assert.deepEqual(machine.texts, [...texts, "only in the log"]);
    assert.equal(replica.digest(), report.digest);
  }
});

async function newLog(memberId: number): Promise<LogStore> {
  const disk = new MemoryDisk();
  const identity = { clusterId: clusterIdOf("second"), memberId };
  await LogStore.initialize(disk, "new", { identity, segmentBytes: 64 * 1024 });
  return LogStore.open(disk, "new", { identity, segmentBytes: 64 * 1024 });
}

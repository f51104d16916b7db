/** Ways in which clusters that form and heal by themselves have failed elsewhere. `SEEDS=A-B` runs each with other seeds. */

import assert from "node:assert/strict";
import { untilCurrent } from "@quorate/daemon";
import { failureTolerance } from "@quorate/member";
import { DataDirectory, type Verdict } from "@quorate/storage";
import { deadStandbyMs, deadVoterMs, type SelfFormingCluster, scenario } from "./self-forming-cluster.ts";

function toleranceOf({ leader }: SelfFormingCluster): number | null {
  return leader === undefined ? null : failureTolerance(leader.health());
}

/** A voter that is not the leader. */
function followerOf(cluster: SelfFormingCluster): string {
  return cluster.voters.replace(cluster.leader?.name ?? "", "").charAt(0);
}

scenario("two empty nodes and a new one do not bootstrap beside a survivor", async (cluster) => {
  await cluster.form("abc");
  await cluster.stop("bc");
  cluster.publish("adef");
  cluster.start("def");
  await cluster.sleep(8000);
  assert.ok(cluster.logged(/d: .*the cluster has no quorum, and needs 1 of b, c/));
  await cluster.stop("a");
  await cluster.sleep(8000);
  assert.ok(cluster.logged(/d: .*this node has seen a cluster/));
  assert.deepEqual(cluster.running, []);
  assert.equal((await cluster.machines("d")[0]?.readFiles("srv/data/log"))?.has("identity"), false);
  cluster.publish("abdef");
  cluster.start("ab");
  await cluster.until(() => cluster.running.length === 5);
});

scenario("two groups of empty nodes do not bootstrap two clusters", async (cluster) => {
  cluster.publish("abcdef");
  const heal = cluster.partition("abc");
  cluster.start("abcdef");
  await cluster.sleep(60_000);
  assert.equal(cluster.running.length, 0);
  assert.ok(cluster.logged(/only 3 of the 6 addresses to join respond/));
  heal();
  await cluster.until(() => cluster.running.length === 6 && /^...\+...$/.test(cluster.roles));
});

scenario("all members come back at new addresses", async (cluster) => {
  await cluster.form("abcd");
  await cluster.stop("abcd");
  for (const machine of cluster.machines("abcd")) machine.flags.set("listen-peer-urls", machine.otherPeerUrl);
  cluster.publish("abcd");
  cluster.start("abcd");
  await cluster.until(
    () => cluster.leader?.members().every(({ addresses }) => addresses.join().endsWith(":2381")) === true,
  );
  assert.equal(cluster.roles, "abc+d");
  assert.ok(cluster.logged(/autopilot: d has moved to 10\.0\.0\.4:2381/));
});

scenario("a member that lost its disk is ready only when it has its vote again", async (cluster) => {
  await cluster.form("abc");
  for (const machine of cluster.machines("abc")) {
    await cluster.wipe(machine.name);
    cluster.start(machine.name);
    await cluster.until(() => machine.server !== null);
    const { storeMember } = machine.server ?? assert.fail();
    await untilCurrent(storeMember, new AbortController().signal, cluster.testbed.clock);
    const { voters, votersOutgoing } = storeMember.member.status().config;
    assert.deepEqual([voters.includes(storeMember.member.id), votersOutgoing], [true, []]);
  }
});

scenario("a member that lost its disk rejoins with a new ID", async (cluster) => {
  await cluster.form("abc");
  for (const name of "abc") {
    const former = cluster.running.find((member) => member.name === name)?.id ?? 0;
    await cluster.wipe(name);
    cluster.start(name);
    await cluster.until(
      () => cluster.leader?.isRemovedMember(former) === true && cluster.running.length === 3,
    );
    assert.equal(cluster.roles, "abc+");
  }
  const reasons = cluster.leader?.history().map(({ by }) => by) ?? [];
  assert.match(
    reasons.join("\n"),
    /^autopilot: b came back without its data, so b takes the vote of the former ID/m,
  );
});

scenario("dead voters without standbys stay voters", async (cluster) => {
  await cluster.form("abcde");
  await cluster.leader?.setAutopilot({ voters: 5 });
  await cluster.until(() => cluster.roles === "abcde+");
  await cluster.stop("d");
  await cluster.sleep(2 * deadVoterMs);
  await cluster.stop("e");
  await cluster.sleep(deadStandbyMs + deadVoterMs);
  assert.deepEqual([cluster.roles, toleranceOf(cluster)], ["abcde+", 0]);
});

scenario("the quorum survives a standby that crashes just after its promotion", async (cluster) => {
  await cluster.form("abcd");
  const dead = followerOf(cluster);
  await cluster.stop(dead);
  await cluster.until(() => cluster.standbys === dead);
  await cluster.stop("d");
  await cluster.sleep(2000);
  assert.ok(cluster.leader?.history().every(({ config }) => config.voters.length === 3));
  await cluster.leader?.read(() => undefined);
});

scenario("a newcomer that is slow to catch up is neither promoted nor removed", async (cluster) => {
  for (const { flags } of cluster.machines("abcd")) flags.set("autopilot-dead-standby-time", "3s");
  await cluster.form("abc");
  const { disk } = cluster.machines("d")[0]?.machine ?? assert.fail();
  await cluster.stop(followerOf(cluster));
  cluster.start("d");
  await cluster.until(() => cluster.standbys === "d");
  const id = cluster.leader?.members().find(({ name }) => name === "d")?.id ?? 0;
  disk.begin({ what: { kind: "slow", byUs: 1_000_000 }, perMillion: 1_000_000 });
  await cluster.sleep(2 * deadVoterMs);
  assert.equal(cluster.standbys, "d");
  disk.heal();
  await cluster.until(() => cluster.leader?.status().config.voters.includes(id) === true);
});

scenario("a rolling reboot that is slower than the autopilot never loses the majority", async (cluster) => {
  await cluster.form("abcd");
  for (const name of "abcd") {
    await cluster.stop(name);
    await cluster.sleep(deadVoterMs + 2000);
    assert.equal(cluster.voters.length, 3);
    cluster.start(name);
    await cluster.until(() => cluster.running.length === 4);
  }
  assert.ok(!cluster.logged(/quorum-lost/));
});

scenario(
  "a replaced machine loses its vote and is cleaned up, and joins again if it returns",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c");
    await cluster.until(() => toleranceOf(cluster) === 0);
    cluster.publish("abd");
    cluster.start("d");
    await cluster.until(() => cluster.roles === "abd+c" && toleranceOf(cluster) === 1);
    await cluster.until(() => cluster.roles === "abd+", deadStandbyMs + 5000);
    cluster.start("c");
    await cluster.until(() => cluster.roles === "abd+c" && cluster.running.length === 4);
    assert.ok(cluster.logged(/c: data-set-aside: srv\/data\/removed-/));
  },
);

/** Forms a cluster whose name stands only for `a`, and replaces every member that `a` has known. */
async function removeSeed(cluster: SelfFormingCluster): Promise<void> {
  await cluster.form("abc");
  await cluster.stop("a");
  cluster.publish("bcdef");
  cluster.start("def");
  await cluster.until(() => cluster.running.length === 5);
  await cluster.sleep(deadVoterMs + 2000);
  for (const name of "bc") await cluster.stop(name, "gracefully");
  await cluster.until(() => cluster.roles === "def+", 3 * deadStandbyMs);
  cluster.publish("a");
  // The members resolve the name every 30 s.
  await cluster.sleep(35_000);
}

/** Leaves the directories as a crash does just after a start has set their data aside. */
async function setDataAside(
  cluster: SelfFormingCluster,
  names: string,
  verdict: Verdict = "removed",
): Promise<void> {
  for (const machine of cluster.machines(names))
    await machine.runTool(async ({ disk }) => {
      const directory = new DataDirectory(disk, { dataDir: `${machine.directory}/data` });
      await directory.setVerdict(verdict, "");
      await directory.setAside(verdict === "removed" ? 1 : 2);
    });
}

/** Restarts `a` whenever it exits, as a service manager does. */
function restartSeedUntil(cluster: SelfFormingCluster, holds: () => boolean): Promise<void> {
  return cluster.until(() => {
    cluster.start("a");
    return holds();
  }, 60_000);
}

scenario("a removed member that is the only seed joins members that it has never known", async (cluster) => {
  await removeSeed(cluster);
  cluster.machines("a")[0]?.flags.set("bootstrap-expect", "1");
  await restartSeedUntil(cluster, () => cluster.roles === "def+a" && cluster.running.length === 4);
  assert.ok(cluster.logged(/a: data-set-aside/));
});

scenario("a removed seed joins members that have another name for its address", async (cluster) => {
  await removeSeed(cluster);
  for (const { flags, peerUrl } of cluster.machines("a"))
    flags.set("bootstrap-expect", "1").set("join", new URL(peerUrl).host);
  await restartSeedUntil(cluster, () => cluster.roles === "def+a" && cluster.running.length === 4);
});

scenario("a removed member keeps its data if it would not join the members that poll it", async (cluster) => {
  await removeSeed(cluster);
  const unused = cluster.machines("bc").map(({ peerUrl }) => new URL(peerUrl).host);
  cluster.machines("a")[0]?.flags.set("bootstrap-expect", "1").set("join", unused.join());
  const endMs = cluster.nowMs + 30_000;
  await restartSeedUntil(cluster, () => cluster.nowMs > endMs);
  await cluster.stop("a");
  assert.ok(cluster.logged(/a: join-waiting: this member was removed, and keeps its data/));
  assert.ok(!cluster.logged(/a: data-set-aside/));
});

scenario(
  "a removed seed that has set its data aside does not bootstrap while its cluster is unreachable",
  async (cluster) => {
    await removeSeed(cluster);
    await setDataAside(cluster, "a");
    const heal = cluster.partition("a");
    cluster.machines("a")[0]?.flags.set("bootstrap-expect", "1");
    cluster.start("a");
    await cluster.sleep(10_000);
    assert.equal(cluster.running.length, 3);
    heal();
    await cluster.until(() => cluster.roles === "def+a" && cluster.running.length === 4);
  },
);

for (const [empty, expect] of [
  ["b", "1"],
  ["bc", "3"],
] as const)
  scenario(
    `empty nodes that expect ${expect} do not bootstrap with a removed seed whose cluster is unreachable`,
    async (cluster) => {
      await removeSeed(cluster);
      await setDataAside(cluster, "a");
      for (const name of empty) await cluster.wipe(name);
      const heal = cluster.partition(`a${empty}`);
      for (const { flags } of cluster.machines(`a${empty}`)) flags.set("bootstrap-expect", expect);
      cluster.start(`a${empty}`);
      await cluster.sleep(20_000);
      assert.equal(cluster.running.length, 3);
      assert.ok(cluster.logged(/b: join-waiting: .*a has seen a cluster.* the remedy in its log/));
      heal();
      await cluster.until(
        () => cluster.roles === `def+a${empty}` && cluster.running.length === 4 + empty.length,
        60_000,
      );
    },
  );

scenario("nodes that have set their data aside bootstrap together with an empty one", async (cluster) => {
  cluster.publish("abc");
  cluster.start("abc");
  await cluster.until(() => cluster.running.length === 3);
  await cluster.stop("abc");
  await cluster.wipe("c");
  await setDataAside(cluster, "ab");
  await cluster.form("abc");
});

scenario(
  "a single node that has set outdated data aside starts afresh, despite an earlier removal",
  async (cluster) => {
    cluster.machines("a")[0]?.flags.set("bootstrap-expect", "1");
    cluster.publish("a");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    await cluster.stop("a");
    await setDataAside(cluster, "a", "removed");
    await setDataAside(cluster, "a", "outdated");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
  },
);

scenario("members that stop gracefully hand their votes over, and can come back", async (cluster) => {
  await cluster.form("abcde");
  await cluster.sleep(2000);
  const leaving = `${cluster.leader?.name}${followerOf(cluster)}`;
  await cluster.stop(leaving, "gracefully");
  await cluster.until(() => cluster.standbys === leaving.split("").toSorted().join(""), deadVoterMs / 2);
  cluster.start(leaving);
  await cluster.until(() => cluster.running.length === 5);
  await cluster.stop("abcde", "gracefully");
  cluster.start("abcde");
  await cluster.until(() => cluster.running.length === 5 && /^...\+..$/.test(cluster.roles));
});

scenario("joins, wipes and moves among partitions and kills lose no write", async (cluster) => {
  const random = cluster.testbed.world.streams.stream("scenario");
  // A standby that is removed loses its data, and only one member at a time may.
  for (const { flags } of cluster.machines("abcde")) flags.delete("autopilot-dead-standby-time");
  await cluster.form("abcde");
  for (let round = 0; round < 8; round++) {
    const heal = cluster.partition(random.sample("abcde".split(""), random.between(0, 2)).join(""));
    const victim = random.pick("abcde".split(""));
    // One disk at a time: a majority of the data must survive.
    const mayWipe = cluster.running.length === 5 && /^[a-e]{3}\+[a-e]{2}$/.test(cluster.roles);
    await (mayWipe && random.chance(400_000) ? cluster.wipe(victim) : cluster.stop(victim));
    for (const machine of cluster.machines(victim))
      machine.flags.set("listen-peer-urls", random.pick([machine.peerUrl, machine.otherPeerUrl]));
    cluster.publish("abcde");
    await cluster.sleep(random.below(1.5 * deadVoterMs));
    cluster.start(victim);
    await cluster.sleep(random.below(2000));
    heal();
  }
  await cluster.until(() => cluster.running.length === 5 && /^[a-e]{3}\+[a-e]{2}$/.test(cluster.roles));
});

scenario("nodes that crash and are partitioned during bootstrap still form one cluster", async (cluster) => {
  const random = cluster.testbed.world.streams.stream("scenario");
  cluster.publish("abcd");
  cluster.start("abcd");
  for (let round = 0; round < 12; round++) {
    const victim = random.pick("abcd".split(""));
    const heal = cluster.partition(random.pick(["", "", "a", "b", "cd"]));
    await cluster.sleep(random.below(600));
    await cluster.stop(victim, random.pick(["kill", "power-loss"]));
    heal();
    cluster.start(victim);
  }
  await cluster.until(() => cluster.running.length === 4 && /^...\+.$/.test(cluster.roles));
});

scenario("autopilot balances zones and picks the leader by priority, unless paused", async (cluster) => {
  for (const [at, { flags }] of cluster.machines("abcde").entries())
    flags.set("zone", ["x", "x", "x", "y", "z"][at] ?? "").set("leader-priority", at === 4 ? "5" : "0");
  await cluster.form("abc");
  await cluster.leader?.setAutopilot({ isPaused: true }, { by: "the test" });
  cluster.start("de");
  await cluster.sleep(5000);
  assert.equal(cluster.roles, "abc+de");
  await cluster.running[0]?.setAutopilot({ isPaused: false });
  await cluster.until(() => /^[abc]de\+/.test(cluster.roles) && cluster.leader?.name === "e");
  const reasons = cluster.leader?.history().map(({ by }) => by) ?? [];
  assert.ok(reasons.includes("autopilot: paused by the test"));
  assert.ok(reasons.some((by) => by.startsWith("autopilot: zone x has 3 voters, so e takes the vote of")));
});

scenario("a second node with a running member's name waits, and reports why", async (cluster) => {
  await cluster.form("abc");
  cluster.machines("d")[0]?.flags.set("name", "b");
  cluster.start("d");
  await cluster.until(() =>
    cluster.logged(/d: .*the member at 10\.0\.0\.2:2380 is running under the name b/),
  );
  assert.equal(cluster.roles, "abc+");
});

scenario("a static cluster admits nobody, until its members are restarted with --join", async (cluster) => {
  const founders = cluster.machines("abc");
  const selfForming = founders.map(({ flags }) => new Map(flags));
  cluster.makeStatic("abc");
  await cluster.form("abc");
  cluster.publish("abcdef");
  cluster.start("def");
  await cluster.until(() => cluster.logged(/d: .*runs without an autopilot; start all members with --join/));
  for (const [at, { flags, name }] of founders.entries()) {
    await cluster.stop(name, "gracefully");
    flags.clear();
    for (const [flag, value] of selfForming[at] ?? []) flags.set(flag, value);
    cluster.start(name);
    await cluster.until(() => cluster.running.some((member) => member.name === name));
  }
  await cluster.until(
    () =>
      cluster.running.length === 6 && cluster.leader?.members().every(({ placement }) => placement) === true,
  );
  await cluster.stop("a");
  await cluster.until(() => cluster.standbys.includes("a"));
});

scenario("the only --join target loses its disk, and rejoins the members that dial it", async (cluster) => {
  for (const { flags } of cluster.machines("abc")) flags.set("join", "10.0.0.1").set("bootstrap-expect", "1");
  cluster.start("abc");
  await cluster.until(() => cluster.running.length === 3);
  await cluster.leader?.setAutopilot({ voters: 3 });
  await cluster.until(() => cluster.roles === "abc+");
  await cluster.wipe("a");
  await cluster.sleep(2 * deadVoterMs);
  cluster.start("a");
  await cluster.until(
    () => cluster.running.length === 3 && cluster.running.every((one) => one.members().length === 3),
  );
  await cluster.until(() => cluster.logged(/a came back without its data/));
});

scenario("the only voter hands its vote over when it stops", async (cluster) => {
  for (const { flags } of cluster.machines("ab")) flags.set("bootstrap-expect", "1");
  cluster.publish("ab");
  cluster.start("ab");
  await cluster.until(() => cluster.running.length === 2);
  await cluster.sleep(2000);
  const { voters, standbys } = cluster;
  await cluster.stop(voters, "gracefully");
  await cluster.until(() => cluster.roles === `${standbys}+${voters}`, 1000);
});

scenario(
  "a survivor is forced to be a new cluster beside empty nodes, which then join it",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.wipe("bc");
    cluster.start("bc");
    await cluster.until(() => cluster.logged(/b: .*restart one survivor once with --force-new-cluster/));
    await cluster.stop("a", "gracefully");
    cluster.machines("a")[0]?.flags.set("force-new-cluster", "true");
    cluster.start("a");
    await cluster.until(() => cluster.running.length === 3 && cluster.roles === "abc+");
  },
);

scenario("a standby notices that the quorum is lost, like a voter", async (cluster) => {
  await cluster.form("abcd");
  const followers = cluster.voters.replace(cluster.leader?.name ?? "", "");
  await cluster.stop(followers);
  await cluster.until(() => cluster.running.every((member) => member.health().hasLostQuorum), 10_000);
  cluster.start(followers);
  await cluster.until(() => cluster.running.length === 4);
});

for (const upMs of [300, 2500]) {
  scenario(`a voter that crashes ${upMs} ms after every start is demoted permanently`, async (cluster) => {
    cluster.machines("c")[0]?.flags.set("leader-priority", "1");
    await cluster.form("abcd");
    const roles: string[] = [];
    for (const endMs = cluster.nowMs + 6 * deadVoterMs; cluster.nowMs < endMs; await cluster.sleep(upMs)) {
      if (cluster.nowMs > endMs - 3 * deadVoterMs) roles.push(cluster.roles);
      await cluster.stop("c", "kill");
      cluster.start("c");
    }
    assert.deepEqual([...new Set(roles)], ["abd+c"]);
    assert.ok(cluster.logged(/c has been stalled or restarting for \d+ s, so d takes the vote of c/));
    await cluster.until(() => cluster.leader?.name === "c");
  });
}

for (const fault of ["full", "stalled"] as const) {
  scenario(`a voter with a ${fault} disk is not counted, and loses its vote`, async (cluster) => {
    await cluster.form("abcd");
    const victim = cluster.machines(followerOf(cluster))[0] ?? assert.fail();
    const repair = cluster.testbed.breakDisk(victim, fault);
    await cluster.sleep(3000);
    for (const member of cluster.running) assert.equal(failureTolerance(member.health()), 0, member.name);
    await cluster.until(() => cluster.standbys === victim.name && toleranceOf(cluster) === 1, deadVoterMs);
    repair();
    await cluster.until(() => cluster.running.length === 4);
  });
}

scenario("voters that are restarted once each keep their votes", async (cluster) => {
  await cluster.form("abcd");
  for (const name of "abc") {
    await cluster.stop(name, "kill");
    await cluster.sleep(deadVoterMs / 2);
    cluster.start(name);
    await cluster.sleep(1000);
  }
  await cluster.sleep(2 * deadVoterMs);
  assert.equal(cluster.logged(/takes the vote/), false);
});

scenario("a standby whose departure arrives after its restart can take a vote again", async (cluster) => {
  await cluster.form("abcd");
  const { leader } = cluster;
  const standby = cluster.running.find(({ name }) => name === "d");
  assert.ok(leader !== undefined && standby !== undefined);
  await leader["deps"].server.admin(
    { kind: "hand-over", id: standby.id, departure: "restart", stop: "close" },
    1000,
  );
  await cluster.until(() => cluster.logged(/autopilot: d is back/));
  await cluster.stop(followerOf(cluster));
  await cluster.until(() => cluster.voters.includes("d"));
});

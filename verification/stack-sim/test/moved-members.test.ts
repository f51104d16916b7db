/** Members that return at a new address while the names to join still list the old one, as replaced pods of a StatefulSet do. */

import assert from "node:assert/strict";
import { noLinkFault } from "@quorate/sim";
import { copyData } from "../src/operators/recovery/offline-tools.ts";
import { type SelfFormingCluster, scenario } from "./self-forming-cluster.ts";

/** Far less than the wait of a member that may be a copy. */
const atOnceMs = 4000;

function memberOn(cluster: SelfFormingCluster, name: string) {
  const [{ machine } = assert.fail()] = cluster.machines(name);
  return machine.isUp ? machine.member : null;
}

function haveLeader(cluster: SelfFormingCluster, names: string): boolean {
  return Array.from(names).every((name) => (memberOn(cluster, name)?.lead ?? 0) !== 0);
}

/** Gives each machine of `to` the data directory and the member name of one of `from`. */
async function copy(cluster: SelfFormingCluster, from: string, to: string): Promise<void> {
  for (const [at, source] of cluster.machines(from).entries()) {
    const target = cluster.machines(to)[at] ?? assert.fail();
    target.flags.set("name", source.name);
    await target.runTool(({ disk }) => copyData(source, disk, "srv/data"));
  }
}

for (const [role, names] of [
  ["follower", "abc"],
  ["leader", "abc"],
  ["leader", "abcd"],
] as const)
  scenario(
    `a ${role} of ${names.length} members that has stopped in order serves at once at a new address`,
    async (cluster) => {
      await cluster.form(names);
      const name =
        Array.from("abc").find((one) => memberOn(cluster, one)?.isLeader === (role === "leader")) ?? "";
      const id = memberOn(cluster, name)?.id;
      await cluster.stop(name, "gracefully");
      await copy(cluster, name, "f");
      await cluster.sleep(2000);
      cluster.start("f");
      await cluster.until(() => haveLeader(cluster, "f"), atOnceMs);
      assert.equal(memberOn(cluster, "f")?.id, id);
      assert.ok(!cluster.logged(/f: (quorum-lost|join-waiting)|identity-conflict/));
    },
  );

scenario("a member serves at once although the configuration has changed since its stop", async (cluster) => {
  await cluster.form("abcde");
  await cluster.stop("c", "gracefully");
  await copy(cluster, "c", "f");
  await cluster.leader?.setAutopilot({ isPaused: true });
  cluster.start("f");
  await cluster.until(() => haveLeader(cluster, "f"), atOnceMs);
});

scenario("members that have stopped together serve at once at new addresses", async (cluster) => {
  await cluster.form("abc");
  await cluster.stop("abc", "gracefully");
  await copy(cluster, "abc", "def");
  cluster.publish("abcdef");
  cluster.start("def");
  await cluster.until(() => haveLeader(cluster, "def"), 2 * atOnceMs);
});

scenario(
  "a killed member waits at a new address, and says why instead of advising a recovery",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c", "kill");
    await copy(cluster, "c", "d");
    cluster.start("d");
    await cluster.sleep(25_000);
    const member = memberOn(cluster, "d") ?? assert.fail();
    const reason = /this member was at 10.0.0.3:2380, and waits for 30 s, in case this is a copy/;
    assert.equal(member.lead, 0);
    assert.match(member.describeOutage() ?? "", reason);
    assert.match(member.life?.next().text ?? "", reason);
    await assert.rejects(async () => member.read(() => undefined), { code: "no-quorum", message: reason });
    await cluster.until(() => haveLeader(cluster, "d"), 10_000);
    assert.ok(!cluster.logged(/d: quorum-lost|no quorum|force-new-cluster/));
  },
);

for (const how of ["gracefully", "kill"] as const)
  scenario(
    `a copy from an earlier stop waits for a member that has run since, and was stopped (${how})`,
    async (cluster) => {
      await cluster.form("abc");
      await cluster.stop("c", "gracefully");
      await copy(cluster, "c", "d");
      cluster.start("c");
      await cluster.sleep(3000);
      await cluster.stop("c", how);
      // A new leader does not know what the member has acknowledged.
      await cluster.stop("ab");
      cluster.start("abd");
      await cluster.sleep(20_000);
      assert.equal(haveLeader(cluster, "d"), false);
      cluster.start("c");
      await cluster.until(
        () => haveLeader(cluster, "abc") && cluster.logged(/d: .*is a copy, and takes no part/),
      );
      await cluster.stop("d");
    },
  );

scenario(
  "a copy of a stopped member waits while its original may be serving beyond a partition",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c", "gracefully");
    await copy(cluster, "c", "d");
    const heal = cluster.partition("bd");
    cluster.start("cd");
    await cluster.sleep(20_000);
    assert.deepEqual([haveLeader(cluster, "ac"), haveLeader(cluster, "b")], [true, false]);
    heal();
    await cluster.until(() => cluster.logged(/d: .*is a copy, and takes no part/));
    await cluster.stop("d");
  },
);

for (const lagMs of [-3000, -20, 0, 5, 10, 20, 40, 80, 160, 320, 640, 3000])
  scenario(`only one takes part if a stopped member starts ${lagMs} ms after its copy`, async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c", "gracefully");
    await copy(cluster, "c", "d");
    const followers = new Set<string>();
    for (const machine of cluster.machines("cd"))
      cluster.testbed.followEvents(machine, (event) => {
        if (event.kind === "leader-changed" && event.lead !== 0) followers.add(machine.name);
      });
    cluster.start(lagMs < 0 ? "c" : "d");
    await cluster.sleep(Math.abs(lagMs));
    cluster.start("cd");
    await cluster.sleep(5000);
    assert.equal(followers.size, 1);
    const loser = followers.has("c") ? "d" : "c";
    assert.ok(cluster.logged(new RegExp(`${loser}: .*is a copy, and takes no part`)));
    await cluster.stop(loser);
  });

scenario(
  "a member that only lacks contact with the leader reports that, and advises no recovery",
  async (cluster) => {
    await cluster.form("abcde");
    await cluster.leader?.setAutopilot({ isPaused: true });
    const name = Array.from("abc").find((one) => memberOn(cluster, one)?.isLeader === false) ?? "";
    // It reaches a standby, but no voter.
    const [own = assert.fail()] = cluster.machines(name);
    const cut = { ...noLinkFault, isCut: true };
    const directions = cluster
      .machines("abc".replace(name, ""))
      .flatMap(({ machine }) => [
        cluster.testbed.world.network.way(own.machine.id, machine.id),
        cluster.testbed.world.network.way(machine.id, own.machine.id),
      ]);
    for (const direction of directions) direction.add(cut);
    await cluster.sleep(15_000);
    assert.match(
      memberOn(cluster, name)?.describeOutage() ?? "",
      /^the cluster has a leader, but this member/,
    );
    for (const direction of directions) direction.remove(cut);
  },
);

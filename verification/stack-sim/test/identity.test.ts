/** The identity rules of the member's README, on whole servers in virtual time. */

import assert from "node:assert/strict";
import { createClient } from "@quorate/client";
import { restoreSnapshot, saveSnapshot } from "@quorate/operations";
import { accessOn, operationHostOn } from "@quorate/operations/on-host";
import { copyData } from "../src/operators/recovery/offline-tools.ts";
import { type SelfFormingCluster, scenario } from "./self-forming-cluster.ts";

function setFlag(cluster: SelfFormingCluster, names: string, flag: string, value: string): void {
  for (const { flags } of cluster.machines(names)) flags.set(flag, value);
}

function addressesOf(names: string): string {
  return Array.from(names, (name) => `10.0.0.${"abcdef".indexOf(name) + 1}:2380`).join();
}

/** Keeps the writing client away from these machines. */
function hide(cluster: SelfFormingCluster, names: string): void {
  for (const { flags, ip } of cluster.machines(names))
    flags.set("listen-client-urls", `http://${ip}:3379`).set("advertise-client-urls", `http://${ip}:3379`);
}

async function clone(cluster: SelfFormingCluster, from: string, to: string): Promise<void> {
  hide(cluster, to);
  for (const [at, source] of cluster.machines(from).entries())
    await cluster.machines(to)[at]?.runTool(({ disk }) => copyData(source, disk, "srv/data"));
}

function memberOn(cluster: SelfFormingCluster, name: string) {
  const [{ machine } = assert.fail()] = cluster.machines(name);
  return machine.isUp ? machine.member : null;
}

function haveLeader(cluster: SelfFormingCluster, names: string): boolean {
  return Array.from(names).every((name) => (memberOn(cluster, name)?.lead ?? 0) !== 0);
}

/** No configuration has ever had a member at another address. */
function assertOnlyAt(cluster: SelfFormingCluster, names: string): void {
  const history = memberOn(cluster, names.charAt(0))?.history() ?? [];
  const addresses = history.flatMap(({ members }) => members.flatMap((member) => member.addresses));
  assert.equal([...new Set(addresses)].toSorted().join(), addressesOf(names));
}

/** Deletes the file that each member's last message names, and restarts it. */
async function followRemedy(cluster: SelfFormingCluster, names: string): Promise<void> {
  await cluster.stop(names);
  for (const machine of cluster.machines(names)) {
    const line = cluster.lines.findLast(
      (one) => one.includes(` ${machine.name}: `) && one.includes("delete "),
    );
    const [, path = assert.fail()] = /delete (\S*\w)/.exec(line ?? "") ?? [];
    await machine.runTool(({ disk }) => disk.remove(path));
  }
  cluster.start(names);
}

function reuseAddress(cluster: SelfFormingCluster, of: string, by: string): void {
  const [{ ip } = assert.fail()] = cluster.machines(of);
  for (const machine of cluster.machines(by)) cluster.testbed.assignIp(machine, ip);
  setFlag(cluster, by, "listen-peer-urls", `http://${ip}:2380`);
}

for (const [down, when] of [
  ["", "all originals run"],
  ["a", "one original is down"],
  ["abc", "all originals are down"],
] as const) {
  scenario(`cloned members with their own --join stay out if they start while ${when}`, async (cluster) => {
    await cluster.form("abc");
    await clone(cluster, "abc", "def");
    setFlag(cluster, "def", "join", addressesOf("def"));
    await cluster.stop(down);
    cluster.start("def");
    await cluster.sleep(6000);
    cluster.start(down);
    await cluster.sleep(6000);
    assertOnlyAt(cluster, "abc");
    assert.equal(cluster.logged(/e: .*identity-conflict: .*this data directory is a copy/), down !== "abc");
    assert.equal(
      cluster.logged(/b: .*identity-conflict: another process has this member's ID/),
      down !== "abc",
    );
    await cluster.stop("def");
  });
}

scenario("two cloned members that have a leader do not take over the third original", async (cluster) => {
  await cluster.form("abc");
  await clone(cluster, "ab", "de");
  await cluster.stop("abc");
  setFlag(cluster, "def", "join", addressesOf("de"));
  hide(cluster, "f");
  cluster.start("def");
  await cluster.until(() => haveLeader(cluster, "def"));
  cluster.start("c");
  await cluster.until(() => cluster.logged(/c: .*identity-conflict: a process at 10.0.0.6:2380 is kept out/));
  cluster.start("ab");
  await cluster.until(() => haveLeader(cluster, "abc"));
  assertOnlyAt(cluster, "abc");
  await cluster.stop("def");
});

scenario("a cloned member that has seen its original stays out when the original stops", async (cluster) => {
  await cluster.form("abc");
  await clone(cluster, "c", "d");
  cluster.publish("abcd");
  cluster.start("d");
  await cluster.until(() => cluster.logged(/d: .*this data directory is a copy/));
  await cluster.stop("c");
  cluster.publish("abd");
  await cluster.sleep(35_000);
  cluster.start("c");
  await cluster.until(() => haveLeader(cluster, "abc"));
  assertOnlyAt(cluster, "abc");
  await cluster.stop("d");
});

for (const [named, downMs] of [
  ["abc", 20_000],
  ["abcd", 6000],
] as const) {
  scenario(
    `a clone yields its ID to a member that restarts within ${downMs} ms, with ${named} to join`,
    async (cluster) => {
      await cluster.form("abc");
      await cluster.stop("c", "gracefully");
      await clone(cluster, "c", "d");
      cluster.publish(named);
      cluster.start("d");
      await cluster.sleep(downMs);
      cluster.start("c");
      await cluster.until(
        () => haveLeader(cluster, "abc") && cluster.logged(/d: .*is a copy, and takes no part/),
      );
      assertOnlyAt(cluster, "abc");
      await cluster.stop("d");
    },
  );
}

scenario("an outdated clone yields its ID to a restarting member that --join omits", async (cluster) => {
  await cluster.form("abc");
  const follower = cluster.leader?.name === "c" ? "b" : "c";
  await clone(cluster, follower, "d");
  await cluster.sleep(1000);
  await cluster.stop(follower);
  cluster.publish("abcd".replace(follower, ""));
  cluster.start("d");
  await cluster.sleep(15_000);
  cluster.start(follower);
  await cluster.until(() => haveLeader(cluster, "abc"));
  assertOnlyAt(cluster, "abc");
  await cluster.stop("d");
});

scenario(
  "a member moves to an unlisted address after a wait, and its old machine then stays out",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c");
    await clone(cluster, "c", "d");
    cluster.start("d");
    await cluster.until(() => cluster.roles === "abd+", 40_000);
    assert.ok(cluster.logged(/d: join-waiting: this member was at 10.0.0.3:2380, and waits for 30 s/));
    cluster.start("c");
    await cluster.until(() => cluster.logged(/c: .*this data directory is a copy/));
    await cluster.stop("d");
    await cluster.sleep(5000);
    assert.equal(cluster.roles, "abd+");
    await cluster.stop("c");
  },
);

scenario("--force-new-cluster is rejected while a majority runs at new addresses", async (cluster) => {
  await cluster.form("abc");
  await cluster.stop("abc");
  for (const { flags, otherPeerUrl } of cluster.machines("ab")) flags.set("listen-peer-urls", otherPeerUrl);
  cluster.publish("abc");
  cluster.start("ab");
  await cluster.until(() => haveLeader(cluster, "ab"));
  const [stale = assert.fail()] = cluster.machines("c");
  stale.expectedExits.add(/cannot force a new cluster/);
  stale.flags.set("force-new-cluster", "true");
  stale.start();
  await cluster.until(() => stale.lastExit !== null);
  assert.match(stale.lastExit ?? "", /there is a response from 10.0.0.[12]:2381/);
  stale.flags.delete("force-new-cluster");
  await cluster.until(() => haveLeader(cluster, "abc"));
});

for (const kind of ["self-forming", "static"]) {
  scenario(
    `a ${kind} majority keeps serving beside a member that was forced during a partition`,
    async (cluster) => {
      if (kind === "static") cluster.makeStatic("abc");
      await cluster.form("abc");
      await cluster.stop("c");
      const heal = cluster.partition("c");
      hide(cluster, "c");
      setFlag(cluster, "c", "force-new-cluster", "true");
      cluster.start("c");
      await cluster.until(() => haveLeader(cluster, "abc"));
      heal();
      await cluster.until(() =>
        cluster.logged(/a: .*identity-conflict: .*reports that this one was removed/),
      );
      await cluster.sleep(5000);
      await (memberOn(cluster, "a") ?? assert.fail()).read(() => undefined);
      assert.ok(!cluster.logged(/membership: removed|data-set-aside/));
      await cluster.stop("c");
    },
  );
}

scenario(
  "a majority that returns after --force-new-cluster keeps its data, and waits even while the new cluster is down",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c");
    await cluster.sleep(2000);
    await cluster.stop("ab");
    hide(cluster, "c");
    setFlag(cluster, "c", "force-new-cluster", "true");
    cluster.start("c");
    await cluster.until(() => haveLeader(cluster, "c"));
    cluster.start("ab");
    await cluster.sleep(10_000);
    assert.ok(cluster.logged(/a: .*identity-conflict: .*keeps its data and waits/));
    await cluster.stop("c");
    await cluster.sleep(10_000);
    assert.ok(!haveLeader(cluster, "a") && !haveLeader(cluster, "b"));
    await cluster.stop("ab");
    cluster.start("ab");
    await cluster.sleep(12_000);
    assert.ok(!haveLeader(cluster, "a") && !haveLeader(cluster, "b"));
    await followRemedy(cluster, "ab");
    await cluster.until(() => haveLeader(cluster, "ab"));
  },
);

scenario(
  "new nodes bootstrap their own cluster although one has a former address of another",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c");
    reuseAddress(cluster, "c", "d");
    hide(cluster, "def");
    setFlag(cluster, "def", "join", addressesOf("cef"));
    cluster.start("def");
    await cluster.until(() => haveLeader(cluster, "def"));
    await cluster.until(() => cluster.logged(/a: .*identity-conflict: .*belongs to another cluster/), 35_000);
    assert.deepEqual(
      memberOn(cluster, "e")
        ?.members()
        .map(({ name }) => name)
        .toSorted(),
      ["d", "e", "f"],
    );
    await cluster.stop("def");
    assert.equal(cluster.roles, "abc+");
  },
);

scenario(
  "new nodes wait if one of their addresses belongs to a running member of another cluster",
  async (cluster) => {
    await cluster.form("abc");
    setFlag(cluster, "de", "join", addressesOf("cde"));
    cluster.start("de");
    await cluster.sleep(8000);
    assert.ok(
      cluster.logged(/d: .*identity-conflict: the member at 10.0.0.3:2380 may belong to another cluster/),
    );
    assert.deepEqual([cluster.roles, cluster.running.length], ["abc+", 3]);
  },
);

scenario("a member with repeated power failures is not reported as a clone", async (cluster) => {
  await cluster.form("abc");
  for (let round = 0; round < 80; round++) {
    await cluster.stop("c");
    cluster.start("c");
    await cluster.sleep(330);
  }
  assert.ok(!cluster.logged(/identity-conflict/));
});

scenario(
  "a member that is rolled back to when it was the only voter does not elect itself",
  async (cluster) => {
    const [first = assert.fail(), spare = assert.fail()] = cluster.machines("af");
    setFlag(cluster, "abc", "bootstrap-expect", "1");
    cluster.publish("a");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    const id = cluster.leader?.id;
    await clone(cluster, "a", "f");
    await cluster.leader?.setAutopilot({ voters: 3 });
    await cluster.form("abc");
    await cluster.stop("ac");
    await first.runTool(({ disk }) => copyData(spare, disk, "srv/data"));
    await cluster.sleep(2000);
    let hasLedAlone = false;
    cluster.testbed.followEvents(first, (event) => {
      hasLedAlone ||= event.kind === "leader-changed" && event.lead === id;
    });
    cluster.start("a");
    await cluster.sleep(8000);
    assert.equal(hasLedAlone, false);
    cluster.start("c");
    await cluster.until(() => haveLeader(cluster, "abc"));
  },
);

scenario(
  "members move one at a time, each with the list of addresses that is current then",
  async (cluster) => {
    setFlag(cluster, "abc", "join", addressesOf("abc"));
    await cluster.form("abc");
    let list = addressesOf("abc");
    for (const { name, ip, flags, otherPeerUrl } of cluster.machines("abc")) {
      await cluster.stop(name, "gracefully");
      list = list.replace(`${ip}:2380`, `${ip}:2381`);
      flags.set("listen-peer-urls", otherPeerUrl).set("join", list);
      cluster.start(name);
      await cluster.until(() => haveLeader(cluster, "abc"), 5000);
      await cluster.sleep(2000);
    }
    assert.ok(!cluster.logged(/identity-conflict/));
  },
);

scenario(
  "clones that have run on their own stay separate when --join resolves to both groups",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("abc");
    await clone(cluster, "abc", "def");
    cluster.publish("def");
    cluster.start("def");
    await cluster.until(() => cluster.roles === "def+");
    await cluster.sleep(3000);
    await cluster.stop("def");
    cluster.publish("abc");
    cluster.start("abc");
    await cluster.sleep(8000);
    await cluster.stop("ab");
    cluster.publish("abcdef");
    cluster.start("def");
    await cluster.until(() => haveLeader(cluster, "def"));
    cluster.start("ab");
    await cluster.until(
      () => haveLeader(cluster, "abc") && cluster.logged(/a: .*belongs to another cluster/),
    );
    assertOnlyAt(cluster, "abc");
    await cluster.stop("def");
  },
);

scenario("two clusters behind one join name both report the conflict", async (cluster) => {
  await cluster.form("abc");
  await cluster.stop("abc");
  hide(cluster, "def");
  cluster.publish("def");
  cluster.start("def");
  await cluster.until(() => haveLeader(cluster, "def"));
  cluster.publish("abcdef");
  cluster.start("abc");
  for (const name of "abcdef")
    await cluster.until(
      () => cluster.logged(new RegExp(` ${name}: .*identity-conflict: .*another cluster`)),
      3000,
    );
  const endpoint = cluster.machines("a")[0]?.clientUrl ?? "";
  const monitor = cluster.testbed.startApplication("monitor");
  const access = accessOn(monitor.host, { endpoints: [endpoint], ...monitor.clientSeams({}) });
  const { body } = await access.request({ endpoint, path: "/metrics", timeoutMs: 1000 });
  assert.match(String(body), /^quorate_identity_conflicts_total\S* [1-9]/m);
  await cluster.stop("def");
});

scenario(
  "empty nodes do not bootstrap beside a member that accepts connections but is paused",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("bc");
    cluster.machines("a")[0]?.machine.process?.gate.pause();
    cluster.publish("adef");
    cluster.start("def");
    await cluster.sleep(12_000);
    assert.ok(cluster.logged(/d: .*10.0.0.1:2380 accepts connections, and may belong to a cluster/));
    assert.equal(memberOn(cluster, "d"), null);
    await cluster.stop("adef");
    cluster.publish("abc");
    cluster.start("abc");
  },
);

scenario(
  "members with host names bootstrap, restart and rejoin although each look-up takes 5 s",
  async (cluster) => {
    cluster.testbed.delayLookUps(5000);
    for (const { flags, ip } of cluster.machines("abcd"))
      flags.set("initial-advertise-peer-urls", `http://${ip}.test:2380`);
    await cluster.form("abcd");
    await cluster.stop("abcd");
    cluster.start("abc");
    await cluster.until(() => cluster.roles === "abc+");
    cluster.start("d");
    await cluster.until(() => cluster.roles === "abc+d" && haveLeader(cluster, "abcd"), 60_000);
    assert.ok(!cluster.logged(/identity-conflict/));
  },
);

scenario(
  "a copy stays out after a restart without its original, until an operator deletes its mark",
  async (cluster) => {
    await cluster.form("abc");
    await clone(cluster, "c", "d");
    cluster.publish("abcd");
    cluster.start("d");
    await cluster.until(() => cluster.logged(/d: .*this data directory is a copy/));
    await cluster.sleep(500);
    await cluster.stop("cd");
    cluster.publish("abd");
    cluster.start("d");
    await cluster.sleep(35_000);
    assertOnlyAt(cluster, "abc");
    await followRemedy(cluster, "d");
    await cluster.until(() => haveLeader(cluster, "abd"), 40_000);
  },
);

scenario(
  "static members that were replaced elect no leader after a restart without their successor",
  async (cluster) => {
    cluster.makeStatic("abc");
    await cluster.form("abc");
    await cluster.stop("abc");
    hide(cluster, "c");
    setFlag(cluster, "c", "force-new-cluster", "true");
    cluster.start("c");
    await cluster.until(() => haveLeader(cluster, "c"));
    cluster.start("ab");
    await cluster.sleep(5000);
    await cluster.stop("abc");
    const restartedAt = cluster.lines.length;
    let hasElected = false;
    for (const machine of cluster.machines("ab"))
      cluster.testbed.followEvents(machine, (event) => {
        hasElected ||= event.kind === "leader-changed" && event.lead !== 0;
      });
    cluster.start("ab");
    await cluster.sleep(5000);
    assert.equal(hasElected, false);
    assert.match(cluster.lines.slice(restartedAt).join("\n"), /a: .*keeps its data and stops/);
    await followRemedy(cluster, "ab");
    await cluster.until(() => haveLeader(cluster, "ab"));
  },
);

scenario(
  "a majority of new nodes that cannot reach the listed members for two minutes joins them afterwards",
  async (cluster) => {
    await cluster.form("abc");
    await cluster.stop("c");
    cluster.publish("abdef");
    const heal = cluster.partition("def");
    cluster.start("def");
    await cluster.sleep(120_000);
    assert.ok(
      cluster.logged(/d: join-waiting: .*every listed address to say that it is empty.*: silent-peers/),
    );
    heal();
    await cluster.until(() => cluster.running.length === 5);
  },
);

/** Starts the empty static members `b` and `c`, and orders them to pass over `a`. */
async function foundWithoutFirst(cluster: SelfFormingCluster): Promise<void> {
  cluster.start("bc");
  const [first = assert.fail(), second = assert.fail()] = cluster.machines("ab");
  assert.equal(await cluster.testbed.init(second, [new URL(first.peerUrl).host]), "founded");
  await cluster.until(() => haveLeader(cluster, "bc"));
}

/** Only `a` stores the first state, and the others bootstrap again while it is cut off. Returns the end of the partition. */
async function bootstrapTwice(cluster: SelfFormingCluster): Promise<() => void> {
  cluster.makeStatic("abc");
  const [first = assert.fail()] = cluster.machines("a");
  cluster.start("bc");
  await cluster.sleep(500);
  cluster.start("a");
  // It creates its log when it has heard the others.
  while (!first.hasData(first.flags.get("data-dir") ?? "")) await cluster.sleep(0.1);
  const heal = cluster.partition("a");
  await cluster.wipe("bc");
  await foundWithoutFirst(cluster);
  return heal;
}

/** Resolves when `a` has refused twice to run with its data. */
async function untilRefused(cluster: SelfFormingCluster): Promise<void> {
  for (const { expectedExits } of cluster.machines("a")) expectedExits.add(/an earlier cluster/);
  cluster.start("a");
  await cluster.until(
    () => cluster.lines.filter((line) => /a: ended .*an earlier cluster/.test(line)).length > 1,
  );
  await cluster.stop("a");
}

scenario("a static founder joins the others if they have bootstrapped again without it", async (cluster) => {
  (await bootstrapTwice(cluster))();
  await cluster.until(() => cluster.running.length === 3 && haveLeader(cluster, "abc"));
  assert.equal(new Set(cluster.running.map(({ logAccess }) => logAccess.incarnation())).size, 1);
});

scenario(
  "a static founder keeps its first state if its settings no longer name the others",
  async (cluster) => {
    const heal = await bootstrapTwice(cluster);
    await cluster.stop("a");
    for (const { flags } of cluster.machines("a")) flags.delete("initial-cluster");
    heal();
    await untilRefused(cluster);
  },
);

scenario(
  "a static member keeps its entries if the others have bootstrapped again without it",
  async (cluster) => {
    cluster.makeStatic("abc");
    cluster.start("abc");
    await cluster.until(() => haveLeader(cluster, "abc"));
    await cluster.sleep(1000);
    await cluster.stop("a");
    await cluster.wipe("bc");
    await foundWithoutFirst(cluster);
    await untilRefused(cluster);
  },
);

scenario(
  "a seed that is rolled back to when it was alone waits for the members that have joined it",
  async (cluster) => {
    const [first = assert.fail(), spare = assert.fail()] = cluster.machines("af");
    setFlag(cluster, "abc", "join", addressesOf("a"));
    setFlag(cluster, "a", "bootstrap-expect", "1");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    await clone(cluster, "a", "f");
    await cluster.leader?.setAutopilot({ voters: 3 });
    await cluster.form("abc");
    await cluster.stop("a");
    await first.runTool(({ disk }) => copyData(spare, disk, "srv/data"));
    await cluster.sleep(20_000);
    setFlag(cluster, "a", "bootstrap-expect", "3");
    cluster.start("a");
    await cluster.sleep(8000);
    assert.ok(!cluster.logged(/another cluster/));
    await cluster.until(() => haveLeader(cluster, "abc"));
  },
);

for (const returns of [true, false])
  scenario(
    `a clone of the only member waits for the original, which ${returns ? "returns" : "is gone"}`,
    async (cluster) => {
      setFlag(cluster, "ab", "join", addressesOf("a"));
      setFlag(cluster, "ab", "bootstrap-expect", "1");
      cluster.start("a");
      await cluster.until(() => cluster.roles === "a+");
      await cluster.stop("a", "gracefully");
      await clone(cluster, "a", "b");
      setFlag(cluster, "ab", "join", addressesOf("ab"));
      cluster.start("b");
      await cluster.sleep(5000);
      assert.equal(haveLeader(cluster, "b"), false);
      if (!returns) return cluster.until(() => haveLeader(cluster, "b"));
      cluster.start("a");
      await cluster.until(() => haveLeader(cluster, "a") && cluster.logged(/b: .*log\/copy/));
      await cluster.stop("b");
    },
  );

scenario(
  "a snapshot that was restored as a single member on each machine gives one cluster",
  async (cluster) => {
    setFlag(cluster, "f", "join", addressesOf("f"));
    setFlag(cluster, "f", "bootstrap-expect", "1");
    cluster.start("f");
    await cluster.until(() => cluster.roles === "f+");
    const seams = cluster.testbed.startApplication("operator").clientSeams({});
    const client = createClient({
      endpoints: cluster.machines("f").map(({ clientUrl }) => clientUrl),
      ...seams,
    });
    for (const machine of cluster.machines("abc"))
      await machine.runTool(async (own) => {
        const host = operationHostOn(own);
        await own.disk.createDirectory("srv");
        await saveSnapshot(client, "srv/backup.db", { host });
        const members = [{ name: machine.name, addresses: [addressesOf(machine.name)] }];
        await restoreSnapshot("srv/backup.db", {
          host,
          dataDir: "srv/data",
          name: machine.name,
          members,
          token: machine.flags.get("initial-cluster-token") ?? "etcd-cluster",
        });
      });
    await cluster.stop("f");
    cluster.publish("abc");
    cluster.start("abc");
    await cluster.sleep(15_000);
    const waiting = ["a", "b", "c"].filter((name) => !haveLeader(cluster, name)).join("");
    assert.equal(waiting.length, 2);
    assert.ok(cluster.logged(/empty this data directory/));
    await cluster.stop(cluster.voters);
    await cluster.sleep(10_000);
    assert.equal(cluster.roles, "+");
    await cluster.stop(waiting);
    cluster.start(waiting);
    await cluster.sleep(15_000);
    assert.equal(cluster.roles, "+");
    await followRemedy(cluster, waiting.charAt(0));
    await cluster.until(() => cluster.voters === waiting.charAt(0));
    await cluster.stop(waiting);
    cluster.start("abc".replace(new RegExp(`[${waiting}]`, "g"), ""));
    await cluster.wipe(waiting);
    cluster.start(waiting);
    await cluster.until(() => cluster.roles === "abc+");
  },
);

scenario(
  "a forced member that restarts with the flag still set keeps the members that have joined it",
  async (cluster) => {
    await cluster.form("abc");
    const name = cluster.machines("abc").find(({ machine }) => machine.member?.isLeader)?.name ?? "";
    await cluster.stop("abc");
    await cluster.wipe("abc".replace(name, ""));
    setFlag(cluster, name, "force-new-cluster", "true");
    cluster.start(name);
    await cluster.until(() => cluster.roles === `${name}+`);
    cluster.start("abc");
    await cluster.until(() => cluster.roles === "abc+");
    await cluster.stop("abc");
    cluster.start(name);
    await cluster.sleep(8000);
    assert.equal(haveLeader(cluster, name), false);
    cluster.start("abc");
    await cluster.until(() => haveLeader(cluster, "abc"));
  },
);

scenario(
  "a static member that is rolled back to when it was alone polls the members in its flags",
  async (cluster) => {
    const [first = assert.fail(), spare = assert.fail()] = cluster.machines("af");
    cluster.makeStatic("a");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    await clone(cluster, "a", "f");
    const added = cluster.leader?.addMember({ id: 2, addresses: [addressesOf("b")] });
    cluster.makeStatic("ab");
    setFlag(cluster, "ab", "initial-cluster-state", "existing");
    await cluster.sleep(1000);
    cluster.start("b");
    await added;
    await cluster.stop("a");
    await first.runTool(({ disk }) => copyData(spare, disk, "srv/data"));
    await cluster.sleep(20_000);
    cluster.start("a");
    for (let step = 0; step < 160; step++) {
      await cluster.sleep(50);
      assert.notEqual(cluster.roles, "a+");
    }
    assert.equal(cluster.roles, "ab+");
  },
);

scenario(
  "an empty node that replaces the only seed at another address joins its cluster",
  async (cluster) => {
    setFlag(cluster, "abcd", "bootstrap-expect", "1");
    cluster.publish("a");
    cluster.start("abc");
    await cluster.until(() => cluster.running.length === 3);
    await cluster.leader?.setAutopilot({ voters: 3 });
    await cluster.until(() => cluster.roles === "abc+");
    await cluster.stop("a");
    await cluster.sleep(8000);
    cluster.publish("d");
    cluster.start("d");
    await cluster.until(() => cluster.voters === "bcd");
  },
);

for (const name of ["b", "new"])
  scenario(`a member that loses its log keeps its ID under the host name "${name}"`, async (cluster) => {
    await cluster.form("abc");
    const id = memberOn(cluster, "a")?.id ?? assert.fail();
    await cluster.stop("a", "gracefully");
    const [machine = assert.fail()] = cluster.machines("a");
    machine.damageCount++;
    await machine.runTool(async ({ disk }) => {
      assert.ok((await disk.list("srv/data/state")).includes(`member-${id.toString(16)}`));
      await disk.removeTree("srv/data/log");
    });
    setFlag(cluster, "a", "name", name);
    cluster.start("a");
    await cluster.until(() => haveLeader(cluster, "a"));
    assert.equal(memberOn(cluster, "a")?.id, id);
  });

scenario("a replaced machine takes its name back only when its replacement stays away", async (cluster) => {
  await cluster.form("abc");
  const former = memberOn(cluster, "c")?.id;
  await cluster.stop("c");
  setFlag(cluster, "d", "name", "c");
  cluster.publish("abd");
  cluster.start("d");
  await cluster.until(() => cluster.leader?.members().every(({ id }) => id !== former) === true);
  await cluster.until(() => haveLeader(cluster, "d"));
  const replacement = memberOn(cluster, "d")?.id;
  setFlag(cluster, "c", "autopilot-dead-voter-time", "12s");
  cluster.start("c");
  await cluster.sleep(20_000);
  await cluster.stop("d");
  await cluster.sleep(8000);
  cluster.start("d");
  await cluster.until(() => haveLeader(cluster, "d"));
  assert.equal(memberOn(cluster, "d")?.id, replacement);
  await cluster.stop("d");
  await cluster.until(() => haveLeader(cluster, "c") && cluster.roles === "abc+");
});

scenario(
  "a new member that is too slow to learn of a later one causes no identity conflict",
  async (cluster) => {
    await cluster.form("abc");
    const [slow = assert.fail()] = cluster.machines("d");
    cluster.publish("abcde");
    cluster.start("d");
    while (cluster.standbys !== "d") await cluster.sleep(1);
    const resume = cluster.testbed.breakDisk(slow, "stalled");
    cluster.start("e");
    await cluster.sleep(10_000);
    resume();
    await cluster.until(() => haveLeader(cluster, "abcde"));
    assert.ok(!cluster.logged(/identity-conflict/));
  },
);

/** Sessions and locks: what invalidates a session and what happens to its locks, including when members crash. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AlarmAction, AlarmType } from "@quorate/store";
import { ConsulCluster } from "@quorate/testkit/fixtures/consul/consul-cluster";
import { type Entry, seenEntry } from "../src/store/entry.ts";

type Host = ConsulCluster["hosts"][0];

const ttl = { TTL: "10s", LockDelay: "0s" };
/** Until a session of ten seconds has certainly ended, after an election as well. */
const endedMs = 45_000;

async function acquire(cluster: ConsulCluster, key: string, session: string, host?: Host): Promise<boolean> {
  const told = await cluster.told(`PUT /v1/kv/${key}?acquire=${session}`, session, host);
  assert.match(told, /^200 (true|false)$/);
  return told === "200 true";
}

/** Lets time pass until nobody has the lock; after how many seconds. */
async function freedAfter(cluster: ConsulCluster, key: string, host?: Host): Promise<number> {
  const beganAtMs = cluster.nowMs;
  const { index } = await cluster.send(`GET /v1/kv/${key}`, {}, host);
  const { text } = await cluster.send(`GET /v1/kv/${key}?index=${index}&wait=5m`, {}, host);
  assert.doesNotMatch(text, /"Session"/);
  return Math.round((cluster.nowMs - beganAtMs) / 1000);
}

describe("a session", () => {
  it("can be read until it is destroyed", async () => {
    const cluster = await ConsulCluster.started({ names: ["a"] });
    const id = await cluster.session({ Name: "me", LockDelay: 5, Behavior: "delete", TTL: "10s" });
    const [session] = JSON.parse((await cluster.send(`GET /v1/session/info/${id}`)).text) as [
      { CreateIndex: number },
    ];
    assert.deepEqual(session, {
      ID: id,
      Name: "me",
      Node: "a",
      LockDelay: 5_000_000_000,
      Behavior: "delete",
      TTL: "10s",
      NodeChecks: ["serfHealth"],
      ServiceChecks: null,
      CreateIndex: session.CreateIndex,
      ModifyIndex: session.CreateIndex,
    });
    for (const path of ["list", "node/a"])
      assert.deepEqual(JSON.parse((await cluster.send(`GET /v1/session/${path}`)).text), [session]);
    assert.equal(await cluster.told("GET /v1/session/node/b"), "200 []");
    assert.equal(await cluster.told(`PUT /v1/session/destroy/${id}`), "200 true");
    assert.equal(await cluster.told(`PUT /v1/session/destroy/${id}`), "200 true");
    assert.equal(await cluster.told("GET /v1/session/list"), "200 []");
    assert.equal(await cluster.told(`PUT /v1/session/renew/${id}`), `404 Session id '${id}' not found`);
  });

  it("with invalid parameters is rejected with an explanation", async () => {
    const cluster = await ConsulCluster.started({ names: ["a"] });
    const refusal = (fields: object): Promise<string> =>
      cluster.told("PUT /v1/session/create", JSON.stringify(fields));
    assert.equal(await refusal({ TTL: "1s" }), "400 Invalid Session TTL '1s', must be between [10s=24h0m0s]");
    assert.match(await refusal({ TTL: "soon" }), /^400 Session TTL 'soon' invalid/);
    assert.match(await refusal({ Behavior: "keep" }), /^400 Invalid Behavior setting 'keep'/);
    assert.equal(await refusal({ Node: "nobody" }), "500 Missing node registration");
    assert.equal(await refusal({ NodeChecks: ["dne"] }), "500 Missing check 'dne' registration");
  });

  it("with a TTL can be renewed at any member, and expires twice the TTL after the last renewal", async () => {
    const cluster = await ConsulCluster.started();
    const id = await cluster.session(ttl);
    for (let round = 0; round < 6; round++) {
      await cluster.all.cluster.advance(12_000);
      const told = await cluster.told(`PUT /v1/session/renew/${id}`, "", cluster.hosts[round % 3]);
      assert.match(told, new RegExp(`^200 \\[\\{"ID":"${id}"`));
    }
    await cluster.all.cluster.advance(19_000);
    assert.match(await cluster.told(`GET /v1/session/info/${id}`), /^200 \[\{/);
    await cluster.all.cluster.advance(2000);
    assert.equal(await cluster.told(`GET /v1/session/info/${id}`), "200 []");
  });

  it("without a TTL lasts as long as its node, and survives a quick restart", async () => {
    const cluster = await ConsulCluster.started();
    const [node, other] = cluster.all.cluster.followers() as [Host, Host];
    const id = await cluster.session({ LockDelay: "0s" }, node);
    const forEver = await cluster.session({ LockDelay: "0s", NodeChecks: [] }, node);
    assert.equal(await acquire(cluster, "lock", id, node), true);
    await cluster.all.cluster.advance(60_000);
    cluster.kill(node);
    await cluster.all.cluster.advance(3000);
    await cluster.revive(node);
    await cluster.all.cluster.advance(60_000);
    assert.equal((await cluster.entry("lock", other))?.Session, id);
    cluster.kill(node);
    assert.ok((await freedAfter(cluster, "lock", other)) <= 16);
    assert.match(await cluster.told(`GET /v1/session/info/${forEver}`, "", other), /^200 \[\{/);
  });

  it("is still renewed by a member that restarted during a CORRUPT alarm", async () => {
    const cluster = await ConsulCluster.started();
    const [node] = cluster.all.cluster.followers() as [Host];
    const id = await cluster.session({}, node);
    const alarm = { kind: "alarm", memberId: 1n, alarm: AlarmType.corrupt } as const;
    await cluster.execute({ ...alarm, action: AlarmAction.activate });
    await cluster.all.cluster.advance(1000);
    cluster.kill(node);
    await cluster.revive(node);
    await cluster.execute({ ...alarm, action: AlarmAction.deactivate });
    await cluster.all.cluster.advance(30_000);
    assert.match(await cluster.told(`GET /v1/session/info/${id}`), /^200 \[\{/);
  });
});

it("a session is invalidated when its health check fails, even if it is renewed", async () => {
  const cluster = await ConsulCluster.started();
  cluster.setCheck("web:alive", true);
  // Members that have just started may not know of all checks.
  await cluster.all.cluster.advance(15_000);
  const more = { LockDelay: "0s", ServiceChecks: [{ ID: "web:alive" }] };
  const ids = [await cluster.session({ ...more, TTL: "1h" }), await cluster.session(more)];
  for (const id of ids) await acquire(cluster, id, id);
  await cluster.all.cluster.advance(60_000);
  for (const id of ids) assert.equal((await cluster.entry(id))?.Session, id);
  cluster.setCheck("web:alive", false);
  await cluster.all.cluster.advance(1000);
  for (const id of ids) assert.equal((await cluster.entry(id))?.Session, undefined);
  assert.equal(await cluster.told("GET /v1/session/list"), "200 []");
  const refused = await cluster.told("PUT /v1/session/create", JSON.stringify(more));
  assert.equal(refused, "500 Missing check 'web:alive' registration");
});

it("a session's check invalidates it while its member is down, or when no member runs the check", async () => {
  const cluster = await ConsulCluster.started();
  const [home, other] = cluster.hosts as readonly [Host, Host];
  for (const ID of ["failing", "unchecked", "passing"]) {
    cluster.setCheck(ID, true);
    await cluster.session({ Name: ID, TTL: "1h", ServiceChecks: [{ ID }] }, home);
  }
  const namesAfter = async (ms: number): Promise<string> => {
    await cluster.all.cluster.advance(ms);
    const { text } = await cluster.send("GET /v1/session/list", {}, other);
    const sessions = JSON.parse(text) as readonly { readonly Name: string }[];
    return sessions
      .map(({ Name }) => Name)
      .sort()
      .join(" ");
  };
  cluster.kill(home);
  cluster.setCheck("serfHealth", false);
  assert.equal(await namesAfter(20_000), "failing passing unchecked");
  cluster.unchecked.add("unchecked");
  cluster.setCheck("failing", false);
  assert.equal(await namesAfter(10_000), "passing unchecked");
  assert.equal(await namesAfter(15_000), "passing");
});

it("a new session's check also invalidates it at a member that has just started", async () => {
  const cluster = await ConsulCluster.started();
  cluster.setCheck("disk", true);
  await cluster.session({ NodeChecks: ["disk"] });
  cluster.setCheck("disk", false);
  await cluster.all.cluster.advance(500);
  assert.equal(await cluster.told("GET /v1/session/list"), "200 []");
});

describe("a lock", () => {
  it("has one holder, and counts how often it was acquired", async () => {
    const cluster = await ConsulCluster.started();
    const [one, two] = [await cluster.session(ttl), await cluster.session(ttl)];
    assert.equal(await acquire(cluster, "lock", one), true);
    assert.equal(await acquire(cluster, "lock", one), true);
    assert.equal(await acquire(cluster, "lock", two), false);
    assert.equal(await cluster.told(`PUT /v1/kv/lock?release=${two}`), "200 false");
    assert.deepEqual(
      [(await cluster.entry("lock"))?.Session, (await cluster.entry("lock"))?.LockIndex],
      [one, 1],
    );
    // Who has no lock may write all the same, as with Consul.
    await cluster.told("PUT /v1/kv/lock?flags=5", "x");
    assert.deepEqual(
      [(await cluster.entry("lock"))?.Session, (await cluster.entry("lock"))?.Flags],
      [one, 5],
    );
    assert.equal(await cluster.told(`PUT /v1/kv/lock?release=${one}`), "200 true");
    assert.equal((await cluster.entry("lock"))?.Session, undefined);
    assert.equal(await acquire(cluster, "lock", two), true);
    assert.equal((await cluster.entry("lock"))?.LockIndex, 2);
    assert.equal(await cluster.told("PUT /v1/kv/lock?acquire=nobody"), '500 invalid session "nobody"');
    assert.equal(await cluster.told("PUT /v1/kv/lock?acquire="), "500 missing session");
  });

  it("is granted to exactly one of many concurrent callers", async () => {
    const cluster = await ConsulCluster.started();
    const ids: string[] = [];
    while (ids.length < 12) ids.push(await cluster.session(ttl));
    const answers = await cluster.all.run(
      Promise.all(
        ids.map((id, at) => cluster.begin(`PUT /v1/kv/lock?acquire=${id}`, {}, cluster.hosts[at % 3])),
      ),
    );
    assert.equal(answers.filter(({ text }) => text === "true").length, 1);
    assert.equal((await cluster.entry("lock"))?.LockIndex, 1);
  });

  it("is released when its session is destroyed, which wakes blocking queries", async () => {
    const cluster = await ConsulCluster.started();
    const id = await cluster.session(ttl);
    await acquire(cluster, "lock", id);
    const held = await cluster.send("GET /v1/kv/lock");
    const waiting = cluster.hosts.map((host) =>
      cluster.begin(`GET /v1/kv/lock?index=${held.index}&wait=60s`, {}, host),
    );
    await cluster.all.cluster.advance(1000);
    await cluster.told(`PUT /v1/session/destroy/${id}`);
    for (const { text, index } of await cluster.all.run(Promise.all(waiting))) {
      assert.doesNotMatch(text, /"Session"/);
      assert.ok(index > held.index);
    }
  });

  it("is free when its session's lease is revoked by a client of etcd", async () => {
    const cluster = await ConsulCluster.started();
    const id = await cluster.session(ttl);
    await acquire(cluster, "lock", id);
    const [lease = 0n] = cluster.all.follower().leaseIds();
    await cluster.execute({ kind: "lease-revoke", id: lease });
    assert.equal((await cluster.entry("lock"))?.Session, undefined);
    const next = await cluster.session(ttl);
    assert.equal(await acquire(cluster, "lock", next), true);
  });

  it("has its key deleted if the session's behavior is delete", async () => {
    const cluster = await ConsulCluster.started();
    const id = await cluster.session({ ...ttl, Behavior: "delete" });
    await acquire(cluster, "lock", id);
    await cluster.told("PUT /v1/kv/other", "x");
    await cluster.told(`PUT /v1/session/destroy/${id}`);
    assert.equal(await cluster.told("GET /v1/kv/?keys"), '200 ["other"]');
    assert.equal(await cluster.getRaw("consul/kv-meta/lock"), null);
  });

  it("has no holder from the log entry that ended its session", async () => {
    const cluster = await ConsulCluster.started();
    const [released, deleted] = [
      await cluster.session(ttl),
      await cluster.session({ ...ttl, Behavior: "delete" }),
    ];
    await acquire(cluster, "one", released);
    await acquire(cluster, "two", deleted);
    // Nobody is there to write down what follows from it.
    const [host, ...others] = cluster.hosts as [Host, Host, Host];
    for (const other of others) cluster.kill(other);
    await cluster.all.cluster.advance(10);
    for (const other of others) other.start();
    await cluster.all.cluster.ready();
    for (const id of [released, deleted]) await cluster.deleteRaw(`consul/session/${id}`);
    assert.equal((await cluster.entry("one", host, "stale"))?.Session, undefined);
    assert.equal(await cluster.entry("two", host, "stale"), null);
    assert.equal(await cluster.told("GET /v1/kv/?keys&stale", "", host), '200 ["one"]');
    // A put after the end is of a new key, and stays.
    assert.equal(await cluster.told("PUT /v1/kv/two", "new", host), "200 true");
    await cluster.all.cluster.advance(5000);
    assert.equal(await cluster.told("GET /v1/kv/two?raw", "", host), "200 new");
  });
});

it("an entry reads as released or deleted once its session has ended, before that is recorded", () => {
  const entry = (behavior: "release" | "delete"): Entry => ({
    key: "lock",
    value: new Uint8Array(),
    meta: { flags: 5n, lockIndex: 2, holder: { session: "s", behavior, lockDelayMs: 0 } },
    createIndex: 2,
    modifyIndex: 3,
  });
  const released = entry("release");
  assert.equal(
    seenEntry(released, () => true),
    released,
  );
  assert.deepEqual(seenEntry(released, () => false)?.meta, { flags: 5n, lockIndex: 2, holder: null });
  assert.equal(
    seenEntry(entry("delete"), () => false),
    null,
  );
});

describe("when members die", () => {
  it("a dead client's locks are released, although the member that created its session is down", async () => {
    const cluster = await ConsulCluster.started();
    const leader = await cluster.all.cluster.leader();
    const [other] = cluster.all.cluster.followers() as [Host];
    const id = await cluster.session(ttl, leader);
    await acquire(cluster, "lock", id, leader);
    cluster.kill(leader);
    await cluster.all.cluster.leader(leader);
    assert.ok((await freedAfter(cluster, "lock", other)) <= endedMs / 1000);
    assert.equal(await acquire(cluster, "lock", await cluster.session(ttl, other), other), true);
  });

  it("a client that renews its session elsewhere keeps its lock", async () => {
    const cluster = await ConsulCluster.started();
    const leader = await cluster.all.cluster.leader();
    const [other] = cluster.all.cluster.followers() as [Host];
    const id = await cluster.session(ttl, leader);
    await acquire(cluster, "lock", id, leader);
    cluster.kill(leader);
    for (let round = 0; round < 12; round++) {
      await cluster.all.cluster.advance(5000);
      assert.match(await cluster.told(`PUT /v1/session/renew/${id}`, "", other), /^200 /);
    }
    assert.equal((await cluster.entry("lock", other))?.Session, id);
  });

  it("locks that expired while no member served Consul's API are released later", async () => {
    const cluster = await ConsulCluster.started({}, ["a"]);
    const [a] = cluster.hosts as [Host];
    const id = await cluster.session(ttl, a);
    await acquire(cluster, "lock", id, a);
    cluster.kill(a);
    await cluster.all.cluster.advance(endedMs);
    assert.match((await cluster.getRaw("consul/kv-meta/lock")) ?? "", /Session/);
    await cluster.revive(a);
    await cluster.all.cluster.advance(1000);
    assert.equal(await cluster.getRaw("consul/kv-meta/lock"), '{"Flags":0,"LockIndex":1}');
  });

  it("one member with Consul's API is enough, even a follower", async () => {
    const leader = await ConsulCluster.started({}, []);
    const [follower] = leader.all.cluster.followers() as [Host];
    leader.open(follower);
    const id = await leader.session(ttl, follower);
    await acquire(leader, "lock", id, follower);
    assert.ok((await freedAfter(leader, "lock", follower)) <= 22);
  });
});

it("without a quorum, requests fail with 'No cluster leader', and stale reads still work", async () => {
  const cluster = await ConsulCluster.started();
  await cluster.told("PUT /v1/kv/a", "x");
  const [host, ...others] = cluster.hosts as [Host, Host, Host];
  await cluster.told("GET /v1/kv/a", "", host);
  for (const other of others) cluster.kill(other);
  assert.equal(await cluster.told("GET /v1/kv/a", "", host), "500 No cluster leader");
  await cluster.all.cluster.advance(10_000);
  const beganAtMs = cluster.nowMs;
  for (const line of ["GET /v1/kv/a", "PUT /v1/kv/a", "GET /v1/session/list", "PUT /v1/session/create"])
    assert.equal(await cluster.told(line, "", host), "500 No cluster leader", line);
  assert.ok(cluster.nowMs - beganAtMs < 100);
  assert.equal(await cluster.told("GET /v1/kv/a?raw&stale", "", host), "200 x");
});

describe("a lock-delay", () => {
  const delayed = { TTL: "10s", LockDelay: "15s" };

  it("blocks acquisition after a lock is lost, but not after it is released", async () => {
    const cluster = await ConsulCluster.started();
    const [one, two] = [await cluster.session(delayed), await cluster.session({ ...delayed, TTL: "1h" })];
    await acquire(cluster, "lock", one);
    await cluster.told(`PUT /v1/kv/lock?release=${one}`);
    assert.equal(await acquire(cluster, "lock", two), true);
    await cluster.told(`PUT /v1/kv/lock?release=${two}`);
    await acquire(cluster, "lock", one);
    await cluster.told(`PUT /v1/session/destroy/${one}`);
    const lostAtMs = cluster.nowMs;
    while (!(await acquire(cluster, "lock", two))) await cluster.all.cluster.advance(500);
    const seconds = (cluster.nowMs - lostAtMs) / 1000;
    assert.ok(seconds >= 15 && seconds < 17, `${seconds} s`);
  });

  it("survives the key's deletion and the loss of every member that knew the session", async () => {
    const cluster = await ConsulCluster.started();
    const leader = await cluster.all.cluster.leader();
    const [other] = cluster.all.cluster.followers() as [Host];
    const id = await cluster.session({ ...delayed, Behavior: "delete" }, leader);
    const next = await cluster.session({ ...delayed, TTL: "1h" }, other);
    await acquire(cluster, "lock", id, leader);
    await cluster.told(`PUT /v1/session/destroy/${id}`, "", leader);
    const lostAtMs = cluster.nowMs;
    cluster.kill(leader);
    await cluster.all.cluster.leader(leader);
    assert.equal(await cluster.entry("lock", other), null);
    while (!(await acquire(cluster, "lock", next, other))) await cluster.all.cluster.advance(500);
    assert.ok(cluster.nowMs - lostAtMs >= 15_000);
  });
});

/**
 * The lease handlers. Lease timing is tested in store-member.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { kvService, leaseService } from "@quorate/etcd-api";
import { ServerKit } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf, textOf } from "@quorate/testkit/text";

const { leaseGrant, leaseRevoke, leaseTimeToLive, leaseLeases, leaseKeepAlive } = leaseService.methods;

describe("lease grant", () => {
  it("chooses a positive id, or takes the one given", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    const chosen = await server.call(leaseGrant, { ttl: 10 });
    assert.ok(chosen.id > 0n && chosen.id < 2n ** 63n);
    assert.deepEqual([chosen.ttl, chosen.error], [10, ""]);
    assert.equal(chosen.header?.memberId, server.id);
    assert.equal((await server.call(leaseGrant, { ttl: 10, id: 2n ** 62n + 1n })).id, 2n ** 62n + 1n);
    assert.equal((await server.call(leaseGrant, { ttl: 10, id: -3n })).id, -3n);
  });

  it("rejects an ID in use and a TTL that is too large, and raises one that is too small", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 10, id: 7n });
    assert.equal(await server.failure(leaseGrant, { ttl: 10, id: 7n }), "9 etcdserver: lease already exists");
    assert.equal(
      await server.failure(leaseGrant, { ttl: 9_000_000_001 }),
      "11 etcdserver: too large lease TTL",
    );
    for (const ttl of [-5, 0, 1]) assert.ok((await server.call(leaseGrant, { ttl })).ttl >= 1);
  });
});

describe("lease revoke", () => {
  it("deletes the keys in one revision, and fails when repeated", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 10, id: 7n });
    await server.put("a", "", 7n);
    await server.put("b", "", 7n);
    assert.equal((await server.call(leaseRevoke, { id: 7n })).header?.revision, 4);
    assert.deepEqual(await server.keys(""), []);
    assert.equal(await server.failure(leaseRevoke, { id: 7n }), "5 etcdserver: requested lease not found");
  });
});

describe("lease time to live", () => {
  it("returns the remaining and granted TTL, and the keys on request", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 100, id: 7n });
    await server.put("a", "", 7n);
    await kit.time.advance(10_000);
    const without = await server.call(leaseTimeToLive, { id: 7n });
    assert.deepEqual([without.id, without.grantedTTL, without.keys], [7n, 100, []]);
    assert.ok(without.ttl <= 91 && without.ttl >= 85, String(without.ttl));
    const withKeys = await server.call(leaseTimeToLive, { id: 7n, keys: true });
    assert.deepEqual(withKeys.keys.map(textOf), ["a"]);
  });

  it("returns -1 for an unknown lease", async () => {
    const kit = await ServerKit.started();
    const { header, ...rest } = await kit.server().call(leaseTimeToLive, { id: 9n, keys: true });
    assert.deepEqual(rest, { id: 9n, ttl: -1, grantedTTL: 0, keys: [] });
    assert.equal(header?.revision, 1);
  });
});

describe("lease list", () => {
  it("returns the leases known to this member", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 100, id: 7n });
    await server.call(leaseGrant, { ttl: 100, id: 8n });
    const { leases } = await server.call(leaseLeases, {});
    assert.deepEqual(
      leases.map(({ id }) => id),
      [7n, 8n],
    );
  });
});

describe("listed leases", () => {
  it("are sorted by expiry, then by grant order", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    const ids = async (): Promise<readonly bigint[]> =>
      (await server.call(leaseLeases, {})).leases.map(({ id }) => id);
    const ttls = new Map([
      [9n, 100],
      [5n, 100],
      [7n, 150],
    ]);
    for (const [id, ttl] of ttls) await server.call(leaseGrant, { id, ttl });
    assert.deepEqual(await ids(), [9n, 5n, 7n]);
    await kit.time.advance(80_000);
    await kit.take(server.stream(leaseKeepAlive).send({ id: 9n }));
    assert.deepEqual(await ids(), [5n, 7n, 9n]);
  });

  it("are sorted by ID at a follower", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    for (const id of [9n, 5n]) await kit.leader.call(leaseGrant, { id, ttl: 100 });
    const [follower] = kit.followers;
    assert.ok(follower);
    await kit.until(() => follower.storeMember.store.leases.size === 2);
    const { leases } = await follower.call(leaseLeases, {});
    assert.deepEqual(
      leases.map(({ id }) => id),
      [5n, 9n],
    );
  });
});

describe("lease keep alive", () => {
  it("renews at any member, and responds in request order", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const [follower] = kit.followers;
    assert.ok(follower);
    for (const id of [7n, 8n]) await follower.call(leaseGrant, { ttl: 10, id });
    await kit.time.advance(6000);
    const stream = follower.stream(leaseKeepAlive);
    for (const id of [8n, 7n, 9n, 7n]) stream.send({ id });
    const answers = await kit.take(stream, 4);
    assert.deepEqual(
      answers.map(({ id, ttl }) => [id, ttl]),
      // An unknown lease does not end the stream.
      [
        [8n, 10],
        [7n, 10],
        [9n, 0],
        [7n, 10],
      ],
    );
    assert.equal(answers[0]?.header?.revision, follower.core.revision);
    await kit.time.advance(6000);
    assert.ok((await follower.call(leaseTimeToLive, { id: 7n })).ttl > 0);
  });

  it("renews other leases while a slow revocation holds one response back", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { leader } = kit;
    await leader.call(leaseGrant, { ttl: 2, id: 7n });
    await leader.call(leaseGrant, { ttl: 10, id: 8n });
    // Heartbeats still confirm the leader, but the revocation is not committed.
    kit.cluster.loses = ({ lane }) => lane === "bulk";
    await kit.time.advance(3000);
    const stream = leader.stream(leaseKeepAlive).send({ id: 7n }).send({ id: 8n });
    await kit.time.advance(500);
    const responses = () => stream.received.map(({ id, ttl }) => `${id}: ${ttl}`);
    assert.deepEqual(responses(), ["8: 10"]);
    kit.cluster.loses = () => false;
    await kit.until(() => stream.received.length === 2);
    assert.deepEqual(responses(), ["8: 10", "7: 0"]);
  });

  it("returns the revision from before the renewal", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 10, id: 7n });
    const stream = server.stream(leaseKeepAlive).send({ id: 7n });
    const write = server.begin(kvService.methods.put, { key: bytesOf("k") });
    const [answer] = await kit.take(stream);
    await kit.time.run(write.response);
    assert.equal(answer?.header?.revision, 1);
  });

  it("ends with OK after the last response once the client half-closes", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 10, id: 7n });
    const stream = server.stream(leaseKeepAlive).send({ id: 7n });
    stream.halfClose();
    assert.equal(await kit.time.run(stream.ended), null);
    assert.equal(stream.received.length, 1);
  });

  it("stops reading requests while the client does not read responses", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await server.call(leaseGrant, { ttl: 100, id: 7n });
    const stream = server.stream(leaseKeepAlive);
    stream.room = 1;
    for (let at = 0; at < 1000; at++) stream.send({ id: 7n });
    await kit.time.advance(5000);
    assert.equal(stream.received.length, 1);
    assert.ok(stream.waitingRequests > 500, `${stream.waitingRequests} are not read`);
    stream.makeRoom();
    await kit.take(stream, 1000);
  });

  it("fails if no leader responds in time", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { leader } = kit;
    await leader.call(leaseGrant, { ttl: 100, id: 7n });
    kit.cutOff(leader);
    const stream = leader.stream(leaseKeepAlive).send({ id: 7n });
    const status = await kit.time.run(stream.ended);
    assert.match(`${status?.code} ${status?.message}`, /^14 etcdserver: (no leader|request timed out)/);
  });
});

/**
 * A logout ends one token, and its streams, on all members.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { kvService, leaseService, watchService } from "@quorate/etcd-api";
import { authKit, loginAs } from "@quorate/testkit/fixtures/server/auth-kit";
import { failureOf, type ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import type { CallOptions } from "@quorate/testkit/fixtures/server/test-call";
import { bytesOf } from "@quorate/testkit/text";
import { create } from "./watch-messages.ts";

const { range } = kvService.methods;
const key = bytesOf("a1");
const names = ["a", "b", "c"];
const invalid = "16 etcdserver: invalid auth token";

function logOut(kit: ServerKit, server: TestServer, who: CallOptions): Promise<void> {
  return kit.time.run(server.core.logout.end(String(who.metadata?.["token"]), 5000));
}

describe("a logout", () => {
  it("ends the token on all members, and no other login of the user", async () => {
    const kit = await authKit({ names });
    const follower = kit.followers[0] ?? assert.fail();
    const [gone, kept] = [await loginAs(follower, "rita"), await loginAs(follower, "rita")];
    for (const server of kit.servers.values()) await server.call(range, { key }, gone);
    await logOut(kit, follower, gone);
    for (const server of kit.servers.values()) {
      await server.call(range, { key }, kept);
      assert.equal(await server.failure(range, { key }, gone), invalid);
    }
    const { appliedIndex } = follower.storeMember.member;
    await logOut(kit, follower, gone);
    assert.equal(follower.storeMember.member.appliedIndex, appliedIndex);
  });

  it("ends the token's watches and keep-alives on another member, also when they have outlived it", async () => {
    const kit = await authKit({ names });
    const [here, there] = [kit.server("a"), kit.server("b")];
    const rita = await loginAs(there, "rita");
    const { id } = await there.call(leaseService.methods.leaseGrant, { ttl: 1000 }, rita);
    const watch = there.stream(watchService.methods.watch, rita).send(create({ key }));
    const keepAlive = there.stream(leaseService.methods.leaseKeepAlive, rita).send({ id });
    assert.equal((await kit.take(watch))[0]?.canceled, false);
    await kit.take(keepAlive);
    await kit.time.advance(310_000);
    await logOut(kit, here, rita);
    assert.match((await kit.take(watch))[0]?.cancelReason ?? "", /invalid auth token/);
    keepAlive.send({ id });
    assert.equal((await kit.time.run(keepAlive.ended))?.message, "etcdserver: invalid auth token");
  });

  it("works while a member is partitioned, which applies it later", async () => {
    const kit = await authKit({ names });
    const { leader } = kit;
    const absent = kit.followers[0] ?? assert.fail();
    const rita = await loginAs(absent, "rita");
    kit.cutOff(absent);
    await kit.time.advance(5000);
    await logOut(kit, leader, rita);
    const { appliedIndex } = leader.storeMember.member;
    kit.heal();
    await kit.until(() => absent.storeMember.member.appliedIndex >= appliedIndex);
    assert.equal(await absent.failure(range, { key }, rita), invalid);
  });

  it("ends the token's watch on a member that catches up by a snapshot", async () => {
    const limits = { snapshotEntries: 5, catchUpEntries: 1, catchUpBytes: 200, laggardBytesMax: 400 };
    const kit = await authKit({ names, store: { limits } });
    const { leader } = kit;
    const absent = kit.followers[0] ?? assert.fail();
    const [rita, root] = [await loginAs(absent, "rita"), await loginAs(leader, "root")];
    const watch = absent.stream(watchService.methods.watch, rita).send(create({ key }));
    assert.equal((await kit.take(watch))[0]?.canceled, false);
    await kit.time.advance(1000);
    const kinds: string[] = [];
    absent.storeMember.auth.subscribe(({ kind }) => kinds.push(kind));
    kit.cutOff(absent);
    await logOut(kit, leader, rita);
    for (let count = 0; count < 60; count++) {
      await leader.call(kvService.methods.put, { key: bytesOf("z") }, root);
      await kit.time.advance(100);
    }
    kit.heal();
    await kit.until(() => kinds.length > 0);
    assert.deepEqual(kinds, ["restored"]);
    assert.match((await kit.take(watch))[0]?.cancelReason ?? "", /invalid auth token/);
  });

  it("works while a member has never been reached", async () => {
    const kit = await authKit({ names });
    const { leader } = kit;
    const { member } = leader.storeMember;
    const rita = await loginAs(leader, "rita");
    await kit.time.advance(6000);
    await kit.time.run(member.addMember({ id: 99, name: "d", addresses: ["d:2380"] }, { as: "learner" }));
    await logOut(kit, leader, rita);
    assert.equal(await leader.failure(range, { key }, rita), invalid);
  });

  it("of made-up tokens is limited, and does not hold up that of a real one", async () => {
    const kit = await authKit();
    const server = kit.server();
    const rita = await loginAs(server, "rita");
    const madeUp = (letter: string) => logOut(kit, server, { metadata: { token: `${letter.repeat(16)}.1` } });
    assert.equal(await failureOf(madeUp("?")), invalid);
    for (const letter of "abcdefghij") await madeUp(letter);
    assert.equal(await failureOf(madeUp("k")), "8 etcdserver: too many requests");
    await logOut(kit, server, rita);
    assert.equal(await server.failure(range, { key }, rita), invalid);
  });
});

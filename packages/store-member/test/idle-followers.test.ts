/** A follower on which nobody waits stays up to date. All times are virtual: a message takes 1 ms, and heartbeats are 50 ms apart. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MessageType, makeMessage } from "@quorate/raft";
import { type Command, PermissionType } from "@quorate/store";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";

/** Returns a cluster in the middle of a series of writes at the leader, 10 ms apart. */
async function writing(all = new StoreCluster()) {
  const { cluster } = all;
  cluster.startAll();
  await cluster.ready();
  const lead = await cluster.leader();
  const put = async (): Promise<number> => {
    await cluster.advance(10);
    return all.put(all.on(lead), "key", "value");
  };
  await cluster.advance(1000);
  for (let count = 0; count < 30; count++) await put();
  return { all, cluster, lead, put };
}

test("idle followers apply each write of a series without waiting for a heartbeat", async () => {
  const { all, cluster, put } = await writing();
  for (let count = 0; count < 20; count++) {
    const revision = await put();
    await cluster.advance(4);
    for (const host of cluster.followers()) assert.equal(all.on(host).store.revision, revision);
  }
});

test("idle followers apply a stream of writes without waiting for a heartbeat", async () => {
  const { all, cluster, lead } = await writing();
  for (let round = 0; round < 5; round++) {
    for (let count = 0; count < 40 + round; count++) await all.put(all.on(lead), "key", "value");
    await cluster.advance(10);
    for (const host of cluster.followers())
      assert.equal(all.on(host).store.revision, all.on(lead).store.revision);
  }
});

test("a new watch at an idle follower does not begin with earlier writes of a series", async () => {
  // Each round opens its watches at another time between two heartbeats.
  for (let round = 0; round < 4; round++) {
    const { all, cluster, put } = await writing();
    for (let count = 0; count < round; count++) await put();
    await cluster.advance(4);
    const range = { key: bytesOf("key"), rangeEnd: bytesOf("") };
    const request = { ...range, startRevision: 0, prevKv: false, noPut: false, noDelete: false };
    const watches = cluster.followers().map((host) => all.on(host).watch(request, () => undefined));
    const revision = await put();
    await cluster.advance(4);
    for (const watch of watches) {
      const batch = watch?.poll();
      assert.ok(batch?.kind === "events");
      assert.deepEqual(
        batch.groups.map((group) => group.revision),
        [revision],
      );
    }
  }
});

test("a revoked permission reaches idle followers at once during a series of writes", async () => {
  const { all, cluster, lead, put } = await writing();
  const execute = async (command: Command) => responseOf(await all.run(all.on(lead).execute(command)));
  const range = { key: bytesOf("key"), rangeEnd: bytesOf("") };
  const permission = { type: PermissionType.read, ...range };
  await execute({ kind: "auth-role-add", name: "reader" });
  for (let count = 0; count < 5; count++) {
    await execute({ kind: "auth-role-grant-permission", name: "reader", permission });
    await put();
    await cluster.advance(10);
    await execute({ kind: "auth-role-revoke-permission", name: "reader", ...range });
    await cluster.advance(4);
    for (const { running } of cluster.followers())
      assert.equal(running.appliedIndex, lead.running.appliedIndex);
  }
});

// A member of 0.8.0 sets `index` to 1 in a heartbeat response if its leader may hold entries back until the next heartbeat.
test("a leader ignores the consent to a lag of 0.8.0, and no follower gives it", async () => {
  const all = new StoreCluster();
  const givenIndexes = new Set<number>();
  for (const host of all.cluster.hosts.values()) {
    const { program } = host;
    host.program = (settings, seams) => {
      const { transport } = seams;
      const send = transport.send.bind(transport);
      transport.send = (messages) =>
        send(
          messages.map((message) => {
            if (message.type !== MessageType.MsgHeartbeatResp) return message;
            givenIndexes.add(message.index);
            return makeMessage(message.type, { ...message, index: 1 });
          }),
        );
      return program(settings, seams);
    };
  }
  const { cluster, lead, put } = await writing(all);
  for (let count = 0; count < 20; count++) {
    const revision = await put();
    await cluster.advance(4);
    for (const host of cluster.followers()) assert.equal(all.on(host).store.revision, revision);
  }
  for (const host of cluster.up()) assert.equal(await all.get(all.on(host), "key"), "value");
  assert.ok(lead.running.isLeader);
  assert.deepEqual([...givenIndexes], [0]);
});

/**
 * The admission check: learners, clients that require a leader, and metadata.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  clusterService,
  electionService,
  encryptionService,
  kvService,
  leaseService,
  maintenanceService,
  watchService,
} from "@quorate/etcd-api";
import { ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";
import { all, create } from "./watch-messages.ts";

const { range, put } = kvService.methods;
const { watch } = watchService.methods;
const hasleader = { metadata: { hasleader: "true" } };

/** A cluster of a, and b as its learner. */
async function withLearner(): Promise<{ readonly kit: ServerKit; readonly learner: TestServer }> {
  const kit = await ServerKit.started();
  const leader = kit.server();
  await leader.put("k", "v");
  const { member } = await leader.call(clusterService.methods.memberAdd, {
    peerURLs: ["http://b:2380"],
    isLearner: true,
  });
  const peers = [{ id: Number(leader.id), name: "a", addresses: ["a:2380"] }];
  const joining = kit.start("b", { peers, join: true, id: Number(member?.id) });
  await kit.time.run(joining);
  const learner = kit.server("b");
  await kit.until(() => learner.core.isLearner && learner.core.revision === 2);
  return { kit, learner };
}

describe("a learner", () => {
  const refusal = "9 etcdserver: rpc not supported for learner";

  it("serves status, serializable ranges and snapshots", async () => {
    const { kit, learner } = await withLearner();
    const { isLearner, leader } = await learner.call(maintenanceService.methods.status, {});
    assert.deepEqual([isLearner, leader], [true, kit.server().id]);
    assert.equal((await learner.call(range, { key: bytesOf("k"), serializable: true })).count, 1);
    assert.equal((await learner.call(encryptionService.methods.status, {})).obstacle, "");
    const snapshot = learner.stream(maintenanceService.methods.snapshot).send({});
    assert.equal(await kit.time.run(snapshot.ended), null);
  });

  it("rejects all other requests", async () => {
    const { kit, learner } = await withLearner();
    assert.equal(await learner.failure(range, { key: bytesOf("k") }), refusal);
    assert.equal(await learner.failure(put, { key: bytesOf("k") }), refusal);
    assert.equal(await learner.failure(clusterService.methods.memberList, {}), refusal);
    assert.equal(await learner.failure(leaseService.methods.leaseLeases, {}), refusal);
    const streams = [
      learner.stream(watch).send(create(all)),
      learner.stream(electionService.methods.observe).send({ name: bytesOf("e") }),
    ];
    for (const stream of streams) {
      const status = await kit.time.run(stream.ended);
      assert.equal(`${status?.code} ${status?.message}`, refusal);
    }
  });
});

describe("a member that was added as a voter", () => {
  it("serves clients immediately, before it is promoted", async () => {
    const kit = await ServerKit.started({ store: { strictReconfig: false } });
    const leader = kit.server();
    await leader.put("k", "v");
    const { member } = await leader.call(clusterService.methods.memberAdd, { peerURLs: ["http://b:2380"] });
    const peers = [{ id: Number(leader.id), name: "a", addresses: ["a:2380"] }];
    // The leader promotes nobody during another change. This one waits for a member that never starts.
    const blocking = assert.rejects(
      leader.storeMember.member.addMember({ id: 99, addresses: ["c:2380"] }, { timeoutMs: 3000 }),
      { code: "rolled-back" },
    );
    await kit.time.run(kit.start("b", { peers, join: true, id: Number(member?.id) }));
    const added = kit.server("b");
    const hasVote = (): boolean => added.storeMember.member.status().config.voters.includes(Number(added.id));
    assert.equal((await added.call(maintenanceService.methods.status, {})).isLearner, false);
    assert.equal((await added.call(range, { key: bytesOf("k") })).count, 1);
    await added.call(put, { key: bytesOf("k"), value: bytesOf("w") });
    assert.equal(hasVote(), false);
    await kit.time.run(blocking);
    await kit.until(hasVote);
  });
});

describe("hasleader", () => {
  it("admits calls while there is a leader", async () => {
    const kit = await ServerKit.started();
    await kit.server().call(put, { key: bytesOf("k") }, hasleader);
    const stream = kit.server().stream(watch, hasleader).send(create(all));
    assert.equal((await kit.take(stream))[0]?.created, true);
    await kit.time.advance(5000);
    assert.equal(stream.isEnded, false);
  });

  it("rejects calls and streams immediately without a leader", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { leader } = kit;
    kit.cutOff(leader);
    await kit.until(() => !leader.core.hasLeader);
    const refusal = "14 etcdserver: no leader";
    const serializable = { key: bytesOf("k"), serializable: true };
    assert.equal(await leader.failure(range, serializable, hasleader), refusal);
    await leader.call(range, serializable);
    // Even before the client says a word.
    const status = await kit.time.run(leader.stream(watch, hasleader).ended);
    assert.equal(`${status?.code} ${status?.message}`, refusal);
  });

  it("ends only the streams that set it, after at least three seconds without a leader", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { leader } = kit;
    const patient = leader.stream(watch).send(create(all));
    const insisting = [
      leader.stream(watch, hasleader).send(create(all)),
      leader.stream(leaseService.methods.leaseKeepAlive, hasleader),
      leader.stream(electionService.methods.observe, hasleader).send({ name: bytesOf("e") }),
    ];
    await kit.take(patient);
    await kit.time.advance(50);
    kit.cutOff(leader);
    await kit.until(() => !leader.core.hasLeader);
    const fromMs = kit.time.now();
    for (const stream of insisting) {
      const status = await kit.time.run(stream.ended);
      assert.equal(`${status?.code} ${status?.message}`, "14 etcdserver: no leader");
    }
    const tookMs = kit.time.now() - fromMs;
    assert.ok(tookMs >= 3000 && tookMs <= 4100, `${tookMs} ms; an election timeout is 300`);
    assert.equal(patient.isEnded, false);
    assert.equal(leader.openWatches, 1);
  });

  it("waits for three election timeouts if those take longer", async () => {
    const settings = { electionMaxMs: 2500 };
    const kit = await ServerKit.started({ names: ["a", "b", "c"], settings });
    const { leader } = kit;
    const stream = leader.stream(watch, hasleader).send(create(all));
    await kit.take(stream);
    kit.cutOff(leader);
    await kit.until(() => !leader.core.hasLeader);
    const fromMs = kit.time.now();
    await kit.time.run(stream.ended);
    assert.ok(kit.time.now() - fromMs >= 7500);
  });

  it("tolerates a short election", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const former = kit.leader;
    const [follower] = kit.followers;
    assert.ok(follower);
    const stream = follower.stream(watch, hasleader).send(create(all));
    await kit.take(stream);
    kit.cutOff(former);
    await kit.until(() => !follower.core.hasLeader);
    // What the client says meanwhile does not end it either.
    stream.send(create(all));
    await kit.take(stream);
    await kit.until(() => follower.core.hasLeader);
    await kit.time.advance(2000);
    assert.equal(stream.isEnded, false);
  });
});

describe("client-api-version", () => {
  it("must be valid UTF-8, whether raw or already decoded", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    const ask = (version: string): Promise<unknown> =>
      server.call(range, { key: bytesOf("k") }, { metadata: { "client-api-version": version } });
    for (const version of ["3.6", "", "\u00c3\u00a4", "\u4e2d"]) await ask(version);
    for (const version of ["\u00ff", "3.\u00c3", "3.\ufffd"]) {
      await assert.rejects(ask(version), { code: 3, message: "etcdserver: invalid client api version" });
    }
  });
});

describe("timeouts", () => {
  it("use the server's limit, or the client's if that is shorter", async () => {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { leader } = kit;
    assert.equal(leader.core.requestTimeoutMs, 5600);
    for (const server of kit.followers) kit.cutOff(server);
    const fromMs = kit.time.now();
    const key = bytesOf("k");
    const short = leader.begin(put, { key }, { timeoutMs: 100 });
    await kit.time.run(short.response.catch(() => undefined));
    assert.ok(kit.time.now() - fromMs <= 200, `${kit.time.now() - fromMs} ms`);
    assert.match(await leader.failure(put, { key }), /^14 etcdserver: /);
    assert.ok(kit.time.now() - fromMs <= 6000, `${kit.time.now() - fromMs} ms`);
  });
});

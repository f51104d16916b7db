/** Handovers beside members that speak the released protocol, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

const [adminKind, drainKind, unknownKind] = [4, 9, 99];

/** Changes a pod's requests on the wire to what a released member makes of them: it ignores `stop`, and does not know `drain`. */
function sendAsToReleasedPeers({ member }: Pod): void {
  const { transport } = (member ?? assert.fail())["deps"].engine;
  const request = transport.request.bind(transport);
  transport.request = (peer, kind, bytes, options) => {
    if (kind !== adminKind) return request(peer, kind === drainKind ? unknownKind : kind, bytes, options);
    const { stop: _, ...rest } = JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>;
    return request(peer, kind, new TextEncoder().encode(JSON.stringify(rest)), options);
  };
}

test("a leader responds with true to a handover request that asks for no verdict", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    const member = deployment.pods.find((pod) => pod.member?.isLeader === false)?.member ?? assert.fail();
    const request = { kind: "hand-over", id: member.id, departure: "restart" } as const;
    assert.equal(await member["deps"].server.admin(request, 1000), true);
  }));

for (const [isTemporary, standbys, voters, limitMs] of [
  [true, 0, 2, 1000],
  [true, 1, 3, 1000],
  [false, 1, 3, 1000],
  [false, 0, 3, 5500],
] as const)
  test(`without a verdict, a ${isTemporary ? "temporary" : "durable"} voter beside ${standbys} standbys closes within ${limitMs} ms`, () =>
    simulate(async (deployment) => {
      const { pods, round } = deployment;
      deployment.isTemporary = isTemporary;
      await deployment.start(3);
      const leader = pods.find(({ member }) => member?.isLeader) ?? assert.fail();
      const leaving = pods.find((pod) => pod !== leader) ?? assert.fail();
      if (standbys > 0) await deployment.start(standbys);
      deployment.beginOutage();
      sendAsToReleasedPeers(leaving);
      const beganMs = round.nowMs;
      assert.equal(await leaving.close(), null);
      assert.ok(round.nowMs - beganMs < limitMs, `${round.nowMs - beganMs} ms`);
      assert.equal(leader.member?.status().config.voters.length, voters);
    }));

test("without a verdict, two voters that exit leave a quorum to the one that stays", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    deployment.beginOutage();
    const leader = deployment.pods.find(({ member }) => member?.isLeader) ?? assert.fail();
    const others = deployment.pods.filter((pod) => pod !== leader);
    for (const pod of others) sendAsToReleasedPeers(pod);
    await Promise.all(others.map((pod) => deployment.exit(pod)));
    assert.deepEqual(leader.member?.status().config.voters, [leader.member?.id]);
  }));

test("closing replicas keep their quorum for one that shows its last work only in the rejection of a probe", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    deployment.isTemporary = false;
    await deployment.start(3);
    deployment.beginOutage();
    for (const pod of pods) sendAsToReleasedPeers(pod);
    const started = Promise.withResolvers<void>();
    let isFinished = false;
    const { client } = pods[0] ?? assert.fail();
    const job = async (): Promise<void> => {
      started.resolve();
      await round.sleep(20_000);
      await client.put("done", "");
      isFinished = true;
    };
    client.schedule("job", "* * * * * *", job, { stopTimeoutMs: 60_000 });
    await started.promise;
    await Promise.all(pods.map((pod) => pod.close()));
    assert.ok(isFinished);
  }));

test("without a verdict, voters that all exit together keep their votes", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    await deployment.settle();
    deployment.beginOutage();
    const leader = deployment.pods.find(({ member }) => member?.isLeader) ?? assert.fail();
    const others = deployment.pods.filter((pod) => pod !== leader);
    for (const pod of others) sendAsToReleasedPeers(pod);
    // The leader's process announces its exit, and is the last to end.
    leader.member?.handover?.exit();
    await Promise.all(others.map((pod) => deployment.exit(pod)));
    assert.equal(leader.member?.status().config.voters.length, 3);
  }));

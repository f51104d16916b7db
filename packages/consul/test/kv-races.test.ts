/**
 * Requests that a member evaluates while another write is on its way through the log.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AlarmAction, AlarmType, deleteRangeRequest } from "@quorate/store";
import { ConsulCluster } from "@quorate/testkit/fixtures/consul/consul-cluster";
import { EntryReader } from "../src/store/entry.ts";
import { type KvOperation, KvTrial } from "../src/store/kv-trial.ts";
import { sessionAt } from "../src/store/layout.ts";

const blank = { verb: "", key: "", value: Uint8Array.of(1), flags: 0n, index: 0n, session: "" };

/** Evaluates operations now. The returned function commits them, and tells whether their conditions still held. */
function prepare(
  cluster: ConsulCluster,
  ...operations: readonly Partial<KvOperation>[]
): () => Promise<boolean> {
  const storeMember = cluster.all.on(cluster.hosts[0] as ConsulCluster["hosts"][0]);
  const request = new KvTrial(
    storeMember.store,
    operations.map((operation) => ({ ...blank, ...operation })),
  ).request();
  assert.ok(request !== null);
  return async () => {
    const outcome = await cluster.all.run(storeMember.execute(request));
    assert.ok(outcome.ok && outcome.response.kind === "txn");
    return outcome.response.succeeded;
  };
}

describe("a request that is overtaken by another write", () => {
  it("deletes a key that its member had not applied yet", async () => {
    const cluster = await ConsulCluster.started({ names: ["a"] });
    const commit = prepare(cluster, { verb: "delete", key: "old" }, { verb: "set", key: "new" });
    await cluster.told("PUT /v1/kv/old", "value");
    assert.ok(await commit());
    assert.equal(await cluster.entry("old"), null);
  });

  it("reports the create index that results from its write", async () => {
    const cluster = await ConsulCluster.started({ names: ["a"] });
    const storeMember = cluster.all.on(cluster.hosts[0] as ConsulCluster["hosts"][0]);
    const alarm = (action: number) =>
      cluster.all.run(storeMember.execute({ kind: "alarm", action, memberId: 1n, alarm: AlarmType.corrupt }));
    for (const [overtaking, afterwards] of [
      ["PUT /v1/kv/key", "nothing"],
      ["DELETE /v1/kv/key", "nothing"],
      ["DELETE /v1/kv/key", "compaction"],
      ["DELETE /v1/kv/key", "alarm"],
    ] as const) {
      const set = { ...blank, verb: "set", key: "key", value: Buffer.from(`${overtaking} ${afterwards}`) };
      const trial = new KvTrial(storeMember.store, [set]);
      const request = trial.request() ?? assert.fail();
      await cluster.told(overtaking);
      const outcome = await cluster.all.run(storeMember.execute(request));
      assert.ok(outcome.ok && outcome.response.kind === "txn" && outcome.response.succeeded);
      if (afterwards === "alarm") await alarm(AlarmAction.activate);
      if (afterwards === "compaction")
        await cluster.all.run(storeMember.compact(outcome.response.revision, false));
      const [result] = trial.resultsAt(outcome.response.revision);
      await alarm(AlarmAction.deactivate);
      assert.equal(
        result?.entry.createIndex,
        new EntryReader(storeMember.store).read("key").entry?.createIndex,
      );
    }
  });

  it("does not delete a value and leave its lock for a concurrent write", async () => {
    const cluster = await ConsulCluster.started({ names: ["a"] });
    const session = await cluster.session();
    await cluster.told("PUT /v1/kv/lock", "free");
    const remove = prepare(cluster, { verb: "delete", key: "lock" });
    await cluster.told(`PUT /v1/kv/lock?acquire=${session}`, "held");
    const set = prepare(cluster, { verb: "set", key: "lock" });
    assert.ok(!((await remove()) && (await set())));
  });

  for (const verb of ["check-session", "unlock"]) {
    it(`fails its ${verb} once the session has ended, before the release is recorded`, async () => {
      const cluster = await ConsulCluster.started({ names: ["a"] });
      const session = await cluster.session();
      await cluster.told(`PUT /v1/kv/lock?acquire=${session}`);
      const commit = prepare(cluster, { verb, key: "lock", session }, { verb: "set", key: "guarded" });
      const ending = cluster.all.on(cluster.hosts[0] as ConsulCluster["hosts"][0]);
      const ended = ending.execute(deleteRangeRequest(sessionAt(session)));
      assert.equal(await commit(), false);
      await ended;
    });
  }
});

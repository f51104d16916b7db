/**
 * The operations, called as a program calls them, against a real server. The CLI's tests cover the details.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import { connect } from "@quorate/client";
import { kvService, RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { accessOf, type ClusterAccess } from "../src/cluster-access.ts";
import {
  checkRecovery,
  convertSnapshot,
  diffRegistry,
  exportKeys,
  importKeys,
  inspectSnapshot,
  type Progress,
  planRegistryRepair,
  repairRegistry,
  replaceMember,
  rescueCluster,
  restoreSnapshot,
  saveSnapshot,
  verifyCluster,
  verifyRegistry,
} from "../src/index.ts";
import { probeHostOf } from "../src/registry/probe-host.ts";
import { scratch } from "./fixture.ts";

const [settings] = await clusterSettings(["a"]);
assert.ok(settings);
const server = await startTestServer(settings);
const cluster = { endpoints: server.urls };
const client = await connect(cluster);
after(() => client.close());
const limits = { timeout: 30_000 };

test("an export is imported again, with progress and typed errors", limits, async (t) => {
  const directory = scratch(t);
  const file = join(directory, "keys.jsonl");
  for (const key of ["app/a", "app/b", "other"]) await client.put(key, "old");
  const interrupt = new AbortController();
  const stop = { signal: interrupt.signal, onProgress: () => interrupt.abort() };
  assert.equal((await exportKeys(client, file, { prefix: "app/" })).keys, 2);
  assert.deepEqual(readdirSync(directory), ["keys.jsonl"]);

  await client.delete("app/a");
  await client.put("app/b", "new");
  await assert.rejects(importKeys(client, { file }), { name: "OperationError", code: "conflict" });
  await assert.rejects(importKeys(client, { client }), { code: "same-cluster" });
  const progress: Progress[] = [];
  const onProgress = (step: Progress): void => void progress.push(step);
  const { counts, verification } = await importKeys(
    client,
    { file },
    { onConflict: "overwrite", onProgress },
  );
  assert.deepEqual([counts.written, verification?.isComplete], [2, true]);
  assert.deepEqual(
    (await client.getAll("app/")).map((found) => found.text()),
    ["old", "old"],
  );
  assert.deepEqual(progress.at(-1), { phase: "verify", unit: "keys", done: 2, total: 2 });
  await assert.rejects(importKeys(client, { file }, stop), { code: "aborted" });
});

test("a dead instance is found and removed from the registry", limits, async () => {
  const listener = createServer((socket) => socket.end()).listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address() as AddressInfo;
  const registration = Registration.create({
    namespace: "default",
    service: "web",
    id: "web-1",
    address: "127.0.0.1",
    port,
  });
  await client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
  const alive = await verifyRegistry(client).finally(() => listener.close());
  assert.partialDeepStrictEqual(alive, { probedCount: 1, isUnverified: false });
  assert.deepEqual([alive.findings, (await diffRegistry(cluster)).differences], [[], []]);
  await assert.rejects(verifyRegistry(client, { services: ["wep"] }), { code: "unknown-service" });
  await assert.rejects(verifyRegistry(client, { parallel: 0 }), { code: "invalid-argument" });
  const interrupt = new AbortController();
  const stop = { signal: interrupt.signal, onProgress: () => interrupt.abort() };
  await assert.rejects(verifyRegistry(client, stop), { code: "aborted" });

  const plan = await planRegistryRepair(cluster);
  assert.partialDeepStrictEqual((await verifyRegistry(client)).findings, [{ kind: "dead", id: "web-1" }]);
  // A prober that may reach no network proves nothing.
  const host = probeHostOf({});
  const probeHost = { ...host, loadCheckRunner: () => host.loadCheckRunner({ allowedNetworks: [] }) };
  assert.partialDeepStrictEqual(await repairRegistry(cluster, plan, { probeHost }), [{ isDone: false }]);
  assert.deepEqual(await repairRegistry(cluster, plan), [{ isDone: true, text: "web-1 is deregistered" }]);
  assert.equal((await verifyRegistry(client)).probedCount, 0);
});

test("a snapshot is marked if its member has not noticed yet that the quorum is lost", limits, async (t) => {
  const pair = await clusterSettings(["b", "c"]);
  const servers = await Promise.all(pair.map((each) => startTestServer(each)));
  const [follower, leader] = servers.toSorted(
    (one, other) => Number(one.storeMember.member.isLeader) - Number(other.storeMember.member.isLeader),
  );
  assert.ok(follower && leader);
  await using survivor = await connect({ endpoints: leader.urls, requestTimeoutMs: 300 });
  await follower.stop();
  assert.equal((await saveSnapshot(survivor, join(scratch(t), "stale.db"))).isLeaderless, true);
});

test("a snapshot is saved, converted and restored", limits, async (t) => {
  const directory = scratch(t);
  const [saved, converted] = [join(directory, "quorate.db"), join(directory, "etcd.db")];
  const { revision } = await client.put("snapshot", "1");
  assert.equal((await saveSnapshot(client, saved)).isLeaderless, false);
  assert.equal((await inspectSnapshot(saved)).revision, revision);
  await convertSnapshot(saved, converted);
  const members = [{ name: "b", addresses: ["127.0.0.1:2380"] }];
  const restored = await restoreSnapshot(converted, {
    dataDir: join(directory, "b"),
    name: "b",
    members,
    token: "new",
  });
  assert.deepEqual([restored.kind, restored.revision], ["etcd", revision]);
});

test("a cluster is verified, and a cancelled recovery check leaves no keys", limits, async () => {
  const { isConsistent, members } = await verifyCluster(cluster);
  assert.deepEqual([isConsistent, members.map(({ name }) => name)], [true, ["a"]]);
  const interrupt = new AbortController();
  let steps = 0;
  const onProgress = (): void => {
    if (++steps === 2) interrupt.abort();
  };
  await assert.rejects(checkRecovery(cluster, { signal: interrupt.signal, onProgress }), { code: "aborted" });
  assert.equal(await client.count({ prefix: "/quorate-recover-check/" }), 0);
  await assert.rejects(checkRecovery(cluster, { load: { seconds: 0 } }), { code: "invalid-argument" });
  await assert.rejects(checkRecovery(cluster, { rampSeconds: -1 }), { code: "invalid-argument" });
});

/** Records each new peak of concurrent puts. Puts beyond `putsMax` at a time fail. */
function observeLoad(putsMax: number) {
  const access = accessOf(cluster);
  const peaks: number[] = [];
  let inFlight = 0;
  const record = (): void => {
    if (inFlight > (peaks.at(-1) ?? 0)) peaks.push(inFlight);
  };
  const connectTo: ClusterAccess["connectTo"] = async (endpoints) => {
    const connection = await access.connectTo(endpoints);
    const rpc: typeof connection.rpc = async (method, ...rest) => {
      if (method.path !== kvService.methods.put.path) return connection.rpc(method, ...rest);
      const isRejected = ++inFlight > putsMax;
      // The workers of a step start together.
      queueMicrotask(record);
      const response = await connection.rpc(method, ...rest).finally(() => inFlight--);
      if (isRejected) throw new Error("overloaded");
      return response;
    };
    return { ...connection, rpc };
  };
  return { access: { ...access, connectTo }, peaks };
}

test("recovery check: the default ramp is part of the load's duration", limits, async () => {
  const totals = new Set<number | null>();
  const load = { seconds: 2, workers: 2 };
  const check = await checkRecovery(observeLoad(Infinity).access, {
    load,
    onProgress: ({ total }) => void totals.add(total),
  });
  assert.deepEqual([check.ramp.length, check.load.seconds, ...totals], [1, 2, 2]);
});

test("recovery check: multiplies the concurrent writes each second up to the full load", limits, async () => {
  const { access, peaks } = observeLoad(Infinity);
  const check = await checkRecovery(access, { load: { seconds: 1, workers: 16 }, rampSeconds: 2 });
  assert.deepEqual(peaks, [1, 4, 16]);
  assert.deepEqual(
    check.ramp.map(({ workers, errors }) => [workers, errors]),
    [
      [1, 0],
      [4, 0],
    ],
  );
  assert.equal(check.isHealthy, true);
});

test("recovery check: adds no more load after a write has failed, and leaves no keys", limits, async () => {
  const { access, peaks } = observeLoad(2);
  const check = await checkRecovery(access, { load: { seconds: 1, workers: 27 }, rampSeconds: 3 });
  assert.deepEqual(peaks, [1, 3]);
  assert.deepEqual(
    check.ramp.map(({ problem }) => problem),
    ["", "overloaded"],
  );
  assert.deepEqual([check.isHealthy, check.compared], [false, []]);
  assert.equal(await client.count({ prefix: "/quorate-recover-check/" }), 0);
});

test(
  "a learner is replaced by a learner, and reported as one although a response is lost",
  limits,
  async (t) => {
    const [founder, joiner] = await clusterSettings(["x", "y"], { learnersMax: 2 });
    const [unstarted] = await clusterSettings(["z"]);
    assert.ok(founder && joiner && unstarted);
    const first = await startTestServer({ ...founder, initialCluster: founder.initialCluster.slice(0, 1) });
    const own = await connect({ endpoints: first.urls });
    t.after(() => own.close());
    const old = await own.cluster.add(unstarted.advertisePeerUrls, { isLearner: true });
    const added = Promise.withResolvers<unknown>();
    const access = accessOf({ endpoints: first.urls });
    const lossy: ClusterAccess = {
      ...access,
      async request(request) {
        const response = await access.request(request);
        if (request.path.endsWith("/replace") && response.status === 200) throw new Error("connection reset");
        return response;
      },
    };
    const [{ role }] = await Promise.all([
      replaceMember(lossy, {
        old: old.id.toString(16),
        name: "y",
        peerUrls: joiner.advertisePeerUrls,
        onLearnerAdded: added.resolve,
      }),
      added.promise.then(() => startTestServer({ ...joiner, clusterState: "existing" })),
    ]);
    const learners = (await own.cluster.members()).filter(({ isLearner }) => isLearner);
    assert.deepEqual(
      [role, learners.map(({ peerURLs }) => peerURLs)],
      ["learner", [joiner.advertisePeerUrls]],
    );
  },
);

test(
  "replaceMember takes the peer URLs of a removed member that its endpoint still lists",
  limits,
  async () => {
    const [{ advertisePeerUrls: peerUrls } = assert.fail()] = await clusterSettings(["b"]);
    const access = accessOf(cluster);
    const { id } = await client.cluster.add(peerUrls, { isLearner: true });
    const outdated = [await access.request({ endpoint: server.urls[0] ?? "", path: "/nodes", body: null })];
    await client.cluster.remove(id);
    const lagging: ClusterAccess = {
      ...access,
      request: async (request) => outdated.pop() ?? (await access.request(request)),
    };
    const interrupt = new AbortController();
    const options = {
      old: "a",
      name: "b",
      peerUrls,
      signal: interrupt.signal,
      onLearnerAdded: () => interrupt.abort(),
    };
    await assert.rejects(replaceMember(lagging, options), { code: "aborted" });
    const learner = (await client.cluster.members()).find(({ isLearner }) => isLearner);
    assert.ok(learner !== undefined && learner.id !== id);
    await client.cluster.remove(learner.id);
  },
);

test("replaceMember calls onLearnerAdded, and rescue works after it is aborted", limits, async (t) => {
  const [next] = await clusterSettings(["b"]);
  assert.ok(next);
  const interrupt = new AbortController();
  const announced: string[] = [];
  const replacing = replaceMember(cluster, {
    old: "a",
    name: "b",
    peerUrls: next.advertisePeerUrls,
    signal: interrupt.signal,
    onLearnerAdded({ name }) {
      announced.push(name);
      interrupt.abort();
    },
  });
  await assert.rejects(replacing, { code: "aborted" });
  assert.deepEqual(announced, ["b"]);

  const { revision } = await client.put("last", "write");
  await client.close();
  await server.stop();
  const newDataDir = join(scratch(t), "rescued");
  const { report } = await rescueCluster([{ dataDir: settings.dataDir }], { newDataDir, bumpRevision: 0 });
  assert.deepEqual([report?.self.name, report?.revision], ["a", revision]);
});

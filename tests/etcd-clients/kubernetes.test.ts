/**
 * The real Kubernetes API server on three members, with the benchmark's load and leader kills. `QUORATE_KUBERNETES_OBJECTS` sets the
 * number of objects (default 10,000). The same API server validates the manifests of the docs, and Kubernetes' scheduler places their pods.
 */

import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { type Client, connect } from "@quorate/client";
import { isInstalled, until } from "@quorate/testkit";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { ApiServer, findApiServer } from "../support/kubernetes/api-server.ts";
import { ConfigMapWatch } from "../support/kubernetes/config-map-watch.ts";
import { ConfigMaps, configMapsPath } from "../support/kubernetes/config-maps.ts";
import { FakeNodes, pending } from "../support/kubernetes/fake-nodes.ts";
import { findRecipes, isWorkload, type Recipe } from "../support/kubernetes/manifests.ts";
import { findLeader } from "../support/leader.ts";

const objects = Number(process.env["QUORATE_KUBERNETES_OBJECTS"] ?? 10_000);
/** At least four pages. */
const pageSize = Math.min(500, Math.ceil(objects / 4));
const writers = 8;
/** Acknowledged before a kill, while the member is down, and after its restart. */
const writesPerPhase = 100;
const args = ["--heartbeat-interval=100", "--election-timeout=1000", "--watch-progress-notify-interval=5s"];

async function killLeadersUnderWrites(
  cluster: ProcessTestbed,
  maps: ConfigMaps,
  kills: number,
): Promise<void> {
  const done = new AbortController();
  const write = async (): Promise<void> => {
    while (!done.signal.aborted) await maps.update();
  };
  const moreWrites = (): Promise<boolean> => {
    const goal = maps.acknowledged.size + writesPerPhase;
    return until(
      () => maps.acknowledged.size >= goal,
      () => "acknowledged writes",
    );
  };
  const kill = async (): Promise<void> => {
    await moreWrites();
    for (let left = kills; left > 0; left--) {
      const { leader } = await until(() => findLeader(cluster).catch(() => null));
      const member = cluster.machines.find(({ clientUrl }) => clientUrl === leader);
      assert.ok(member);
      await member.stop("kill");
      await moreWrites();
      await member.serve();
      await moreWrites();
    }
  };
  const tasks = [kill(), ...Array.from({ length: writers }, write)];
  await Promise.all(tasks.map((task) => task.finally(() => done.abort())));
}

/** Asserts that both kinds of list are right, and that the watch has every write since `from` once and in order. */
async function verifyReads(maps: ConfigMaps, watch: ConfigMapWatch, from: number): Promise<void> {
  maps.verify(await maps.list(pageSize));
  const list = await maps.list(0);
  maps.verify(list);
  // The list also has the writes whose response was lost.
  const listed = list.map(({ metadata }) => [Number(metadata.resourceVersion), metadata.name] as const);
  const expected = [...maps.acknowledged, ...listed].filter(([version]) => version > from);
  const last = expected.reduce((highest, [version]) => Math.max(highest, version), from);
  await until(
    () => watch.failure !== null || (watch.events.at(-1)?.version ?? 0) >= last,
    () => `the watch to reach version ${last}`,
  );
  assert.ifError(watch.failure);
  const misplaced = watch.events.filter(
    ({ version }, at) => version <= (watch.events[at - 1]?.version ?? from),
  );
  assert.deepEqual(misplaced, [], "events that are repeated or out of order");
  const seen = new Map(watch.events.map(({ version, name }) => [version, name]));
  assert.deepEqual(
    expected.filter(([version, name]) => seen.get(version) !== name),
    [],
    "writes that the watch missed",
  );
}

async function currentRevision(client: Client): Promise<number> {
  return (await client.range({ key: "any" })).revision;
}

async function verifyHashes(client: Client, { endpoints }: ProcessTestbed): Promise<void> {
  const revision = await currentRevision(client);
  const hashes = await Promise.all(
    endpoints.map(async (endpoint) => {
      // A linearizable read makes the member apply what is committed, including the last compaction.
      await client.get("any", { endpoint });
      const { hash, compactRevision } = await client.maintenance.hashKv(revision, {
        endpoint,
        timeoutMs: 60_000,
      });
      return { hash, compactRevision };
    }),
  );
  assert.deepEqual(
    hashes,
    endpoints.map(() => hashes[0]),
  );
}

async function drill(t: TestContext, program: string): Promise<void> {
  await using cluster = await startTestbed("quorate", { args });
  await using client = await connect({ endpoints: cluster.endpoints });
  await using server = await ApiServer.create(program, cluster.endpoints);
  const maps = new ConfigMaps(server, objects);
  const noCompaction = "--etcd-compaction-interval=0";
  await server.start(noCompaction);
  const first = await maps.createNamespace();

  await t.test("with its cache, three leader kills lose no write and no event", async () => {
    await using watch = new ConfigMapWatch(server, first);
    await maps.create();
    await killLeadersUnderWrites(cluster, maps, 3);
    await verifyReads(maps, watch, first);
  });

  await t.test("without its cache, two leader kills lose no write and no event", async () => {
    await server.start("--watch-cache=false", noCompaction);
    const from = await currentRevision(client);
    await using watch = new ConfigMapWatch(server, from);
    await killLeadersUnderWrites(cluster, maps, 2);
    await verifyReads(maps, watch, from);
  });

  await t.test("after its compaction, a list and a watch at an old version get 410", async () => {
    const listOld = () =>
      server.call("GET", `${configMapsPath}?resourceVersion=${first}&resourceVersionMatch=Exact`);
    assert.equal((await listOld()).status, 200);
    await server.start("--watch-cache=false", "--etcd-compaction-interval=1s");
    await until(async () => (await listOld()).status === 410);
    await using watch = new ConfigMapWatch(server, first);
    assert.match((await until(() => watch.failure)).message, /ended with 410/);
    maps.verify(await maps.list(0));
  });

  await t.test("the members' hashes agree", async () => {
    await server.stop();
    await verifyHashes(client, cluster);
  });
  t.diagnostic(`${maps.acknowledged.size} acknowledged writes to ${objects} objects`);
}

test("Kubernetes' API server: keeps its guarantees through leader kills", {
  skip: onlyInDrills("it installs and runs kube-apiserver"),
  timeout: 1_800_000,
}, async (t) => {
  const { program, missing } = findApiServer();
  if (program === null) t.skip(missing);
  else await drill(t, program);
});

const workers = ["node-1", "node-2", "node-3"];

async function verifyPlacement(
  server: ApiServer,
  nodes: FakeNodes,
  { file, manifests }: Recipe,
): Promise<void> {
  const namespace = file.toLowerCase().replaceAll(/[^a-z\d]+/g, "-");
  await server.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } });
  for (let at = 0; at < 5; at++) await nodes.addVolume(`${namespace}-${at}`);
  let workload = "";
  for (const manifest of manifests) {
    const path = await server.create(manifest, { namespace });
    if (isWorkload(manifest)) workload = `${path}/${manifest.metadata.name}`;
  }
  assert.deepEqual(await nodes.placement(namespace, 3), workers, "at the start");

  for (const version of ["2", "3"]) {
    await server.patch(workload, { spec: { template: { metadata: { annotations: { version } } } } });
    assert.deepEqual(await nodes.placement(namespace, 3, 0, version), workers, "after a rolling update");
  }

  await nodes.cordon("node-3", true);
  try {
    await nodes.evict(namespace, "node-3");
    assert.deepEqual(
      await nodes.placement(namespace, 2, 1, "3"),
      ["node-1", "node-2", pending],
      "in a drain",
    );
  } finally {
    await nodes.cordon("node-3", false);
  }
  assert.deepEqual(await nodes.placement(namespace, 3, 0, "3"), workers, "after a drain");

  await server.patch(workload, { spec: { replicas: 5 } });
  const byNode = Map.groupBy(await nodes.placement(namespace, 5, 0, "3"), (node) => node);
  assert.deepEqual(
    [...byNode.values()].map(({ length }) => length).toSorted((one, other) => one - other),
    [1, 2, 2],
    "with five replicas",
  );
}

test("Kubernetes recipes", {
  skip: onlyInDrills("it installs and runs kube-apiserver"),
  timeout: 900_000,
}, async (t) => {
  const { program, missing } = findApiServer();
  if (program === null) return t.skip(missing);
  await using cluster = await startTestbed("quorate", { args });
  await using server = await ApiServer.create(program, cluster.endpoints);
  await server.start();
  const recipes = findRecipes();

  await t.test("the API server rejects an unknown field and an invalid value", async () => {
    const service = { apiVersion: "v1", kind: "Service", metadata: { name: "app" } };
    const validate = (port: object) =>
      server.create({ ...service, spec: { ports: [port] } }, { isDryRun: true });
    await assert.rejects(validate({ port: 1, protocl: "TCP" }), /unknown field/);
    await assert.rejects(validate({ port: 70_000 }), /Invalid value/);
  });
  for (const { file, manifests } of recipes)
    await t.test(`${file}: the API server accepts every manifest`, async () => {
      for (const manifest of manifests) await server.create(manifest, { isDryRun: true });
    });

  const absent = ["kube-scheduler", "kube-controller-manager"].find(
    (name) => !isInstalled(join(dirname(program), name)),
  );
  const skip = absent !== undefined && `${absent} is not beside ${program}`;
  await t.test("on three nodes, no two of three pods stay on one node", { skip }, async (placing) => {
    await using nodes = new FakeNodes(server, program);
    await nodes.addNode("control-plane", [
      { key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" },
    ]);
    for (const name of workers) await nodes.addNode(name);
    for (const recipe of recipes.filter(({ manifests }) => manifests.some(isWorkload)))
      await placing.test(recipe.file, () => verifyPlacement(server, nodes, recipe));
  });
});

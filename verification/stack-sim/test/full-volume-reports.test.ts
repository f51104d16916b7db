/** What probes, metrics, the doctor, the autopilot and an application see of a full volume. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "@quorate/client";
import type { SimulatedApplication } from "../src/simulated/simulated-testbed.ts";
import { HttpSession } from "../src/workloads/observer/http-session.ts";
import { deadStandbyMs, SelfFormingCluster } from "./self-forming-cluster.ts";
import { simulate } from "./simulated-deployment.ts";

type Memory = SimulatedApplication["disk"]["memory"];

/** Leaves less than the smallest reserve free, until the returned function is called. */
function keepFull(memory: Memory, sleep: (ms: number) => Promise<unknown>): () => void {
  const filler = new AbortController();
  void (async () => {
    for (; !filler.signal.aborted; await sleep(20)) memory.quotaBytes = memory.usedBytes + 40_000;
  })();
  return () => {
    filler.abort();
    memory.quotaBytes = Number.POSITIVE_INFINITY;
  };
}

function observe(cluster: SelfFormingCluster, name: string) {
  const [{ machine, clientUrl } = assert.fail()] = cluster.machines(name);
  const session = new HttpSession(cluster.testbed.startApplication("observer"), clientUrl, {});
  const get = (path: string) => session.send({ path });
  const member = machine.member ?? assert.fail();
  const diskEvents: string[] = [];
  member.subscribe(({ event }) => {
    const isSlow = event.kind === "disk-write" && event.durationMs > 1000;
    if (isSlow || /^room-|^disk-(?!write)/.test(event.kind)) diskEvents.push(event.kind);
  });
  return {
    get,
    clientUrl,
    member,
    memory: machine.disk.memory,
    metric: async (metric: string) =>
      Number(new RegExp(`^${metric}(?:\\{.*\\})? (\\S+)$`, "m").exec((await get("/metrics")).text)?.[1]),
    diskEvents,
  };
}

const followerOf = (cluster: SelfFormingCluster): string =>
  cluster.running.find(({ isLeader }) => !isLeader)?.name ?? assert.fail();

test("a full member fails /health but not /readyz or /livez, and reports it until there is room", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abc");
    const { get, metric, diskEvents, member, memory } = observe(cluster, followerOf(cluster));
    const free = keepFull(memory, cluster.sleep);
    await cluster.until(() => member.diskSpace.levels.own === "full");
    await cluster.sleep(200);
    assert.equal((await get("/health")).text, '{"health":"false","reason":"ALARM NOSPACE"}');
    for (const path of ["/health?exclude=NOSPACE", "/readyz", "/livez"])
      assert.equal((await get(path)).status, 200, path);
    assert.deepEqual(
      [await metric("quorate_volume_full"), await metric("quorate_volume_writes_rejected")],
      [1, 1],
    );
    assert.ok((await metric("quorate_volume_free_bytes")) < (await metric("quorate_volume_reserved_bytes")));
    assert.equal(diskEvents.at(-1), "room-exhausted");
    free();
    await cluster.sleep(2000);
    assert.equal((await get("/health")).status, 200);
    assert.equal(await metric("quorate_volume_writes_rejected"), 0);
    assert.equal(diskEvents.at(-1), "room-restored");
  }));

test("a nearly full volume is reported once, and /health still passes", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abc");
    const { get, diskEvents, memory, clientUrl } = observe(cluster, followerOf(cluster));
    const machine = cluster.testbed.machines.find((one) => one.clientUrl === clientUrl) ?? assert.fail();
    memory.quotaBytes = memory.usedBytes + 40_000_000;
    const file = await memory.open(`${machine.directory}/filler`, "create");
    await file.preallocate(35_000_000);
    await cluster.sleep(5000);
    assert.deepEqual(diskEvents, ["room-low"]);
    assert.equal((await get("/health")).status, 200);
    assert.match((await get("/debug/report")).text, /"other files":35\d{6}\b/);
  }));

test("a member whose log waits for room reports no slow or stalled disk", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abc");
    const { metric, diskEvents, member, memory, clientUrl } = observe(cluster, followerOf(cluster));
    const free = keepFull(memory, cluster.sleep);
    await cluster.until(() => member.diskSpace.levels.own === "full");
    const others = cluster.testbed.machines.slice(0, 3).filter((one) => one.clientUrl !== clientUrl);
    const seams = cluster.testbed.startApplication("writer").clientSeams({});
    const client = createClient({ endpoints: others.map((one) => one.clientUrl), ...seams });
    const isWaiting = (): boolean => member.diskSpace.volumes.some(({ isAwaited }) => isAwaited);
    while (!isWaiting()) await client.put("large", new Uint8Array(1_000_000));
    await cluster.sleep(10_000);
    assert.ok(member.status().lastIndex > member.status().applied || isWaiting());
    assert.equal(await metric("quorate_disk_stalled"), 0);
    free();
    await cluster.sleep(3000);
    assert.deepEqual(
      diskEvents.filter((code) => !code.startsWith("room-")),
      [],
    );
  }));

test("the autopilot gives a full standby no vote, and keeps it as a member", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abcd");
    const { member, memory } = observe(cluster, "d");
    const free = keepFull(memory, cluster.sleep);
    await cluster.until(() => member.diskSpace.levels.own === "full");
    await cluster.sleep(2 * deadStandbyMs);
    await cluster.stop(followerOf(cluster), "gracefully");
    await cluster.sleep(2 * deadStandbyMs);
    assert.equal(cluster.roles, "abc+d");
    free();
    await cluster.until(() => cluster.voters.includes("d"));
  }));

test("the autopilot moves a full voter's vote to a standby, and keeps it as a member", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abcd");
    const name = followerOf(cluster);
    const free = keepFull(observe(cluster, name).memory, cluster.sleep);
    await cluster.until(() => cluster.standbys === name);
    await cluster.sleep(2 * deadStandbyMs);
    assert.equal(cluster.standbys, name);
    assert.ok(cluster.logged(/out of disk space/));
    free();
  }));

test("the status of every replica is degraded and names a full one, until it has room", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    await deployment.settle();
    const { pods, round } = deployment;
    const full = pods.find(({ member }) => member?.isLeader === false) ?? assert.fail();
    deployment.beginOutage();
    const free = keepFull((full.application as SimulatedApplication).disk.memory, (ms) => round.sleep(ms));
    await round.sleep(8000);
    for (const { status } of pods) {
      assert.equal(status?.state, "degraded");
      assert.ok(status.message.includes(`have a full volume: ${full.member?.name};`), status.message);
    }
    free();
    await round.sleep(5000);
    for (const { status } of pods) assert.equal(status?.state, "healthy");
  }));

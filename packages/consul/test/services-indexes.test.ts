/**
 * Indexes of blocking queries across members: equal after convergence, rising with every change and with no other.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Seen } from "@quorate/testkit/fixtures/consul/api-kit";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import { ServiceCluster } from "./services-kit.ts";

const register = "PUT /v1/agent/service/register";
const paths = [
  ...["web", "db", "consul", "unknown"].flatMap((name) =>
    ["health/service", "health/checks", "catalog/service"].map((route) => `${route}/${name}`),
  ),
  ...["n1", "n2", "h1", "unknown"].flatMap((name) =>
    ["health/node", "catalog/node", "catalog/node-services"].map((route) => `${route}/${name}`),
  ),
  ...["any", "passing", "critical", "any?node-meta=os:linux"].map((state) => `health/state/${state}`),
  "health/checks/web?node-meta=os:linux",
  "catalog/services",
  "catalog/services?node-meta=os:linux",
  "catalog/nodes",
];

type Responses = ReadonlyMap<string, Seen>;

async function readAll(cluster: ServiceCluster, id: number): Promise<Responses> {
  const { kit } = cluster.member(id);
  // Shared responses are kept by index, so a missed change would hide behind them: `near` makes each read a new one.
  const near = `near=${reads++}`;
  const read = (path: string) => kit.begin(`GET /v1/${path}${path.includes("?") ? "&" : "?"}${near}`);
  return new Map(await Promise.all(paths.map(async (path) => [path, await read(path)] as const)));
}
let reads = 0;

async function started(count: number): Promise<ServiceCluster> {
  const cluster = new ServiceCluster(count);
  await cluster.registry.clock.advance(1000);
  return cluster;
}

function restart(cluster: ServiceCluster, id: number): void {
  cluster.kill(id);
  cluster.restart(id);
}

/** Asserts that all members give the same small indexes and the same bodies, and returns them. */
async function converged(cluster: ServiceCluster, label = ""): Promise<Responses> {
  const first = await readAll(cluster, 1);
  for (let id = 2; id <= cluster.members.length; id++) {
    for (const [path, { index, text }] of await readAll(cluster, id)) {
      assert.equal(text, first.get(path)?.text, `${label} ${path} at ${id}`);
      assert.equal(index, first.get(path)?.index, `${label} ${path} at ${id}`);
      assert.ok(index >= 1 && index < 100_000, `${path}: ${index}`);
      assert.doesNotMatch(text, /Index":\d{6}/);
    }
  }
  return first;
}

/** Asserts that no index has fallen, and that each has risen whose body differs. */
function assertFollows(before: Responses, after: Responses, label: string): void {
  for (const [path, { index, text }] of before) {
    const next = after.get(path) as Seen;
    assert.ok(
      next.index >= index + Number(next.text !== text),
      `${label} ${path}: ${index}, then ${next.index}`,
    );
  }
}

/** A random request that changes the catalog, or is rejected. */
function randomChange(random: RandomStream): readonly [string, object?] {
  const pick = <Item>(...items: readonly Item[]): Item => items[random.below(items.length)] as Item;
  const [ID, Name] = [pick("a", "b", "c"), pick("web", "Web", "db")];
  const definition = { ID, Port: pick(1, 2), Tags: pick([], ["v2"]) };
  const host = { Node: "h1", Address: pick("10.9.0.1", "10.9.0.2"), NodeMeta: { os: pick("linux", "bsd") } };
  const Status = pick("passing", "critical");
  return pick<readonly [string, object?]>(
    [register, { ...definition, Name }],
    [register, { ...definition, Name, Check: { TTL: "1h" } }],
    [register, { ...definition, Name, Address: "10.9.0.9", Check: { TTL: "1h" } }],
    [`PUT /v1/agent/service/deregister/${ID}`],
    [`PUT /v1/agent/check/${pick("pass", "fail")}/service:${ID}`],
    [`PUT /v1/agent/service/maintenance/${ID}?enable=${pick(true, false)}`],
    [`PUT /v1/agent/maintenance?enable=${pick(true, false)}`],
    ["PUT /v1/catalog/register", { ...host, Service: { ...definition, Service: Name } }],
    ["PUT /v1/catalog/register", { ...host, Check: { CheckID: "disk", Name: "disk", Status } }],
    ["PUT /v1/catalog/deregister", { Node: "h1", ServiceID: pick(ID, "") }],
  );
}

const seedCount = Number(process.env["QUORATE_SEEDS"] ?? 3);

describe("indexes", () => {
  it("are equal as soon as a change has arrived, without a second wake-up", async () => {
    const cluster = await started(3);
    const { clock } = cluster.registry;
    const changes: readonly (readonly [string, object?])[] = [
      [register, { Name: "web", ID: "a", Address: "10.9.0.9", Check: { TTL: "1h" } }],
      ["PUT /v1/agent/check/pass/service:a"],
      ["PUT /v1/catalog/register", { Node: "h1", Address: "10.9.0.1", Service: { Service: "db" } }],
      ["PUT /v1/agent/service/deregister/a"],
    ];
    for (const [at, [line, body]] of changes.entries()) {
      await cluster.member((at % 3) + 1).value(line, body);
      await clock.advance(100);
      const early = await converged(cluster, line);
      await clock.advance(1000);
      for (const [path, { index }] of await converged(cluster)) assert.equal(index, early.get(path)?.index);
    }
  });

  it("rise only if the response differs", async () => {
    const cluster = await started(1);
    const random = randomStream(1, "changes");
    let before = await readAll(cluster, 1);
    // Their filters are not known to the index; `catalog/deregister` of a node is several changes.
    const isExact = (path: string): boolean => !path.includes("?");
    for (let step = 0; step < 40 * seedCount; step++) {
      const change = randomChange(random);
      await cluster.member(1).send(...change);
      const after = await readAll(cluster, 1);
      const label = JSON.stringify(change);
      assertFollows(before, after, label);
      // The list of services also stands for their instances.
      const isSame = (path: string): boolean =>
        after.get(path)?.text === before.get(path)?.text &&
        (path !== "catalog/services" || ["catalog/service/web", "catalog/service/db"].every(isSame));
      for (const [path, { index }] of before)
        if (isExact(path) && isSame(path))
          assert.equal(after.get(path)?.index, index, `${path} after ${label}`);
      before = after;
    }
  });

  it("converge above every index issued for different content, after partitions and restarts", async () => {
    for (let seed = 1; seed <= seedCount; seed++) {
      const cluster = await started(3);
      const { registry } = cluster;
      const random = randomStream(seed, "faults");
      const history: Responses[] = [];
      const last = new Map<number, Responses>();
      for (let step = 0; step < 20; step++) {
        const id = random.below(3) + 1;
        const fault = random.below(12);
        if (fault === 0) registry.isolate(id);
        if (fault === 1) registry.heal();
        if (fault === 2) restart(cluster, id);
        if (fault === 3 && step % 2 === 0) for (const each of [1, 2, 3]) restart(cluster, each);
        await Promise.all([
          cluster.member(id).send(...randomChange(random)),
          cluster.member((id % 3) + 1).send(...randomChange(random)),
        ]);
        await registry.clock.advance([0, 60, 500, 6000][random.below(4)] as number);
        const responses = await readAll(cluster, id);
        assertFollows(last.get(id) ?? responses, responses, `seed ${seed} step ${step}`);
        last.set(id, responses);
        history.push(responses);
      }
      registry.heal();
      await registry.clock.advance(10_000);
      const final = await converged(cluster, `seed ${seed}`);
      for (const responses of history) assertFollows(responses, final, `seed ${seed}`);
    }
  });

  it("are updated when a member dies and returns, for host-bound and floating services", async () => {
    const cluster = await started(3);
    const { clock } = cluster.registry;
    await cluster.member(2).value(register, { Name: "web" }, { peer: "127.0.0.1:1" });
    await cluster.member(2).value(register, { Name: "db", ID: "a", Address: "10.9.0.9" });
    await clock.advance(1000);
    let before = await converged(cluster);
    cluster.kill(2);
    for (let step = 0; step < 20; step++) {
      if (step === 14) cluster.restart(2);
      await clock.advance(500);
      const after = await readAll(cluster, 1);
      assertFollows(before, after, `step ${step}`);
      if (step === 13) assert.match(after.get("health/service/web")?.text ?? "", /"critical"/);
      before = after;
    }
    await converged(cluster);
  });

  it("are updated when a member is removed", async () => {
    const cluster = await started(3);
    await cluster
      .member(2)
      .value(register, { Name: "db", ID: "a", Address: "10.9.0.9", Check: { TTL: "1h" } });
    await cluster.registry.clock.advance(1000);
    const before = await converged(cluster);
    cluster.kill(2);
    cluster.remove(2);
    assertFollows(before, await readAll(cluster, 1), "");
  });

  it("do not affect a query by hash, which another service's change does not wake", async () => {
    const cluster = await started(1);
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    await member.value(register, { Name: "web", ID: "a" });
    const hash = (await member.send("GET /v1/agent/service/a")).headers["X-Consul-ContentHash"];
    const waiting = member.kit.begin(`GET /v1/agent/service/a?hash=${hash}`);
    for (const change of [{ Name: "db" }, { Name: "web", ID: "a", Port: 81 }]) {
      await clock.advance(1000);
      await member.value(register, change);
    }
    assert.match((await clock.run(waiting, 1000)).text, /"Port":81/);
  });

  it("reach a member with an empty disk, including those of removed services", async () => {
    const cluster = await started(3);
    await cluster.member(1).value(register, { Name: "web", ID: "a" });
    await cluster.member(1).value("PUT /v1/agent/service/deregister/a");
    await cluster.registry.clock.advance(1000);
    const before = await converged(cluster);
    cluster.kill(3);
    cluster.restart(3, true);
    await cluster.registry.clock.advance(2000);
    assertFollows(before, await converged(cluster), "");
  });

  it("wake a client that moves to a member with the same index and other content", async () => {
    const cluster = await started(2);
    const { registry } = cluster;
    registry.isolate(1);
    for (const id of [1, 2]) await cluster.member(id).value(register, { Name: "web", ID: `w${id}` });
    const { index } = await cluster.member(1).send("GET /v1/health/service/web");
    const waiting = cluster.member(2).kit.begin(`GET /v1/health/service/web?index=${index}&wait=5m`);
    await registry.clock.advance(500);
    registry.heal();
    assert.match((await registry.clock.run(waiting, 10_000)).text, /"w2"/);
  });

  it("block a client that is ahead of a lagging member, unless its index is from another cluster", async () => {
    const cluster = await started(2);
    const { clock } = cluster.registry;
    cluster.registry.isolate(1);
    await cluster.member(1).value(register, { Name: "web", ID: "a", Address: "10.9.0.9" });
    const { index } = await cluster.member(1).send("GET /v1/health/service/web");
    const beganAtMs = clock.now();
    const old = await cluster.member(2).send("GET /v1/health/service/web?index=1798267425000123&wait=5m");
    assert.ok(old.index < index && clock.now() === beganAtMs);
    const waiting = cluster.member(2).kit.begin(`GET /v1/health/service/web?index=${index}&wait=20s`);
    await clock.advance(500);
    cluster.registry.heal();
    assert.equal((await clock.run(waiting, 30_000)).index, index);
    assert.ok(clock.now() - beganAtMs >= 20_000);
  });

  it("cost no messages while nothing changes", async () => {
    const cluster = await started(3);
    await cluster.member(1).value(register, { Name: "web" });
    await cluster.registry.clock.advance(2000);
    cluster.registry.asked.clear();
    await cluster.registry.clock.advance(20_000);
    assert.equal(cluster.registry.asked.get("indexes"), undefined);
  });
});

describe("names", () => {
  it("of services, nodes and states are case-insensitive, and listed as registered", async () => {
    const cluster = await started(1);
    const member = cluster.member(1);
    await member.value(register, { Name: "Order", ID: "o1", Tags: ["Blue"], Check: { TTL: "1h" } });
    await member.value(register, { Name: "order", ID: "o2" });
    await member.value("PUT /v1/catalog/register", { Node: "Host1", Address: "10.9.0.1" });
    assert.equal(await member.ids("GET /v1/health/service/ORDER"), "o1 o2");
    assert.equal(await member.ids("GET /v1/health/service/order?tag=BLUE"), "o1");
    assert.equal(await member.ids("GET /v1/health/service/Consul"), "consul");
    for (const path of ["catalog/service/Order", "health/checks/Order", "health/state/critical"].concat([
      "health/node/n1",
      "catalog/node/n1",
      "catalog/node-services/Host1",
    ])) {
      const { text, index } = await member.send(`GET /v1/${path}`);
      const other = await member.send(`GET /v1/${path.replace(/\w+$/, (name) => name.toUpperCase())}`);
      assert.deepEqual([other.text, other.index], [text, index], path);
      assert.ok(text.length > 10, path);
    }
    const services = await member.value("GET /v1/catalog/services");
    assert.deepEqual(services, { Order: ["Blue"], consul: [], order: [] });
  });

  it("in a different letter case wake a blocking query, and a drain waits for its client", async () => {
    const cluster = await started(1);
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    const { index } = await member.send("GET /v1/health/service/order");
    const waiting = member.kit.begin(`GET /v1/health/service/order?index=${index}&wait=5m`);
    await clock.advance(1000);
    await member.value(register, { Name: "Order", ID: "o1" });
    assert.match((await clock.run(waiting, 1000)).text, /"o1"/);
    const report = await clock.run(member.node.drain("default", "o1", 500));
    assert.deepEqual(report.unconfirmed, ["1 of Consul's clients"]);
  });
});

/** A server's limits count calls in flight, and are whole again after those fail, time out or are cancelled. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  kvService,
  leaseService,
  Registration,
  RegistryCheck,
  registryService,
  WatchCreateRequest,
  watchService,
} from "@quorate/etcd-api";
import { MeteredConnection } from "@quorate/testkit/fixtures/server/metered-connection";
import { ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";

const { range, put, deleteRange } = kvService.methods;
const { leaseGrant, leaseKeepAlive } = leaseService.methods;
const { register, setNamespace } = registryService.methods;
const docs = { key: bytesOf("doc/"), rangeEnd: bytesOf("doc0") };
const endings = ["fail", "time out", "are cancelled"] as const;

type Call = { readonly status: string | null };

const start = (memoryBudgetBytes: number, requestBytesMax: number) =>
  ServerKit.started({ names: ["a", "b", "c"], settings: { memoryBudgetBytes, requestBytesMax } });

/** Begins calls at a follower whose messages are lost, and lets them end without effect. */
async function abandon(
  kit: ServerKit,
  server: TestServer,
  ending: (typeof endings)[number],
  begin: (connection: MeteredConnection, at: number) => readonly Call[],
): Promise<void> {
  kit.cutOff(server);
  const connections = Array.from({ length: 40 }, (_, at) => new MeteredConnection(server, `lost:${at}`));
  if (ending === "time out") for (const connection of connections) connection.timeout = "200m";
  if (ending === "fail") for (const connection of connections) connection.headers = ["hasleader", "true"];
  const calls = connections.flatMap(begin);
  await kit.time.advance(50);
  assert.ok(calls.some(({ status }) => status === null));
  if (ending === "are cancelled") for (const connection of connections) connection.close();
  await kit.until(() => calls.every(({ status }) => status !== null), 60_000);
  await kit.time.advance(15_000);
  kit.heal();
  await kit.time.advance(5000);
}

/** Makes each call on a connection of its own, and counts those that succeed. */
async function burst(
  kit: ServerKit,
  server: TestServer,
  count: number,
  begin: (connection: MeteredConnection, at: number) => Call,
): Promise<number> {
  const calls: Call[] = [];
  for (let at = 0; at < count; at++) calls.push(begin(new MeteredConnection(server, `burst:${at}`), at));
  await kit.until(() => calls.every(({ status }) => status !== null));
  return calls.filter(({ status }) => status === "0 ").length;
}

for (const ending of endings) {
  test(`requests, responses, watches and the slots of long reads are free after calls that ${ending}`, async () => {
    const kit = await start(4 * 1024 * 1024, 32 * 1024);
    const server = kit.followers[0] as TestServer;
    const value = new Uint8Array(20_000);
    for (let at = 0; at < 10; at++) await server.call(put, { key: bytesOf(`doc/${at}`), value });
    const watched = WatchCreateRequest.create({ ...docs, startRevision: 1 });
    await abandon(kit, server, ending, (connection) => [
      connection.begin(watchService.methods.watch, {
        requestUnion: { case: "createRequest", value: watched },
      }),
      connection.begin(leaseKeepAlive, { id: 1n }),
      connection.begin(put, { key: bytesOf("k"), value }),
      connection.begin(deleteRange, { ...docs, prevKv: true }),
      connection.begin(range, docs),
    ]);
    const { requestBytes, responseBytes, watchBytes, waiting } = server.environment.budget.statistics();
    assert.deepEqual([requestBytes, responseBytes, watchBytes, server.openWatches], [0, 0, 0, 0]);
    assert.deepEqual(waiting, { essential: 0, normal: 0, bulk: 0 });
    const { longReads } = server.storeMember as unknown as { readonly longReads: object };
    const { pools, clients } = longReads as Record<"pools" | "clients", Map<unknown, { running: number }>>;
    assert.deepEqual(
      [...pools.values(), ...clients.values()].filter(({ running }) => running > 0),
      [],
    );
    assert.equal(await burst(kit, server, 40, (connection) => connection.begin(range, docs)), 40);
  });

  test(`the limit on leases counts the grants of all connections, but none that ${ending}`, async () => {
    const kit = await start(512 * 1024, 1024);
    const server = kit.followers[0] as TestServer;
    const grant = (connection: MeteredConnection) => connection.begin(leaseGrant, { ttl: 600 });
    await abandon(kit, server, ending, (connection) => [grant(connection)]);
    const { leasesMax } = server.environment.budget.pool;
    while (server.storeMember.store.leases.size < leasesMax - 10)
      await kit.time.run(server.storeMember.grantLease(0n, 600));
    assert.equal(await burst(kit, server, 30, grant), 10);
    assert.equal(server.storeMember.store.leases.size, leasesMax);
  });

  test(`the registry's memory counts registrations in flight, but none that ${ending}`, async () => {
    const kit = await start(4 * 1024 * 1024, 32 * 1024);
    const server = kit.followers[0] as TestServer;
    const { registry } = server.environment.budget;
    await server.call(setNamespace, { name: "core", mode: "cp" });
    const checks = [RegistryCheck.create({ kind: "ttl", ttlMs: 600_000 })];
    const add = (connection: MeteredConnection, at: number) => {
      const fields = { namespace: "core", service: "web", id: `i${10 + at}`, address: "10.0.0.1", checks };
      return connection.begin(register, { registration: Registration.create(fields) });
    };
    await abandon(kit, server, ending, (connection, at) => [add(connection, at)]);
    assert.equal(registry.usedBytes, 0);
    assert.equal(await burst(kit, server, 1, add), 1);
    // Other instances leave room for ten more.
    registry.charge(registry.bytesMax - 11.5 * registry.usedBytes);
    assert.equal(await burst(kit, server, 30, (connection, at) => add(connection, at + 1)), 10);
  });
}

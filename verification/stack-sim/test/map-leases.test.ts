/** The leases that a map's entries with a long TTL share. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client } from "@quorate/client";
import { dropped, withClients } from "./scripted-clients.ts";

const prefix = "/quorate/map/sessions/";
const open = (client: Client, ttlSeconds = 600) => client.map<number>("sessions", { ttlSeconds });
const leaseOf = async (client: Client, key: string): Promise<bigint> =>
  (await client.get(prefix + key))?.lease ?? assert.fail(`${key} is missing`);

test("map leases: 128 writes with a long TTL share one grant, and writes with a short TTL do not", () =>
  withClients(async ({ start }) => {
    const replica = start("a");
    const map = await open(replica.client);
    const grants = (): number => replica.rounds.flat().filter((method) => method === "LeaseGrant").length;
    await Promise.all(Array.from({ length: 129 }, (_, at) => map.set(`k${at}`, at)));
    assert.equal(grants(), 2);
    await Promise.all(["a", "b"].map((key) => map.set(key, 1, { ttlSeconds: 99 })));
    assert.equal(grants(), 4);
  }));

test("map leases: an entry lives for its TTL, and at most 1 % longer", () =>
  withClients(async ({ start, now, sleep, sleepUntil }) => {
    const { client } = start("a");
    const map = await open(client, 100);
    const [startsMs, livesMs] = [new Map<string, number>(), new Array<number>()];
    map.onChange(({ key, value }) => value === undefined && livesMs.push(now() - (startsMs.get(key) ?? 0)));
    for (let at = 0; at < 12; at++, await sleep(200)) {
      startsMs.set(`k${at}`, now());
      await map.set(`k${at}`, at);
    }
    assert.ok((await client.leaseIds()).length <= 4);
    await sleepUntil(now() + 102_000);
    assert.equal(livesMs.length, 12);
    // The grant and the expiry take some time too.
    for (const lifeMs of livesMs) assert.ok(lifeMs >= 100_000 && lifeMs < 101_200, `${lifeMs} ms`);
  }));

test("map leases: a lease is longer than each TTL by at most 1 %", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const map = await open(client);
    for (const ttlSeconds of [100, 199, 200, 399, 401, 3_599, 3_600, 86_400, 315_360_000]) {
      await map.set("k", 1, { ttlSeconds });
      const { grantedTTL } = await client.leaseInfo(await leaseOf(client, "k"));
      assert.ok(grantedTTL > ttlSeconds && grantedTTL <= ttlSeconds * 1.01, `${ttlSeconds}: ${grantedTTL}`);
    }
  }));

test("map leases: a write takes a new lease if only the wall clock has advanced, as after a suspend", () =>
  withClients(async ({ start }) => {
    const replica = start("a");
    const map = await open(replica.client);
    await map.set("a", 1);
    replica.skewMs = 60_000;
    await map.set("b", 1);
    assert.notEqual(await leaseOf(replica.client, "a"), await leaseOf(replica.client, "b"));
  }));

test("map leases: a shared lease is revoked only after its last entry has left it", () =>
  withClients(async ({ start, sleep }) => {
    const [{ client }, other] = [start("a"), start("b").client];
    const map = await open(client);
    for (const key of ["a", "a", "b", "c"]) await map.set(key, 1);
    const lease = await leaseOf(client, "c");
    await map.delete("a");
    await other.put(`${prefix}b`, "2");
    await sleep(10_000);
    assert.equal(await leaseOf(client, "c"), lease);
    await other.delete(`${prefix}c`);
    await sleep(10_000);
    assert.deepEqual([await client.leaseIds(), [...map]], [[], [["b", 2]]]);
  }));

test("map leases: a write with an unknown outcome keeps a shared lease, even if it arrives late", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const map = await open(replica.client);
    await map.set("a", 1);
    let arrive = (): Promise<unknown> => assert.fail();
    replica.onNext("Put", (send) => {
      arrive = send;
      return Promise.reject(dropped());
    });
    await assert.rejects(map.set("b", 1), { outcome: "unknown" });
    await map.delete("a");
    await sleep(3_000);
    await arrive();
    await map.sync();
    assert.deepEqual([...map.keys()], ["b"]);
  }));

test("map leases: a shared lease is not revoked while it has a key that the map does not expect", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const map = await open(client);
    await Promise.all([map.set("a", 1), map.set("b", 1)]);
    const lease = await leaseOf(client, "a");
    await map.delete("a");
    // A restore does the same.
    await client.put(`${prefix}a`, "1", { lease });
    await map.delete("b");
    await sleep(10_000);
    assert.equal(await leaseOf(client, "a"), lease);
  }));

test("map leases: writes succeed after somebody has revoked the shared lease", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const map = await open(client);
    await map.set("a", 1);
    await client.revokeLease(await leaseOf(client, "a"));
    await Promise.all([map.set("b", 1), map.update("c", () => 1)]);
    assert.deepEqual([...map.keys()].sort(), ["b", "c"]);
  }));

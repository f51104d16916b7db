/**
 * The index table and its exchange. Its use by blocking queries is tested in the package `consul`.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { RegistryCluster, reporting } from "@quorate/testkit/fixtures/registry-cluster";
import { IndexTable, indexesOf, type RecordIndexes } from "../src/index.ts";

describe("the index table", () => {
  test("lowers no index when it is full", () => {
    const table = new IndexTable(() => undefined, 3);
    for (const [at, topic] of ["a", "b", "c", "d"].entries()) table.raise(topic, 10 * (at + 1));
    assert.deepEqual([table.size, table.get("a"), table.get("d")], [0, 40, 40]);
  });

  test("reserves indexes before use, in infrequent batches", () => {
    const reserved: number[] = [];
    const table = new IndexTable((index) => reserved.push(index));
    for (let count = 0; count < 5000; count++) {
      table.raise("a", 0);
      assert.ok(table.get("a") < (reserved.at(-1) ?? 0));
    }
    assert.ok(reserved.length <= 11);
  });
});

describe("the indexes of a record", () => {
  test("move separately for its definition and its health, and reach the other members", async () => {
    const cluster = new RegistryCluster(2);
    const node = cluster.node(1);
    const after = async (change: unknown): Promise<RecordIndexes | null> => {
      await cluster.clock.run(Promise.resolve(change));
      await cluster.clock.advance(500);
      const instance = cluster.node(2).instance("default", "a");
      return instance === null ? null : indexesOf(instance);
    };
    const registration = reporting("a");
    assert.deepEqual(await after(node.register(registration)), { create: 2, definition: 2, health: 2 });
    assert.deepEqual(await after(node.register(registration)), { create: 2, definition: 2, health: 2 });
    assert.deepEqual(await after(node.setMaintenance("default", "a", "work")), {
      create: 2,
      definition: 2,
      health: 3,
    });
    assert.deepEqual(await after(node.register({ ...registration, port: 81 })), {
      create: 2,
      definition: 4,
      health: 3,
    });
  });
});

test("an upgraded member fetches the indexes that it dropped from records", async () => {
  const cluster = new RegistryCluster(2);
  cluster.node(1).register(reporting("a"));
  await cluster.clock.advance(500);
  cluster.member(2).kill();
  cluster.member(2).dropIndexes();
  cluster.member(2).restart();
  assert.equal(cluster.node(2).instance("default", "a")?.indexes, undefined);
  await cluster.clock.advance(500);
  assert.deepEqual(cluster.node(2).instance("default", "a"), cluster.node(1).instance("default", "a"));
});

describe("the exchange of indexes", () => {
  test("passes a large table on through a member that reaches both others", async () => {
    const cluster = new RegistryCluster(3);
    cluster.cutOneWay(1, 3);
    for (let at = 0; at < 2500; at++) cluster.node(1).indexes.raise(`topic ${at}`, at + 2);
    await cluster.clock.advance(2000);
    assert.deepEqual(cluster.node(3).indexes.entries(), cluster.node(1).indexes.entries());
  });

  test("rarely retries a member that rejects it, and catches that member up when it accepts", async () => {
    const cluster = new RegistryCluster(2);
    const request = cluster.request.bind(cluster);
    let rejected = 0;
    cluster.request = (from, to, bytes, timeoutMs) => {
      if (!Buffer.from(bytes).includes('"kind":"indexes"')) return request(from, to, bytes, timeoutMs);
      rejected++;
      return Promise.reject(new Error("the member is starting"));
    };
    cluster.node(1).indexes.open();
    for (let second = 0; second < 30; second++) {
      cluster.node(1).indexes.raise("a", 0);
      await cluster.clock.advance(1000);
    }
    assert.ok(rejected < 12, String(rejected));
    assert.deepEqual(cluster.member(1).events, []);
    cluster.request = request;
    cluster.node(2).indexes.open();
    await cluster.clock.advance(1000);
    assert.equal(cluster.node(2).indexes.get("a"), 31);
  });
});

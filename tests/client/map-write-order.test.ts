/** A map's writes beside an update whose function is running. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Connection, connect, op } from "@quorate/client";
import { dialGrpc } from "@quorate/etcd-client/grpc-dial";
import { until } from "@quorate/testkit";
import { startCluster } from "../support/command-cluster-fixture.ts";

test("an update's function can set and delete its key, while others' writes keep their order", async (context) => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  const map = await client.map<number>("counts");
  const warn = context.mock.method(process, "emitWarning");
  const increment = () =>
    map.update("key", async (count) => {
      await map.sync();
      if (count === undefined) await map.set("key", 10);
      return (count ?? 0) + 1;
    });
  assert.deepEqual(await Promise.all([increment(), increment(), map.set("key", 0), increment()]), [
    11,
    12,
    undefined,
    1,
  ]);
  await map.update("key", () => map.delete("key").then(() => map.deletion));
  assert.deepEqual([map.has("key"), warn.mock.callCount()], [false, 0]);
});

test("sets pass a stalled update, which then gets their value", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls, requestTimeoutMs: 60_000 });
  const map = await client.map<number>("counts");
  const resume = Promise.withResolvers<void>();
  const updates = [1, 2].map(() => map.update("key", (count = 0) => resume.promise.then(() => count + 1)));
  await Promise.all([map.set("key", 10), map.set("key", 20)]);
  resume.resolve();
  assert.deepEqual(await Promise.all(updates), [21, 22]);
});

test("concurrent syncs of a large map share their scans, and see every earlier write", async () => {
  const { server } = (await startCluster(["a"])).members[0];
  await using client = await connect({ endpoints: server.urls });
  for (let batch = 0; batch < 11; batch++)
    await client
      .txn()
      .do(...Array.from({ length: 100 }, (_, at) => op.put(`/quorate/map/large/${batch}-${at}`, "1")))
      .commit();
  const map = await client.map<number>("large");
  const transactions = async (): Promise<number> => {
    const metrics = await (await fetch(`${server.urls[0]}/metrics`)).text();
    return Number(/^grpc_server_started_total\{.*"Txn".* (\d+)$/m.exec(metrics)?.[1]);
  };
  const before = await transactions();
  const early = map.sync();
  await client.put("/quorate/map/large/new", "2");
  const seen = await Promise.all(Array.from({ length: 100 }, () => map.sync().then(() => map.get("new"))));
  await early;
  assert.deepEqual(new Set(seen), new Set([2]));
  assert.ok((await transactions()) - before < 20);
});

test("a map ignores late events that a sync has overtaken", async () => {
  const cluster = await startCluster(["a"]);
  let held: (() => void)[] | null = null;
  /** A connection whose streams can be delayed. */
  const dial = (url: string): Connection => {
    const connection = dialGrpc(url, {});
    const open = connection.open.bind(connection);
    connection.open = (method, metadata, listener) =>
      open(method, metadata, {
        ...listener,
        onMessage: (message) =>
          held === null ? listener.onMessage(message) : void held.push(() => listener.onMessage(message)),
      });
    return connection;
  };
  await using client = await connect({ endpoints: cluster.members[0].server.urls, dial });
  const map = await client.map<number>("flags");
  await map.set("first", 1);
  const late: (() => void)[] = (held = []);
  await client.put("/quorate/map/flags/brief", "1");
  await until(() => late.length > 0);
  await client.delete("/quorate/map/flags/brief");
  await map.sync();
  const seen: boolean[] = [];
  map.onChange(() => seen.push(map.has("brief")));
  held = null;
  for (const deliver of late) deliver();
  await map.set("last", 1);
  assert.deepEqual(seen, [false]);
});

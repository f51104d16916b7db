/** What a running client keeps in memory, after its store has been restored. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, op, type SharedMap } from "@quorate/client";
import { limitSmallCopies } from "@quorate/client/embedded";
import { restoreSnapshot, saveSnapshot } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import { allFolders, copyFolders, writeFolders } from "../src/operators/damage/rollback.ts";
import { addressOf } from "../src/operators/recovery/new-cluster.ts";
import { readBytes, writeBytes } from "../src/operators/recovery/snapshot-contents.ts";
import { type Scene, type ScriptedClient, withClients } from "./scripted-clients.ts";

const prefix = "/quorate/map/flags/";

/** Takes a backup, and resolves to the function that restores it. */
type BackUp = (scene: Scene) => Promise<() => Promise<void>>;

/** The revision rises, and responses report the restore. */
const bySnapshot: BackUp = async ({ start, sleep, servers: [server = assert.fail()] }) => {
  const { client, process } = start("operator");
  await process.host.disk.createDirectory(process.directory);
  const [saved, file] = [`${process.directory}/backup.db`, `${server.directory}/backup.db`];
  await saveSnapshot(client, saved, { host: operationHostOn(process.host) });
  const bytes = await readBytes(process.host.disk, saved);
  return async () => {
    const { name, flags } = server;
    const [dataDir, members] = [`${server.directory}/restored`, [{ name, addresses: [addressOf(server)] }]];
    await server.stop("gracefully");
    await server.runTool(async (host) => {
      await writeBytes(host.disk, file, bytes);
      await restoreSnapshot(file, {
        host: operationHostOn(host),
        dataDir,
        name,
        members,
        token: "etcd-cluster",
      });
    });
    flags.set("data-dir", dataDir);
    server.start();
    await sleep(3000);
  };
};

/** As with etcd's restore, revisions are issued again, and nothing reports that. */
const byCopy: BackUp = async ({ sleep, servers: [server = assert.fail()] }) => {
  await server.stop("gracefully");
  const backup = await copyFolders(server, allFolders);
  server.start();
  await sleep(3000);
  return async () => {
    await server.stop("gracefully");
    await server.runTool((host) => writeFolders(host, server, backup));
    server.start();
    await sleep(3000);
  };
};

type Restored = Scene & { reader: ScriptedClient; writer: Client; map: SharedMap<string> };

/** Runs a script after a restore has undone a change of the map. Its reader has not reconnected yet. */
function afterRestore(backUp: BackUp, isLarge: boolean, script: (restored: Restored) => Promise<void>) {
  return withClients(async (scene) => {
    const [reader, { client: writer }] = [scene.start("reader"), scene.start("writer")];
    if (isLarge) limitSmallCopies(reader.client, 2);
    const map = await reader.client.map<string>("flags");
    for (const key of ["changed", "kept"]) await map.set(key, "restored");
    const restore = await backUp(scene);
    await map.set("changed", "lost");
    const reconnect = reader.refuse();
    await restore();
    for (let writes = 0; writes < 3; writes++) await writer.put("other", "");
    reconnect();
    await script({ ...scene, reader, writer, map });
  });
}

for (const [kind, backUp] of Object.entries({ snapshot: bySnapshot, copy: byCopy }))
  for (const isLarge of [false, true]) {
    const subject = `${isLarge ? "large" : "small"} map, restored from a ${kind}`;

    test(`${subject}: sync resolves with the restored value, before the watch has resumed`, () =>
      afterRestore(backUp, isLarge, async ({ reader, map }) => {
        reader.holdWatches();
        await map.sync();
        assert.equal(map.get("changed"), "restored");
      }));

    test(`${subject}: a later change is not applied to the lost copy`, () =>
      afterRestore(backUp, isLarge, async ({ writer, map, until }) => {
        await writer.put(`${prefix}added`, '"new"');
        await until(() => map.has("added"));
        assert.equal(map.get("changed"), "restored");
      }));
  }

test("large map: a reconnect loads no entries again, and listeners get each change", () =>
  withClients(async ({ start, sleep }) => {
    const [reader, { client: writer }] = [start("reader"), start("writer")];
    limitSmallCopies(reader.client, 2);
    await writer
      .txn()
      .do(...Array.from({ length: 100 }, (_, at) => op.put(prefix + at, "0")))
      .commit();
    const map = await reader.client.map<number>("flags");
    const values: unknown[] = [];
    map.onChange(({ value }) => values.push(value));
    await map.set("0", 1);
    const reconnect = reader.refuse();
    for (const value of ["2", "3"]) await writer.put(`${prefix}0`, value);
    let entriesRead = 0;
    const countEntries = (): void =>
      reader.onNext("Range", async (send) => {
        countEntries();
        const response = await send();
        entriesRead += (response as { kvs: unknown[] }).kvs.length;
        return response;
      });
    countEntries();
    reconnect();
    await sleep(10_000);
    assert.deepEqual([values, map.isStale], [[1, 2, 3], false]);
    assert.ok(entriesRead <= 3, `${entriesRead} entries were read`);
  }));

test("rate limit: a credit that is used and refunded after a restore returns to all replicas", () =>
  withClients(async (scene) => {
    const options = { limit: 10, windowMs: 3_600_000, batchSize: 1 };
    const limiter = scene.start("a").client.rateLimit("api", options);
    await limiter.consume("user");
    const restore = await bySnapshot(scene);
    for (let count = 0; count < 5; count++) await limiter.consume("user");
    await restore();
    await scene.sleep(5000);
    await limiter.consume("user");
    limiter.refund("user");
    await scene.sleep(3000);
    assert.equal((await scene.start("b").client.rateLimit("api", options).peek("user")).remaining, 9);
  }));

test("rate limit: a limiter stops charging a window whose registration a restore has removed", () =>
  withClients(async (scene) => {
    const limiter = scene
      .start("a")
      .client.rateLimit("api", { limit: 10, windowMs: 3_600_000, batchSize: 1 });
    await limiter.consume("first");
    const restore = await bySnapshot(scene);
    const other = scene.start("b").client;
    await other.rateLimit("api", { limit: 1, windowMs: 1_800_000 }).consume("first");
    await scene.sleep(1000);
    other.destroy();
    await restore();
    await scene.sleep(5000);
    await limiter.consume("second");
    for (let count = 0; count < 3; count++) assert.ok((await limiter.consume("third")).isAllowed);
  }));

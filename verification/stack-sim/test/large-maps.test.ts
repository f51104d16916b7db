/** Maps that are loaded in several pages, and whose `sync` relies on the progress of the watch instead of a scan. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, op, type SharedMap } from "@quorate/client";
import { limitSmallCopies } from "@quorate/client/embedded";
import { allFolders, copyFolders, writeFolders } from "../src/operators/damage/rollback.ts";
import { dropped, type Scene, type ScriptedClient, withClients } from "./scripted-clients.ts";

const prefix = "/quorate/map/large/";
/** More than the first page. */
const size = 40;

type Large = Scene & { reader: ScriptedClient; writer: Client; map: SharedMap<number> };

function withLargeMap(
  script: (large: Large) => Promise<void>,
  prepare?: (reader: ScriptedClient, writer: Client) => void,
): Promise<void> {
  return withClients(async (scene) => {
    const [reader, { client: writer }] = [scene.start("reader"), scene.start("writer")];
    limitSmallCopies(reader.client, 2);
    await writer
      .txn()
      .do(...Array.from({ length: size }, (_, at) => op.put(`${prefix}é${at}`, "1")))
      .commit();
    prepare?.(reader, writer);
    const map = await reader.client.map<number>("large");
    await scene.sleep(4000);
    await script({ ...scene, reader, writer, map });
  });
}

const scansOf = (reader: ScriptedClient): number =>
  reader.rounds.flat().filter((method) => method === "Txn").length;

/** Changes the fields of the response to the next call of a method. */
function rewriteNext(reader: ScriptedClient, method: string, fields: object): void {
  reader.onNext(method, async (send) => ({ ...(await send()), ...fields }));
}

test("large map: sync sees every write without a scan, and other watches get no progress from it", () =>
  withLargeMap(async ({ reader, writer, map }) => {
    const watch = reader.client.watch({ key: "quiet", withProgress: true });
    const scans = scansOf(reader);
    for (let value = 0; value < 5; value++) {
      await writer.put(`${prefix}new`, String(value));
      await writer.put("other", "");
      await map.sync();
      assert.equal(map.get("new"), value);
      await map.sync();
    }
    assert.equal(scansOf(reader), scans);
    await writer.put("quiet", "");
    assert.equal((await watch[Symbol.asyncIterator]().next()).value?.kind, "events");
  }));

test("large map: sync is not satisfied by the first of two late events", () =>
  withLargeMap(async ({ reader, writer, map, sleep }) => {
    // Until the store reaches the watch's first revision, the server withholds progress and the map scans.
    await writer.put("other", "");
    await sleep(4000);
    const releaseFirst = reader.holdWatches();
    await writer.delete(`${prefix}é1`);
    await sleep(50);
    const releaseSecond = reader.holdWatches();
    await writer.delete(`${prefix}é2`);
    const synced = map.sync().then(() => map.size);
    releaseFirst();
    const releaseReports = reader.holdWatches();
    await sleep(100);
    releaseSecond();
    releaseReports();
    assert.equal(await synced, size - 2);
  }));

test("large map: sync waits only once for a server that withholds progress", () =>
  withLargeMap(async ({ reader, writer, map, now }) => {
    await reader.client.watch({ key: "future", startRevision: 1_000_000 }).started;
    await map.sync();
    const [scans, startMs] = [scansOf(reader), now()];
    await writer.put("other", "");
    await map.sync();
    assert.ok(scansOf(reader) > scans && now() - startMs < 200);
  }));

test("large map: sync scans on an etcd whose progress is unreliable", async () => {
  for (const version of ["3.4.23", "3.5.12"])
    await withLargeMap(
      async ({ reader, map }) => {
        const scans = scansOf(reader);
        await map.sync();
        assert.equal(scansOf(reader), scans + 1);
      },
      (reader) => rewriteNext(reader, "Status", { version }),
    );
});

test("large map: a new stream's progress counts only after a scan has found the copy equal", () =>
  withLargeMap(async ({ reader, writer, map, sleep }) => {
    const scans = scansOf(reader);
    reader.refuse()();
    await sleep(500);
    rewriteNext(reader, "Txn", { succeeded: false, responses: [] });
    await map.sync();
    await map.sync();
    await writer.put(`${prefix}new`, "1");
    await map.sync();
    assert.equal(scansOf(reader), scans + 2);
  }));

test("large map: the load spares the first stream a scan", () =>
  withLargeMap(async ({ reader, writer }) => {
    await writer.txn().do(op.put("/quorate/map/next/a", "1"), op.put("/quorate/map/next/b", "1")).commit();
    const map = await reader.client.map<number>("next");
    const scans = scansOf(reader);
    await reader.client.watch({ key: "quiet" }).started;
    await writer.put("/quorate/map/next/c", "1");
    await map.sync();
    assert.equal(scansOf(reader), scans);
  }));

test("large map: sync sees a restored store's write at a revision that the watch has skipped", () =>
  withLargeMap(async ({ reader, writer, map, sleep, servers: [server = assert.fail()] }) => {
    const writeOthers = async (count: number): Promise<void> => {
      for (let at = 0; at < count; at++) await writer.put("other", "");
    };
    await server.stop("gracefully");
    const backup = await copyFolders(server, allFolders);
    server.start();
    await sleep(3000);
    await writer.put(`${prefix}é1`, "2");
    await sleep(5000);
    // The server's periodic position moves the watch on, while no read moves the copy.
    const stuck = Promise.withResolvers<never>();
    reader.onNext("Range", () => stuck.promise);
    await sleep(3000);
    await writeOthers(150);
    await sleep(10_000);
    const accept = reader.refuse();
    stuck.reject(dropped());
    await server.stop("gracefully");
    await server.runTool((host) => writeFolders(host, server, backup));
    server.start();
    await sleep(3000);
    await writer.put(`${prefix}é1`, "2");
    await writer.put(`${prefix}é0`, "2");
    await writeOthers(160);
    accept();
    await reader.client.watch({ key: "quiet" }).started;
    await map.sync();
    assert.equal(map.get("é0"), 2);
  }));

test("large map: after a compaction, listeners get what was written or deleted, equal values too, and nothing else", () =>
  withLargeMap(async ({ reader, writer, map }) => {
    const changes: unknown[] = [];
    map.onChange(({ key, value, previous }) => changes.push([key, previous, value]));
    await writer.put(`${prefix}é0`, "1");
    await map.sync();
    const accept = reader.refuse();
    await writer.put(`${prefix}é1`, "1");
    await writer.delete(`${prefix}é2`);
    await writer.compact((await writer.put("other", "")).revision);
    accept();
    await map.sync();
    assert.deepEqual(changes, [
      ["é0", 1, 1],
      ["é1", 1, 1],
      ["é2", 1, undefined],
    ]);
  }));

test("large map: a first load that fails after a page keeps no entry that is deleted meanwhile", () =>
  withLargeMap(
    async ({ map }) => assert.deepEqual([map.size, map.has("é0")], [size - 1, false]),
    (reader, writer) =>
      reader.onNext("Range", (sendFirst) => {
        reader.onNext("Range", async (sendSecond) => {
          await writer.compact((await writer.delete(`${prefix}é0`)).revision);
          return sendSecond();
        });
        return sendFirst();
      }),
  ));

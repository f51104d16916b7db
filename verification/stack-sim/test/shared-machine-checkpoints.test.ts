/** `cluster.machine`: checkpoints, the size limit, restores and damaged keys. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { stateBytesMax } from "@quorate/coordination/machine-layout";
import { allFolders, copyFolders, writeFolders } from "../src/operators/damage/rollback.ts";
import { withClients } from "./scripted-clients.ts";
import { countOf, fillLog, headOf, makeCheckpoint, prefix, tally } from "./tally-machine.ts";

test("shared machine: a checkpoint replaces the log, the former checkpoint and a dead writer's chunks", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const [a, b] = [
      await client.machine("tally", tally),
      await scene.start("b").client.machine("tally", tally),
    ];
    const seen: unknown[] = [];
    b.onChange(({ command }) => seen.push(command));
    await client.put(`${prefix}checkpoint/0000000001-dead/0000000000`, "chunk");
    const first = (await headOf(client)).checkpoint.id;
    await a.propose("add", 3);
    await a.propose("store", { key: "large", length: 1_200_000 });
    while ((await headOf(client)).checkpoint.id === first) await scene.sleep(200);
    const { id } = (await headOf(client)).checkpoint;
    assert.equal(await client.count({ prefix: `${prefix}log/` }), 0);
    assert.equal(await client.count({ prefix: `${prefix}checkpoint/` }), 3);
    await fillLog(a);
    await scene.sleep(2000);
    assert.equal((await headOf(client)).checkpoint.id, id, "a larger state has a longer log");
    const c = await scene.start("c").client.machine("tally", tally);
    assert.deepEqual(await c.read(({ count, texts }) => [count, texts.get("large")?.length]), [3, 1_200_000]);
    assert.deepEqual(seen, ["add", "store", "pad"]);
  }));

test("shared machine: another replica takes over from a writer that stores no checkpoint", () =>
  withClients(async (scene) => {
    const [one, { client }] = [scene.start("a"), scene.start("b")];
    await one.client.machine("tally", tally);
    const b = await client.machine("tally", tally);
    one.holdWatches();
    const startMs = scene.now();
    await b.propose("add", 1);
    await makeCheckpoint(scene, client, b);
    assert.ok(scene.now() - startMs < 4000);
    assert.equal(await countOf(await scene.start("c").client.machine("tally", tally)), 1);
  }));

test("shared machine: commands wait while a stalled checkpoint leaves the log full", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    await client.machine("tally", tally).then(async (first) => {
      const [record] = await client.getAll(`${prefix}running/peer/`);
      await first.close();
      await client.put(`${prefix}running/peer/silent`, record?.text() ?? "");
    });
    const a = await client.machine("tally", tally);
    await a.propose("store", { key: "large", length: 9 * 2 ** 20 });
    await assert.rejects(a.propose("add", 1, { timeoutMs: 1000 }), {
      code: "busy",
      outcome: "refused",
      message: /checkpoint/,
    });
    await sleep(1000);
    assert.equal(await a.propose("add", 1, { timeoutMs: 600_000 }), 1);
  }));

test("shared machine: a full state rejects commands that grow it, until others have shrunk it", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const a = await client.machine("tally", tally);
    await a.propose("store", { key: "old", length: 5000 });
    await makeCheckpoint(scene, client, a);
    // A real state of this size would take minutes to simulate.
    const head = await headOf(client);
    const checkpoint = { ...head.checkpoint, stateBytes: stateBytesMax + 1000 };
    await client.put(`${prefix}head`, JSON.stringify({ ...head, checkpoint }));
    const grow = () => a.propose("store", { key: "new", length: 10 }, { id: "grow" });
    await assert.rejects(grow(), { code: "too-large", outcome: "refused", message: /exceeds 64 MiB/ });
    await assert.rejects(a.propose("store", { key: "old", length: 5001 }), { code: "too-large" });
    assert.equal(await a.propose("add", 1), 1);
    assert.deepEqual(await a.read(({ texts }) => [...texts.keys()]), ["old"]);
    assert.equal(await a.propose("drop", "old"), true);
    while ((await headOf(client)).checkpoint.id === checkpoint.id) await scene.sleep(200);
    await grow();
  }));

for (const catchesUp of [false, true])
  test(`shared machine: a replica reloads a restored store, whose revision ${catchesUp ? "has passed its own" : "is lower"}`, () =>
    withClients(async ({ start, sleep, servers: [server = assert.fail()] }) => {
      const one = start("a");
      const a = await one.client.machine("tally", tally);
      await a.propose("add", 1);
      await server.stop("gracefully");
      const backup = await copyFolders(server, allFolders);
      server.start();
      await a.propose("add", 10, { id: "lost", timeoutMs: 60_000 });
      const seen: unknown[] = [];
      a.onChange(({ command }) => seen.push(command));
      const reconnect = one.refuse();
      await server.stop("gracefully");
      await server.runTool((host) => writeFolders(host, server, backup));
      server.start();
      await sleep(3000);
      if (catchesUp) {
        const b = await start("b").client.machine("tally", tally);
        for (let count = 0; count < 10; count++) await b.propose("add", 100, { timeoutMs: 60_000 });
      }
      reconnect();
      await sleep(15_000);
      assert.deepEqual(seen, [null]);
      assert.equal(await a.propose("add", 10, { id: "lost" }), catchesUp ? 1011 : 11);
    }));

test("shared machine: an effect gets a new ID after a restore that repeats indexes", () =>
  withClients(async ({ start, until, servers: [server = assert.fail()] }) => {
    const ids: string[] = [];
    const mailer = defineMachine({
      initial: {},
      commands: { send: (_, __: undefined, { emit }) => emit("mail") },
    });
    const a = await start("a").client.machine("tally", mailer, {
      effects: { mail: (_, { id }) => ids.push(id) },
    });
    const sendMany = () =>
      Promise.all(Array.from({ length: 30 }, () => a.propose("send", undefined, { timeoutMs: 60_000 })));
    await server.stop("gracefully");
    const backup = await copyFolders(server, allFolders);
    server.start();
    await sendMany();
    await until(() => ids.length === 30);
    await server.stop("gracefully");
    await server.runTool((host) => writeFolders(host, server, backup));
    server.start();
    await sendMany();
    await until(() => ids.length === 60);
    assert.equal(new Set(ids).size, 60);
  }));

test("shared machine: a checkpoint of entries that a restore has undone is not stored", () =>
  withClients(async ({ start, sleep, until, servers: [server = assert.fail()] }) => {
    const one = start("a");
    const a = await one.client.machine("tally", tally);
    await server.stop("gracefully");
    const backup = await copyFolders(server, allFolders);
    server.start();
    await a.propose("add", 1, { timeoutMs: 60_000 });
    let arrive = null as (() => void) | null;
    const b = await start("b").client.machine("tally", tally);
    await sleep(100);
    // The replica that has run longest stores the checkpoint.
    one.onNextTxn((send) => new Promise<void>((resolve) => (arrive = resolve)).then(send));
    await fillLog(b);
    await b.close();
    await until(() => arrive !== null);
    await server.stop("gracefully");
    await server.runTool((host) => writeFolders(host, server, backup));
    server.start();
    await sleep(3000);
    arrive?.();
    await sleep(20_000);
    assert.equal(await countOf(await start("c").client.machine("tally", tally)), 0);
  }));

test("shared machine: a replica starts again from the initial state in an empty store", () =>
  withClients(async ({ start, sleep, servers: [server = assert.fail()] }) => {
    const { client } = start("a");
    const a = await client.machine("tally", tally);
    await a.propose("add", 5);
    await server.stop("kill");
    await server.runTool(({ disk }) => disk.removeTree(server.flags.get("data-dir") as string));
    server.start();
    assert.equal(await a.propose("add", 1, { timeoutMs: 60_000 }), 1);
    await client.delete({ prefix });
    assert.equal(await countOf(a), 0);
    await sleep(15_000);
    assert.equal(await client.count({ prefix: `${prefix}running/peer/` }), 1);
  }));

test("shared machine: a replica stops at keys that another program has changed", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const a = await client.machine("tally", tally);
    await a.propose("add", 1);
    await client.delete({ prefix: `${prefix}log/` });
    await assert.rejects(client.machine("tally", tally), {
      code: "machine-stopped",
      message: /were deleted/,
    });
    await client.put(`${prefix}head`, '{"format":3}');
    await assert.rejects(countOf(a), { code: "machine-stopped", message: /unknown format/ });
  }));

test("shared machine: a checkpoint with a changed byte is not loaded", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const a = await client.machine("tally", tally);
    await a.propose("store", { key: "text", length: 100 });
    await makeCheckpoint(scene, client, a);
    const [{ key, value } = assert.fail()] = await client.getAll(`${prefix}checkpoint/`);
    await client.put(key, value.with(Buffer.from(value).indexOf("xxxx"), 121));
    await assert.rejects(client.machine("tally", tally), {
      code: "machine-stopped",
      message: /another program/,
    });
  }));

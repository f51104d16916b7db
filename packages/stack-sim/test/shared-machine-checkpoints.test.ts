/** `cluster.machine`: checkpoints, the size limit, divergence, restores and the stored format. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { type ClientError, defineMachine } from "@quorate/client";
import { machineKeys, readReplicaRecord, stateBytesMax } from "@quorate/client/machine-layout";
import { allFolders, copyFolders, writeFolders } from "../src/operators/damage/rollback.ts";
import { withClients } from "./scripted-clients.ts";
import { countOf, endEpoch, headOf, makeCheckpoint, prefix, tally } from "./tally-machine.ts";

/** A machine whose `add` differs from the others' by `error`. */
const skewed = (error: number) =>
  defineMachine({
    initial: { count: 0, texts: new Map<string, string>() },
    commands: { ...tally.commands, add: (state, amount: number) => (state.count += amount + error) },
  });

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
    await a.propose("add", 3);
    await a.propose("store", { key: "large", length: 1_200_000 });
    while ((await headOf(client)).checkpoint.epoch === 0) await scene.sleep(200);
    assert.equal(await client.count({ prefix: `${prefix}log/` }), 0);
    assert.equal(await client.count({ prefix: `${prefix}checkpoint/` }), 3);
    await endEpoch(a);
    await scene.sleep(2000);
    assert.equal((await headOf(client)).epoch, 1, "a larger state has longer epochs");
    const c = await scene.start("c").client.machine("tally", tally);
    assert.deepEqual(await c.read(({ count, texts }) => [count, texts.get("large")?.length]), [3, 1_200_000]);
    assert.deepEqual(seen, ["add", "store", "pad"]);
  }));

test("shared machine: a checkpoint waits for a majority, and another replica takes over from a dead writer", () =>
  withClients(async (scene) => {
    const [one, { client }] = [scene.start("a"), scene.start("b")];
    await one.client.machine("tally", tally);
    const b = await client.machine("tally", tally);
    one.process.kill();
    await endEpoch(b);
    await scene.sleep(2000);
    assert.equal(await b.propose("add", 1), 1);
    assert.deepEqual([(await headOf(client)).epoch, (await headOf(client)).checkpoint.epoch], [1, 0]);
    await scene.sleep(15_000);
    assert.equal((await headOf(client)).checkpoint.epoch, 1);
    assert.equal(await countOf(await scene.start("c").client.machine("tally", tally)), 1);
  }));

test("shared machine: commands wait while a stalled checkpoint leaves the log full", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const a = await client.machine("tally", tally);
    const record = (await client.getAll(`${prefix}running/replica/`))[0]?.text() ?? "";
    await client.put(`${prefix}running/replica/silent`, record);
    await a.propose("store", { key: "large", length: 9 * 2 ** 20 });
    await assert.rejects(a.propose("add", 1), { code: "busy", outcome: "refused", message: /checkpoint/ });
    await client.delete(`${prefix}running/replica/silent`);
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
    while ((await headOf(client)).checkpoint.epoch === head.epoch) await scene.sleep(200);
    await grow();
  }));

test("shared machine: a replica that differs from the majority stops at a checkpoint, and says why", () =>
  withClients(async (scene) => {
    const errors: Error[] = [];
    const { client } = scene.start("odd");
    const odd = await client.machine("tally", skewed(1), { onError: (error) => errors.push(error) });
    const a = await scene.start("a").client.machine("tally", tally);
    await scene.start("b").client.machine("tally", tally);
    await a.propose("add", 1);
    await makeCheckpoint(scene, client, a);
    await scene.sleep(1000);
    await assert.rejects(countOf(odd), {
      code: "machine-stopped",
      message: /differs from that of the majority/,
    });
    await assert.rejects(odd.propose("add", 1), { code: "machine-stopped" });
    assert.deepEqual(
      errors.map((error) => (error as ClientError).code),
      ["machine-stopped"],
    );
    const records = (await client.getAll(`${prefix}running/replica/`)).map((one) =>
      readReplicaRecord(one.text()),
    );
    assert.deepEqual(
      records.flatMap((one) => (one?.stopped ? [one.replica, one.stopCause] : [])),
      ["odd", "diverged"],
    );
    assert.equal(await countOf(await client.machine("tally", tally)), 1);
  }));

test("shared machine: without a majority for any state, all replicas reject calls and the log is kept", () =>
  withClients(async (scene) => {
    const errors: Error[] = [];
    const { client } = scene.start("a");
    const a = await client.machine("tally", tally, { onError: (error) => errors.push(error) });
    const odd = await scene.start("odd").client.machine("tally", skewed(1));
    await a.propose("add", 1);
    await endEpoch(a);
    await scene.sleep(30_000);
    for (const machine of [a, odd])
      await assert.rejects(countOf(machine), { code: "machine-stopped", message: /none has a majority/ });
    assert.deepEqual([errors.length, await client.count({ prefix: `${prefix}log/` })], [1, 2]);
    await scene.start("b").client.machine("tally", tally);
    await scene.sleep(3000);
    assert.equal(await countOf(a), 1);
    await assert.rejects(countOf(odd), { message: /differs from that of the majority/ });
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

test("shared machine: a replica withdraws its vote for an epoch that a restore has undone", () =>
  withClients(async ({ start, sleep, servers: [server = assert.fail()] }) => {
    const { client } = start("a");
    const a = await client.machine("tally", tally);
    const votedEpochs = async (): Promise<unknown[]> =>
      (await client.getAll(prefix + machineKeys.replicas)).map(
        (one) => readReplicaRecord(one.text())?.vote?.epoch,
      );
    await server.stop("gracefully");
    const backup = await copyFolders(server, allFolders);
    server.start();
    await a.propose("add", 1, { timeoutMs: 60_000 });
    await endEpoch(a);
    await sleep(3000);
    assert.deepEqual(await votedEpochs(), [1]);
    await server.stop("gracefully");
    await server.runTool((host) => writeFolders(host, server, backup));
    server.start();
    await sleep(20_000);
    assert.equal(await countOf(a), 0);
    // The vote would count against the state with which the restored store begins epoch 1.
    assert.deepEqual(await votedEpochs(), [undefined]);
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
    assert.equal(await client.count({ prefix: `${prefix}running/replica/` }), 1);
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
    await client.put(`${prefix}head`, '{"format":2}');
    await assert.rejects(countOf(a), { code: "machine-stopped", message: /unknown format/ });
  }));

test("shared machine: opens the keys of format 1", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const path = new URL("fixtures/machine-format-1.json", import.meta.url);
    const keys = JSON.parse(readFileSync(path, "utf8")) as { key: string; version: number; base64: string }[];
    for (const { key, version, base64 } of keys)
      for (let count = 0; count < version; count++) await client.put(key, Buffer.from(base64, "base64"));
    const a = await client.machine("tally", tally);
    assert.equal(await a.propose("add", 5, { id: "in-checkpoint" }), 5);
    assert.equal(await a.propose("add", 2, { id: "in-log" }), 7);
    assert.deepEqual(await a.read((state) => state), { count: 7, texts: new Map([["name", "xxx"]]) });
  }));

test("shared machine: a replica ends its own pause for a migration that a restore has brought back", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const a = await client.machine("tally", tally);
    const [record] = await client.getAll(prefix + machineKeys.replicas);
    assert.ok(record);
    const id = record.keyText().slice(`${prefix}${machineKeys.replicas}`.length);
    // The restored store has the lease too, which the replica goes on renewing.
    await client.put(prefix + machineKeys.pause, `a ${id}-7`, { lease: record.lease });
    await sleep(1000);
    assert.equal(await a.propose("add", 1), 1);
    await client.put(prefix + machineKeys.pause, "b other-7");
    await sleep(1000);
    await assert.rejects(a.propose("add", 1), { code: "busy", message: /migrated/ });
  }));

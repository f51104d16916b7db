/** `cluster.machine`: the reported size of its IDs, and how an operator frees them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, defineMachine } from "@quorate/client";
import { MachineTools } from "@quorate/client/machine-tools";
import { type MachineStatus, readMachines } from "@quorate/coordination/machine-status";
import { type Scene, withClients } from "./scripted-clients.ts";

const till = defineMachine({
  initial: { count: 0 },
  commands: { pay: (state, length: number) => [++state.count, "x".repeat(length)] as const },
});

/** Starts a replica whose memory has room for about this many bytes of data. */
function startWithRoom({ start }: Scene, name: string, roomBytes: number): Client {
  const { client } = start(name);
  const { dataBudget } = client["coordinator"];
  const limitBytes = roomBytes * (16 / 15);
  Object.assign(dataBudget, { pool: { limitBytes, work: 0, data: 0 } });
  return client;
}

async function statusOf(client: Client): Promise<MachineStatus> {
  const { machines } = await readMachines("/quorate/", 1, async ({ from, to, ...options }) => {
    const { keyValues } = await client.range({ from, to }, options);
    return keyValues.map((one) => ({ key: one.keyText(), value: one.text(), version: one.version }));
  });
  return machines[0] ?? assert.fail("there is no machine");
}

const free = (client: Client, share: number) =>
  new MachineTools(client, "/quorate/", "till").freeIds(share, () => Promise.resolve());

test("shared machine: IDs are reported against a replica's memory, and freeing the oldest makes room", () =>
  withClients(async (scene) => {
    const { client } = scene.start("large");
    const large = await client.machine("till", till);
    const small = await startWithRoom(scene, "small", 200_000).machine("till", till);
    const pay = async (number: number) => (await small.propose("pay", 1000, { id: `${number}` }))[0];
    const problems = async () => {
      await scene.sleep(2500);
      return (await statusOf(client)).problems.map(({ kind }) => kind).join();
    };
    for (let number = 1; number <= 70; number++) await pay(number);
    assert.equal(await problems(), "");
    for (let number = 71; number <= 119; number++) await pay(number);
    assert.equal(await problems(), "ids-near-limit");
    const fill = async () => {
      for (let number = 120; ; number++) await pay(number);
    };
    await assert.rejects(fill, { code: "busy", message: /quorate machine free-ids/ });
    assert.equal(await problems(), "ids-full");
    assert.ok((await statusOf(client)).idBytesMax < 200_000);

    const changes: unknown[] = [];
    large.onChange(({ command }) => changes.push(command));
    const count = await large.read((state) => state.count);
    const freed = (await free(scene.start("operator").client, 0.5)) ?? assert.fail();
    assert.equal(freed.count + freed.leftCount, count);
    assert.equal(await problems(), "");
    assert.equal(await pay(freed.count), count + 1);
    await scene.sleep(550_000);
    assert.equal(await pay(freed.count + 1), freed.count + 1);
    assert.deepEqual(changes, ["pay"], "no replica has loaded the state again");
  }));

test("shared machine: one whose IDs exceed a replica's memory opens there once they are freed", () =>
  withClients(async (scene) => {
    const { client } = scene.start("large");
    const large = await client.machine("till", till);
    for (let number = 1; number <= 10; number++) await large.propose("pay", 20_000, { id: `${number}` });
    await large.close();
    const small = startWithRoom(scene, "small", 100_000);
    await assert.rejects(small.machine("till", till), { code: "machine-stopped", message: /free-ids/ });
    assert.equal((await free(client, 0.75))?.leftCount, 2);
    const machine = await small.machine("till", till);
    assert.equal((await machine.propose("pay", 20_000, { id: "10" }))[0], 10);
    assert.equal((await free(client, 1))?.count, 2);
    assert.equal(await free(client, 1), null);
  }));

test("shared machine: IDs that have expired leave the checkpoint", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const machine = await client.machine("till", till);
    await machine.propose("pay", 300_000, { id: "large" });
    await sleep(2500);
    assert.ok(((await statusOf(client)).idBytes ?? 0) > 300_000);
    await sleep(750_000);
    await machine.close();
    assert.equal((await statusOf(client)).idBytes, 0);
  }));

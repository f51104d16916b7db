/** Maps and machines that fill the memory budget or the store stop only data, and open again with the same heap. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClientError } from "@quorate/quorate";
import { runCapped } from "./kit.ts";

for (const shape of ["sets", "carts", "ids"] as const)
  test(`machine: ${shape} that fill a small heap stop neither holds nor maps, and load again`, async () => {
    const result = await runCapped(
      async ({ quorate, dataDir, given }) => {
        const definition = quorate.defineMachine({
          initial: { items: new Map<number, unknown>() },
          commands: {
            add({ items }) {
              for (let left = given === "ids" ? 0 : 2000; left > 0; left--)
                items.set(items.size, given === "sets" ? new Set([left]) : { [800 + (left % 200)]: 1 });
              return "r".repeat(given === "ids" ? 100_000 : 0);
            },
            sweep: ({ items }) => items.clear(),
          },
        });
        let cluster = await quorate.join({ dataDir, requestTimeoutMs: 60_000 });
        let machine = await cluster.machine("items", definition);
        let [code, accepted] = ["", 0];
        while (code === "")
          await machine.propose("add", undefined, given === "ids" ? { id: `${accepted}` } : {}).then(
            () => accepted++,
            (error: unknown) => (code = (error as ClientError).code),
          );
        await cluster.close();
        machine = null as never;
        cluster = await quorate.join({ dataDir, requestTimeoutMs: 60_000 });
        machine = await cluster.machine("items", definition);
        cluster.schedule("sweep", "0 3 29 2 *", () => undefined);
        await cluster.mutex("invoices").run(() => cluster.counter("invoices").add());
        await (await cluster.map("flags")).set("beta", true);
        const size = await machine.read(({ items }) => items.size);
        await machine.propose("sweep", undefined, given === "ids" ? {} : { id: "sweep" });
        await machine.propose("add");
        return { code, accepted, size };
      },
      { given: shape, heapMiB: 96 },
    );
    assert.deepEqual(
      [result.code, result.size],
      shape === "ids" ? ["busy", 0] : ["too-large", 2000 * result.accepted],
    );
    assert.ok(result.accepted > 30, `${result.accepted} commands`);
  });

test("map: one that fills a small heap stops no mutex and no singleton", async () => {
  const codes = await runCapped(
    async ({ quorate, dataDir }) => {
      const cluster = await quorate.join({ dataDir });
      const sessions = await cluster.map("sessions");
      let full = "";
      for (let [count, length] = [0, 500_000]; length > 100;)
        await sessions.set(`${count++}`, "x".repeat(length)).catch((error: unknown) => {
          [full, length] = [(error as ClientError).code, length >> 2];
        });
      const held = await cluster.mutex("invoices").run(() => "mutex");
      return [
        full,
        held,
        await new Promise((resolve) => cluster.singleton("consumer", () => resolve("singleton"))),
      ];
    },
    { heapMiB: 96 },
  );
  assert.deepEqual(codes, ["too-large", "mutex", "singleton"]);
});

test("machine: opens and is read at the store's quota, also with a new field, and takes commands once there is room", async () => {
  const result = await runCapped(async ({ quorate, dataDir }) => {
    const options = { dataDir, server: { quotaBytes: 8 * 2 ** 20 }, log: { write() {} }, onEvent() {} };
    const commands = { pay: (state: { cents: number }, cents: number) => (state.cents += cents) };
    const codeOf = (call: Promise<unknown>) =>
      call.then(
        () => "",
        (error: unknown) => (error as ClientError).code,
      );
    let cluster = await quorate.join(options);
    await (await cluster.machine("till", quorate.defineMachine({ initial: { cents: 0 }, commands }))).propose(
      "pay",
      500,
    );
    // The first alarm may end with a compaction, if the live keys take less than the quota.
    for (let count = 0; count < 24; count++)
      if ((await codeOf(cluster.put(`report/${count}`, "r".repeat(1_000_000)))) !== "")
        await cluster.get("report/");
    await cluster.close();
    cluster = await quorate.join(options);
    const till = await cluster.machine(
      "till",
      quorate.defineMachine({ initial: { cents: 0, refunds: 0 }, commands }),
    );
    const atQuota = [await till.read((state) => state), await codeOf(till.propose("pay", 1))];
    await cluster.delete({ prefix: "report/" });
    while ((await codeOf(till.propose("pay", 1))) === "no-space") await cluster.get("report/");
    return [...atQuota, await till.read((state) => state)];
  });
  assert.deepEqual(result, [{ cents: 500, refunds: 0 }, "no-space", { cents: 501, refunds: 0 }]);
});

test("machine: a command or a migrated copy that would exhaust the heap is rejected, and the process lives", async () => {
  const codes = await runCapped(
    async ({ quorate, dataDir }) => {
      const first = quorate.defineMachine({
        initial: { items: [] as { isPaid: boolean }[] },
        commands: {
          add: ({ items }) => items.push(...Array.from({ length: 5000 }, () => ({ isPaid: false }))),
          payAll({ items }) {
            for (const item of items) item.isPaid = true;
          },
        },
      });
      const codeOf = (call: Promise<unknown>) =>
        call.then(String, (error: unknown) => (error as ClientError).code);
      const cluster = await quorate.join({ dataDir, requestTimeoutMs: 60_000 });
      const machine = await cluster.machine("items", first);
      while ((await codeOf(machine.propose("add"))) !== "too-large");
      const paid = [
        await codeOf(machine.propose("payAll")),
        await machine.read(({ items }) => items[0]?.isPaid),
      ];
      await machine.close();
      const next = await cluster.machine("items", first.upgrade({ migrate: (state) => state, commands: {} }));
      return [...paid, await codeOf(next.read(() => 0)), await codeOf(next.activate())];
    },
    { heapMiB: 96 },
  );
  assert.deepEqual(codes, ["too-large", false, "too-large", "version-inactive"]);
});

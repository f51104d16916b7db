/** `cluster.machine`: commands, reads, exactly-once outcomes, the clock and the close. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { dropped, withBothClients, withClients } from "./scripted-clients.ts";
import { countOf, makeCheckpoint, prefix, tally } from "./tally-machine.ts";

test("shared machine: concurrent commands form one batch, keep their order, and reach every listener", () =>
  withBothClients(async ({ start }) => {
    const { client } = start("a");
    const [a, b] = await Promise.all([
      client.machine("tally", tally),
      start("b").client.machine("tally", tally),
    ]);
    const seen: unknown[] = [];
    b.onChange(({ command, input, result }) => seen.push([command, input, result]));
    const [first, failed, last] = [a.propose("add", 1), a.propose("add", -5), a.propose("add", 2)];
    await assert.rejects(failed, {
      code: "command-failed",
      outcome: "refused",
      cause: new RangeError("overdrawn"),
    });
    assert.deepEqual([(await first) satisfies number, await last, await countOf(b)], [1, 3, 3]);
    assert.deepEqual(seen, [
      ["add", 1, 1],
      ["add", 2, 3],
    ]);
    assert.equal(await client.count({ prefix: `${prefix}log/` }), 1);
  }));

test("shared machine: invalid calls are rejected, and a command cannot propose", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await assert.rejects(client.machine("tally", {} as typeof tally), {
      code: "invalid",
      message: /defineMachine/,
    });
    const a = await client.machine("tally", tally);
    await assert.rejects(a.propose("toString" as "add", 1), {
      code: "invalid",
      message: /no command toString/,
    });
    await assert.rejects(a.propose("add", (() => 1) as never), { code: "invalid", message: /is a function/ });
    await assert.rejects(a.propose("add", 1, { id: 7 as never }), { code: "invalid", message: /id must be/ });
    await assert.rejects(a.propose("pad", "x".repeat(2 ** 20)), { code: "too-large" });
    const nested = defineMachine({ initial: {}, commands: { call: (): void => void a.propose("add", 1) } });
    await assert.rejects((await client.machine("nested", nested)).propose("call"), {
      message: /must not propose/,
    });
    assert.equal(await countOf(a), 0);
  }));

test("shared machine: a read waits for what another replica has completed, even if its watch is stuck", () =>
  withClients(async ({ start }) => {
    const lagging = start("b");
    const [a, b] = [
      await start("a").client.machine("tally", tally),
      await lagging.client.machine("tally", tally),
    ];
    lagging.hidesEvents = true;
    await a.propose("add", 1);
    assert.equal(await b.read(({ count }) => count, { consistency: "stale" }), 0);
    const seen: unknown[] = [];
    b.onChange(({ command }) => seen.push(command));
    assert.equal(await countOf(b), 1);
    assert.deepEqual(seen, ["add"]);
  }));

test("shared machine: a command whose response is lost, or whose request arrives again after a trim, takes effect once", () =>
  withClients(async (scene) => {
    const one = scene.start("a");
    const a = await one.client.machine("tally", tally);
    const release = one.holdWatches();
    one.loseResponse();
    const proposed = a.propose("add", 1);
    await scene.sleep(500);
    release();
    assert.equal(await proposed, 1);
    let repeat = (): Promise<unknown> => assert.fail();
    one.onNextTxn((send) => {
      repeat = send;
      return Promise.reject(dropped());
    });
    assert.equal(await a.propose("add", 1), 2);
    await repeat();
    await makeCheckpoint(scene, one.client, a);
    await repeat();
    assert.equal(await countOf(a), 2);
  }));

test("shared machine: a command that was given up is rejected if it arrives after a later one", () =>
  withClients(async ({ start, sleep }) => {
    const one = start("a");
    const a = await one.client.machine("tally", tally);
    let arrive = (): Promise<unknown> => assert.fail();
    one.onNextTxn((send) => {
      arrive = send;
      return sleep(200).then(() => Promise.reject(dropped()));
    });
    await assert.rejects(a.propose("add", 100, { timeoutMs: 100 }), {
      code: "no-quorum",
      outcome: "unknown",
    });
    assert.equal(await a.propose("add", 1), 1);
    await arrive();
    assert.equal(await one.client.count({ prefix: `${prefix}log/` }), 1);
    assert.equal(await countOf(a), 1);
  }));

for (const [awayMs, isKnown] of [
  [20_000, true],
  [700_000, false],
] as const)
  test(`shared machine: a proposer that loads a checkpoint past its command after ${awayMs} ms does not repeat it`, () =>
    withClients(async (scene) => {
      const [one, { client }] = [scene.start("a"), scene.start("b")];
      const [a, b] = [await one.client.machine("tally", tally), await client.machine("tally", tally)];
      let reconnect = (): void => undefined;
      one.holdWatches();
      one.onNextTxn(async (send) => {
        await send();
        reconnect = one.refuse();
        throw dropped();
      });
      const proposed = a.propose("add", 7, { timeoutMs: Number.POSITIVE_INFINITY });
      await scene.sleep(awayMs);
      await makeCheckpoint(scene, client, b);
      one.holdWatches()();
      reconnect();
      if (isKnown) assert.equal(await proposed, 7);
      else await assert.rejects(proposed, { outcome: "unknown", message: /forgotten/ });
      assert.equal(await countOf(a), 7);
    }));

test("shared machine: an id returns its first outcome at any replica for ten minutes, also from a checkpoint", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const a = await client.machine("tally", tally);
    assert.equal(await a.propose("add", 5, { id: "paid" }), 5);
    await assert.rejects(a.propose("add", -6, { id: "failed" }), { code: "command-failed" });
    await a.propose("add", 10);
    await makeCheckpoint(scene, client, a);
    await scene.sleep(590_000);
    const b = await scene.start("b").client.machine("tally", tally);
    const seen: unknown[] = [];
    b.onChange((change) => seen.push(change));
    assert.equal(await b.propose("add", 5, { id: "paid" }), 5);
    await assert.rejects(b.propose("add", -6, { id: "failed" }), {
      code: "command-failed",
      message: /overdrawn/,
    });
    await assert.rejects(b.propose("add", 6, { id: "paid" }), {
      code: "invalid",
      message: /another command or input/,
    });
    assert.deepEqual([seen, await countOf(b)], [[], 15]);
    // The age of the IDs goes on from that of the latest writer.
    await scene.sleep(680_000);
    assert.equal(await b.propose("add", 5, { id: "paid" }), 20);
  }));

test("shared machine: no wall clock and no outage shortens the life of an id, and an idle machine forgets it", () =>
  withClients(async ({ start, sleep }) => {
    const one = start("a");
    one.skewMs = -900_000;
    const a = await one.client.machine("tally", tally);
    const pay = (machine = a) => machine.propose("add", 5, { id: "paid", timeoutMs: 60_000 });
    await pay();
    one.skewMs = 86_400_000;
    assert.equal(await pay(), 5);
    const heal = one.partition();
    await sleep(900_000);
    heal();
    assert.equal(await pay(), 5);
    await sleep(750_000);
    await a.close();
    assert.equal(await pay(await one.client.machine("tally", tally)), 10);
  }));

test("shared machine: ids expire while commands arrive without a pause", () =>
  withClients(async ({ start, now }) => {
    const one = start("a");
    const a = await one.client.machine("tally", tally);
    await a.propose("add", 5, { id: "paid" });
    for (const endMs = now() + 670_000; now() < endMs;) {
      one.delayResponse(2000);
      await a.propose("add", 0);
    }
    assert.equal(await a.propose("add", 5, { id: "paid" }), 10);
  }));

test("shared machine: a repeat has the first error's name and properties, and may order its keys differently", () =>
  withClients(async ({ start }) => {
    class SoldOut extends Error {
      override readonly name = "SoldOut";
      readonly code = 409;
    }
    const shop = defineMachine({
      initial: {},
      commands: {
        take(_, { item }: { item: string; count: number }) {
          throw new SoldOut(`no ${item}`);
        },
      },
    });
    const [a, b] = [
      await start("a").client.machine("shop", shop),
      await start("b").client.machine("shop", shop),
    ];
    const causeOf = (call: Promise<unknown>) =>
      call.catch((error: unknown) => (error as Error).cause) as Promise<SoldOut>;
    const first = await causeOf(a.propose("take", { item: "lamp", count: 1 }, { id: "order" }));
    const repeat = await causeOf(b.propose("take", { count: 1, item: "lamp" }, { id: "order" }));
    assert.ok(first instanceof SoldOut);
    assert.deepEqual([repeat.name, repeat.message, repeat.code], ["SoldOut", "no lamp", 409]);
  }));

test("shared machine: a random command whose first attempt arrives late has the outcome of that attempt", () =>
  withClients(async ({ start }) => {
    let runs = 0;
    const dice = defineMachine({
      initial: { rolls: [] as number[] },
      commands: { roll: ({ rolls }) => (rolls.push(++runs), runs) },
    });
    const one = start("a");
    const a = await one.client.machine("dice", dice);
    one.onNextTxn((first) => {
      one.onNextTxn((second) => first().then(second));
      return Promise.reject(dropped());
    });
    assert.deepEqual([await a.propose("roll"), runs, await a.read(({ rolls }) => rolls)], [1, 2, [1]]);
  }));

test("shared machine: a result beyond 1 MiB rejects its command, and large changes are stored in parts", () =>
  withClients(async (scene) => {
    const big = defineMachine({
      initial: { count: 0, texts: new Map<string, string>() },
      commands: {
        ...tally.commands,
        save: ({ texts }, length: number) => texts.set("key", "x".repeat(length)),
      },
    });
    const { client } = scene.start("a");
    const [a, b] = [await client.machine("tally", big), await scene.start("b").client.machine("tally", big)];
    await assert.rejects(a.propose("save", 2 ** 20), {
      code: "too-large",
      outcome: "refused",
      message: /result of save/,
    });
    const seen: unknown[] = [];
    b.onChange(({ command }) => seen.push(command));
    await a.propose("store", { key: "large", length: 2_000_000 });
    assert.equal(await client.count({ prefix: `${prefix}changes/` }), 4);
    assert.deepEqual(await b.read(({ texts }) => [...texts].map(([key, text]) => [key, text.length])), [
      ["large", 2_000_000],
    ]);
    await scene.sleep(2000);
    assert.deepEqual([seen, await client.count({ prefix: `${prefix}changes/` })], [["store"], 0]);
  }));

test("shared machine: each command takes effect once while members are killed", () =>
  withClients(
    async ({ start, servers, sleep }) => {
      const machines = await Promise.all(
        ["a", "b"].map((name) => start(name).client.machine("tally", tally)),
      );
      const results: number[] = [];
      let isOver = false;
      const callers = machines.map(async (machine) => {
        while (!isOver) {
          results.push(await machine.propose("add", 1, { timeoutMs: 60_000 }));
          await sleep(50);
        }
      });
      for (const server of servers) {
        await server.stop("kill");
        await sleep(4000);
        server.start();
        await sleep(2000);
      }
      isOver = true;
      await Promise.all(callers);
      assert.ok(results.length > 50);
      assert.deepEqual(
        results.toSorted((one, other) => one - other),
        results.map((_, at) => at + 1),
      );
      assert.deepEqual(await Promise.all(machines.map(countOf)), [results.length, results.length]);
    },
    false,
    3,
  ));

test("shared machine: its clock never goes back, follows an idle hour, and rejects a replica that is far ahead", () =>
  withClients(async ({ start, sleep, now }) => {
    const [one, two, three] = [start("a"), start("b"), start("c")];
    const open = ({ client }: typeof one) => client.machine("tally", tally);
    two.skewMs = 20_000;
    const [a, b, c] = [await open(one), await open(two), await open(three)];
    const [beforeMs, ahead] = [now(), await b.propose("context")];
    const next = await a.propose("context");
    // A time that is ahead of the proposer's clock advances more slowly than that clock.
    assert.ok(next.nowMs >= ahead.nowMs && next.nowMs - ahead.nowMs < now() - beforeMs);
    assert.ok(next.index > ahead.index);
    three.skewMs = 3_600_000;
    await assert.rejects(c.propose("context"), {
      code: "failed-precondition",
      outcome: "refused",
      message: /clock/,
    });
    await sleep(1_800_000);
    const isTrue = ({ nowMs }: typeof next): boolean => Math.abs(nowMs - Date.UTC(2030, 0, 1) - now()) < 2000;
    const late = start("d");
    late.skewMs = 86_400_000;
    await c.close();
    const d = await open(late);
    await assert.rejects(d.propose("context"), { code: "failed-precondition" });
    await d.close();
    const honest = await open(start("e"));
    assert.ok(isTrue(await honest.propose("context")));
    await sleep(100_000);
    one.skewMs = -3_600_000;
    assert.ok(isTrue(await a.propose("context")), "a slow clock is raised");
  }));

test("shared machine: the client's close finishes the commands in flight, and removes the replica", () =>
  withBothClients(async ({ start }) => {
    const [one, { client }] = [start("a"), start("b")];
    const a = await one.client.machine("tally", tally);
    const proposed = Array.from({ length: 1500 }, () => a.propose("add", 1));
    await one.client.close();
    assert.equal((await Promise.all(proposed)).at(-1), 1500);
    await assert.rejects(a.propose("add", 1), { code: "closed", outcome: "refused" });
    assert.equal(await client.count({ prefix: `${prefix}running/` }), 0);
  }));

test("shared machine: without a quorum, it neither opens nor reads, and continues afterwards", () =>
  withClients(async ({ start }) => {
    const one = start("a");
    const a = await one.client.machine("tally", tally);
    const heal = one.partition();
    await assert.rejects(countOf(a), { code: "no-quorum" });
    await assert.rejects(one.client.machine("other", tally), { code: "no-quorum" });
    heal();
    assert.equal(await a.propose("add", 1, { timeoutMs: 60_000 }), 1);
  }));

test("shared machine: rejects the code of another machine, at the open and at a later load", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const stock = defineMachine({
      initial: { items: 0 },
      commands: { add: (state, amount: number) => (state.items += amount) },
    });
    const named = (name: string) =>
      defineMachine({ name, initial: { count: 0 }, commands: { pad: () => undefined } });
    const a = await client.machine("tally", tally);
    await a.propose("add", 500);
    // Without names, it is a rename of all fields.
    const stranger = await client.machine("tally", stock);
    await assert.rejects(stranger.propose("add", 1), {
      code: "command-failed",
      message: /does not get items/,
    });
    await stranger.close();
    assert.equal(await a.propose("add", 1), 501);
    await a.close();

    // A name that a deploy adds is stored with the next checkpoint.
    await client.delete({ prefix });
    await (await client.machine("tally", named(undefined as never))).close();
    const [till, other] = [
      await client.machine("tally", named("till")),
      await client.machine("tally", named("stock")),
    ];
    await makeCheckpoint(scene, client, till as never);
    await assert.rejects(countOf(other), {
      code: "machine-stopped",
      message: /named stock, and the other till/,
    });
    await assert.rejects(client.machine("tally", named("stock")), { code: "machine-stopped" });
    assert.equal(await countOf(till), 0);
  }));

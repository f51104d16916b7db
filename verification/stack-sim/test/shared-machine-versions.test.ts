/** `cluster.machine`: deploys that edit, add and remove commands, add fields, and migrate the state. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type ClientError, defineMachine } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";
import { countOf, headOf, makeCheckpoint, prefix, tally } from "./tally-machine.ts";

const commands = {
  add: (state: { total: number }, amount: number) => (state.total += amount),
  negate: (state: { total: number }) => (state.total = -state.total),
};
const second = tally.upgrade({ migrate: ({ count }: { count: number }) => ({ total: count }), commands });
const initial = { count: 0, texts: new Map<string, string>() };

test("shared machine: commands keep their effect when they are edited or removed, and a new one works at once", () =>
  withClients(async ({ start }) => {
    const old = await start("old").client.machine("tally", tally);
    await old.propose("add", 50, { id: "first" });
    await old.propose("store", { key: "name", length: 1 });
    const seen: unknown[] = [];
    old.onChange(({ command }) => seen.push(command));
    const edited = defineMachine({
      initial,
      commands: {
        add: (state, amount: number) => (amount > 10 ? assert.fail("too many") : (state.count += amount)),
        double: (state) => (state.count *= 2),
      },
    });
    const a = await start("a").client.machine("tally", edited);
    assert.deepEqual(await a.read((state) => state), { count: 50, texts: new Map([["name", "x"]]) });
    assert.equal(await a.propose("add", 50, { id: "first" }), 50);
    await assert.rejects(a.propose("add", 50), { code: "command-failed" });
    assert.deepEqual([await a.propose("double"), await old.propose("add", 50)], [100, 150]);
    assert.deepEqual(seen, [null, "add"]);
    assert.equal(await countOf(await start("rolled-back").client.machine("tally", tally)), 150);
  }));

test("shared machine: a new field of initial gets its value once, and survives older code", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    const old = await client.machine("tally", tally);
    await old.propose("add", 5);
    const withOffer = (percent: number) =>
      defineMachine({
        initial: { ...initial, offer: { percent } },
        commands: { ...tally.commands, endOffer: ({ offer }) => Reflect.deleteProperty(offer, "percent") },
      });
    const [a, b] = [
      await client.machine("tally", withOffer(10)),
      await client.machine("tally", withOffer(20)),
    ];
    assert.deepEqual(await b.read(({ count, offer }) => [count, offer]), [5, { percent: 10 }]);
    await a.propose("endOffer");
    await Promise.all([a.close(), b.close()]);
    await makeCheckpoint(scene, client, old);
    assert.deepEqual(await (await client.machine("tally", withOffer(30))).read(({ offer }) => offer), {});
  }));

test("shared machine: a version without migrate is active at once, beside older code and code that begins with it", () =>
  withClients(async ({ start }) => {
    const old = await start("old").client.machine("tally", tally);
    const twice = { add: (state: { count: number }, amount: number) => (state.count += 2 * amount) };
    const a = await start("a").client.machine("tally", tally.upgrade({ commands: twice }));
    await a.waitForVersion();
    assert.deepEqual([await a.propose("add", 1), await old.propose("add", 1)], [2, 3]);
    const trimmed = defineMachine({ version: 2, initial, commands: twice });
    assert.equal(await (await start("b").client.machine("tally", trimmed)).propose("add", 1), 5);
    assert.equal(await countOf(await start("c").client.machine("tally", tally)), 5);
  }));

test("shared machine: a migration runs only on request, once all running replicas have it, and keeps IDs", () =>
  withClients(async ({ start, sleep }) => {
    const old = await start("old").client.machine("tally", tally);
    await old.propose("add", 5, { id: "first" });
    const [a, b] = [
      await start("a").client.machine("tally", second),
      await start("b").client.machine("tally", second),
    ];
    assert.deepEqual(await a.read((state) => state), { total: 5 });
    const inactive = { code: "version-inactive", outcome: "refused", message: /replica old has version 1/ };
    await assert.rejects(a.propose("negate"), inactive);
    await assert.rejects(a.activate(), inactive);
    await old.close();
    await sleep(60_000);
    await assert.rejects(a.waitForVersion(), {
      code: "version-inactive",
      message: /quorate machine activate/,
    });
    const trimmed = defineMachine({ version: 2, initial: { total: 0 }, commands });
    await assert.rejects(start("early").client.machine("tally", trimmed), { message: /begins at version 2/ });

    const seen: unknown[] = [];
    a.onChange(({ result }) => seen.push(result));
    let added = 0;
    const adding = (async () => {
      for (; b.version === 1; added++) await b.propose("add", 1);
    })();
    await sleep(50);
    await Promise.all([a.activate(), b.activate(), b.waitForVersion(), adding]);
    assert.equal(await b.propose("add", 5, { id: "first" }), 5);
    assert.equal(await a.propose("negate"), -5 - added);
    assert.equal(seen.length, added + 2, "each command and the migration are reported");
    assert.equal(await (await start("c").client.machine("tally", trimmed)).propose("negate"), 5 + added);
  }));

test("shared machine: code from before a migration opens, and only its calls of that machine fail", () =>
  withClients(async ({ start }) => {
    const a = await start("a").client.machine("tally", second);
    const errors: string[] = [];
    const { client } = start("late");
    const late = await client.machine("tally", tally, {
      onError: (error) => errors.push((error as ClientError).code),
    });
    const stopped = { code: "machine-stopped", outcome: "refused", message: /version 2 is active/ };
    await assert.rejects(late.propose("add", 1), stopped);
    await assert.rejects(countOf(late), stopped);
    assert.deepEqual([late.version, errors, await client.counter("hits").add()], [2, ["machine-stopped"], 1]);
    assert.equal(await a.propose("add", 1), 1);
  }));

test("shared machine: a new machine starts at its newest version", () =>
  withClients(async ({ start }) => {
    const a = await start("a").client.machine("tally", second);
    assert.equal(a.version, 2);
    assert.deepEqual(
      await Promise.all([a.propose("add", 2), a.propose("negate"), a.propose("add", 1)]),
      [2, -2, -1],
    );
  }));

test("shared machine: a migration cannot propose", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const other = await client.machine("other", tally);
    await (await client.machine("tally", tally)).close();
    const proposing = tally.upgrade({
      migrate(state) {
        void other.propose("add", 1);
        return state;
      },
      commands: tally.commands,
    });
    const a = await client.machine("tally", proposing);
    await assert.rejects(a.activate(), { message: /or a migration must not propose/ });
    assert.equal(await other.propose("add", 0), 0);
  }));

test("shared machine: a failed migration leaves the old version active, and can be requested again", () =>
  withClients(async ({ start }) => {
    const errors: Error[] = [];
    const picky = tally.upgrade({
      migrate: ({ count }: { count: number }) =>
        count === 0 ? assert.fail("nothing counted") : { total: count },
      commands,
    });
    const a = await start("a").client.machine("tally", picky, { onError: (error) => errors.push(error) });
    const failure = { code: "version-inactive", message: /migration to version 2 fails: nothing counted/ };
    await assert.rejects(a.activate(), failure);
    await assert.rejects(a.waitForVersion(), failure);
    assert.deepEqual([a.version, errors.length, await a.propose("add", 4)], [1, 1, 4]);
    await a.activate();
    assert.equal(await a.propose("negate"), -4);
  }));

for (const dies of [true, false])
  test(`shared machine: ${dies ? "commands resume if the migrating replica dies" : "an old replica that appears prevents the migration"}`, () =>
    withClients(async ({ start, until, sleep }) => {
      const [one, { client }] = [start("a"), start("old")];
      await (await client.machine("tally", tally)).close();
      const a = await one.client.machine("tally", second);
      let resume = null as (() => void) | null;
      const holdWhileTurn = (): void =>
        one.onNextTxn(async (send) => {
          if ((await client.count({ prefix: `${prefix}turn/` })) === 0) holdWhileTurn();
          else await new Promise<void>((resolve) => (resume = resolve));
          return send();
        });
      holdWhileTurn();
      const activation = a.activate().catch(String);
      await until(() => resume !== null);
      const old = await client.machine("tally", tally);
      if (dies) one.process.kill();
      else resume?.();
      assert.equal(await old.propose("add", 1, { timeoutMs: 15_000 }), 1);
      await sleep(10_000);
      assert.deepEqual([(await headOf(client)).version, await countOf(old)], [1, 1]);
      if (!dies) assert.match(String(await activation), /replica old has version 1/);
    }));

test("shared machine: keys that initial or migrate generate are not taken for new fields", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    let ids = 0;
    const define = () =>
      defineMachine({ initial: { cents: 0, admins: { [`id${++ids}`]: true } }, commands: {} }).upgrade({
        migrate: ({ cents, admins }) => ({
          admins,
          accounts: { [`id${++ids}`]: { cents } },
          [`owner${ids}`]: cents,
        }),
        commands: {},
      });
    const first = await (await client.machine("bank", define())).read((state) => state);
    assert.deepEqual(await (await client.machine("bank", define())).read((state) => state), first);
  }));

test("shared machine: code that has a version without its later migrate neither passes nor follows the activation", () =>
  withClients(async ({ start }) => {
    const forgetful = tally.upgrade({ commands: tally.commands });
    const old = await start("old").client.machine("tally", forgetful);
    const a = await start("a").client.machine("tally", second);
    await assert.rejects(a.activate(), { message: /replica old has version 2 without its migrate/ });
    await old.close();
    await a.activate();
    const late = await start("late").client.machine("tally", forgetful);
    await assert.rejects(late.propose("add", 1), {
      code: "machine-stopped",
      message: /active with a migrate/,
    });
  }));

test("shared machine: a new field gets its value after an earlier deploy has removed another", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    let state: unknown;
    for (const stock of [{ "sku-1": 1, "sku-2": 2 }, { "sku-1": 1 }, { "sku-1": 1, "sku-3": 3 }]) {
      await using shop = await client.machine("shop", defineMachine({ initial: { stock }, commands: {} }));
      state = await shop.read((all) => all.stock);
    }
    assert.deepEqual(state, { "sku-1": 1, "sku-2": 2, "sku-3": 3 });
  }));

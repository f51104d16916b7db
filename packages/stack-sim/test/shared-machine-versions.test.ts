/** `cluster.machine`: rolling deploys of new versions and new commands. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";
import { countOf, headOf, prefix, tally } from "./tally-machine.ts";

const commands = {
  add: (state: { total: number }, amount: number) => (state.total += amount),
  negate: (state: { total: number }) => (state.total = -state.total),
};
const second = tally.upgrade({ migrate: ({ count }: { count: number }) => ({ total: count }), commands });

test("shared machine: a version activates when the last old replica has left, and keeps state and IDs", () =>
  withClients(async ({ start, sleep }) => {
    const old = await start("old").client.machine("tally", tally);
    await old.propose("add", 5, { id: "first" });
    const [a, b] = [
      await start("a").client.machine("tally", second),
      await start("b").client.machine("tally", second),
    ];
    assert.deepEqual(await a.read((state) => state), { total: 5 });
    const inactive = { code: "version-inactive", message: /replica old has version 1/ };
    await assert.rejects(a.propose("negate"), inactive);
    await assert.rejects(a.waitForVersion({ timeoutMs: 1000 }), inactive);
    let added = 0;
    const adding = (async () => {
      for (; b.version === 1; added++) await b.propose("add", 1);
    })();
    await sleep(200);
    await old.close();
    await Promise.all([a.waitForVersion(), adding]);
    assert.equal(await b.propose("add", 5, { id: "first" }), 5);
    assert.equal(await a.propose("negate"), -5 - added);
    await assert.rejects(start("late").client.machine("tally", tally), {
      code: "machine-stopped",
      message: /version 2 is active/,
    });
    const trimmed = defineMachine({ version: 2, initial: { total: 0 }, commands });
    assert.equal(await (await start("c").client.machine("tally", trimmed)).propose("negate"), 5 + added);
  }));

test("shared machine: a new machine runs the commands of its newest version at once", () =>
  withClients(async ({ start }) => {
    const a = await start("a").client.machine("tally", second);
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
    await assert.rejects(a.waitForVersion(), { message: /or a migration must not propose/ });
    assert.equal(await other.propose("add", 0), 0);
  }));

test("shared machine: a failed migration leaves the old version active, and is tried again", () =>
  withClients(async ({ start }) => {
    const errors: Error[] = [];
    const picky = tally.upgrade({
      migrate: ({ count }: { count: number }) =>
        count === 0 ? assert.fail("nothing counted") : { total: count },
      commands,
    });
    const a = await start("a").client.machine("tally", picky, { onError: (error) => errors.push(error) });
    await assert.rejects(a.waitForVersion(), {
      code: "version-inactive",
      message: /migration to version 2 fails: nothing counted/,
    });
    assert.deepEqual([a.version, errors.length, await a.propose("add", 4)], [1, 1, 4]);
    await a.waitForVersion();
    assert.equal(await a.propose("negate"), -4);
  }));

test("shared machine: commands resume if the migrating replica dies, and an old replica that appears prevents the switch", async () => {
  for (const dies of [true, false])
    await withClients(async ({ start, until, sleep }) => {
      const [one, { client }] = [start("a"), start("old")];
      const first = await client.machine("tally", tally);
      await one.client.machine("tally", second);
      await sleep(1000);
      let resume = null as (() => void) | null;
      // Its vote comes after the pause has begun, and before the migration.
      one.onNext("Put", (send) => new Promise<void>((resolve) => (resume = resolve)).then(send));
      await first.close();
      await until(() => resume !== null);
      assert.notEqual(await client.get(`${prefix}running/pause`), null);
      const old = await client.machine("tally", tally);
      if (dies) one.process.kill();
      else resume?.();
      assert.equal(await old.propose("add", 1, { timeoutMs: 30_000 }), 1);
      await sleep(10_000);
      assert.deepEqual([(await headOf(client)).version, await countOf(old)], [1, 1]);
    });
});

test("shared machine: a command is rejected while a replica lacks it, and stops a replica that meets it later", () =>
  withClients(async ({ start, sleep }) => {
    const extended = defineMachine({
      initial: { count: 0, texts: new Map<string, string>() },
      commands: { ...tally.commands, double: (state) => (state.count *= 2) },
    });
    const cutOff = start("old");
    const old = await cutOff.client.machine("tally", tally);
    const a = await start("a").client.machine("tally", extended);
    await a.propose("add", 1);
    await assert.rejects(a.propose("double"), {
      code: "version-inactive",
      outcome: "refused",
      message: /replica old .* lacks the command double/,
    });
    const heal = cutOff.partition();
    await sleep(30_000);
    assert.equal(await a.propose("double"), 2);
    heal();
    const stopped = {
      code: "machine-stopped",
      message: /command double, which version 1 of this code lacks/,
    };
    await assert.rejects(
      old.read(() => 0, { timeoutMs: 60_000 }),
      stopped,
    );
    await assert.rejects(cutOff.client.machine("tally", tally), stopped);
    await old.close();
    assert.equal(await a.propose("double"), 4);
  }));

test("shared machine: a record that a late request restores after the close does not hold back a version", () =>
  withClients(async ({ start }) => {
    const one = start("a");
    const old = await one.client.machine("tally", tally);
    await old.propose("add", 5);
    const next = await one.client.machine("other", tally);
    const [record = assert.fail()] = await one.client.getAll(`${prefix}running/replica/`);
    await old.close();
    await one.client.put(record.key, record.value, { lease: record.lease });
    const machine = await start("b").client.machine("tally", second);
    await machine.waitForVersion({ timeoutMs: 30_000 });
    assert.deepEqual([await machine.propose("negate"), await countOf(next)], [-5, 0]);
  }));

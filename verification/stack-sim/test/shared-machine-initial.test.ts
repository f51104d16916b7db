/** `cluster.machine`: deploys, canaries and rollbacks that change `initial`. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";

type Counts = Record<string, number>;
type State = Counts & { today: Counts };

const remedy = /does not get .*paid from initial.*add a version with migrate/;

/** A release whose `initial` has these counters, at the top level and in `today`. */
function release(...keys: string[]) {
  const counts = (): Counts => Object.fromEntries(keys.map((key) => [key, 0]));
  return defineMachine({
    initial: { ...counts(), today: counts() } as State,
    commands: {
      add: ({ today }, key: string) => (today[key] = (today[key] as number) + 1),
      addLater: (_, key: string, { setTimer }) =>
        setTimer(key, { afterMs: 1_000, command: "add", input: key }),
      move: ({ today }, [from, to]: [string, string]) => (today[to] = today[from] as number),
      remove: (state, key: string) => Reflect.deleteProperty(state, key),
      reset: (state) => void (state.today = counts()),
    },
  });
}

test("initial: a field that older code erases is there again for reads, timers and migrate", () =>
  withClients(async ({ start, sleep }) => {
    const old = await start("old").client.machine("till", release("cents"));
    const { client } = start("a");
    const a = await client.machine("till", release("cents", "refunds"));
    await a.propose("add", "refunds");
    await a.propose("addLater", "refunds");
    await old.propose("reset");
    await sleep(500);
    assert.deepEqual(await a.read(({ today }) => today, { consistency: "stale" }), { cents: 0, refunds: 0 });
    await old.close();
    await sleep(5_000);
    assert.equal(await a.propose("add", "refunds"), 2);
    await a.close();

    const rolledBack = await client.machine("till", release("cents"));
    await rolledBack.propose("reset");
    await rolledBack.close();
    const next = release("cents", "refunds").upgrade({ migrate: ({ today }) => today, commands: {} });
    const b = await client.machine("till", next);
    await b.activate();
    assert.deepEqual(await b.read((state) => state), { cents: 0, refunds: 0 });
  }));

test("initial: a field that is removed, cleaned up and added again gets its value", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await (await client.machine("till", release("cents", "tips"))).close();
    const without = await client.machine("till", release("cents"));
    await without.propose("remove", "tips");
    await without.close();
    assert.equal(await (await client.machine("till", release("cents", "tips"))).read(({ tips }) => tips), 0);
  }));

test("initial: a renamed field fails at every level and after each restart, until a command sets it", () =>
  withClients(async ({ start, sleep }) => {
    const old = await start("old").client.machine("till", release("cents"));
    await old.propose("add", "cents");
    const { client } = start("a");
    for (let starts = 0; starts < 3; starts++) {
      await using a = await client.machine("till", release("paid"));
      await assert.rejects(a.propose("add", "paid"), { code: "command-failed", message: remedy });
      await assert.rejects(
        a.read(({ paid }) => paid, { consistency: "stale" }),
        remedy,
      );
      await old.close();
      await sleep(1_000);
    }
    const a = await client.machine("till", release("paid"));
    assert.deepEqual([await a.propose("move", ["cents", "paid"]), await a.propose("add", "paid")], [1, 2]);
    assert.equal(await (await client.machine("till", release("cents"))).propose("add", "cents"), 2);
  }));

test("initial: migrate fails if it reads a renamed field, which stays unfilled if migrate passes it on", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await (await client.machine("till", release("cents"))).close();
    const reading = release("paid").upgrade({ migrate: ({ paid }) => ({ total: paid }), commands: {} });
    const a = await client.machine("till", reading);
    await assert.rejects(a.activate(), { code: "version-inactive", message: remedy });
    await a.close();
    const passing = release("paid").upgrade({ migrate: (state) => ({ till: { ...state } }), commands: {} });
    const b = await client.machine("till", passing);
    await assert.rejects(
      b.read(({ till }) => till.today["paid"]),
      remedy,
    );
    await b.activate();
    await assert.rejects(
      b.read(({ till }) => till["paid"]),
      remedy,
    );
  }));

for (const isRunning of [true, false])
  test(`initial: a second canary gets its field, ${isRunning ? "beside" : "after"} the code that the first was rolled back to`, () =>
    withClients(async ({ start, sleep }) => {
      const old = await start("old").client.machine("till", release("cents"));
      const { client } = start("canary");
      await (await client.machine("till", release("cents", "tips"))).close();
      if (!isRunning) await sleep(1_000).then(() => old.close());
      assert.equal(await (await client.machine("till", release("cents", "fees"))).propose("add", "fees"), 1);
    }));

test("initial: a rename is found although older code was the last to start", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const a = await client.machine("till", release("count", "cents"));
    await (await start("old").client.machine("till", release("count"))).close();
    await sleep(1_000);
    await a.close();
    await assert.rejects(
      (await client.machine("till", release("count", "paid"))).propose("add", "paid"),
      remedy,
    );
  }));

test("initial: code opens a machine whose first code has no field in common with it", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    let state: unknown;
    for (const initial of [{ holds: 1 }, { holds: 1, bookings: 2 }, { bookings: 2 }]) {
      await using seats = await client.machine("seats", defineMachine({ initial, commands: {} }));
      state = await seats.read((all) => all);
    }
    assert.deepEqual(state, { holds: 1, bookings: 2 });
  }));

/** `cluster.machine`: the stored formats, and the conversion of a machine of release 0.7.0. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { type Client, type ClientError, defineMachine } from "@quorate/client";
import { applyHoldNotice } from "@quorate/client/embedded";
import { machineKeys } from "@quorate/coordination/machine-layout";
import { dropped, withClients } from "./scripted-clients.ts";
import { countOf, fillLog, headOf, makeCheckpoint, prefix, tally } from "./tally-machine.ts";

/** Stores keys that a release has written. A fixture is never regenerated. That of format 1 has a count of 7, and an `add` in its log. */
async function storeFixture(client: Client, format: 1 | 2): Promise<void> {
  const path = new URL(`fixtures/machine-format-${format}.json`, import.meta.url);
  const keys = JSON.parse(readFileSync(path, "utf8")) as { key: string; version: number; base64: string }[];
  for (const { key, version, base64 } of keys)
    for (let count = 0; count < version; count++) await client.put(key, Buffer.from(base64, "base64"));
}

const withAdd = (add: (state: { count: number }, amount: number) => number) =>
  defineMachine({
    initial: { count: 0, texts: new Map<string, string>() },
    commands: { ...tally.commands, add },
  });

test("machine conversion: the keys of format 1 open and convert, and their IDs stay repeats", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await storeFixture(client, 1);
    const a = await client.machine("tally", tally);
    const expected = { count: 7, texts: new Map([["name", "xxx"]]) };
    const assertKept = async (machine: Pick<typeof a, "propose" | "read">): Promise<void> => {
      assert.equal(await machine.propose("add", 5, { id: "in-checkpoint" }), 5);
      assert.equal(await machine.propose("add", 2, { id: "in-log" }), 7);
      await assert.rejects(machine.propose("add", 3, { id: "in-log" }), { code: "invalid" });
      assert.deepEqual(await machine.read((state) => state), expected);
    };
    await assertKept(a);
    const before = await a.propose("context");
    assert.equal((await headOf(client)).format, 1);

    await a.activate();
    assert.equal((await headOf(client)).format, 2);
    await assertKept(a);
    const after = await a.propose("context");
    assert.ok(after.index > before.index && after.nowMs >= before.nowMs);
    const edited = withAdd(() => assert.fail("the log is run again"));
    await assertKept(await start("b").client.machine("tally", edited));
  }));

for (const change of ["conversion", "checkpoint of format 1"])
  for (const isWritten of [true, false])
    test(`machine conversion: a command with an unknown outcome takes effect once, if it reaches the store ${isWritten ? "before" : "after"} a ${change}`, () =>
      withClients(async (scene) => {
        const [caller, { client }] = [scene.start("a"), scene.start("b")];
        await storeFixture(client, 1);
        const b = await client.machine("tally", tally);
        const a = await caller.client.machine("tally", tally);
        assert.equal(await a.propose("add", 1), 8);
        const lost = Promise.withResolvers<{ send: () => Promise<unknown>; accept: () => void }>();
        const releaseWatches = caller.holdWatches();
        caller.onNextTxn(async (send) => {
          if (isWritten) await send();
          lost.resolve({ send, accept: caller.refuse() });
          throw dropped();
        });
        const proposed = a.propose("add", 10, { timeoutMs: 60_000 });
        const { send, accept } = await lost.promise;
        assert.equal(await countOf(b), isWritten ? 18 : 8);

        await (change === "conversion" ? b.activate() : makeCheckpoint(scene, client, b));
        assert.equal((await headOf(client)).format, change === "conversion" ? 2 : 1);
        await send();
        releaseWatches();
        accept();
        assert.equal(await proposed, 18);
        await send();
        assert.equal(await a.propose("add", 100), 118);
        assert.equal(await countOf(b), 118);
      }));

test("machine conversion: commands of format 1 wait while a replica of 0.7.0 migrates the state", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    await storeFixture(client, 1);
    const a = await client.machine("tally", tally);
    await client.put(prefix + machineKeys.pause, "old replica-7");
    const proposed = a.propose("add", 1, { timeoutMs: 60_000 });
    await sleep(2000);
    assert.equal(await countOf(a), 7);
    await client.delete(prefix + machineKeys.pause);
    assert.equal(await proposed, 8);
  }));

test("machine conversion: older code opens a machine of format 1 that it cannot run, and only its calls fail", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await storeFixture(client, 1);
    const commands = { drop: tally.commands.drop };
    const older = defineMachine({ initial: { count: 0, texts: new Map<string, string>() }, commands });
    const assertStopped = async (message: RegExp): Promise<void> => {
      const errors: ClientError[] = [];
      const onError = (error: Error): number => errors.push(error as ClientError);
      await using machine = await client.machine("tally", older, { onError });
      await assert.rejects(machine.propose("drop", "name"), { code: "machine-stopped", message });
      await assert.rejects(countOf(machine), { code: "machine-stopped", message });
      await assert.rejects(machine.activate(), { code: "machine-stopped", message });
      assert.deepEqual(
        errors.map(({ code }) => code),
        ["machine-stopped"],
      );
      await client.withLock("job", () => undefined);
      assert.equal((await headOf(client)).format, 1);
    };
    await assertStopped(/has run the command add/);
    await client.put(prefix + machineKeys.head, JSON.stringify({ ...(await headOf(client)), version: 2 }));
    await assertStopped(/version 2 is active/);
  }));

test("machine conversion: a command of format 1 that meets an uninitialized constant rejects the open", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await storeFixture(client, 1);
    const definition = withAdd((state, amount) => (state.count += amount * factor));
    await assert.rejects(client.machine("tally", definition), {
      code: "machine-stopped",
      message: /'factor' before initialization.*declare that before/,
    });
    const factor = 1;
    assert.equal(await countOf(await client.machine("tally", definition)), 7);
  }));

test("machine conversion: a replica that meets an uninitialized constant after its open stops, and converts nothing", () =>
  withClients(async (scene) => {
    const { client } = scene.start("a");
    await storeFixture(client, 1);
    const a = await client.machine("tally", tally);
    await makeCheckpoint(scene, client, a);
    const definition = withAdd((state, amount) => (state.count += amount * factor));
    const b = await scene.start("b").client.machine("tally", definition);
    assert.equal(await a.propose("add", 1), 8);
    await assert.rejects(b.activate(), { code: "machine-stopped", message: /before initialization/ });
    const factor = 1;
    assert.equal(await countOf(a), 8);
  }));

test("shared machine: the keys of format 2 open with every kind of change, and with their IDs and fields", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await storeFixture(client, 2);
    const never = (_state: unknown, _input: unknown): unknown => assert.fail("a command has run");
    const initial: Record<string, unknown> = { count: 0, deleted: 1 };
    const commands = { add: never, reject: never, store: never };
    const a = await client.machine("tally", defineMachine({ initial, commands }));
    assert.equal(await a.propose("add", 5, { id: "in-checkpoint" }), 5);
    assert.equal(await a.propose("add", 2, { id: "in-log" }), 7);
    assert.equal(await a.propose("store", { length: 2, key: "k" }, { id: "with-object" }), undefined);
    for (const [id, code] of Object.entries({ "error-in-checkpoint": "early", "error-in-log": "late" }))
      await assert.rejects(a.propose("reject", code, { id }), ({ cause }: ClientError) => {
        assert.partialDeepStrictEqual(cause, Object.assign(new RangeError("rejected"), { code }));
        return true;
      });
    const state = await a.read((all) => all);
    const primitives = [undefined, null, true, false, -1.5, Number.NaN, -5n, "\ud800"];
    const objects = [new Date(3000), Uint8Array.of(7), new Set([1]), new Map([[1, 2]])];
    assert.deepEqual(state, {
      count: 7,
      texts: new Map(Object.entries({ name: "Zürich", k: "xx" })),
      list: [{ n: 2 }, { n: 6 }, { n: 30 }, { n: 4 }],
      tags: new Set(["b", "c"]),
      emptied: new Map(),
      at: new Date(2000),
      bytes: Uint8Array.of(1, 9, 3),
      plain: { kept: 2 },
      added: { limit: 3 },
      alias: { n: 2 },
      values: { first: { n: 2 }, all: [...primitives, ...objects] },
    });
    assert.equal(state.alias, state.list[0]);
    assert.equal(state.alias, state.values.first);
  }));

test("machine conversion: a replay with a TypeError is reported, and neither converted nor trimmed by itself", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    applyHoldNotice(client, { releases: "current" });
    await storeFixture(client, 1);
    let config = undefined as unknown as { factor: number };
    const definition = withAdd((state, amount) => (state.count += amount * config.factor));
    const errors: string[] = [];
    const early = await client.machine("tally", definition, {
      onError: ({ message }) => errors.push(message),
    });
    await fillLog(early);
    await sleep(10_000);
    await early.close();
    assert.match(errors.join(), /^machine "tally" is not converted, .*TypeError.*restart/);
    config = { factor: 1 };
    assert.equal(await countOf(await client.machine("tally", definition)), 7);
    assert.equal((await headOf(client)).format, 2);
  }));

test("machine conversion: fields that commands have deleted stay deleted, however many initial has", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    applyHoldNotice(client, { releases: "mixed" });
    const seats = Array.from({ length: 30 }, (_, at) => `seat${at}`);
    const hall = defineMachine({
      initial: Object.fromEntries(seats.map((seat) => [seat, "free"])),
      commands: { sell: (state, seat: string) => Reflect.deleteProperty(state, seat) },
    });
    const a = await client.machine("tally", hall);
    await Promise.all(seats.map((seat) => a.propose("sell", seat)));
    assert.equal((await headOf(client)).format, 1);
    await a.activate();
    assert.deepEqual(await a.read((state) => state), {});
  }));

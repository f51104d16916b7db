/** `cluster.machine`: the stored formats, and the conversion of a machine of release 0.7.0. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { type Client, type ClientError, defineMachine } from "@quorate/client";
import { machineKeys } from "@quorate/coordination/machine-layout";
import { FormerMachine } from "@quorate/testkit/fixtures/former-machine";
import { dropped, withClients } from "./scripted-clients.ts";
import { countOf, headOf, prefix, tally } from "./tally-machine.ts";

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

/** The keys of the machine with their revisions, except the replicas' records. */
const storedKeys = async (client: Client): Promise<string[]> =>
  (await client.getAll(prefix))
    .map((one) => `${one.keyText()} ${one.modRevision}`)
    .filter((line) => !line.startsWith(prefix + machineKeys.running));

const unconverted = {
  code: "failed-precondition",
  outcome: "refused",
  message: /format of Quorate 0\.7\.0.*quorate machine activate/,
};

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
    assert.deepEqual(await a.read((state) => state), expected);

    await a.activate();
    assert.equal((await headOf(client)).format, 2);
    await assertKept(a);
    const edited = withAdd(() => assert.fail("the log is run again"));
    await assertKept(await start("b").client.machine("tally", edited));
  }));

for (const isEmbedded of [false, true])
  test(`machine conversion: a replica of ${isEmbedded ? "join()" : "connect()"} rejects commands of format 1, and writes nothing unasked`, () =>
    withClients(async ({ start, sleep }) => {
      const { client } = start("a");
      const former = await FormerMachine.create(client, prefix, tally);
      await former.append("add", 7, "first");
      // A log of this size is due for a checkpoint in format 2.
      await former.append("pad", "x".repeat(300 * 1024));
      const before = await storedKeys(client);
      const a = await client.machine("tally", tally);
      await assert.rejects(a.propose("add", 1), unconverted);
      await assert.rejects(a.propose("add", 7, { id: "first" }), unconverted);
      await sleep(120_000);
      assert.equal(await countOf(a), 7);
      await a.close();
      assert.deepEqual(await storedKeys(client), before);
    }, isEmbedded));

const lateSetUps: Record<string, (factor: { value?: number }) => number> = {
  "throws an Error": ({ value }) => value ?? assert.fail("no factor"),
  "throws a TypeError": ({ value }) => (value as number).valueOf(),
  "gives another state": ({ value }) => value ?? 0,
};

for (const [mistake, factorOf] of Object.entries(lateSetUps))
  test(`machine conversion: a replay that ${mistake} before the program is set up is never stored, and a corrected program has all data`, () =>
    withClients(async ({ start, sleep }) => {
      const { client } = start("a");
      await storeFixture(client, 1);
      const before = await storedKeys(client);
      const factor: { value?: number } = {};
      const definition = withAdd((state, amount) => (state.count += amount * factorOf(factor)));
      const early = await client.machine("tally", definition);
      factor.value = 1;
      await sleep(60_000);
      await assert.rejects(early.activate(), {
        code: "version-inactive",
        message: /gives another state now.*not converted.*before the machine is opened/,
      });
      await early.close();
      assert.deepEqual(await storedKeys(client), before);

      const corrected = await start("b").client.machine("tally", definition);
      assert.equal(await countOf(corrected), 7);
      await corrected.activate();
      assert.equal(await corrected.propose("add", 1), 8);
    }, true));

test("machine conversion: without memory for a second copy it stores nothing, and succeeds once there is room", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const former = await FormerMachine.create(client, prefix, tally);
    await former.append("store", { key: "large", length: 100_000 });
    const a = await client.machine("tally", tally);
    const before = await storedKeys(client);
    const { dataBudget } = client["coordinator"];
    const filling = 2 * dataBudget["pool"].limitBytes;
    dataBudget.add(filling);
    await assert.rejects(a.activate(), { code: "too-large", message: /second copy.*--max-old-space-size/ });
    assert.deepEqual(await storedKeys(client), before);
    dataBudget.add(-filling);
    await a.activate();
    assert.equal(await a.propose("drop", "large"), true);
  }));

test("machine conversion: a replay that meets an uninitialized constant is not converted", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await storeFixture(client, 1);
    const definition = withAdd((state, amount) => (state.count += amount * factor));
    const early = await client.machine("tally", definition);
    const factor = 1;
    await assert.rejects(early.activate(), { code: "version-inactive", message: /gives another state now/ });
    assert.equal(await countOf(await start("b").client.machine("tally", definition)), 7);
  }));

test("machine conversion: a logged command that has always thrown does not prevent it, and keeps its outcome", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const former = await FormerMachine.create(client, prefix, tally);
    await former.append("add", 3);
    await former.append("add", -4, "overdraft");
    await former.append("store", null);
    const a = await client.machine("tally", tally);
    await a.activate();
    assert.equal(await a.propose("add", 10), 13);
    await assert.rejects(a.propose("add", -4, { id: "overdraft" }), {
      code: "command-failed",
      message: /overdrawn/,
    });
  }));

test("machine conversion: a replica follows the commands and checkpoints of an earlier release, and another replica's conversion", () =>
  withClients(async ({ start }) => {
    const [reader, { client }] = [start("a"), start("b")];
    const former = await FormerMachine.create(client, prefix, tally);
    const a = await reader.client.machine("tally", tally);
    const changes: { command: string | null; index: number }[] = [];
    a.onChange((change) => changes.push(change));
    await former.append("add", 1);
    assert.equal(await countOf(a), 1);
    await former.trim();
    await former.append("add", 2);
    assert.equal(await countOf(a), 3);
    const accept = reader.refuse();
    await former.append("add", 4);
    accept();
    assert.equal(await countOf(a), 7);

    const b = await client.machine("tally", tally);
    const releaseWatches = reader.holdWatches();
    await b.activate();
    // This replica has not seen the conversion yet, and must not reject the command.
    const proposed = a.propose("add", 8);
    assert.equal(await countOf(b), 7);
    releaseWatches();
    assert.equal(await proposed, 15);
    assert.deepEqual(
      changes.map(({ command }) => command),
      ["add", null, "add", null, null, "add"],
    );
    const indexes = changes.filter(({ command }) => command !== null).map(({ index }) => index);
    assert.deepEqual(
      indexes,
      [...new Set(indexes)].sort((one, other) => one - other),
    );
  }));

/** Asserts the result of an activation that has ended. */
type Check = (activated: Promise<void>, count: () => Promise<number>) => Promise<void>;

/** Runs `interfere` before each transaction of an activation in turn, each time with a new machine. */
async function beforeEachTxn(
  interfere: (former: FormerMachine, client: Client) => Promise<Check>,
): Promise<void> {
  for (let at = 0, isReached = true; isReached; at++)
    await withClients(async ({ start }) => {
      const [converter, { client }] = [start("a"), start("b")];
      const former = await FormerMachine.create(client, prefix, tally);
      await former.append("add", 1);
      const a = await converter.client.machine("tally", tally);
      let check: Check | undefined;
      const intercept = (left: number): void =>
        converter.onNextTxn(async (send) => {
          if (left > 0) intercept(left - 1);
          else if ((await headOf(client)).format === 1) check = await interfere(former, client);
          return send();
        });
      intercept(at);
      const activated = a.activate();
      await activated.catch(() => undefined);
      isReached = check !== undefined;
      assert.ok(isReached || at > 4, `only ${at} transactions were intercepted`);
      await check?.(activated, () => countOf(a));
    });
}

for (const trims of [false, true])
  test(`machine conversion: a command that an earlier release logs${trims ? " and trims" : ""} during it takes effect once`, () =>
    beforeEachTxn(async (former, client) => {
      assert.ok(await former.append("add", 10));
      if (trims) await former.trim();
      return async (activated, count) => {
        await activated;
        assert.equal((await headOf(client)).format, 2);
        assert.equal(await former.append("add", 100), false);
        assert.equal(await count(), 11);
      };
    }));

test("machine conversion: a replica of 0.7.0 that starts during it prevents it", () =>
  beforeEachTxn(async (former, client) => {
    await former.runReplica();
    return async (activated) => {
      await assert.rejects(activated, {
        code: "version-inactive",
        message: /replica old runs Quorate 0\.7\.0/,
      });
      assert.equal((await headOf(client)).format, 1);
    };
  }));

test("machine conversion: a conversion whose response is lost succeeds once", () =>
  withClients(async ({ start }) => {
    const [converter, { client }] = [start("a"), start("b")];
    await storeFixture(client, 1);
    const a = await converter.client.machine("tally", tally);
    let headId = "";
    const intercept = (): void =>
      converter.onNextTxn(async (send) => {
        const response = await send();
        const head = await headOf(client);
        if (head.format === 1) intercept();
        else headId = head.id;
        return head.format === 1 ? response : Promise.reject(dropped());
      });
    intercept();
    await a.activate();
    assert.equal((await headOf(client)).id, headId);
    assert.equal(await a.propose("add", 1), 8);
  }));

test("machine conversion: a waiting migration is read before it, and runs after it", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    await storeFixture(client, 1);
    const tenfold = tally.upgrade({
      migrate: (state) => ({ ...state, count: 10 * state.count }),
      commands: tally.commands,
    });
    const a = await client.machine("tally", tenfold);
    assert.deepEqual([a.version, await countOf(a)], [1, 70]);
    await a.activate();
    assert.deepEqual([a.version, await a.propose("add", 1)], [2, 71]);
  }));

test("shared machine: a new machine has format 2, also beside a replica of 0.7.0", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const record = { replica: "old", version: 1, commands: {}, wallMs: 1 };
    await client.put(`${prefix}${machineKeys.formerReplicas}old`, JSON.stringify(record));
    assert.equal(await (await client.machine("tally", tally)).propose("add", 1), 1);
    assert.equal((await headOf(client)).format, 2);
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

test("machine conversion: fields that commands have deleted stay deleted, however many initial has", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const seats = Array.from({ length: 30 }, (_, at) => `seat${at}`);
    const hall = defineMachine({
      initial: Object.fromEntries(seats.map((seat) => [seat, "free"])),
      commands: { sell: (state, seat: string) => Reflect.deleteProperty(state, seat) },
    });
    const former = await FormerMachine.create(client, prefix, hall);
    for (const seat of seats) await former.append("sell", seat);
    const a = await client.machine("tally", hall);
    await a.activate();
    assert.deepEqual(await a.read((state) => state), {});
  }));

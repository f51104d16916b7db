/** Mistakes that a program can make with its own state machine. None may lead to a wrong state without an error. */

import assert from "node:assert/strict";
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { inspect, isDeepStrictEqual } from "node:util";
import { encodeEntry, MachineRunner } from "@quorate/machine";
import { defineMachine, type Machine } from "@quorate/machine/define";
import { rescueMember, startMember } from "@quorate/machine-member/node";
import type { StateMachine } from "@quorate/member";
import { makeNodeHost, type NodeSettings } from "@quorate/member/node";
import { freePorts, scratch, until } from "@quorate/testkit";
import { MachineMember } from "../../packages/machine-member/src/typed/machine-member.ts";

const options = { timeout: 60_000 };

async function makeCluster(context: TestContext, names: readonly string[] = ["a"]) {
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
  const running = new Map<string, { stop(): Promise<void> }>();
  context.after(() => Promise.all([...running.values()].map((one) => one.stop())));
  const directory = scratch(context);
  const settingsOf = (name: string) => ({
    name,
    peers,
    dataDir: join(directory, name),
    exitOnFailure: false,
  });
  const restart = async <Started extends { stop(): Promise<void> }>(
    name: string,
    start: () => Promise<Started>,
  ) => {
    await running.get(name)?.stop();
    const started = await start();
    running.set(name, started);
    return started;
  };
  return {
    directory,
    peers,
    settingsOf,
    restart,
    typed: <State, Commands>(
      name: string,
      machine: Machine<State, Commands>,
      more: Partial<NodeSettings> = {},
    ) => restart(name, () => startMember({ ...settingsOf(name), ...more, machine })),
    bytes: <Result>(stateMachine: StateMachine<Result>) =>
      restart("a", () => startMember({ ...settingsOf("a"), stateMachine })),
  };
}

/** Keeps the first byte of each command. */
function recorder(result: (byte: number) => unknown = (byte) => byte) {
  const seen: number[] = [];
  const machine: StateMachine = {
    apply: (commands) =>
      commands.map(({ data: [byte = 0] }) => {
        seen.push(byte);
        return result(byte);
      }),
    snapshot: () => Uint8Array.from(seen),
    restore: () => ({ write: (chunk) => void seen.push(...chunk), finish() {}, abort() {} }),
  };
  return { ...machine, seen };
}

const deposit = (state: { balance: number }, amount: number) => (state.balance += amount);
const withdraw = (state: { balance: number }, amount: number) => (state.balance -= amount);
const older = defineMachine({ initial: { balance: 0 }, commands: { deposit } });
const newer = defineMachine({ initial: { balance: 0 }, commands: { deposit, withdraw } });

test(
  "an added command waits for the running members, and stops one that was down",
  options,
  async (context) => {
    const { typed } = await makeCluster(context, ["a", "b", "c"]);
    const [, , c] = await Promise.all([typed("a", older), typed("b", older), typed("c", older)]);
    await typed("b", newer);
    const a = await typed("a", newer);
    await a.member.ready();
    assert.equal(await a.propose("deposit", 100), 100);
    await assert.rejects(a.propose("withdraw", 30), {
      code: "version-inactive",
      definite: true,
      message: /member c .* lacks the command withdraw/,
    });
    await c.stop();
    await a.member.ready();
    assert.equal(await a.propose("withdraw", 30), 70);
    const late = await typed("c", older);
    assert.match((await late.member.failed).message, /lacks the command withdraw.*deploy/);
    assert.equal(await (await typed("c", newer)).read((state) => state.balance), 70);
  },
);

test(
  "a replay stops at a missing command, even if it is the first of the cluster",
  options,
  async (context) => {
    const { typed } = await makeCluster(context);
    const first = await typed("a", newer);
    const results = await Promise.all([first.propose("withdraw", 1), first.propose("deposit", 5)]);
    assert.deepEqual(results, [-1, 4]);
    assert.match((await (await typed("a", older)).member.failed).message, /lacks the command withdraw/);
  },
);

test("a command that release 0.6.0 has skipped is skipped in a replay too", options, async (context) => {
  const { typed } = await makeCluster(context);
  const a = await typed("a", older);
  await a.propose("deposit", 100);
  await a.member.propose(encodeEntry({ kind: "command", name: "withdraw", input: 30 }));
  assert.equal(await (await typed("a", older)).read((state) => state.balance), 100);
});

test("a member checks and copies bytes at the call", options, async (context) => {
  const machine = recorder();
  const member = await (await makeCluster(context)).bytes(machine);
  const session = await member.openSession();
  member.onRequest(async (_, bytes) => ((await Promise.resolve(bytes[0])) === 0 ? ("text" as never) : bytes));
  const calls = [
    (bytes: Uint8Array) => member.propose(bytes),
    (bytes: Uint8Array) => member.proposeInTerm(bytes, member.term),
    (bytes: Uint8Array) => session.propose(bytes),
    async (bytes: Uint8Array) => (await member.request(member.id, bytes, 5000))[0],
  ];
  for (const call of calls) {
    for (const wrong of ["42", [1], new ArrayBuffer(1), new Uint16Array(1), undefined])
      await assert.rejects(call(wrong as never), { code: "invalid", definite: true, message: /Uint8Array/ });
    const buffer = Buffer.alloc(1);
    assert.deepEqual(await Promise.all([1, 2, 3].map((byte) => call(buffer.fill(byte)))), [1, 2, 3]);
  }
  assert.equal(machine.seen.length, 9);
  await assert.rejects(member.request(member.id, Uint8Array.of(0), 5000), /response .*Uint8Array/);
});

test(
  "an async method is rejected at the start, and a promise when it is returned",
  options,
  async (context) => {
    const { bytes } = await makeCluster(context);
    const late = () => Promise.reject(new Error("late")) as never;
    for (const name of ["apply", "snapshot", "restore", "checkCommand"])
      await assert.rejects(bytes({ ...recorder(), [name]: async () => late() }), {
        code: "invalid",
        message: new RegExp(`${name} .*must be synchronous`),
      });
    const checked = await bytes({ ...recorder(), checkCommand: late });
    await assert.rejects(checked.propose(Uint8Array.of(1)), /checkCommand .*must be synchronous/);
    const promising = await bytes(recorder(() => Promise.resolve(1)));
    await assert.rejects(promising.propose(Uint8Array.of(2)), {
      definite: false,
      message: /must be synchronous/,
    });
    await promising.snapshot();
    for (const name of ["write", "finish"]) {
      const restore = () => ({ ...recorder().restore(), [name]: late });
      await assert.rejects(bytes({ ...recorder(), restore }), new RegExp(`${name} .*must be synchronous`));
    }
    const intact = recorder();
    assert.deepEqual(await (await bytes(intact)).read(() => intact.seen), [2]);
  },
);

test("a result that a session cannot store stops no member, also in a replay", options, async (context) => {
  const { bytes } = await makeCluster(context);
  const session = await (await bytes(recorder(BigInt))).openSession();
  assert.equal(await session.propose(Uint8Array.of(1)), 1n);
  const results = { encode: () => "text" as never, decode: () => assert.fail() };
  const machine = { ...recorder(), results };
  const member = await bytes(machine);
  assert.equal(await (await member.openSession()).propose(Uint8Array.of(2)), 2);
  await member.snapshot();
  assert.deepEqual(machine.seen, [1, 2]);
});

test("a member of another machine is rejected by the cluster and by the data", options, async (context) => {
  const named = (name: string) => defineMachine({ name, initial: { balance: 0 }, commands: { deposit } });
  const { typed, peers, settingsOf } = await makeCluster(context, ["a", "b"]);
  const [a] = await Promise.all([typed("a", older), typed("b", older)]);
  await a.propose("deposit", 5);
  const rejectsStranger = async (machine: Machine<object, object>): Promise<void> => {
    const stop = new AbortController();
    const started = startMember({
      ...{ name: "c", dataDir: settingsOf("c").dataDir, listen: "127.0.0.1:0", machine },
      join: Object.values(peers),
      signal: stop.signal,
      onEvent: ({ event }) => {
        if (event.kind === "join-waiting" && /another machine/.test(event.reason)) stop.abort();
      },
    });
    await assert.rejects(
      started.then((one) => one.stop()),
      { code: "aborted" },
    );
    await assert.rejects(typed("b", machine), { code: "wrong-cluster", message: /another machine/ });
  };
  await rejectsStranger(defineMachine({ initial: { items: [] }, commands: {} }) as never);

  // A rolling deploy adds a name, and then a version with other fields.
  await typed("b", named("bank"));
  await typed("a", named("bank"));
  await rejectsStranger(named("shop"));
  const next = named("bank").upgrade({ migrate: ({ balance }) => ({ cents: 100 * balance }), commands: {} });
  await typed("b", next);
  const upgraded = await typed("a", next);
  await upgraded.waitForVersion({ timeoutMs: 20_000 });
  assert.deepEqual(await upgraded.read((state) => state), { cents: 500 });
  assert.equal(upgraded.member.members().length, 2);
});

test("a rescue changes no old data, and can be repeated after a failure", options, async (context) => {
  const { bytes, directory, settingsOf } = await makeCluster(context);
  const survivor = await bytes(recorder());
  await survivor.propose(Uint8Array.of(1));
  const { dataDir } = settingsOf("a");
  const newDataDir = join(directory, "new");
  const rescue = (stateMachine: StateMachine) =>
    rescueMember({ name: "a", newToken: "next", address: "127.0.0.1:1", dataDir, newDataDir, stateMachine });
  await assert.rejects(rescue(recorder()), { code: "locked" });
  await survivor.stop();
  // A start would repair this copy of the vote.
  writeFileSync(join(dataDir, "state-a"), "torn");
  appendFileSync(join(dataDir, "notes.txt"), "mine");
  const files = () => readdirSync(dataDir).map((name) => [name, readFileSync(join(dataDir, name))]);
  const before = files();
  const durable = { appliedIndex: 3 } as never;
  await assert.rejects(rescue({ ...recorder(), durable }), { code: "refused", message: /isStateCopy/ });
  await assert.rejects(rescue(recorder(() => assert.fail("a bug"))), /a bug/);
  const machine = recorder();
  await rescue(machine);
  assert.deepEqual(machine.seen, [1]);
  assert.ok(isDeepStrictEqual(files(), before));
});

test("a foreign file in a new data directory is named, and never deleted", options, async (context) => {
  const { bytes, settingsOf } = await makeCluster(context);
  const { dataDir } = settingsOf("a");
  mkdirSync(dataDir);
  writeFileSync(join(dataDir, "shop.db"), "");
  await assert.rejects(bytes(recorder()), { code: "exists", message: /shop\.db/ });
  // An interrupted first start leaves this file.
  writeFileSync(join(dataDir, "identity-draft"), "");
  await bytes(recorder());
  assert.ok(existsSync(join(dataDir, "shop.db")));
});

test("deep comparisons and copies see the entries of a Map or Set of the state", options, async (context) => {
  const machine = defineMachine({
    initial: { one: { map: new Map([[1, 1]]) }, other: { map: new Map([[1, 2]]) }, set: new Set([1]) },
    commands: {
      nested: (state) => isDeepStrictEqual(state.one, state.other),
      changed: (state) => isDeepStrictEqual(state.one.map.set(1, 2), state.other.map),
      plain: ({ set }) => [isDeepStrictEqual(new Set([1]), set), isDeepStrictEqual(set, new Set([2]))],
      copied: ({ set, other }) => [[...set], new Set([2]).union(set), new Set(set), new Map(other.map)],
      shown: ({ set }) => [Object.prototype.toString.call(set), set instanceof Set, inspect(set)],
      borrowed: ({ other }) => Map.prototype.get.call(other.map, 1) as unknown,
      borrowedLater: ({ set }) => void (set.constructor === Set && Set.prototype.add.call(set, 2)),
      borrowedRead({ other: { map } }) {
        const get = (key: number): unknown => Map.prototype.get.call(map, key);
        const first = map.constructor === Map && get(1);
        return [first, map.set(5, 3) && get(5), map.delete(5) && Map.prototype.has.call(map, 5)];
      },
      consuming: ({ set }, items: number[]) => [items.shift(), isDeepStrictEqual(set, new Set(items))],
      cloned: ({ set }) => structuredClone(set),
    },
  });
  const a = await (await makeCluster(context)).typed("a", machine);
  assert.equal(await a.propose("nested"), false);
  await assert.rejects(
    a.read((state) => isDeepStrictEqual(state.one, state.other)),
    /compare copies/,
  );
  await assert.rejects(a.propose("borrowed"), /incompatible receiver/);
  await assert.rejects(a.propose("borrowedLater"), /not through its class/);
  assert.deepEqual(await a.propose("borrowedRead"), [2, 3, false]);
  assert.deepEqual(await a.propose("consuming", [0, 1]), [0, true]);
  assert.equal(await a.propose("changed"), true);
  assert.deepEqual(await a.propose("plain"), [true, false]);
  assert.deepEqual(await a.propose("copied"), [[1], new Set([1, 2]), new Set([1]), new Map([[1, 2]])]);
  assert.deepEqual(await a.propose("shown"), ["[object Set]", true, "Set(1) { 1 }"]);
  await assert.rejects(a.propose("cloned"), { code: "command-failed", message: /could not be cloned/ });
});

test("a deep comparison in an entry of 0.7.0 fails in a replay, as it did then", () => {
  const runner = new MachineRunner(
    defineMachine({
      initial: { set: new Set([1]) },
      commands: { has: ({ set }) => isDeepStrictEqual(set, new Set([1])) },
    }),
  );
  const command = runner.encode({ kind: "command", name: "has", input: undefined }, true);
  const entries = [command, runner.encode({ kind: "mark", topic: "outcomes" }, true), command];
  const [before, , after] = runner.apply(entries.map((data, at) => ({ index: at + 2, term: 1, data })));
  assert.match(before?.kind === "threw" ? before.message : "", /compare copies/);
  assert.deepEqual(after, { kind: "returned", value: true });
});

test("a proposal inside a command is rejected", options, async (context) => {
  const inner: Promise<unknown>[] = [];
  let propose = (): Promise<unknown>[] => [];
  const machine = defineMachine({
    initial: { bonuses: 0 },
    commands: { signUp: () => void inner.push(...propose()), pay: (state) => ++state.bonuses },
  });
  const a = await (await makeCluster(context)).typed("a", machine);
  const session = await a.openSession();
  propose = () => [a.propose("pay"), session.propose("pay")];
  await a.propose("signUp");
  const raw = await (await makeCluster(context)).bytes(
    recorder((byte) => byte === 1 && inner.push(...propose())),
  );
  const rawSession = await raw.openSession();
  propose = () => [raw.propose(Uint8Array.of(2)), rawSession.propose(Uint8Array.of(2))];
  await raw.propose(Uint8Array.of(1));
  assert.equal(inner.length, 4);
  for (const call of inner) await assert.rejects(call, { code: "invalid", message: /inside a command/ });
  assert.equal(await a.propose("pay"), 1);
});

test("a proposal inside a migration is rejected", options, async (context) => {
  const inner: Promise<unknown>[] = [];
  const cluster = await makeCluster(context);
  const first = defineMachine({ initial: { bonuses: 0 }, commands: { pay: (state) => ++state.bonuses } });
  const other = await (await makeCluster(context)).typed("a", first);
  const second = first.upgrade({
    migrate(state) {
      inner.push(other.propose("pay"));
      return state;
    },
    commands: first.commands,
  });
  await (await cluster.typed("a", first)).propose("pay");
  await (await cluster.typed("a", second)).waitForVersion();
  assert.ok(inner.length > 0);
  for (const call of inner) await assert.rejects(call, { code: "invalid", message: /or a migration/ });
  assert.equal(await other.propose("pay"), 1);
});

test(
  "a member whose clock is far ahead cannot propose, at its start or just after a jump",
  options,
  async (context) => {
    const cluster = await makeCluster(context, ["a", "b", "c"]);
    const machine = defineMachine({
      initial: { times: [] as number[] },
      commands: {
        note: ({ times }, _: undefined, { nowMs }) => times.push(nowMs),
        plain: ({ times }) => times.push(0),
      },
    });
    let aheadMs = 3_600_000;
    // The members share this process, so only the stamps get the wrong time, as before a ping has shown it.
    const runner = new MachineRunner(machine);
    const startAhead = async () => {
      const member = await startMember({ ...cluster.settingsOf("a"), stateMachine: runner });
      const wallNow = () => Date.now() + aheadMs;
      return new MachineMember<{ times: number[] }, typeof machine.commands>(
        member,
        runner,
        makeNodeHost().clock,
        wallNow,
      );
    };
    const starting = cluster.restart("a", startAhead);
    const [b] = await Promise.all([cluster.typed("b", machine), cluster.typed("c", machine)]);
    const a = await starting;
    const refusal = { code: "refused", definite: true, message: /ahead/ };
    await assert.rejects(a.propose("note"), refusal);
    aheadMs = 0;
    const counts = await Promise.all([
      a.propose("note", undefined, { id: "x" }),
      a.propose("plain"),
      a.propose("note", undefined, { id: "y" }),
    ]);
    assert.deepEqual(counts, [1, 2, 3]);
    aheadMs = 3_600_000;
    await assert.rejects(a.propose("note"), refusal);
    assert.equal(await b.propose("note"), 4);
    assert.ok(await b.read(({ times }) => Math.max(...times) <= Date.now()));
  },
);

test("stop finishes the commands in flight, and rejects later ones", options, async (context) => {
  const a = await (await makeCluster(context)).typed("a", older);
  const raw = await (await makeCluster(context)).bytes(recorder());
  const [session, rawSession] = [await a.openSession(), await raw.openSession()];
  const calls = [
    () => a.propose("deposit", 1),
    () => session.propose("deposit", 1),
    () => raw.propose(Uint8Array.of(1)),
    () => rawSession.propose(Uint8Array.of(1)),
  ];
  const inFlight = Promise.all([...calls, ...calls].map((call) => call()));
  const stopped = Promise.all([a.stop(), raw.stop()]);
  for (const call of calls) await assert.rejects(call(), { code: "stopped", definite: true });
  await Promise.all([inFlight, stopped]);
});

test("a new version does not wait for a standby that has stopped in order", options, async (context) => {
  const { typed, peers } = await makeCluster(context, ["a", "b"]);
  const forming = (name: string) => ({
    peers: [],
    listen: peers[name] as string,
    join: [peers["a"] as string],
  });
  const a = await typed("a", older, { ...forming("a"), bootstrapExpect: 1 });
  const b = await typed("b", older, forming("b"));
  await b.member.ready();
  await b.stop();
  await until(() => a.member.hasDeparted(b.member.id));
  const upgraded = await typed("a", older.upgrade({ commands: newer.commands }), forming("a"));
  await upgraded.waitForVersion({ timeoutMs: 15_000 });
  assert.equal(upgraded.member.members().length, 2);
});

/** A typed machine's state: its encoding, and commands that are atomic and survive snapshots. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { conflictOf } from "@quorate/foundation/machine-conflict";
import { FormatError } from "@quorate/foundation/record-reader";
import type { SnapshotReader } from "@quorate/foundation/state-machine";
import { checkStateMachine } from "@quorate/member";
import { randomStream } from "@quorate/testkit/random";
import { defineMachine, type MachineVersion } from "../src/define-machine.ts";
import { encodeEntry, type MachineOutcome, MachineRunner } from "../src/index.ts";
import { identityOf } from "../src/machine-identity.ts";
import { runCommand, runQuery } from "../src/transaction.ts";

function run(runner: MachineRunner, name: string, input?: unknown): MachineOutcome {
  const data = runner.encode({ kind: "command", name, input });
  return runner.apply([{ index: 1, term: 1, data }])[0] as MachineOutcome;
}

/** Reads the rest of a snapshot. */
function bytesOf(reader: SnapshotReader): Uint8Array {
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) chunks.push(chunk);
  reader.close();
  return Buffer.concat(chunks);
}

function restored(machine: MachineVersion, snapshot: Uint8Array): MachineRunner {
  const runner = new MachineRunner(machine);
  const writer = runner.restore();
  writer.write(snapshot);
  writer.finish();
  return runner;
}

const stateOf = (runner: MachineRunner): unknown => runner.query((state) => state);
/** Unlike deepEqual, this shows the order of keys. */
const shown = (value: unknown): string => inspect(value, { depth: null, maxArrayLength: null });

function everyKind() {
  const shared = { n: 1 };
  return {
    primitives: [undefined, null, true, false, 300, -1.5, -0, Number.NaN, -(2n ** 70n), "\ufeffé", "\ud800"],
    map: new Map<unknown, unknown>([
      ["z", shared],
      [1, shared],
    ]),
    set: new Set(["b", "a"]),
    date: new Date(1e12),
    bytes: Uint8Array.of(0, 255),
    bare: Object.assign(Object.create(null) as object, { x: 1 }),
    own: JSON.parse('{"__proto__":1}') as unknown,
  };
}

const empty: { value: unknown } = { value: null };
const holder = defineMachine({
  initial: empty,
  commands: { put: (state, value: unknown) => void (state.value = value) },
});

/** Format 1. Later releases must read these bytes: never regenerate them. */
const fixture = {
  entry:
    "01010b010e01070576616c75650100037075740e07070a7072696d6974697665730d07036d6170100703736574110704646174650b0480a094a58d1d070562797465730c0200ff0704626172650f07036f776e0e0b0001030204ac0205000000000000f8bf050000000000000080060901123430303030303030303030303030303030300705efbbbfc3a9080100d80207017a0e04010a08020701620701610107017804010107095f5f70726f746f5f5f04010107016e0401",
  snapshot:
    "514d43480101010e01070576616c75650e07070a7072696d6974697665730d07036d6170100703736574110704646174650b0480a094a58d1d070562797465730c0200ff0704626172650f07036f776e0e0b0001030204ac0205000000000000f8bf050000000000000080060901123430303030303030303030303030303030300705efbbbfc3a9080100d80207017a0e04010a09020701620701610107017804010107095f5f70726f746f5f5f04010107016e0401",
};

test("entries and snapshots of format 1 are written and read byte for byte", () => {
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
  const runner = new MachineRunner(holder);
  assert.equal(hex(runner.encode({ kind: "command", name: "put", input: everyKind() })), fixture.entry);
  assert.equal(hex(encodeEntry({ kind: "switch", version: 2 })), "01000102");
  runner.apply([{ index: 1, term: 1, data: Buffer.from(fixture.entry, "hex") }]);
  assert.equal(hex(bytesOf(runner.snapshot())), fixture.snapshot);
  const state = stateOf(restored(holder, Buffer.from(fixture.snapshot, "hex"))) as {
    value: ReturnType<typeof everyKind>;
  };
  assert.equal(shown(state), shown({ value: everyKind() }));
  assert.equal(state.value.map.get("z"), state.value.map.get(1));
});

test("a claim stops a member that lacks the command only in a version that it names", () => {
  const next = holder.upgrade({ commands: { clear: (state) => void (state.value = null) } });
  const data = new MachineRunner(next).encode({ kind: "command", name: "clear", input: undefined }, true);
  // Later releases must read these bytes.
  assert.equal(Buffer.from(data).toString("hex"), "010105000d0104020005636c65617200");
  const entry = [{ index: 1, term: 1, data }];
  assert.deepEqual(new MachineRunner(holder).apply(entry), [{ kind: "unknown", version: 1 }]);
  const lacking = new MachineRunner(holder.upgrade({ commands: {} }));
  lacking.apply([{ index: 1, term: 1, data: encodeEntry({ kind: "switch", version: 2 }) }]);
  assert.throws(() => lacking.apply(entry), /lacks the command clear in version 2/);
});

test("the identity of a machine keeps its format, also in later versions", () => {
  const named = defineMachine({ name: "shop", initial: { total: 0, items: [] }, commands: {} });
  assert.equal(new MachineRunner(named.upgrade({ commands: {} })).machineIdentity, "1 .28d.hge shop");
});

test("machines without a name differ unless they share a property", () => {
  const identity = (fields: string[], name?: string) =>
    identityOf(
      defineMachine({
        ...(name && { name }),
        initial: Object.fromEntries(fields.map((key) => [key, 0])),
        commands: {},
      }),
    );
  const words = (count: number, stem: string) => Array.from({ length: count }, (_, at) => `${stem}${at}`);
  assert.ok(conflictOf(identity(["holds", "seats", "waitlist"]), identity(["jobs", "workers", "done"])));
  for (let size = 1; size <= 10; size++)
    assert.ok(conflictOf(identity(words(size, "seats")), identity(words(size, "jobs"))), `${size}`);
  const [large, named] = [identity(words(200, "field")), identity(words(190, "field"), "n".repeat(50))];
  assert.equal(conflictOf(large, named), null);
  assert.ok(Math.max(large.length, named.length) <= 70);
});

test("damaged entries are rejected before the log, and later formats stop the member", () => {
  const runner = new MachineRunner(holder);
  const random = randomStream(1, "damage");
  for (let round = 0; round < 2000; round++) {
    const bytes = Buffer.from(fixture.entry, "hex");
    bytes[random.below(bytes.length)] = random.below(round % 2 === 0 ? 20 : 256);
    try {
      runner.checkCommand(bytes);
    } catch (error) {
      assert.ok(error instanceof FormatError, String(error));
    }
  }
  assert.throws(
    () => runner.apply([{ index: 1, term: 1, data: Uint8Array.of(2) }]),
    /format 2.*upgrade Quorate/,
  );
  assert.throws(() => restored(holder, Uint8Array.of(1, 2)), /not written by a machine from defineMachine/);
});

test("a cycle and a chain of 50,000 objects survive a snapshot", () => {
  const last: { next?: object } = {};
  let first = last;
  for (let count = 0; count < 50_000; count++) first = { next: first };
  last.next = first;
  const runner = new MachineRunner(holder);
  assert.equal(run(runner, "put", first).kind, "returned");
  assert.equal(restored(holder, bytesOf(runner.snapshot())).digest(), runner.digest());
});

type State = {
  list: unknown[];
  map: Map<unknown, unknown>;
  set: Set<unknown>;
  record: Record<string, unknown>;
  date: Date;
  bytes: Uint8Array;
};
const initial = (): State => ({
  list: [3, 1, 2],
  map: new Map([["a", { n: 1 }]]),
  set: new Set([1]),
  record: { a: 1 },
  date: new Date(0),
  bytes: new Uint8Array(2),
});

const steps: readonly ((state: State, key: string, n: number) => unknown)[] = [
  ({ list }, _, n) => list.push({ n }, n),
  ({ list }) => list.shift(),
  ({ list }, _, n) => list.unshift([n], n),
  ({ list }, _, n) => list.splice(n % 3, 2, n),
  ({ list }) => list.copyWithin(0, 1).length,
  ({ list }, _, n) => (list.length = Math.min(list.length, n)),
  (state) => (state.list = state.list.filter((_, at) => at % 2 === 0)).length,
  ({ map }, key, n) => map.set(key, { n }).size,
  ({ map, list }, key) => map.set(key, list[0]).size,
  ({ map, list }, key) => list.includes(map.get(key)),
  ({ map }, key) => map.delete(key),
  ({ map }, _, n) => n === 0 && map.clear(),
  ({ map }, _, n) =>
    [...map.values()].map((value) => value instanceof Object && "n" in value && (value.n = n)),
  (state) => (state.map = new Map(state.map)).size,
  ({ set }, key) => set.add(key).size,
  ({ set }, key) => [set.delete(key), ...set],
  ({ record, map }, key) => Object.keys(Object.assign(record, { [key]: { inner: map.get(key) } })),
  ({ record }, key) => Reflect.deleteProperty(record, key),
  ({ record }, key, n) => {
    const added: number[] = [];
    record[key] = added;
    added.push(n);
    return record[key] === added;
  },
  ({ date }, _, n) => date.setTime(n),
  ({ bytes }, _, n) => (bytes[n % 2] = n),
];

type Script = { readonly steps: readonly (readonly [number, string, number])[]; readonly fails: boolean };

function play(state: State, script: Script): unknown {
  const results = script.steps.map(([at, key, n]) => steps[at]?.(state, key, n));
  if (script.fails) throw new Error("no");
  return results;
}

test("random commands act as on plain objects, change nothing if they throw, and survive snapshots", () => {
  const machine = defineMachine({ initial: initial(), commands: { play } });
  for (let seed = 1; seed <= 20; seed++) {
    const random = randomStream(seed, "commands");
    let runner = new MachineRunner(machine);
    const plain = initial();
    for (let round = 0; round < 100; round++) {
      const script: Script = {
        steps: Array.from({ length: 1 + random.below(6) }, () => [
          random.below(steps.length),
          "abcde7"[random.below(6)] ?? "",
          random.below(8),
        ]),
        fails: random.below(3) === 0,
      };
      const outcome = run(runner, "play", script);
      if (script.fails) assert.equal(outcome.kind, "threw");
      else assert.deepEqual(outcome, { kind: "returned", value: play(plain, script) });
      assert.equal(shown(stateOf(runner)), shown(plain), `seed ${seed}, round ${round}`);
      if (random.below(10) === 0) runner = restored(machine, bytesOf(runner.snapshot()));
    }
  }
});

test("a snapshot and a migration see the state at their start, while commands run between their steps", () => {
  const machine = defineMachine({ initial: initial(), commands: { play } });
  const next = machine.upgrade({ migrate: (state) => state, commands: {} });
  const random = randomStream(1, "steps");
  const runner = new MachineRunner(next, 1);
  const playOnce = (): unknown =>
    run(runner, "play", {
      steps: [0, 1, 2].map(() => [random.below(steps.length), "abcde7"[random.below(6)], random.below(8)]),
      fails: random.below(4) === 0,
    });
  playOnce();
  for (let round = 0; round < 200; round++) {
    const expected = bytesOf(runner.snapshot());
    const [reader, migration] = [runner.snapshot(), runner.migrationTo(next)];
    const chunks: Uint8Array[] = [];
    for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
      chunks.push(chunk);
      migration.step();
      playOnce();
    }
    assert.ok(chunks.length > 5);
    assert.deepEqual(Buffer.concat(chunks), expected, `round ${round}`);
    assert.equal(shown(migration.finish().state.value), shown(stateOf(restored(machine, expected))));
  }
});

test("a snapshot is restored from chunks of any size, and not if it is truncated or too long", () => {
  const source = new MachineRunner(holder);
  run(source, "put", { ...everyKind(), long: "ü".repeat(100) });
  const bytes = bytesOf(source.snapshot());
  const runner = new MachineRunner(holder);
  const before = runner.digest();
  for (let length = 0; length < bytes.length; length++)
    assert.throws(() => restored(holder, bytes.subarray(0, length)), FormatError);
  assert.throws(() => restored(holder, Uint8Array.of(...bytes, 0)), /trailing/);
  const writer = runner.restore();
  for (const byte of bytes) writer.write(Uint8Array.of(byte));
  assert.equal(runner.digest(), before);
  writer.finish();
  assert.equal(runner.digest(), source.digest());
});

test("a switch is applied in bounded steps, and is invisible until the last", () => {
  let migratedCount = 0;
  const machine = holder.upgrade({
    *migrate({ value }) {
      const names = new Map<number, string>();
      for (const id of value as readonly number[]) {
        names.set(id, `name ${migratedCount++ % 30_000}`);
        yield;
      }
      return { names };
    },
    commands: { count: (state) => state.names.size satisfies number },
  });
  const runner = new MachineRunner(machine);
  run(runner, "put", [...Array(30_000).keys()]);
  const before = bytesOf(runner.snapshot());
  const reader = runner.snapshot();
  assert.ok((reader.next()?.length ?? 0) < before.length / 3);
  const commands = [encodeEntry({ kind: "switch", version: 2 })].map((data) => ({ index: 2, term: 1, data }));
  let midway = before;
  for (let last = 0; runner.applySome(commands).length === 0; last = migratedCount) {
    assert.ok(migratedCount - last <= 128);
    assert.equal(runner.activeVersion, 1);
    if (last === 128) midway = bytesOf(runner.snapshot());
  }
  assert.notEqual(midway, before);
  assert.deepEqual(midway, before);
  assert.deepEqual(run(runner, "count"), { kind: "returned", value: 30_000 });
  // A member that crashes in the middle starts from such a snapshot, and replays the switch.
  const restarted = restored(machine, midway);
  restarted.apply(commands);
  run(restarted, "count");
  assert.equal(restarted.digest(), runner.digest());
});

test("a snapshot from the leader cancels a switch that is partly applied", () => {
  const machine = holder.upgrade({ migrate: ({ value }) => ({ values: [value] }), commands: {} });
  const commands = [{ index: 3, term: 1, data: encodeEntry({ kind: "switch", version: 2 }) }];
  const [runner, leader] = [new MachineRunner(machine, 1), new MachineRunner(machine)];
  run(runner, "put", "old");
  run(leader, "put", "new");
  assert.deepEqual(runner.applySome(commands), []);
  const writer = runner.restore();
  writer.write(bytesOf(leader.snapshot()));
  writer.finish();
  runner.apply(commands);
  assert.deepEqual(stateOf(runner), { values: ["new"] });
});

test("the digest of a trial is the one that release 557648e computes", () => {
  const wrapping = holder.upgrade({ migrate: ({ value }) => ({ values: [value] }), commands: {} });
  const digests = [wrapping, holder.upgrade({ commands: {} })].map((machine) => {
    const runner = new MachineRunner(machine, 1);
    run(runner, "put", everyKind());
    return runner.migrationTo(machine).finish().digest;
  });
  assert.deepEqual(digests, ["b3-d33740bc-8c78847a", "b0-95d6674f-6e9585b0"]);
});

test("a command that stores an unserializable value fails, names it, and changes nothing", async () => {
  const cases: readonly (readonly [(state: State) => unknown, RegExp])[] = [
    [
      ({ record }) => void (record["user"] = { tags: [new URL("a:b")] }),
      /^the state at ….user.tags\[0\] is an instance of URL/,
    ],
    [({ map }) => void map.set("f", () => 1), /is a function/],
    [({ set }) => void set.add({}), /a key of a Map or Set in the state is not a string/],
    [({ list }) => void (list[4e9] = 1), /a hole in an array/],
    [({ list }) => Reflect.deleteProperty(list, 0), /a hole in an array/],
    [({ list }) => void (list.length = 9), /a hole in an array/],
    [({ list }) => void Object.assign(list, { name: 1 }), /a property of an array/],
    [({ record }) => Object.freeze(record), /Object.freeze/],
    [() => new Error("returned"), /^the result is an instance of Error/],
    [({ list }) => Promise.resolve().then(() => list.push(1)), /^the result is an instance of Promise/],
    [
      function recurse(state): unknown {
        return [state.list, recurse(state)];
      },
      /call stack/,
    ],
  ];
  for (const [work, message] of cases) {
    const bad = (state: State): unknown => state.list.push(0) && work(state);
    const runner = new MachineRunner(defineMachine({ initial: initial(), commands: { bad } }));
    const outcome = run(runner, "bad");
    assert.match(outcome.kind === "threw" ? outcome.message : "", message);
    await Promise.resolve();
    assert.equal(shown(stateOf(runner)), shown(initial()));
  }
});

test("nothing outside a command can change the state", () => {
  const byName: Record<string, object> = {};
  const constant = { list: [1] };
  const runner = new MachineRunner(
    defineMachine({
      initial: { held: { list: [0] }, byName },
      commands: {
        hold: (state) => (state.held = constant),
        name: (state, name: string) => Object.assign((state.byName[name] ??= {}), { isPolluted: true }),
      },
    }),
  );
  const outcome = run(runner, "hold") as { value: typeof constant };
  run(runner, "name", "__proto__");
  assert.equal("isPolluted" in {}, false);
  const digest = runner.digest();
  constant.list.push(2);
  outcome.value.list.push(3);
  runner.query(({ held }: { held: typeof constant }) => held.list.fill(4)).push(5);
  assert.equal(runner.digest(), digest);
});

test("the first entry decides the initial state if the initial members' definitions differ", () => {
  const [one, other] = [1, 2].map(
    (createdAt) =>
      new MachineRunner(
        defineMachine({ initial: { createdAt }, commands: { get: (state) => state.createdAt } }),
      ),
  ) as [MachineRunner, MachineRunner];
  const commands = [one, other].map((runner, at) => ({
    index: at + 1,
    term: 1,
    data: runner.encode({ kind: "command", name: "get", input: null }),
  }));
  assert.deepEqual(other.apply(commands), one.apply(commands));
  assert.equal(other.digest(), one.digest());
});

test("a migration that fails in the log stops the member before the entry, and can be fixed", () => {
  const entries = [
    encodeEntry({ kind: "command", name: "put", input: 5 }),
    encodeEntry({ kind: "switch", version: 2 }),
  ];
  const broken = holder.upgrade({ migrate: () => ({ value: new URL("a:b") }), commands: {} });
  assert.throws(
    () => checkStateMachine(() => new MachineRunner(broken), entries),
    /migration to version 2 .* at entry 2: the migrated state.value is an instance of URL.*fix migrate/,
  );
  const fixed = holder.upgrade({ migrate: ({ value }) => ({ values: [value] }), commands: {} });
  assert.deepEqual(checkStateMachine(() => new MachineRunner(fixed), entries).problems, []);
});

test("a version switch whose dry run saw another state is skipped by old and new code", () => {
  const broken = holder.upgrade({ migrate: () => assert.fail("it ran"), commands: {} });
  const fixed = holder.upgrade({ migrate: ({ value }) => ({ values: [value] }), commands: {} });
  const switchAfter = (changeCount: number) => [
    { index: 3, term: 1, data: encodeEntry({ kind: "switch", version: 2, changeCount }) },
  ];
  assert.equal(Buffer.from(switchAfter(7)[0]?.data ?? []).toString("hex"), "0100020207");
  const before = new MachineRunner(holder);
  run(before, "put", 1);
  run(before, "put", 2);
  for (const machine of [holder, broken, fixed]) {
    const runner = restored(machine, bytesOf(before.snapshot()));
    runner.apply(switchAfter(1));
    assert.equal(runner.digest(), before.digest());
  }
  const runner = restored(fixed, bytesOf(before.snapshot()));
  runner.apply(switchAfter(2));
  assert.equal(runner.activeVersion, 2);
});

test("mistakes in a definition are reported, by the compiler where it can", () => {
  const commands = {};
  assert.throws(() => defineMachine({ initial: 0 as never, commands }), /initial must be an object/);
  assert.throws(() => defineMachine({ initial: {}, commands, version: 0 }), /version must be a whole number/);
  assert.throws(
    () => defineMachine({ initial: {}, commands: { async get() {} } }),
    /the command get must be a synchronous function/,
  );
  assert.throws(
    () => holder.upgrade({ migration: () => ({}), commands } as never),
    /upgrade has no option migration/,
  );
  const start = (state: object) => () => new MachineRunner(defineMachine({ initial: state, commands }));
  assert.throws(start({ pattern: /a/ }), {
    code: "invalid",
    message: /^initial.pattern is an instance of RegExp/,
  });
  assert.throws(start({ bytes: new Uint8Array(70_000) }), /load larger data with commands/);
  // A command that keeps its name and takes another input makes the required type an error message.
  type Changed = Parameters<typeof holder.upgrade<{ put(state: unknown, value: string): undefined }>>[0];
  true satisfies Changed["commands"] extends `the command put ${string}` ? true : false;
});

test("shift, unshift and splice act as on a plain array, are undone, and record only the elements that they add", () => {
  const random = randomStream(1, "splices");
  type State = { list: { n: number }[] };
  const plain: State = { list: Array.from({ length: 500 }, (_, n) => ({ n })) };
  const state = structuredClone(plain);
  for (let round = 0; round < 300; round++) {
    const steps = Array.from({ length: 6 }, () => [random.below(5), random.below(12) - 6, random.below(3)]);
    const given: object[] = [];
    const item = () => given[given.push({ n: round }) - 1] as { n: number };
    const edit = ({ list }: State) =>
      steps.map(([kind, at = 0, count = 0]) => {
        if (kind === 0) return list.push(item());
        if (kind === 1) return list.unshift(item(), ...list.splice(at, count));
        if (kind === 2) return list.splice(at, count, item());
        const first = list.shift() ?? assert.fail();
        return ++first.n;
      });
    assert.throws(() =>
      runCommand(
        state,
        (view: State) => assert.fail(inspect(edit(view).length)),
        () => undefined,
      ),
    );
    assert.deepEqual(state, plain);
    let changes = 0;
    assert.deepEqual(
      runCommand(state, edit, () => changes++),
      edit(plain),
    );
    assert.ok(changes <= 30, `${changes} changes`);
    assert.ok(!state.list.some((one) => given.includes(one)), "added objects are copied");
  }
  assert.deepEqual(state, plain);
});

test("large query: each object has one view, also around a nested query, and none outlives its query", () => {
  const records = Array.from({ length: 5000 }, (_, id) => ({ id, limits: { seats: 1 } }));
  const state = { records, byId: new Map(records.map((record) => [record.id, record])) };
  type State = typeof state;
  const before = shown(state);
  let kept: State["records"] = [];
  const last = runQuery(state, (outer: State) => {
    kept = [...outer.records];
    runQuery(state, (inner: State) => assert.notEqual(inner.records[4999], kept[4999]));
    assert.ok(kept.every((record, id) => outer.byId.get(id) === record));
    for (const { limits } of kept) limits.seats++;
    return kept.at(-1);
  });
  assert.deepEqual(last, { id: 4999, limits: { seats: 2 } });
  assert.equal(shown(state), before);
  runQuery(state, (later: State) => {
    assert.equal(later.records.toReversed()[0]?.id, 4999);
    assert.throws(() => kept[4999]?.id, /used after/);
    assert.throws(() => Object.keys(kept[4998] as object), /used after/);
    assert.throws(() => Object.assign(kept[4997] as object, { id: 0 }), /used after/);
  });
  const keep = (later: State): void => void later.records.push(kept[0] as State["records"][number]);
  assert.throws(() => runCommand(state, keep, () => undefined), /used after/);
  assert.equal(shown(state), before);
});

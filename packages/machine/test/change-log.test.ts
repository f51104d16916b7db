/** The log of changes: a command's record does to any replica what the command does to plain objects. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import { inspect, isDeepStrictEqual } from "node:util";
import { runInNewContext } from "node:vm";
import { ByteWriter } from "@quorate/foundation/bytes";
import { FormatError } from "@quorate/foundation/record-reader";
import { randomStream } from "@quorate/testkit/random";
import { defineMachine } from "../src/define-machine.ts";
import {
  ChangeBatch,
  ChangeState,
  copyValue,
  decodeChangeEntry,
  decodeOutcomes,
  emptyPlan,
  encodeChangeEntry,
  encodeCommand,
  fieldsOf,
  outcomeLifetimeMs,
  plannerOf,
  queryWithFields,
  reviveError,
  writeValue,
} from "../src/index.ts";
import { inputChecksum } from "../src/input-checksum.ts";

type Work = (state: never) => unknown;
type Options = Partial<ConstructorParameters<typeof ChangeBatch>[1]>;

/** The encoding shows the order of keys, and which objects are one. */
const hexOf = (value: unknown): string =>
  Buffer.from(writeValue(new ByteWriter(), "", value).view()).toString("hex");
const stateOf = (value: object): ChangeState => new ChangeState(copyValue("", value), []);

/** Runs commands as one batch, and returns its entry. */
function record(state: ChangeState, works: readonly Work[], options: Options = {}) {
  const code = defineMachine({
    initial: {},
    commands: { run: (value, at: number) => works[at]?.(value as never) },
  });
  const limits = { isFull: false, roomBytes: 2 ** 30, spareBytes: 0 };
  const batch = new ChangeBatch(state, {
    code,
    plan: emptyPlan,
    ageMs: 0,
    nowMs: 1,
    firstIndex: 1,
    idLifetimeMs: outcomeLifetimeMs,
    idSource: { batch: "a", path: "a/", headId: "a", sha256: (data) => hash("sha256", data) },
    ...limits,
    ...options,
  });
  for (const at of works.keys()) batch.add(encodeCommand({ name: "run", input: at }));
  const bytes = encodeChangeEntry(batch.entry({ proposer: "a", serial: 1, replica: "a" }));
  const entry = decodeChangeEntry(bytes);
  return { bytes, entry, outcomes: decodeOutcomes(entry.outcomes) };
}

function restored(state: ChangeState, between: () => void = () => undefined): ChangeState {
  const [reader, writer] = [state.checkpoint(), ChangeState.restore()];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
    writer.write(chunk);
    between();
  }
  return writer.finish();
}

type Node = Record<string, unknown> | unknown[] | Map<unknown, unknown> | Set<unknown> | Date | Uint8Array;

/** A command that wanders through the state and changes what it finds. Its seed decides what it does to equal states. */
function randomCommand(seed: number): Work {
  return (state: Record<string, unknown>) => {
    const random = randomStream(seed, "command");
    // After a scan, objects get another kind of proxy.
    if (seed % 4 === 0) (state["scanned"] as object[]).forEach(() => undefined);
    const seen: Node[] = [state];
    const observed: unknown[] = [];
    const key = (): string => random.pick(["a", "b", "c", "d", "2", "0", "10"]);
    const anyKey = (): unknown => random.pick([key(), key(), 1, -0, Number.NaN, null]);
    const note = (value: unknown): unknown => {
      if (typeof value === "object" && value !== null)
        observed.push(seen.indexOf(value as Node), seen.push(value as Node));
      else observed.push(value);
      return value;
    };
    const value = (): unknown =>
      random.pick<() => unknown>([
        () => random.below(5),
        () => random.pick([undefined, null, "text", -1.5, 7n]),
        () => random.pick(seen),
        () => note({ a: random.below(3), b: random.pick(seen) }),
        () => note([1, { a: 2 }, [3], { a: 4 }, 5]),
        () =>
          note(
            new Map<unknown, unknown>([
              ["a", { a: 1 }],
              ["b", 2],
              ["c", [3]],
            ]),
          ),
        () => note(new Set(["a", "b", 1])),
        () => note(random.pick([new Date(5), Uint8Array.of(1, 2, 3, 4), Object.create(null) as object])),
      ])();
    const values = (): unknown[] => Array.from({ length: random.below(4) }, value);
    const at = (): number => random.below(9) - 3;
    const stepsOf = (node: Node): readonly (() => unknown)[] => {
      if (node instanceof Date) return [() => node.getTime(), () => node.setTime(random.below(3))];
      if (node instanceof Uint8Array)
        return [() => node.join(), () => node.fill(random.below(3), at(), at()).length];
      if (Array.isArray(node))
        return [
          () => node[random.below(node.length + 1)],
          () => node.at(-1),
          () => (node[random.below(node.length + 1)] = value()),
          () => node.push(...values()),
          () => node.pop(),
          () => node.shift(),
          () => node.unshift(...values()),
          () => node.splice(at(), at(), ...values()).map(note).length,
          () => node.splice(at()).map(note).length,
          () => Array.prototype.splice.call(node, at(), at(), ...values()).length,
          () => Array.prototype.unshift.apply(node, values()),
          // oxlint-disable-next-line unicorn/no-array-reverse -- the change is the subject
          () => node.reverse().length,
          () => node.sort((one, other) => (typeof one).localeCompare(typeof other)).length,
          () => node.copyWithin(at(), at()).length,
          () => (node.length = random.below(node.length + 1)),
          () => ((node.length += 2), node.fill(value(), -2).length),
          () => node.filter((_, index) => index % 2 === 0),
          () => Object.keys(node).join(),
          () => node.indexOf(random.pick(seen)),
        ];
      if (node instanceof Map || node instanceof Set) {
        const add = (): unknown =>
          (node instanceof Map ? node.set(anyKey(), value()) : node.add(anyKey())).size;
        const changeWhileIterating = (): void => {
          let left = 6;
          for (const [one, found] of node.entries()) {
            note(one);
            note(found);
            if (left-- > 0)
              random.pick([
                add,
                () => node.delete(anyKey()),
                () => node.delete(one),
                () => left === 0 && node.clear(),
              ])();
          }
        };
        return [
          add,
          add,
          () => node.delete(anyKey()),
          () => node.delete(node.keys().next().value),
          () => node.has(anyKey()),
          () => random.below(4) === 0 && node.clear(),
          () => (node instanceof Map ? node.get(anyKey()) : [...node.union(new Set([9]))].join()),
          () => (node instanceof Map ? new Map(node) : new Set(node)),
          () => node.forEach((found: unknown) => note(found)),
          changeWhileIterating,
        ];
      }
      return [
        () => node[key()],
        () => node[key()],
        () => Object.entries(node).forEach(([name, found]) => name === "scanned" || note(found)),
        () => (node[key()] = value()),
        () => (node[key()] = value()),
        () => Reflect.deleteProperty(node, key()),
        () => key() in node,
        () => Object.keys(node).join(),
        () => ({ ...node, scanned: null }),
      ];
    };
    for (let left = random.below(25); left > 0; left--)
      note(random.pick(stepsOf(random.pick(seen.slice(-6).concat(state))))());
    if (random.below(4) === 0) throw new Error("rejected");
    return [observed, random.pick(seen)];
  };
}

test("random commands in batches leave each replica as they leave plain objects, byte for byte", () => {
  const seeds = Number(process.env["SEEDS"] ?? 25);
  for (let seed = 1; seed <= seeds; seed++) {
    const random = randomStream(seed, "batches");
    let plain: object = {
      a: [{ a: 1 }, 2, { a: 3 }],
      b: new Map([["a", { a: 1 }]]),
      c: new Set(["a"]),
      scanned: Array.from({ length: 520 }, () => ({})),
    };
    const proposer = stateOf(plain);
    let follower = stateOf(plain);
    for (let round = 0; round < 25; round++) {
      const where = `seed ${seed}, round ${round}`;
      const works = Array.from({ length: 1 + random.below(6) }, () => randomCommand(random.below(2 ** 30)));
      const before = hexOf(plain);
      const { entry, outcomes } = record(proposer, works);
      assert.equal(hexOf(proposer.value), before, `${where}: the state has changed before the entry`);
      // The entry has lost the race for the log.
      if (random.below(5) === 0) continue;
      for (const [at, work] of works.entries()) {
        const copy = copyValue("", plain);
        const outcome = outcomes[at];
        let result: unknown;
        try {
          result = work(copy as never);
        } catch (error) {
          assert.equal(outcome?.kind === "threw" && outcome.message, (error as Error).message, where);
          continue;
        }
        assert.equal(
          outcome?.kind === "returned" ? hexOf(outcome.value) : inspect(outcome),
          hexOf(result),
          where,
        );
        plain = copy;
      }
      // A checkpoint has the state at its start, although the entry is applied between its steps.
      let isApplied = false;
      const earlier = restored(proposer, () => {
        if (!isApplied) proposer.apply(entry);
        isApplied = true;
      });
      assert.equal(hexOf(earlier.value), before, where);
      if (random.below(4) === 0) follower = earlier;
      follower.apply(entry);
      for (const { value } of [proposer, follower]) assert.equal(hexOf(value), hexOf(plain), where);
    }
  }
});

test("a record's size follows what its command has changed", () => {
  const records = Array.from({ length: 20_000 }, (_, id) => ({ id, count: 0 }));
  const value = {
    list: records,
    byId: new Map(records.map((one) => [one.id, one])),
    bytes: new Uint8Array(100_000),
    text: "",
  };
  const state = stateOf(value);
  const works: readonly ((state: typeof value) => unknown)[] = [
    ({ byId }) => (byId.get(7) ?? assert.fail()).count++,
    ({ list }) => (list.findLast(({ id }) => id === 5) ?? assert.fail()).count++,
    ({ list }) => list.push(list.shift() ?? assert.fail()),
    ({ list }) => list.splice(100, 10_000).length,
    ({ list }) => void list.sort((one, other) => one.id - other.id),
    ({ byId }) => byId.clear(),
    ({ bytes }) => (bytes[50_000] = 1),
    ({ list: [first] }) => void Array.from({ length: 10_000 }, () => (first ?? assert.fail()).count++),
    (all) => ((all.text = "x".repeat(10_000)), (all.text = (() => 0) as never), (all.text = "y")),
  ];
  for (const work of works) {
    const { bytes, outcomes } = record(state, [work]);
    assert.equal(outcomes[0]?.kind, "returned");
    assert.ok(bytes.length < 100, `${bytes.length} bytes for ${String(work)}`);
  }
});

test("a rejected deletion and a queue's removals read no other key of a large collection", () => {
  let pulled = 0;
  const free = new Set(Array.from({ length: 10_000 }, (_, seat) => seat));
  const keys = free.keys.bind(free);
  Object.defineProperty(free, "keys", { value: () => keys().map((seat) => (pulled++, seat)) });
  type State = { free: Set<number> };
  const reject = (state: State): unknown => state.free.delete(5000) && assert.fail();
  const takeFirst = (state: State): unknown =>
    Array.from({ length: 100 }, () => state.free.delete(state.free.keys().next().value ?? 0)).length;
  const { outcomes } = record(new ChangeState({ free }, []), [reject, reject, takeFirst]);
  assert.deepEqual([outcomes.map(({ kind }) => kind), pulled < 200], [["threw", "threw", "returned"], true]);
});

test("objects that a command keeps or shares with its module never change a replica", () => {
  const constant = { list: [1] };
  let date = new Date();
  type State = { held?: typeof constant; date: Date };
  const state = stateOf({ date: new Date(0) });
  const { entry, outcomes } = record(state, [
    (value: State) => void ((value.held = constant), (date = value.date)),
    (value: State) => (constant.list.push(2), date.setTime(9), value.held?.list.push(3), value),
  ]);
  state.apply(entry);
  const expected = { date: new Date(0), held: { list: [1, 3] } };
  assert.deepEqual(
    [state.value, outcomes[1]],
    [expected, { kind: "returned", value: expected, isRepeat: true }],
  );
});

test("console.log shows a command its own changes", () => {
  const show = (state: { list: number[]; map: Map<string, object> }): string => {
    state.list.push(2);
    state.map.set("b", { n: 1 });
    return inspect(state);
  };
  const value = () => ({ list: [1], map: new Map([["a", {}]]) });
  assert.equal(queryWithFields(value(), emptyPlan, show), show(value()));
});

test("plain data of another realm or with an empty prototype are accepted, and instances of classes are not", () => {
  const source =
    "({ list: [{ a: 1 }], map: new Map([[1, new Set([2])]]), date: new Date(3), bytes: Uint8Array.of(4) })";
  const params: unknown = Object.assign(Object.create(Object.create(null) as object), { seat: "7A" });
  const state = stateOf({});
  state.apply(
    record(state, [(value: object) => void Object.assign(value, runInNewContext(source), { params })]).entry,
  );
  assert.deepEqual(state.value, {
    ...{ list: [{ a: 1 }], map: new Map([[1, new Set([2])]]), date: new Date(3), bytes: Uint8Array.of(4) },
    params: { seat: "7A" },
  });
  for (const made of [
    "new (class Order {})()",
    "new (class Queue extends Array {})()",
    "new (class Cache extends Map {})()",
    "/a/",
  ])
    assert.throws(
      () => copyValue("the input", runInNewContext(made)),
      /the input is an instance of (Order|Queue|Cache|RegExp)/,
    );
});

test("an error keeps its name and those plain properties that fit, as they were in the command", () => {
  const state = stateOf({ order: { items: [1] } });
  const fail =
    (thrown: (order: object) => unknown) =>
    ({ order }: { order: { items: number[] } }) => {
      order.items.push(2);
      throw thrown(order);
    };
  const [error, plain] = record(state, [
    fail((order) =>
      Object.assign(new RangeError("no"), {
        body: "x".repeat(5000),
        retry: () => 0,
        order,
        code: "SOLD_OUT",
      }),
    ),
    fail(() => ({ status: 409 })),
  ]).outcomes.map((outcome) =>
    outcome.kind === "threw" ? reviveError(outcome.message, outcome.error) : null,
  );
  assert.ok(error instanceof Error);
  assert.deepEqual(
    [error.name, error.message, Object.fromEntries(Object.entries(error))],
    ["RangeError", "no", { code: "SOLD_OUT", order: { items: [1, 2] } }],
  );
  assert.deepEqual(plain, { status: 409 });
});

test("inputs are equal whatever the order of their keys, and differ by any value", () => {
  const address = { city: "Oslo", zip: 1 };
  const cycle: Record<string, unknown> = {};
  cycle["self"] = cycle;
  const sum = (input: unknown): number => inputChecksum("pay", input);
  assert.equal(
    sum({ from: address, to: address, note: undefined }),
    sum({ to: { zip: 1, city: "Oslo" }, from: { ...address } }),
  );
  assert.equal(
    sum(
      new Map([
        [1, 2],
        [3, 4],
      ]),
    ),
    sum(
      new Map([
        [3, 4],
        [1, 2],
      ]),
    ),
  );
  const different = [
    undefined,
    null,
    1,
    "1",
    1n,
    [],
    {},
    new Set(),
    [1, 2],
    [2, 1],
    [[1], 2],
    [1, [2]],
    { a: 1, b: 2 },
    { a: 2, b: 1 },
    { a: { b: 1 } },
    { b: { a: 1 } },
    new Date(1),
    new Date(2),
    Uint8Array.of(1),
    Uint8Array.of(2),
    cycle,
  ];
  assert.equal(
    new Set([...different.map(sum), inputChecksum("refund", undefined)]).size,
    different.length + 1,
  );
});

test("new fields are filled before the first command, except where the state has a value or lacks their parent", () => {
  const state = stateOf({ paid: 7, config: { currency: "NOK" }, owner: null });
  const initial = { paid: 0, refunds: [], config: { currency: "EUR", retries: 3 }, owner: { name: "" } };
  const plan = plannerOf(state.value, state.fields, fieldsOf(initial))([]);
  const expected = { paid: 7, config: { currency: "NOK", retries: 3 }, owner: null, refunds: [] };
  assert.deepEqual(
    queryWithFields(state.value, plan, (all) => all),
    expected,
  );
  const next = defineMachine({ initial, commands: {} }).upgrade({
    migrate: (all) => ({ all }),
    commands: {},
  });
  assert.deepEqual(state.migrationTo(1, next, plan).finish().state.value, { all: expected });
  state.apply(record(state, [({ refunds }: { refunds: number[] }) => refunds.push(1)], { plan }).entry);
  assert.deepEqual([state.value, initial.refunds], [{ ...expected, refunds: [1] }, []]);
  assert.deepEqual(
    [...restored(state).fields.rows.keys()],
    fieldsOf(initial).map(({ id }) => id),
  );
});

test("a command past a limit changes nothing, and one that shrinks a full state runs", () => {
  const state = stateOf({ texts: ["x".repeat(100)] });
  type State = { texts: string[] };
  const grow =
    (length: number) =>
    ({ texts }: State) =>
      texts.push("y".repeat(length));
  const outcomesOf = (works: readonly Work[], options: Options) =>
    record(state, works, options).outcomes.map((one) =>
      one.kind === "rejected" ? one.reason : one.kind === "returned" && one.value,
    );
  const count = ({ texts }: State) => texts.length;
  assert.deepEqual(outcomesOf([(all: State) => (grow(2 ** 20)(all), all), count], {}), ["large-result", 1]);
  assert.deepEqual(
    outcomesOf([grow(1), ({ texts }: State) => texts.splice(0, 1, "z").length], { isFull: true }),
    ["full", 1],
  );
  assert.deepEqual(outcomesOf([grow(5000), grow(1500), grow(1)], { roomBytes: 1000, spareBytes: 1000 }), [
    "no-memory",
    2,
    "no-memory",
  ]);
});

test("a damaged entry, or one for another state, is never applied in silence to a missing object", () => {
  const { bytes, entry } = record(stateOf({ a: { b: [] } }), [
    ({ a }: { a: { b: unknown[] } }) => a.b.push({}),
  ]);
  assert.throws(() => stateOf({ a: {} }).apply(entry), /refers to an object that the state lacks/);
  assert.throws(() => decodeChangeEntry(bytes.subarray(0, -1)), FormatError);
  assert.throws(() => decodeChangeEntry(Uint8Array.of(4)), /format 4/);
});

test("a command that compares a Set deeply gets the right result, and its changes count once", () => {
  type State = { count: number; set: Set<number> };
  const { outcomes } = record(stateOf({ count: 0, set: new Set([1]) }), [
    (state: State) => [++state.count, isDeepStrictEqual(state.set.add(2), new Set([1, 2]))],
    (state: State) => [++state.count, isDeepStrictEqual(new Set([1]), state.set)],
  ]);
  assert.deepEqual(
    outcomes.map((one) => "value" in one && one.value),
    [
      [1, true],
      [2, false],
    ],
  );
});

test("a command that asks for classes handles large, nested and cyclic collections", () => {
  const large = (): Map<number, Set<number>> =>
    new Map(Array.from({ length: 2000 }, (_, at) => [at, new Set([at])]));
  const cyclic = new Map<string, unknown>();
  const initial = { one: large(), other: large(), cyclic: cyclic.set("self", cyclic) };
  const state = stateOf(initial);
  const { outcomes } = record(state, [
    ({ one, other }: typeof initial) => [
      isDeepStrictEqual(one, other),
      one.get(7)?.add(8).size,
      isDeepStrictEqual(one, other),
    ],
    (value: typeof initial) => value.cyclic.constructor === Map && value.cyclic.get("self") === value.cyclic,
    ({ one }: typeof initial) => [...(one.get(7) ?? [])],
  ]);
  assert.deepEqual(
    outcomes.map((one) => "value" in one && one.value),
    [[true, 2, false], true, [7, 8]],
  );
});

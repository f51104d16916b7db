/** Timers and effects in the log of changes: their arguments, their types, their order and their limits. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { randomStream } from "@quorate/testkit/random";
import {
  type DeclaredEffects,
  defineMachine,
  type MachineSpec,
  type MachineVersion,
  type SharedCommandContext,
} from "../src/define-machine.ts";
import {
  ChangeBatch,
  ChangeState,
  claimMs,
  DueQueue,
  decodeChangeEntry,
  decodeOutcomes,
  emptyPlan,
  encodeChangeEntry,
  encodeCommand,
  idOf,
  MachineRunner,
  outcomeLifetimeMs,
  readValue,
  type TaskStep,
  TaskTable,
  writeValue,
} from "../src/index.ts";

type State = { at: Date; list: number[]; last?: unknown };
type Work = (context: SharedCommandContext, state: State) => unknown;
type Options = Partial<ConstructorParameters<typeof ChangeBatch>[1]>;

const idSource = {
  ...{ batch: "a", path: "a/", headId: "a" },
  sha256: (data: string | Uint8Array) => hash("sha256", data),
};

const newState = (): ChangeState => new ChangeState({ at: new Date(0), list: [] }, []);

/** Logs the requests as one entry, and returns their outcomes. */
function apply(state: ChangeState, requests: readonly (Work | TaskStep)[], options: Options = {}) {
  const code = defineMachine({
    initial: newState().value as State,
    commands: {
      run: (value, at: number, context) => (requests[at] as Work)(context, value),
      push: ({ list }, number: number) => list.push(number),
    },
  });
  const batch = batchOf(state, code, options);
  for (const [at, request] of requests.entries())
    batch.add("kind" in request ? request : encodeCommand({ name: "run", input: at }));
  return commit(state, batch);
}

function batchOf(state: ChangeState, code: MachineVersion, options: Options = {}): ChangeBatch {
  return new ChangeBatch(state, {
    ...{ code, plan: emptyPlan, ageMs: 0, nowMs: 1, firstIndex: state.ledger.index + 1, idSource },
    ...{ idLifetimeMs: outcomeLifetimeMs, isFull: false, roomBytes: 2 ** 30, spareBytes: 0, ...options },
  });
}

function commit(state: ChangeState, batch: ChangeBatch) {
  const entry = decodeChangeEntry(encodeChangeEntry(batch.entry({ proposer: "a", serial: 1, replica: "a" })));
  state.apply(entry);
  return decodeOutcomes(entry.outcomes).map((one) =>
    "message" in one ? one.message : "reason" in one ? one.reason : one.kind,
  );
}

function restored(state: ChangeState): ChangeState {
  const [reader, writer] = [state.checkpoint(), ChangeState.restore()];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) writer.write(chunk);
  return writer.finish();
}

const set =
  (key: string, afterMs: number, input = 0): Work =>
  ({ setTimer }) =>
    setTimer(key, { afterMs, command: "push", input });

test("timers fire as a sorted list does, through replacements, removals and checkpoints", () => {
  const random = randomStream(1, "timers");
  const draw = (count: number): number => random.below(count);
  const model = new Map<string, { dueMs: number; number: number }>();
  const fired: number[] = [];
  let [state, number] = [newState(), 0];
  for (let nowMs = 1; nowMs < 400; nowMs++) {
    const touched = new Set<string>();
    const requests = Array.from({ length: draw(12) }, (): Work | TaskStep => {
      const [kind, key, afterMs] = [draw(4), String(draw(150)), draw(60)];
      if (kind === 0) {
        const [first] = [...model]
          .filter(([one, { dueMs }]) => dueMs <= nowMs && !touched.has(one))
          .sort(([, one], [, other]) => one.dueMs - other.dueMs || one.number - other.number);
        if (first !== undefined && model.delete(first[0])) fired.push(first[1].number);
        return { kind: "fire" };
      }
      touched.add(key);
      if (kind === 1) return (model.delete(key), ({ clearTimer }) => clearTimer(key));
      model.set(key, { dueMs: nowMs + afterMs, number: ++number });
      return set(key, afterMs, number);
    });
    apply(state, requests, { nowMs });
    if (nowMs % 50 === 0) state = restored(state);
    const due = [...model.values()].filter(({ dueMs }) => dueMs <= nowMs).length;
    assert.equal(state.tasks.queuesOf("timer").get("push")?.countDue(nowMs, 1_000) ?? 0, due);
  }
  assert.ok(fired.length > 300);
  assert.deepEqual((state.value as State).list, fired);
  assert.equal([...DueQueue.inOrder(state.tasks.queuesOf("timer").values())].length, model.size);
});

test("an input is copied at the call, with the changes that the command has made so far", () => {
  const state = newState();
  apply(state, [
    ({ emit }, value) => {
      value.at.setTime(5);
      value.list.push(1);
      emit("mail", [value, value.at]);
      value.at.setTime(6);
      value.list.push(2);
    },
  ]);
  const inputs = state.tasks.list().map(({ input }) => readValue(new ByteReader(input)));
  assert.deepEqual(inputs, [[{ at: new Date(5), list: [1] }, new Date(5)]]);
  assert.deepEqual(state.value, { at: new Date(6), list: [1, 2] });
});

test("a bad argument fails its command, and names the cause", () => {
  let kept: SharedCommandContext | undefined;
  const cases: (readonly [Work, RegExp])[] = [
    [(context) => void (kept = context), /^returned$/],
    [() => kept?.emit("mail"), /only until their command returns/],
    [set("k".repeat(201), 0), /key must be a string of 1 to 200 characters/],
    [({ clearTimer }) => clearTimer("k".repeat(200)), /^returned$/],
    [set("", 0), /key must be a string of 1 to 200 characters/],
    [set(42 as never, 0), /key must be a string/],
    [set("\ud800", 0), /key must be a string/],
    [set("a", Number.NaN), /afterMs must be a number.*not NaN/],
    [set("a", Number.POSITIVE_INFINITY), /afterMs must be a number/],
    [set("a", "15m" as never), /afterMs must be a number.*not 15m/],
    [({ setTimer }) => setTimer("a", undefined as never), /afterMs must be a number/],
    [({ setTimer }) => setTimer("a", { atMs: 1 } as never), /setTimer has no option atMs/],
    [
      ({ setTimer }) => setTimer("a", { afterMs: 1, command: "toString" }),
      /must be one of run, push, not toString/,
    ],
    [({ clearTimer }) => clearTimer(undefined as never), /key must be a string/],
    [({ emit }) => emit("", 1), /an effect's name must be a string/],
    [({ emit }) => emit("mail", { send() {} }), /the input of mail\.send is a function/],
    [({ emit }) => emit("mail", "x".repeat(2 ** 20)), /the input of mail exceeds 1 MiB/],
  ];
  const state = newState();
  const outcomes = apply(
    state,
    cases.map(([work]) => work),
  );
  for (const [at, [, pattern]] of cases.entries()) assert.match(String(outcomes[at]), pattern);
  assert.equal(state.tasks.size, 0);
});

test("a command can store its context, as plain data", () => {
  const state = newState();
  apply(state, [(context, value) => void (value.last = context)]);
  assert.deepEqual((state.value as State).last, { index: 1, nowMs: 1 });
});

test("tasks count towards the limits of the state and the heap", () => {
  const state = newState();
  apply(state, [set("a", 0), set("b", 0)]);
  const [before, after] = [newState(), state].map((one) => {
    const reader = one.checkpoint();
    while (reader.next() !== null);
    return reader.sizes().stateBytes;
  });
  assert.ok(Number(after) > Number(before) + 100);
  const requests: (Work | TaskStep)[] = [
    set("c", 0),
    ({ emit }) => emit("mail"),
    set("a", 9),
    { kind: "fire" },
  ];
  assert.deepEqual(apply(state, requests, { isFull: true }), ["full", "full", "returned", "returned"]);
  assert.deepEqual(
    state.tasks.list().map(({ key }) => key),
    ["timer/a"],
  );
  const flood: Work = ({ emit }) => {
    for (;;) emit("mail");
  };
  assert.deepEqual(apply(state, [flood], { isHeapLow: (bytes) => bytes > 1e6 }), ["many-changes"]);
});

test("failing timers add the texts of only some errors to a full machine, and one for each other name", () => {
  const state = newState();
  const keys = Array.from({ length: 1000 }, (_, at) => `${at}`);
  const setAll: Work = ({ setTimer }) => {
    for (const key of keys) setTimer(key, { afterMs: 0, command: "often" });
    setTimer("last", { afterMs: 1, command: "rarely" });
  };
  const fail = (): never => assert.fail("ж".repeat(200));
  const code = defineMachine({
    initial: newState().value as State,
    commands: { often: fail, rarely: fail, setAll: (value, _: undefined, context) => setAll(context, value) },
  });
  const first = batchOf(state, code);
  first.add(encodeCommand({ name: "setAll", input: undefined }));
  commit(state, first);
  const measure = (): number => {
    const reader = state.checkpoint();
    while (reader.next() !== null);
    return reader.sizes().heapBytes;
  };
  const heapBytes = measure();
  for (const nowMs of [10, 10, 10, 100_000, 100_000, 100_000]) {
    const batch = batchOf(state, code, { nowMs, roomBytes: 0 });
    for (let count = 0; count < 400; count++) batch.add({ kind: "fire" });
    commit(state, batch);
  }
  assert.ok(measure() - heapBytes < 45_000, `${measure() - heapBytes} bytes more`);
  const { failing, explained } = restored(state).tasks;
  assert.deepEqual([failing.size, explained.size], [1001, 100]);
  assert.equal(explained.get("timer/last")?.failure, "ж".repeat(200));
});

test("an effect that leaves a full machine counts as freed space", () => {
  const state = newState();
  apply(state, [({ emit }) => emit("mail", "x".repeat(5_000))]);
  const batch = batchOf(state, defineMachine({ initial: {}, commands: { push() {} } }), { isFull: true });
  batch.add({ kind: "remove", key: state.tasks.list()[0]?.key ?? "" });
  assert.ok(batch.entry({ proposer: "a", serial: 1, replica: "a" }).freedBytes > 5_000);
});

test("the end of an expired claim leaves the next one alone", () => {
  const state = newState();
  apply(state, [({ emit }) => emit("mail")]);
  const claim = { kind: "claim", name: "mail" } as const;
  for (const nowMs of [1, claimMs, claimMs + 1]) apply(state, [claim, claim], { nowMs });
  const key = state.tasks.list()[0]?.key ?? "";
  apply(state, [{ kind: "release", key, attempts: 1, failure: "late" }], { nowMs: claimMs + 2 });
  const { attempts, dueMs, failure } = state.tasks.get(key) ?? {};
  assert.deepEqual(
    [attempts, dueMs, failure],
    [2, 2 * claimMs + 1, "its replica has not reported an outcome"],
  );
});

/** A machine with the timer `t`, which runs `work`, and sets itself again. `fire` returns the IDs of the new effects. */
function renewals(batch = "set", options: Options = {}) {
  let batches = 0;
  const fire = (state: ChangeState, work: Work, source: Partial<typeof idSource> = {}): string[] => {
    const before = new Set(state.tasks.list().map(({ key }) => key));
    const code = defineMachine({
      initial: newState().value as State,
      commands: {
        push(value, _: number, context) {
          set("t", 0, context.nowMs)(context, value);
          return work(context, value);
        },
      },
    });
    // Each firing has another batch, index and time, as after a restore.
    const next = batchOf(state, code, {
      ...{ nowMs: ++batches * 1e7, firstIndex: 10 * batches },
      idSource: { ...idSource, batch: `fire ${batches}`, ...source },
    });
    next.add({ kind: "fire" });
    commit(state, next);
    return state.tasks.list().flatMap((task) => (before.has(task.key) ? [] : idOf(task)));
  };
  const backup = newState();
  apply(backup, [set("t", 0)], { idSource: { ...idSource, batch }, ...options });
  return { backup, fire };
}

const charge: Work = ({ emit }) => emit("charge", "ada");
const fail: Work = () => assert.fail("not now");

test("a chain of timers repeats its effects' IDs after a restore, also after failures, and no ID within the chain", () => {
  const { backup, fire } = renewals();
  const twice: Work = (...args) => [charge(...args), charge(...args)];
  const [first, second] = [restored(backup), restored(backup)];
  const ids = [twice, twice, twice].flatMap((work) => fire(first, work));
  assert.equal(new Set(ids).size, 6);
  for (const id of ids) assert.match(id, /^[0-9a-f]{32}$/);
  // A migration gives the head another ID.
  const again = [fail, twice, fail, fail, twice, twice].flatMap((work) =>
    fire(second, work, { headId: "b" }),
  );
  assert.deepEqual(again, ids);
  // Providers have these keys, so a later release must derive the same.
  assert.equal(ids[2], "ca696bf72fbcfc053315959dbbcbe543");
});

test("an effect of a timer keeps its ID exactly if its name and input are equal", () => {
  const { backup, fire } = renewals();
  const idFor = (input: unknown, name = "charge") =>
    fire(restored(backup), ({ emit }) => emit(name, input))[0];
  const shared = { cents: 1 };
  assert.equal(
    idFor({ a: shared, b: shared, tags: new Set([1, 2]), none: undefined }),
    idFor({ tags: new Set([2, 1]), b: { cents: 1 }, a: { cents: 1 } }),
  );
  const cycle = (isToRoot: boolean) => {
    const root = { child: { next: {} } };
    root.child.next = isToRoot ? root : root.child;
    return root;
  };
  const inputs = [
    ...[
      undefined,
      null,
      0,
      -0,
      1,
      1n,
      "1",
      "\ud800",
      "\ud801",
      {},
      [],
      [undefined],
      [1, 2],
      [2, 1],
      [[1], 2],
    ],
    ...[
      { a: 1, b: 2 },
      { a: 2, b: 1 },
      new Map([["a", 1]]),
      { a: 1 },
      new Set([1]),
      [1],
      new Date(1),
      new Date(2),
    ],
    ...[Uint8Array.of(1), Uint8Array.of(2), cycle(true), cycle(false)],
  ];
  assert.equal(new Set([...inputs.map((input) => idFor(input)), idFor(1, "refund")]).size, inputs.length + 1);
  const afterAnother = fire(restored(backup), ({ emit }) => [emit("charge", "bob"), emit("charge", "ada")]);
  assert.equal(afterAnother[1], idFor("ada"));
});

test("a timer that is set anew at the same index, or copied to another machine, gives other IDs", () => {
  const [{ backup, fire }, anew] = [renewals(), renewals("after the restore")];
  const ids = [
    ...fire(restored(backup), charge),
    ...fire(restored(backup), charge, { path: "b/" }),
    ...fire(anew.backup, charge),
  ];
  assert.equal(new Set(ids).size, 3);
});

test("a timer without a seed, as 0.8.0 stores it, keeps its effects' IDs too", () => {
  const { fire } = renewals();
  const input = writeValue(new ByteWriter(), "", 0).copy();
  const idsOf = (fields: object, works: readonly Work[], headId = "a") => {
    const timer = { key: "timer/t", name: "push", input, index: 1, dueMs: 5, attempts: 0, failure: null };
    const state = new ChangeState(newState().value, [], { tasks: new TaskTable([{ ...timer, ...fields }]) });
    return works.flatMap((work) => fire(state, work, { headId }));
  };
  const failed = { attempts: 1, failure: "no" };
  const [ids, ofFailed] = [idsOf({}, [charge, charge]), idsOf(failed, [charge, charge])];
  assert.deepEqual(idsOf({}, [fail, fail, charge, charge], "b"), ids);
  assert.deepEqual(idsOf({ ...failed, attempts: 2, dueMs: 9 }, [fail, charge, charge]), ofFailed);
  const others = [idsOf({ dueMs: 6 }, [charge]), idsOf({ index: 2 }, [charge]), idsOf(failed, [charge], "b")];
  assert.equal(new Set([ids, ofFailed, ...others].flat()).size, 7);
});

test("a timer's command takes effect although its result is too large or is not plain data", () => {
  for (const result of ["x".repeat(2 ** 21), new Map([[1, "x".repeat(2 ** 21)]]), () => 1, new URL("a:b")]) {
    const { backup, fire } = renewals();
    const ids = fire(backup, (context, value) => (value.list.push(1), charge(context, value), result));
    assert.deepEqual([ids.length, (backup.value as State).list, backup.tasks.failing.size], [1, [1], 0]);
  }
});

test("a machine that every member runs rejects timers and effects", () => {
  const runner = new MachineRunner(
    defineMachine({
      initial: {},
      commands: {
        use: (_, name: "setTimer" | "clearTimer" | "emit", context) => context[name]("a", undefined as never),
      },
    }),
  );
  for (const input of ["setTimer", "clearTimer", "emit"]) {
    const outcome = runner.execute({ name: "use", input }, 1);
    assert.match(
      "message" in outcome ? outcome.message : "",
      new RegExp(`^${input} works only in cluster.machine, and not with startMember`),
    );
  }
});

test("a declared context types the calls, the timers' commands and the handlers", () => {
  type Context = SharedCommandContext<{ mail: { to: string }; ping: undefined }, { expire: string }>;
  type Takes<Name extends "setTimer" | "emit", Values> =
    Values extends Parameters<Context[Name]> ? true : false;
  type IsAccepted<Commands> = Commands extends MachineSpec<object, Commands>["commands"] ? true : false;
  const place = (_: object, id: string, { setTimer, emit }: Context): void => {
    setTimer(id, { afterMs: 1, command: "expire", input: id });
    emit("mail", { to: id });
    emit("ping");
  };
  const shop = defineMachine({ initial: {}, commands: { place, expire: (_, id: string) => id } });
  // The compiler checks these lines.
  false satisfies Takes<"setTimer", [string, { afterMs: 1; command: "expire"; input: number }]>;
  false satisfies Takes<"setTimer", [string, { afterMs: 1; command: "expier"; input: string }]>;
  false satisfies Takes<"emit", ["mail"]>;
  false satisfies IsAccepted<{ place: typeof place; expire: (state: object, id: number) => void }>;
  false satisfies IsAccepted<{ place: typeof place }>;
  const effects: DeclaredEffects<typeof shop.commands> = { mail: { to: "a" }, ping: undefined };
  const state = newState();
  const batch = batchOf(state, shop.upgrade({ commands: { ...shop.commands } }));
  batch.add(encodeCommand({ name: "place", input: "a" }));
  commit(state, batch);
  const [, ...emitted] = state.tasks
    .list()
    .map(({ name, input }) => [name, readValue(new ByteReader(input))]);
  assert.deepEqual(emitted, Object.entries(effects));
});

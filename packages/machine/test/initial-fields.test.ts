/** The rule for `initial`, against a model that knows each replica's code and compares whole states. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import { defineMachine } from "../src/define-machine.ts";
import {
  ChangeBatch,
  ChangeState,
  decodeChangeEntry,
  decodeOutcomes,
  describeFields,
  encodeChangeEntry,
  encodeCommand,
  type FieldPlan,
  fieldsOf,
  isPlanDue,
  outcomeLifetimeMs,
  plannerOf,
  queryWithFields,
  startFields,
} from "../src/index.ts";

type Tree = { [key: string]: Tree | number | null };
type Path = readonly string[];
type Work = (state: Tree) => unknown;

const idSource = {
  batch: "a",
  path: "a/",
  headId: "a",
  sha256: (data: string | Uint8Array) => hash("sha256", data),
};

/** One state and its log. `texts` is what release 0.8.0 would store of the fields. */
class Log {
  state: ChangeState;
  readonly texts: Set<string>;
  running: Tree[] = [];
  private planners = new Map<Tree, ReturnType<typeof plannerOf>>();

  constructor(initial: Tree, texts = startFields(initial, fieldsOf(initial))) {
    this.state = new ChangeState(structuredClone(initial), texts);
    this.texts = new Set(texts);
  }

  planOf(initial: Tree): FieldPlan {
    const { value, fields } = this.state;
    const planner = this.planners.getOrInsertComputed(initial, () =>
      plannerOf(value, fields, fieldsOf(initial)),
    );
    return planner(this.running.map((one) => describeFields(fieldsOf(one))));
  }

  /** Runs commands in one entry, and returns their results. */
  run(initial: Tree, works: readonly Work[]): unknown[] {
    const code = defineMachine({ initial: {}, commands: { run: (state, at: number) => works[at]?.(state) } });
    const batch = new ChangeBatch(this.state, {
      ...{ code, plan: this.planOf(initial), ageMs: 0, nowMs: 1, firstIndex: this.state.ledger.index + 1 },
      ...{ idLifetimeMs: outcomeLifetimeMs, idSource, isFull: false, roomBytes: 2 ** 30, spareBytes: 0 },
    });
    for (const at of works.keys()) batch.add(encodeCommand({ name: "run", input: at }));
    const entry = decodeChangeEntry(
      encodeChangeEntry(batch.entry({ proposer: "a", serial: 1, replica: "a" })),
    );
    this.state.apply(entry);
    for (const text of entry.fields) this.texts.add(text);
    return decodeOutcomes(entry.outcomes).map((one) => (one.kind === "returned" ? one.value : one));
  }

  /** Writes the entry that is due without a command. */
  maintain(initial: Tree): void {
    if (isPlanDue(this.planOf(initial))) this.run(initial, [() => undefined]);
    assert.ok(!isPlanDue(this.planOf(initial)), "a second entry is due");
  }

  reload(texts: Iterable<string>): void {
    const { value, ledger } = this.state;
    this.state = new ChangeState(structuredClone(value), texts, { ledger });
    this.planners = new Map();
  }
}

const isTree = (value: unknown): value is Tree => typeof value === "object" && value !== null;

function pathsOf(tree: Tree, above: Path = []): Path[] {
  return Object.entries(tree).flatMap(([key, value]) => [
    [...above, key],
    ...(isTree(value) ? pathsOf(value, [...above, key]) : []),
  ]);
}

function parentIn(tree: Tree, path: Path): Tree | null {
  let parent: unknown = tree;
  for (const key of path.slice(0, -1)) parent = isTree(parent) && key in parent ? parent[key] : null;
  return isTree(parent) ? parent : null;
}

const keyOf = (path: Path): string => path.at(-1) as string;
const has = (tree: Tree, path: Path): boolean => keyOf(path) in (parentIn(tree, path) ?? {});
const isMissing = (tree: Tree, path: Path): boolean => parentIn(tree, path) !== null && !has(tree, path);
const valueAt = (tree: Tree, path: Path) => structuredClone(parentIn(tree, path)?.[keyOf(path)] ?? null);

/** What code finds when it reads each of its fields. */
function readAll(state: Tree, initial: Tree): Record<string, string> {
  const read = (path: Path): string => {
    const parent = parentIn(state, path);
    try {
      return parent === null ? "no parent" : parent[keyOf(path)] === undefined ? "missing" : "present";
    } catch (error) {
      assert.match(String(error), /add a version with migrate/);
      return "fails";
    }
  };
  return Object.fromEntries(pathsOf(initial).map((path) => [path.join("."), read(path)]));
}

class Model {
  readonly state: Tree;
  /** The fields that code which has them has removed, and those that a deploy has renamed. */
  readonly removed = new Set<string>();
  readonly unfilled = new Set<string>();
  /** How often code got a field back that other code had erased. */
  refills = 0;
  private readonly erased = new Set<string>();
  private readonly known: Path[];

  constructor(initial: Tree) {
    this.state = structuredClone(initial);
    this.known = pathsOf(initial);
  }

  open(initial: Tree): void {
    this.known.push(...pathsOf(initial));
  }

  /** What the code gets before its commands. */
  fill(state: Tree, initial: Tree): Tree {
    for (const path of pathsOf(initial))
      if (isMissing(state, path) && !this.removed.has(path.join(".")) && !this.unfilled.has(path.join(".")))
        (parentIn(state, path) as Tree)[keyOf(path)] = valueAt(initial, path);
    return state;
  }

  run(initial: Tree, works: readonly Work[]): unknown[] {
    const before = structuredClone(this.state);
    this.fill(this.state, initial);
    for (const path of pathsOf(this.state))
      if (isMissing(before, path) && this.erased.delete(path.join("."))) this.refills++;
    const results = works.map((work) => work(this.state));
    for (const path of this.known) {
      const [name, isOwn] = [path.join("."), has(initial, path)];
      const isLost = isMissing(this.state, path) && !isMissing(before, path);
      if (isLost && !isOwn) this.erased.add(name);
      if (has(this.state, path) || (isOwn && isLost)) this.unfilled.delete(name);
      if (!isMissing(this.state, path) || (isLost && !isOwn)) this.removed.delete(name);
      else if (isOwn && !this.unfilled.has(name)) this.removed.add(name);
    }
    return results;
  }

  read(state: Tree, initial: Tree): Record<string, string> {
    const found = readAll(state, initial);
    for (const [name, what] of Object.entries(found))
      if (what === "missing" && this.unfilled.has(name)) found[name] = "fails";
    return found;
  }
}

/** Deletes or replaces one of the code's fields, or one that only other code has, or the parent of that. */
function drawCommand(random: RandomStream, initial: Tree, state: Tree): Work {
  const foreign = pathsOf(state).filter((path) => !has(initial, path));
  const near = [...foreign, ...foreign.filter(({ length }) => length > 1).map((path) => path.slice(0, -1))];
  const path = random.pick(
    near.length > 0 && random.chance(600_000) ? near : [...pathsOf(initial), ["spare"]],
  );
  const kind = random.pick([
    "delete",
    "delete",
    "delete",
    "reset",
    "reset",
    "reset",
    "reset",
    "empty",
    "null",
  ]);
  return (root) => {
    const parent = parentIn(root, path);
    if (parent === null) return;
    if (kind === "delete") Reflect.deleteProperty(parent, keyOf(path));
    else parent[keyOf(path)] = kind === "reset" ? valueAt(initial, path) : kind === "empty" ? {} : null;
  };
}

test("initial: over random deploys, canaries and rollbacks, code misses only the fields that code with them has removed", () => {
  const seen = { present: 0, missing: 0, fails: 0, "no parent": 0, refilled: 0 };
  for (let seed = 1; seed <= 25; seed++) {
    const random = randomStream(seed, "initial");
    let deployed: Tree = { a: 0, b: { c: 0, d: { e: 0, f: 0 } }, g: { h: 0 } };
    const [log, model, releases] = [new Log(deployed), new Model(deployed), [deployed]];
    let names = 0;

    const start = (initial: Tree): void => {
      log.running.push(initial);
      model.open(initial);
      maintain();
    };
    const stop = (initial: Tree): void => {
      log.running.splice(log.running.indexOf(initial), 1);
      maintain();
    };
    const maintain = (): void => {
      for (const initial of [...log.running, ...log.running]) {
        if (isPlanDue(log.planOf(initial))) model.run(initial, []);
        log.maintain(initial);
      }
    };
    const work = (): void => {
      for (let left = 4; left > 0; left--) {
        const initial = random.pick(log.running);
        const filled = model.fill(structuredClone(model.state), initial);
        const found = queryWithFields(log.state.value, log.planOf(initial), (state: Tree) =>
          readAll(state, initial),
        );
        assert.deepEqual(found, model.read(filled, initial), `seed ${seed}`);
        for (const what of Object.values(found)) seen[what as keyof typeof seen]++;
        const commands = Array.from({ length: random.below(3) }, () => drawCommand(random, initial, filled));
        assert.deepEqual(
          log.run(initial, [(state) => readAll(state, initial), ...commands]),
          model.run(initial, [(state) => model.read(state, initial), ...commands]),
          `seed ${seed}`,
        );
        assert.deepEqual(log.state.value, model.state, `seed ${seed}`);
        if (random.chance(200_000)) log.reload(random.pick([log.state.fields.list(), [...log.texts]]));
        if (random.chance(500_000)) maintain();
      }
    };
    /** Adds, removes or renames one field, or brings back an earlier release. */
    const drawRelease = (): Tree => {
      const kind = random.pick(["add", "add", "remove", "rename", "earlier"]);
      if (kind === "earlier") return random.pick(releases);
      const next = structuredClone(deployed);
      const path = random.pick([...pathsOf(next), ["spare"]]);
      const [parent, key] = [parentIn(next, path) as Tree, `n${++names}`];
      if (kind === "rename" && has(next, path) && !isTree(parent[keyOf(path)]))
        model.unfilled.add([...path.slice(0, -1), key].join("."));
      else if (kind === "rename") return next;
      if (kind !== "add") Reflect.deleteProperty(parent, keyOf(path));
      if (kind !== "remove")
        parent[key] = kind === "add" && random.chance(400_000) ? { inner: names } : names;
      return next;
    };

    start(deployed);
    for (let deploy = 0; deploy < 8; deploy++) {
      const unfilledBefore = new Set(model.unfilled);
      const next = drawRelease();
      const renamed = [...model.unfilled.difference(unfilledBefore)];
      const isRolling = random.chance(700_000);
      if (!isRolling) stop(deployed);
      start(next);
      work();
      if (isRolling && random.chance(500_000)) stop(deployed);
      for (let restarts = random.below(3); restarts > 0; restarts--) {
        stop(next);
        start(next);
        work();
      }
      // A rename is rolled back, unless a command has set the field.
      const isRolledBack = renamed.some((name) => model.unfilled.has(name)) || random.chance(300_000);
      const kept = isRolledBack ? deployed : next;
      if (!log.running.includes(kept)) start(kept);
      while (log.running.length > 1) stop(log.running.find((one) => one !== kept) ?? kept);
      if (!isRolledBack) releases.push(next);
      deployed = kept;
      work();
    }
    seen.refilled += model.refills;
  }
  for (const [what, count] of Object.entries(seen)) assert.ok(count > 20, `${what}: ${count}`);
});

test("initial: a key that each start generates is never filled, and leaves nothing behind", () => {
  const log = new Log({ key0: { cents: 1 } });
  for (let start = 1; start <= 20; start++) {
    const initial = { [`key${start}`]: { cents: 1 } };
    log.running = [...log.running.slice(-1), initial];
    for (const one of log.running) log.maintain(one);
  }
  assert.deepEqual(log.state.value, { key0: { cents: 1 } });
  assert.equal(log.state.fields.rows.size, 4);
});

test("initial: two releases with the same rename that start at once both leave it unfilled", () => {
  const log = new Log({ cents: 5 });
  log.running = [{ paid: 0 }, { paid: 0, refunds: 0 }];
  for (const one of log.running) log.maintain(one);
  assert.ok(!("paid" in log.state.value));
});

test("initial: after a rename, a later field is filled, and the renamed one once its old key is back", () => {
  const log = new Log({ cents: 5 });
  const states = [{ paid: 0 }, { paid: 0, refunds: 0 }, { cents: 0, paid: 0, refunds: 0 }].map((initial) => {
    log.running = [initial];
    log.maintain(initial);
    return { ...log.state.value };
  });
  assert.deepEqual(states, [{ cents: 5 }, { cents: 5, refunds: 0 }, { cents: 5, refunds: 0, paid: 0 }]);
});

test("initial: an unfilled field fails in a parent that an earlier command of the entry has replaced, until one sets it", () => {
  const [log, initial] = [new Log({ today: { cents: 5 } }), { today: { paid: 0 } }];
  const read: Work = (state) => readAll(state, initial)["today.paid"];
  const copy: Work = (state) => void (state["today"] = { ...(state["today"] as Tree) });
  const set: Work = (state) => void ((state["today"] as Tree)["paid"] = 5);
  assert.deepEqual(log.run(initial, [copy, read, set, read]), [undefined, "fails", undefined, "present"]);
  assert.deepEqual(log.planOf(initial).unfilled, []);
});

test("initial: a removal through another reference to the parent counts too", () => {
  const initial: Tree = { today: { paid: 0 }, alias: null };
  const log = new Log(initial);
  log.run(initial, [(state) => void (state["alias"] = state["today"] as Tree)]);
  log.run({ alias: null }, [(state) => Reflect.deleteProperty(state["alias"] as Tree, "paid")]);
  assert.equal(log.run(initial, [(state) => (state["today"] as Tree)["paid"]])[0], 0);
});

test("initial: commands that set and delete fields need no new plan, and one note for each field", () => {
  const initial: Tree = Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`seat${at}`, 0]));
  const log = new Log(initial);
  const [plan, { size }] = [log.planOf(initial), log.texts];
  for (let round = 0; round < 5; round++) {
    log.run(initial, [(state) => Reflect.deleteProperty(state, "seat1")]);
    log.run(initial, [(state) => (state["seat1"] = state["seat2"] = round)]);
  }
  assert.equal(log.planOf(initial), plan);
  assert.equal(log.texts.size, size + 1);
});

test("initial: code with too many fields to publish keeps them beside other code", () => {
  const large: Tree = Object.fromEntries(Array.from({ length: 4100 }, (_, at) => [`seat${at}`, 0]));
  const [log, small] = [new Log(large), { seat0: 0 }];
  log.running = [large, small];
  assert.ok(describeFields(fieldsOf(large)).length < 20);
  assert.deepEqual([isPlanDue(log.planOf(large)), isPlanDue(log.planOf(small))], [false, false]);
});

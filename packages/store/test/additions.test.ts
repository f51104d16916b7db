/** The command `add`, and the transaction that a leader makes of it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b, text } from "@quorate/testkit/fixtures/store/bytes-of";
import { AdditionResolver, additionOutcome } from "../src/addition-resolver.ts";
import { decodeAttributed, decodeCommand, encodeCommand } from "../src/commands/command-codec.ts";
import { type Command, putRequest } from "../src/commands/request.ts";
import { Driver } from "./driver.ts";

const add = (amounts: Record<string, number>): Command => ({
  kind: "add",
  additions: Object.entries(amounts).map(([key, amount]) => ({ key: b(key), amount })),
});
const put = (key: string, value: string): Command => putRequest({ key: b(key), value: b(value) });

function startLeader() {
  const driver = new Driver();
  const { store } = driver;
  const resolver = new AdditionResolver(store, (key) => text(key) === "secret");
  const resolve = (command: Command, index: number): Command => {
    const bytes = encodeCommand(command);
    return decodeCommand(resolver.resolve(bytes, index) ?? bytes);
  };
  /** Appends all commands before it applies the first. Returns the outcomes of the additions. */
  const run = (...commands: Command[]) => {
    const first = store.appliedIndex + 1;
    const entries = commands.map((one, at) => ({
      index: first + at,
      term: 1,
      command: resolve(one, first + at),
    }));
    return store.apply(entries).flatMap((outcome) => {
      assert.ok(outcome.ok);
      return outcome.response.kind === "txn" ? outcome.response.responses.map(additionOutcome) : [];
    });
  };
  const read = (key: string): string => text(store.shortValue(b(key), 100) as Uint8Array);
  return { driver, resolver, resolve, run, read };
}

test("add: format 1 is stored as these bytes, and a later format is rejected", () => {
  const command = add({ a: 5, b: -300 });
  const bytes = Uint8Array.of(1, 68, 1, 2, 1, 2, 1, 97, 0, 5, 1, 98, 1, 172, 2);
  assert.deepEqual([[...encodeCommand(command)], decodeCommand(bytes)], [[...bytes], command]);
  assert.throws(() => decodeCommand(bytes.with(4, 2)), { code: "format" });
});

test("add: an addition that is appended unresolved has no effect", () => {
  const { store } = new Driver();
  const before = [store.revision, store.applyDigest];
  const outcomes = store.apply([{ index: store.appliedIndex + 1, term: 1, command: add({ a: 1 }) }]);
  assert.deepEqual(outcomes, [{ ok: false, code: "bad-command" }]);
  assert.deepEqual([store.revision, store.applyDigest], before);
});

test("add: additions that are in the log together all succeed, and watches see puts", () => {
  const { driver, run } = startLeader();
  const watcher = driver.watch("a", { rangeEnd: b("z") });
  assert.deepEqual(run(add({ a: 1 }), add({ a: 2, b: -7 }), add({ a: -3 })), [0, 1, 0, 3]);
  assert.deepEqual(driver.drain(watcher), ["2:put a=1", "3:put a=3", "3:put b=-7", "4:put a=0"]);
});

test("add: an addition that another write overtakes has no effect, and its neighbours succeed", () => {
  const { run, read } = startLeader();
  assert.deepEqual(run(put("a", "10"), add({ a: 1, b: 1 }), add({ a: 1 })), ["overtaken", 0, "overtaken"]);
  assert.deepEqual([run(add({ a: 1 })), read("a")], [[10], "11"]);
});

test("add: an addition that was resolved and never appended does not disturb the next", () => {
  const { driver, resolve, run } = startLeader();
  resolve(add({ a: 100 }), driver.store.appliedIndex + 1);
  assert.deepEqual(run(add({ a: 1 }), add({ a: 1 })), [0, 1]);
});

test("add: declines a value that is no canonical integer, too large or secret, and a sum that is not safe", () => {
  const { run, read } = startLeader();
  for (const value of ["", "x", "01", "-0", "1.5", "1e3", " 1", String(2 ** 52), "9".repeat(30)]) {
    run(put("a", value));
    assert.deepEqual([run(add({ a: 1 })), read("a")], [["declined"], value]);
  }
  assert.deepEqual(run(add({ secret: 1, b: 1 }), add({ b: Number.MAX_SAFE_INTEGER })), [
    "declined",
    0,
    "declined",
  ]);
});

test("add: the transaction runs as the user who has proposed the addition", () => {
  const principal = { kind: "user", name: "rita", authRevision: 7 } as const;
  const resolved = startLeader().resolver.resolve(encodeCommand(add({ a: 1 }), principal), 1);
  assert.deepEqual(decodeAttributed(resolved ?? assert.fail()).principal, principal);
});

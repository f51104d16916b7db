import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { encodeJson } from "../src/json-value.ts";

class Price {
  readonly #cents = 5;
  get cents(): number {
    return this.#cents;
  }
}

test("a map's value is rejected if JSON would leave out the contents of an object in it", () => {
  const foreign: unknown = runInNewContext("new Map([[1, 2]])");
  for (const part of [
    new Headers({ a: "1" }),
    new URLSearchParams("a=1"),
    new Blob(["a"]),
    Object.setPrototypeOf(new Price(), Object.create(Price.prototype) as object) as object,
    [1].values(),
    new Price(),
    foreign,
  ])
    assert.throws(() => encodeJson({ part }, "it"), { code: "invalid", message: /would become \{\}/ });
});

test("a map's value may have empty objects, instances with properties, and toJSON", () => {
  const parts: unknown[] = [
    {},
    Object.create(null),
    runInNewContext("({})"),
    Object(1),
    new URL("a:b"),
    Object.assign(new Price(), { a: 1 }),
  ];
  assert.equal(encodeJson(parts, "it"), '[{},{},{},1,"a:b",{"a":1}]');
});

test("a map's value may have objects that lose no data as {}", () => {
  class Preferences {
    declare theme?: string;
    get isDark(): boolean {
      return this.theme === "dark";
    }
  }
  for (const part of [new Headers(), new FormData(), new Preferences(), new WeakMap(), AbortSignal.abort()])
    assert.equal(encodeJson({ part }, "it"), '{"part":{}}');
  assert.throws(() => encodeJson(new WeakMap(), "it"), { code: "invalid" });
});

test("an instance with only private fields is rejected as a map's value, and causes a warning within one", (context) => {
  class Account {
    readonly #cents = 1;
    balance(): number {
      return this.#cents;
    }
  }
  const warn = context.mock.method(process, "emitWarning");
  assert.throws(() => encodeJson(new Account(), "it"), { code: "invalid" });
  assert.deepEqual([encodeJson([new Account()], "it"), warn.mock.callCount()], ["[{}]", 1]);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { encodeJson } from "../src/coordination/json-value.ts";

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
    new FormData(),
    new WeakMap(),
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

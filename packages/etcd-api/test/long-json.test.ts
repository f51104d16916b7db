import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { JsonError } from "../src/json-error.ts";
import { parseJson } from "../src/json-input.ts";
import { parseJsonInParts } from "../src/long-json.ts";

function readInParts(text: string): { readonly json: unknown; readonly yields: number } {
  const steps = parseJsonInParts(text);
  for (let yields = 0; ; yields++) {
    const step = steps.next();
    if (step.done === true) return { json: step.value, yields };
  }
}

/** What is around a value: something long before and behind it, in lists and objects. */
function surrounded(text: string): readonly string[] {
  const long = `"${"x".repeat(9000)}"`;
  const many = Array.from({ length: 3000 }, (_, at) => at).join(", ");
  return [
    `[${long}, ${text}, ${long}]`,
    `{"a": ${long}, "b": {"c": [${many}, ${text}], "d\\"": [${text}]}, "c": ${long}}`,
    ` [[[${many}], ${text} ] , {"__proto__": [${text}, ${many}], "2": 1, "1": ${text}}] `,
  ];
}

test("incremental and one-shot parsing of long JSON agree", async () => {
  await fc.assert(
    fc.property(fc.json(), (value) => {
      for (const text of surrounded(value)) assert.deepEqual(readInParts(text).json, parseJson(text));
    }),
    { numRuns: 100, seed: 7 },
  );
});

test("a long string or key is parsed incrementally, wherever its escapes are", async () => {
  const escapes = ["\\\\", '\\"', "\\n", "\\u00e9", "\\ud83d\\ude00", "é", "x"];
  const part = fc.array(fc.constantFrom(...escapes), { minLength: 1, maxLength: 12 });
  const property = fc.property(part, fc.nat(12), (some, shift) => {
    const string = `"${"y".repeat(shift)}${some.join("").repeat(40_000)}"`;
    for (const text of [string, `[1, ${string} ,2]`, `{"a": ${string}, ${string} : 7, "c": ${string}}`]) {
      const read = readInParts(text);
      assert.ok(read.yields >= 1);
      assert.ok(JSON.stringify(read.json) === JSON.stringify(JSON.parse(text)));
    }
  });
  await fc.assert(property, { numRuns: 20, seed: 7 });
  for (const wrong of ["\\x", "\n", "\\"]) {
    const text = `{"a": "${"y".repeat(200_000)}${wrong}"}`;
    assert.throws(() => readInParts(text), JsonError);
  }
});

test("numbers of more than 53 bits stay exact", () => {
  for (const text of surrounded("9223372036854775807"))
    assert.deepEqual(readInParts(text).json, parseJson(text));
});

test("incremental parsing rejects the same invalid JSON as one-shot parsing", () => {
  const wrong = [
    "",
    ",",
    "1 2",
    "[1,]",
    "[,1]",
    '{"a" 1}',
    '{"a":1,}',
    "[1}",
    "]",
    "}",
    "{]",
    '"',
    "nul",
    "[",
    '{"a"',
    "//",
  ];
  for (const value of wrong) {
    for (const text of surrounded(value)) {
      assert.throws(() => parseJson(text), JsonError, text.slice(-40));
      assert.throws(() => readInParts(text), JsonError, text.slice(-40));
    }
  }
  const some = "1,".repeat(20_000);
  for (const text of [`[${some}]`, `[${some}1`, `[${some}1]]`, `[${some}1}`, `x${some}`, `{"a":[${some}1]`]) {
    assert.throws(() => parseJson(text), JsonError);
    assert.throws(() => readInParts(text), JsonError);
  }
});

test("JSON with very many values is parsed incrementally at any depth", () => {
  const values = `[${Array.from({ length: 100_000 }, (_, at) => `{"key":"k${at}"}`).join()}]`;
  for (const text of [values, `{"success":[{"request":${values}}]}`]) {
    const read = readInParts(text);
    assert.ok(read.yields >= 2, `${read.yields} yields`);
    assert.deepEqual(read.json, JSON.parse(text));
  }
});

test("very deeply nested arrays are parsed like any others", () => {
  const text = `${"[".repeat(50_000)}${"]".repeat(50_000)}`;
  let inner = readInParts(text).json as unknown[];
  for (let depth = 1; depth < 50_000; depth++) inner = inner[0] as unknown[];
  assert.deepEqual(inner, []);
});

/** Filter expressions: evaluation, errors with their positions, and linear-time pattern matching. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { FilterError } from "../src/filter/expression.ts";
import { Filter, type Shape } from "../src/filter/filter.ts";
import { compilePattern, PatternError } from "../src/filter/pattern.ts";

const shape: Shape = {
  fields: {
    ID: "text",
    Port: "number",
    Enabled: "flag",
    Tags: "texts",
    Meta: { map: "text" },
    Addresses: { map: { fields: { Address: "text", Port: "number" } } },
    Node: { fields: { Node: "text", Meta: { map: "text" } } },
    Checks: { list: { fields: { Status: "text", ServiceTags: "texts" } } },
  },
};

const web = {
  ID: "web-1",
  Port: 80,
  Enabled: true,
  Tags: ["v1", "prod"],
  Meta: { version: "2", "my-key": "x y", env: "production" },
  Addresses: { wan: { Address: "198.18.0.1", Port: 443 } },
  Node: { Node: "foo", Meta: { os: "linux" } },
  Checks: [
    { Status: "passing", ServiceTags: [] },
    { Status: "critical", ServiceTags: ["v1"] },
  ],
};
/** Everything that an answer may leave out. */
const bare = { ID: "bare" };

function isKept(expression: string, value: unknown = web): boolean {
  return new Filter(expression, shape).keep([value]).length === 1;
}

describe("a filter", () => {
  const cases: Readonly<Record<string, boolean>> = {
    "ID == web-1": true,
    'ID=="web-1"': true,
    "ID != `web-1`": false,
    "Port == 80": true,
    "Port != 0x50": false,
    "Enabled == true": true,
    "Enabled != 1": false,
    // Of texts, lists and maps.
    "eb in ID": true,
    "ID not contains eb": false,
    "v1 in Tags": true,
    '"v2" not in Tags': true,
    "Tags contains prod": true,
    "Tags is empty": false,
    "Tags is not empty": true,
    "env in Meta": true,
    "Meta contains nope": false,
    'Meta["my-key"] == "x y"': true,
    "Meta.version == 2": true,
    "Meta.env != dev": true,
    "Addresses.wan.Port == 443": true,
    'Addresses["wan"].Address == "198.18.0.1"': true,
    // What a map does not have.
    "Meta.nope == x": false,
    "Meta.nope != x": true,
    "x in Meta.nope": false,
    "x not in Meta.nope": true,
    'Meta.nope matches ".*"': false,
    "Addresses.lan.Port == 443": false,
    // One element of a list is enough.
    "Checks.Status == passing": true,
    "Checks.Status == warning": false,
    "Checks.Status != passing": true,
    "v1 in Checks.ServiceTags": true,
    "Checks is empty": false,
    // `not` binds more than `and`, that more than `or`.
    "Port == 1 and Port == 2 or ID == web-1": true,
    "ID == web-1 or Port == 1 and Port == 2": true,
    "(ID == web-1 or Port == 1) and Port == 2": false,
    "not Port == 1 and Port == 80": true,
    "not (Port == 1 or Port == 80)": false,
    "not not Port == 80": true,
    'Node.Meta.os == linux and Meta.env != "dev"': true,
    "\t( ( Port == 80 ) )\n": true,
    // Words of the language are words like any other where a value stands.
    "Meta.env == and": false,
    "or in Meta.env": false,
    'ID matches "^w.b-\\\\d$"': true,
    "ID not matches `^web-\\d$`": false,
    '"\\x77eb" in ID': true,
  };
  for (const [expression, expected] of Object.entries(cases))
    it(`${expected ? "keeps" : "drops"} an item for ${JSON.stringify(expression)}`, () => {
      assert.equal(isKept(expression), expected);
    });

  it("treats an omitted field as empty", () => {
    for (const expression of [
      "Port == 0",
      "Enabled == false",
      "Tags is empty",
      "Meta is empty",
      "Node.Node == ``",
    ])
      assert.ok(isKept(expression, bare), expression);
    for (const expression of [
      "Checks.Status == passing",
      "a in Tags",
      "Meta.a == b",
      "Node.Meta.os == linux",
    ])
      assert.ok(!isKept(expression, bare), expression);
  });

  const refused: Readonly<Record<string, RegExp>> = {
    "": /position 1: expected a field or a value, found the end/,
    ID: /position 3: expected "==", .*, found the end/,
    "ID = 3": /position 4: expected "==", .*, found "= 3"/,
    "ID == ": /position 7: expected a value/,
    "ID == a b": /position 9: expected "and", "or" or the end, found "b"/,
    "(ID == a": /position 9: expected "\)"/,
    'ID == "a': /position 7: unterminated string/,
    'ID == "\\q"': /position 7: invalid escape sequence in a string/,
    "ID == a and Nope == 1": /position 13: Selector "Nope" is not valid: the fields are ID, Port/,
    "Node.Nope == 1": /position 1: Selector "Node.Nope" is not valid: the fields are Node, Meta/,
    "ID.x == 1": /Selector "ID.x" is not valid/,
    "constructor == 1": /Selector "constructor" is not valid/,
    "Port == many": /position 1: "many" is not a valid number/,
    "Enabled == maybe": /"maybe" is not a valid flag/,
    "Tags == a": /Invalid match operator "equals" for selector "Tags"/,
    "Node is empty": /Invalid match operator/,
    "`a` == ID": /position 1: expected the name of a field/,
    "a in `Tags`": /position 6: expected the name of a field/,
    "Meta[x] == 1": /expected a quoted name/,
    "ID is full": /position 7: expected "empty"/,
    "ID matches `(`": /position 1: Failed to compile regular expression "\(": .*missing closing \)/,
    [`${"(".repeat(5000)}ID == a`]: /nested too deeply/,
    [`${"not ".repeat(5000)}ID == a`]: /nested too deeply/,
  };
  for (const [expression, error] of Object.entries(refused))
    it(`rejects ${JSON.stringify(expression.slice(0, 40))}`, () => {
      assert.throws(
        () => new Filter(expression, shape),
        (thrown) => thrown instanceof FilterError && error.test(thrown.message),
      );
    });

  it("rejects a pattern that is too expensive for the number of values", () => {
    const filter = new Filter("ID matches `[01]*1[01]{900}[23]`", shape);
    const long = { ID: (7n ** 1400n).toString(2) };
    assert.throws(() => filter.keep(Array.from({ length: 1000 }, () => long)), /takes too long/);
  });

  it("rejects a pattern that is too expensive to compile, and works afterwards", () => {
    for (const source of ["a{1000}".repeat(1000), "(?i)[B-\\x{1e942}]".repeat(60_000)])
      assert.throws(() => new Filter(`ID matches \`${source}\``, shape), /takes too long|too large/);
    assert.ok(isKept("ID matches `(?i)^\\pL+-[B-Z1]$`"));
  });
});

describe("a pattern", () => {
  function isFound(source: string, text: string): boolean {
    return compilePattern(source)(text);
  }

  it("matches the same strings as JavaScript's RegExp", async () => {
    const atom = fc.constantFrom(
      "a",
      "b",
      ".",
      "[ab]",
      "[^a]",
      "\\w",
      "\\d",
      "\\b",
      "\\B",
      "^",
      "$",
      "1",
      "-",
      "\\.",
      "[a-c1]",
    );
    const { pattern } = fc.letrec<{ pattern: string; group: string }>((tie) => ({
      group: fc.tuple(fc.constantFrom("(", "(?:"), tie("pattern")).map(([open, inner]) => `${open}${inner})`),
      pattern: fc
        .array(
          fc
            .tuple(
              fc.oneof({ maxDepth: 3 }, atom, tie("group")),
              fc.constantFrom("", "", "*", "+", "?", "{2}", "{1,3}", "{0,}", "*?", "|"),
            )
            // Neither engine agrees with the other on what it is to repeat a border.
            .map(([part, sign]) => (/^(\\[bB]|\^|\$)$/.test(part) && sign !== "|" ? part : part + sign)),
          { maxLength: 5 },
        )
        .map((parts) => parts.join("")),
    }));
    await fc.assert(
      fc.property(
        pattern,
        fc.string({ unit: fc.constantFrom("a", "b", "c", "1", "-", "\n", "é"), maxLength: 8 }),
        (source, text) => {
          assert.equal(isFound(source, text), new RegExp(source, "u").test(text));
        },
      ),
      { numRuns: 1000 },
    );
  });

  it("supports RE2 syntax", () => {
    const cases: readonly (readonly [string, string, boolean])[] = [
      ["(?i)WEB", "my web", true],
      ["(?i:W)EB", "web", false],
      ["a(?i)B|C", "c", true],
      ["(?s)a.b", "a\nb", true],
      ["a.b", "a\nb", false],
      ["(?m)^b$", "a\nb\nc", true],
      ["^b$", "a\nb\nc", false],
      ["(?P<name>x)+", "xx", true],
      ["[[:alpha:]]+[[:digit:]]", "ab1", true],
      ["^[^[:space:]]+$", "a b", false],
      ["\\pL", "é", true],
      ["^\\P{L}$", "é", false],
      ["^[\\pN_]+$", "1_", true],
      ["^\\p{Greek}[\\p{Greek}\\x61]$", "αa", true],
      ["\\x41\\x{1F600}", "A😀", true],
      ["^.$", "😀", true],
      ["[]a]", "]", true],
      ["^\\s$", "\u00a0", false],
      ["^\\S$", "\u00a0", true],
      ["\\Aa\\z", "a", true],
      ["\\/\\-\\_", "/-_", true],
      ["^\\Qa.\\E$", "a.", true],
      ["", "anything", true],
      ["a{,2}", "a{,2}", true],
    ];
    for (const [source, text, expected] of cases) assert.equal(isFound(source, text), expected, source);
  });

  it("is rejected if it needs backtracking or has unknown syntax", () => {
    const refused = [
      "(a)\\1",
      "(?=a)",
      "(?!a)",
      "(?<=a)",
      "(?<!a)",
      "a**",
      "a{2}{3}",
      "*a",
      "a|+",
      "(",
      ")",
      "[a",
      "a\\",
    ];
    const large = ["a{1001}", "a{3,2}", "((a{100}){100}){100}", "(((){1000}){1000}){1000}", "(".repeat(5000)];
    for (const source of [...refused, ...large, "\\y", "(?#a)", "[[:nope:]]", "\\p{Nope}"])
      assert.throws(() => compilePattern(source), PatternError, source);
  });

  it("that would backtrack catastrophically matches within the filter's limit", () => {
    for (const source of ["(a+)+$", "(a|aa)+$", "(.*)*x", "^(a?){100}a{100}$"])
      assert.equal(isKept(`ID matches \`${source}\``, { ID: `${"a".repeat(4000)}!` }), false, source);
  });
});

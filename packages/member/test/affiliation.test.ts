import assert from "node:assert/strict";
import { test } from "node:test";
import { isUnrelated } from "../src/forming/affiliation.ts";
import type { Status } from "../src/forming/messages.ts";

test("nodes are unrelated if both list at least three addresses, and know less than half of each other's", () => {
  const scopeOf = (letters: string) => ({ names: letters, addresses: letters.split("") });
  for (const [own, other, contacts, expected] of [
    ["abc", "def", "", true],
    ["abc", "cde", "", true],
    ["ab", "def", "", false],
    ["abc", "de", "", false],
    ["abcd", "cdefg", "", false],
    ["abcde", "defg", "", false],
    ["abc", "def", "ab", false],
  ] as const) {
    const status = { scope: scopeOf(other), contacts: contacts.split(""), node: { addresses: [] } };
    assert.equal(isUnrelated(scopeOf(own), status as unknown as Status), expected, `${own} and ${other}`);
  }
});

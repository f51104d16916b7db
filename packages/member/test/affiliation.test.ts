import assert from "node:assert/strict";
import { test } from "node:test";
import { chooseCluster, type FoundMember, isUnrelated } from "../src/peer-discovery/affiliation.ts";
import type { Status } from "../src/peer-discovery/messages.ts";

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

test("a new node joins the older of two temporary clusters under its name, and neither of two others", () => {
  const scope = { names: "app", addresses: ["old", "young", "new"] };
  const memberOf = (address: string, sinceUs: number): FoundMember => ({
    ...{ stage: "member", address, node: { id: sinceUs, addresses: [address] }, scope, contacts: [] },
    ...{ founding: null, isRemoved: false, hasLeader: true, incarnation: sinceUs },
    standing: { revision: 1, sinceUs, ageMs: 100_000 - sinceUs / 1000, isTemporary: true },
  });
  const [older, younger] = [memberOf("old", 1e6), memberOf("young", 9e7)];
  const self = { name: "new", addresses: ["new"], scope, mayBootstrap: true };
  assert.deepEqual(chooseCluster(self, [younger, older]), [older]);
  const scaledUp = { ...scope, addresses: [...scope.addresses, "a", "b", "c"] };
  assert.deepEqual(chooseCluster({ ...self, scope: scaledUp }, [younger, older]), [older]);
  const durable = [younger, older].map((member) => {
    const { standing: _, ...rest } = member;
    return rest;
  });
  assert.match(chooseCluster(self, durable) as string, /lead to two clusters, at young and at old/);
});

test("a new node joins an unlisted member only if its own list has most of that member's addresses", () => {
  const choose = (own: string, theirs: string) => {
    const scopeOf = (letters: string) => ({ names: letters, addresses: letters.split("") });
    const member: FoundMember = {
      ...{ stage: "member", address: "m", node: { id: 1, addresses: ["m"] }, scope: scopeOf(theirs) },
      ...{ contacts: [], founding: null, isRemoved: false, hasLeader: true, incarnation: 1 },
    };
    const self = { name: "new", addresses: ["a"], scope: scopeOf(own), mayBootstrap: true };
    const chosen = chooseCluster(self, [member]);
    return typeof chosen === "string" ? chosen : chosen.map(({ address }) => address).join();
  };
  assert.equal(choose("abcde", "abm"), "m");
  assert.match(choose("abc", "abklm"), /the member at m may belong to another cluster/);
});

test("a new node joins a member at a minority of its addresses, unless their lists are unrelated", () => {
  const scopeOf = (letters: string) => ({ names: letters, addresses: letters.split("") });
  const self = { name: "new", addresses: ["a"], scope: scopeOf("abcm"), mayBootstrap: true };
  const memberOf = (letters: string): FoundMember => ({
    ...{ stage: "member", address: "m", node: { id: 1, addresses: ["m"] }, scope: scopeOf(letters) },
    ...{ contacts: [], founding: null, isRemoved: false, hasLeader: true, incarnation: 1 },
  });
  assert.deepEqual(chooseCluster(self, [memberOf("cmxy")]), [memberOf("cmxy")]);
  assert.match(chooseCluster(self, [memberOf("mxyz")]) as string, /may belong to another cluster/);
});

test("a new node joins an unlisted static member only if that one knows most of its list", () => {
  const joins = (own: string, contacts: string): boolean => {
    const member: FoundMember = {
      ...{ stage: "member", address: "m", node: { id: 1, addresses: ["m"] } },
      ...{ contacts: contacts.split(""), founding: null, isRemoved: false },
    };
    const scope = { names: own, addresses: own.split("") };
    return (
      chooseCluster({ name: "new", addresses: ["a"], scope, mayBootstrap: true }, [member])[0] === member
    );
  };
  assert.equal(joins("abc", "bxyz"), true);
  assert.equal(joins("abcde", "b"), false);
});

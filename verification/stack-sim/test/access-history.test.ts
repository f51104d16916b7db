import assert from "node:assert/strict";
import { test } from "node:test";
import { AccessHistory, Fact } from "../src/operators/auth/access-history.ts";

const at = (fromMs: number, toMs = fromMs): { fromMs: number; toMs: number } => ({ fromMs, toMs });

test("access history: allows either value during a change, and only the new one afterwards", () => {
  const fact = new Fact("old");
  fact.change("new", 10)("ok", 20);
  fact.change("refused", 30)("refused", 40);
  assert.deepEqual(fact.during(at(0, 9)), ["old"]);
  assert.deepEqual(fact.during(at(15)), ["old", "new"]);
  assert.deepEqual(fact.during(at(21, 50)), ["new"]);
});

test("a change with an unknown outcome may take effect after a later one", () => {
  const fact = new Fact("old");
  fact.change("unknown", 10);
  fact.change("new", 20)("ok", 30);
  assert.deepEqual(fact.during(at(40)), ["unknown", "new"]);
});

test("the history rejects access after a revocation or a password change, and a denial of what is granted", () => {
  const [low, high] = [
    { from: 0, to: 1 },
    { from: 1, to: 2 },
  ];
  const history = new AccessHistory(["role"], [low, high]);
  const login = { username: "user", password: "first" };
  history.password("user").change("first", 0)("ok", 1);
  history.hasRole("user", "role").change(true, 0)("ok", 1);
  history.permission("role", low).change("readwrite", 0)("ok", 1);
  history.permission("role", high).change("read", 0)("ok", 1);
  history.enabled.change(true, 5)("ok", 6);
  history.permission("role", high).change("none", 20)("ok", 21);
  history.password("user").change("second", 30)("ok", 31);

  assert.equal(history.mayAllow(null, { isRoot: true }, at(3)), true);
  assert.equal(history.mayDeny(null, { isRoot: true }, at(3)), false);
  assert.equal(history.mayAllow(null, {}, at(10)), false);
  assert.equal(history.mayAllow(login, { isRoot: true }, at(10)), false);
  assert.equal(history.mayAllow(login, { write: [1] }, at(10)), false);
  assert.equal(history.mayDeny(login, { read: [0, 1], write: [0] }, at(10)), false);
  assert.equal(history.mayAllow(login, { read: [0, 1] }, at(19, 25)), true);
  assert.equal(history.mayAllow(login, { read: [0, 1] }, at(25)), false);
  assert.equal(history.mayRejectLogin(login, at(25)), false);
  assert.equal(history.mayAllow(login, { read: [0] }, at(35)), false);
});

/**
 * Checkers A1 and A2 report violations and accept near misses. A1's permission model is also compared with the
 * store, which is implemented independently.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  type Command,
  encodeCommand,
  MemoryBackend,
  type Outcome,
  type Permission,
  PermissionType,
  type Principal,
  putRequest,
  type RejectionCode,
  rangeRequest,
  Store,
  systemPrincipal,
} from "@quorate/store";
import type { UsersQuery } from "@quorate/testkit/models";
import { PermissionModel, spanOf } from "@quorate/testkit/models";
import * as fc from "fast-check";
import { makeAuthStateChecker, makePermissionChecker } from "../src/invariants/permissions.ts";
import type { ReadKind } from "../src/observe/observation.ts";
import { bytes, entry, hard, Stage } from "./check-stage.ts";

const put = (key: string, lease = 0n): Command => putRequest({ key: bytes(key), value: bytes("v"), lease });
const user = (name: string, authRevision: number): Principal => ({ kind: "user", name, authRevision });
const permission = (key: string, rangeEnd = "", type: number = PermissionType.readWrite): Permission => ({
  type,
  key: bytes(key),
  rangeEnd: bytes(rangeEnd),
});
const grant = (given: Permission): Command => ({
  kind: "auth-role-grant-permission",
  name: "r",
  permission: given,
});
const revoke: Command = {
  kind: "auth-role-revoke-permission",
  name: "r",
  key: bytes("a"),
  rangeEnd: bytes(""),
};

const add = (name: string): Command => ({
  kind: "auth-user-add",
  name,
  passwordHash: bytes("h"),
  noPassword: false,
});

/** Entries 1 to 7: root, and u, whose role r may do everything with the key a; the revision of users is 7 behind them. */
const users: readonly Command[] = [
  add("root"),
  { kind: "auth-user-grant-role", name: "root", role: "root" },
  add("u"),
  { kind: "auth-role-add", name: "r" },
  grant(permission("a")),
  { kind: "auth-user-grant-role", name: "u", role: "r" },
  { kind: "auth-enable" },
];
const root = user("root", 1);
const u = user("u", 7);

const refused = (code: RejectionCode): Outcome => ({ ok: false, code });
const putDone = (revision: number): Outcome => ({
  ok: true,
  response: { kind: "put", revision, prevKv: null },
});

/** A stage whose members have these users, and on which each entry comes to what the store makes of it unless it is told. */
function peopled(): Stage {
  const stage = new Stage(makePermissionChecker);
  stage.store(1, hard(1, 1), ...Array.from({ length: 30 }, (_, position) => entry(position + 1, 1)));
  for (const [position, command] of users.entries())
    assert.equal(stage.apply(1, position + 1, command), null);
  return stage;
}

describe("A1 authorization of commands", () => {
  test("reports a command executed after its permission was revoked, on any member", () => {
    const stage = peopled();
    assert.equal(stage.apply(1, 8, put("a"), { principal: u }), null);
    assert.equal(stage.apply(1, 9, revoke, { principal: root }), null);
    const told = { principal: user("u", 8), outcome: putDone(3) };
    assert.equal(
      stage.apply(1, 10, put("a"), told),
      "1 executed entry 10; the users, roles and permissions before it require permission-denied",
    );
    assert.match(stage.apply(2, 10, put("a"), told) ?? "", /^2 executed entry 10/);
  });
  test("reports a denial without cause or with the wrong reason", () => {
    const stage = peopled();
    assert.equal(
      stage.apply(1, 8, put("a"), { principal: u, outcome: refused("permission-denied") }),
      "1 rejected entry 8 with permission-denied; the users, roles and permissions before it require success",
    );
    assert.match(
      stage.apply(1, 9, put("a"), { principal: user("u", 6), outcome: refused("permission-denied") }) ?? "",
      /require auth-revision-old$/,
    );
  });
  test("reports a user change with the wrong result", () => {
    const stage = peopled();
    const outcome: Outcome = { ok: true, response: { kind: "auth", revision: 1, authRevision: 8 } };
    assert.match(
      stage.apply(1, 8, add("u"), { principal: root, outcome }) ?? "",
      /returned success for auth entry \d+;.*user-exists/,
    );
  });
  test("reports a response that differs from its entry's result", () => {
    const stage = peopled();
    const told = (call: number, code: string): string | null =>
      stage.see(1, { kind: "command-told", call, data: encodeCommand(put("a")), code });
    assert.match(told(1, "") ?? "", /^the command of call 1 returned success; no entry/);
    stage.apply(1, 8, put("a"), { principal: u });
    assert.equal(told(2, ""), null);
    assert.match(told(3, "permission-denied") ?? "", /its entry produced success$/);
  });
  test("accepts the real store's results for every caller", () => {
    const stage = peopled();
    const asked: readonly [Command, Principal | null][] = [
      [put("a"), null],
      [put("a"), u],
      [put("b"), u],
      [put("b"), systemPrincipal],
      [{ kind: "lease-grant", id: 5n, ttlSeconds: 9 }, u],
      [put("a", 5n), u],
      [put("c", 5n), root],
      [put("c", 5n), user("root", 7)],
      [put("a", 5n), u],
      [{ kind: "lease-revoke", id: 5n }, u],
      [revoke, u],
      [revoke, root],
      [put("a"), u],
      [put("a"), user("u", 8)],
      [{ kind: "auth-authenticate", name: "u", authRevision: 7, tokenDigest: bytes("t") }, null],
      [{ kind: "auth-disable" }, root],
      [put("a"), null],
    ];
    for (const [position, [command, principal]] of asked.entries())
      for (const node of [1, 2]) assert.equal(stage.apply(node, 8 + position, command, { principal }), null);
  });
});

/** Member 1 takes up a read of the key a by u, as of the revision 7. */
function ask(stage: Stage, call: number, read: ReadKind = "linearizable"): void {
  const who = { user: "u", authRevision: 7, ranges: [{ key: "a", rangeEnd: "" }] };
  stage.see(1, { kind: "permission-asked", call, read, ...who });
}

function told(stage: Stage, call: number, code: string, revision = 1): string | null {
  return stage.see(1, { kind: "permission-told", call, code, revision });
}

describe("A1 authorization of reads", () => {
  test("reports a read allowed although the revocation committed before the request", () => {
    const stage = peopled();
    stage.commit(1, 1, 8);
    ask(stage, 1);
    stage.apply(1, 8, revoke, { principal: root });
    assert.equal(
      told(stage, 1, ""),
      "read 1 by u as of 7 at 1 was allowed and returned revision 1; the users, roles and permissions after entries 8 to 8 require auth-revision-old",
    );
  });
  test("reports a read denied without a revocation, or before it", () => {
    const stage = peopled();
    ask(stage, 1);
    assert.match(told(stage, 1, "permission-denied") ?? "", /require success$/);
    ask(stage, 2, "serializable");
    assert.match(told(stage, 2, "auth-revision-old") ?? "", /require success$/);
  });
  test("reports a read of a revision written after the permission was revoked", () => {
    const stage = peopled();
    ask(stage, 1);
    stage.apply(1, 8, revoke, { principal: root });
    stage.apply(1, 9, put("a"), { principal: root, outcome: refused("auth-revision-old") });
    stage.apply(1, 10, put("a"), { principal: user("root", 8) });
    assert.match(told(stage, 1, "", 2) ?? "", /after entries 10 to 10 .* auth-revision-old$/);
  });
  test("accepts any decision valid during the call, requested stale reads and lost responses", () => {
    const stage = peopled();
    for (const call of [1, 2]) ask(stage, call);
    stage.apply(1, 8, revoke, { principal: root });
    assert.equal(told(stage, 1, "", 1), null);
    assert.equal(told(stage, 2, "auth-revision-old", 0), null);
    const stale = peopled();
    stale.commit(1, 1, 8);
    ask(stale, 3, "serializable");
    assert.equal(told(stale, 3, "", 1), null);
    ask(stale, 4);
    stale.life(1, "started");
    assert.equal(told(stale, 4, "permission-denied"), null);
    ask(stale, 5);
    assert.equal(told(stale, 5, "timeout"), null);
  });
});

describe("A1 authorization of user and role queries", () => {
  const question = (stage: Stage, call: number, query: UsersQuery, name: string, who: string | null): void =>
    void stage.see(1, {
      kind: "users-asked",
      call,
      user: who,
      authRevision: 7,
      read: "linearizable",
      query,
      name,
    });
  const answer = (stage: Stage, call: number, shown: string, code = ""): string | null =>
    stage.see(1, { kind: "users-told", call, code, shown });
  test("reports a listed permission that is revoked or not yet granted", () => {
    const stage = peopled();
    stage.commit(1, 1, 8);
    question(stage, 1, "role", "r", "root");
    stage.apply(1, 8, revoke, { principal: root });
    assert.equal(
      answer(stage, 1, "2 a.."),
      "read 1 by root as of 7 at 1 returned 2 a..; the users, roles and permissions after entries 8 to 8 require success",
    );
    question(stage, 2, "status", "", null);
    assert.match(answer(stage, 2, "on 9") ?? "", /returned on 9; .* require on 8$/);
  });
  test("reports data shown to an unauthorized user", () => {
    const stage = peopled();
    question(stage, 1, "user", "root", "u");
    assert.match(answer(stage, 1, "root") ?? "", /returned root; .* require permission-denied$/);
  });
  test("accepts correct responses, queries about oneself, and not-found errors", () => {
    const stage = peopled();
    question(stage, 1, "role", "r", "u");
    question(stage, 2, "user", "u", "u");
    question(stage, 3, "user", "root", "root");
    question(stage, 4, "role", "x", "root");
    question(stage, 5, "role", "x", null);
    question(stage, 6, "status", "", null);
    stage.apply(1, 8, revoke, { principal: root });
    assert.equal(answer(stage, 1, "2 a.."), null);
    assert.equal(answer(stage, 2, "r"), null);
    assert.equal(answer(stage, 3, "root"), null);
    assert.equal(answer(stage, 4, "", "role-not-found"), null);
    assert.equal(answer(stage, 5, "", "user-empty"), null);
    assert.equal(answer(stage, 6, "on 8"), null);
  });
});

describe("A2 users are the same everywhere", () => {
  const state = (stage: Stage, node: number, digest: number): string | null =>
    stage.see(node, { kind: "auth-state", digest });
  const restored = (stage: Stage, node: number, index: number): string | null =>
    stage.see(node, { kind: "restored", index, digest: "", by: "snapshot" });
  const changed = (): Stage => {
    const stage = new Stage(makeAuthStateChecker);
    stage.apply(1, 1, put("a"));
    state(stage, 1, 77);
    stage.apply(1, 2, put("b"));
    stage.apply(1, 3, put("c"));
    return stage;
  };
  test("reports auth state that differs, is missing, or changes at the wrong entry", () => {
    const other = changed();
    other.apply(2, 1, put("a"));
    state(other, 2, 78);
    assert.equal(
      other.apply(2, 2, put("b")),
      "2 applied entry 2 with auth digest 78; other members had 77 at that index",
    );
    const none = changed();
    none.apply(2, 1, put("a"));
    assert.match(none.apply(2, 2, put("b")) ?? "", /digest 0; other members had 77/);
    const early = changed();
    state(early, 2, 77);
    assert.match(early.apply(2, 1, put("a")) ?? "", /digest 77; other members had 0/);
  });
  test("reports a snapshot with missing or wrong users", () => {
    assert.equal(
      restored(changed(), 2, 3),
      "2 restored the state at 3 with auth digest 0; other members had 77 at that index",
    );
    const other = changed();
    state(other, 2, 78);
    assert.match(restored(other, 2, 2) ?? "", /digest 78; other members had 77/);
  });
  test("accepts identical auth state on all members and across restarts", () => {
    const stage = changed();
    stage.apply(2, 1, put("a"));
    state(stage, 2, 77);
    assert.equal(stage.apply(2, 2, put("b")), null);
    assert.equal(stage.apply(2, 3, put("c")), null);
    state(stage, 3, 77);
    assert.equal(restored(stage, 3, 2), null);
    assert.equal(stage.apply(3, 3, put("c")), null);
    stage.life(3, "started");
    assert.equal(restored(stage, 3, 1), null);
    state(stage, 3, 77);
    assert.equal(stage.apply(3, 2, put("b")), null);
  });
});

const text = fc.constantFrom("a", "b", "c", "a\0", "d");
const rangeEnd = fc.constantFrom("", "", "b", "c", "d", "\0", "a\0");
const given = fc.tuple(text, rangeEnd, fc.nat(2)).map(([key, end, type]) => permission(key, end, type));

test("the permission model and the store agree on which ranges are covered", async () => {
  await fc.assert(
    fc.property(
      fc.array(given, { maxLength: 6 }),
      fc.array(fc.tuple(text, rangeEnd)),
      (permissions, asked) => {
        const store = new Store({ backend: new MemoryBackend() });
        let model = PermissionModel.blank;
        let index = 0;
        const commands = [...users, ...permissions.map((one) => grant(one))];
        for (const command of commands) {
          if (!("kind" in command)) continue;
          const [outcome] = store.apply([{ index: ++index, term: 1, command, principal: root }]);
          const next = command.kind.startsWith("auth-")
            ? model.change(command as Parameters<PermissionModel["change"]>[0])
            : model;
          assert.equal(typeof next === "string" ? next : "", outcome?.ok === true ? "" : outcome?.code);
          if (typeof next !== "string") model = next;
        }
        assert.equal(model.revision, store.auth.revision);
        const who = user("u", model.revision);
        for (const [key, end] of asked) {
          const request = rangeRequest({ key: bytes(key), rangeEnd: bytes(end) });
          const wish = { access: "read", span: spanOf(key, end) } as const;
          assert.equal(
            model.refusalOfUser(who, [wish]),
            store.auth.authorize(who, request),
            `${key}..${end}`,
          );
        }
      },
    ),
    { numRuns: 300, seed: 7 },
  );
});

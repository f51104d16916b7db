/** Keys and sessions with authentication enabled: credentials and permissions. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { Callers } from "@quorate/server";
import { PermissionType } from "@quorate/store";
import { ApiKit } from "@quorate/testkit/fixtures/consul/api-kit";
import { authKit, grant, loginAs, passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import type { ServerKit } from "@quorate/testkit/fixtures/server/server-kit";
import { kvRoutes } from "../src/routes/kv-routes.ts";
import { sessionRoutes } from "../src/routes/session-routes.ts";
import { txnRoutes } from "../src/routes/txn-routes.ts";
import { ConsulKeys } from "../src/store/consul-keys.ts";

/** A member with users, and what somebody is answered there: rita may use the keys below `app/`. */
async function start(): Promise<{
  readonly kit: ServerKit;
  readonly told: (user: string | null, line: string, body?: string) => Promise<string>;
}> {
  const kit = await authKit();
  const server = kit.server();
  const root = await loginAs(server, "root");
  for (const prefix of ["consul/kv/app/", "consul/kv-meta/app/"])
    await grant(server, "ab", prefix, prefix.replace(/\/$/, "0"), PermissionType.readWrite, root);
  const health = {
    name: "a",
    hasMember: () => true,
    spelling: String,
    isDown: () => false,
    isUnchecked: () => false,
    problem: () => null,
    watch: () => () => undefined,
  };
  const keys = new ConsulKeys(server.storeMember, kit.time, health, (_what, error) => {
    throw error;
  });
  const callers = new Callers(server.core);
  const routes = [
    kvRoutes(keys.kv, callers),
    txnRoutes(keys.kv, callers),
    sessionRoutes(keys, callers),
  ].flat();
  const api = new ApiKit(routes, kit.time);
  const told = async (user: string | null, line: string, body = ""): Promise<string> => {
    const headers: Record<string, string> =
      user === null ? {} : { "x-consul-token": user.includes(":") ? user : `${user}:${passwordOf(user)}` };
    const { status, text } = await api.send(line, { headers, body });
    return `${status} ${text}`.trimEnd();
  };
  return { kit, told };
}

it("missing or wrong credentials are rejected with an explanation", async () => {
  const { told } = await start();
  for (const line of ["GET /v1/kv/app/a", "PUT /v1/kv/app/a", "GET /v1/session/list", "PUT /v1/txn"])
    assert.match(
      await told(null, line, "[]"),
      /^403 Permission denied: authentication is enabled; send NAME:PASSWORD/,
      line,
    );
  assert.match(await told("rita:wrong", "GET /v1/kv/app/a"), /^403 authentication failed/);
});

it("a user can access only the keys that its roles permit", async () => {
  const { told } = await start();
  assert.equal(await told("rita", "PUT /v1/kv/app/a?flags=5", "x"), "200 true");
  assert.match(await told("rita", "GET /v1/kv/app/?recurse"), /^200 .*"Flags":5/);
  const denied = /^403 Permission denied: user rita has no role with a permission for consul\/kv\//;
  for (const line of [
    "PUT /v1/kv/other",
    "GET /v1/kv/other",
    "GET /v1/kv/?recurse",
    "DELETE /v1/kv/?recurse",
  ])
    assert.match(await told("rita", line), denied, line);
  const txn = (key: string): string => JSON.stringify([{ KV: { Verb: "get-or-empty", Key: key } }]);
  assert.match(await told("rita", "PUT /v1/txn", txn("app/a")), /^200 /);
  assert.match(await told("rita", "PUT /v1/txn", txn("other")), /^403 Permission denied: user rita/);
  assert.equal(await told("root", "GET /v1/kv/?keys"), '200 ["app/a"]');
});

it("sessions and locks need their own permission, but release on expiry needs none", async () => {
  const { kit, told } = await start();
  const create = (): Promise<string> =>
    told("rita", "PUT /v1/session/create", '{"TTL":"10s","LockDelay":"0s"}');
  assert.match(await create(), /^403 Permission denied: user rita .* consul\/session$/);
  const root = await loginAs(kit.server(), "root");
  await grant(kit.server(), "ab", "consul/session", "consul/sessioo", PermissionType.readWrite, root);
  const session = /"ID":"([^"]+)"/.exec(await create())?.[1] ?? "";
  assert.equal(await told("rita", `PUT /v1/kv/app/lock?acquire=${session}`), "200 true");
  assert.match(await told("rita", `PUT /v1/session/renew/${session}`), /^200 \[/);
  assert.match(await told("nora", `PUT /v1/session/renew/${session}`), /^403 Permission denied: user nora/);
  // The cluster does what follows from the end of a session; nobody is asked for a permission.
  await kit.time.advance(30_000);
  assert.doesNotMatch(await told("rita", "GET /v1/kv/app/lock"), /"Session"/);
});

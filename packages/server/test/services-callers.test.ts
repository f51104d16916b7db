/**
 * Authentication of requests from other APIs than gRPC and its gateway.
 */

import assert from "node:assert/strict";
import { it } from "node:test";
import { authService } from "@quorate/etcd-api";
import { putRequest, systemPrincipal } from "@quorate/store";
import { addUsers, authKit, loginAs, passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import { failureOf, ServerKit as Kit, type ServerKit } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";
import { authSettingsDefault, readJwtKeys } from "../src/auth/auth-settings.ts";
import { Callers } from "../src/services/callers.ts";

const peer = "10.0.0.9:1234";

/** Puts a key in somebody's name. */
async function put(
  kit: ServerKit,
  callers: Callers,
  credentials: string | null,
  key: string,
): Promise<string> {
  const { storeMember } = kit.server();
  const asking = async (): Promise<string> => {
    const caller = await callers.admit({ what: `PUT ${key}`, credentials, peer });
    const command = putRequest({ key: bytesOf(key), value: bytesOf("v") });
    await caller.ask((options) => storeMember.execute(command, options));
    return String(caller.user);
  };
  return kit.time.run(asking());
}

it("no credentials are required while authentication is disabled", async () => {
  const kit = await Kit.started();
  const callers = new Callers(kit.server().core);
  assert.equal(await put(kit, callers, null, "a"), "null");
  assert.equal(await put(kit, callers, "any:thing", "a"), "null");
});

it("a token, or a name and password, identifies the caller for permission checks", async () => {
  const kit = await authKit();
  const callers = new Callers(kit.server().core);
  const { token = "" } = (await loginAs(kit.server(), "rita")).metadata ?? {};
  const password = `rita:${passwordOf("rita")}`;
  assert.equal(await put(kit, callers, token, "a1"), "rita");
  assert.equal(await put(kit, callers, password, "a1"), "rita");
  kit.audit.length = 0;
  assert.match(await failureOf(put(kit, callers, password, "z")), /permission denied/);
  assert.match(await failureOf(put(kit, callers, null, "a1")), /user name is empty/);
  assert.match(await failureOf(put(kit, callers, "wrong", "a1")), /invalid auth token/);
  assert.match(await failureOf(put(kit, callers, "rita:wrong", "a1")), /authentication failed/);
  assert.deepEqual(
    kit.audit.map(({ event, user, via, what }) => [event, user, via, what["request"]]),
    [
      ["denied", "rita", "http", "PUT z"],
      ["denied", null, "http", "PUT a1"],
      ["denied", null, "http", "PUT a1"],
      ["denied", null, "http", "PUT a1"],
    ],
  );
});

it("a password is accepted without a log entry, until it is changed", async () => {
  const kit = await authKit();
  const server = kit.server();
  const callers = new Callers(server.core);
  const password = `rita:${passwordOf("rita")}`;
  await put(kit, callers, password, "a1");
  const before = server.storeMember.member.appliedIndex;
  await put(kit, callers, password, "a1");
  // A put, and no login.
  assert.equal(server.storeMember.member.appliedIndex, before + 1);
  const root = await loginAs(server, "root");
  await server.call(authService.methods.userChangePassword, { name: "rita", password: "new" }, root);
  assert.match(await failureOf(put(kit, callers, password, "a1")), /authentication failed/);
  assert.equal(await put(kit, callers, "rita:new", "a1"), "rita");
});

const rita = `rita:${passwordOf("rita")}`;

it("with signed tokens, a correct password is accepted while unrelated roles are added", async () => {
  const keys = readJwtKeys("HS256", { publicKey: null, privateKey: Buffer.alloc(64, 1) });
  const token = { kind: "jwt", method: "HS256", ttlMs: 60_000, leewayMs: 0, ...keys } as const;
  const kit = await authKit({ settings: { auth: { ...authSettingsDefault, bcryptCost: 4, token } } });
  const { core, storeMember } = kit.server();
  const callers = new Callers(core);
  let isDone = false;
  const addRoles = async (): Promise<void> => {
    for (let count = 0; !isDone; count++)
      await storeMember.execute(
        { kind: "auth-role-add", name: `role-${count}` },
        { principal: systemPrincipal },
      );
  };
  const admitOften = async (): Promise<void> => {
    for (let left = 20; left > 0; left--) {
      assert.equal((await callers.admit({ what: "GET a", credentials: rita, peer })).user, "rita");
      await storeMember.confirm({});
    }
  };
  await kit.time.run(Promise.all([addRoles(), admitOften().finally(() => (isDone = true))]));
});

it("concurrent requests with one correct password are not throttled as guesses", async () => {
  const kit = await authKit();
  const callers = new Callers(kit.server().core);
  const admissions = Array.from({ length: 100 }, () =>
    callers.admit({ what: "GET a", credentials: rita, peer }),
  );
  for (const { user } of await kit.time.run(Promise.all(admissions))) assert.equal(user, "rita");
});

it("a request in progress continues exactly as long as its password is correct", async () => {
  const kit = await Kit.started();
  const server = kit.server();
  await addUsers(server);
  const caller = await kit.time.run(
    new Callers(server.core).admit({ what: "PUT a", credentials: rita, peer }),
  );
  const write = () =>
    kit.time.run(
      caller.ask((options) => server.storeMember.execute(putRequest({ key: bytesOf("a") }), options)),
    );
  await server.call(authService.methods.authEnable, {});
  assert.equal((await write()).kind, "put");
  const root = await loginAs(server, "root");
  const setPassword = (password: string) =>
    server.call(authService.methods.userChangePassword, { name: "rita", password }, root);
  await setPassword(passwordOf("rita"));
  assert.equal((await write()).kind, "put");
  await setPassword("new");
  assert.match(await failureOf(write()), /authentication failed/);
  assert.match(await failureOf(write()), /authentication failed/);
});

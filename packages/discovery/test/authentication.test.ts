/**
 * The registry with authentication enabled, at a member that was restarted and has no quorum.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, createClient } from "@quorate/client";
import { authService, kvService, Permission, PermissionType, registryService } from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { offered, open, ownPort, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

const auth = authService.methods;
const web = { service: "web", address: "127.0.0.1", port: await ownPort() } as const;
const as = (username: string, password = "secret") => ({ credentials: { username, password } });

test("without a quorum, a member authenticates registry calls by its own copy of the users", async (context) => {
  const members = await startMembers(3, { electionMaxMs: 200 });
  const [last] = members;
  assert.ok(last !== undefined);
  const endpoints = [last.url];
  {
    await using root = await connect({ endpoints: urlsOf(members), ...as("root") });
    for (const name of ["root", "app", "gone", "idle"]) {
      await root.rpc(auth.userAdd, auth.userAdd.request.create({ name, password: "secret" }));
      await root.rpc(auth.roleAdd, auth.roleAdd.request.create({ name }));
      await root.rpc(auth.userGrantRole, auth.userGrantRole.request.create({ user: name, role: name }));
    }
    const [key, rangeEnd] = [Buffer.from("default/web/"), Buffer.from("default/web0")];
    const perm = Permission.create({ permType: PermissionType.READWRITE, key, rangeEnd });
    await root.rpc(auth.roleGrantPermission, auth.roleGrantPermission.request.create({ name: "app", perm }));
    await root.rpc(auth.authEnable, auth.authEnable.request.create());

    // A password that a member has verified ends with the password.
    await using before = await connect({ endpoints, ...as("app") });
    const { listNamespaces } = registryService.methods;
    await before.rpc(listNamespaces, listNamespaces.request.create());
    const change = auth.userChangePassword.request.create({ name: "app", password: "new" });
    await root.rpc(auth.userChangePassword, change);
    await root.rpc(auth.userDelete, auth.userDelete.request.create({ name: "gone" }));
    await until(() => last.server.storeMember.auth.view.passwordHash("gone") === null);
    await assert.rejects(
      before.rpc(listNamespaces, listNamespaces.request.create()),
      /authentication failed/,
    );
  }
  // An isolated leader stops without trying to hand over its leadership.
  for (const member of members) member.isolate(true);
  await Promise.all(members.map((member) => member.stop()));
  await last.start();
  assert.equal(last.server.storeMember.member.lead, 0);

  const { registry } = open(context, endpoints, as("app", "new"));
  const registration = await registry.register({ ...web, id: "w1" });
  await until(() => offered(registry) === "w1");
  assert.equal(registration.signal.aborted, false);

  const register = (options: object) =>
    open(context, endpoints, options).registry.register({ ...web, id: "w2" });
  await assert.rejects(register(as("app")), /authentication failed/);
  await assert.rejects(register(as("gone")), /authentication failed/);
  await assert.rejects(register(as("idle")), /permission denied/);
  await assert.rejects(register({}), /user name is empty/);
  assert.equal(last.lists(), "w1");

  const warnings: string[] = [];
  const onWarning = ({ message }: Error) => warnings.push(message);
  process.on("warning", onWarning);
  context.after(() => process.off("warning", onWarning));
  offered(open(context, endpoints, as("app")).registry);
  await until(() => warnings.some((text) => /list of web is not updated.*authentication failed/.test(text)));

  // Keys still need a login.
  await using root = createClient({ endpoints, ...as("root"), requestTimeoutMs: 200 });
  const stale = kvService.methods.range.request.create({ key: Buffer.from("a"), serializable: true });
  await assert.rejects(root.rpc(kvService.methods.range, stale));
});

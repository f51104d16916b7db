/** The removal of an instance that holds a role in a consistent namespace. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { type Client, connect } from "@quorate/client";
import {
  AlarmAction,
  AlarmRequest,
  AlarmType,
  DeregisterRequest,
  maintenanceService,
  RegisterRequest,
  Registration,
  registryService,
} from "@quorate/etcd-api";
import { roleKey } from "@quorate/registry";
import { makeConsistent, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

const { methods } = registryService;
const primary = roleKey("core", "web", "primary");

/** Starts a member at which `one` is the primary of `web`, and returns its URLs. */
async function startWithPrimary(): Promise<string[]> {
  const members = await startMembers(1);
  await makeConsistent(members, "core");
  const endpoints = [...urlsOf(members)];
  await using client = await connect({ endpoints });
  const registration = Registration.create({ namespace: "core", service: "web", id: "one" });
  await client.rpc(methods.register, RegisterRequest.create({ registration, role: "primary" }));
  assert.equal((await client.get(primary))?.text(), "one");
  return endpoints;
}

async function deregister(client: Client): Promise<void> {
  const request = DeregisterRequest.create({ namespace: "core", id: "one" });
  assert.ok((await client.rpc(methods.deregister, request)).known);
}

describe("a deregistration", { timeout: 60_000 }, () => {
  for (const isFull of [false, true])
    test(`removes the instance and its role in one revision${isFull ? " under the NOSPACE alarm" : ""}`, async () => {
      await using client = await connect({ endpoints: await startWithPrimary() });
      const { revision } = await client.put("before", "");
      const alarm = AlarmRequest.create({
        action: AlarmAction.ACTIVATE,
        memberID: 1n,
        alarm: AlarmType.NOSPACE,
      });
      if (isFull) await client.rpc(maintenanceService.methods.alarm, alarm);
      await deregister(client);
      for (const key of ["core/web/one", primary])
        assert.equal(await client.get(key, { revision: revision + 1 }), null, key);
    });

  test("removes the role although its user has permission only on the instance", async () => {
    const endpoints = await startWithPrimary();
    await using root = await connect({ endpoints, credentials: { username: "root", password: "root" } });
    for (const name of ["root", "web"]) {
      await root.auth.addUser(name, name);
      await root.auth.addRole(name);
      await root.auth.grantRole(name, name);
    }
    await root.auth.grantPermission("web", "readwrite", { prefix: "core/web/" });
    await root.auth.enable();
    await using user = await connect({ endpoints, credentials: { username: "web", password: "web" } });
    await deregister(user);
    assert.equal(await root.get(primary), null);
  });
});

/** Changes of a consistent namespace that meet an alarm, or another caller, between their steps. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { keyOf, readRegistration } from "@quorate/registry";
import { asServer, type RegistryApi, type RegistryCaller } from "@quorate/registry-server";
import { AlarmAction, AlarmType } from "@quorate/store";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

const plain: RegistryCaller = { address: "127.0.0.1", ask: asServer, demand: () => undefined };
const one = readRegistration({
  ...{ namespace: "core", service: "web", id: "one", address: "127.0.0.1", port: 80, zone: "", node: "" },
  ...{ tags: [], meta: {}, attributes: {}, taggedAddresses: {}, checks: [] },
});

/** An instance in maintenance, and a caller whose transactions are followed by the CORRUPT alarm. */
async function withAlarmAfterWrite() {
  const { registry: api, storeMember } = await startTestServer(await singleSettings());
  await storeMember.member.ready();
  await api.setMode("core", "cp", plain);
  await api.register(one, {}, plain);
  await api.setMaintenance("core", "one", "repair", plain);
  const setAlarm = (action: number) =>
    asServer((options) =>
      storeMember.execute({ kind: "alarm", action, memberId: 1n, alarm: AlarmType.corrupt }, options),
    );
  const raise = () => setAlarm(AlarmAction.activate);
  const ask: RegistryCaller["ask"] = async (call) => {
    const response = await asServer(call);
    if ("succeeded" in Object(response)) await raise();
    return response;
  };
  return { api, caller: { ...plain, ask }, raise, disarm: () => setAlarm(AlarmAction.deactivate) };
}

const changes: Record<string, (api: RegistryApi, caller: RegistryCaller) => Promise<unknown>> = {
  maintenance: (api, caller) => api.setMaintenance("core", "one", "again", caller),
  "a drain": (api, caller) => api.drain("core", "one", 0, caller),
  "a repeated registration": (api, caller) => api.register(one, {}, caller),
  "a new incarnation": (api, caller) => api.register(one, { isNewLife: true }, caller),
};

for (const [name, change] of Object.entries(changes))
  test(`${name} has an unknown outcome if an alarm follows its first write, and can be repeated`, async () => {
    const { api, caller, disarm } = await withAlarmAfterWrite();
    await assert.rejects(change(api, caller), { name: "MemberError", definite: false });
    await disarm();
    assert.ok(await change(api, plain));
  });

test("a deregistration is acknowledged if an alarm follows its write", async () => {
  const { api, caller } = await withAlarmAfterWrite();
  assert.ok(await api.deregister("core", "one", { by: "test" }, caller));
});

test("an operator's removal has an unknown outcome if an alarm follows its ban", async () => {
  const { api, raise } = await withAlarmAfterWrite();
  let calls = 0;
  // The caller reads the instance, and then deletes it. The server writes the ban in between.
  const ask: RegistryCaller["ask"] = async (call) => {
    if (++calls === 2) await raise();
    return asServer(call);
  };
  await assert.rejects(api.deregister("core", "one", { reason: "operator", by: "test" }, { ...plain, ask }), {
    definite: false,
  });
});

const attempts: typeof changes = {
  "an operator's removal": (api, caller) =>
    api.deregister("core", "one", { reason: "operator", by: "test" }, caller),
  "a heartbeat": (api, caller) =>
    api.report(
      [{ namespace: "core", id: "one", fence: null, check: null, status: "passing", output: null }],
      caller,
    ),
};

for (const [name, attempt] of Object.entries(attempts))
  test(`${name} needs write permission also if the member does not show the instance yet`, async () => {
    const { registry: api, storeMember } = await startTestServer(await singleSettings());
    await storeMember.member.ready();
    await api.setMode("core", "cp", plain);
    const reader: RegistryCaller = { ...plain, demand: (access) => assert.equal(access, "read", "denied") };
    const ask: RegistryCaller["ask"] = async (call) => {
      const response = await asServer(call);
      if ("succeeded" in Object(response)) {
        assert.equal(api.directory.instance(keyOf(one)), null);
        await assert.rejects(attempt(api, reader), /denied/);
      }
      return response;
    };
    await api.register(one, {}, { ...plain, ask });
    assert.ok(await api.register(one, { isAutomatic: true }, plain), "it is not banned");
  });

test("a member shows a change when it acknowledges it, because Consul's next request looks the instance up", async () => {
  const { registry: api, storeMember } = await startTestServer(await singleSettings());
  await storeMember.member.ready();
  await api.setMode("core", "cp", plain);
  await api.register(one, {}, plain);
  assert.equal(api.directory.instance(keyOf(one))?.maintenance, null);
  await api.setMaintenance("core", "one", "repair", plain);
  assert.equal(api.directory.instance(keyOf(one))?.maintenance, "repair");
  await api.deregister("core", "one", { by: "test" }, plain);
  assert.equal(api.directory.instance(keyOf(one)), null);
});

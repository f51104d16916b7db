/**
 * Consistent namespaces at real members: races for a role, alarms, and a member that catches up from a snapshot.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import { pipeline } from "node:stream";
import { describe, type TestContext, test } from "node:test";
import { type Client, connect, op } from "@quorate/client";
import {
  AlarmAction,
  AlarmRequest,
  AlarmType,
  DeregisterRequest,
  maintenanceService,
  RegisterRequest,
  Registration,
  registryService,
  SetNamespaceRequest,
} from "@quorate/etcd-api";
import { roleKey } from "@quorate/registry";
import { until } from "@quorate/testkit";
import { makeConsistent, open, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

const { methods } = registryService;

/** Registers an instance of `web` in `core`, without checks; returns its fence. */
async function register(client: Client, id: string, more: Partial<RegisterRequest> = {}): Promise<number> {
  const registration = Registration.create({ namespace: "core", service: "web", id, address: "127.0.0.1" });
  return (
    (await client.rpc(methods.register, RegisterRequest.create({ registration, ...more }))).instance?.fence ??
    0
  );
}

async function deregister(client: Client, id: string): Promise<boolean> {
  const request = DeregisterRequest.create({ namespace: "core", id, byOperator: true });
  return (await client.rpc(methods.deregister, request)).known;
}

/** Returns the URL of a relay that breaks its connection when it passes on the ID `its-own-id` for the `nth` time. */
async function breakingRelay(
  context: TestContext,
  url: string,
  onBreak: () => void,
  nth = 1,
): Promise<string> {
  let count = 0;
  const relay = createServer((socket) => {
    const upstream = createConnection(Number(new URL(url).port), "127.0.0.1");
    pipeline(socket, upstream, socket, () => undefined);
    socket.on("data", (bytes) => {
      if (!bytes.includes("its-own-id") || ++count !== nth) return;
      socket.destroy();
      onBreak();
    });
  });
  context.after(() => void relay.close());
  await once(relay.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
}

async function raise(client: Client, alarm: AlarmType): Promise<void> {
  await client.rpc(
    maintenanceService.methods.alarm,
    AlarmRequest.create({ action: AlarmAction.ACTIVATE, alarm }),
  );
}

describe("a consistent namespace", { concurrency: true, timeout: 60_000 }, () => {
  test("promotes one of several standbys, with a higher fence, and keeps the others", async () => {
    const members = await startMembers(1);
    await makeConsistent(members, "core");
    await using client = await connect({ endpoints: urlsOf(members) });
    const ids = ["a", "b", "c", "d"];
    for (const id of ids) await register(client, id);
    const former = await register(client, "first", { role: "primary" });
    // A member that stops halfway through a deregistration leaves the role behind.
    await client.delete("core/web/first");
    const results = await Promise.allSettled(ids.map((id) => register(client, id, { role: "primary" })));
    const winners = results.flatMap((result, at) =>
      result.status === "fulfilled" ? [[ids[at], result.value] as const] : [],
    );
    const [[winner, fence] = ["", 0], ...others] = winners;
    assert.deepEqual(others, []);
    assert.ok(fence > former);
    assert.equal((await client.get(roleKey("core", "web", "primary")))?.text(), winner);
    await until(() => members[0]?.lists("web", "core") === "a b c d");
  });

  test("is consistent at every reachable member at once, and keeps what a partitioned member acknowledged", async (context) => {
    const members = await startMembers(3);
    await until(() => members.some(({ server }) => server.storeMember.member.isLeader));
    const leader = members.find(({ server }) => server.storeMember.member.isLeader) ?? assert.fail();
    const apart = members.find((member) => member !== leader) ?? assert.fail();
    await using client = await connect({ endpoints: [leader.url] });
    for (const mode of ["cp", "ap", "cp", "ap"]) {
      await client.rpc(methods.setNamespace, SetNamespaceRequest.create({ name: "core", mode }));
      for (const { server } of members) assert.equal(server.registry.modeOf("core"), mode);
    }

    const { registry } = open(context, [apart.url], { namespace: "core" });
    await using alone = await connect({ endpoints: [apart.url] });
    apart.isolate(true);
    await client.rpc(methods.setNamespace, SetNamespaceRequest.create({ name: "core", mode: "cp" }));
    const fence = await register(client, "both", { role: "primary" });
    const [kept] = await Promise.all([
      registry.register({ service: "web", id: "kept", address: "127.0.0.1", port: 0 }),
      ...["both", "moved", "removed"].map((id) => register(alone, id)),
    ]);
    apart.isolate(false);
    await until(() =>
      members.every(
        ({ server: { registry } }) =>
          registry.node.counts.instances === 4 &&
          registry.directory.instances("core", "web")[0]?.fence === fence,
      ),
    );
    await kept.update({ tags: ["updated"] });
    assert.equal(leader.server.registry.directory.instances("core", "web")[1]?.fence, kept.fence);
    await register(client, "moved");
    assert.notEqual(await client.get("core/web/moved"), null);
    assert.ok(await deregister(client, "removed"));
    await until(() => members.every((member) => member.lists("web", "core") === "both kept moved"));
    await kept.deregister();
    for (const id of ["both", "moved"]) assert.ok(await deregister(client, id));
    await until(() => members.every((member) => member.lists("web", "core") === ""));
  });

  for (const [subject, more] of [
    ["a primary", { role: "primary" }],
    ["a primary with stopMs", { role: "primary", stopMs: 1000 }],
    ["an instance without a role", {}],
  ] as const)
    test(`notifies ${subject} of its loss while its onRegistered still runs`, async (context) => {
      const members = await startMembers(1);
      await makeConsistent(members, "core");
      const { registry } = open(context, urlsOf(members), { namespace: "core" });
      const stopped = Promise.withResolvers<void>();
      const registration = await registry.register({
        ...{ service: "web", id: "a", address: "127.0.0.1", port: 0, ...more },
        onRegistered: () => stopped.promise,
        onLost: () => stopped.resolve(),
      });
      await deregister(registry.client, "a");
      registration.report("passing");
      await stopped.promise;
    });

  test("gives a primary its grace period before the same instance takes the role again", async (context) => {
    const members = await startMembers(1);
    await makeConsistent(members, "core");
    const { registry } = open(context, urlsOf(members), { namespace: "core" });
    const times: number[] = [];
    const note = () => void times.push(performance.now());
    const registration = await registry.register({
      ...{ service: "web", id: "a", address: "127.0.0.1", port: 0, role: "primary" },
      ...{ ttlMs: 2000, stopMs: 1000, onRegistered: note, onLost: note },
    });
    await registry.client.rpc(methods.deregister, DeregisterRequest.create({ namespace: "core", id: "a" }));
    registration.report("passing");
    await until(() => times.length >= 3);
    const [, lostMs = 0, againMs = 0] = times;
    assert.ok(againMs - lostMs >= 950, `primary again after ${againMs - lostMs} ms`);
  });

  for (const [name, code] of [
    ["CORRUPT", "corrupt"],
    ["NOSPACE", "no-space"],
  ] as const) {
    test(`is consistent at a member that starts under the ${name} alarm`, async () => {
      const members = await startMembers(1);
      const [member = assert.fail()] = members;
      await makeConsistent(members, "core");
      await using client = await connect({ endpoints: urlsOf(members) });
      const formerFence = await register(client, "one", { role: "primary" });
      await register(client, "two");
      await raise(client, AlarmType[name]);
      await assert.rejects(register(client, "one", { newLife: true, formerFence }), { code });
      await member.stop();
      await member.start();
      assert.equal(member.server.registry.modeOf("core"), "cp");
      assert.equal(member.lists("web", "core"), "one two");
      await client.maintenance.alarms();
      await assert.rejects(register(client, "three"), { code });
      // Removing makes room, so NOSPACE allows it.
      if (name === "CORRUPT") await client.maintenance.disarm();
      assert.ok(await deregister(client, "two"));
      await client.maintenance.disarm();
      await assert.rejects(register(client, "three", { role: "primary" }), /one is primary of web/);
      await register(client, "three");
      await until(() => member.lists("web", "core") === "one three");
    });
  }

  for (const code of ["no-space", "closed"])
    test(`does not call a registration refused if an earlier attempt had an unknown outcome: ${code}`, async (context) => {
      const members = await startMembers(1);
      await makeConsistent(members, "core");
      await using client = await connect({ endpoints: urlsOf(members) });
      await raise(client, AlarmType.NOSPACE);
      const url = await breakingRelay(context, urlsOf(members).join(), () => {
        if (code === "closed") void registry[Symbol.asyncDispose]();
      });
      const { registry } = open(context, [url], { namespace: "core" });
      await assert.rejects(
        registry.register({ service: "web", id: "its-own-id", address: "127.0.0.1", port: 0 }),
        { code, outcome: "unknown" },
      );
    });

  for (const retry of ["has not begun", "has succeeded", "has found the role taken"])
    test(`confirms a deregistration after a lost response only if it can know: the retry ${retry}`, async (context) => {
      const members = await startMembers(1);
      await makeConsistent(members, "core");
      await using client = await connect({ endpoints: urlsOf(members) });
      if (retry === "has found the role taken") await register(client, "other", { role: "primary" });
      const broken = Promise.withResolvers<void>();
      const url = await breakingRelay(context, urlsOf(members).join(), broken.resolve);
      const { registry, events } = open(context, [url], { namespace: "core" });
      const instance = { service: "web", id: "its-own-id", address: "127.0.0.1", port: 0 };
      const registration = await registry.register({ ...instance, role: "primary", inBackground: true });
      await broken.promise;
      if (retry === "has not begun")
        return await assert.rejects(registration.deregister(), { outcome: "unknown" });
      await until(
        () =>
          registration.isRegistered ||
          events.some(
            (event) =>
              event.type === "registration-refused" && event.error.message.includes("other is primary"),
          ),
      );
      await registration.deregister();
      assert.equal(await client.get("core/web/its-own-id"), null);
    });

  test("deregisters a candidate that waits for a role although its last attempt got no response", async (context) => {
    const members = await startMembers(1);
    await makeConsistent(members, "core");
    await using client = await connect({ endpoints: urlsOf(members) });
    await register(client, "other", { role: "primary" });
    const broken = Promise.withResolvers<void>();
    const url = await breakingRelay(context, urlsOf(members).join(), broken.resolve, 2);
    const { registry } = open(context, [url], { namespace: "core" });
    const instance = { service: "web", id: "its-own-id", address: "127.0.0.1", port: 0, ttlMs: 3000 };
    const registration = await registry.register({ ...instance, role: "primary", inBackground: true });
    await broken.promise;
    await assert.doesNotReject(registration.deregister());
  });

  test("rejects a deregistration at a partitioned member, instead of reporting the instance as unknown", async () => {
    const members = await startMembers(3);
    await makeConsistent(members, "core");
    const apart = members.find(({ server }) => !server.storeMember.member.isLeader) ?? assert.fail();
    await using client = await connect({ endpoints: urlsOf(members.filter((member) => member !== apart)) });
    await using alone = await connect({ endpoints: [apart.url] });
    apart.isolate(true);
    await register(client, "added");
    const request = DeregisterRequest.create({ namespace: "core", id: "added" });
    await assert.rejects(alone.rpc(methods.deregister, request, { timeoutMs: 500 }));
  });

  test("is complete at a member that gets a compacted snapshot under an alarm", async () => {
    const members = await startMembers(3, { snapshotEntries: 10, catchUpEntries: 2 });
    const [late = assert.fail(), ...others] = members;
    await makeConsistent(members, "core");
    await using client = await connect({ endpoints: urlsOf(others) });
    await register(client, "gone");
    await until(() => late.lists("web", "core") === "gone");
    await late.stop();
    await until(() => others.some(({ server }) => server.storeMember.member.isLeader));
    await makeConsistent(others, "later");
    await deregister(client, "gone");
    // More than the mirror reads at once.
    const ids = Array.from({ length: 1200 }, (_, at) => `i${1000 + at}`);
    let revision = 0;
    for (let at = 0; at < ids.length; at += 40) {
      const puts = ids
        .slice(at, at + 40)
        .map((id) => op.put(`core/web/${id}`, '{"Op":0,"Addr":"127.0.0.1:1"}'));
      ({ revision } = await client
        .txn()
        .do(...puts)
        .commit());
    }
    await client.compact(revision);
    await raise(client, AlarmType.CORRUPT);
    for (let entries = 0; entries < 12; entries++) await raise(client, AlarmType.CORRUPT);
    await late.start();
    await until(
      () => late.lists("web", "core") === ids.join(" ") && late.server.registry.modeOf("later") === "cp",
    );
  });
});

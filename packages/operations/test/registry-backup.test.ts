/** The registry's AP namespaces in backups, restores and rescues, and who gets a backup. */

import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { connect } from "@quorate/client";
import type { Server } from "@quorate/daemon";
import { authService, RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { hostMemberOf, registrationOf } from "@quorate/registry";
import { rescueSurvivors } from "@quorate/store-member/node";
import { until } from "@quorate/testkit";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { convertSnapshot, restoreSnapshot, saveSnapshot } from "../src/index.ts";
import { scratch } from "./fixture.ts";

/** A member `a` with a floating instance, and one that is bound to its host. */
async function startSource(context: TestContext) {
  const [settings = assert.fail()] = await clusterSettings(["a"]);
  const server = await startTestServer(settings);
  const client = await connect({ endpoints: server.urls });
  context.after(() => client.close());
  const registration = Registration.create({ service: "db", id: "floating", address: "127.0.0.1", port: 1 });
  await client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
  const { node } = server.registry;
  const attributes = { hostMember: String(server.storeMember.member.id) };
  node.register({
    ...registrationOf(node.instance("default", "floating") ?? assert.fail()),
    id: "bound",
    attributes,
  });
  return { settings, server, client, directory: scratch(context) };
}

/** The instances, each with the name of the member that it is bound to. */
function listed({ registry, storeMember }: Server): string {
  const nameOf = (host: number | null): string =>
    storeMember.member.members().find(({ id }) => id === host)?.name ?? "";
  return registry.directory
    .instances("default", "db")
    .map((one) => `${one.id}@${nameOf(hostMemberOf(one))}`)
    .toSorted()
    .join(" ");
}

async function restore(file: string, names: readonly string[]) {
  const all = await clusterSettings(names);
  const members = all.map(({ name, listenPeerUrls }) => ({
    name,
    addresses: listenPeerUrls.map((url) => new URL(url).host),
  }));
  for (const { name, dataDir } of all)
    await restoreSnapshot(file, { name, dataDir, members, token: "second" });
  return { all, servers: await Promise.all(all.map((settings) => startTestServer(settings))) };
}

test("saved, downloaded and scheduled backups restore the registry", async (context) => {
  const { settings, server, client, directory } = await startSource(context);
  const saved = join(directory, "saved.db");
  await saveSnapshot(client, saved);
  const request = { method: "POST", headers: { "content-type": "application/json" } };
  const response = await fetch(`${server.urls[0]}/dashboard/snapshot`, request);
  writeFileSync(join(directory, "downloaded.db"), await response.bytes());
  await server.stop();
  await startTestServer({
    ...settings,
    backups: { dir: directory, intervalMs: 3_600_000, keptCount: 0, keptMs: 0 },
  });
  const files = (): readonly string[] => readdirSync(directory).filter((name) => name.endsWith(".db"));
  await until(() => files().length === 3);
  for (const file of files()) {
    const { servers } = await restore(join(directory, file), ["a"]);
    assert.deepEqual(servers.map(listed), ["bound@a floating@"], file);
  }
  assert.equal((await convertSnapshot(saved, join(directory, "etcd"))).omitsRegistry, true);
});

const formatOne = join(import.meta.dirname, "registry-backup-format-1.db");

test("an old backup of format 1 restores the registry at every member", async () => {
  const { servers } = await restore(formatOne, ["a", "b", "c"]);
  for (const server of servers) assert.equal(listed(server), "bound@a floating@");
});

test("a restore omits the services of a host without a member, and is imported only once", async () => {
  const {
    all: [settings = assert.fail()],
    servers: [server = assert.fail()],
  } = await restore(formatOne, ["z"]);
  assert.equal(listed(server), "floating@");
  await server.stop();
  assert.equal(readdirSync(join(settings.dataDir, "state")).includes("registry-backup"), false);
  assert.equal(listed(await startTestServer(settings)), "floating@");
});

test("with authentication and no quorum, a snapshot is denied, and a rescue keeps the registry", async (context) => {
  const { settings, server, client, directory } = await startSource(context);
  const { userAdd, roleAdd, userGrantRole, authEnable } = authService.methods;
  await client.rpc(userAdd, userAdd.request.create({ name: "root", password: "secret" }));
  await client.rpc(roleAdd, roleAdd.request.create({ name: "root" }));
  await client.rpc(userGrantRole, userGrantRole.request.create({ user: "root", role: "root" }));
  await client.rpc(authEnable, authEnable.request.create());
  await using root = await connect({
    endpoints: server.urls,
    credentials: { username: "root", password: "secret" },
    requestTimeoutMs: 2000,
  });
  await root.put("key", "value");
  server.storeMember.member.isolate(true);
  await assert.rejects(saveSnapshot(root, join(directory, "denied.db")), /needs a quorum.*quorate rescue/);
  await server.stop();
  const dataDir = join(directory, "rescued");
  const places = [{ dataDir: settings.dataDir }];
  await rescueSurvivors({ places, newDataDir: dataDir, newToken: "second", confirm: async () => undefined });
  assert.equal(
    listed(await startTestServer({ ...settings, dataDir, clusterToken: "second" })),
    "bound@a floating@",
  );
});

/**
 * Client ports that reject anonymous callers while authentication is off. Virtual servers have no sockets, so each test declares its ports
 * as a front end does.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { authService, healthService, kvService, ServingStatus, watchService } from "@quorate/etcd-api";
import { addUsers, authKit, loginAs, passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import { ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";
import { ClientPorts } from "../src/auth/client-ports.ts";
import type { ServerSettings, TlsSettings } from "../src/settings.ts";
import { create } from "./watch-messages.ts";

const { authEnable, authDisable, authenticate, authStatus, userAdd } = authService.methods;
const { put } = kvService.methods;
const closed = /client ports reject anonymous callers.*quorate auth enable --user root.*--anonymous-clients/;
const pair = { key: bytesOf("a"), value: bytesOf("1") };

function expose(server: TestServer): void {
  server.core.access.ports.add(["http://0.0.0.0:2379"], null);
}

function withPassword(password: string) {
  return { metadata: { "quorate-root-login": `Basic ${btoa(`root:${password}`)}` } };
}

/** A server whose data are older than its root password. */
async function serverWithLatePassword(
  prepare: (server: TestServer) => Promise<unknown>,
): Promise<TestServer> {
  const server = (await ServerKit.started()).server();
  await prepare(server);
  Object.assign(server.core.settings, { rootPassword: "configured" });
  expose(server);
  return server;
}

describe("client ports while authentication is off", () => {
  it("are closed by a root password, or by an address beyond loopback without client certificates", async () => {
    const { core } = (await ServerKit.started()).server();
    const tlsWith = (caFile: string | null) => ({ clientTls: { caFile } as TlsSettings });
    const local = ["http://127.0.0.1:1", "http://localhost:1", "http://[::1]:1", "unix:///run/socket"];
    const cases: [string[], Partial<ServerSettings>, boolean][] = [
      [local, {}, false],
      [local, { rootPassword: null }, false],
      [local, { rootPassword: "x" }, true],
      [local, { listenClientHttpUrls: ["http://10.0.0.1:1"] }, true],
      [[], { rootPassword: "x" }, false],
      [[...local, "http://0.0.0.0:1"], {}, true],
      [["http://[::]:1"], {}, true],
      [["http://db.internal:1"], tlsWith("ca.pem"), true],
      [["https://0.0.0.0:1"], tlsWith(null), true],
      [[...local, "https://0.0.0.0:1"], tlsWith("ca.pem"), false],
      [["http://0.0.0.0:1"], { rootPassword: "x", anonymousClients: true }, false],
      [["http://0.0.0.0:1"], { rootPassword: "x", insecure: true }, false],
    ];
    for (const [listenClientUrls, more, isClosed] of cases) {
      const ports = new ClientPorts(core.access.view, { ...core.settings, listenClientUrls, ...more });
      assert.equal(ports.error !== null, isClosed, JSON.stringify([listenClientUrls, more]));
    }
  });

  it("reject every method but the public ones, and report that the member is not serving", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    expose(server);
    for (const { kind, method } of server.router.all()) {
      if (server.core.access.table.rule(method.path).need === "public") continue;
      const failure =
        kind === "unary"
          ? await server.failure(method, {})
          : await kit.take(server.stream(method, {}).send({})).then(() => "served", String);
      assert.match(failure, closed, method.path);
    }
    assert.equal((await server.call(authStatus, {})).enabled, false);
    assert.equal((await server.call(healthService.methods.check, {})).status, ServingStatus.NOT_SERVING);
  });

  it("open to users when root enables authentication with the member's password, whatever root was before", async () => {
    for (const prepare of [
      async () => undefined,
      addUsers,
      (server: TestServer) => server.call(userAdd, { name: "root", options: { noPassword: true } }),
    ]) {
      const server = await serverWithLatePassword(prepare);
      assert.match(await server.failure(authEnable, {}), closed);
      const wrong = await server.failure(authEnable, {}, withPassword(passwordOf("root")));
      assert.match(wrong, /authentication failed/);
      await server.failure(authenticate, { name: "root", password: "configured" });
      assert.equal(server.core.access.view.enabled, false);

      await server.call(authEnable, {}, withPassword("configured"));
      const { token } = await server.call(authenticate, { name: "root", password: "configured" });
      await server.call(put, pair, { metadata: { token } });
      assert.match(await server.failure(put, pair), /user name is empty/);
    }
  });

  it("throttle guesses of the root password", async () => {
    const server = await serverWithLatePassword(async () => undefined);
    const failures: string[] = [];
    for (let guess = 0; guess < 40; guess++)
      failures.push(await server.failure(authEnable, {}, withPassword(`guess ${guess}`)));
    assert.match(failures.join(), /too many requests/);
  });
});

describe("auth disable", () => {
  it("is rejected by every member if one of them would close its ports", async () => {
    const kit = await authKit({ names: ["a", "b", "c"] });
    expose(kit.server("b"));
    for (const server of kit.servers.values()) {
      const failure = await server.failure(authDisable, {}, await loginAs(server, "root"));
      assert.match(failure, /would reject their clients: b \(\d+\)\. .*--anonymous-clients/);
      assert.equal(server.core.access.view.enabled, true);
    }
  });

  it("closes the ports of a member that did not respond, and ends its open watches", async () => {
    const kit = await authKit({ names: ["a", "b", "c"] });
    const [leader, absent] = [...kit.servers.values()].toSorted(
      (one, other) => Number(other.storeMember.member.isLeader) - Number(one.storeMember.member.isLeader),
    ) as [TestServer, TestServer];
    expose(absent);
    const watch = absent.stream(watchService.methods.watch, await loginAs(absent, "root"));
    await kit.take(watch.send(create({ key: pair.key })));
    kit.cutOff(absent);
    await leader.call(authDisable, {}, await loginAs(leader, "root"));
    await leader.call(put, pair);
    kit.heal();
    const [response] = await kit.take(watch);
    assert.deepEqual(response?.events, []);
    assert.match(response?.cancelReason ?? "", closed);
    assert.match(await absent.failure(put, pair), closed);
  });
});

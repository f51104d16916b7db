/** Registrations survive an unresponsive member and a rolling restart. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { freePort, until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { open, ownPort, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";

/** The drill uses a thousand instances. */
const many = process.env["QUORATE_LONG_TESTS"] === undefined ? 200 : 1000;
const web = { service: "web", address: "127.0.0.1", port: await ownPort() } as const;

describe("registrations", () => {
  test("fail over from an unresponsive member before they expire", async (context) => {
    const members = await startMembers(3);
    const ways = urlsOf(members).map((url) => new Proxy(url));
    await Promise.all(ways.map((way) => way.start()));
    for (const way of ways) closeLater(() => way.stop());
    const { registry, events } = open(
      context,
      ways.map(({ url }) => url),
    );
    const registration = await registry.register({ ...web, ttlMs: 3000 });
    const { fence, signal } = registration;
    const former = ways.find(({ words }) => words > 0);
    assert.ok(former !== undefined);
    former.isSilent = true;
    await until(() =>
      events.some((event) => event.type === "endpoint-failed" && event.endpoint === former.url),
    );
    const others = ways.filter((way) => way !== former);
    // Heartbeats that other members receive, for twice the TTL.
    const heard = (): number => others.reduce((sum, { words }) => sum + words, 0);
    await until(() => heard() > 0);
    const before = heard();
    await until(() => heard() >= before + 10);
    assert.deepEqual([registration.fence, signal.aborted], [fence, false]);
  });

  test("that cannot be probed survive a restart of their member", async (context) => {
    const [member = assert.fail()] = await startMembers(1);
    const { registry } = open(context, [member.url]);
    const { fence } = await registry.register({ ...web, port: await freePort(), ttlMs: 60_000 });
    await member.stop();
    await member.start();
    assert.deepEqual(
      member.server.registry.directory.instances("default", "web").map((one) => one.fence),
      [fence],
    );
  });

  test(`all ${many} survive a rolling restart of the members`, async (context) => {
    const members = await startMembers(3);
    const { registry, events } = open(context, urlsOf(members));
    // Long enough that no registration expires during slow restarts.
    const registrations = await Promise.all(
      Array.from({ length: many }, (_, at) => registry.register({ ...web, id: `web-${at}`, ttlMs: 60_000 })),
    );
    const fences = registrations.map(({ fence }) => fence);
    for (const member of members) {
      await member.stop();
      await member.start();
      await until(() => member.server.registry.directory.instances("default", "web").length === many);
    }
    assert.deepEqual(
      registrations.map(({ fence }) => fence),
      fences,
    );
    assert.deepEqual(
      events.filter(({ type }) => type === "registration-lost"),
      [],
    );
  });
});

describe("drain", () => {
  test("reports no success in an outage that outlasts the TTL, or after a failed deregistration", async (context) => {
    const members = await startMembers(1);
    const { registry } = open(context, urlsOf(members));
    const registration = await registry.register({ ...web, ttlMs: 1000 });
    await members[0]?.stop();
    await until(() => !registration.isRegistered && registration.expiresInMs === 0);
    await assert.rejects(registration.drain({ limitMs: 100 }), { name: "ClientError" });
    const deregistered = assert.rejects(registration.deregister());
    assert.match((await registration.drain()).join(), /any client of web/);
    await deregistered;
  });

  test("waits for a caller that has not reconnected since the member's restart", async (context) => {
    const members = await startMembers(1);
    const [member = assert.fail()] = members;
    await open(context, urlsOf(members)).registry.register({ ...web, id: "one", ttlMs: 60_000 });
    const service = open(context, urlsOf(members)).registry.service("web");
    await until(() => service.pick()?.id === "one");
    await member.stop();
    await member.start();
    const { unconfirmed } = await member.server.registry.node.drain("default", "one", 60_000);
    assert.deepEqual([unconfirmed, service.pick()?.id], [[], undefined]);
  });
});

/** Registrations on real members: visibility, renewal and recovery. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { ClientError } from "@quorate/client";
import { DeregisterRequest, RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";
import { freePort, until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import {
  makeConsistent,
  offered,
  open,
  ownPort,
  startMembers,
  urlsOf,
} from "@quorate/testkit/fixtures/discovery";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import type { Registry } from "../src/index.ts";

const [port, otherPort] = await Promise.all([ownPort(), ownPort()]);
const web = { service: "web", address: "127.0.0.1", port } as const;

async function remove(registry: Registry, id: string, byOperator: boolean): Promise<void> {
  const request = DeregisterRequest.create({ id, byOperator });
  await registry.client.rpc(registryService.methods.deregister, request);
}

describe("an instance", () => {
  test("is discoverable with its registered fields until it is deregistered", async (context) => {
    const members = await startMembers(1);
    const { registry } = open(context, urlsOf(members));
    const { registry: other } = open(context, urlsOf(members));
    const registration = await registry.register({
      ...web,
      tags: ["v2"],
      meta: { scheme: "http" },
      zone: "east",
      weight: 3,
    });
    assert.ok(registration.fence > 0 && registration.isRegistered);
    await until(() => offered(other) === `web-127.0.0.1-${port}`);
    const [found] = other.service("web").instances();
    assert.deepEqual(
      [found?.host, found?.tags, found?.meta, found?.zone, found?.weight, found?.fence],
      [`127.0.0.1:${port}`, ["v2"], { scheme: "http" }, "east", 3, registration.fence],
    );
    await registration.update({ tags: ["v3"] });
    await until(() => other.service("web").instances()[0]?.tags.join() === "v3");
    registration.report("critical", "the disk is full");
    await until(() => other.service("web").instances()[0]?.health === "critical");
    registration.report("passing");
    await until(() => offered(other) !== "");
    assert.equal(other.service("web").instances()[0]?.fence, found?.fence, "it is the same life");
    await registration.deregister();
    await until(() => other.service("web").instances().length === 0);
  });

  test("that was removed aborts its work, then re-registers with a higher fence", async (context) => {
    const members = await startMembers(1);
    const { registry } = open(context, urlsOf(members));
    const story: string[] = [];
    const registration = await registry.register({
      ...web,
      ttlMs: 600,
      onLost: async (error) => {
        story.push(`lost, ${error instanceof ClientError ? error.code : "?"}`);
        await new Promise((resolve) => setImmediate(resolve));
        story.push("stopped");
      },
      onRegistered: ({ fence }) => void story.push(`fence ${fence}`),
    });
    const { fence, signal } = registration;
    await remove(registry, registration.id, false);
    await until(() => story.length === 4);
    assert.ok(registration.fence > fence);
    assert.deepEqual(story, [`fence ${fence}`, "lost, lease-lost", "stopped", `fence ${registration.fence}`]);
    assert.ok(signal.aborted && !registration.signal.aborted);
    assert.equal(members[0]?.lists(), registration.id);
  });

  test("that an operator removed delays re-registering, and reports why", async (context) => {
    const members = await startMembers(1);
    const { registry, events } = open(context, urlsOf(members));
    const registration = await registry.register({ ...web, ttlMs: 600 });
    await remove(registry, registration.id, true);
    await until(() => events.some(({ type }) => type === "registration-refused"));
    const refused = events.find((event) => event.type === "registration-refused");
    assert.match(
      refused?.error.message ?? "",
      /was removed by hand .+ may re-register automatically in \d+ s/,
    );
    assert.equal(members[0]?.lists(), "");
  });

  test("yields its ID to a successor, and reclaims it once it is free", async (context) => {
    const members = await startMembers(1);
    const { registry, events } = open(context, urlsOf(members));
    const { registry: other } = open(context, urlsOf(members));
    const former = await registry.register({ ...web, id: "one", ttlMs: 600 });
    const present = await other.register({ ...web, id: "one", port: otherPort });
    await until(() => events.some(({ type }) => type === "registration-refused"));
    assert.ok(!former.isRegistered && present.isRegistered);
    await present.deregister();
    await until(() => former.isRegistered);
    assert.ok(former.fence > present.fence);
  });

  test("takes its ID back from its own registration that a paused member executed late", async (context) => {
    const [url = ""] = urlsOf(await startMembers(1));
    const proxy = new Proxy(url);
    await proxy.start();
    closeLater(() => proxy.stop());
    const { registry, events } = open(context, [proxy.url], { random: () => 0 });
    await registry.register({ ...web, id: "opens-the-stream", ttlMs: 3_600_000 });
    proxy.cutsLeft = 1;
    const registration = await registry.register({ ...web, id: "one", ttlMs: 3_600_000 });
    assert.equal(proxy.connections, 2, "the first attempt got no response");
    const { instance: late } = await registry.client.rpc(
      registryService.methods.register,
      RegisterRequest.create({ registration: Registration.create({ ...web, id: "one" }), newLife: true }),
    );
    registration.report("passing");
    await until(() => registration.fence > (late?.fence ?? Infinity));
    assert.ok(!events.some(({ type }) => type === "registration-refused"));
  });

  test("is lost as soon as its connection breaks after a long pause, before any timer runs", async (context) => {
    const [url = ""] = urlsOf(await startMembers(1));
    const proxy = new Proxy(url);
    await proxy.start();
    let pausedMs = 0;
    const clock: Pick<Clock, "now" | "setTimer"> = {
      now: () => performance.now() + pausedMs,
      setTimer(callback, delayMs) {
        const timer = setTimeout(() => pausedMs === 0 && callback(), delayMs);
        return () => clearTimeout(timer);
      },
    };
    const { registry } = open(context, [proxy.url], { clock });
    const { signal } = await registry.register({ ...web, ttlMs: 60_000 });
    pausedMs = 60_000;
    await proxy.stop();
    await until(() => signal.aborted);
    await registry.close();
  });

  test("that was replaced neither drains, changes nor removes its successor", async (context) => {
    const members = await startMembers(1);
    const [member = assert.fail()] = members;
    const { registry } = open(context, urlsOf(members));
    const { registry: other } = open(context, urlsOf(members));
    const former = await registry.register({ ...web, id: "one", ttlMs: 3_600_000 });
    await other.register({ ...web, id: "one", port: otherPort, initialReport: { health: "warning" } });
    await assert.rejects(former.update({ tags: ["old"] }));
    await registry.leave();
    const [found] = member.server.registry.directory.instances("default", "web");
    assert.deepEqual(
      [found?.port, found?.isDraining, found?.tags, found?.checks.map(({ status }) => status)],
      [otherPort, false, [], ["passing", "warning"]],
    );
  });

  test("is not reported as drained by a member that does not know it", async (context) => {
    const { registry } = open(context, urlsOf(await startMembers(1)));
    const registration = await registry.register({ ...web, id: "one", ttlMs: 3_600_000 });
    await remove(registry, "one", false);
    assert.match((await registration.drain()).join(), /any client of web/);
    // The next report ends the incarnation, which says nothing about the clients either.
    registration.report("warning");
    await until(() => !registration.isRegistered);
    assert.match((await registration.drain()).join(), /any client of web/);
    await registration.deregister();
  });

  test("that dies after it was replaced does not get its successor probed", async (context) => {
    const members = await startMembers(1);
    const [member = assert.fail()] = members;
    const { registry } = open(context, urlsOf(members));
    const { registry: other } = open(context, urlsOf(members));
    // Nothing listens here, so a probe removes the instance.
    const closed = { address: "127.0.0.1", port: await freePort(), ttlMs: 3_600_000 };
    await registry.register({ ...closed, service: "web", id: "one" });
    await registry.register({ ...closed, service: "witness" });
    await other.register({ ...closed, service: "web", id: "one" });
    await registry.close();
    await until(() => member.lists("witness") === "");
    assert.equal(member.lists(), "one");
  });

  test("in a consistent namespace re-registers after a quorum outage", async (context) => {
    const members = await startMembers(3);
    await makeConsistent(members, "core");
    const { registry } = open(context, urlsOf(members), { namespace: "core", mode: "cp" });
    const story: string[] = [];
    const registration = await registry.register({
      ...web,
      ttlMs: 2000,
      role: "primary",
      onLost: () => void story.push("stopped"),
      onRegistered: () => void story.push("registered"),
    });
    const [, two, three] = members;
    await Promise.all([two?.stop(), three?.stop()]);
    await until(() => story.at(-1) === "stopped");
    assert.ok(!registration.isRegistered);
    const [{ fence }, toldInOutage] = [registration, story.length];
    await Promise.all([two?.start(), three?.start()]);
    await until(
      () => story.length > toldInOutage && registration.isRegistered,
      () => `a registration after ${story.join(", ")}`,
    );
    // A stall of this process beyond the TTL also ends an incarnation, so there may be more than one loss.
    assert.match(story.join(" "), /^registered( stopped registered)+$/);
    assert.ok(registration.fence > fence);
  });

  test("holds a role exclusively while another waits for it", async (context) => {
    const members = await startMembers(1);
    await makeConsistent(members, "core");
    const options = { namespace: "core" };
    const { registry } = open(context, urlsOf(members), options);
    const { registry: other } = open(context, urlsOf(members), options);
    const first = await registry.register({ ...web, role: "primary" });
    const second = { ...web, port: otherPort, role: "primary", ttlMs: 600 };
    await assert.rejects(other.register(second), /web-127\.0\.0\.1-\d+ is primary of web/);
    const waiting = await other.register({ ...second, inBackground: true });
    assert.equal(waiting.fence, 0);
    await first.deregister();
    await until(() => waiting.isRegistered);
    assert.ok(waiting.fence > first.fence);
  });
});

describe("registration errors", () => {
  test("invalid input is rejected with a remedy", async (context) => {
    const members = await startMembers(1);
    const { registry } = open(context, urlsOf(members));
    await assert.rejects(registry.register({ ...web, role: "primary" }), /--mode cp/);
    await assert.rejects(registry.register({ ...web, port: 99_999 }), /port/);
    const { registry: consistent } = open(context, urlsOf(members), { mode: "cp" });
    await assert.rejects(
      consistent.register(web),
      /the namespace default is always available, not consistent; .+ quorate registry namespace default --mode cp/,
    );
  });

  test("an unreachable registry is reported with its endpoint", async (context) => {
    const { registry } = open(context, [`http://127.0.0.1:${await freePort()}`]);
    await assert.rejects(registry.service("web").ready(2500), {
      code: "unavailable",
      message: /there is no list of web yet: no connection to http:\/\/127\.0\.0\.1/,
    });
  });
});

test("rejected input does not keep an instance from registering again", async (context) => {
  const { registry } = open(context, urlsOf(await startMembers(1)));
  const registration = await registry.register({ ...web, ttlMs: 3000, weight: 2 });
  const { fence } = registration;
  await assert.rejects(registration.update({ weight: 0.5 }), { code: "invalid" });
  registration.report("warning", new Error("no database") as never);
  await remove(registry, registration.id, false);
  await until(() => registration.fence > fence);
  assert.equal(registration.record?.registration?.weight, 2);
  assert.ok(registration.record.registration.checks.some(({ output }) => output === "Error: no database"));
});

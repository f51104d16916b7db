/** A role passes on only when its holder's work has ended, or when its TTL has passed. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import { pipeline } from "node:stream";
import { describe, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import type { Registry } from "@quorate/discovery";
import {
  DeregisterRequest,
  RegisterRequest,
  Registration,
  RegistryCheck,
  registryService,
} from "@quorate/etcd-api";
import { roleKey } from "@quorate/registry";
import { until } from "@quorate/testkit";
import { type SimulatedRig, simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { makeConsistent, open, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";
import { startRegistry } from "@quorate/testkit/fixtures/simulated-registry";

const { methods } = registryService;
const instance = { service: "db", id: "its-own-id", address: "127.0.0.1", port: 1, ttlMs: 60_000 };
const primary = { ...instance, role: "primary" };
const held = /its-own-id is primary of db in another process/;

const roleRevisionAt = async ({ client }: Registry) =>
  (await client.get(roleKey("core", "db", "primary")))?.modRevision;

async function startSimulated(rig: SimulatedRig) {
  const { open: openOne } = await startRegistry(rig);
  const other = openOne().registry;
  return { openOne, roleRevision: () => roleRevisionAt(other) };
}

async function start(context: TestContext) {
  const members = await startMembers(1);
  await makeConsistent(members, "core");
  const urls = urlsOf(members);
  const openOne = (endpoints = urls) => open(context, endpoints, { namespace: "core" });
  const other = openOne().registry;
  const roleRevision = () => roleRevisionAt(other);
  /** Registers the primary's ID through the API. */
  const request = (more: Partial<RegisterRequest>, ttlMs = instance.ttlMs) => {
    const checks = [RegistryCheck.create({ id: "ttl", kind: "ttl", ttlMs })];
    const registration = Registration.create({ namespace: "core", service: "db", id: instance.id, checks });
    return other.client.rpc(methods.register, RegisterRequest.create({ registration, ...more }));
  };
  return { url: urls.join(), openOne, other, roleRevision, request };
}

/** Relays to a member, and breaks the connection at the first request or response that names the instance. */
async function startRelay(context: TestContext, url: string, loses: "request" | "response"): Promise<string> {
  let isBroken = false;
  const relay = createServer((socket) => {
    const upstream = createConnection(Number(new URL(url).port), "127.0.0.1");
    (loses === "request" ? socket : upstream).on("data", (bytes) => {
      if (isBroken || !bytes.includes(instance.id)) return;
      isBroken = true;
      socket.destroy();
      upstream.destroy();
    });
    pipeline(socket, upstream, socket, () => undefined);
  });
  context.after(() => void relay.close());
  await once(relay.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
}

/** Resolves when the registration has been renewed for longer than its TTL. */
async function outlastTtl(
  rig: SimulatedRig,
  registration: { readonly expiresInMs: number },
  ttlMs: number,
): Promise<void> {
  const endMs = rig.clock.now() + registration.expiresInMs + ttlMs;
  await rig.until(() => rig.clock.now() + registration.expiresInMs > endMs && registration.expiresInMs > 0);
}

describe("a successor with the ID of a role's holder", { timeout: 60_000 }, () => {
  test("is rejected through every call, until the holder has left", async (context) => {
    const { openOne, other, roleRevision, request } = await start(context);
    const first = await openOne().registry.register(primary);
    await first.update({ tags: ["updated"] });
    for (const options of [primary, instance, { ...primary, role: "backup" }, { ...primary, service: "web" }])
      await assert.rejects(other.register(options), held);
    for (const more of [{}, { role: "primary" }, { role: "primary", newLife: true }])
      await assert.rejects(request(more), held);
    await assert.rejects(request({ update: true, formerFence: first.fence }, 1000), /cannot be shortened/);
    assert.equal(await roleRevision(), first.fence);
    await first.deregister();
    assert.ok((await other.register(primary)).fence > first.fence);
  });

  test("waits for the TTL after a deregistration that names no fence and no operator", async (context) => {
    const { openOne, other, roleRevision } = await start(context);
    const first = await openOne().registry.register(primary);
    const { fence } = first;
    const removal = DeregisterRequest.create({ namespace: "core", id: instance.id });
    assert.ok((await other.client.rpc(methods.deregister, removal)).known);
    await assert.rejects(other.register(primary), held);
    await (await other.register(instance)).deregister();
    assert.equal(await roleRevision(), fence);
    await other.register(instance);
    await other.client.rpc(methods.deregister, removal);
    assert.equal(await roleRevision(), fence);
  });

  test("gets the role at once after an operator's deregistration", async (context) => {
    const { openOne, other } = await start(context);
    await openOne().registry.register(primary);
    const removal = DeregisterRequest.create({ namespace: "core", id: instance.id, byOperator: true });
    await other.client.rpc(methods.deregister, removal);
    await other.register(primary);
  });

  test("does not take the holder for its own attempt that got no response", async (context) => {
    const { url, openOne, other } = await start(context);
    await other.register(primary);
    for (const options of [primary, instance])
      await assert.rejects(
        openOne([await startRelay(context, url, "request")]).registry.register(options),
        held,
      );
  });

  test("is not the holder's own retry after a lost response", async (context) => {
    const { url, openOne, roleRevision } = await start(context);
    const { fence } = await openOne([await startRelay(context, url, "response")]).registry.register(primary);
    assert.equal(await roleRevision(), fence);
  });

  test("is not a script that repeats its own registration", async (context) => {
    const { other, request } = await start(context);
    const { instance: first } = await request({ role: "primary" });
    assert.equal((await request({ role: "primary" })).instance?.fence, first?.fence);
    await assert.rejects(other.register(primary), held);
  });
});

describe("the holder of a role", { timeout: 60_000 }, () => {
  simulatedTest("keeps it during leave() until finish has ended, and reports the wait", async (rig) => {
    const { openOne, roleRevision } = await startSimulated(rig);
    const timers: number[] = [];
    const { registry, events } = openOne({
      clock: {
        ...rig.clock,
        setTimer: (callback, delayMs) => (timers.push(delayMs), rig.clock.setTimer(callback, delayMs)),
      },
    });
    const registration = await registry.register({ ...primary, ttlMs: 3000 });
    const { signal } = registration.hold();
    const finished = Promise.withResolvers<void>();
    const left = registry.leave({ drainMs: 100, finish: () => finished.promise });
    assert.equal(signal.aborted, true);
    await rig.until(() =>
      events.some((event) => event.type === "role-waiting" && event.waitsFor.join() === "finish"),
    );
    assert.equal(await roleRevision(), registration.fence);
    assert.ok(!timers.includes(10_000), "finish has no default limit");
    finished.resolve();
    assert.equal((await left).isFinished, true);
    assert.equal(await roleRevision(), undefined);
  });

  for (const [what, finish] of [
    ["outlasts finishMs", () => new Promise(() => undefined)],
    ["throws", () => Promise.reject(new Error("the work does not stop"))],
  ] as const)
    simulatedTest(`leaves it to expire if finish ${what}`, async (rig) => {
      const { openOne, roleRevision } = await startSimulated(rig);
      const { registry } = openOne();
      const { fence } = await registry.register({ ...primary, ttlMs: 3000 });
      assert.equal((await registry.leave({ drainMs: 100, finish, finishMs: 50 })).isFinished, false);
      assert.equal(await roleRevision(), fence);
      await rig.until(async () => (await roleRevision()) === undefined);
    });

  for (const call of ["leave", "deregister", "close"] as const)
    simulatedTest(`renews it during ${call}() until onRegistered and onLost have ended`, async (rig) => {
      const { openOne, roleRevision } = await startSimulated(rig);
      const { registry } = openOne();
      const stopped = Promise.withResolvers<void>();
      const story: string[] = [];
      const registration = await registry.register({
        ...{ ...primary, ttlMs: 2000 },
        onRegistered: ({ signal }) => once(signal, "abort").then(() => void story.push("aborted")),
        onLost: (): Promise<void> => (
          story.push(registration.signal.aborted ? "onLost" : "too early"), stopped.promise
        ),
      });
      const ended = call === "deregister" ? registration.deregister() : registry[call]();
      await outlastTtl(rig, registration, 2000);
      assert.deepEqual([story.toSorted(), await roleRevision()], [["aborted", "onLost"], registration.fence]);
      stopped.resolve();
      await ended;
      assert.equal(await roleRevision(), call === "close" ? registration.fence : undefined);
    });

  for (const call of ["leave", "deregister", "close"] as const)
    test(`calls onLost at ${call}() while onRegistered still runs`, async (context) => {
      const { registry } = (await start(context)).openOne();
      const work = Promise.withResolvers<void>();
      const registration = await registry.register({
        ...primary,
        onRegistered: () => work.promise,
        onLost: () => work.resolve(),
      });
      await (call === "deregister" ? registration.deregister() : registry[call]());
      await work.promise;
    });

  test("has its signal aborted before the application's exit listeners, and leaves the role to expire", async (context) => {
    const { url, roleRevision } = await start(context);
    const program = `
      const { openRegistry } = await import(process.argv[1]);
      let signal;
      process.on("exit", () => console.log(signal.aborted));
      const registry = openRegistry({ endpoints: [process.argv[2]], namespace: "core", cacheDir: null });
      ({ signal } = (await registry.register(${JSON.stringify(primary)})).hold());
      process.exit();`;
    const args = ["--input-type=module", "-e", program, import.meta.resolve("../src/index.ts"), url];
    assert.equal((await promisify(execFile)(process.execPath, args)).stdout, "true\n");
    assert.notEqual(await roleRevision(), undefined);
  });

  for (const call of ["leave", "deregister"] as const)
    test(`can await ${call}() in its callback, and keeps the role until that has ended`, async (context) => {
      const { openOne, roleRevision } = await start(context);
      const { registry } = openOne();
      const seen = Promise.withResolvers<number | undefined>();
      const { fence } = await registry.register({
        ...primary,
        async onRegistered(registration) {
          await (call === "leave" ? registry.leave({ drainMs: 100 }) : registration.deregister());
          seen.resolve(await roleRevision());
        },
      });
      assert.equal(await seen.promise, fence);
      await until(async () => (await roleRevision()) === undefined);
    });
});

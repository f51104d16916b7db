/** Locks, semaphores and singletons count against the client's memory budget, and give back all that they have taken. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { type Client, type ClientError, createClient } from "@quorate/client";
import { holdKinds, withBothClients, withClients } from "./scripted-clients.ts";

type Wait = { readonly waitMs?: number; readonly signal?: AbortSignal };

const nothing = (): void => undefined;
const calls: readonly ((client: Client, name: string, wait: Wait) => Promise<unknown>)[] = [
  (client, name, wait) => client.mutex(name).acquire(wait),
  (client, name, wait) => client.mutex(name).run(nothing, wait),
  (client, name, wait) => client.mutex([`a ${name}`, name]).acquire(wait),
  (client, name, wait) => client.mutex(name).acquire({ ...wait, owner: "owner", holdMs: 1_000 }),
  (client, name, wait) => client.semaphore(name, { limit: 2 }).acquire(wait),
  (client, name, wait) => client.lock(name, wait),
  (client, name, wait) => client.withLock(name, nothing, wait),
  (client, name, wait) => client.campaign(name, "value", wait),
];

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "granted",
    (error: unknown) => (error as ClientError).code,
  );

/** What is in use of everything that the client bounds. */
function usage(client: Client): Record<string, number> {
  const { budget, shutdown, caller, leases, watches } = client["coordinator"];
  return {
    bytes: budget.usedBytes,
    tasks: Object.values(shutdown["tasks"]).reduce((sum, { size }) => sum + size, 0),
    entering: caller.entryWindow["entering"] + caller.entryWindow["waiting"].size,
    checks: caller.checks["running"],
    keys: caller.queueKeys.size,
    leases: leases["held"].size,
    watches: watches["subscriptions"].size,
  };
}

/** Leaves no room in the budget, and returns the function that undoes this. */
function fillBudget(client: Client): () => void {
  const { budget } = client["coordinator"];
  const bytes = budget["pool"].limitBytes - budget.usedBytes;
  budget.add(bytes);
  return () => budget.add(-bytes);
}

describe("the client's budget and windows", () => {
  test("are whole after calls that are refused, time out, are canceled or find no quorum", () =>
    withBothClients(async ({ start, sleep }) => {
      const [other, own] = [start("other").client, start("own")];
      const { client } = own;
      const idle = usage(client);
      await Promise.all(Object.values(holdKinds).map((take) => take(other, "taken")));
      const expectAll = async (names: readonly string[], wait: Wait, codes: RegExp): Promise<void> => {
        const results = names.flatMap((name) => calls.map((call) => codeOf(call(client, name, wait))));
        for (const code of await Promise.all(results)) assert.match(code, codes);
      };
      const expectIdle = async (): Promise<void> => {
        await sleep(30_000);
        assert.deepEqual(usage(client), idle);
      };
      const taken = ["taken", "taken", "taken"];
      for (const waitMs of [0, 700]) await expectAll(taken, { waitMs }, /^(?:busy|lock-timeout)$/);
      await expectIdle();

      for (const delayMs of [0, 1, 500]) {
        const canceling = new AbortController();
        const candidate = client.singleton("taken", nothing);
        void sleep(delayMs).then(() => canceling.abort());
        await expectAll(taken, { signal: canceling.signal }, /^canceled$/);
        await candidate.stop();
      }
      await expectIdle();

      const heal = own.partition();
      const candidate = client.singleton("free", nothing);
      // More than the entry window takes.
      await expectAll(
        Array.from({ length: 70 }, (_, at) => `free ${at}`),
        {},
        /^(?:no-quorum|timeout|unavailable)$/,
      );
      await candidate.stop();
      heal();
      await expectIdle();
    }));

  test("are whole after holds are lost, and after work throws", () =>
    withBothClients(async ({ start, sleep }) => {
      const own = start("own");
      const { client } = own;
      const idle = usage(client);
      const fail = (): never => assert.fail("the work fails");
      await assert.rejects(client.mutex("work").run(fail));
      await assert.rejects(client.withLock("work", fail));
      const singletons = [client.singleton("fails", fail), client.singleton("lost", nothing)];
      const holds = [
        await client.mutex("lost").acquire(),
        await client.lock("lost"),
        await client.campaign("led", ""),
      ];
      await sleep(1_000);
      const heal = own.partition();
      await sleep(20_000);
      assert.ok(holds.every(({ signal }) => signal.aborted));
      heal();
      await Promise.all(singletons.map((singleton) => singleton.stop()));
      await sleep(30_000);
      assert.deepEqual(usage(client), idle);
    }));

  test("a full budget rejects each new call at once, but lets holders renew, waiters in and owners release", () =>
    withBothClients(async ({ start, sleep, now }) => {
      const { client } = start("own");
      const idle = usage(client);
      const mutex = client.mutex("held");
      const [first, second] = [await mutex.acquire(), mutex.acquire()];
      await client.mutex("owned").acquire({ owner: "owner", holdMs: 600_000 });
      let runs = 0;
      const singleton = client.singleton("restarts", () => assert.ok(++runs > 2));
      await sleep(100);
      const empty = fillBudget(client);

      const startMs = now();
      for (const call of calls) assert.equal(await codeOf(call(client, "new", {})), "busy");
      await assert.rejects(client.mutex("new").tryAcquire(), { code: "busy", message: /memory budget/ });
      assert.throws(() => client.singleton("new", nothing), { code: "busy" });
      assert.equal(now(), startMs);

      await sleep(30_000);
      assert.ok(singleton.isActive && runs === 3);
      first.throwIfLost();
      assert.ok(await client.mutex("owned").extend({ owner: "owner", holdMs: 60_000 }));
      assert.ok(await client.mutex("owned").release({ owner: "owner" }));
      await first.release();
      await (await second).release();
      await client.mutex("new").run(nothing);
      await singleton.stop();
      empty();
      await sleep(30_000);
      assert.deepEqual(usage(client), idle);
    }));

  test("a simulated client has a budget of its own, and the other clients of a thread share one", async () => {
    const connect = (): Client =>
      createClient({
        endpoints: ["127.0.0.1:1"],
        dial: () => new Proxy({}, { get: () => nothing }) as never,
      });
    const [one, other] = [connect(), connect()];
    fillBudget(one);
    try {
      assert.throws(() => other.singleton("new", nothing), { code: "busy" });
      await withClients(async ({ start }) => {
        fillBudget(start("full").client);
        await start("own").client.mutex("new").run(nothing);
      });
    } finally {
      one.destroy();
      other.destroy();
    }
    assert.ok(connect()["coordinator"].budget.hasRoom(1_000_000));
  });

  test("a client with room for them takes 250,000 singletons and as many requests for permits, and no more", () =>
    withClients(async ({ start }) => {
      const { client } = start("own");
      const { shutdown, budget } = client["coordinator"];
      // Real ones would take 10 GB.
      for (const phase of ["singletons", "permits"] as const)
        for (let count = 1; count < 250_000; count++)
          shutdown.add(phase, { subject: "", stop: async () => undefined });
      await Promise.all([holdKinds.singleton(client, "last"), client.mutex("last").acquire()]);
      const { usedBytes } = budget;
      assert.throws(() => client.singleton("beyond", nothing), { code: "busy", message: /250000/ });
      await assert.rejects(client.mutex("beyond").acquire(), { code: "busy", message: /250000/ });
      assert.equal(budget.usedBytes, usedBytes);
    }));
});

test("a lone holder of join() learns at once that its key was deleted, also after its watch was compacted", () =>
  withClients(async ({ start, sleep }) => {
    const [other, { client }] = [start("other").client, start("own")];
    for (const isCompacted of [false, true]) {
      const permit = await client.mutex("alone").acquire();
      await other.put("key", "");
      if (isCompacted) await other.compact((await other.put("key", "")).revision);
      await sleep(1_000);
      permit.throwIfLost();
      await other.mutex("alone").forceRelease();
      await sleep(200);
      assert.throws(permit.throwIfLost, { code: "lost" });
    }
  }, true));

/** What calls leave behind when they fail, time out or are canceled: no lease, and nothing in the memory budget. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, defineMachine, statusError } from "@quorate/client";
import { RpcCode } from "@quorate/etcd-api";
import { dropped, withClients } from "./scripted-clients.ts";

type Budget = { readonly usedBytes: number };

const partsOf = (client: Client) =>
  Reflect.get(client, "coordinator") as { budget: Budget; dataBudget: Budget };
/** What work and data take together. */
const budgetOf = (client: Client): Budget => ({
  get usedBytes() {
    return partsOf(client).budget.usedBytes + partsOf(client).dataBudget.usedBytes;
  },
});
const deny = (): Promise<never> =>
  Promise.reject(statusError(RpcCode.permissionDenied, "etcdserver: permission denied", null));
const times = <Result>(count: number, call: (at: number) => Promise<Result>) =>
  Promise.allSettled(Array.from({ length: count }, (_, at) => call(at)));
const codesOf = (results: readonly PromiseSettledResult<unknown>[]): string[] => [
  ...new Set(
    results.map((one) => (one.status === "fulfilled" ? "ok" : (one.reason as { code: string }).code)),
  ),
];
const notes = defineMachine({
  initial: { texts: [] as string[] },
  commands: {
    add: (state, text: string) => void state.texts.push(text),
    replace: (state, text: string) => void (state.texts[0] = text),
    clear: (state) => void (state.texts = []),
  },
});

/** Runs work while the client has a pool of its own, with this much room. */
async function withRoom(client: Client, roomBytes: number, work: () => Promise<void>): Promise<void> {
  const { budget, dataBudget } = partsOf(client);
  const pool = {
    limitBytes: dataBudget.usedBytes + roomBytes,
    work: budget.usedBytes,
    data: dataBudget.usedBytes,
  };
  for (const part of [budget, dataBudget]) Reflect.set(part, "pool", pool);
  await work();
  pool.limitBytes = 2 ** 30;
}

test("map update: waiting updates that do not fit into the budget together take turns", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const map = await client.map<string>("texts");
    await withRoom(client, 2_000_000, async () => {
      const update = (at: number) => map.update("key", () => `${at}`.padEnd(50_000));
      await Promise.all(Array.from({ length: 30 }, (_, at) => update(at)));
    });
    assert.equal(map.get("key")?.trim(), "29");
  }));

test("leases: a rejected write leaves none", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const { client } = replica;
    const [map, seats] = [
      await client.map("sessions", { ttlSeconds: 86_400 }),
      client.mutex(["a", "b", "c"]),
    ];
    const limit = client.rateLimit("api", { limit: 5, windowMs: 86_400_000 });
    await seats.acquire({ owner: "ann", holdMs: 3_600_000 });
    await sleep(100);
    const before = await client.leaseIds();
    const extend = () => seats.extend({ owner: "ann", holdMs: Number.POSITIVE_INFINITY });
    const afterGrant = (method: string) => () =>
      replica.onNext("LeaseGrant", (send) => send().finally(() => replica.onNext(method, deny)));
    const cases: [string, () => void, () => Promise<unknown>][] = [
      ["extend", afterGrant("Txn"), extend],
      ["one grant of several", () => replica.onNext("LeaseGrant", deny), extend],
      ["put", afterGrant("Put"), () => client.put("key", "value", { ttlSeconds: 86_400 })],
      ["set", afterGrant("Put"), () => map.set("key", 1)],
      ["update", afterGrant("Txn"), () => map.update("key", () => 1)],
      ["consume", afterGrant("Txn"), () => limit.consume()],
      ["reset", afterGrant("Txn"), () => limit.reset()],
    ];
    for (const [name, arrange, call] of cases) {
      arrange();
      await assert.rejects(call(), { code: "permission-denied" }, name);
      await sleep(100);
      assert.deepEqual(await client.leaseIds(), before, name);
    }
  }));

test("leases: a write with an unknown outcome keeps its lease, and so its key", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    replica.onNext("Put", (send) => send().then(() => Promise.reject(dropped())));
    await assert.rejects(replica.client.put("key", "value", { ttlSeconds: 60 }), { outcome: "unknown" });
    await sleep(1000);
    assert.equal((await replica.client.get("key"))?.text(), "value");
  }));

test("budget: it is whole after calls of maps, counters, rate limits and machines fail, time out or are canceled", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const { client } = replica;
    const budget = budgetOf(client);
    const [map, machine] = [await client.map("users"), await client.machine("notes", notes)];
    const limit = client.rateLimit("api", { limit: 5, windowMs: 3_600_000 });
    const { usedBytes } = budget;
    const calls: [string, (at: number) => Promise<unknown>][] = [
      ["Put", (at) => map.set(`k${at}`, at)],
      ["Range", (at) => map.update(`k${at}`, () => at)],
      ["Txn", () => client.counter("visits").add()],
      ["Txn", (at) => limit.consume(`k${at}`)],
      ["Txn", () => machine.propose("add", "text")],
    ];
    // A counter whose addition is denied tries a transaction.
    replica.onNext("Add", deny);
    for (const [method, call] of calls) {
      replica.onNext(method, deny);
      await assert.rejects(call(0), { code: "permission-denied" });
      assert.equal(budget.usedBytes, usedBytes);
    }
    await assert.rejects(map.set("k", Number.NaN), { code: "invalid" });
    await assert.rejects(map.update("k", () => assert.fail()));
    const reconnect = replica.refuse();
    const canceled = new AbortController();
    const pending = Promise.all([
      ...calls.map(([, call]) => times(20, call)),
      times(20, () => machine.propose("add", "text", { signal: canceled.signal })),
    ]);
    assert.ok(budget.usedBytes > usedBytes + 100_000);
    canceled.abort();
    assert.deepEqual(codesOf((await pending).flat()), ["no-quorum", "canceled"]);
    await sleep(3000);
    assert.equal(budget.usedBytes, usedBytes);
    reconnect();
    map.close();
    await machine.close();
    assert.equal(budget.usedBytes, 0);
  }));

test("budget: calls beyond it are rejected, and what the others took returns", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const map = await client.map("users");
    const limit = client.rateLimit("api", { limit: 5, windowMs: 1000 });
    await withRoom(client, 50_000, async () => {
      await assert.rejects(map.set("large", "x".repeat(50_000)), { code: "too-large" });
      assert.deepEqual(codesOf(await times(20, (at) => map.set(`k${at}`, at))), ["ok", "busy"]);
      assert.deepEqual(codesOf(await times(200, () => client.counter("visits").add())), ["ok", "busy"]);
      assert.deepEqual(codesOf(await times(200, (at) => limit.consume(`k${at}`))), ["ok", "busy"]);
    });
    for (const key of [...map.keys()]) await map.delete(key);
    await sleep(5000);
    assert.equal(budgetOf(client).usedBytes, 0);
  }));

test("map: one that another replica makes too large stays whole and stale, can be emptied, and catches up", () =>
  withClients(async ({ start, sleep, until }) => {
    const [{ client }, other] = [start("a"), await start("b").client.map("users")];
    const errors: Error[] = [];
    const map = await client.map("users", { onError: (error) => errors.push(error) });
    await map.set("ann", 1);
    await withRoom(client, 0, async () => {
      await other.set("bob", "x".repeat(1000));
      await other.set("ann", 2);
      await sleep(10_000);
      assert.deepEqual([map.isStale, [...map], errors.length], [true, [["ann", 1]], 1]);
      assert.match(String(errors[0]), /do not fit the client's memory budget; delete some/);
      for (const call of [() => map.sync(), () => map.set("cy", 1), () => client.map("users")])
        await assert.rejects(call(), { code: "too-large" });
      assert.equal(await map.delete("bob"), true);
      await map.sync();
      assert.deepEqual([map.isStale, [...map]], [false, [["ann", 2]]]);
      await other.set("bob", 3);
      await until(() => map.isStale);
    });
    await until(() => map.get("bob") === 3);
    map.close();
    assert.equal(budgetOf(client).usedBytes, 0);
  }));

test("machine: at the budget, all replicas reject growth, and rewrites and removals work", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const [machine, other] = [
      await client.machine("notes", notes),
      await start("b").client.machine("notes", notes),
    ];
    const text = "x".repeat(50_000);
    await withRoom(client, 900_000, async () => {
      for (let count = 0; count < 17; count++) await machine.propose("add", text, { id: `note${count}` });
      await assert.rejects(machine.propose("add", text), { code: "too-large", message: /memory budget/ });
      // A few IDs fit on top, so that a command that frees memory may have one.
      await machine.propose("replace", text, { id: "first" });
      const useIds = async (): Promise<void> => {
        for (let count = 0; count < 40; count++)
          await machine.propose("replace", text, { id: `new${count}` });
      };
      await assert.rejects(useIds(), { code: "busy" });
      await machine.propose("replace", text);
      assert.equal(await other.read(({ texts }) => texts.length), 17);
      await machine.propose("clear");
      await machine.propose("add", text);
    });
  }));

test("machine: a replica stops if another one grows the state far beyond its budget", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const machine = await client.machine("notes", notes, { onError: () => undefined });
    const other = await start("b").client.machine("notes", notes);
    const budget = budgetOf(client);
    await withRoom(client, 0, async () => {
      await other.propose("add", "x".repeat(50_000));
      await assert.rejects(
        machine.read(() => 0),
        { code: "machine-stopped", message: /max-old-space-size/ },
      );
    });
    await machine.close();
    assert.equal(budget.usedBytes, 0);
  }));

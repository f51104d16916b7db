/** The calls that a client's counters make. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { statusError } from "@quorate/client";
import { RpcCode } from "@quorate/etcd-api";
import { dropped, withClients } from "./scripted-clients.ts";

const missing = () => Promise.reject(statusError(RpcCode.unimplemented, "unknown service", null));

test("counters: 250 of them share three calls, and one with a bad value fails alone", () =>
  withClients(async ({ start }) => {
    const { client, rounds } = start("a");
    await client.put("/quorate/counter/c7", "seven");
    rounds.length = 0;
    const results = await Promise.allSettled(
      Array.from({ length: 250 }, (_, at) => client.counter(`c${at}`).add(at + 1)),
    );
    assert.deepEqual(
      results.map((one) => (one.status === "fulfilled" ? one.value : (one.reason as { code: string }).code)),
      results.map((_, at) => (at === 7 ? "invalid" : at + 1)),
    );
    assert.deepEqual(rounds.flat(), ["Add", "Add", "Add", "Txn"]);
  }));

test("counters: one that the user may not change fails alone", () =>
  withClients(async ({ start }) => {
    const replica = start("a");
    const deny = () =>
      Promise.reject(statusError(RpcCode.permissionDenied, "etcdserver: permission denied", null));
    replica.onNext("Add", deny);
    replica.onNextTxn(deny);
    const results = await Promise.allSettled(
      ["a", "b", "c"].map((name) => replica.client.counter(name).add()),
    );
    assert.deepEqual(
      results.map((one) => (one.status === "fulfilled" ? one.value : (one.reason as { code: string }).code)),
      ["permission-denied", 1, 1],
    );
  }));

test("counter: a lone caller's addition is sent without a pause", () =>
  withClients(async ({ start, now }) => {
    const replica = start("a");
    const counter = replica.client.counter("hits");
    await counter.add();
    const calledMs = now();
    let sentMs = 0;
    replica.onNext("Add", (send) => {
      sentMs = now();
      return send();
    });
    assert.deepEqual([await counter.add(), sentMs], [2, calledMs]);
  }));

test("counter: an addition whose response is lost is not repeated", () =>
  withClients(async ({ start }) => {
    const replica = start("a");
    const counter = replica.client.counter("hits");
    replica.onNext("Add", (send) => send().then(() => Promise.reject(dropped())));
    await assert.rejects(counter.add(), { outcome: "unknown" });
    assert.equal(await counter.get(), 1);
  }));

test("counter: it compares where the service is missing, and asks again after a minute", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const counter = replica.client.counter("hits");
    replica.onNext("Add", missing);
    await counter.add();
    await replica.client.counter("other").add();
    await sleep(61_000);
    assert.equal(await counter.add(), 2);
    assert.deepEqual(
      replica.rounds.flat().filter((method) => method === "Add" || method === "Txn"),
      ["Add", "Txn", "Txn", "Add"],
    );
  }));

test("counter: comparisons succeed beside replicas that add without a break", () =>
  withClients(async ({ start }) => {
    const old = start("old");
    old.onNext("Add", missing);
    const values: number[] = [];
    let isDone = false;
    const busy = ["a", "b", "c"].map(async (name) => {
      const counter = start(name).client.counter("hits");
      while (!isDone) values.push(await counter.add());
    });
    const counter = old.client.counter("hits");
    for (let count = 0; count < 10; count++)
      values.push(await counter.add(), await counter.next({ batchSize: 1 }));
    isDone = true;
    await Promise.all(busy);
    assert.deepEqual([new Set(values).size, await counter.get()], [values.length, values.length]);
  }));

test("counter: it reaches both ends of the safe integers, and no further", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    for (const sign of [1, -1]) {
      const counter = client.counter(`edge${sign}`);
      for (const amount of [2 ** 52 - 1, 2 ** 52 - 1]) await counter.add(sign * amount);
      await assert.rejects(counter.add(sign * 2), { code: "invalid" });
      assert.equal(await counter.add(sign), sign * Number.MAX_SAFE_INTEGER);
    }
  }));

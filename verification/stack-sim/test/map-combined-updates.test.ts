/** A map's updates of one key that wait together, and share a write. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { ClientError, type SharedMap } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";

const key = "/quorate/map/texts/k";
const append = (map: SharedMap<string>, part: string) => map.update("k", (text = "") => text + part);
const fail = (map: SharedMap<string>) =>
  map.update("k", (text) => {
    throw new Error(`saw ${text}`);
  });

/** Each call's value, or else its error's code and outcome, or its message. */
function settle(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  const describe = (error: Error): string =>
    error instanceof ClientError ? `${error.code} ${error.outcome}` : error.message;
  return Promise.all(calls.map((call) => call.catch(describe)));
}

test("map update: waiting updates share one write, and each gets its own result, error and context", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const map = await client.map<string>("texts");
    const storage = new AsyncLocalStorage<string>();
    const inContext = (part: string) =>
      storage.run(part, () => map.update("k", async (text) => `${text}${storage.getStore()}`));
    const calls = [fail(map), append(map, "a"), fail(map), inContext("b"), inContext("c")];
    calls.push(map.update("k", () => undefined as never));
    const expected = ["saw undefined", "a", "saw a", "ab", "abc", "invalid refused"];
    assert.deepEqual(await settle(calls), expected);
    assert.deepEqual([map.get("k"), (await client.get(key))?.version], ["abc", 1]);
  }));

test("map update: a set or a delete between waiting updates keeps its place", () =>
  withClients(async ({ start }) => {
    const map = await start("a").client.map<string>("texts");
    const calls: Promise<unknown>[] = [append(map, "a"), append(map, "b"), map.set("k", "c")];
    calls.push(append(map, "d"), map.delete("k"), append(map, "e"));
    assert.deepEqual(await settle(calls), ["a", "ab", undefined, "cd", true, "e"]);
  }));

test("map update: after a conflict, no caller gets a result or an error from the discarded values", () =>
  withClients(async ({ start }) => {
    const [replica, rival] = [start("a"), start("b").client];
    const map = await replica.client.map<string>("texts");
    replica.onNextTxn((send) => rival.put(key, '"x"').then(send));
    assert.deepEqual(await settle([append(map, "a"), fail(map), append(map, "b")]), ["xa", "saw xa", "xab"]);
  }));

test("map update: a shared write with an unknown outcome is not repeated", () =>
  withClients(async ({ start }) => {
    const replica = start("a");
    const map = await replica.client.map<string>("texts");
    replica.loseResponse();
    const results = await settle([append(map, "a"), fail(map), append(map, "b")]);
    assert.deepEqual(results, ["no-quorum unknown", "no-quorum refused", "no-quorum unknown"]);
    assert.equal(await append(map, "c"), "abc");
  }));

test("map update: a value that the store rejects fails only its own update", () =>
  withClients(async ({ start }) => {
    const map = await start("a").client.map<string>("texts");
    const calls = [append(map, "a"), append(map, "x".repeat(1_600_000)), append(map, "b")];
    assert.deepEqual(await settle(calls), ["a", "too-large refused", "ab"]);
  }));

test("map update: a function that waits does not delay earlier updates, and runs once without a conflict", () =>
  withClients(async ({ start }) => {
    const map = await start("a").client.map<string>("texts");
    const first = append(map, "a");
    let calls = 0;
    const second = map.update("k", async (text) => `${text}${await first}${++calls}`);
    assert.deepEqual(await settle([first, second, append(map, "b")]), ["a", "aa1", "aa1b"]);
  }));

test("map update: a function that waits is called again if the value that it saw was discarded", () =>
  withClients(async ({ start, sleep }) => {
    const [replica, rival] = [start("a"), start("b").client];
    const map = await replica.client.map<string>("texts");
    replica.onNextTxn((send) => rival.put(key, '"x"').then(send));
    const calls = [append(map, "a"), map.update("k", (text) => sleep(1).then(() => `${text}b`))];
    assert.deepEqual(await settle(calls), ["xa", "xab"]);
  }));

test("map update: an update that is called during a read does not rely on that read", () =>
  withClients(async ({ start }) => {
    const [replica, rival] = [start("a"), start("b").client];
    const map = await replica.client.map<string>("texts");
    const late: Promise<unknown>[] = [];
    replica.onNext("Range", async (send) => {
      const response = await send();
      await rival.put(key, '"x"');
      late.push(settle([fail(map)]));
      return response;
    });
    assert.deepEqual(await settle([fail(map)]), ["saw undefined"]);
    assert.deepEqual(await Promise.all(late), [["saw x"]]);
  }));

test("map update: a shared write leaves the lifetime that separate writes would", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const map = await client.map<string>("texts");
    const ttl = async (): Promise<number | null> => {
      const { lease } = (await client.get(key)) ?? assert.fail();
      return lease === 0n ? null : (await client.leaseInfo(lease)).grantedTTL;
    };
    const expire = (ttlSeconds: number) => map.update("k", () => "a", { ttlSeconds });
    await Promise.all([expire(30), expire(20), append(map, "b")]);
    assert.equal(await ttl(), 20);
    await Promise.all([append(map, "c"), append(map, "d")]);
    assert.equal(await ttl(), 20);
    await Promise.all([expire(30), map.update("k", () => map.deletion), append(map, "e")]);
    assert.equal(await ttl(), null);
  }));

/** An application stalls for longer than the timeouts of its calls, while the cluster is healthy. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";

const timeoutMs = 1000;
/** Beyond the default timeout of requests. */
const stallMs = 11_000;
const ttlSeconds = 600;

const calls: Record<string, (client: Client, name: string) => Promise<unknown>> = {
  "ready()": (client) => client.ready(),
  "a put": (client, name) => client.put(name, "value", { timeoutMs }),
  "a read behind a new watch": (client, name) => {
    client.watch({ key: name });
    return client.get(name, { timeoutMs });
  },
  "a free lock": (client, name) => client.lock(name, { waitMs: timeoutMs, ttlSeconds }),
  "a try for a permit": (client, name) =>
    client.semaphore(name, { limit: 1, ttlSeconds }).acquire({ waitMs: 0 }),
  "a burst of locks": (client, name) =>
    Promise.all(Array.from({ length: 260 }, (_, at) => client.lock(`${name}/${at}`, { ttlSeconds }))),
  "an addition": (client, name) => client.counter(name).add(),
  "an update of a map": async (client, name) => (await client.map(name)).update("key", () => 1),
  "a rate limit": async (client, name) => {
    const limiter = client.rateLimit(name, { limit: 1, windowMs: 3_600_000, timeoutMs });
    // These need two writes.
    const results = await Promise.all(Array.from({ length: 101 }, (_, at) => limiter.consume(`${at}`)));
    assert.ok(results.every(({ isAllowed }) => isAllowed));
  },
};

for (const [subject, call] of Object.entries(calls))
  test(`${subject} succeeds after stalls that begin before or after its request has left`, () =>
    withClients(async ({ start, sleep }) => {
      for (const afterMs of [null, 0, 1, 3]) {
        const { client, process } = start(`after ${afterMs}`);
        if (subject !== "ready()") await client.ready();
        const result = call(client, `name-${afterMs}`);
        if (afterMs === null) process.machineClock.spend(stallMs);
        else await sleep(afterMs);
        for (let stalls = 0; stalls < 3; stalls++) {
          const resume = process.pause();
          await sleep(3000);
          resume();
          await sleep(0.1);
        }
        await result;
        client.destroy();
      }
    }));

test("a call to an unreachable cluster times out in a process that stalls again and again", () =>
  withClients(async ({ start, sleep }) => {
    const caller = start("caller");
    await caller.client.ready();
    caller.partition();
    const failed = assert.rejects(caller.client.put("key", "value", { timeoutMs: 80 }), { code: "timeout" });
    let isOver = false;
    void failed.then(() => (isOver = true));
    for (let stalls = 0; stalls < 10; stalls++) {
      const resume = caller.process.pause();
      await sleep(200);
      resume();
      await sleep(1);
    }
    assert.ok(isOver);
  }));

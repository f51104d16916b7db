/** `holder()` and `peek()` when responses are late. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { withClients } from "./scripted-clients.ts";

const idle = (): void => undefined;

test("holder() on the winner resolves only when it is active, although the response to its candidacy is late", () =>
  withClients(async ({ start }) => {
    const replica = start("a");
    replica.delayResponse(1000);
    const singleton = replica.client.singleton("main", idle);
    assert.equal((await singleton.holder()).replica, "a");
    assert.ok(singleton.isActive);
  }));

test("holder() names the oldest candidate, and no holder that has been replaced", () =>
  withClients(async ({ start, sleep }) => {
    const singletons = [];
    for (const name of ["a", "b", "c", "d", "e", "f"]) {
      const replica = start(name);
      // Its view of the queue stays as it was.
      if (name === "f") replica.holdWatches();
      singletons.push({ name, singleton: replica.client.singleton("main", idle) });
      await sleep(100);
    }
    const last = singletons.pop()?.singleton ?? assert.fail();
    for (const { name, singleton } of singletons) {
      assert.equal((await last.holder()).replica, name);
      await singleton.stop();
    }
  }));

test("peek() uses no credit, and counts this replica's batch as unused while it is on its way", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const options = { limit: 100, windowMs: 60_000 };
    const [own, other] = [
      replica.client.rateLimit("api", options),
      start("b").client.rateLimit("api", options),
    ];
    for (let used = 0; used < 8; used++) await own.consume();
    replica.delayResponse(1000);
    const ninth = own.consume();
    await sleep(500);
    const remaining = async (): Promise<number[]> => [
      (await own.peek()).remaining,
      (await other.peek()).remaining,
    ];
    assert.deepEqual(await remaining(), [92, 84]);
    await ninth;
    assert.deepEqual(await remaining(), [91, 84]);
    assert.deepEqual(await remaining(), [91, 84]);
  }));

test("peek() counts the credits that this replica used before its clock left the window and returned", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const limiter = replica.client.rateLimit("api", { limit: 10, windowMs: 60_000 });
    await limiter.consume("", 8);
    replica.skewMs = -10_000;
    await limiter.consume();
    replica.skewMs = 0;
    replica.delayResponse(1000);
    const late = limiter.consume();
    await sleep(500);
    assert.equal((await limiter.peek()).remaining, 2);
    await late;
  }));

import assert from "node:assert/strict";
import { test } from "node:test";
import { ClientError } from "@quorate/etcd-client/error";
import { TokenSource } from "@quorate/etcd-client/token";
import { TestClock } from "@quorate/testkit/clock";
import { type Connection, createClient } from "../src/index.ts";

const serverText = "etcdserver: authentication failed, invalid user ID or password";
const wrongPassword = new ClientError("unauthenticated", serverText, { serverText });

test("calls do not fail because of a login that began before them", { timeout: 5000 }, async () => {
  const early = Promise.withResolvers<string>();
  let logins = 0;
  const tokens = new TokenSource(() => (++logins === 1 ? early.promise : Promise.resolve("token")));
  const first = tokens.get();
  // The password becomes valid here, while the rejection is still on its way.
  const later = Promise.all([tokens.get(), tokens.get()]);
  early.reject(wrongPassword);
  await assert.rejects(first, wrongPassword);
  assert.deepEqual(await later, ["token", "token"]);
  assert.equal(logins, 2);
});

test("concurrent calls with a wrong password cause two logins in all", { timeout: 5000 }, async () => {
  let logins = 0;
  const tokens = new TokenSource(() => {
    logins++;
    return Promise.reject(wrongPassword);
  });
  await Promise.all(Array.from({ length: 20 }, () => assert.rejects(tokens.get(), wrongPassword)));
  assert.equal(logins, 2);
});

test("a call's timeout and signal end its wait for a login", { timeout: 5000 }, async () => {
  const clock = new TestClock();
  const unary = () => new Promise(() => undefined);
  const dial = () =>
    ({ ready: () => Promise.resolve(), unary, close: () => undefined }) as unknown as Connection;
  const client = createClient({
    endpoints: ["http://a:2379"],
    clock,
    dial,
    credentials: { username: "u", password: "p" },
  });
  await assert.rejects(clock.run(client.put("k", "v", { timeoutMs: 300 })), {
    code: "timeout",
    outcome: "refused",
  });
  await assert.rejects(clock.run(client.lock("l", { waitMs: 300 })), { code: "lock-timeout" });
  const canceled = new AbortController();
  clock.setTimer(() => canceled.abort(), 300);
  await assert.rejects(clock.run(client.get("k", { signal: canceled.signal })), { code: "canceled" });
  assert.ok(clock.now() < 1000, `${clock.now()} ms`);
  client.destroy();
});

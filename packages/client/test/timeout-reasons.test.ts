/** The reason in the error of a caller whose time ends while a request is being retried. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { freePort } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { type ClientOptions, createClient } from "../src/index.ts";

const limit = { timeout: 10_000 };

/** `advanceAfterFailure` moves the client's clock once an attempt has failed. */
function startClient(t: TestContext, port: number, options: Partial<ClientOptions>) {
  const clock = new TestClock();
  const failed = Promise.withResolvers();
  const client = createClient({
    ...options,
    endpoints: [`127.0.0.1:${port}`],
    clock,
    onEvent: failed.resolve,
  });
  t.after(() => client.close());
  const advanceAfterFailure = async (ms: number) => {
    await failed.promise;
    await nextTurn();
    clock.advanceSync(ms);
  };
  return { client, clock, advanceAfterFailure };
}

test("a timeout in the wait for a map's first load names the refused connection", limit, async (t) => {
  const { client, advanceAfterFailure } = startClient(t, await freePort(), { requestTimeoutMs: 3000 });
  const map = client.map("flags");
  await advanceAfterFailure(3000);
  await assert.rejects(map, {
    code: "no-quorum",
    message: /127\.0\.0\.1.*ECONNREFUSED.*; check the address/,
  });
});

test("each timeout in the wait for a login gives the server's reason once", limit, async (t) => {
  const port = await freePort();
  const noLeader = {
    "content-type": "application/grpc",
    "grpc-status": 14,
    "grpc-message": "etcdserver: no leader",
  };
  const server = createServer().on("stream", (stream: ServerHttp2Stream) => {
    stream.resume().respond(noLeader, { endStream: true });
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const { client, advanceAfterFailure } = startClient(t, port, {
    credentials: { username: "app", password: "secret" },
  });
  for (let call = 0; call < 2; call++) {
    const value = client.get("k", { timeoutMs: 1 });
    await advanceAfterFailure(1);
    await assert.rejects(value, {
      code: "timeout",
      message: /^the login has not finished in time; latest failure: etcdserver: no leader/,
    });
  }
});

test("a deadline in the middle of a retry does not hide the refused connection", limit, async (t) => {
  const { client, clock, advanceAfterFailure } = startClient(t, await freePort(), {});
  const value = client.get("k", { timeoutMs: 3000 });
  await advanceAfterFailure(1000);
  await nextTurn();
  clock.advanceSync(2000);
  await assert.rejects(value, { code: "unavailable", outcome: "refused", message: /ECONNREFUSED/ });
});

/** What the error of a failed call advises, and which times it shows. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import { type TestContext, test } from "node:test";
import { ChannelConnection } from "@quorate/etcd-client/channel";
import { freePort } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { type Client, type ClientError, createClient, op } from "../src/index.ts";

/** A client of a server that ends every call with "request timed out", or never responds. */
async function startClient(t: TestContext, { isSilent = false, onCall = () => {} } = {}): Promise<Client> {
  const port = await freePort();
  const timedOut = {
    "content-type": "application/grpc",
    "grpc-status": 14,
    "grpc-message": "etcdserver: request timed out",
  };
  const server = createServer().on("stream", (stream: ServerHttp2Stream) => {
    stream.on("error", () => undefined).resume();
    onCall();
    if (!isSilent) stream.respond(timedOut, { endStream: true });
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  const client = createClient({ endpoints: [`127.0.0.1:${port}`] });
  t.after(() => {
    client.destroy();
    server.close();
  });
  return client;
}

const failureOf = (call: Promise<unknown>): Promise<ClientError> =>
  call.then(
    () => assert.fail("the call succeeded"),
    (error: unknown) => error as ClientError,
  );

for (const isSilent of [false, true])
  test(`only a write "may have happened" when the server ${isSilent ? "is silent" : "times out"}`, async (t) => {
    const client = await startClient(t, { isSilent });
    const options = { timeoutMs: 1500, once: true };
    const [write, ...reads] = await Promise.all(
      [
        client.put("k", "v", options),
        client.get("k", options),
        client.txn().do(op.get("k")).commit(options),
        client.leaseIds(options),
      ].map(failureOf),
    );
    assert.match(write?.message ?? "", /; it may have happened: read before you try again$/);
    for (const { code, outcome, message } of reads) {
      assert.deepEqual([code, outcome], ["timeout", "unknown"]);
      assert.doesNotMatch(message, /may have happened/);
    }
  });

test("a call that times out while the event loop is blocked reports that", async (t) => {
  const onCall = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500);
  const client = await startClient(t, { isSilent: true, onCall });
  await assert.rejects(client.put("k", "v", { timeoutMs: 1500 }), {
    code: "timeout",
    message: /event loop was blocked.*; it may have happened/,
  });
});

test("a call whose time has run out before it connects shows no negative timeout", async (t) => {
  const client = await startClient(t);
  assert.doesNotMatch((await failureOf(client.get("k", { timeoutMs: -20 }))).message, /-\d+ ms/);
});

test("a channel that is dialed after the deadline shows no negative timeout", async () => {
  const clock = new TestClock();
  const silent = { acceptsCalls: false, start: () => assert.fail("no call is made"), close: () => undefined };
  const connection = new ChannelConnection("member", { clock, openChannel: () => silent });
  const error = await failureOf(clock.run(connection.ready({ timeoutMs: -20, signal: null })));
  assert.doesNotMatch(error.message, /-\d+ ms/);
});

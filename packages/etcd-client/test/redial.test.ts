/** A connection to an endpoint that has refused it. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import { test } from "node:test";
import { freePort } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { dialGrpc } from "../src/calls/grpc-dial.ts";

test("a call reaches a restarted server without waiting for the gRPC library's backoff", {
  timeout: 10_000,
}, async (t) => {
  const port = await freePort();
  const clock = new TestClock();
  const connection = dialGrpc(`http://127.0.0.1:${port}`, { clock });
  const server = createServer();
  t.after(() => {
    connection.close();
    server.close();
  });
  const ready = (): Promise<void> => connection.ready({ timeoutMs: 5000, signal: null });
  const refused = { code: "unavailable", outcome: "refused", message: /ECONNREFUSED/ };
  await assert.rejects(ready(), refused);
  clock.advanceSync(100);
  await Promise.all([assert.rejects(ready(), refused), assert.rejects(ready(), refused)]);
  await once(server.listen(port, "127.0.0.1"), "listening");
  clock.advanceSync(100);
  await Promise.all([ready(), ready()]);
});

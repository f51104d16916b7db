import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { connect, createServer } from "node:tls";
import { TestClock } from "@quorate/testkit/clock";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { limitTlsWrites } from "../src/listen/tls-writes.ts";

test("a TLS connection sends the same bytes with and without a large buffer, and returns that", async (context) => {
  const authority = new TestAuthority("CA");
  const budget = testBudget({}, new TestClock());
  const parts = [randomBytes(100_000), "ü".repeat(20_000), randomBytes(5), randomBytes(16_384)];
  let closed: Promise<unknown> | undefined;
  let held = 0;
  const server = createServer(authority.issue({ commonName: "a", addresses: ["127.0.0.1"] }), (socket) => {
    limitTlsWrites(socket, budget);
    for (const part of parts) socket.write(part);
    held = budget.pool.tlsBuffers;
    closed = once(socket.end().resume(), "close");
  });
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  for (const [before, during] of [
    [0, 1],
    [10_000, 10_000],
  ] as const) {
    budget.pool.tlsBuffers = before;
    const received = await buffer(
      connect((server.address() as AddressInfo).port, "127.0.0.1", { ca: authority.cert }),
    );
    assert.ok(received.equals(Buffer.concat(parts.map((part) => Buffer.from(part)))));
    await closed;
    assert.deepEqual([held, budget.pool.tlsBuffers], [during, before]);
  }
});

/** The gateway over HTTP/2, with clients such as Python's httpx, which fail if a stream's window becomes negative, and may hang if it runs out. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { Flag, FrameType, frame, headerBlock } from "@quorate/testkit/fixtures/rpc/raw-connection";
import { serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";

const body = Buffer.from(JSON.stringify({ key: "A".repeat(60_000) }));
const request = { ":method": "POST", ":scheme": "http", ":path": "/v3/kv/range", ":authority": "localhost" };
const head = headerBlock({ ...request, "content-length": String(body.length) });

for (const [title, idleConnections, requests] of [
  ["a request beside many idle connections", 40, 1],
  ["a burst of large requests", 0, 40],
] as const)
  test(`${title} gets the whole window, and never loses any`, { timeout: 30_000 }, async () => {
    const fixture = await serveHttp({}, { front: { budget: testBudget() } });
    for (let count = 0; count < idleConnections; count++)
      await fixture.raw().frame(({ type }) => type === FrameType.settings);
    const client = fixture.raw();
    const ids = Array.from({ length: requests }, (_, at) => 1 + 2 * at);
    // Such a client begins its requests before it reads the server's SETTINGS.
    for (const id of ids)
      client.write(
        frame(FrameType.headers, Flag.endHeaders, id, head),
        frame(FrameType.data, 0, id, body.subarray(0, 1000)),
      );
    await client.frame(({ type }) => type === FrameType.settings);
    client.write(frame(FrameType.settings, Flag.ack, 0, new Uint8Array()));
    for (const id of ids) {
      for (let at = 1000; at < body.length; at += 16_384) {
        const flags = at + 16_384 < body.length ? 0 : Flag.endStream;
        client.write(frame(FrameType.data, flags, id, body.subarray(at, at + 16_384)));
      }
      const response = await client.frame(({ type, stream }) => type === FrameType.data && stream === id);
      assert.equal(String(response?.payload), "{}");
    }
    const windows = client.frames
      .filter(({ type, flags }) => type === FrameType.settings && flags === 0)
      .flatMap(({ payload }) =>
        Array.from({ length: payload.length / 6 }, (_, at) => 6 * at)
          .filter((at) => payload.readUInt16BE(at) === 4)
          .map((at) => payload.readUInt32BE(at + 2)),
      );
    assert.deepEqual(windows, [65_535, ...windows].toSorted((one, other) => one - other).slice(1));
    assert.equal(windows.at(-1), 1024 * 1024);
  });

test("a request that has used up its first window gets a WINDOW_UPDATE, for which Java's client waits", {
  timeout: 10_000,
}, async () => {
  const fixture = await serveHttp({}, { front: { budget: testBudget() } });
  for (let count = 0; count < 40; count++)
    await fixture.raw().frame(({ type }) => type === FrameType.settings);
  const client = fixture.raw();
  client.write(
    frame(FrameType.headers, Flag.endHeaders, 1, headerBlock(request)),
    ...Array.from({ length: 5 }, () => frame(FrameType.data, 0, 1, Buffer.alloc(65_535 / 5, " "))),
  );
  assert.ok(await client.frame(({ type, stream }) => type === FrameType.windowUpdate && stream === 1));
  client.write(frame(FrameType.data, Flag.endStream, 1, Buffer.from('{"key":"AA=="}')));
  assert.equal(String((await client.frame(({ type }) => type === FrameType.data))?.payload), "{}");
});

test("a request that expects 100-Continue, as Java spells it, is told to send its body", {
  timeout: 10_000,
}, async (context) => {
  const session = connect((await serveHttp({})).url);
  context.after(() => session.destroy());
  const stream = session.request({ ...request, expect: "100-Continue" });
  await once(stream, "continue");
  assert.equal(await text(stream.end(body)), "{}");
});

test("a burst that cannot be held back is rejected beyond a quarter of a small budget", {
  timeout: 30_000,
}, async () => {
  const budget = testBudget();
  const client = (await serveHttp({}, { front: { budget } })).raw();
  for (let id = 1; id < 200; id += 2) {
    client.write(frame(FrameType.headers, Flag.endHeaders, id, head));
    for (let at = 0; at < 60_000; at += 15_000)
      client.write(frame(FrameType.data, 0, id, body.subarray(at, at + 15_000)));
  }
  client.write(frame(FrameType.ping, 0, 0, new Uint8Array(8)));
  await client.frame(({ type }) => type === FrameType.ping);
  const share = budget.pool.requestBytes / budget.shares.totalBytes;
  assert.ok(share > 0.24 && share < 0.26, `${share} of the budget`);
  assert.match(
    String((await client.frame(({ type }) => type === FrameType.data))?.payload),
    /send fewer at once/,
  );
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { kvService } from "@quorate/etcd-api";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { Flag, FrameType, frame } from "@quorate/testkit/fixtures/rpc/raw-connection";
import { closeLater, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { SettingId } from "../src/http2/frame.ts";

test("what many connections may send unasked fits the budget once their windows are adjusted, and the last one's large requests are served", {
  timeout: 60_000,
}, async () => {
  const budget = testBudget();
  const fixture = await serve({}, { budget });
  let windowBytes = 0;
  for (let count = 0; count < 100; count++) {
    const connection = fixture.raw();
    const first = await connection.frame(({ type }) => type === FrameType.settings);
    assert.equal(first?.payload.readUInt16BE(6), SettingId.initialWindowSize);
    connection.write(
      frame(FrameType.settings, Flag.ack, 0, new Uint8Array()),
      frame(FrameType.ping, 0, 0, new Uint8Array(8)),
    );
    await connection.frame(({ type }) => type === FrameType.ping);
    const second = connection.frames.find(
      ({ type, payload }) => type === FrameType.settings && payload.length === 6,
    );
    const adjustedBytes = second?.payload.readUInt32BE(2) ?? first.payload.readUInt32BE(8);
    assert.equal(first.payload.readUInt32BE(8), Math.max(adjustedBytes, 65_535));
    windowBytes += adjustedBytes;
  }
  assert.ok(windowBytes < budget.shares.totalBytes / 2, `${windowBytes} bytes`);
  const client = new TestClient(fixture.url);
  closeLater(() => client.close());
  // The first request begins before the client has the server's SETTINGS.
  for (const bytes of [1_200_000, 1_200_000, 20_000])
    assert.equal((await client.call(kvService.methods.range, { key: new Uint8Array(bytes) })).code, 0);
});

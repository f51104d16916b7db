import assert from "node:assert/strict";
import { test } from "node:test";
import { encode, KeyValue, kvService, RangeRequest, RangeResponse } from "@quorate/etcd-api";
import { ChannelConnection } from "@quorate/etcd-client/channel";
import { TestClock } from "@quorate/testkit/clock";
import { ThreadChannel } from "../src/join/calls/thread-channel.ts";

test("a burst of ranges waits in the application, and holds back neither a read of one key nor a serializable range", () => {
  const sent: number[] = [];
  const channel = new ThreadChannel(({ kind, id }) => void (kind === "start" && sent.push(id)));
  const listener = { onMessage: () => undefined, onStatus: () => undefined };
  const read = (fields: Partial<RangeRequest>): void => {
    const request = encode(RangeRequest, RangeRequest.create({ key: Buffer.from("a"), ...fields }));
    channel.start(kvService.methods.range.path, [], request, listener);
  };
  const rangeEnd = Buffer.from("b");
  for (let at = 0; at < 5000; at++) read({ rangeEnd });
  assert.ok(sent.length < 4000);
  read({});
  read({ rangeEnd, serializable: true });
  assert.deepEqual(sent.slice(-2), [5001, 5002]);
  for (const id of sent) channel.receive({ kind: "status", id, frame: null, code: 0, text: "" });
  assert.equal(sent.length, 5002);
});

test("a large response reaches the application without a copy", async () => {
  const clock = new TestClock();
  const kvs = [KeyValue.create({ value: new Uint8Array(2_000_000) })];
  const frame = Buffer.concat([new Uint8Array(5), encode(RangeResponse, RangeResponse.create({ kvs }))]);
  const channel: ThreadChannel = new ThreadChannel(({ kind, id }) => {
    if (kind === "start")
      clock.defer(() => channel.receive({ kind: "status", id, frame, code: 0, text: "" }));
  });
  const connection = new ChannelConnection("thread", {
    clock,
    openChannel: (listener) => {
      clock.defer(() => listener.onReady());
      return channel;
    },
  });
  const limits = { timeoutMs: 1000, signal: null };
  await clock.run(connection.ready(limits));
  const response = await clock.run(connection.unary(kvService.methods.range, Buffer.alloc(0), {}, limits));
  assert.ok(response.kvs[0]?.value.buffer === frame.buffer);
});

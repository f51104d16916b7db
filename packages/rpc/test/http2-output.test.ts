import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net";
import { PassThrough } from "node:stream";
import { buffer } from "node:stream/consumers";
import { describe, test } from "node:test";
import { kvService } from "@quorate/etcd-api";
import { frameOf } from "@quorate/testkit/fixtures/rpc/grpc-client";
import {
  data,
  Http2Fixture,
  headers,
  int32,
  requestBlock,
  setting,
  usual,
} from "@quorate/testkit/fixtures/rpc/http2-fixture";
import { Flag, FrameType, frame } from "@quorate/testkit/fixtures/rpc/raw-connection";
import { closeLater, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import * as fc from "fast-check";
import { BufferPool, FrameWriter } from "../src/http2/frame-writer.ts";
import { HpackEncoder } from "../src/http2/hpack-encoder.ts";
import { PieceQueue } from "../src/http2/http2-stream.ts";

const { range } = kvService.methods;

describe("a writer", () => {
  test("leaves the end of a buffer unused where a header does not fit", async () => {
    for (const size of [1, 10, 24, 25]) {
      const socket = new PassThrough({ highWaterMark: 1 << 30 });
      const writer = new FrameWriter(socket, new BufferPool());
      const bytes = Buffer.alloc(size, size);
      for (let count = 0; count < 10_000; count++) writer.data(1, bytes, 0, size, false);
      writer.flush();
      const expected = Buffer.concat(Array.from({ length: 10_000 }, () => data(1, bytes)));
      assert.ok((await buffer(socket.end())).equals(expected), `${size} bytes`);
    }
  });

  test("writes frames of any length intact across many buffers", async () => {
    const lengths = fc.array(fc.oneof(fc.nat({ max: 40 }), fc.nat({ max: 16_384 })), { maxLength: 60 });
    await fc.assert(
      fc.property(lengths, fc.integer({ min: 1, max: 20 }), async (sizes, perFlush) => {
        const socket = new PassThrough({ highWaterMark: 1 << 30 });
        const writer = new FrameWriter(socket, new BufferPool());
        const expected: Buffer[] = [];
        for (const [at, size] of sizes.entries()) {
          const bytes = Buffer.alloc(size + 7, at + 1);
          writer.data(at + 1, bytes, 3, 3 + size, at % 2 === 0);
          expected.push(data(at + 1, bytes.subarray(3, 3 + size), at % 2 === 0));
          if (at % perFlush === 0) writer.flush();
        }
        writer.flush();
        assert.equal(writer.gatheredBytes, 0);
        const written = await buffer(socket.end());
        assert.ok(written.equals(Buffer.concat(expected)));
      }),
    );
  });
});

test("a queue returns its chunks in order, and releases those that were consumed", async () => {
  const steps = fc.array(fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: -30, max: -1 })), {
    maxLength: 400,
  });
  await fc.assert(
    fc.property(steps, (sizes) => {
      const queue = new PieceQueue();
      let next = 0;
      let expected = 0;
      for (const size of sizes) {
        if (size > 0) queue.push(Uint8Array.from({ length: size }, () => next++ & 255));
        for (let left = -size; left > 0 && queue.bytes > 0;) {
          const { first, firstAt } = queue;
          const count = Math.min(left, first.length - firstAt);
          assert.ok(count > 0);
          for (const byte of first.subarray(firstAt, firstAt + count)) assert.equal(byte, expected++ & 255);
          queue.drop(count);
          left -= count;
        }
        assert.equal(queue.bytes, next - expected);
      }
    }),
  );
});

describe("the end of a stream", () => {
  test("a response after the client's last bytes needs no reset", async () => {
    const fixture = Http2Fixture.greeted();
    const request = requestBlock("/reply");
    fixture.write(headers(1, request), data(1, Buffer.from("x"), true));
    // Its end may also come behind, in the same piece.
    fixture.write(headers(3, request), data(3, Buffer.from("x")), data(3, new Uint8Array(0), true));
    await fixture.sync();
    assert.deepEqual(fixture.complaints(), []);
    assert.equal(fixture.service.open, 0);
    fixture.write(headers(5, request), data(5, Buffer.from("x")));
    await fixture.sync();
    assert.deepEqual(fixture.complaints(), ["reset 5 0"]);
    const ofFive = fixture.frames.filter(({ stream }) => stream === 5).map(({ type }) => type);
    assert.deepEqual(ofFive, [FrameType.headers, FrameType.data, FrameType.headers, FrameType.rstStream]);
    fixture.close();
  });
});

test("an early response to a non-gRPC request does not reset the stream", async () => {
  const fixture = await serve();
  const connection = fixture.raw();
  connection.write(headers(1, requestBlock("/nowhere")));
  const isEnd = ({ stream, flags }: { stream: number; flags: number }) =>
    stream === 1 && (flags & Flag.endStream) !== 0;
  await connection.frame(isEnd);
  for (let count = 0; count < 200; count++) connection.write(data(1, new Uint8Array(16_000)));
  connection.write(data(1, new Uint8Array(0), true), frame(FrameType.ping, 0, 0, new Uint8Array(8)));
  assert.notEqual(await connection.frame(({ type }) => type === FrameType.ping), null);
  assert.ok(connection.frames.every(({ type }) => type !== FrameType.rstStream && type !== FrameType.goaway));
});

describe("the client's HPACK table", () => {
  test("is not used when it is small, which the next block acknowledges", () => {
    const encoder = new HpackEncoder(usual);
    encoder.resolve("usual-head");
    encoder.setTableBytes(0, 4096);
    const [first] = encoder.resolve("usual-tail");
    assert.equal(first, 0x20);
    assert.equal(encoder.resolve("usual-head")[0], 0x88);
  });

  test("of size 0 works with nghttp2, whether set initially or later", async () => {
    const { url } = await serve();
    const client = connect(url, { settings: { headerTableSize: 0 } });
    closeLater(() => client.destroy());
    const call = async (): Promise<unknown> => {
      const stream = client.request({
        ":method": "POST",
        ":path": range.path,
        "content-type": "application/grpc",
      });
      stream.end(frameOf(new Uint8Array(0)));
      const [trailers] = (await once(stream.resume(), "trailers")) as [Record<string, string>];
      return trailers["grpc-status"];
    };
    assert.deepEqual([await call(), await call()], ["0", "0"]);
    client.settings({ headerTableSize: 4096 });
    assert.equal(await call(), "0");
    client.settings({ headerTableSize: 10 });
    assert.deepEqual([await call(), await call()], ["0", "0"]);
  });
});

describe("windows and sockets", () => {
  test("padding counts against the window, and is credited back", async () => {
    const fixture = Http2Fixture.greeted({ streamWindowBytes: 65_535 });
    fixture.write(headers(1, requestBlock("/wait")));
    const padded = frame(FrameType.data, 8, 1, Buffer.concat([Buffer.from([200]), new Uint8Array(201)]));
    for (let count = 0; count < 1000; count++) fixture.write(padded);
    await fixture.sync();
    assert.deepEqual(fixture.complaints(), []);
    assert.equal(fixture.service.served[0]?.received.length, 1000);
    fixture.close();
  });

  test("DATA is queued while the socket is full, and sent when it drains", async () => {
    const fixture = Http2Fixture.greeted();
    fixture.write(
      frame(FrameType.settings, 0, 0, setting(4, 0x7fff_ffff)),
      frame(FrameType.windowUpdate, 0, 0, int32(0x7fff_0000)),
    );
    await fixture.sync();
    fixture.client.pause();
    fixture.write(headers(1, requestBlock("/bytes/8000000"), true), headers(3, requestBlock("/usual"), true));
    while (fixture.service.served.length < 2) await new Promise((resolve) => setImmediate(resolve));
    for (let turns = 0; turns < 10; turns++) await new Promise((resolve) => setImmediate(resolve));
    assert.ok(fixture.server.writableLength < 400_000, String(fixture.server.writableLength));
    assert.ok((fixture.service.served[0]?.stream.bufferedBytes ?? 0) > 7_500_000);
    fixture.client.resume();
    const isEnd = (id: number) => (one: { stream: number; flags: number; type: number }) =>
      one.stream === id && one.type === FrameType.headers && (one.flags & Flag.endStream) !== 0;
    await fixture.frame(isEnd(1));
    await fixture.frame(isEnd(3));
    assert.equal(fixture.dataBytes(1), 8_000_000);
    assert.equal(fixture.service.open, 0);
    fixture.close();
  });
});

test("send buffers that the kernel has taken are reused within one task, and those that wait are not", async (context) => {
  const server = createServer();
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = connectTcp((server.address() as AddressInfo).port, "127.0.0.1");
  const [[accepted]] = await Promise.all([
    once(server, "connection") as Promise<[Socket]>,
    once(socket, "connect"),
  ]);
  context.after(() => [socket, accepted].map((one) => one.destroy()));
  const pool = new BufferPool();
  const first = pool.take();
  pool.give(first);
  const writer = new FrameWriter(socket, pool);
  const expected: Buffer[] = [];
  const send = (frames: number): void => {
    for (let count = 0; count < frames; count++) {
      const bytes = Buffer.alloc(16_000, expected.length);
      writer.data(1, bytes, 0, bytes.length, false);
      expected.push(data(1, bytes));
    }
    writer.flush();
  };
  send(5);
  assert.ok([pool.take(), pool.take()].includes(first));
  // The other end reads only after this task, so the kernel's buffers fill up.
  while (socket.writableLength < 1_000_000) send(1 + (expected.length % 9));
  const received = buffer(accepted);
  await once(socket, "drain");
  send(9);
  send(9);
  socket.end();
  assert.ok((await received).equals(Buffer.concat(expected)));
});

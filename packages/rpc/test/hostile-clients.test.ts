import assert from "node:assert/strict";
import { connect as connectHttp2, constants } from "node:http2";
import { connect } from "node:net";
import { describe, test } from "node:test";
import { encode, KeyValue, kvService, leaseService, RangeResponse, watchService } from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { type Ending, frameOf, TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import {
  callHeaders,
  Flag,
  FrameType,
  frame,
  headerBlock,
  preface,
  RawConnection,
} from "@quorate/testkit/fixtures/rpc/raw-connection";
import { closeLater, type Fixture, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { toyRouter } from "@quorate/testkit/fixtures/rpc/toy-router";
import * as fc from "fast-check";
import { PingGuard } from "../src/listen/http2-connection.ts";

const { range, rangeStream } = kvService.methods;
const { watch } = watchService.methods;
const { leaseKeepAlive } = leaseService.methods;
const nothing = new Uint8Array(0);

/** Other clients are served, whatever this one did. */
async function isAlive({ url }: Fixture): Promise<void> {
  const client = new TestClient(url);
  assert.equal((await client.call(range, { limit: 1 })).code, 0);
  client.close();
}

function open(fixture: Fixture): RawConnection {
  const raw = new RawConnection(fixture.url);
  closeLater(() => raw.close());
  return raw;
}

describe("hostile bytes", () => {
  test("an invalid preface gets HTTP/1.1 400, and the connection is closed", async () => {
    const fixture = await serve();
    for (const bytes of ["PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n", "\0\0\0\0", "GARBAGE\r\n\r\n"]) {
      const raw = open(fixture);
      raw.write(Buffer.from(bytes, "latin1"));
      await raw.closed;
      assert.match(raw.received.toString("latin1"), /^HTTP\/1\.1 400 /);
    }
    await isAlive(fixture);
  });

  test("malformed frames close only their own connection", async () => {
    const fixture = await serve();
    const broken: Readonly<Record<string, Buffer>> = {
      "a frame of 16 MiB": frame(FrameType.data, 0, 1, nothing, 0xffffff),
      "data on stream 0": frame(FrameType.data, 0, 0, Buffer.alloc(3)),
      "data of a stream that was never opened": frame(FrameType.data, 0, 7, Buffer.alloc(3)),
      "headers on stream 0": frame(FrameType.headers, Flag.endHeaders, 0, callHeaders(range.path)),
      "headers on an even stream": frame(FrameType.headers, Flag.endHeaders, 2, callHeaders(range.path)),
      "headers that are no HPACK": frame(FrameType.headers, Flag.endHeaders, 1, Buffer.alloc(50, 0xff)),
      "settings of five bytes": frame(FrameType.settings, 0, 0, Buffer.alloc(5)),
      "settings with a window above the most": frame(
        FrameType.settings,
        0,
        0,
        Buffer.from([0, 4, 0xff, 0xff, 0xff, 0xff]),
      ),
      "a ping of seven bytes": frame(FrameType.ping, 0, 0, Buffer.alloc(7)),
      "a window update of nothing": frame(FrameType.windowUpdate, 0, 0, Buffer.alloc(4)),
      "a continuation of nothing": frame(FrameType.continuation, Flag.endHeaders, 1, nothing),
      "a second preface": preface,
    };
    for (const [what, bytes] of Object.entries(broken)) {
      const raw = fixture.raw();
      raw.write(bytes);
      await raw.closed;
      assert.ok(raw.socket.destroyed, what);
    }
    await isAlive(fixture);
  });

  test("arbitrary bytes after the preface do not affect other clients", async () => {
    const fixture = await serve();
    const pieces = fc.oneof(
      fc.uint8Array({ maxLength: 200 }),
      fc
        .tuple(fc.nat(12), fc.nat(255), fc.nat(9), fc.uint8Array({ maxLength: 60 }))
        .map(([type, flags, stream, payload]) => frame(type, flags, stream, payload)),
      fc.nat(4).map((at) => frame(FrameType.headers, Flag.endHeaders, 2 * at + 1, callHeaders(range.path))),
      fc.uint8Array({ maxLength: 20 }).map((bytes) => frame(FrameType.data, 0, 1, frameOf(bytes))),
    );
    await fc.assert(
      fc.property(fc.array(pieces, { maxLength: 8 }), async (all) => {
        const raw = fixture.raw();
        raw.write(...all);
        raw.socket.end();
        await raw.closed;
      }),
      { numRuns: 150 },
    );
    await isAlive(fixture);
    await until(() => fixture.front.bufferedRequestBytes === 0);
  });

  test("oversized headers never reach a handler", async () => {
    let calls = 0;
    const fixture = await serve(
      {
        range: () => {
          calls++;
          return {};
        },
      },
      { limits: { headerBytesMax: 16_384 } },
    );
    const block = Buffer.concat([callHeaders(range.path), headerBlock({ "x-large": "x".repeat(40_000) })]);
    const raw = fixture.raw();
    raw.write(
      frame(FrameType.headers, 0, 1, block.subarray(0, 16_000)),
      frame(FrameType.continuation, 0, 1, block.subarray(16_000, 32_000)),
      frame(FrameType.continuation, Flag.endHeaders, 1, block.subarray(32_000)),
      frame(FrameType.data, Flag.endStream, 1, frameOf(nothing)),
    );
    const end = await raw.frame(({ type }) => type === FrameType.rstStream || type === FrameType.goaway);
    assert.notEqual(end, null);
    assert.equal(calls, 0);
  });

  test("headers that never end close the connection", async () => {
    const fixture = await serve();
    const raw = fixture.raw();
    raw.write(frame(FrameType.headers, 0, 1, callHeaders(range.path)));
    const more = frame(FrameType.continuation, 0, 1, headerBlock({ "x-more": "y".repeat(1000) }));
    const pump = (): void => {
      while (!raw.socket.destroyed && raw.socket.write(more));
    };
    raw.socket.on("drain", pump);
    pump();
    await raw.closed;
    await isAlive(fixture);
  });

  test("an endless body is rejected at the limit, and its memory is released", async () => {
    const fixture = await serve({}, { limits: { messageBytesMax: 100_000 } });
    const raw = fixture.raw();
    const head = Buffer.from([0, 0, 1, 0x86, 0xa1]);
    raw.write(frame(FrameType.headers, Flag.endHeaders, 1, callHeaders(range.path)));
    raw.write(frame(FrameType.data, 0, 1, head));
    const reset = await raw.frame(({ type, stream }) => type === FrameType.rstStream && stream === 1);
    assert.deepEqual(reset?.payload, Buffer.alloc(4));
    assert.ok(
      raw.frames.some(({ type, flags }) => type === FrameType.headers && (flags & Flag.endStream) !== 0),
    );
    assert.equal(fixture.front.bufferedRequestBytes, 0);
  });

  test("incomplete requests are rejected once they exceed their shared limit", async () => {
    const fixture = await serve({}, { limits: { bufferedRequestBytesMax: 100_000 } });
    const { client, front } = fixture;
    const half = frameOf(new Uint8Array(30_000)).subarray(0, 20_000);
    const calls = Array.from({ length: 10 }, () => client.open(range.path));
    const refused: Ending[] = [];
    for (const call of calls) {
      void call.ended.then((ending) => refused.push(ending));
      call.stream.write(half);
    }
    // Not more than four fit.
    await until(() => refused.length >= 6);
    for (const ending of refused) {
      assert.equal(ending.code, 8);
      assert.match(
        ending.message,
        /its part of the 100 kB that --memory-budget allows for unfinished requests/,
      );
    }
    assert.ok(front.bufferedRequestBytes >= 20_000 && front.bufferedRequestBytes <= 100_000);
    client.close();
    await until(() => front.bufferedRequestBytes === 0);
    await isAlive(fixture);
  });
});

describe("clients that stall", () => {
  test("before protocol detection are disconnected", async () => {
    const fixture = await serve({}, { limits: { handshakeMs: 30 } });
    const silent: string[] = [];
    for (const bytes of [nothing, preface.subarray(0, 5)]) {
      const raw = open(fixture);
      raw.socket.once("connect", () => silent.push(`127.0.0.1:${raw.socket.localPort}`));
      if (bytes.length > 0) raw.write(bytes);
      await raw.closed;
    }
    assert.equal(silent.length, 2);
    // The fixture's own client may be late as well, on a busy machine.
    const refused = fixture.events.flatMap((event) => (event.kind === "client-refused" ? [event.peer] : []));
    assert.deepEqual(
      refused.filter((peer) => silent.includes(peer)),
      silent,
    );
  });

  test("after the preface are disconnected", async () => {
    const fixture = await serve({}, { limits: { handshakeMs: 30 } });
    const raw = open(fixture);
    raw.write(preface);
    await raw.closed;
    assert.ok(fixture.events.some((event) => "what" in event && /SETTINGS/.test(event.what)));
  });

  test("in the HTTP/1.1 headers are disconnected", async () => {
    const fixture = await serve({}, { limits: { headersMs: 30 } });
    const raw = open(fixture);
    raw.write(Buffer.from("GET /health HTTP/1.1\r\nX-Slow: "));
    await raw.closed;
    assert.match(raw.received.toString("latin1"), /^HTTP\/1\.1 408 /);
  });

  test("in the middle of a request lose the call, and its memory is released", async () => {
    const { client, front } = await serve({}, { limits: { requestMs: 30 } });
    const call = client.open(range.path);
    call.stream.write(frameOf(new Uint8Array(100)).subarray(0, 50));
    const ending = await call.ended;
    assert.equal(ending.code, 4);
    assert.equal(front.bufferedRequestBytes, 0);
  });

  test("and half-close immediately are disconnected", async () => {
    const fixture = await serve();
    const socket = connect(Number(new URL(fixture.url).port), "127.0.0.1");
    socket.end();
    socket.resume();
    await new Promise((resolve) => socket.on("close", resolve));
    await isAlive(fixture);
  });
});

describe("connections", () => {
  test("above the limit are closed immediately, which is logged once", async () => {
    const fixture = await serve({}, { limits: { connectionsMax: 1 } });
    assert.equal((await fixture.client.call(range, {})).code, 0);
    for (let extra = 0; extra < 3; extra++) await open(fixture).closed;
    assert.equal(fixture.events.filter(({ kind }) => kind === "connections-full").length, 1);
    assert.equal((await fixture.client.call(range, {})).code, 0);
  });

  test("of one address cannot keep another address out", async () => {
    const fixture = await serve({}, { limits: { connectionsMax: 5 } });
    assert.equal((await fixture.client.call(range, {})).code, 0);
    const greedy = Array.from({ length: 5 }, () => open(fixture));
    await Promise.any(greedy.map(({ closed }) => closed));
    const { hostname: host, port } = new URL(fixture.url);
    const other = connect({ host, port: Number(port), localAddress: "127.0.0.2" });
    closeLater(() => void other.destroy());
    other.write(Buffer.concat([Buffer.from(preface), frame(FrameType.settings, 0, 0, Buffer.of())]));
    const isServed = await new Promise((resolve) =>
      other.on("data", () => resolve(true)).on("close", () => resolve(false)),
    );
    assert.equal(isServed, true);
    assert.equal((await fixture.client.call(range, {})).code, 0, "the oldest connection stays");
  });

  test("advertise their limit on concurrent streams", async () => {
    const fixture = await serve({}, { limits: { streamsPerConnectionMax: 3 } });
    const { client } = fixture;
    assert.equal((await client.call(range, {})).code, 0);
    assert.equal(client.session.remoteSettings.maxConcurrentStreams, 3);
    const rude = fixture.raw();
    for (let at = 0; at < 4; at++) {
      rude.write(frame(FrameType.headers, Flag.endHeaders, 2 * at + 1, callHeaders(watch.path)));
    }
    const refused = await rude.frame(({ type, stream }) => type === FrameType.rstStream && stream === 7);
    assert.equal(refused?.payload[3], 7, "REFUSED_STREAM");
  });

  test("are closed after too many stream resets", async () => {
    const fixture = await serve({}, { limits: { streamResetsMax: 50, streamResetsPerSecond: 1 } });
    const rude = fixture.raw();
    for (let at = 0; at < 200; at++) {
      const stream = 2 * at + 1;
      rude.write(
        frame(FrameType.headers, Flag.endHeaders, stream, callHeaders(watch.path)),
        frame(FrameType.rstStream, 0, stream, Buffer.from([0, 0, 0, 8])),
      );
    }
    await rude.closed;
  });
});

describe("pings", () => {
  const ping = frame(FrameType.ping, 0, 0, Buffer.alloc(8));

  test("that are too frequent close the connection with etcd's message", async () => {
    const fixture = await serve();
    const rude = fixture.raw();
    for (let count = 0; count < 6; count++) rude.write(ping);
    const goaway = await rude.frame(({ type }) => type === FrameType.goaway);
    assert.equal(goaway?.payload.readUInt32BE(4), 11, "ENHANCE_YOUR_CALM");
    assert.equal(goaway?.payload.subarray(8).toString(), "too_many_pings");
    await rude.closed;
    assert.equal(fixture.events.filter(({ kind }) => kind === "too-many-pings").length, 1);
  });

  test("count as strikes by their interval, and data from the server resets the count", () => {
    const guard = new PingGuard(5000, 2);
    assert.deepEqual(
      [0, 5000, 10_000, 15_000].map((nowMs) => guard.isTooMany(nowMs, 1)),
      [false, false, false, false],
    );
    assert.deepEqual(
      [15_001, 15_002].map((nowMs) => guard.isTooMany(nowMs, 1)),
      [false, false],
    );
    guard.noteSent();
    assert.equal(guard.isTooMany(15_003, 1), false);
    assert.deepEqual(
      [15_004, 15_005, 15_006].map((nowMs) => guard.isTooMany(nowMs, 1)),
      [false, false, true],
    );
  });

  test("that estimate bandwidth during a long response are tolerated", async () => {
    const value = new Uint8Array(3_000_000);
    const answer = RangeResponse.create({ kvs: [KeyValue.create({ value })] });
    const fixture = await serve({ range: () => answer });
    const raw = fixture.raw();
    raw.write(
      frame(FrameType.headers, Flag.endHeaders, 1, callHeaders(range.path)),
      frame(FrameType.data, Flag.endStream, 1, frameOf(encode(range.request, range.request.create()))),
    );
    // As clients of Go do it: a ping with the first DATA after the answer to the last ping.
    let pings = 0;
    let isWaiting = false;
    let isOver = false;
    for (let at = 0; !isOver; at++) {
      const next = await raw.frame((one) => one === raw.frames[at]);
      assert.ok(next !== null && next.type !== FrameType.goaway, `sent away after ${pings} pings`);
      isOver = next.stream === 1 && (next.flags & Flag.endStream) !== 0 && next.type <= FrameType.headers;
      if (next.type === FrameType.ping) isWaiting = false;
      if (next.type !== FrameType.data || next.payload.length === 0) continue;
      const credit = Buffer.alloc(4);
      credit.writeUInt32BE(next.payload.length);
      raw.write(frame(FrameType.windowUpdate, 0, 0, credit), frame(FrameType.windowUpdate, 0, 1, credit));
      if (isWaiting) continue;
      isWaiting = true;
      pings++;
      raw.write(ping);
    }
    assert.ok(pings > 10, `only ${pings} pings`);
  });

  test("without an active call count as strikes even when seconds apart", () => {
    const guard = new PingGuard(5000, 2);
    assert.deepEqual(
      [0, 10_000, 20_000, 30_000].map((nowMs) => guard.isTooMany(nowMs, 0)),
      [false, false, false, true],
    );
  });

  test("from the server detect dead clients", async () => {
    const fixture = await serve({}, { limits: { keepaliveIntervalMs: 20, keepaliveTimeoutMs: 20 } });
    await fixture.raw().closed;
    assert.ok(fixture.events.some(({ kind }) => kind === "keepalive-failed"));
  });

  test("from the server keep responsive clients connected", async () => {
    const { client, events } = await serve(
      {},
      { limits: { keepaliveIntervalMs: 10, keepaliveTimeoutMs: 60_000 } },
    );
    for (let pings = 0; pings < 3; pings++)
      await new Promise((resolve) => client.session.once("ping", resolve));
    assert.equal((await client.call(range, {})).code, 0);
    assert.ok(events.every(({ kind }) => kind !== "keepalive-failed"));
  });
});

describe("streams", () => {
  test("that are flooded while the handler does not read stay within their window", async () => {
    const fixture = await serve(
      { keepAlive: () => new Promise(() => undefined) },
      { limits: { streamWindowBytes: 65_535, bufferedRequestBytesMax: 1_000_000 } },
    );
    const raw = fixture.raw();
    raw.write(frame(FrameType.headers, Flag.endHeaders, 1, callHeaders(leaseKeepAlive.path)));
    const chunk = frame(FrameType.data, 0, 1, new Uint8Array(16_000));
    // More than the window, against the rules of flow control.
    for (let count = 0; count < 30; count++) raw.write(chunk);
    const end = await raw.frame(({ type }) => type === FrameType.rstStream || type === FrameType.goaway);
    assert.notEqual(end, null);
    await until(() => fixture.front.bufferedRequestBytes === 0);
    await isAlive(fixture);
  });
});

for (const method of [range, rangeStream])
  test(`accepted calls of ${method.path} lose their unread responses beyond the budget`, async () => {
    const count = 30;
    const response = RangeResponse.create({ kvs: [KeyValue.create({ value: new Uint8Array(1_000_000) })] });
    const budget = testBudget();
    const allArrived = Promise.withResolvers<void>();
    const ended: number[] = [];
    const resets: number[] = [];
    let arrived = 0;
    const handler = async (): Promise<object> => {
      if (++arrived === count) allArrived.resolve();
      await allArrived.promise;
      return response;
    };
    const ignore = (): void => undefined;
    const observer = {
      started: ignore,
      received: ignore,
      sent: ignore,
      ended: (_route: unknown, code: number) => void ended.push(code),
    };
    const router = toyRouter({ range: handler });
    router.serverStream(rangeStream, async (_request, _context, sink) => {
      await handler();
      sink.write({ rangeResponse: response });
    });
    const { url } = await serve({}, { router, observer, budget });
    const session = connectHttp2(url).on("error", ignore);
    try {
      // Nobody reads these streams, so flow control holds their responses back.
      for (let at = 0; at < count; at++) {
        const headers = { ":method": "POST", ":path": method.path, "content-type": "application/grpc" };
        const stream = session.request(headers).on("error", () => resets.push(stream.rstCode));
        stream.end(frameOf(nothing));
      }
      await until(() => ended.length === count);
      const { responseBytes, droppedResponses } = budget.statistics();
      assert.ok(responseBytes > 0 && responseBytes <= budget.shares.responseBytes, `${responseBytes} bytes`);
      assert.ok(droppedResponses >= count - 7, `${droppedResponses} dropped`);
      await until(() => resets.length === droppedResponses);
    } finally {
      session.destroy();
    }
    assert.deepEqual(new Set(resets), new Set([constants.NGHTTP2_INTERNAL_ERROR]));
    await until(() => budget.statistics().responseBytes + budget.statistics().requestBytes === 0);
  });

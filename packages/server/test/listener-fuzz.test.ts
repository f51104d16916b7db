/**
 * Fuzz tests of whole connections to a listener on loopback: HTTP/2, HTTP/1.1 with the gateway, WebSocket. After each connection
 * the listener must hold nothing of it, and no handler may have failed. An uncaught exception fails the test by itself.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  encode,
  fromJson,
  KeyValue,
  kvService,
  leaseService,
  type Method,
  maintenanceService,
  type RangeRequest,
  RangeResponse,
  WatchResponse,
  watchService,
} from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { type FuzzCase, fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import type { Mutator } from "@quorate/testkit/fixtures/fuzz/mutator";
import { randomHeaderBlock, randomHeaders } from "@quorate/testkit/fixtures/rpc/fuzz-headers";
import { grpcFrame, randomJson } from "@quorate/testkit/fixtures/rpc/fuzz-messages";
import { int32, setting } from "@quorate/testkit/fixtures/rpc/http2-fixture";
import { Flag, FrameType, frame, preface } from "@quorate/testkit/fixtures/rpc/raw-connection";
import type { ToyHandlers } from "@quorate/testkit/fixtures/rpc/toy-router";
import { serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";

/** What the toy router serves, with the gateway's paths. */
const routes = [
  ["/v3/kv/range", kvService.methods.range],
  ["/v3/kv/put", kvService.methods.put],
  ["/v3/maintenance/snapshot", maintenanceService.methods.snapshot],
  ["/v3/lease/keepalive", leaseService.methods.leaseKeepAlive],
  ["/v3/watch", watchService.methods.watch],
] as unknown as readonly (readonly [string, Method])[];
const otherPaths = [
  "/health?exclude=NOSPACE&serializable=true",
  "/livez?verbose",
  "/readyz/data_corruption",
  "/version",
  "/debug/vars",
  "/",
];

/** A response that comes later, and may be larger than a window; and a stream that does not read its requests. */
const handlers: ToyHandlers = {
  async range(request) {
    await nextTurn();
    const value = new Uint8Array((request as RangeRequest).serializable ? 70_000 : 1);
    return RangeResponse.create({ kvs: [KeyValue.create({ value })] });
  },
  async watch(_requests, { signal }, sink) {
    // A connection that is not being read shows its end only to a write.
    const timer = setInterval(() => sink.write(WatchResponse.create()), 5);
    if (!signal.aborted) await once(signal, "abort");
    clearInterval(timer);
  },
};
/** Low enough for cases to reach them. */
const limits = {
  streamsPerConnectionMax: 3,
  headerBytesMax: 8192,
  messageBytesMax: 50_000,
  gatewayBodyBytesMax: 50_000,
  bufferedRequestBytesMax: 70_000,
  sinkBytesMax: 4096,
};

/** Sends each case's bytes over a connection of its own. */
async function connections(makeBytes: (mutator: Mutator) => Buffer): Promise<FuzzCase> {
  const { front, url, client, events } = await serveHttp(handlers, { front: { limits } });
  client.close();
  const port = Number(new URL(url).port);
  return async (mutator) => {
    const chunks = mutator.chunks(makeBytes(mutator));
    const socket = connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => undefined);
    let received = "";
    socket.on("data", (bytes: Buffer) => {
      received += bytes.toString("latin1");
    });
    await until(() => !socket.connecting);
    for (const chunk of chunks) {
      await new Promise((resolve) => socket.write(chunk, () => setImmediate(() => setImmediate(resolve))));
    }
    if (mutator.oneIn(4)) socket.resetAndDestroy();
    else socket.end();
    for (let turn = 0; turn < 10 && !socket.closed; turn++) await nextTurn();
    socket.destroy();
    await until(() => front.connectionCount === 0 && front.bufferedRequestBytes === 0);
    assert.deepEqual(
      events.splice(0).filter(({ kind }) => kind === "handler-failed"),
      [],
    );
    // Status 2, UNKNOWN, is an error that is in no table.
    assert.doesNotMatch(received, /"code":2,/);
  };
}

function jsonBody(mutator: Mutator, method: Method): Buffer {
  return mutator.sometimes(4, Buffer.from(mutator.json(randomJson(mutator, method.request))));
}

function oddPath(mutator: Mutator, valid: string): string {
  const path = mutator.oneIn(6) ? mutator.pick(otherPaths) : valid;
  const odd = mutator.oneIn(8) ? `${mutator.pick(["", "/", "//", "?", "?method="])}${mutator.oddText()}` : "";
  return mutator.sometimes(8, Buffer.from(mutator.oneIn(8) ? odd + path : path + odd)).toString("latin1");
}

type Frame = readonly [type: number, flags: number, stream: number, payload: Uint8Array];

/** A request as frames, with or without padding, priority and CONTINUATION. */
function requestFrames(mutator: Mutator, stream: number): Frame[] {
  const [path, method] = mutator.pick(routes);
  const isGrpc = !mutator.oneIn(3);
  const headers = Object.entries({
    ":method": mutator.oneIn(8) ? mutator.pick(["GET", "HEAD", "OPTIONS", "CONNECT"]) : "POST",
    ":scheme": "http",
    ":path": oddPath(mutator, isGrpc ? method.path : path),
    ":authority": mutator.oneIn(10) ? mutator.oddText() : "localhost",
    "content-type": isGrpc ? "application/grpc" : "application/json",
  });
  const block = randomHeaderBlock(mutator, [
    ...(mutator.oneIn(8) ? mutator.list(headers) : headers),
    ...randomHeaders(mutator),
  ]);
  const message = (): Buffer =>
    isGrpc
      ? mutator.sometimes(
          4,
          grpcFrame(encode(method.request, fromJson(method.request, randomJson(mutator, method.request)))),
        )
      : jsonBody(mutator, method);
  const body = Buffer.concat([message(), ...(method.clientStreams ? mutator.some(3, message) : [])]);
  const padded = ([type, flags, , payload]: Frame): Frame =>
    type === FrameType.continuation || !mutator.oneIn(5)
      ? [type, flags, stream, payload]
      : [type, flags | 0x8, stream, Buffer.concat([Buffer.of(3), payload, Buffer.alloc(3)])];
  const framesOf = (bytes: Uint8Array, first: number, later: number, lastFlag: number): Frame[] =>
    mutator
      .chunks(bytes)
      .map((chunk, index, all) =>
        padded([index === 0 ? first : later, index === all.length - 1 ? lastFlag : 0, stream, chunk]),
      );
  return [
    ...framesOf(block, FrameType.headers, FrameType.continuation, Flag.endHeaders),
    ...framesOf(body, FrameType.data, FrameType.data, mutator.oneIn(4) ? 0 : Flag.endStream),
  ];
}

function controlFrame(mutator: Mutator, stream: number): Frame {
  const value = Number(mutator.integer(32));
  return mutator.pick<Frame>([
    [FrameType.settings, 0, 0, setting(1 + mutator.below(8), value)],
    [FrameType.windowUpdate, 0, mutator.pick([0, stream]), int32(value)],
    [FrameType.rstStream, 0, stream, int32(value)],
    [FrameType.ping, mutator.below(2), 0, Buffer.from(mutator.pick(["leaving.", "keepaliv"]))],
    [FrameType.goaway, 0, 0, Buffer.alloc(8)],
    [FrameType.headers, Flag.endHeaders | Flag.endStream, stream, randomHeaderBlock(mutator)],
    [
      mutator.below(12),
      mutator.below(64),
      mutator.pick([0, stream, value]),
      mutator.randomBytes(mutator.below(10)),
    ],
  ]);
}

fuzz("http2", { cases: 200 }, () =>
  connections((mutator) => {
    const frames: Frame[] = [[FrameType.settings, Flag.ack, 0, Buffer.alloc(0)]];
    for (let stream = 1, last = mutator.pick([1, 3, 7]); stream <= last; stream += 2) {
      frames.push(...requestFrames(mutator, stream), ...mutator.some(1, () => controlFrame(mutator, stream)));
    }
    const encoded = (mutator.oneIn(3) ? mutator.list(frames) : frames).map(
      ([type, flags, stream, payload]) => {
        const odds = 3 * frames.length;
        return mutator.sometimes(
          odds,
          frame(
            type,
            mutator.oneIn(odds) ? mutator.below(64) : flags,
            stream,
            mutator.sometimes(odds, payload),
          ),
        );
      },
    );
    const window = setting(4, mutator.pick([65_535, 65_535, 0, 10]));
    return Buffer.concat([
      mutator.sometimes(50, preface),
      frame(FrameType.settings, 0, 0, window),
      ...encoded,
    ]);
  }),
);

const upgradeHeaders = {
  connection: "Upgrade",
  upgrade: "websocket",
  "sec-websocket-version": "13",
  "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA==",
};

function requestHead(mutator: Mutator, line: string, headers: Readonly<Record<string, string>>): Buffer {
  const all = [
    ...Object.entries({ host: "localhost", ...headers }),
    ...(mutator.oneIn(2) ? randomHeaders(mutator) : []),
  ];
  const lines = (mutator.oneIn(8) ? mutator.list(all) : all).map(
    ([name, value]) => `${name}: ${mutator.oneIn(40) ? mutator.oddText() : value}\r\n`,
  );
  return mutator.sometimes(10, Buffer.from(`${line} HTTP/1.1\r\n${lines.join("")}\r\n`, "latin1"));
}

fuzz("gateway", { cases: 150 }, () =>
  connections((mutator) => {
    const request = (): Buffer => {
      const [path, method] = mutator.pick(routes);
      const body = jsonBody(mutator, method);
      const line = `${mutator.oneIn(5) ? mutator.pick(["GET", "HEAD", "OPTIONS", "PUT", "CONNECT"]) : "POST"} ${oddPath(mutator, path)}`;
      if (mutator.oneIn(2))
        return Buffer.concat([requestHead(mutator, line, { "content-length": String(body.length) }), body]);
      const chunks = mutator
        .chunks(body)
        .flatMap((chunk) => [Buffer.from(`${chunk.length.toString(16)}\r\n`), chunk, Buffer.from("\r\n")]);
      return Buffer.concat([
        requestHead(mutator, line, { "transfer-encoding": "chunked" }),
        ...chunks,
        Buffer.from("0\r\n\r\n"),
      ]);
    };
    const upgrade = (): Buffer =>
      requestHead(mutator, `GET ${mutator.pick(routes)[0]}`, {
        ...upgradeHeaders,
        upgrade: mutator.pick(["websocket", "h2c"]),
      });
    return Buffer.concat([request(), ...mutator.some(3, () => (mutator.oneIn(4) ? upgrade() : request()))]);
  }),
);

/** A client's frame with a mask of zeros (RFC 6455 §5.2). */
function webSocketFrame(first: number, payload: Uint8Array): Buffer {
  const { length } = payload;
  const size =
    length < 126
      ? [0x80 | length]
      : length < 2 ** 16
        ? [0xfe, length >> 8, length & 0xff]
        : [0xff, 0, 0, 0, 0, ...int32(length)];
  return Buffer.concat([Buffer.of(first, ...size, 0, 0, 0, 0), payload]);
}

fuzz("websocket", { cases: 150 }, () =>
  connections((mutator) => {
    const [path, method] = mutator.pick(routes);
    const head = requestHead(mutator, `GET ${oddPath(mutator, path)}`, {
      ...upgradeHeaders,
      ...(mutator.oneIn(3)
        ? { "sec-websocket-protocol": mutator.bytes(Buffer.from("Bearer, a.1")).toString("latin1") }
        : {}),
    });
    const frames = mutator.some(3, () => [
      ...mutator
        .chunks(jsonBody(mutator, method))
        .map((chunk, index, all) =>
          webSocketFrame((index === 0 ? 1 : 0) | (index === all.length - 1 ? 0x80 : 0), chunk),
        ),
      ...mutator.some(1, () =>
        webSocketFrame(
          mutator.pick([0x88, 0x89, 0x8a, mutator.below(256)]),
          mutator.bytes(Buffer.of(3, 232)),
        ),
      ),
    ]);
    return Buffer.concat([head, ...mutator.list(frames.flat()).map((bytes) => mutator.sometimes(8, bytes))]);
  }),
);

const lastRequests = {
  "nothing else": "",
  CONNECT: "CONNECT /v3/watch HTTP/1.1\r\nhost: localhost\r\n\r\n",
  "a declined upgrade":
    "GET /version HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n",
  "an upgrade":
    "GET /v3/watch HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n",
};

for (const [name, last] of Object.entries(lastRequests)) {
  test(`pipelined streams, followed by ${name}, end with their connection`, { timeout: 20_000 }, async () => {
    let [begun, ended] = [0, 0];
    const { front, url } = await serveHttp({
      async watch(_requests, { signal }) {
        begun++;
        if (!signal.aborted) await once(signal, "abort");
        ended++;
      },
    });
    const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => undefined);
    socket.write("POST /v3/watch HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n{}".repeat(20));
    await until(() => begun === 20);
    socket.end(last);
    await until(() => ended === 20);
    assert.equal(front.bufferedRequestBytes, 0);
  });
}

test("an upgrade pipelined behind an unanswered request closes the connection, and nothing else", {
  timeout: 20_000,
}, async () => {
  const { url, events } = await serveHttp();
  const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => undefined);
  socket.resume().write(`GET /version HTTP/1.1\r\nhost: localhost\r\n\r\n${lastRequests["an upgrade"]}`);
  await until(() => socket.closed);
  assert.match(JSON.stringify(events.at(-1)), /requested an upgrade while/);
  assert.equal((await fetch(`${url}/version`)).status, 200);
});

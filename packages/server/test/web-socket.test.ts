/**
 * The gateway over WebSockets.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe, test } from "node:test";
import { RangeResponse } from "@quorate/etcd-api";
import { RpcCode, RpcError } from "@quorate/rpc";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { ask, serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";
import { OriginGuard } from "../src/auth/origin-guard.ts";

const key = "AAAAAAAAAAAAAAAAAAAAAA==";
const mask = Buffer.from([1, 2, 3, 4]);

/** A frame of a client. */
function frame(first: number, text: string | Buffer): Buffer {
  const payload = Buffer.from(text);
  const length =
    payload.length < 126 ? [0x80 | payload.length] : [0x80 | 126, payload.length >> 8, payload.length & 255];
  return Buffer.concat([
    Buffer.from([first, ...length]),
    mask,
    payload.map((byte, at) => byte ^ (mask[at & 3] ?? 0)),
  ]);
}

/** A connection by hand behind its handshake, with what it has received. */
class RawSocket {
  readonly socket;
  /** Resolves when the connection is over. */
  readonly closed: Promise<unknown>;
  received = Buffer.alloc(0);

  constructor(url: string, path: string, headers: Readonly<Record<string, string>> = {}) {
    const { hostname, port, host } = new URL(url);
    this.socket = connect(Number(port), hostname);
    closeLater(() => void this.socket.destroy());
    this.closed = new Promise((resolve) => this.socket.once("close", resolve));
    this.socket.on("error", () => undefined);
    this.socket.on("data", (bytes: Buffer) => {
      this.received = Buffer.concat([this.received, bytes]);
    });
    const all = {
      Host: host,
      Connection: "keep-alive, Upgrade",
      Upgrade: "WebSocket",
      "Sec-WebSocket-Version": "13",
      "Sec-WebSocket-Key": key,
      ...headers,
    };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}`);
    this.socket.write(`GET ${path} HTTP/1.1\r\n${lines.join("\r\n")}\r\n\r\n`);
  }

  /** Waits until something was received. */
  async until(text: string | Buffer): Promise<void> {
    while (!this.received.includes(text)) {
      assert.ok(!this.socket.closed, `closed after ${JSON.stringify(this.received.toString("latin1"))}`);
      await Promise.race([new Promise((resolve) => this.socket.once("data", resolve)), this.closed]);
    }
  }

  async status(): Promise<string> {
    await this.until("\r\n\r\n");
    return this.received.toString("latin1").slice(9, 12);
  }
}

/** Node's own client: what comes, and how it ends. */
function open(url: string, path: string, protocols: string[] = []) {
  const socket = new WebSocket(`${url.replace("http", "ws")}${path}`, protocols);
  const messages: string[] = [];
  socket.addEventListener("message", ({ data }) => messages.push(String(data)));
  const ended = new Promise<number>((resolve) =>
    socket.addEventListener("close", ({ code }) => resolve(code)),
  );
  const opened = new Promise<void>((resolve) => socket.addEventListener("open", () => resolve()));
  return { socket, messages, ended, opened };
}

describe("a WebSocket", () => {
  test("carries a stream in both directions", async () => {
    const { url, seen } = await serveHttp();
    const { socket, messages, opened, ended } = open(url, "/v3/lease/keepalive");
    await opened;
    for (const id of ["1", "2"]) {
      const answered = once(socket, "message");
      socket.send(`{"ID":"${id}"}`);
      await answered;
    }
    assert.deepEqual(messages, ['{"result":{"ID":"1","TTL":"7"}}', '{"result":{"ID":"2","TTL":"7"}}']);
    socket.close(1000);
    assert.equal(await ended, 1000);
    await ask(`${url}/v3/kv/range`, "POST", "{}");
    assert.equal(seen[0], "/etcdserverpb.Lease/LeaseKeepAlive GET 101");
  });

  test("returns a unary call's response or error, then closes", async () => {
    const { url } = await serveHttp({
      put: () => Promise.reject(new RpcError(RpcCode.unavailable, "no leader")),
    });
    const good = open(url, "/v3/kv/range");
    await good.opened;
    good.socket.send('{"limit":5}');
    assert.equal(await good.ended, 1000);
    assert.deepEqual(good.messages, ['{"count":"5"}']);
    const bad = open(url, "/v3/kv/put");
    await bad.opened;
    bad.socket.send("{}");
    assert.equal(await bad.ended, 1011);
    const { error } = JSON.parse(bad.messages[0] ?? "") as { readonly error: unknown };
    assert.deepEqual(error, { code: 14, message: "no leader", details: [], grpc_code: 14, http_code: 503 });
  });

  test("takes credentials from the subprotocol or a cookie", async () => {
    const told: (string | null)[] = [];
    const { url } = await serveHttp(
      {
        range: (_request, context) => {
          told.push(context.metadata("authorization"));
          return RangeResponse.create();
        },
      },
      { parts: { origins: new OriginGuard({ corsOrigins: ["*"], hostWhitelist: [] }) } },
    );
    const { socket, opened, ended } = open(url, "/v3/kv/range", ["Bearer", "abc.123"]);
    await opened;
    assert.equal(socket.protocol, "Bearer");
    socket.send("{}");
    await ended;
    // A page that only `*` allows must not act as the browser's user.
    for (const page of [{}, { Origin: url }, { Origin: "http://other.example" }]) {
      const raw = new RawSocket(url, "/v3/kv/range", { Cookie: "a=b; token=def.4", ...page });
      assert.equal(await raw.status(), "101");
      raw.socket.write(frame(0x81, "{}"));
      await raw.closed;
    }
    assert.deepEqual(told, ["Bearer abc.123", "Bearer def.4", "Bearer def.4", null]);
  });

  test("accepts fragmented messages with interleaved pings, and closes with its client", async () => {
    const { promise: gone, resolve: leave } = Promise.withResolvers<unknown>();
    const { url } = await serveHttp({
      watch: async (requests, { signal }) => {
        try {
          for await (const request of requests) if (request === null) break;
        } finally {
          leave(signal.reason);
        }
      },
    });
    const raw = new RawSocket(url, "/v3/lease/keepalive");
    assert.equal(await raw.status(), "101");
    const name = "x".repeat(60_000);
    const stream = Buffer.concat([
      ...[frame(0x01, `{"ID":1,"${name}":0,`), frame(0x89, "are you there")],
      ...[frame(0x00, ""), frame(0x80, '"y":'), frame(0x82, "0}"), frame(0x81, '{"ID":2}')],
    ]);
    for (let at = 0; at < stream.length; at += 7919) raw.socket.write(stream.subarray(at, at + 7919));
    await raw.until('{"result":{"ID":"2","TTL":"7"}}');
    assert.ok(raw.received.includes(Buffer.from("\x8a\x0dare you there", "latin1")));
    raw.socket.write(frame(0x88, Buffer.from([3, 232])));
    await raw.until(Buffer.from([0x88, 2, 3, 232]));
    await raw.closed;

    const lost = new RawSocket(url, "/v3/watch");
    assert.equal(await lost.status(), "101");
    lost.socket.destroy();
    await gone;
  });

  test("closes on a protocol violation", async () => {
    const { url } = await serveHttp();
    const broken = {
      "no mask": Buffer.from([0x81, 2, 0x7b, 0x7d]),
      "a reserved bit": frame(0xc1, "{}"),
      "an unknown kind": frame(0x83, "{}"),
      "the middle of no message": frame(0x80, "{}"),
      "a message within another": Buffer.concat([frame(0x01, "{"), frame(0x81, "}")]),
      "a close code that is reserved": frame(0x88, Buffer.from([3, 237])),
      "a close code below 1000": frame(0x88, Buffer.from([0, 1])),
      "a close code of one byte": frame(0x88, Buffer.from([3])),
      "a ping in pieces": frame(0x09, ""),
      "a ping that is long": frame(0x89, "x".repeat(126)),
    };
    for (const [what, bytes] of Object.entries(broken)) {
      const raw = new RawSocket(url, "/v3/watch");
      assert.equal(await raw.status(), "101");
      raw.socket.write(bytes);
      await raw.closed;
      assert.ok(raw.received.includes(Buffer.from([0x88, 2, 0x03, 0xea])), what);
    }
    const large = await serveHttp({}, { front: { limits: { gatewayBodyBytesMax: 1000 } } });
    const raw = new RawSocket(large.url, "/v3/watch");
    raw.socket.write(frame(0x81, `{"a":"${"x".repeat(2000)}"}`));
    await raw.until("larger than 1000 bytes");
  });

  test("charges incomplete messages to the listener's budget, and returns the bytes", async () => {
    const { url, front } = await serveHttp({}, { front: { limits: { bufferedRequestBytesMax: 50_000 } } });
    const begin = frame(0x01, `{"ID":1,"${"x".repeat(30_000)}":0`);
    const first = new RawSocket(url, "/v3/lease/keepalive");
    first.socket.write(Buffer.concat([begin, frame(0x89, "read")]));
    await first.until("read");
    assert.ok(front.bufferedRequestBytes > 30_000);
    const second = new RawSocket(url, "/v3/lease/keepalive");
    second.socket.write(begin);
    await second.until("unfinished requests");
    first.socket.destroy();
    await second.closed;
    const third = new RawSocket(url, "/v3/lease/keepalive");
    third.socket.write(Buffer.concat([begin, frame(0x80, "}")]));
    await third.until('"TTL":"7"');
    third.socket.destroy();
    await until(() => front.bufferedRequestBytes === 0);
  });

  test("rejects a malformed list of subprotocols", async () => {
    const { url } = await serveHttp();
    const headers = { "Sec-WebSocket-Protocol": `Bearer,a${" ".repeat(60_000)}b` };
    assert.equal(await new RawSocket(url, "/v3/watch", headers).status(), "400");
  });

  test("is rejected for origins that --cors does not allow", async () => {
    const { url } = await serveHttp(
      {},
      {
        parts: { origins: new OriginGuard({ corsOrigins: ["https://good.example"], hostWhitelist: ["*"] }) },
      },
    );
    const expected: readonly [Readonly<Record<string, string>>, string][] = [
      [{}, "101"],
      [{ Origin: "https://good.example" }, "101"],
      [{ Origin: url }, "101"],
      [{ Origin: "https://evil.example" }, "403"],
      [{ Origin: "null" }, "403"],
    ];
    for (const [headers, status] of expected) {
      assert.equal(await new RawSocket(url, "/v3/watch", headers).status(), status, JSON.stringify(headers));
    }
    const named = await serveHttp(
      {},
      { parts: { origins: new OriginGuard({ corsOrigins: ["*"], hostWhitelist: ["db.example"] }) } },
    );
    const rebound = new RawSocket(named.url, "/v3/watch", { Host: "evil.example" });
    assert.equal(await rebound.status(), "403");
    assert.equal(await new RawSocket(url, "/v3/watch", { "Sec-WebSocket-Key": "short" }).status(), "400");
    assert.equal(await new RawSocket(url, "/v3/watch", { "Sec-WebSocket-Version": "8" }).status(), "400");
  });
});

test("a request for an unsupported protocol upgrade is served as plain HTTP", async () => {
  const { url } = await serveHttp();
  const upgrade = { connection: "Upgrade, HTTP2-Settings", upgrade: "h2c", "http2-settings": "AAMAAABk" };
  // As curl --http2 sends it.
  assert.equal((await ask(`${url}/v3/kv/range`, "POST", '{"limit":3}', upgrade)).text, '{"count":"3"}');
  assert.equal((await ask(`${url}/version`, "GET", null, upgrade)).status, 200);
  assert.equal(await new RawSocket(url, "/version").status(), "200");
  assert.equal(await new RawSocket(url, "/nothing").status(), "404");
});

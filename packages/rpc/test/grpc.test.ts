import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { gzipSync } from "node:zlib";
import {
  encode,
  KeyValue,
  kvService,
  leaseService,
  maintenanceService,
  type PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  SnapshotResponse,
  WatchResponse,
  watchService,
} from "@quorate/etcd-api";
import { iterations, until } from "@quorate/testkit";
import { answerOf, frameOf } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { RpcCode, RpcError } from "../src/calls/rpc-error.ts";

const { range, put } = kvService.methods;
const { leaseKeepAlive } = leaseService.methods;
const { snapshot } = maintenanceService.methods;
const { watch } = watchService.methods;

describe("unary calls", () => {
  test("get a response with headers, message and trailers", async () => {
    const { client } = await serve();
    const ending = await client.call(range, { limit: 42 });
    assert.equal(ending.code, 0);
    assert.equal(ending.headers[":status"], 200);
    assert.equal(ending.headers["content-type"], "application/grpc");
    assert.equal(answerOf(range, ending).count, 42);
  });

  test("each get their own response when they run concurrently", async () => {
    const { client } = await serve({
      range: async (request) => {
        const { limit } = request as RangeRequest;
        for (let turns = limit % 5; turns > 0; turns--) await new Promise((resolve) => setImmediate(resolve));
        return RangeResponse.create({ count: limit });
      },
    });
    const endings = await Promise.all(
      Array.from({ length: 300 }, (_, limit) => client.call(range, { limit: limit + 1 })),
    );
    for (const [at, ending] of endings.entries()) {
      assert.equal(answerOf(range, ending).count, at + 1);
    }
  });

  test("keep large responses apart, whether they are sent at once or wait for the window", async () => {
    const valueOf = (limit: number) => new Uint8Array(100_000 - limit).fill(limit);
    const { client } = await serve({
      range: (request) =>
        RangeResponse.create({ kvs: [KeyValue.create({ value: valueOf((request as RangeRequest).limit) })] }),
    });
    await client.call(range, { limit: 1 });
    client.session.settings({ initialWindowSize: 200_000 });
    client.session.setLocalWindowSize(500_000);
    for (let round = 0; round < 3; round++) {
      const limits = Array.from({ length: 20 }, (_, at) => 20 * round + at + 1);
      const endings = await Promise.all(limits.map((limit) => client.call(range, { limit })));
      for (const [at, ending] of endings.entries())
        assert.equal(
          Buffer.compare(answerOf(range, ending).kvs[0]?.value ?? Buffer.of(), valueOf(limits[at] ?? 0)),
          0,
        );
    }
  });

  test("complete without waiting for the client to half-close", async () => {
    const { client } = await serve();
    const call = client.open(range.path);
    call.send(range, { limit: 3 });
    const ending = await call.ended;
    assert.equal(ending.code, 0);
    assert.equal(ending.messages.length, 1);
    assert.equal(ending.resetCode, 0);
  });

  test("accept a request however it is fragmented", async () => {
    const { client, front } = await serve();
    const frame = frameOf(encode(RangeRequest, RangeRequest.create({ limit: 9, key: new Uint8Array(200) })));
    for (const size of [1, 3, 5, 64, 199]) {
      const call = client.open(range.path);
      for (let at = 0; at < frame.length; at += size) {
        call.stream.write(frame.subarray(at, at + size));
        await new Promise((resolve) => setImmediate(resolve));
      }
      call.stream.end();
      assert.equal((await call.ended).code, 0, `pieces of ${size}`);
    }
    assert.equal(front.bufferedRequestBytes, 0);
  });

  test("support large requests and responses", async () => {
    const { client } = await serve({
      put: (request) => PutResponse.create({ prevKv: { ...kv, value: (request as PutRequest).value } }),
    });
    const value = new Uint8Array(1_500_000).map((_, at) => at % 253);
    const ending = await client.call(put, { key: new Uint8Array(1), value });
    const response = answerOf(put, ending);
    assert.deepEqual(Buffer.from(response.prevKv?.value ?? []), Buffer.from(value));
  });

  test("echo the content type's subtype", async () => {
    const { client } = await serve();
    const ending = await client.call(range, {}, { "content-type": "application/grpc+proto" });
    assert.equal(ending.headers["content-type"], "application/grpc+proto");
  });

  test("accept compressed requests", async () => {
    const { client } = await serve();
    const bytes = gzipSync(encode(RangeRequest, RangeRequest.create({ limit: 77 })));
    const ending = await client.send(range.path, frameOf(bytes, 1), { "grpc-encoding": "gzip" });
    assert.equal(answerOf(range, ending).count, 77);
  });
});

const kv = {
  key: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  value: new Uint8Array(0),
  lease: 0n,
};

describe("rejected calls", () => {
  test("get the standard gRPC error messages", async () => {
    const { client, front } = await serve({}, { limits: { messageBytesMax: 1000 } });
    const empty = frameOf(new Uint8Array(0));
    const cases: readonly [string, Uint8Array, Record<string, string>, string][] = [
      ["/etcdserverpb.Nope/Range", empty, {}, "12 unknown service etcdserverpb.Nope"],
      ["/etcdserverpb.KV/Nope", empty, {}, "12 unknown method Nope for service etcdserverpb.KV"],
      ["/nope", empty, {}, '12 malformed method name: "/nope"'],
      [
        range.path,
        frameOf(new Uint8Array(1001)),
        {},
        "8 grpc: received message larger than max (1001 vs. 1000)",
      ],
      [range.path, frameOf(Buffer.from([0xff])), {}, /^13 grpc: error unmarshalling request: /u.source],
      [range.path, empty, { "grpc-timeout": "soon" }, '13 malformed grpc-timeout: "soon"'],
      [range.path, empty, { "grpc-timeout": "0S" }, "4 context deadline exceeded"],
      [
        range.path,
        empty,
        { "grpc-encoding": "br" },
        '12 grpc: Decompressor is not installed for grpc-encoding "br"',
      ],
      [
        range.path,
        frameOf(new Uint8Array(2), 1),
        {},
        "13 grpc: compressed flag set with identity or empty encoding",
      ],
      [range.path, new Uint8Array(0), {}, "13 the client closed its side after no request message"],
      [
        range.path,
        empty.subarray(0, 3),
        {},
        "13 the client closed its side after 3 bytes of an unfinished message",
      ],
    ];
    for (const [path, bytes, headers, expected] of cases) {
      const { code, message } = await client.send(path, bytes, headers);
      const got = `${code} ${message}`;
      assert.ok(got.startsWith(expected) || new RegExp(expected).test(got), `${got} should be ${expected}`);
    }
    assert.equal(front.bufferedRequestBytes, 0);
    assert.equal((await client.call(range, {})).code, 0);
  });

  test("list the supported compression algorithms", async () => {
    const { client } = await serve();
    const ending = await client.send(range.path, frameOf(new Uint8Array(0)), { "grpc-encoding": "br" });
    assert.equal(ending.headers["grpc-accept-encoding"], "identity,deflate,gzip");
  });

  test("a handler's error becomes the status, with its message intact", async () => {
    const { client, events } = await serve({
      range: () => {
        throw new RpcError(RpcCode.outOfRange, "etcdserver: mvcc: 100 % – ünï\ncode");
      },
      put: () => Promise.reject(new Error("nobody expected this")),
    });
    const known = await client.call(range, {});
    assert.equal(`${known.code} ${known.message}`, "11 etcdserver: mvcc: 100 % – ünï\ncode");
    const unexpected = await client.call(put, {});
    assert.equal(`${unexpected.code} ${unexpected.message}`, "2 nobody expected this");
    assert.deepEqual(
      events.filter(({ kind }) => kind === "handler-failed").map((event) => "path" in event && event.path),
      [put.path],
    );
  });

  test("other errors are mapped by toRpcError", async () => {
    class Lost extends Error {}
    const { client } = await serve(
      { range: () => Promise.reject(new Lost()) },
      {
        toRpcError: (error) =>
          error instanceof Lost ? new RpcError(RpcCode.unavailable, "no leader") : null,
      },
    );
    const ending = await client.call(range, {});
    assert.equal(`${ending.code} ${ending.message}`, "14 no leader");
  });

  test("the admission check sees every request first, including those of streams", async () => {
    const seen: string[] = [];
    const { client } = await serve(
      {},
      {
        gatekeeper: async (route, _request, context) => {
          seen.push(`${route.method.name} ${context.metadata("token") ?? "-"}`);
          if (context.metadata("token") !== "good")
            throw new RpcError(RpcCode.unauthenticated, "invalid token");
        },
      },
    );
    assert.equal((await client.call(range, {}, { token: "good" })).code, 0);
    assert.equal((await client.call(range, {}, { token: "bad" })).message, "invalid token");
    assert.equal((await client.call(snapshot, {})).code, 16);
    const call = client.open(leaseKeepAlive.path, { token: "good" });
    call.send(leaseKeepAlive, { id: 1n });
    call.send(leaseKeepAlive, { id: 2n });
    call.stream.end();
    assert.equal((await call.ended).messages.length, 2);
    assert.deepEqual(seen, [
      "Range good",
      "Range bad",
      "Snapshot -",
      "LeaseKeepAlive good",
      "LeaseKeepAlive good",
    ]);
  });

  test("calls wait until the listener is opened", async () => {
    const { client, front, events } = await serve(
      {},
      { refusal: new RpcError(RpcCode.unavailable, "starting") },
    );
    const calls = [client.call(range, {}), client.call(range, {})];
    await until(() => front.connectionCount === 1);
    front.open();
    for (const call of calls) assert.equal((await call).code, 0);
    assert.ok(events.every(({ kind }) => kind === "listening"));
  });

  test("a reset of a connection that waits for the server to open does not crash it", async () => {
    const fixture = await serve({}, { refusal: new RpcError(RpcCode.unavailable, "starting") });
    const { client, front } = fixture;
    const { socket } = fixture.raw();
    const call = client.call(range, {});
    await until(() => front.connectionCount === 2 && socket.writableLength === 0);
    // The server reads the preface, after which the connection waits.
    await iterations();
    socket.resetAndDestroy();
    await until(() => front.connectionCount === 1);
    front.open();
    assert.equal((await call).code, 0);
  });
});

describe("streams", () => {
  test("a server stream delivers its messages", async () => {
    const { client } = await serve();
    const ending = await client.call(snapshot, {});
    assert.equal(ending.code, 0);
    assert.equal(ending.messages.length, 10);
  });

  test("an error is delivered after the messages that precede it", async () => {
    const { client } = await serve({
      snapshot: async (_request, _context, sink) => {
        sink.write(SnapshotResponse.create({ remainingBytes: 1 }));
        throw new RpcError(RpcCode.dataLoss, "torn");
      },
    });
    const ending = await client.call(snapshot, {});
    assert.equal(ending.messages.length, 1);
    assert.equal(`${ending.code} ${ending.message}`, "15 torn");
  });

  test("a bidirectional stream exchanges messages until the client half-closes", async () => {
    const { client } = await serve();
    const call = client.open(leaseKeepAlive.path);
    for (let id = 1n; id <= 20n; id++) {
      call.send(leaseKeepAlive, { id });
      await call.has(Number(id));
    }
    call.stream.end();
    const ending = await call.ended;
    assert.equal(ending.code, 0);
    assert.equal(ending.messages.length, 20);
  });

  test("several messages in one chunk are delivered separately", async () => {
    const { client } = await serve();
    const call = client.open(leaseKeepAlive.path);
    const frames = Array.from({ length: 50 }, (_, at) =>
      frameOf(encode(leaseKeepAlive.request, leaseKeepAlive.request.create({ id: BigInt(at) }))),
    );
    call.stream.end(Buffer.concat(frames));
    assert.equal((await call.ended).messages.length, 50);
  });

  test("the call ends when its handler returns, even if the client has not finished", async () => {
    const { client } = await serve({
      watch: async (_requests, _context, sink) => void sink.write(WatchResponse.create()),
    });
    const call = client.open(watch.path);
    const ending = await call.ended;
    assert.equal(ending.code, 0);
    assert.equal(ending.messages.length, 1);
  });
});

describe("metadata", () => {
  test("a handler gets the first value of a repeated key, and the peer's address", async () => {
    const seen: unknown[] = [];
    const { client } = await serve({
      range: (_request, context) => {
        seen.push(
          context.metadata("hasleader"),
          context.metadata("nope"),
          context.via,
          context.path,
          context.certificateName,
        );
        seen.push(/^127\.0\.0\.1:\d+$/.test(context.peer));
        return RangeResponse.create();
      },
    });
    await client.call(range, {}, { hasleader: "true" });
    assert.deepEqual(seen, ["true", null, "grpc", range.path, null, true]);
  });
});
